//! Random secrets and key files. Key files are created with owner-only permissions, and are
//! rejected if other users can access them.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use super::{Account, exists, sync_parent, write_new};
use crate::base::error::{Context, Error, ErrorKind, Result};
use crate::base::hint;
use crate::base::units::format_size;
use crate::model::Name;
use crate::model::key::{self, Key, SECRET_LEN};
use crate::sys::clock;
use crate::sys::threads::{self, STACK_BYTES, lock};

/// Returns 32 cryptographically secure random bytes.
pub fn random_secret() -> Result<[u8; SECRET_LEN]> {
    #[cfg(test)]
    if crate::sys::clock::simulated::is_on() {
        let mut bytes = [0; SECRET_LEN];
        bytes[..8].copy_from_slice(&crate::sys::clock::random().to_be_bytes());
        return Ok(bytes);
    }
    from_device(Path::new("/dev/urandom"))
}

/// Reads a secret from the random device at `path`, or falls back to the standard library's
/// randomness if the device is missing. On non-Unix systems the fallback is always used, because
/// any user could create a file at `path`.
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

/// Derives a secret from the OS randomness that seeds `RandomState`, the only source that the
/// standard library exposes.
///
/// Each thread gets its own 128-bit seed, but the seed can only be read indirectly, through a
/// 64-bit hash. To collect enough entropy, this function combines one hash from each of 32 new
/// threads.
fn from_threads() -> Result<[u8; SECRET_LEN]> {
    const THREADS: usize = 32;
    let seeds = Arc::new(Mutex::new(Vec::new()));
    for _ in 0..THREADS {
        let seeds = Arc::clone(&seeds);
        threads::start("seed", STACK_BYTES, move || {
            lock(&seeds).extend(clock::random().to_be_bytes())
        })?
        .join();
    }
    Ok(crate::base::crypto::sha256(&lock(&seeds)))
}

/// Reads the keys in a file, and returns them with the preferred key first.
///
/// # Errors
///
/// Fails if the file is unreadable, accessible to other users, empty or malformed. The message
/// never includes the file's content.
pub fn read_keys(path: &Path) -> Result<Vec<Key>> {
    let keys = read_keys_or_empty(path)?;
    if keys.is_empty() {
        return Err(Error::new(format!("key file {}: empty", path.display())));
    }
    Ok(keys)
}

/// Like [`read_keys`], but accepts an empty file.
fn read_keys_or_empty(path: &Path) -> Result<Vec<Key>> {
    let bytes = read_private(path, "key file", key::FILE_BYTES_MAX)?;
    let keys = key::parse_file(&bytes);
    keys.map_err(|text| Error::new(format!("key file {}: {text}", path.display())))
}

/// Reads a file of at most `max` bytes that only its owner may access. `kind` describes the file in
/// error messages.
pub fn read_private(path: &Path, kind: &str, max: usize) -> Result<Vec<u8>> {
    let shown_path = path.display();
    let describe_read = || format!("read {kind} {shown_path}");
    let add_remedy = |error: Error| match error.kind() {
        ErrorKind::PermissionDenied => Error::new(format!("{error}: {}", access_remedy(path))),
        _ => error,
    };
    // Check the type first, because opening a FIFO would block.
    if !std::fs::metadata(path).context(describe_read).map_err(add_remedy)?.is_file() {
        return Err(Error::new(format!("{kind} {shown_path}: not a file")));
    }
    let file = File::open(path).context(describe_read).map_err(add_remedy)?;
    if let Some(mode) = open_to_others(path, &file.metadata().context(describe_read)?) {
        let problem = format!("{kind} {shown_path}: others may read it (mode {mode:o})");
        return Err(Error::new(format!("{problem}: {}", access_remedy(path))));
    }
    let mut bytes = Vec::new();
    let limit = max as u64;
    file.take(limit + 1).read_to_end(&mut bytes).context(describe_read)?;
    if bytes.len() > max {
        return Err(Error::new(format!("{kind} {shown_path}: larger than {}", format_size(limit))));
    }
    Ok(bytes)
}

/// Returns the data directory of this process and its owner, if it is a service.
fn service_home() -> Option<(String, u32)> {
    let dir = std::env::var("STATE_DIRECTORY").ok()?;
    let owner = Account::owning(dir.as_ref())?;
    Some((dir, owner.uid))
}

/// Returns all the steps that make `path` both private and readable by this process.
fn access_remedy(path: &Path) -> String {
    let shown = path.display();
    match service_home() {
        Some((dir, uid)) if path.starts_with(&dir) => {
            format!("as root, run chown {uid} {shown} && chmod 600 {shown}")
        }
        Some(_) => format!("use a copy instead; as root, run {}", install_command(path, path)),
        None => format!("chmod 600 {shown} (its owner must be the user who runs tcpmon)"),
    }
}

/// Returns the shell command that copies `source` to a private file with the file name of `name`.
/// A service's copy goes into its data directory, which its sandbox doesn't hide.
pub(super) fn install_command(source: &Path, name: &Path) -> String {
    let source = source.display();
    let name = name.file_name().unwrap_or_default().to_string_lossy();
    match service_home() {
        Some((dir, uid)) => format!("install -m 600 -o {uid} {source} {dir}/{name}"),
        None => format!("install -m 600 {source} {name}"),
    }
}

/// Returns the mode of a file or directory if other users can access it.
///
/// Group permissions are tolerated on a read-only file owned by root. systemd passes credentials
/// that way, and the ACL that grants access shows up in the group bits.
#[cfg(unix)]
pub(super) fn open_to_others(path: &Path, metadata: &std::fs::Metadata) -> Option<u32> {
    use std::os::unix::fs::MetadataExt;
    let mode = metadata.mode() & 0o777;
    let is_credential = || metadata.uid() == 0 && metadata.is_file() && !super::is_writable(path);
    let is_private = mode & 0o077 == 0 || (mode & 0o007 == 0 && is_credential());
    if is_private { None } else { Some(mode) }
}

/// Returns `None`, because non-Unix systems do not express permissions as a mode.
#[cfg(not(unix))]
pub(super) fn open_to_others(_path: &Path, _metadata: &std::fs::Metadata) -> Option<u32> {
    None
}

/// Durably writes keys to a new file with mode 0600 on Unix. Fails if the file already exists.
pub fn write_keys(path: &Path, keys: &[Key]) -> Result<()> {
    let text: String = keys.iter().map(Key::line).collect();
    write_new(path, text.as_bytes())
        .and_then(|()| sync_parent(path))
        .file_context("write key file", path)
}

/// The side of the agent-manager connection that a key file belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeyHolder {
    /// An agent, which may hold its own keys but never a master key.
    Agent,
    /// A manager, which uses the key file for its connection to the named agent.
    ManagerOf(Name),
}

impl KeyHolder {
    fn missing_file_remedy(&self, path: &Path) -> String {
        match self {
            KeyHolder::Agent => {
                "on the manager's host, tcpmon-manager keygen --agent NAME creates it".to_string()
            }
            KeyHolder::ManagerOf(_) => {
                let arguments = ["--out", &path.to_string_lossy()];
                let command = hint::command("tcpmon-manager keygen", &arguments);
                format!("restore it, or create a new key with: {command}")
            }
        }
    }

    /// Returns the keys to use for a connection between an agent and a manager. On a manager, this
    /// derives the agent's keys from any master keys.
    ///
    /// Fails if an agent is given a master key, or if a manager is given the key of a different
    /// agent.
    fn link_keys(&self, path: &Path, keys: Vec<Key>) -> Result<Vec<Key>> {
        let shown = path.display();
        // A key that names no agent is a master key.
        match (self, keys.first().map(|key| key.agent.as_ref())) {
            (KeyHolder::Agent, Some(None)) => Err(Error::new(format!(
                "key file {shown}: a master key, which never leaves its manager; create the agent's own key with tcpmon-manager keygen --agent NAME"
            ))),
            (KeyHolder::ManagerOf(name), Some(Some(other))) if name != other => Err(Error::new(
                format!("key file {shown}: the key of agent {other}, not of {name}"),
            )),
            (KeyHolder::ManagerOf(name), _) => {
                Ok(keys.iter().map(|key| key.derive_for_agent(name)).collect())
            }
            _ => Ok(keys),
        }
    }
}

/// A key file that is reread periodically, so that keys can be rotated and revoked.
///
/// An empty or missing file revokes all keys. If the file is unusable for any other reason, the
/// problem is reported once and the previous keys remain valid.
#[derive(Debug)]
pub struct KeyFile {
    pub path: PathBuf,
    holder: KeyHolder,
    state: Mutex<KeyFileState>,
}

#[derive(Debug, Default)]
struct KeyFileState {
    keys: Vec<Key>,
    problem: Option<String>,
}

impl KeyFile {
    /// Reads the file for the first time. Fails if it is unusable or contains no keys.
    pub fn open(path: PathBuf, holder: KeyHolder) -> Result<KeyFile> {
        let keys = read_keys(&path).map_err(|error| match path.try_exists() {
            Ok(false) => Error::new(format!("{error}; {}", holder.missing_file_remedy(&path))),
            _ => error,
        })?;
        let keys = holder.link_keys(&path, keys)?;
        let state = KeyFileState { keys, problem: None };
        Ok(KeyFile { path, holder, state: Mutex::new(state) })
    }

    /// Rereads the file. Returns the current keys, and a message to log if there is a new problem.
    pub fn reread(&self) -> (Vec<Key>, Option<String>) {
        let mut state = lock(&self.state);
        let path = self.path.display();
        let read =
            read_keys_or_empty(&self.path).and_then(|keys| self.holder.link_keys(&self.path, keys));
        let problem = match read {
            Ok(keys) => {
                state.keys = keys;
                let is_empty = state.keys.is_empty();
                is_empty.then(|| format!("key file {path} is empty: its keys are no longer valid"))
            }
            Err(_) if !exists(&self.path) => {
                state.keys.clear();
                Some(format!("key file {path} was removed: its keys are no longer valid"))
            }
            Err(error) => Some(format!("{error}; the old keys remain valid")),
        };
        let new_problem = if problem == state.problem { None } else { problem.clone() };
        state.problem = problem;
        (state.keys.clone(), new_problem)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::key::Rights;
    use std::fs;

    fn key(byte: u8) -> Key {
        Key::master([byte; 32], Rights::Own)
    }

    #[test]
    fn a_key_file_is_private_and_never_overwritten() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("master.key");
        write_keys(&path, &[key(1), key(2)]).unwrap();
        let lines: String = read_keys(&path).unwrap().iter().map(Key::line).collect();
        assert_eq!(lines, fs::read_to_string(&path).unwrap());
        let error = write_keys(&path, &[key(3)]).unwrap_err().to_string();
        assert!(error.contains("master.key: file exists"), "{error}");
        assert_eq!(lines, fs::read_to_string(&path).unwrap());
    }

    #[cfg(unix)]
    #[test]
    fn a_key_file_open_to_others_is_rejected() {
        use std::os::unix::fs::PermissionsExt;
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("k");
        write_keys(&path, &[key(1)]).unwrap();
        for (mode, fine) in [
            (0o600, true),
            (0o400, true),
            (0o700, true),
            (0o640, false),
            (0o604, false),
            (0o620, false),
            (0o601, false),
        ] {
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
            let read = read_keys(&path);
            assert_eq!(read.is_ok(), fine, "{mode:o}");
            if let Err(error) = read {
                let expected = format!("(mode {mode:o}): chmod 600 ");
                assert!(error.to_string().contains(&expected), "{error}");
            }
        }
    }

    #[test]
    fn errors_name_the_key_file_and_its_problem() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("k");
        let shown = path.display();
        let error = read_keys(&path).unwrap_err().to_string();
        assert_eq!(error, format!("read key file {shown}: no such file or directory"));
        write_keys(&path, &[]).unwrap();
        let error = read_keys(&path).unwrap_err().to_string();
        assert_eq!(error, format!("key file {shown}: empty"));
    }

    #[test]
    fn key_files_are_read_again_and_invalid_ones_ignored() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("k");
        write_keys(&path, &[key(1)]).unwrap();
        let holder = KeyHolder::ManagerOf("attic".parse().unwrap());
        let file = KeyFile::open(path.clone(), holder).unwrap();
        let put = |text: &str| fs::write(&path, text).unwrap();
        let ids = |keys: Vec<Key>| keys.iter().map(Key::id).collect::<Vec<_>>();
        let attic = |byte| key(byte).derive_for_agent(&"attic".parse().unwrap()).id();
        put(&format!("{}{}", key(2).line(), key(1).line()));
        let (keys, line) = file.reread();
        assert_eq!((ids(keys), line), (vec![attic(2), attic(1)], None));
        put("nonsense");
        for is_reported in [true, false] {
            let (keys, line) = file.reread();
            assert_eq!(keys.len(), 2);
            assert_eq!(line.is_some(), is_reported, "{line:?}");
        }
        #[cfg(unix)]
        {
            use std::os::unix::fs::PermissionsExt;
            let chmod = |mode| fs::set_permissions(&path, fs::Permissions::from_mode(mode));
            put(&key(3).line());
            chmod(0o640).unwrap();
            let (keys, line) = file.reread();
            assert_eq!(ids(keys), [attic(2), attic(1)]);
            assert!(line.unwrap().ends_with("the old keys remain valid"));
            chmod(0o600).unwrap();
            // A link to itself: it is unknown whether there is a file.
            fs::remove_file(&path).unwrap();
            std::os::unix::fs::symlink(&path, &path).unwrap();
            let (keys, line) = file.reread();
            assert_eq!((keys.len(), line.is_some()), (2, true));
            fs::remove_file(&path).unwrap();
            write_keys(&path, &[]).unwrap();
        }
        put("");
        let (keys, line) = file.reread();
        assert!(keys.is_empty() && line.unwrap().contains("is empty"));
        put(&key(1).line());
        assert_eq!(ids(file.reread().0), [attic(1)]);
        fs::remove_file(&path).unwrap();
        let (keys, line) = file.reread();
        assert!(keys.is_empty() && line.unwrap().contains("was removed"));
        write_keys(&path, &[key(3)]).unwrap();
        assert_eq!(ids(file.reread().0), [attic(3)]);
    }

    #[test]
    fn agents_and_managers_reject_keys_meant_for_others() {
        let dir = tempfile::tempdir().unwrap();
        let attic: Name = "attic".parse().unwrap();
        let put = |name: &str, key: Key| {
            let path = dir.path().join(name);
            write_keys(&path, &[key]).unwrap();
            path
        };
        let master = put("master", key(1));
        let own = put("own", key(1).derive_for_agent(&attic));
        let manager = |name: &str| KeyHolder::ManagerOf(name.parse().unwrap());
        for (path, holder, expected) in [
            (&master, KeyHolder::Agent, "a master key, which never leaves"),
            (&own, KeyHolder::Agent, ""),
            (&master, manager("attic"), ""),
            (&own, manager("attic"), ""),
            (&own, manager("cellar"), "the key of agent attic, not of cellar"),
        ] {
            match KeyFile::open(path.clone(), holder.clone()) {
                Ok(file) => {
                    assert_eq!(expected, "", "{holder:?}");
                    assert_eq!(file.reread().0[0].id(), key(1).derive_for_agent(&attic).id());
                }
                Err(error) => assert!(error.to_string().contains(expected), "{error}"),
            }
        }
    }

    #[test]
    fn secrets_differ() {
        for source in [random_secret, from_threads] {
            let (a, b) = (source().unwrap(), source().unwrap());
            assert_ne!(a, b);
            assert_ne!(a[..16], a[16..]);
        }
    }

    #[cfg(unix)]
    #[test]
    fn a_host_without_devices_has_secrets_too() {
        assert!(from_device(Path::new("/no/such/device")).is_ok());
    }
}
