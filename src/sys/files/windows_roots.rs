//! Reads the trusted root certificates of Windows from the registry.
//!
//! The standard library has no access to the certificate API, so this module runs `reg query`. It
//! reads only the machine's stores, which only administrators can change.

use std::path::PathBuf;

use crate::sys::child_process;

/// The registry keys of the certificate stores: locally installed, Windows Update, group policy and
/// Active Directory.
const STORES: [&str; 4] = [
    r"HKLM\SOFTWARE\Microsoft\SystemCertificates\ROOT\Certificates",
    r"HKLM\SOFTWARE\Microsoft\SystemCertificates\AuthRoot\Certificates",
    r"HKLM\SOFTWARE\Policies\Microsoft\SystemCertificates\Root\Certificates",
    r"HKLM\SOFTWARE\Microsoft\EnterpriseCertificates\Root\Certificates",
];

/// `CERT_ENHKEY_USAGE_PROP_ID`: the purposes to which the certificate is restricted.
const PURPOSES: u32 = 9;
/// `CERT_CERT_PROP_ID`: the certificate in DER form.
const CERTIFICATE: u32 = 32;
/// `CERT_DISALLOWED_FILETIME_PROP_ID`: the time at which Microsoft withdrew its trust.
const DISALLOWED_SINCE: u32 = 104;
/// The DER encoding of `id-kp-serverAuth` (RFC 5280, section 4.2.1.12).
const SERVER_AUTH: [u8; 10] = [0x06, 0x08, 0x2b, 0x06, 0x01, 0x05, 0x05, 0x07, 0x03, 0x01];

/// Returns the root certificates that are trusted for TLS servers, in DER form.
pub(super) fn load() -> Vec<Vec<u8>> {
    let Some(system_root) = std::env::var_os("SystemRoot") else { return Vec::new() };
    let reg = PathBuf::from(system_root).join(r"System32\reg.exe");
    // Skip stores that can't be queried, because most machines don't have all of them.
    let query = |store| child_process::output(&reg, &["query", store, "/s"]);
    STORES.into_iter().filter_map(query).flat_map(|listing| parse_listing(&listing)).collect()
}

/// Parses the output of `reg query`, in which each certificate is a line `Blob REG_BINARY HEX`.
fn parse_listing(listing: &str) -> Vec<Vec<u8>> {
    let mut certificates = Vec::new();
    for line in listing.lines() {
        if let ["Blob", "REG_BINARY", hex] = line.split_whitespace().collect::<Vec<_>>()[..] {
            certificates.extend(decode_hex(hex).and_then(|blob| trusted_certificate(&blob)));
        }
    }
    certificates
}

fn decode_hex(hex: &str) -> Option<Vec<u8>> {
    (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok()).collect()
}

/// Extracts the certificate from a blob. Returns `None` if the blob is malformed, or if the
/// certificate is not trusted for TLS servers.
///
/// A blob is a list of properties. Each has an ID, a reserved word and a length, all 32-bit
/// little-endian, followed by its value.
fn trusted_certificate(mut blob: &[u8]) -> Option<Vec<u8>> {
    let mut certificate = None;
    while !blob.is_empty() {
        let (id, rest) = blob.split_first_chunk::<4>()?;
        let (len, rest) = rest.get(4..)?.split_first_chunk::<4>()?;
        let (value, rest) = rest.split_at_checked(u32::from_le_bytes(*len) as usize)?;
        match u32::from_le_bytes(*id) {
            CERTIFICATE => certificate = Some(value.to_vec()),
            PURPOSES if !value.windows(SERVER_AUTH.len()).any(|oid| oid == SERVER_AUTH) => {
                return None;
            }
            DISALLOWED_SINCE => return None,
            _ => {}
        }
        blob = rest;
    }
    certificate
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_certificates_that_are_trusted_for_servers_are_read() {
        let certificate = "200000000100000002000000ABCD";
        for (properties, is_trusted) in [
            ("", true),
            ("0300000001000000010000007F", true),
            ("09000000010000000C000000300A06082B06010505070301", true),
            // Restricted to code signing.
            ("09000000010000000C000000300A06082B06010505070303", false),
            ("6800000001000000080000000000000000000001", false),
            // The length exceeds the blob.
            ("0300000001000000FFFFFFFF", false),
            ("0", false),
            ("ä", false),
        ] {
            let listing = format!(
                "\r\nHKEY_LOCAL_MACHINE\\X\r\n    Blob    REG_BINARY    {properties}{certificate}\r\n"
            );
            let expected = if is_trusted { vec![vec![0xab, 0xcd]] } else { Vec::new() };
            assert_eq!(parse_listing(&listing), expected, "{properties}");
        }
    }
}
