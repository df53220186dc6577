//! Caches the results of certificate path validation, which takes milliseconds per chain.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::{LazyLock, Mutex};
use std::time::SystemTime;

use crate::base::crypto::sha256;
use crate::model::Trust;
use crate::net::tls::{CertPath, Chain, is_authority};
use crate::sys::files::ca_store::{CaStore, load_ca_certificates};
use crate::sys::threads::lock;

/// Maximum number of cached chains. A full cache is cleared.
const CHAINS_MAX: usize = 10_000;

/// One cache for each [`CaStore`].
static CACHES: LazyLock<[Mutex<Cache>; 2]> = LazyLock::new(Default::default);

/// The CA files and directories, with their modification times.
type CaSources = Vec<(PathBuf, Option<SystemTime>)>;

#[derive(Default)]
struct Cache {
    /// The CA files and their modification times when the cached results were computed.
    sources: CaSources,
    /// The validation results, by the digest of the chain.
    paths: HashMap<[u8; 32], CertPath>,
}

impl Cache {
    /// Returns the cached result for the certificate chain with this `digest`. Returns `None` if
    /// there is none, or if the trust store has changed since it was cached.
    fn get(&self, sources: &CaSources, digest: &[u8; 32]) -> Option<CertPath> {
        self.paths.get(digest).copied().filter(|_| self.sources == *sources)
    }

    fn insert(&mut self, sources: CaSources, digest: [u8; 32], path: CertPath) {
        if self.sources != sources || self.paths.len() == CHAINS_MAX {
            *self = Cache { sources, paths: HashMap::new() };
        }
        self.paths.insert(digest, path);
    }
}

/// Returns the best path from a server's certificate to a CA in `store`.
///
/// The result is cached until the CA files change. Its trust is `NoAuthorities` if the trust store
/// is missing or unreadable, or has no CA.
pub fn best_path(chain: &Chain<'_>, store: CaStore) -> CertPath {
    let cache = &CACHES[store as usize];
    let digest = sha256(&chain.bytes().flat_map(sha256).collect::<Vec<_>>());
    let sources = store.paths();
    if let Some(path) = lock(cache).get(&sources, &digest) {
        return path;
    }

    // Skip missing files, because an environment variable may name a file that does not exist.
    let existing = sources.iter().filter(|(_, modified)| modified.is_some());
    let files: Vec<PathBuf> = existing.map(|(file, _)| file.clone()).collect();
    let roots = store.registry_roots();
    let mut is_empty = roots.is_empty();
    let mut issuers = load_ca_certificates(&files, |certificate| {
        // On a host without CAs, the system's directory may still hold its own server's certificate.
        is_empty = is_empty && store == CaStore::WithSystem && !is_authority(certificate);
        chain.may_be_from(certificate)
    });
    if let Ok(issuers) = &mut issuers {
        issuers.extend(roots.iter().filter(|root| chain.may_be_from(root)).cloned());
    }
    let mut path = chain.path(issuers.as_deref().unwrap_or_default());
    if (is_empty && path.trust != Trust::Trusted) || issuers.is_err() {
        path.trust = Trust::NoAuthorities;
    }

    // Don't cache a failure to read the trust store, because it may be temporary.
    if issuers.is_ok() {
        lock(cache).insert(sources, digest, path);
    }
    path
}
