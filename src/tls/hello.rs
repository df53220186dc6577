//! What client and server offer each other first.

use std::io;
use std::net::IpAddr;

use super::bytes::{Bytes, put_sized};
use super::keys::Cipher;
use super::path::{CertPath, Chain};
use super::signature::SCHEMES;
use crate::crypto::{Hash, P256, P384, hkdf_expand, sha256, x25519_public, x25519_shared};
use crate::model::Wall;

pub const CLIENT_HELLO: u8 = 1;
pub const VERSION_1_3: usize = 0x0304;
pub const VERSION_1_2: usize = 0x0303;

/// Groups for the key agreement. A server that refuses X25519 has to ask for another.
pub const X25519: usize = 29;
const SECP256R1: usize = 23;
const SECP384R1: usize = 24;

const SERVER_NAME: usize = 0;
const EXTENDED_MASTER_SECRET: usize = 23;
const SUPPORTED_VERSIONS: usize = 43;
const COOKIE: usize = 44;
const KEY_SHARE: usize = 51;
const RENEGOTIATION_INFO: usize = 0xff01;

/// Cipher suites, in order of preference, with the cipher that this client can use. Servers that know only
/// the others choose one of them, and say who they are.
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

pub struct Client<'n> {
    /// Which host is meant; empty: the server chooses, and the names in its certificate are not
    /// compared.
    pub name: &'n str,
    /// For the certificate's dates.
    pub now: Wall,
    /// Finds out who vouches for a chain of certificates.
    pub judge: &'n dyn Fn(&Chain<'_>) -> CertPath,
    /// Whether the server has to prove that its certificate is its own.
    pub wants_proof: bool,
    pub(super) random: [u8; 32],
    pub(super) session: [u8; 32],
    /// Each group uses as much as it needs.
    pub(super) secret: [u8; 48],
}

impl Client<'_> {
    /// `seed` must be random, known to nobody, and never used again.
    pub fn new<'n>(
        name: &'n str,
        seed: &[u8; 32],
        now: Wall,
        judge: &'n dyn Fn(&Chain<'_>) -> CertPath,
    ) -> Client<'n> {
        let ([mut random, mut session], mut secret) = ([[0; 32]; 2], [0; 48]);
        hkdf_expand(Hash::Sha256, seed, b"random", &mut random);
        hkdf_expand(Hash::Sha256, seed, b"session", &mut session);
        hkdf_expand(Hash::Sha256, seed, b"secret", &mut secret);
        let name = name.trim_end_matches('.');
        Client { name, now, judge, wants_proof: false, random, session, secret }
    }

    /// The ClientHello (section 4.1.2), with the client's share of a group. `cookie` is the extension that
    /// a server wants to see again.
    pub fn hello(&self, share: (usize, &[u8]), cookie: &[u8]) -> Vec<u8> {
        let mut out = vec![CLIENT_HELLO];
        put_sized(&mut out, 3, |out| {
            out.extend([3, 3]);
            out.extend(self.random);
            // Without it, some middleboxes take this for something else (appendix D.4).
            put_sized(out, 1, |out| out.extend(self.session));
            put_sized(out, 2, |out| {
                let offered =
                    CIPHERS.iter().filter(|cipher| !self.wants_proof || cipher.2.is_some());
                offered.for_each(|(code, ..)| out.extend(code.to_be_bytes()))
            });
            out.extend([1, 0]);
            put_sized(out, 2, |out| self.put_extensions(out, share, cookie));
        });
        out
    }

    fn put_extensions(&self, out: &mut Vec<u8>, (group, share): (usize, &[u8]), cookie: &[u8]) {
        let mut put = |kind: usize, fill: &dyn Fn(&mut Vec<u8>)| {
            out.extend((kind as u16).to_be_bytes());
            put_sized(out, 2, fill);
        };
        if self.tells_name() {
            put(SERVER_NAME, &|out| {
                put_sized(out, 2, |out| {
                    out.push(0);
                    put_sized(out, 2, |out| out.extend(self.name.as_bytes()));
                });
            });
        }
        // Groups: X25519, P-256 and P-384.
        put(10, &|out| out.extend([0, 6, 0, 29, 0, 23, 0, 24]));
        // Uncompressed points, for older versions.
        put(11, &|out| out.extend([1, 0]));
        // Ed448 and SHA-1, which this client lacks, are for servers that need prove nothing.
        let others = [0x0808, 0x0203, 0x0201].into_iter().filter(|_| !self.wants_proof);
        let signatures = SCHEMES.iter().map(|(code, _)| *code).chain(others);
        let signatures: Vec<u8> = signatures.flat_map(u16::to_be_bytes).collect();
        put(13, &|out| put_sized(out, 2, |out| out.extend(&signatures)));
        put(SUPPORTED_VERSIONS, &|out| out.extend([8, 3, 4, 3, 3, 3, 2, 3, 1]));
        if !cookie.is_empty() {
            put(COOKIE, &|out| out.extend(cookie));
        }
        put(KEY_SHARE, &|out| {
            put_sized(out, 2, |out| {
                out.extend((group as u16).to_be_bytes());
                put_sized(out, 2, |out| out.extend(share));
            });
        });
        put(EXTENDED_MASTER_SECRET, &|_| {});
        // Renegotiation is safe (RFC 5746), as some older servers want to hear.
        put(RENEGOTIATION_INFO, &|out| out.push(0));
    }

    /// Whether the server hears which host is meant. Addresses are not said.
    pub fn tells_name(&self) -> bool {
        !self.name.is_empty() && self.name.parse::<IpAddr>().is_err()
    }

    /// This side's share of a group.
    pub fn share(&self, group: usize) -> io::Result<Vec<u8>> {
        match group {
            X25519 => Ok(x25519_public(self.x25519_secret()).to_vec()),
            SECP256R1 => Ok(P256.public(&self.secret[..32])),
            SECP384R1 => Ok(P384.public(&self.secret)),
            _ => Err(super::unsupported("the server wants a curve that this client lacks")),
        }
    }

    /// What both sides share; `None` if the server's share can't be used.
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

/// A ServerHello (section 4.1.3), also of older versions, or a HelloRetryRequest.
#[derive(Debug, Clone, Copy, Default)]
pub struct ServerHello<'a> {
    pub version: usize,
    pub random: &'a [u8],
    cipher: usize,
    /// Whether the server knows the extended master secret of TLS 1.2.
    pub is_extended: bool,
    share: &'a [u8],
    pub cookie: &'a [u8],
}

impl<'a> ServerHello<'a> {
    pub fn read(body: &'a [u8]) -> Option<ServerHello<'a>> {
        let mut body = Bytes(body);
        let version = body.number(2)?;
        let random = body.take(32)?;
        body.sized(1)?;
        let cipher = body.number(2)?;
        body.take(1)?;
        let mut hello = ServerHello { version, random, cipher, ..ServerHello::default() };
        // Older versions may have none.
        let mut extensions = Bytes(if body.0.is_empty() { &[] } else { body.sized(2)? });
        while !extensions.0.is_empty() {
            let (kind, content) = (extensions.number(2)?, extensions.sized(2)?);
            match kind {
                SUPPORTED_VERSIONS => hello.version = Bytes(content).number(2)?,
                EXTENDED_MASTER_SECRET => hello.is_extended = true,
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

    /// Whether a server that knows a newer version was kept from choosing it (section 4.1.3).
    pub fn is_downgraded(&self) -> bool {
        let mark = self.random[24..].strip_prefix(b"DOWNGRD");
        self.version != VERSION_1_3 && mark.is_some_and(|rest| matches!(rest, [0 | 1]))
    }

    /// The group of the share, or the one that the server wants a share of; and the share.
    pub fn share(&self) -> (usize, &[u8]) {
        let mut share = Bytes(self.share);
        (share.number(2).unwrap_or(X25519), share.sized(2).unwrap_or_default())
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

    /// The name of the cipher suite, and the cipher if this client can use it; `None` if it was not offered.
    pub fn cipher(&self) -> Option<(&'static str, Option<Cipher>)> {
        let is_new = |code: u16| code >> 8 == 0x13;
        let mut fitting =
            CIPHERS.iter().filter(|(code, ..)| is_new(*code) == (self.version == VERSION_1_3));
        let chosen = fitting.find(|(code, ..)| usize::from(*code) == self.cipher);
        chosen.map(|(_, name, cipher)| (*name, *cipher))
    }
}
