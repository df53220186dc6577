//! Remembers who vouches for the certificates that servers show: it takes milliseconds to find out.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::{LazyLock, Mutex};
use std::time::SystemTime;

use crate::base::crypto::sha256;
use crate::model::Trust;
use crate::net::tls::{CertPath, Chain};
use crate::sys::files::ca_store::{authorities, places};

const CHAINS_MAX: usize = 10_000;

#[derive(Default)]
struct Verified {
    /// Where the authorities come from, and when they were changed.
    places: Vec<(PathBuf, Option<SystemTime>)>,
    /// By the digest of the chain.
    paths: HashMap<[u8; 32], CertPath>,
}

/// The best path from a server to an authority that this host trusts.
pub fn path(chain: &Chain<'_>) -> CertPath {
    static KNOWN: LazyLock<Mutex<Verified>> = LazyLock::new(Mutex::default);
    let digest = sha256(&chain.bytes().flat_map(sha256).collect::<Vec<_>>());
    let places = places();
    let known = || KNOWN.lock().expect("known chains");
    let remembered = Some(known()).filter(|known| known.places == places);
    if let Some(path) = remembered.and_then(|known| known.paths.get(&digest).copied()) {
        return path;
    }
    // A variable may name a file that is missing.
    let files = places.iter().filter(|(_, changed)| changed.is_some());
    let files: Vec<PathBuf> = files.map(|(place, _)| place.clone()).collect();
    let authorities = authorities(&files, |authority| chain.may_be_from(authority));
    let mut path = chain.path(authorities.as_deref().unwrap_or_default());
    if files.is_empty() || authorities.is_err() {
        path.trust = Trust::NoAuthorities;
    }
    // The next try may succeed.
    if authorities.is_err() {
        return path;
    }
    let mut known = known();
    if known.places != places || known.paths.len() == CHAINS_MAX {
        *known = Verified { places, paths: HashMap::new() };
    }
    known.paths.insert(digest, path);
    path
}
