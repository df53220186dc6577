//! The ClientHello and ServerHello messages, and the key exchange that they negotiate.

use std::io;
use std::net::IpAddr;

use super::bytes::{Bytes, write_length_prefixed};
use super::keys::Cipher;
use super::path::{CertPath, Chain};
use super::signature::SCHEMES;
use crate::base::crypto::{P256, P384, hkdf_sha256, sha256, x25519_public, x25519_shared};
use crate::model::Wall;

pub const CLIENT_HELLO: u8 = 1;
pub const VERSION_1_3: usize = 0x0304;
pub const VERSION_1_2: usize = 0x0303;

/// The preferred key exchange group. A server that needs another one sends a HelloRetryRequest.
pub const X25519: usize = 29;
const SECP256R1: usize = 23;
const SECP384R1: usize = 24;

const SERVER_NAME: usize = 0;
const SUPPORTED_GROUPS: usize = 10;
const POINT_FORMATS: usize = 11;
const SIGNATURE_ALGORITHMS: usize = 13;
const ALPN: usize = 16;
const EXTENDED_MASTER_SECRET: usize = 23;
const SUPPORTED_VERSIONS: usize = 43;
const COOKIE: usize = 44;
const KEY_SHARE: usize = 51;
const RENEGOTIATION_INFO: usize = 0xff01;

/// The set of cipher suites and groups that a ClientHello offers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Offer {
    /// Offers only the ciphers and groups with which this client can complete a handshake.
    #[default]
    Usable,
    /// Offers nearly all ciphers and groups, including those that this client can't use. A server
    /// that rejected the `Usable` offer can then pick one of the others. The handshake can't
    /// complete, but the reply shows that the server is working. Before TLS 1.3, the reply also
    /// includes the server's certificate in plaintext.
    Full,
}

/// The cipher suites in order of preference, as `(code, name, cipher)`. The cipher is `None` if
/// this client doesn't implement the suite.
const CIPHERS: [(u16, &str, Option<Cipher>); 17] = [
    (0x1303, "TLS_CHACHA20_POLY1305_SHA256", Some(Cipher::ChaCha20Poly1305)),
    (0x1301, "TLS_AES_128_GCM_SHA256", Some(Cipher::Aes128Gcm)),
    (0x1302, "TLS_AES_256_GCM_SHA384", Some(Cipher::Aes256Gcm)),
    (0xcca9, "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256", Some(Cipher::ChaCha20Poly1305)),
    (0xcca8, "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256", Some(Cipher::ChaCha20Poly1305)),
    (0xc02b, "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", Some(Cipher::Aes128Gcm)),
    (0xc02f, "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", Some(Cipher::Aes128Gcm)),
    (0xc02c, "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", Some(Cipher::Aes256Gcm)),
    (0xc030, "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", Some(Cipher::Aes256Gcm)),
    (0xc009, "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA", None),
    (0xc013, "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA", None),
    (0xc00a, "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA", None),
    (0xc014, "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA", None),
    (0x009c, "TLS_RSA_WITH_AES_128_GCM_SHA256", None),
    (0x009d, "TLS_RSA_WITH_AES_256_GCM_SHA384", None),
    (0x002f, "TLS_RSA_WITH_AES_128_CBC_SHA", None),
    (0x0035, "TLS_RSA_WITH_AES_256_CBC_SHA", None),
];

/// The additional cipher suites of [`Offer::Full`], by number in the IANA registry. Anonymous
/// suites are left out, because a server that has lost its certificate could choose them.
const RARE_CIPHERS: &[&[u16]] = &[
    // Cipher suites for TLS 1.3 with AES-CCM.
    &[0x1304, 0x1305],
    // Cipher suites that use ECDHE or RSA with AES-CBC and SHA-2.
    &[0xc023, 0xc024, 0xc027, 0xc028, 0x003c, 0x003d],
    // Cipher suites that use DHE-RSA with AES or ChaCha20.
    &[0x009e, 0x009f, 0xccaa, 0x0067, 0x006b, 0x0033, 0x0039],
    // Cipher suites that use DHE-DSS with AES.
    &[0x00a2, 0x00a3, 0x0040, 0x006a, 0x0032, 0x0038],
    // Cipher suites that use AES-CCM.
    &[
        0xc0ac, 0xc0ad, 0xc0ae, 0xc0af, 0xc09c, 0xc09d, 0xc09e, 0xc09f, 0xc0a0, 0xc0a1, 0xc0a2,
        0xc0a3,
    ],
    // Cipher suites that use ARIA.
    &[0xc05c, 0xc05d, 0xc060, 0xc061, 0xc050, 0xc051, 0xc052, 0xc053],
    // Cipher suites that use Camellia.
    &[
        0xc072, 0xc073, 0xc076, 0xc077, 0x0041, 0x0084, 0x0045, 0x0088, 0x00ba, 0x00c0, 0x00be,
        0x00c4,
    ],
    &[0xc07a, 0xc07b, 0xc086, 0xc087, 0xc08a, 0xc08b],
    // Cipher suites that use pre-shared keys with AES.
    &[0x00a8, 0x00a9, 0x008c, 0x00ae, 0xc035, 0xc037],
    // Cipher suites that use 3DES, SEED or RC4.
    &[0xc008, 0xc012, 0x0016, 0x0013, 0x000a, 0x0096, 0xc007, 0xc011, 0x0005, 0x0004],
];

const GROUPS: [u16; 3] = [X25519 as u16, SECP256R1 as u16, SECP384R1 as u16];
/// Key exchange groups that this client doesn't implement: P-521, X448, secp256k1, the Brainpool
/// curves, finite fields (RFC 7919), and ML-KEM, both alone and in hybrids.
const UNUSABLE_GROUPS: [u16; 20] = [
    25, 30, 22, 26, 27, 28, 31, 32, 33, 256, 257, 258, 259, 260, 512, 513, 514, 0x11eb, 0x11ec,
    0x11ed,
];

/// Signature schemes that use Ed448 or SHA-1. This client can't verify them, so it normally offers
/// them only when it won't verify the handshake signature ([`Client::wants_proof`] is `false`).
const UNVERIFIED_SCHEMES: [u16; 3] = [0x0808, 0x0203, 0x0201];
/// Rarely used signature schemes: DSA, ECDSA on the Brainpool curves, and ML-DSA.
const RARE_SCHEMES: [u16; 8] = [0x0402, 0x0202, 0x081a, 0x081b, 0x081c, 0x0904, 0x0905, 0x0906];

/// The settings and random values for one handshake.
pub struct Client<'n> {
    /// The host name for SNI and certificate checks. If it is empty, the server picks its default
    /// certificate and the names in it are not checked.
    pub name: &'n str,
    /// The current time, against which certificate validity is checked.
    pub now: Wall,
    /// A callback that builds the certification path from the server's certificate chain to a
    /// trusted CA.
    pub judge: &'n dyn Fn(&Chain<'_>) -> CertPath,
    /// Whether to verify the handshake signature, which proves that the server holds its
    /// certificate's private key.
    pub wants_proof: bool,
    pub offer: Offer,
    /// Whether to name `http/1.1` as the application protocol (RFC 7301), by which some proxies
    /// route a connection.
    pub offers_http: bool,
    pub(super) random: [u8; 32],
    pub(super) session: [u8; 32],
    /// The ephemeral private key. Each key exchange group uses only as many of these bytes as it
    /// needs.
    pub(super) secret: [u8; 48],
}

impl Client<'_> {
    /// Creates a client. `seed` must be secret, random and never reused.
    pub fn new<'n>(
        name: &'n str,
        seed: &[u8; 32],
        now: Wall,
        judge: &'n dyn Fn(&Chain<'_>) -> CertPath,
    ) -> Client<'n> {
        let name = name.trim_end_matches('.');
        Client {
            name,
            now,
            judge,
            wants_proof: false,
            offer: Offer::Usable,
            offers_http: false,
            random: hkdf_sha256(seed, b"random"),
            session: hkdf_sha256(seed, b"session"),
            secret: hkdf_sha256(seed, b"secret"),
        }
    }

    /// Encodes the ClientHello (RFC 8446, section 4.1.2). `share` holds the key exchange group and
    /// the client's public key for that group. `cookie` is the cookie extension from a
    /// HelloRetryRequest, which is sent back unchanged.
    pub fn hello(&self, share: (usize, &[u8]), cookie: &[u8]) -> Vec<u8> {
        let mut out = vec![CLIENT_HELLO];
        write_length_prefixed(&mut out, 3, |out| {
            // The legacy version field is always TLS 1.2. An extension lists the real versions.
            out.extend([3, 3]);
            out.extend(self.random);
            // Include a session ID, because some middleboxes drop a ClientHello without one (RFC
            // 8446, appendix D.4).
            write_length_prefixed(out, 1, |out| out.extend(self.session));
            write_codes(out, &self.cipher_suites());
            // Offer one compression method: none.
            out.extend([1, 0]);
            write_length_prefixed(out, 2, |out| self.write_extensions(out, share, cookie));
        });
        out
    }

    fn cipher_suites(&self) -> Vec<u16> {
        let is_full = self.offer == Offer::Full;
        let offered = CIPHERS.iter().filter(|(_, _, cipher)| cipher.is_some() || is_full);
        let mut codes: Vec<u16> = offered.map(|(code, ..)| *code).collect();
        if is_full {
            codes.extend(RARE_CIPHERS.concat());
        }
        codes
    }

    fn groups(&self) -> Vec<u16> {
        let mut codes = GROUPS.to_vec();
        if self.offer == Offer::Full {
            codes.extend(UNUSABLE_GROUPS);
        }
        codes
    }

    fn signature_schemes(&self) -> Vec<u16> {
        let mut codes: Vec<u16> = SCHEMES.iter().map(|(code, _)| *code).collect();
        if !self.wants_proof || self.offer == Offer::Full {
            codes.extend(UNVERIFIED_SCHEMES);
        }
        if self.offer == Offer::Full {
            codes.extend(RARE_SCHEMES);
        }
        codes
    }

    /// Appends the ClientHello's extensions, without the length prefix of the whole list. `share`
    /// is the client's public key for `group`. An empty `cookie` is omitted.
    fn write_extensions(&self, out: &mut Vec<u8>, (group, share): (usize, &[u8]), cookie: &[u8]) {
        let mut write_extension = |kind: usize, fill: &dyn Fn(&mut Vec<u8>)| {
            out.extend((kind as u16).to_be_bytes());
            write_length_prefixed(out, 2, fill);
        };
        if self.sends_sni() {
            write_extension(SERVER_NAME, &|out| {
                write_length_prefixed(out, 2, |out| {
                    // Name type 0 is `host_name`.
                    out.push(0);
                    write_length_prefixed(out, 2, |out| out.extend(self.name.as_bytes()));
                });
            });
        }
        write_extension(SUPPORTED_GROUPS, &|out| write_codes(out, &self.groups()));
        // Offer uncompressed points, for versions before TLS 1.3.
        write_extension(POINT_FORMATS, &|out| out.extend([1, 0]));
        write_extension(SIGNATURE_ALGORITHMS, &|out| write_codes(out, &self.signature_schemes()));
        if self.offers_http {
            write_extension(ALPN, &|out| out.extend(b"\x00\x09\x08http/1.1"));
        }
        // The list is 8 bytes long, and runs from TLS 1.3 (3, 4) down to TLS 1.0 (3, 1).
        write_extension(SUPPORTED_VERSIONS, &|out| out.extend([8, 3, 4, 3, 3, 3, 2, 3, 1]));
        if !cookie.is_empty() {
            write_extension(COOKIE, &|out| out.extend(cookie));
        }
        write_extension(KEY_SHARE, &|out| {
            write_length_prefixed(out, 2, |out| {
                out.extend((group as u16).to_be_bytes());
                write_length_prefixed(out, 2, |out| out.extend(share));
            });
        });
        write_extension(EXTENDED_MASTER_SECRET, &|_| {});
        // Signal secure renegotiation (RFC 5746), which some older servers require.
        write_extension(RENEGOTIATION_INFO, &|out| out.push(0));
    }

    /// Returns whether the hello includes SNI, which is not sent for IP addresses.
    pub fn sends_sni(&self) -> bool {
        !self.name.is_empty() && self.name.parse::<IpAddr>().is_err()
    }

    /// Returns the client's public key share for `group`.
    pub fn share(&self, group: usize) -> io::Result<Vec<u8>> {
        match group {
            X25519 => Ok(x25519_public(self.x25519_secret()).to_vec()),
            SECP256R1 => Ok(P256.public(&self.secret[..32])),
            SECP384R1 => Ok(P384.public(&self.secret)),
            _ => Err(super::unsupported("the server requires an unsupported curve")),
        }
    }

    /// Computes the shared secret. Returns `None` if the server's key share is invalid.
    pub fn shared(&self, group: usize, theirs: &[u8]) -> Option<Vec<u8>> {
        match group {
            X25519 => Some(x25519_shared(self.x25519_secret(), theirs.try_into().ok()?)?.to_vec()),
            SECP256R1 => P256.shared(&self.secret[..32], theirs),
            SECP384R1 => P384.shared(&self.secret, theirs),
            _ => None,
        }
    }

    fn x25519_secret(&self) -> &[u8; 32] {
        self.secret.first_chunk().expect("enough bytes")
    }
}

/// Appends a list of 16-bit codes, preceded by its length in bytes.
fn write_codes(out: &mut Vec<u8>, codes: &[u16]) {
    write_length_prefixed(out, 2, |out| {
        out.extend(codes.iter().flat_map(|code| code.to_be_bytes()))
    });
}

/// A ServerHello (RFC 8446, section 4.1.3) of any TLS version, or a HelloRetryRequest.
#[derive(Debug, Clone, Copy, Default)]
pub struct ServerHello<'a> {
    pub version: usize,
    pub random: &'a [u8],
    cipher: usize,
    /// Whether the server supports TLS 1.2's extended master secret (RFC 7627).
    pub is_extended: bool,
    share: &'a [u8],
    pub cookie: &'a [u8],
}

impl<'a> ServerHello<'a> {
    /// Parses the body of a ServerHello. Returns `None` if it is malformed.
    pub fn read(body: &'a [u8]) -> Option<ServerHello<'a>> {
        let mut body = Bytes(body);
        let version = body.number(2)?;
        let random = body.take(32)?;
        // Skip the session ID.
        body.length_prefixed(1)?;
        let cipher = body.number(2)?;
        // Skip the compression method.
        body.take(1)?;
        let mut hello = ServerHello { version, random, cipher, ..ServerHello::default() };
        // Accept a missing list of extensions, which is optional before TLS 1.3.
        let mut extensions = Bytes(if body.0.is_empty() { &[] } else { body.length_prefixed(2)? });
        while !extensions.0.is_empty() {
            let kind = extensions.number(2)?;
            let content = extensions.length_prefixed(2)?;
            match kind {
                SUPPORTED_VERSIONS => hello.version = Bytes(content).number(2)?,
                EXTENDED_MASTER_SECRET => hello.is_extended = true,
                // In an initial handshake, the extension must hold an empty value (RFC 5746,
                // section 3.4).
                RENEGOTIATION_INFO if content != [0] => return None,
                COOKIE => hello.cookie = content,
                KEY_SHARE => hello.share = content,
                _ => {}
            }
        }
        Some(hello)
    }

    pub fn is_retry(&self) -> bool {
        self.random == sha256(b"HelloRetryRequest")
    }

    /// Returns whether the server's random value signals a version downgrade (RFC 8446, section
    /// 4.1.3).
    pub fn is_downgraded(&self) -> bool {
        let mark = self.random[24..].strip_prefix(b"DOWNGRD");
        self.version != VERSION_1_3 && mark.is_some_and(|rest| matches!(rest, [0 | 1]))
    }

    /// Returns the key exchange group that the server selected, and the server's key share. The key
    /// share is empty in a HelloRetryRequest.
    pub fn share(&self) -> (usize, &[u8]) {
        let mut share = Bytes(self.share);
        (share.number(2).unwrap_or(X25519), share.length_prefixed(2).unwrap_or_default())
    }

    pub fn version_text(&self) -> Option<&'static str> {
        Some(match self.version {
            VERSION_1_3 => "TLS 1.3",
            VERSION_1_2 => "TLS 1.2",
            0x0302 => "TLS 1.1",
            0x0301 => "TLS 1.0",
            _ => return None,
        })
    }

    /// Returns the name of the chosen suite, and its cipher if this client implements it. Rare
    /// suites are named by their number. Returns `None` if this client never offers the suite, or
    /// if the suite belongs to another TLS version.
    pub fn cipher(&self) -> Option<(String, Option<Cipher>)> {
        let chosen = self.cipher as u16;
        let is_for_1_3 = chosen >> 8 == 0x13;
        if is_for_1_3 != (self.version == VERSION_1_3) {
            return None;
        }
        if let Some((_, name, cipher)) = CIPHERS.iter().find(|(code, ..)| *code == chosen) {
            return Some((name.to_string(), *cipher));
        }
        let is_rare = RARE_CIPHERS.iter().any(|family| family.contains(&chosen));
        is_rare.then(|| (format!("0x{chosen:04X}"), None))
    }
}
