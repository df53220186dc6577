//! Validation of the certificates in a path (RFC 5280).
//!
//! The verdicts match those of OpenSSL at security level 2, with these exceptions:
//!
//! - A certificate in the trust store is trusted regardless of who signed it.
//! - The host must be a subject alternative name. As in browsers, the common name is ignored.
//! - A CA must be marked as one in its basic constraints, unless it is a version 1 certificate. The
//!   same applies to a leaf whose key usage allows signing certificates.

use super::der::{BITS, BOOLEAN, SEQUENCE, elements, first_with_tag};
use super::names;
use super::x509::X509;
use crate::model::Trust;

// The OID of a standard extension (RFC 5280, section 4.2.1) is the prefix 2.5.29 (`EXTENSION`),
// followed by one of the numbers below.
const EXTENSION: [u8; 2] = [0x55, 29];
const KEY_USAGE: u8 = 15;
const ALTERNATIVE_NAMES: u8 = 17;
const BASIC_CONSTRAINTS: u8 = 19;
const NAME_CONSTRAINTS: u8 = 30;
const EXTENDED_KEY_USAGE: u8 = 37;
const FOR_SERVERS: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 1];

// The `keyCertSign` bit of the key usage extension.
const SIGNS_CERTIFICATES: u8 = 4;
/// The `digitalSignature`, `keyEncipherment` and `keyAgreement` bits of the key usage extension.
const HANDSHAKE_USAGES: u8 = 0x80 | 0x20 | 8;

/// Returns the first certificate rule that `path` violates, if any. The path runs from the leaf
/// towards its root.
pub fn first_violation(path: &[X509<'_>]) -> Option<Trust> {
    // A path of one certificate means that the leaf itself is in the trust store.
    let is_pinned = path.len() == 1;
    for (index, certificate) in path.iter().enumerate() {
        let is_leaf = index == 0;
        // Self-issued intermediates, which a CA uses to renew its key, are exempt from path
        // length and name constraints.
        let intermediates = path[..index].iter().skip(1).filter(|ca| ca.issuer != ca.subject);
        let mut constrained = path[..index].iter().take(1).chain(intermediates.clone());

        if !certificate.has_long_key() || (!is_pinned && !is_well_formed(certificate, is_leaf)) {
            return Some(Trust::Invalid);
        }
        if !is_leaf && !may_sign(certificate, intermediates.count()) {
            return Some(Trust::NotAuthority);
        }
        if !is_for_servers(certificate, is_leaf) {
            return Some(Trust::OtherUse);
        }
        if !constrained.all(|below| permits(certificate, below)) {
            return Some(Trust::Constrained);
        }
    }
    None
}

/// Returns whether a certificate in DER is that of a CA.
pub fn is_authority(der: &[u8]) -> bool {
    X509::read(der).is_some_and(|certificate| may_sign(&certificate, 0))
}

fn extension<'a>(certificate: &X509<'a>, number: u8) -> Option<&'a [u8]> {
    certificate.extension(&[EXTENSION[0], EXTENSION[1], number])
}

/// Returns the content of an extension that is a sequence. A malformed one counts as empty.
fn sequence<'a>(certificate: &X509<'a>, number: u8) -> Option<&'a [u8]> {
    Some(first_with_tag(extension(certificate, number)?, SEQUENCE).unwrap_or_default())
}

/// Returns the first byte of the key usage bits, or `None` if the extension is absent.
fn usage(certificate: &X509<'_>) -> Option<u8> {
    let usage = extension(certificate, KEY_USAGE).map(|usage| first_with_tag(usage, BITS));
    usage.map(|usage| usage.and_then(|usage| usage.get(1)).copied().unwrap_or_default())
}

/// Returns the maximum number of intermediates below this CA, or `None` if the certificate is not
/// marked as a CA.
fn max_path_len(certificate: &X509<'_>) -> Option<usize> {
    let mut constraints = elements(sequence(certificate, BASIC_CONSTRAINTS)?);
    constraints.next().filter(|part| part.0 == BOOLEAN && part.1 != [0])?;
    Some(constraints.next().map_or(usize::MAX, |(_, digits)| {
        digits.iter().fold(0usize, |number, digit| number << 8 | usize::from(*digit))
    }))
}

/// Returns whether the certificate may act as a CA. `below` is the number of intermediate
/// certificates under it in the chain.
fn may_sign(certificate: &X509<'_>, below: usize) -> bool {
    if certificate.is_first_version {
        return certificate.issuer == certificate.subject;
    }
    let signs = usage(certificate).is_none_or(|usage| usage & SIGNS_CERTIFICATES != 0);
    signs && max_path_len(certificate).is_some_and(|limit| below <= limit)
}

/// Returns whether the certificate's key usages allow TLS server authentication.
fn is_for_servers(certificate: &X509<'_>, is_leaf: bool) -> bool {
    let uses = sequence(certificate, EXTENDED_KEY_USAGE);
    let is_use = |uses| elements(uses).any(|(_, tag)| tag == FOR_SERVERS);
    let allows_handshake = usage(certificate).is_none_or(|usage| usage & HANDSHAKE_USAGES != 0);
    uses.is_none_or(is_use) && (!is_leaf || allows_handshake)
}

/// Returns whether the certificate is well-formed: it has no unknown critical extension and no
/// duplicate extension, and a leaf's key usage agrees with its basic constraints.
fn is_well_formed(certificate: &X509<'_>, is_leaf: bool) -> bool {
    let signs_certificates = usage(certificate).map(|usage| usage & SIGNS_CERTIFICATES != 0);
    let is_unambiguous = !is_leaf
        || signs_certificates.is_none_or(|signs| signs == max_path_len(certificate).is_some());
    let ids: Vec<&[u8]> = certificate.extensions().map(|extension| extension.id).collect();
    let has_duplicate = (1..ids.len()).any(|index| ids[..index].contains(&ids[index]));
    // Only a CA may have name constraints, and they must not be empty.
    let has_valid_constraints = sequence(certificate, NAME_CONSTRAINTS)
        .is_none_or(|lists| !is_leaf && elements(lists).any(|(_, trees)| !trees.is_empty()));
    is_unambiguous
        && !certificate.issuer.is_empty()
        && has_valid_constraints
        && !has_duplicate
        && certificate.extensions().all(|e| !e.is_critical || is_known_extension(e.id))
}

fn is_known_extension(id: &[u8]) -> bool {
    match id.strip_prefix(&EXTENSION) {
        Some([KEY_USAGE | EXTENDED_KEY_USAGE | ALTERNATIVE_NAMES]) => true,
        Some([BASIC_CONSTRAINTS | NAME_CONSTRAINTS]) => true,
        // Accept the extensions for CRL distribution points (31) and certificate policies (32, 33,
        // 36 and 54). They can be ignored, because neither revocation nor policies are checked.
        Some([31..=33 | 36 | 54]) => true,
        _ => false,
    }
}

/// Returns whether a CA's name constraints (RFC 5280, section 4.2.1.10) allow every name in
/// `certificate`.
fn permits(authority: &X509<'_>, certificate: &X509<'_>) -> bool {
    let constraints = sequence(authority, NAME_CONSTRAINTS).unwrap_or_default();
    let subtrees = |list_tag: u8, kind: u8| {
        let lists = elements(constraints).filter(move |(tag, _)| *tag == list_tag);
        let subtrees = lists.flat_map(|(_, subtrees)| elements(subtrees));
        subtrees.filter_map(|(_, tree)| elements(tree).next()).filter(move |(tag, _)| *tag == kind)
    };
    names::all(certificate).all(|(kind, name)| {
        let is_below = |(_, tree): (u8, &[u8])| names::is_below(kind, name, tree);
        // The tags 0xa0 and 0xa1 mark `permittedSubtrees` and `excludedSubtrees`.
        let permitted: Vec<Option<bool>> = subtrees(0xa0, kind).map(is_below).collect();
        let excluded: Vec<Option<bool>> = subtrees(0xa1, kind).map(is_below).collect();
        let is_permitted = permitted.is_empty() || permitted.contains(&Some(true));
        // Reject the name if any constraint can't be evaluated for it (`None`).
        let is_unambiguous = !permitted.contains(&None) && !excluded.contains(&None);
        is_unambiguous && is_permitted && !excluded.contains(&Some(true))
    })
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use crate::base::crypto::{P256, base64_string, sha256};
    use crate::base::units::parse_utc;
    use crate::net::tls::bytes;
    use crate::net::tls::der::SEQUENCE;
    use crate::net::tls::path::Chain;

    /// What is odd; the certificates from the server's own to a trusted one, as [`made`] reads them; and the verdict.
    /// Where OpenSSL's is the opposite, a `!` stands before it: `rules.rs` says why.
    const CASES: &[(&str, &str, &str)] = &[
        ("nothing", "dns:www.example.org < ca", "trusted"),
        ("nothing, with an authority between", "dns:www.example.org < ca < ca", "trusted"),
        ("a wildcard", "dns:*.example.org < ca", "trusted"),
        ("a wildcard for more than a part", "dns:*.org < ca", "other-name"),
        ("another name", "dns:example.org < ca", "other-name"),
        ("the authority has no key usage", "dns:www.example.org < ca usage:any", "trusted"),
        ("trusted, but no authority", "dns:www.example.org < plain", "not-authority"),
        ("a trusted device of version 3", "dns:www.example.org < dns:nas", "not-authority"),
        ("an authority of version 1", "dns:www.example.org < v1", "trusted"),
        ("version 1, but not trusted", "dns:www.example.org < v1 < ca", "not-authority"),
        (
            "may sign only revocations",
            "dns:www.example.org < ca usage:revocations",
            "not-authority",
        ),
        ("an authority too many", "dns:www.example.org < ca < ca:0", "not-authority"),
        ("as many authorities as allowed", "dns:www.example.org < ca:0 < ca:1", "trusted"),
        (
            "a key that signs only revocations",
            "dns:www.example.org usage:revocations < ca",
            "other-use",
        ),
        ("a key for handshakes", "dns:www.example.org usage:handshakes < ca", "trusted"),
        ("only for clients", "dns:www.example.org for:clients < ca", "other-use"),
        ("for anything but servers by name", "dns:www.example.org for:anything < ca", "other-use"),
        ("an authority only for clients", "dns:www.example.org < ca for:clients", "other-use"),
        ("an authority for servers", "dns:www.example.org < ca for:servers", "trusted"),
        (
            "a server's key that signs certificates",
            "dns:www.example.org usage:certificates < ca",
            "!invalid",
        ),
        ("a short key", "dns:www.example.org rsa:1024 < ca", "invalid"),
        ("a long enough key", "dns:www.example.org rsa:2048 < ca", "trusted"),
        ("something unknown that matters", "dns:www.example.org unknown < ca", "invalid"),
        ("not valid yet", "dns:www.example.org from:2028 < ca", "not-yet"),
        ("no longer valid", "dns:www.example.org until:2026 < ca", "expired"),
        ("an authority that is not valid yet", "dns:www.example.org < ca from:2028", "not-yet"),
        ("an authority that has ended", "dns:www.example.org < ca until:2026", "old-authority"),
        ("self-signed, and trusted as it is", "dns:www.example.org", "trusted"),
        ("the same, but only for clients", "dns:www.example.org for:clients", "other-use"),
        ("the same with a short key", "dns:www.example.org rsa:1024", "invalid"),
        ("trusted as it is, whoever signed", "dns:www.example.org signed-by:other", "!trusted"),
        ("a permitted domain", "dns:www.example.org < ca permit:dns:example.org < ca", "trusted"),
        ("the same with a dot", "dns:www.example.org < ca permit:dns:.example.org < ca", "trusted"),
        ("another domain", "dns:www.example.org < ca permit:dns:example.com < ca", "constrained"),
        ("half of a name", "dns:www.example.org < ca permit:dns:ample.org < ca", "constrained"),
        ("an excluded domain", "dns:www.example.org < ca exclude:dns:org < ca", "constrained"),
        ("every domain excluded", "dns:www.example.org < ca exclude:dns: < ca", "constrained"),
        (
            "the trusted one's own limit",
            "dns:www.example.org < ca permit:dns:example.com",
            "constrained",
        ),
        (
            "a domain itself, where only those below are permitted",
            "dns:www.example.org < ca permit:dns:.www.example.org < ca",
            "constrained",
        ),
        (
            "a permitted mail address",
            "dns:www.example.org mail:me@example.org < ca permit:mail:example.org < ca",
            "trusted",
        ),
        (
            "no mail address at all",
            "dns:www.example.org < ca permit:mail:example.org < ca",
            "trusted",
        ),
        (
            "another mail address",
            "dns:www.example.org mail:me@example.com < ca permit:mail:you@example.com < ca",
            "constrained",
        ),
        (
            "an excluded mail address",
            "dns:www.example.org mail:me@a.example.org < ca exclude:mail:.example.org < ca",
            "constrained",
        ),
        (
            "an excluded URI",
            "dns:www.example.org uri:https://a.example.org:8/b < ca exclude:uri:a.example.org < ca",
            "constrained",
        ),
        (
            "a URI that is not excluded",
            "dns:www.example.org uri:https://a.example.org/b < ca exclude:uri:example.org < ca",
            "trusted",
        ),
        ("an excluded subject", "dns:www.example.org cn:me < ca exclude:cn:me < ca", "constrained"),
        (
            "the same in other letters",
            "dns:www.example.org cn:me < ca exclude:cn:ME < ca",
            "constrained",
        ),
        (
            "a subject that is not excluded",
            "dns:www.example.org cn:me < ca exclude:cn:you < ca",
            "trusted",
        ),
        ("a permitted subject", "dns:www.example.org cn:me < ca permit:cn:me < ca", "trusted"),
        ("another subject", "dns:www.example.org cn:me < ca permit:cn:you < ca", "constrained"),
        ("an address", "ip:192.0.2.1 < ca", "trusted"),
        ("an address as a name", "dns:192.0.2.1 < ca", "other-name"),
        ("an address by a wildcard", "dns:*.0.2.1 < ca", "other-name"),
        ("an excluded network", "ip:192.0.2.1 < ca exclude:ip:192.0.2.0/24 < ca", "constrained"),
        ("another network", "ip:192.0.2.1 < ca exclude:ip:198.51.100.0/24 < ca", "trusted"),
    ];

    /// A part of DER.
    fn der(kind: u8, content: &[u8]) -> Vec<u8> {
        let len = content.len();
        let len = if len < 128 { vec![len as u8] } else { vec![0x82, (len >> 8) as u8, len as u8] };
        [&[kind], &len[..], content].concat()
    }

    fn list(parts: &[Vec<u8>]) -> Vec<u8> {
        der(SEQUENCE, &parts.concat())
    }

    fn common_name(name: &str) -> Vec<u8> {
        let attribute = [der(6, &[0x55, 4, 3]), der(12, name.as_bytes())];
        list(&[der(0x31, &list(&attribute))])
    }

    /// An alternative name such as `dns:www.example.org`, or one in a constraint.
    fn general_name(text: &str) -> Vec<u8> {
        let (kind, name) = text.split_once(':').unwrap();
        match kind {
            "mail" => der(0x81, name.as_bytes()),
            "dns" => der(0x82, name.as_bytes()),
            "uri" => der(0x86, name.as_bytes()),
            "cn" => der(0xa4, &common_name(name)),
            "ip" => {
                let (net, mask) =
                    name.split_once('/').map_or((name, &[][..]), |(n, _)| (n, &[255, 255, 255, 0]));
                let net: Vec<u8> = net.split('.').map(|part| part.parse().unwrap()).collect();
                der(0x87, &[&net, mask].concat())
            }
            _ => panic!("{text}"),
        }
    }

    fn extension(id: &[u8], is_critical: bool, value: &[u8]) -> Vec<u8> {
        let critical = if is_critical { der(1, &[255]) } else { Vec::new() };
        list(&[der(6, id), critical, der(4, value)])
    }

    /// A number, highest byte first.
    fn whole_number(digits: &[u8]) -> Vec<u8> {
        let digits = &digits[digits.iter().take_while(|byte| **byte == 0).count()..];
        let is_high = digits.first().is_none_or(|first| first & 0x80 != 0);
        der(2, &[if is_high { &[0][..] } else { &[] }, digits].concat())
    }

    fn signed_by(signer: u8, content: Vec<u8>) -> Vec<u8> {
        let signature = P256.sign(&[signer; 32], &sha256(&content));
        let numbers = signature.chunks(32).map(whole_number);
        let signature = list(&numbers.collect::<Vec<_>>());
        list(&[content, ecdsa(), der(3, &[&[0], &signature[..]].concat())])
    }

    fn ecdsa() -> Vec<u8> {
        list(&[der(6, &[0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3, 2])])
    }

    fn public_key(number: u8, rsa_bits: usize) -> Vec<u8> {
        let (algorithm, key) = if rsa_bits > 0 {
            let modulus = whole_number(&vec![0xc1; rsa_bits / 8]);
            let rsa = [der(6, &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 1]), der(5, &[])];
            (rsa, list(&[modulus, whole_number(&[1, 0, 1])]))
        } else {
            let curve = [0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7];
            let ec = [der(6, &[0x2a, 0x86, 0x48, 0xce, 0x3d, 2, 1]), der(6, &curve)];
            (ec, P256.public(&[number; 32]))
        };
        list(&[list(&algorithm), der(3, &[&[0], &key[..]].concat())])
    }

    /// A certificate from words. It is the `number`th of its path, and signed by the next one, or by itself if it is the
    /// last.
    fn made(words: &str, number: u8, is_last: bool) -> Vec<u8> {
        let (mut names, mut permitted, mut excluded) = (Vec::new(), Vec::new(), Vec::new());
        let mut extensions = Vec::new();
        let (mut from, mut until, mut rsa_bits) = ("2026", "2030", 0);
        let mut subject = common_name(&format!("number {number}"));
        let mut signer = if is_last { number } else { number + 1 };
        let (mut is_old, mut usage) = (false, words.starts_with("ca").then_some(6));
        for word in words.split(' ') {
            match word.split_once(':').unwrap_or((word, "")) {
                ("dns" | "ip" | "mail" | "uri", _) => names.push(general_name(word)),
                ("cn", name) => subject = common_name(name),
                ("ca", most) => {
                    let most = most.parse().map_or_default(|most: u8| der(2, &[most]));
                    extensions.push(extension(
                        &[0x55, 29, 19],
                        true,
                        &list(&[der(1, &[255]), most]),
                    ));
                }
                ("usage", "any") => usage = None,
                ("usage", what) => {
                    usage = Some(match what {
                        "revocations" => 2,
                        "certificates" => 0x84,
                        _ => 0x80,
                    })
                }
                ("for", whom) => {
                    let servers: &[u8] =
                        &[0x2b, 6, 1, 5, 5, 7, 3, if whom == "servers" { 1 } else { 2 }];
                    let whom = if whom == "anything" { &[0x55, 29, 37, 0] } else { servers };
                    extensions.push(extension(&[0x55, 29, 37], false, &list(&[der(6, whom)])));
                }
                ("permit", tree) => permitted.push(list(&[general_name(tree)])),
                ("exclude", tree) => excluded.push(list(&[general_name(tree)])),
                ("rsa", bits) => rsa_bits = bits.parse().unwrap(),
                ("from", year) => from = year,
                ("until", year) => until = year,
                ("unknown", _) => extensions.push(extension(&[0x2a, 3], true, &[5, 0])),
                ("signed-by", _) => signer = 99,
                ("v1", _) => is_old = true,
                ("plain", _) => {}
                _ => panic!("{word}"),
            }
        }
        if !names.is_empty() {
            extensions.push(extension(&[0x55, 29, 17], false, &list(&names)));
        }
        if let Some(usage) = usage {
            extensions.push(extension(&[0x55, 29, 15], true, &der(3, &[0, usage])));
        }
        let trees = [(0xa0, permitted), (0xa1, excluded)].map(|(kind, trees)| {
            if trees.is_empty() { Vec::new() } else { der(kind, &trees.concat()) }
        });
        if !trees.concat().is_empty() {
            extensions.push(extension(&[0x55, 29, 30], true, &list(&trees)));
        }
        let issuer = if signer == number {
            subject.clone()
        } else {
            common_name(&format!("number {signer}"))
        };
        let time = |year: &str| der(24, format!("{year}0601000000Z").as_bytes());
        let extensions =
            if extensions.is_empty() { Vec::new() } else { der(0xa3, &list(&extensions)) };
        let content = list(&[
            if is_old { Vec::new() } else { der(0xa0, &der(2, &[2])) },
            der(2, &[number]),
            ecdsa(),
            issuer,
            list(&[time(from), time(until)]),
            subject,
            public_key(number, rsa_bits),
            extensions,
        ]);
        signed_by(signer, content)
    }

    fn pem(certificates: &[Vec<u8>]) -> String {
        let pem = |der: &Vec<u8>| {
            let text = base64_string(der);
            let lines: Vec<&str> =
                (0..text.len()).step_by(64).map(|at| &text[at..text.len().min(at + 64)]).collect();
            format!(
                "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n",
                lines.join("\n")
            )
        };
        certificates.iter().map(pem).collect()
    }

    /// With `TCPMON_CERTIFICATES`, each case also goes into that directory.
    #[test]
    #[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
    fn certificates_are_judged_as_the_table_says() {
        let (now, mut wrong, mut index) =
            (parse_utc("2027-01-01").unwrap(), String::new(), String::new());
        let dir = std::env::var_os("TCPMON_CERTIFICATES").map(std::path::PathBuf::from);
        for (at, (what, words, expected)) in CASES.iter().enumerate() {
            let words: Vec<&str> = words.split(" < ").collect();
            let numbered = words.iter().zip(1..);
            let made = numbered.map(|(words_of, number)| {
                made(words_of, number, usize::from(number) == words.len())
            });
            let path: Vec<Vec<u8>> = made.collect();
            let (trusted, sent) = path.split_last().unwrap();
            let sent = if sent.is_empty() { &path } else { sent };
            let mut message = Vec::new();
            bytes::write_length_prefixed(&mut message, 3, |out| {
                sent.iter()
                    .for_each(|one| bytes::write_length_prefixed(out, 3, |out| out.extend(one)));
            });
            let host = if words[0].contains("0.2.1") { "192.0.2.1" } else { "www.example.org" };
            let chain = Chain::read(&message, false).unwrap();
            let found = chain.summary(host, now, chain.path(std::slice::from_ref(trusted)));
            let verdict = found.flaw.map_or(found.trust.unwrap().as_str(), |flaw| flaw.as_str());
            if verdict != expected.trim_start_matches('!') {
                writeln!(wrong, "{what}: {verdict}, expected {expected}").unwrap();
            }
            if let Some(dir) = &dir {
                std::fs::write(dir.join(format!("{at}.sent")), pem(sent)).unwrap();
                std::fs::write(
                    dir.join(format!("{at}.trusted")),
                    pem(std::slice::from_ref(trusted)),
                )
                .unwrap();
                writeln!(index, "{at}|{host}|{expected}|{what}").unwrap();
            }
        }
        dir.iter().for_each(|dir| std::fs::write(dir.join("index"), &index).unwrap());
        assert!(wrong.is_empty(), "\n{wrong}");
    }
}
