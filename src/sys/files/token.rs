//! Reads bearer tokens, passwords and secret URLs from files that only their owner can access. The
//! files are read on every use, so a secret can be rotated without a restart.

use std::path::Path;

use super::secret::{install_command, read_private};
use super::{FileOperation, exists, read_prefix, replace};
use crate::base::error::{Context, Error, Result};
use crate::base::secret::Secret;
use crate::base::text::encoding;
use crate::base::units::{HttpUrl, URL_LEN_MAX};
use crate::model::alert::Endpoint;

/// Minimum token length in bytes. Shorter tokens could be guessed.
const TOKEN_LEN_MIN: usize = 16;
const TOKEN_LEN_MAX: usize = 256;
const PASSWORD_FILE_BYTES_MAX: usize = 4096;

/// Reads a token from a file.
///
/// # Errors
///
/// Fails if the file is unreadable, is accessible to other users or does not contain a valid token.
pub fn read_token(path: &Path) -> Result<String> {
    // Allow for UTF-16: two bytes per character, a byte order mark and a CRLF.
    let bytes = read_private(path, "token file", 2 * TOKEN_LEN_MAX + 6)?;
    let token = encoding::single_value(&bytes).file_context("token file", path)?;
    let visible = token.bytes().all(|b| b.is_ascii_graphic());
    if visible && (TOKEN_LEN_MIN..=TOKEN_LEN_MAX).contains(&token.len()) {
        return Ok(token);
    }
    Err(Error::new(format!(
        "token file {}: expected one line of {TOKEN_LEN_MIN} to {TOKEN_LEN_MAX} letters, digits or symbols",
        path.display()
    )))
}

/// Returns instructions for creating a token file that this process can read.
pub fn token_instructions() -> String {
    let command = install_command("/proc/sys/kernel/random/uuid".as_ref(), "page.token".as_ref());
    let as_root = if std::env::var("STATE_DIRECTORY").is_ok() { "as root, " } else { "" };
    format!("to create a token file on Linux, {as_root}run {command}")
}

/// Reads a password from a file. Only the line ending is removed, because spaces and quotes may be
/// part of a password.
///
/// # Errors
///
/// Fails like [`read_token`]. The message never includes the file's content.
pub fn read_password(path: &Path) -> Result<Secret> {
    let bytes = read_private(path, "password file", PASSWORD_FILE_BYTES_MAX)?;
    let describe = || format!("password file {}", path.display());
    let text = encoding::decode(&bytes).context(describe)?;
    let password = text.trim_end_matches('\n');
    if password.is_empty() || password.contains('\n') {
        return Err("expected one line of text").context(describe);
    }
    Ok(Secret::new(password))
}

/// Atomically writes a password to a file that only its owner can access.
pub fn write_password(path: &Path, password: &[u8]) -> Result<()> {
    replace(path, &[password, b"\n"].concat())
}

/// Writes a secret as [`write_password`] does, but keeps an existing file. The output is `None` if that
/// file holds another secret.
pub const STORE_SECRET: FileOperation = FileOperation("@store-secret", |path, secret| {
    if !exists(path) {
        write_password(path, secret)?;
    }
    let stored = read_prefix(path, secret.len() + 1).unwrap_or_default();
    Ok((stored.strip_suffix(b"\n") == Some(secret)).then(Vec::new))
});

/// Reads a webhook URL from a file.
///
/// # Errors
///
/// Fails like [`read_token`]. The message never includes the URL.
pub fn read_url(path: &Path) -> Result<Endpoint<HttpUrl>> {
    let bytes = read_private(path, "webhook file", 2 * URL_LEN_MAX + 6)?;
    encoding::single_value(&bytes).and_then(|url| url.parse()).file_context("webhook file", path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    fn write(path: &Path, text: &str, mode: u32) {
        std::fs::write(path, text).unwrap();
        #[cfg(unix)]
        std::fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(mode)).unwrap();
    }

    #[test]
    fn a_token_is_read_again_when_its_file_changes() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("token");
        assert!(read_token(&path).is_err());
        write(&path, "0123456789abcdef\n", 0o600);
        assert_eq!(read_token(&path).unwrap(), "0123456789abcdef");
        write(&path, "another-0123456789", 0o600);
        assert_eq!(read_token(&path).unwrap(), "another-0123456789");
        for text in ["", "short", "0123456789 abcdef", &"x".repeat(300)] {
            write(&path, text, 0o600);
            assert!(read_token(&path).is_err(), "{text:?}");
        }
        std::fs::remove_file(&path).unwrap();
        assert!(read_token(&path).is_err());
    }

    #[test]
    fn a_password_keeps_everything_but_its_line_ending() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("mail.password");
        write_password(&path, b" 'a b\"").unwrap();
        assert_eq!(read_password(&path).unwrap().expose(), " 'a b\"");
        write(&path, "\u{feff}é\r\n\r\n", 0o600);
        assert_eq!(read_password(&path).unwrap().expose(), "é");
        for text in ["", "\n", "user\npassword\n"] {
            write(&path, text, 0o600);
            assert!(read_password(&path).is_err(), "{text:?}");
        }
    }

    #[test]
    fn a_url_is_read_from_a_file_and_never_shown() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("phone.url");
        write(&path, "\u{feff}https://h/secret?a=b\r\n", 0o600);
        assert_eq!(read_url(&path).unwrap().url.to_string(), "https://h/secret?a=b");
        for text in ["", "secret", "https://h/secret\nhttps://h/secret", "https://h/ secret"] {
            write(&path, text, 0o600);
            let error = read_url(&path).unwrap_err().to_string();
            let shown = format!("webhook file {}: expected a URL such as ", path.display());
            assert!(error.starts_with(&shown) && !error.contains("secret"), "{error}");
        }
    }

    #[cfg(unix)]
    #[test]
    fn a_token_file_readable_by_others_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("token");
        write(&path, "0123456789abcdef", 0o640);
        let error = read_token(&path).unwrap_err().to_string();
        assert!(error.contains("others may read it (mode 640): chmod 600 "), "{error}");
    }
}
