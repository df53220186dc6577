//! The control socket, through which a running program receives commands from the user who owns it.
//!
//! The socket is named `control` and lives in the data directory. Requests and responses are one
//! line each, except for an error response, which starts with `error: ` and lasts until the
//! connection is closed.
//!
//! On Unix it is a Unix domain socket with mode 0600. If the directory can't hold a socket (on FAT,
//! for example), `control` is a regular file that contains the socket's path. On other systems it
//! is a file that contains a loopback port and an access token.

use std::io::{self, Write};
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::base::crypto::constant_time_eq;
use crate::base::error::{Context, Error, Result};
use crate::base::json::{self, Field};
use crate::sys::clock;
use crate::sys::files::{self, CONTROL_SOCKET, FileOperation};
use crate::sys::line_reader::{LineEnd, LineReader};
use crate::sys::threads::{self, STACK_BYTES};

#[cfg(not(unix))]
use self::loopback as system;
#[cfg(unix)]
use self::socket as system;

const UNRESPONSIVE: &str = "the program doesn't respond, but may carry out the request later; \
                            resume it if it is suspended, or restart it";
/// Timeout for ordinary reads and writes, on both the client and the server.
const IO_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for the response to a long-running request.
const SLOW_RESPONSE_TIMEOUT: Duration = Duration::from_mins(10);
const REQUEST_BYTES_MAX: usize = 64 * 1024;
/// Maximum size of a response. The status of a large fleet must fit.
const RESPONSE_BYTES_MAX: usize = 32 << 20;
/// Delay after a failed `accept`.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
const ERROR_PREFIX: &str = "error: ";
/// The request for the program's version, which every program answers alike.
const VERSION_REQUEST: &str = "installed version";
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Serves the control socket of `dir` on `thread_count` background threads.
///
/// The caller must hold the directory's lock. An existing socket is therefore stale, and is
/// replaced.
pub fn serve(
    dir: &Path,
    thread_count: usize,
    handler: impl Fn(&str) -> Result<String> + Send + Sync + 'static,
) -> Result<()> {
    serve_on(system::listen(&dir.join(CONTROL_SOCKET))?, thread_count, handler)
}

/// Sends a request to the program that is running in a directory, and returns its response, or
/// `None` if no program is listening.
///
/// Fails if the program returns an error, doesn't respond, or belongs to another user.
pub const CONTROL_REQUEST: FileOperation =
    FileOperation("@ask", |dir, request| ask(dir, request, IO_TIMEOUT));
/// Like [`CONTROL_REQUEST`], but with a timeout suitable for long-running requests.
pub const SLOW_CONTROL_REQUEST: FileOperation =
    FileOperation("@await", |dir, request| ask(dir, request, SLOW_RESPONSE_TIMEOUT));

/// Returns whether the program that is running in `dir` has this one's version, and has not been
/// replaced on disk since it started.
pub fn runs_current_program(dir: &Path) -> bool {
    let response = CONTROL_REQUEST.run(dir, VERSION_REQUEST.as_bytes());
    response.is_ok_and(|version| version.as_deref() == Some(VERSION.as_bytes()))
}

fn installed_version() -> Result<String> {
    // Linux appends " (deleted)" to the path of a program whose file was replaced.
    if std::env::current_exe().is_ok_and(|path| !files::exists(&path)) {
        return Err(Error::new("this program has been replaced"));
    }
    Ok(VERSION.to_string())
}

fn ask(dir: &Path, request: &[u8], read_timeout: Duration) -> Result<Option<Vec<u8>>> {
    let path = dir.join(CONTROL_SOCKET);
    let request = String::from_utf8_lossy(request);
    let response = exchange(&path, system::connect(&path, read_timeout), &request)?;
    Ok(response.map(String::into_bytes))
}

/// Serves the connections that `accept` returns. Requests must start with `token`.
///
/// All threads are spawned up front, so that commands still work if the system runs out of threads.
fn serve_on(
    (accept, token): (impl Fn() -> io::Result<TcpStream> + Send + Sync + 'static, String),
    thread_count: usize,
    handler: impl Fn(&str) -> Result<String> + Send + Sync + 'static,
) -> Result<()> {
    let shared = Arc::new((accept, token, handler));
    for _ in 0..thread_count {
        let shared = Arc::clone(&shared);
        threads::start("control", STACK_BYTES, move || {
            let (accept, token, handler) = &*shared;
            loop {
                match accept() {
                    // Ignore errors, which only mean that the client has disconnected.
                    Ok(stream) => drop(handle_connection(stream, token, handler)),
                    Err(_) => clock::sleep(ACCEPT_RETRY_DELAY),
                }
            }
        })?;
    }
    Ok(())
}

/// Reads one request and writes the response. A request without the token gets no response.
fn handle_connection(
    mut stream: TcpStream,
    token: &str,
    handler: &impl Fn(&str) -> Result<String>,
) -> io::Result<()> {
    let mut reader = LineReader::new(&mut stream, REQUEST_BYTES_MAX);
    let Ok(LineEnd::Complete) = reader.read_line() else {
        return Ok(());
    };
    let line = String::from_utf8_lossy(reader.line()).into_owned();
    let (presented, request) = line.split_at_checked(token.len()).unwrap_or_default();
    if !constant_time_eq(presented.as_bytes(), token.as_bytes()) {
        return Ok(());
    }
    let response = if request == VERSION_REQUEST { installed_version() } else { handler(request) };
    let reply = match response {
        Ok(text) => json::quote(&text),
        Err(error) => format!("{ERROR_PREFIX}{error}"),
    };
    stream.write_all(format!("{reply}\n").as_bytes())
}

/// Sends `request` and returns the response, or `None` if no program is listening. `connected` is
/// the result of connecting to `path`: the stream and the token that must precede the request. An
/// error response is returned as an error.
fn exchange(
    path: &Path,
    connected: io::Result<Option<(TcpStream, String)>>,
    request: &str,
) -> Result<Option<String>> {
    let error_context = || format!("connect to {}", path.display());
    let Some((mut stream, token)) = connected.context(error_context)? else {
        return Ok(None);
    };
    stream.write_all(format!("{token}{request}\n").as_bytes()).context(error_context)?;
    let mut reader = LineReader::new(stream, RESPONSE_BYTES_MAX);
    let end = reader.read_line();
    if end.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock) {
        return Err(Error::new(format!("{}: {UNRESPONSIVE}", error_context())));
    }
    if end.context(error_context)? != LineEnd::Complete {
        return Err(Error::new(format!("{}: no answer", error_context())));
    }
    if let Some(first_line) = reader.line().strip_prefix(ERROR_PREFIX.as_bytes()) {
        let mut error = String::from_utf8_lossy(first_line).into_owned();
        while error.len() < RESPONSE_BYTES_MAX
            && matches!(reader.read_line(), Ok(LineEnd::Complete))
        {
            error.push('\n');
            error += &String::from_utf8_lossy(reader.line());
        }
        return Err(Error::new(error));
    }
    let text = json::parse(reader.line()).context(error_context)?;
    String::read(&text).map(Some).map_err(Error::new)
}

fn with_timeouts(stream: TcpStream, read_timeout: Duration) -> io::Result<TcpStream> {
    stream.set_read_timeout(Some(read_timeout))?;
    stream.set_write_timeout(Some(IO_TIMEOUT))?;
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

    /// Binds a Unix domain socket at `path`, replacing any existing file. If that fails, binds it
    /// in a temporary directory and writes its location to `path`. Returns a function that accepts
    /// a connection, and an empty token, because file permissions control access.
    pub fn listen(path: &Path) -> Result<(impl Fn() -> io::Result<TcpStream> + use<>, String)> {
        let error_context = || format!("listen on {}", path.display());
        files::remove(path)?;
        let mut bound = UnixListener::bind(path);
        let mut socket_path = path.to_path_buf();
        let mut fallback_dir = None;
        if bound.is_err() {
            let dir = TempDir::new("tcpmon-control-")?;
            socket_path = dir.path.join(CONTROL_SOCKET);
            // Lock the temporary directory, so that other processes don't delete it as stale.
            fallback_dir = Some((files::lock(&dir.path)?, dir));
            bound = UnixListener::bind(&socket_path);
            files::replace(path, socket_path.as_os_str().as_encoded_bytes())?;
        }
        let listener = bound.context(error_context)?;
        fs::set_permissions(&socket_path, Permissions::from_mode(0o600)).context(error_context)?;

        let accept = move || {
            // Move the directory and its lock into the closure, so that they live as long as the
            // listener.
            let _in_use = &fallback_dir;
            listener
                .accept()
                .and_then(|(stream, _)| with_timeouts(OwnedFd::from(stream).into(), IO_TIMEOUT))
        };
        Ok((accept, String::new()))
    }

    pub fn connect(path: &Path, read_timeout: Duration) -> io::Result<Option<(TcpStream, String)>> {
        let connected = fs::symlink_metadata(path).and_then(|metadata| {
            let socket_path =
                if metadata.is_file() { read_socket_path(path)? } else { path.into() };
            with_timeouts(OwnedFd::from(UnixStream::connect(socket_path)?).into(), read_timeout)
        });
        match connected {
            Err(error) if is_not_running(&error) => Ok(None),
            stream => Ok(Some((stream?, String::new()))),
        }
    }

    /// Returns whether a connect error means that the program never started or has exited.
    fn is_not_running(error: &io::Error) -> bool {
        matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused)
    }

    /// Reads the socket's actual path from the regular file at `path`. If [`listen`] can't bind to
    /// `path`, it creates the socket in a temporary directory and writes this file instead.
    fn read_socket_path(path: &Path) -> io::Result<PathBuf> {
        let socket_path = PathBuf::from(fs::read_to_string(path)?);
        if socket_path.exists() && !files::is_trusted(&socket_path) {
            return Err(io::Error::other(
                "the manager belongs to another user: run this command as that user",
            ));
        }
        Ok(socket_path)
    }
}

#[cfg(any(test, not(unix)))]
mod loopback {
    use std::net::{Ipv4Addr, SocketAddr, TcpListener};

    use super::*;
    use crate::base::text::hex;

    /// Maximum size of the file that holds the port and the token.
    const FILE_BYTES_MAX: usize = 256;

    pub fn listen(path: &Path) -> Result<(impl Fn() -> io::Result<TcpStream> + use<>, String)> {
        let error_context = || format!("listen for {}", path.display());
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).context(error_context)?;
        let port = listener.local_addr().context(error_context)?.port();
        let token = hex::encode(&files::random_secret()?);
        files::replace(path, format!("{port} {token}\n").as_bytes())?;
        let accept =
            move || listener.accept().and_then(|(stream, _)| with_timeouts(stream, IO_TIMEOUT));
        Ok((accept, format!("{token} ")))
    }

    /// Connects to the loopback port that the file at `path` names. Returns the stream and the
    /// token that must precede a request, or `None` if no program is listening.
    pub fn connect(path: &Path, read_timeout: Duration) -> io::Result<Option<(TcpStream, String)>> {
        if !files::exists(path) {
            return Ok(None);
        }
        let text = files::read_bounded(path, FILE_BYTES_MAX).unwrap_or_default();
        let text = String::from_utf8(text).unwrap_or_default();
        let (port, token) = parse_port_and_token(&text)
            .ok_or_else(|| io::Error::other("not a port and a token"))?;
        let addr = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        match TcpStream::connect_timeout(&addr, IO_TIMEOUT) {
            // A refused connection means that the program has exited, which is not an error.
            Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => Ok(None),
            stream => Ok(Some((with_timeouts(stream?, read_timeout)?, format!("{token} ")))),
        }
    }

    fn parse_port_and_token(text: &str) -> Option<(u16, &str)> {
        let (port, token) = text.trim_end().split_once(' ')?;
        Some((port.parse().ok()?, token))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(unix)]
    #[test]
    fn a_directory_that_can_hold_no_socket_says_where_it_is() {
        let dir = tempfile::tempdir().unwrap();
        // Socket paths are limited to about 100 bytes.
        let deep = dir.path().join("x".repeat(200));
        std::fs::create_dir(&deep).unwrap();
        assert_eq!(CONTROL_REQUEST.run(&deep, b"who"), Ok(None));
        serve(&deep, 1, |request| Ok(format!("{request} is it"))).unwrap();
        assert_eq!(CONTROL_REQUEST.run(&deep, b"who"), Ok(Some(b"who is it".to_vec())));
        // Others may be able to read that directory, so the file holds no secret.
        let socket_path = std::fs::read_to_string(deep.join(CONTROL_SOCKET)).unwrap();
        let private = std::fs::metadata(Path::new(&socket_path).parent().unwrap()).unwrap();
        assert_eq!(std::os::unix::fs::PermissionsExt::mode(&private.permissions()) & 0o077, 0);
    }

    #[cfg(unix)]
    #[test]
    fn a_program_that_does_not_respond_is_explained() {
        let dir = tempfile::tempdir().unwrap();
        let _frozen =
            std::os::unix::net::UnixListener::bind(dir.path().join(CONTROL_SOCKET)).unwrap();
        let error = ask(dir.path(), b"who", Duration::from_millis(1)).unwrap_err().to_string();
        assert!(error.ends_with(UNRESPONSIVE), "{error}");
    }

    #[test]
    fn an_error_keeps_all_its_lines() {
        let dir = tempfile::tempdir().unwrap();
        serve(dir.path(), 1, |_| Err(Error::new("first\nsecond\nthird"))).unwrap();
        assert_eq!(CONTROL_REQUEST.run(dir.path(), b"x"), Err(Error::new("first\nsecond\nthird")));
    }

    #[test]
    fn over_loopback_only_requests_with_the_token_are_answered() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(CONTROL_SOCKET);
        let answer = || {
            let connected = loopback::connect(&path, IO_TIMEOUT);
            exchange(&path, connected, "the status").map_err(|error| error.to_string())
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
