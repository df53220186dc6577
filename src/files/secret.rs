//! Secrets at the edge: 32 bytes nobody can guess, and files that hold keys. A key
//! file is made for its owner alone, and one that others may read is refused.

use std::fs::File;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use super::disk::{self, FileMode};
use super::{exists, sync_parent};
use crate::clock;
use crate::error::{Context, Error, Result};
use crate::key::{self, Key, SECRET_LEN};
use crate::model::Name;
use crate::threads::{self, STACK_BYTES, lock};
use crate::units::size_text;

/// 32 random bytes that nobody can guess.
pub fn secret() -> Result<[u8; SECRET_LEN]> {
    #[cfg(test)]
    if crate::clock::simulated::is_on() {
        let mut bytes = [0; SECRET_LEN];
        bytes[..8].copy_from_slice(&crate::clock::random().to_be_bytes());
        return Ok(bytes);
    }
    from_device(Path::new("/dev/urandom"))
}

/// On a host without this device, std still gets randomness from the kernel. Elsewhere than on Unix, anybody could
/// make a file of this name.
fn from_device(path: &Path) -> Result<[u8; SECRET_LEN]> {
    if cfg!(not(unix)) || !exists(path) {
        return from_threads();
    }
    let source = path.display();
    let mut bytes = [0; SECRET_LEN];
    let mut file = File::open(path).context(|| format!("open {source}"))?;
    file.read_exact(&mut bytes).context(|| format!("read {source}"))?;
    Ok(bytes)
}

/// As far as std hands out the system's randomness: it seeds the hasher of each thread's first
/// map from it. The seeds of two threads are independent; those of one are not. 32 seeds of
/// 128 bits, of which a hash shows 64.
fn from_threads() -> Result<[u8; SECRET_LEN]> {
    const THREADS: usize = 32;
    let seeds = Arc::new(Mutex::new(Vec::new()));
    for _ in 0..THREADS {
        let all = Arc::clone(&seeds);
        let add = move || lock(&all).extend(clock::random().to_be_bytes());
        threads::start("seed", STACK_BYTES, add)?.join();
    }
    Ok(crate::crypto::sha256(&lock(&seeds)))
}

/// Reads the keys of a file, the one to use first. Errors: `key file attic.key: others may read it
/// (mode 644): chmod 600 attic.key`, that it is empty, and what is wrong with its text, which is
/// never shown.
pub fn read_keys(path: &Path) -> Result<Vec<Key>> {
    let keys = keys_in(path)?;
    if keys.is_empty() {
        Err(Error::new(format!("key file {}: empty", path.display())))
    } else {
        Ok(keys)
    }
}

/// As [`read_keys`]; an empty file has none.
fn keys_in(path: &Path) -> Result<Vec<Key>> {
    let bytes = read_private(path, "key file", key::FILE_BYTES_MAX)?;
    let keys = key::parse_file(&bytes);
    keys.map_err(|text| Error::new(format!("key file {}: {text}", path.display())))
}

/// Reads a file that is for its owner alone; `what` it is goes into the error.
pub fn read_private(path: &Path, what: &str, max: usize) -> Result<Vec<u8>> {
    let shown = path.display();
    let doing = || format!("read {what} {shown}");
    // Before it is opened: opening a pipe would wait for its other end.
    if !std::fs::metadata(path).context(doing)?.is_file() {
        return Err(Error::new(format!("{what} {shown}: not a file")));
    }
    let file = File::open(path).context(doing)?;
    if let Some(mode) = open_to_others(path, &file.metadata().context(doing)?) {
        return Err(Error::new(format!(
            "{what} {shown}: others may read it (mode {mode:o}): chmod 600 {shown}"
        )));
    }
    let mut bytes = Vec::new();
    let limit = max as u64;
    file.take(limit + 1).read_to_end(&mut bytes).context(doing)?;
    if bytes.len() > max {
        Err(Error::new(format!("{what} {shown}: larger than {}", size_text(limit))))
    } else {
        Ok(bytes)
    }
}

/// The mode of a file or directory that others may use. What root only lends to this process, as
/// systemd does, may have rights for a group: an access list shows as such, too.
#[cfg(unix)]
pub(super) fn open_to_others(path: &Path, found: &std::fs::Metadata) -> Option<u32> {
    use std::os::unix::fs::MetadataExt;
    let mode = found.mode() & 0o777;
    let is_lent = || found.uid() == 0 && found.is_file() && !super::may_change(path);
    let is_closed = mode & 0o077 == 0 || mode & 0o007 == 0 && is_lent();
    (!is_closed).then_some(mode)
}

/// Who may read a file is not told by a mode here.
#[cfg(not(unix))]
pub(super) fn open_to_others(_path: &Path, _found: &std::fs::Metadata) -> Option<u32> {
    None
}

/// Writes keys to a new file, for its owner alone (mode 0600 on Unix), durably. Errors: the
/// system's; also when the file is there already.
pub fn write_keys(path: &Path, keys: &[Key]) -> Result<()> {
    let text: String = keys.iter().map(Key::line).collect();
    let write = || {
        let mut file = disk::create_new(path, path, FileMode::Owner)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        sync_parent(path)
    };
    write().context(|| format!("write key file {}", path.display()))
}

/// Whose side of a link a key file is for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Holder {
    /// An agent, which has keys of its own and no master key.
    Agent,
    /// A manager, for its link to the agent of this name.
    ManagerOf(Name),
}

impl Holder {
    /// The keys for the link, out of those in the file.
    fn fit(&self, path: &Path, keys: Vec<Key>) -> Result<Vec<Key>> {
        let wrong = |text: String| Err(Error::new(format!("key file {}: {text}", path.display())));
        match (self, keys.first().map(|key| key.agent.as_ref())) {
            (Holder::Agent, Some(None)) => wrong(
                "a master key, which never leaves its manager: tcpmon-manager keygen --agent NAME makes the agent's own"
                    .to_string(),
            ),
            (Holder::ManagerOf(name), Some(Some(other))) if name != other => {
                wrong(format!("the key of agent {other}, not of {name}"))
            }
            (Holder::ManagerOf(name), _) => Ok(keys.iter().map(|k| k.of_agent(name)).collect()),
            _ => Ok(keys),
        }
    }
}

/// A key file that is read again and again, so that keys can come and go.
///
/// A file that is empty or gone has no keys. One that can't be used is told once, and the
/// keys before it stay.
#[derive(Debug)]
pub struct KeyFile {
    pub path: PathBuf,
    holder: Holder,
    state: Mutex<KeysRead>,
}

#[derive(Debug, Default)]
struct KeysRead {
    keys: Vec<Key>,
    trouble: Option<String>,
}

impl KeyFile {
    /// Reads the file for the first time, when any trouble is an error; so is a file
    /// without keys.
    pub fn open(path: PathBuf, holder: Holder) -> Result<KeyFile> {
        let keys = holder.fit(&path, read_keys(&path)?)?;
        let state = KeysRead { keys, trouble: None };
        Ok(KeyFile { path, holder, state: Mutex::new(state) })
    }

    /// Reads it again: the keys now, and what is to be told of it.
    pub fn reread(&self) -> (Vec<Key>, Option<String>) {
        let mut state = lock(&self.state);
        let path = self.path.display();
        let read = keys_in(&self.path).and_then(|keys| self.holder.fit(&self.path, keys));
        let trouble = match read {
            Ok(keys) => {
                state.keys = keys;
                let none = state.keys.is_empty();
                none.then(|| format!("key file {path} is empty: its keys are no longer valid"))
            }
            Err(_) if !exists(&self.path) => {
                state.keys.clear();
                Some(format!("key file {path} is gone: its keys are no longer valid"))
            }
            Err(error) => Some(format!("{error}; the old keys stay in force")),
        };
        let line = trouble.clone().filter(|_| trouble != state.trouble);
        state.trouble = trouble;
        (state.keys.clone(), line)
    }
}

#[cfg(test)]
mod tests;
