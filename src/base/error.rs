//! The error type that crosses module boundaries.
//!
//! An [`Error`] prints as one line that names the operation, its object and the cause, in lower
//! case and without a final period: `open /var/lib/x: permission denied`. The wording is for people
//! only. Code that handles a particular failure tests the error's kind, never its text.

use std::path::Path;
use std::sync::Arc;
use std::{fmt, io};

/// A result whose error type defaults to [`Error`].
pub type Result<T, E = Error> = std::result::Result<T, E>;

type Source = dyn std::error::Error + Send + Sync;

/// The kinds of failure that callers can handle specially.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// The disk is full, or the user's quota is exhausted.
    DiskFull,
    /// The operating system denied access.
    PermissionDenied,
    /// The peer rejected our key during the link handshake.
    AuthenticationFailed,
    /// The connection to an agent, a manager or a receiver on the internet could not be opened.
    ConnectFailed,
    /// A server rejected the content of a request as invalid.
    InvalidRequest,
    /// The manager is running, but has stopped responding to commands.
    Unresponsive,
    Other,
}

impl ErrorKind {
    /// Searches `error` and its chain of sources for a recognised kind of error, and returns the
    /// first one found.
    fn classify(error: &(dyn std::error::Error + 'static)) -> ErrorKind {
        if let Some(error) = error.downcast_ref::<Error>() {
            return error.kind();
        }
        // Use `get_ref` for an `io::Error`, because its `source` method skips the error that it
        // wraps.
        let cause: Option<&dyn std::error::Error> = match error.downcast_ref::<io::Error>() {
            Some(error) => match error.kind() {
                io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                    return ErrorKind::DiskFull;
                }
                io::ErrorKind::PermissionDenied => return ErrorKind::PermissionDenied,
                _ => error.get_ref().map(|wrapped| wrapped as _),
            },
            None => error.source(),
        };
        cause.map_or(ErrorKind::Other, ErrorKind::classify)
    }
}

/// An error with a printable message, a kind and an optional source.
///
/// The message already includes the text of the source. Two errors are equal if they have the same
/// kind and message.
#[derive(Debug, Clone)]
pub struct Error(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    kind: ErrorKind,
    message: String,
    source: Option<Box<Source>>,
}

impl Error {
    /// Creates an error that no caller handles specially.
    pub fn new(message: impl Into<String>) -> Error {
        Error::with_kind(ErrorKind::Other, message)
    }

    /// Creates an error that callers can recognise by its kind.
    pub fn with_kind(kind: ErrorKind, message: impl Into<String>) -> Error {
        Error(Arc::new(Inner { kind, message: message.into(), source: None }))
    }

    pub fn kind(&self) -> ErrorKind {
        self.0.kind
    }

    /// Returns whether the disk is full or the user's quota is exhausted.
    pub fn is_disk_full(&self) -> bool {
        self.kind() == ErrorKind::DiskFull
    }
}

impl PartialEq for Error {
    fn eq(&self, other: &Error) -> bool {
        self.0.kind == other.0.kind && self.0.message == other.0.message
    }
}

impl Eq for Error {}

/// Lets `?` convert a parser's `String` error into an `Error`.
impl From<String> for Error {
    fn from(message: String) -> Error {
        Error::new(message)
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.message)
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        self.0.source.as_deref().map(|source| source as _)
    }
}

/// Adds context to an error: the operation that failed and what it acted on, as in
/// `open fleet.json: no such file`.
pub trait Context<T>: Sized {
    /// Prefixes the error's message with `operation()` and a colon.
    ///
    /// The original error becomes the source of the new one and determines its kind.
    fn context<S: AsRef<str>>(self, operation: impl FnOnce() -> S) -> Result<T>;

    /// Like [`Context::context`], for an operation on the file or directory at `path`.
    fn file_context(self, operation: &str, path: &Path) -> Result<T> {
        self.context(|| format!("{operation} {}", path.display()))
    }
}

impl<T, E: Into<Box<Source>>> Context<T> for std::result::Result<T, E> {
    fn context<S: AsRef<str>>(self, operation: impl FnOnce() -> S) -> Result<T> {
        self.map_err(|cause| wrap(operation().as_ref(), cause.into()))
    }
}

/// Wraps `source` in an error that names `operation`. This is the non-generic part of
/// [`Context::context`], so it is compiled only once.
fn wrap(operation: &str, source: Box<Source>) -> Error {
    let kind = ErrorKind::classify(&*source);
    let message = format!("{operation}: {}", tidy_os_message(&source));
    Error(Arc::new(Inner { kind, message, source: Some(source) }))
}

/// Adapts an operating system's error message for use inside one of ours.
///
/// Removes the ` (os error N)` suffix that std adds, and lower-cases the first letter unless the
/// message starts with an acronym.
pub fn tidy_os_message(error: &dyn fmt::Display) -> String {
    let text = error.to_string();
    let text = text.split_once(" (os error ").map_or(&*text, |(message, _)| message);
    let mut chars = text.chars();
    match chars.next() {
        Some(first) if !chars.as_str().starts_with(|c: char| c.is_ascii_uppercase()) => {
            first.to_lowercase().chain(chars).collect()
        }
        _ => text.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use std::error::Error as _;

    use super::*;

    fn write_failed(cause: impl Into<Box<Source>>) -> Error {
        Err::<(), _>(cause).context(|| "write x".to_string()).unwrap_err()
    }

    #[test]
    fn an_error_says_operation_object_and_cause_once() {
        let cause = io::Error::from_raw_os_error(2);
        let error = Err::<(), _>(cause).context(|| "open fleet.json".to_string()).unwrap_err();
        assert_eq!(error.to_string(), "open fleet.json: no such file or directory");
    }

    #[test]
    fn context_keeps_the_source() {
        let error = write_failed(io::Error::from_raw_os_error(2));
        let source = error.source().unwrap().downcast_ref::<io::Error>().unwrap();
        assert_eq!(source.raw_os_error(), Some(2));
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn operating_system_errors_are_classified_by_their_code() {
        for (name, code, kind) in [
            ("ENOSPC", 28, ErrorKind::DiskFull),
            ("EDQUOT", 122, ErrorKind::DiskFull),
            ("EACCES", 13, ErrorKind::PermissionDenied),
            ("EIO", 5, ErrorKind::Other),
        ] {
            assert_eq!(write_failed(io::Error::from_raw_os_error(code)).kind(), kind, "{name}");
        }
    }

    #[test]
    fn the_kind_survives_wrapping() {
        let full = write_failed(io::Error::new(io::ErrorKind::StorageFull, "disque plein"));
        assert!(full.is_disk_full());
        assert!(write_failed(full.clone()).is_disk_full());
        assert!(write_failed(io::Error::other(full)).is_disk_full());
    }

    #[test]
    fn the_message_does_not_determine_the_kind() {
        assert!(!Error::new("read /no space left on device").is_disk_full());
        assert!(!write_failed("quota exceeded").is_disk_full());
    }

    #[test]
    fn an_error_takes_at_most_two_machine_words() {
        assert!(size_of::<Error>() <= 2 * size_of::<usize>());
    }
}
