//! The control socket: `control` in the data directory, for commands to a running program by its
//! owner. A command is a line, and so is the answer. Errors begin with `error: `.
//!
//! On Unix it is a socket with mode 0600. If the directory can't hold one, as on FAT, it is a file that says
//! where the socket is. Elsewhere it is a file with a port on loopback and a token.

use std::io::{self, Write};
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::base::crypto::same;
use crate::base::error::{Context, Error, Result};
use crate::base::json::{self, Field};
use crate::sys::clock;
use crate::sys::files::{self, CONTROL, Deed};
use crate::sys::line_reader::{LineEnd, LineReader};
use crate::sys::threads::{self, STACK_BYTES};

#[cfg(not(unix))]
use self::loopback as system;
#[cfg(unix)]
use self::socket as system;

/// Longest wait for either side, and for an answer that may take long.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(5);
const ANSWER_MAX: Duration = Duration::from_secs(600);
/// Longest request, in bytes.
const LINE_BYTES_MAX: usize = 64 * 1024;
/// Longest answer, in bytes: a large fleet.
const ANSWER_BYTES_MAX: usize = 32 << 20;
/// Rest after a failed accept.
const BACK_OFF: Duration = Duration::from_millis(100);
const ERROR: &str = "error: ";

/// Answers every request for `dir`, up to `at_once` together. The caller holds the directory's lock, so a socket
/// that is there already was left by a program that has ended.
pub fn serve(
    dir: &Path,
    at_once: usize,
    answer: impl Fn(&str) -> Result<String> + Send + Sync + 'static,
) -> Result<()> {
    serve_on(system::listen(&dir.join(CONTROL))?, at_once, answer)
}

/// Asks the program that runs on a directory; `None` when none listens. Errors: it answers with an error or
/// not at all, or another user runs it.
pub const ASK: Deed = Deed("@ask", |dir, request| ask(dir, request, SCRIPT_TIMEOUT));
/// The same for what may take long.
pub const AWAIT: Deed = Deed("@await", |dir, request| ask(dir, request, ANSWER_MAX));

fn ask(dir: &Path, request: &[u8], patience: Duration) -> Result<Option<Vec<u8>>> {
    let (path, request) = (&dir.join(CONTROL), String::from_utf8_lossy(request));
    let answer = ask_on(path, system::connect(path, patience), &request)?;
    Ok(answer.map(String::into_bytes))
}

/// Answers the connections that `accept` gives, if they show the token. Its threads start now: later, the system
/// may have none left.
fn serve_on(
    (accept, token): (impl Fn() -> io::Result<TcpStream> + Send + Sync + 'static, String),
    at_once: usize,
    answer: impl Fn(&str) -> Result<String> + Send + Sync + 'static,
) -> Result<()> {
    let shared = Arc::new((accept, token, answer));
    for _ in 0..at_once {
        let shared = Arc::clone(&shared);
        let work = move || {
            let (accept, token, answer) = &*shared;
            loop {
                match accept() {
                    // The peer may be gone.
                    Ok(stream) => drop(converse(stream, token, answer)),
                    Err(_) => clock::sleep(BACK_OFF),
                }
            }
        };
        threads::start("control", STACK_BYTES, work)?;
    }
    Ok(())
}

/// One request and its answer; without the token there is none.
fn converse(
    mut stream: TcpStream,
    token: &str,
    answer: &impl Fn(&str) -> Result<String>,
) -> io::Result<()> {
    let mut reader = LineReader::new(&mut stream, LINE_BYTES_MAX);
    let Ok(LineEnd::Whole) = reader.step() else {
        return Ok(());
    };
    let line = String::from_utf8_lossy(reader.line()).into_owned();
    let (shown, request) = line.split_at_checked(token.len()).unwrap_or_default();
    if !same(shown.as_bytes(), token.as_bytes()) {
        return Ok(());
    }
    let reply = match answer(request) {
        Ok(text) => json::quote(&text),
        Err(error) => format!("{ERROR}{error}"),
    };
    stream.write_all(format!("{reply}\n").as_bytes())
}

fn ask_on(
    path: &Path,
    connected: io::Result<Option<(TcpStream, String)>>,
    request: &str,
) -> Result<Option<String>> {
    let doing = || format!("connect to {}", path.display());
    let Some((mut stream, token)) = connected.context(doing)? else {
        return Ok(None);
    };
    stream.write_all(format!("{token}{request}\n").as_bytes()).context(doing)?;
    let mut reader = LineReader::new(stream, ANSWER_BYTES_MAX);
    if reader.step().context(doing)? != LineEnd::Whole {
        return Err(Error::new(format!("{}: no answer", doing())));
    }
    if let Some(error) = String::from_utf8_lossy(reader.line()).strip_prefix(ERROR) {
        return Err(Error::new(error));
    }
    let text = json::parse(reader.line()).context(doing)?;
    String::read(&text).map(Some).map_err(Error::new)
}

fn patient(stream: TcpStream, patience: Duration) -> io::Result<TcpStream> {
    stream.set_read_timeout(Some(patience))?;
    stream.set_write_timeout(Some(SCRIPT_TIMEOUT))?;
    Ok(stream)
}

#[cfg(unix)]
mod socket {
    use std::fs::{self, Permissions};
    use std::os::fd::OwnedFd;
    use std::os::unix::fs::PermissionsExt;
    use std::os::unix::net::{UnixListener, UnixStream};
    use std::path::PathBuf;

    use super::*;
    use crate::sys::files::TempDir;

    pub fn listen(path: &Path) -> Result<(impl Fn() -> io::Result<TcpStream> + use<>, String)> {
        let doing = || format!("listen on {}", path.display());
        files::remove(path)?;
        let (mut bound, mut place, mut private) = (UnixListener::bind(path), path.into(), None);
        if bound.is_err() {
            let dir = TempDir::new("tcpmon-control-")?;
            place = dir.path.join(CONTROL);
            // The lock keeps others from removing the directory.
            private = Some((files::lock(&dir.path)?, dir));
            bound = UnixListener::bind(&place);
            files::replace(path, place.as_os_str().as_encoded_bytes())?;
        }
        let listener = bound.context(doing)?;
        fs::set_permissions(&place, Permissions::from_mode(0o600)).context(doing)?;
        let accept = move || {
            let _in_use = &private;
            listener
                .accept()
                .and_then(|(stream, _)| patient(OwnedFd::from(stream).into(), SCRIPT_TIMEOUT))
        };
        Ok((accept, String::new()))
    }

    pub fn connect(path: &Path, patience: Duration) -> io::Result<Option<(TcpStream, String)>> {
        let is_none = |error: &io::Error| {
            matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused)
        };
        let connected = fs::symlink_metadata(path).and_then(|found| {
            let place = if found.is_file() { place_in(path)? } else { path.into() };
            patient(OwnedFd::from(UnixStream::connect(place)?).into(), patience)
        });
        match connected {
            // There is none, or it has ended.
            Err(error) if is_none(&error) => Ok(None),
            stream => Ok(Some((stream?, String::new()))),
        }
    }

    /// Where the socket is, as a file says that [`listen`] has made.
    fn place_in(path: &Path) -> io::Result<PathBuf> {
        let place = PathBuf::from(fs::read_to_string(path)?);
        if place.exists() && !files::is_trusted(&place) {
            return Err(io::Error::other("the manager is another user's: use that user's account"));
        }
        Ok(place)
    }
}

#[cfg(any(test, not(unix)))]
mod loopback {
    use std::net::{Ipv4Addr, SocketAddr, TcpListener};

    use super::*;

    /// Largest file of a port and a token, in bytes.
    const FILE_BYTES_MAX: usize = 256;

    pub fn listen(path: &Path) -> Result<(impl Fn() -> io::Result<TcpStream> + use<>, String)> {
        let doing = || format!("listen for {}", path.display());
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).context(doing)?;
        let port = listener.local_addr().context(doing)?.port();
        let token: String = files::secret()?.iter().map(|byte| format!("{byte:02x}")).collect();
        files::replace(path, format!("{port} {token}\n").as_bytes())?;
        let accept =
            move || listener.accept().and_then(|(stream, _)| patient(stream, SCRIPT_TIMEOUT));
        Ok((accept, format!("{token} ")))
    }

    pub fn connect(path: &Path, patience: Duration) -> io::Result<Option<(TcpStream, String)>> {
        if !files::exists(path) {
            return Ok(None);
        }
        let text = files::read_bounded(path, FILE_BYTES_MAX).unwrap_or_default();
        let text = String::from_utf8(text).unwrap_or_default();
        let told = text.trim_end().split_once(' ');
        let told = told.and_then(|(port, token)| Some((port.parse().ok()?, token)));
        let (port, token) = told.ok_or_else(|| io::Error::other("not a port and a token"))?;
        let addr = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        match TcpStream::connect_timeout(&addr, SCRIPT_TIMEOUT) {
            // It has ended.
            Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => Ok(None),
            stream => Ok(Some((patient(stream?, patience)?, format!("{token} ")))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(unix)]
    #[test]
    fn a_directory_that_can_hold_no_socket_says_where_it_is() {
        let dir = tempfile::tempdir().unwrap();
        // Systems allow a socket about a hundred bytes of path.
        let deep = dir.path().join("x".repeat(200));
        std::fs::create_dir(&deep).unwrap();
        assert_eq!(ASK.on(&deep, b"who"), Ok(None));
        serve(&deep, 1, |request| Ok(format!("{request} is it"))).unwrap();
        assert_eq!(ASK.on(&deep, b"who"), Ok(Some(b"who is it".to_vec())));
        // Others may be able to read that directory, so the file holds no secret.
        let place = std::fs::read_to_string(deep.join(CONTROL)).unwrap();
        let private = std::fs::metadata(Path::new(&place).parent().unwrap()).unwrap();
        assert_eq!(std::os::unix::fs::PermissionsExt::mode(&private.permissions()) & 0o077, 0);
    }

    #[test]
    fn over_loopback_only_requests_with_the_token_are_answered() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(CONTROL);
        let answer = || {
            let connected = loopback::connect(&path, SCRIPT_TIMEOUT);
            ask_on(&path, connected, "the status").map_err(|error| error.to_string())
        };
        assert_eq!(answer(), Ok(None));
        let listening = loopback::listen(&path).unwrap();
        serve_on(listening, 1, |request| Ok(format!("{request} of it"))).unwrap();
        assert_eq!(answer(), Ok(Some("the status of it".to_string())));
        let known = crate::sys::files::read_bounded(&path, 256).unwrap();
        let write = |text: &str| crate::sys::files::replace(&path, text.as_bytes()).unwrap();
        let right = String::from_utf8(known).unwrap();
        let wrong = match right.trim_end() {
            text if text.ends_with('0') => format!("{}1", &text[..text.len() - 1]),
            text => format!("{}0", &text[..text.len() - 1]),
        };
        for (text, why) in [
            (wrong.as_str(), "no answer"),
            (&right[..right.len() / 2], "no answer"),
            ("nonsense", "not a port and a token"),
            ("99999999 abc", "not a port and a token"),
        ] {
            write(text);
            let error = format!("connect to {}: {why}", path.display());
            assert_eq!(answer(), Err(error), "{text}");
        }
        write(&right);
        assert_eq!(answer(), Ok(Some("the status of it".to_string())));
    }
}
