//! Loads the host's trusted CA certificates from PEM files (RFC 7468), using the same locations as
//! OpenSSL, or from the registry on Windows.

use std::env;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::ErrorKind::{NotFound, PermissionDenied};
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::SystemTime;

use super::windows_roots;
use crate::base::crypto::base64_decode;

/// Where common Unix systems keep their CAs. The first path that exists is used. They are ignored on
/// Windows, where any user can create `C:\etc`.
const SYSTEM_PATHS: [&str; 9] = [
    // Debian, Alpine, Arch and OpenWrt.
    "/etc/ssl/certs/ca-certificates.crt",
    // Fedora and derivatives.
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    // SUSE.
    "/etc/ssl/ca-bundle.pem",
    // FreeBSD.
    "/usr/local/etc/ssl/cert.pem",
    // OpenBSD and macOS.
    "/etc/ssl/cert.pem",
    // NetBSD.
    "/etc/openssl/certs/ca-certificates.crt",
    // DragonFly.
    "/usr/local/share/certs/ca-root-nss.crt",
    // FreeBSD before 15 has no bundle, but a file for each CA.
    "/etc/ssl/certs",
];
/// Maximum number of bytes read from each file.
const FILE_BYTES_MAX: u64 = 8 << 20;

/// The root certificates in the Windows registry, which are read once per process.
static WINDOWS_ROOTS: LazyLock<Vec<Vec<u8>>> = LazyLock::new(windows_roots::load);

/// Which CAs are trusted if `SSL_CERT_FILE` or `SSL_CERT_DIR` is set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CaStore {
    /// Only those that the variables name. This is for checks with `"cert": "trusted"`.
    Configured,
    /// Also the system's, unless `SSL_CERT_DIR` is set, even to nothing. This is what curl does.
    WithSystem,
}

impl CaStore {
    fn includes_system(self) -> bool {
        let is_configured =
            non_empty_var("SSL_CERT_FILE").or(non_empty_var("SSL_CERT_DIR")).is_some();
        !is_configured || (self == CaStore::WithSystem && env::var_os("SSL_CERT_DIR").is_none())
    }

    /// Returns whether the store may lack CAs that this host's browsers trust. Windows downloads its
    /// roots on demand, and the bundle of macOS is older than its keychain.
    pub fn may_lack_public_roots(self) -> bool {
        cfg!(any(windows, target_os = "macos")) && self.includes_system()
    }

    /// Returns the CA certificates that are stored outside of files. The list is empty except on
    /// Windows.
    pub fn registry_roots(self) -> &'static [Vec<u8>] {
        if cfg!(windows) && self.includes_system() { &WINDOWS_ROOTS } else { &[] }
    }

    /// Returns the CA files and directories with their modification times. The list is empty if the
    /// host has no trust store.
    pub fn paths(self) -> Vec<(PathBuf, Option<SystemTime>)> {
        let mut paths = Vec::from_iter(non_empty_var("SSL_CERT_FILE").map(PathBuf::from));
        if let Some(directories) = non_empty_var("SSL_CERT_DIR") {
            paths.extend(env::split_paths(&directories));
        }
        if self.includes_system() {
            paths.extend(system_path().map(PathBuf::from));
        }
        paths.into_iter().map(|path| (path.clone(), modified(&path))).collect()
    }

    /// If `SSL_CERT_DIR` keeps the system's CAs from being trusted, says so, with the remedy.
    pub fn describe_override(self) -> Option<&'static str> {
        let has_system_path = |system: &Path| {
            self.paths().iter().any(|(path, _)| path == system || Some(&**path) == system.parent())
        };
        let is_replaced = !self.includes_system() && !system_path().is_some_and(has_system_path);
        is_replaced.then_some(
            "SSL_CERT_DIR replaces the system's CAs: to trust both, set only SSL_CERT_FILE",
        )
    }
}

fn system_path() -> Option<&'static Path> {
    SYSTEM_PATHS.iter().map(Path::new).find(|path| cfg!(unix) && path.exists())
}

fn non_empty_var(name: &str) -> Option<OsString> {
    env::var_os(name).filter(|value| !value.is_empty())
}

fn modified(path: &Path) -> Option<SystemTime> {
    fs::metadata(path).and_then(|metadata| metadata.modified()).ok()
}

/// Reads the certificates in `paths` that satisfy `wanted`, and returns them in DER form without
/// duplicates. Each path is a PEM file or a directory of them. Missing, inaccessible and malformed
/// files are skipped.
///
/// # Errors
///
/// Fails if a file cannot be opened for another reason, such as running out of file descriptors.
pub fn load_ca_certificates(
    paths: &[PathBuf],
    mut wanted: impl FnMut(&[u8]) -> bool,
) -> io::Result<Vec<Vec<u8>>> {
    let files = paths.iter().flat_map(|path| match fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| entry.path()).collect(),
        Err(_) => vec![path.clone()],
    });
    let mut certificates = Vec::new();
    for file in files {
        let file = match File::open(file) {
            Err(error) if matches!(error.kind(), NotFound | PermissionDenied) => continue,
            file => file?,
        };
        let mut base64 = String::new();
        for line in BufReader::new(file.take(FILE_BYTES_MAX)).split(b'\n').map_while(io::Result::ok)
        {
            match String::from_utf8_lossy(&line).trim() {
                "-----BEGIN CERTIFICATE-----" => base64.clear(),
                "-----END CERTIFICATE-----" => {
                    let mut certificate = Vec::new();
                    let is_valid = base64_decode(base64.as_bytes(), &mut certificate);
                    // Skip duplicates, because CA directories contain each certificate under
                    // several names.
                    if is_valid && wanted(&certificate) && !certificates.contains(&certificate) {
                        certificates.push(certificate);
                    }
                }
                line => base64.push_str(line),
            }
        }
    }
    Ok(certificates)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn authorities_are_read_from_files_and_directories() {
        let dir = tempfile::tempdir().unwrap();
        let pem = |text: &str| {
            format!("-----BEGIN CERTIFICATE-----\r\n{text}\r\n-----END CERTIFICATE-----\r\n")
        };
        let (file, more) = (dir.path().join("file"), dir.path().join("more"));
        fs::create_dir(&more).unwrap();
        let text =
            ["# One\n", &pem("AQ==\n"), "more text\n", &pem("Ag=="), &pem("?"), &pem("Aw==")];
        fs::write(&file, [&b"Soci\xe9t\xe9\n"[..], text.concat().as_bytes()].concat()).unwrap();
        fs::write(more.join("a.0"), pem("BAQE\nBAQE")).unwrap();
        fs::write(more.join("b.0"), pem("Ag==")).unwrap();
        let missing = dir.path().join("missing");
        let found =
            load_ca_certificates(&[file, missing, more], |certificate| certificate != [3]).unwrap();
        assert_eq!(found, [vec![1], vec![2], vec![4; 6]]);
    }
}
