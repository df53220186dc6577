//! Tests valid and invalid certificate paths. `make suite NAME=cert-chains` covers many more.

use super::*;
use crate::base::units::parse_utc;
use crate::model::script::unhex;
use crate::net::tls::bytes::write_length_prefixed;
use crate::net::tls::is_authority;

/// These certificates of `certificates.txt`.
fn named(names: &str) -> Vec<Vec<u8>> {
    let find = |name: &str| {
        let mut lines = include_str!("certificates.txt").lines();
        let found = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        unhex(found.expect(name)).unwrap()
    };
    names.split_whitespace().map(find).collect()
}

/// The list in a Certificate message of TLS 1.2.
fn message(certificates: &[Vec<u8>]) -> Vec<u8> {
    let mut message = Vec::new();
    write_length_prefixed(&mut message, 3, |out| {
        for certificate in certificates {
            write_length_prefixed(out, 3, |out| out.extend(certificate));
        }
    });
    message
}

#[test]
fn the_best_path_counts_and_a_bad_one_says_why() {
    for (sent, known, trust, until) in [
        ("www middle", "root", Trust::Trusted, 2030),
        ("www middle root", "root", Trust::Trusted, 2030),
        ("www middle", "root self", Trust::Trusted, 2030),
        ("direct", "root", Trust::Trusted, 2030),
        // What is not needed does not count, wherever it stands.
        ("www old-middle middle", "root", Trust::Trusted, 2030),
        ("www middle new-root", "root", Trust::Trusted, 2030),
        ("www middle self", "root", Trust::Trusted, 2030),
        ("www old-middle", "root", Trust::Trusted, 2021),
        ("www", "root", Trust::Incomplete, 2030),
        ("www", "middle", Trust::Trusted, 2030),
        ("www middle", "self", Trust::UnknownAuthority, 2030),
        ("www middle root", "", Trust::UnknownAuthority, 2030),
        ("self", "root", Trust::SelfSigned, 2030),
        ("self", "self", Trust::Trusted, 2030),
        ("client", "root", Trust::OtherUse, 2030),
        ("critical", "root", Trust::Invalid, 2030),
        ("below-www www middle", "root", Trust::NotAuthority, 2030),
        ("below-www www middle", "", Trust::NotAuthority, 2030),
        ("below-deep deep middle", "root", Trust::NotAuthority, 2030),
        ("root", "root", Trust::Trusted, 2040),
        ("middle", "root", Trust::Trusted, 2035),
        ("inside bounded", "root", Trust::Trusted, 2030),
        ("outside bounded", "root", Trust::Constrained, 2030),
        ("excluded bounded", "root", Trust::Constrained, 2030),
        ("forged", "root", Trust::OtherKey, 2030),
    ] {
        let message = message(&named(sent));
        let path = Chain::read(&message, false).unwrap().path(&named(known));
        let until = parse_utc(&format!("{until}-01-01")).unwrap();
        assert_eq!((path.trust, path.until), (trust, until), "{sent}, {known}");
    }
}

#[test]
fn a_servers_own_certificate_is_no_authority() {
    let found = named("root middle www").into_iter().map(|der| is_authority(&der));
    assert_eq!(found.collect::<Vec<_>>(), [true, true, false]);
}

#[test]
fn a_certificate_is_for_its_names_and_addresses() {
    let message = message(&named("www middle"));
    let chain = Chain::read(&message, false).unwrap();
    for (host, is_for) in [
        ("www.example.org", true),
        ("192.0.2.1", true),
        ("2001:db8:0::1", true),
        ("192.0.2.2", false),
        ("example.org", false),
    ] {
        let now = parse_utc("2026-01-01").unwrap();
        let certificate = chain.summary(host, now, chain.path(&[]));
        assert_eq!(certificate.flaw, (!is_for).then_some(Flaw::OtherName), "{host}");
    }
}

#[test]
fn an_authority_that_has_expired_is_no_flaw_of_the_certificate() {
    let message = message(&named("www middle"));
    let (chain, now) = (Chain::read(&message, false).unwrap(), parse_utc("2026-01-01").unwrap());
    let path = chain.path(&named("root"));
    let later = Wall(now.0 + 1);
    for (authority, flaw, trust) in [
        ([Wall(0), now], None, Trust::OldAuthority),
        ([now, later], None, Trust::Trusted),
        ([later, Wall::LAST], Some(Flaw::NotYet), Trust::Trusted),
    ] {
        let certificate = chain.summary("", now, CertPath { authority, ..path });
        assert_eq!((certificate.flaw, certificate.trust), (flaw, Some(trust)));
    }
}

#[test]
fn the_lifetime_is_that_of_the_certificate_that_expires_first() {
    let message = message(&named("www middle"));
    let day = |number: u64| Wall(1_800_000_000_000 + number * 86_400_000);
    for (what, leaf, intermediate, root, lifetime, flaw) in [
        ("the usual chain", [90, 180], [0, 900], [0, 999], [90, 180], None),
        ("an old intermediate", [99, 189], [0, 105], [0, 999], [0, 105], None),
        ("a new intermediate", [20, 110], [99, 900], [0, 999], [20, 110], None),
        ("cut to the intermediate", [99, 105], [10, 105], [0, 999], [10, 105], None),
        ("cut to the root", [99, 105], [50, 105], [0, 105], [0, 105], None),
        ("an early leaf", [101, 191], [0, 105], [0, 999], [0, 105], Some(Flaw::NotYet)),
    ] {
        let mut chain = Chain::read(&message, false).unwrap();
        for (certificate, days) in chain.0.iter_mut().zip([leaf, intermediate]) {
            [certificate.from, certificate.until] = days.map(day);
        }
        let path = CertPath { authority: root.map(day), ..chain.path(&named("root")) };
        let summary = chain.summary("", day(100), path);
        let found = [summary.from.unwrap(), summary.until];
        assert_eq!((found, summary.flaw), (lifetime.map(day), flaw), "{what}");
    }
}

#[test]
fn a_changed_certificate_is_never_trusted() {
    let (known, genuine) = (named("root"), named("www middle direct inside bounded"));
    let signed = |whole: &[u8]| X509::read(whole).map(|certificate| certificate.signed.to_vec());
    let all: Vec<_> = genuine.iter().map(|whole| signed(whole)).collect();
    let (mut trusted, mut refused) = (0, 0);
    for names in ["www middle", "direct", "inside bounded"] {
        let sample = message(&named(names));
        for at in (0..sample.len()).step_by(61) {
            let mut changed = sample.clone();
            changed[at] ^= 1 << (at % 8);
            let chain = Chain::read(&changed, false);
            match chain.filter(|chain| chain.path(&known).trust == Trust::Trusted) {
                Some(chain) => {
                    assert!(all.contains(&signed(chain.leaf().whole)), "{names} at {at}");
                    trusted += 1;
                }
                None => refused += 1,
            }
        }
    }
    assert!(refused > 10 * trusted, "{refused} {trusted}");
}

/// The file `TCPMON_PATHS` has a case in each line: its name, `good` or `bad`, a host, a time, the chain and
/// the authorities.
#[test]
fn other_peoples_cases_agree() {
    let file = std::env::var("TCPMON_PATHS").map(|file| std::fs::read_to_string(file).unwrap());
    let own = format!(
        "own good www.example.org 2026-01-01 {0} {1}\nunknown bad www.example.org 2026-01-01 {0} {2}\n",
        "@www,@middle", "@root", "@self"
    );
    let certificates = |list: &str| -> Vec<Vec<u8>> {
        let one = |text: &str| match text.strip_prefix('@') {
            Some(name) => named(name).remove(0),
            None => unhex(text).unwrap(),
        };
        list.split(',').map(one).collect()
    };
    let mut wrong = Vec::new();
    for line in (own + &file.unwrap_or_default()).lines() {
        let words: Vec<&str> = line.split(' ').collect();
        let (message, now) = (message(&certificates(words[4])), parse_utc(words[3]).unwrap());
        let judged = Chain::read(&message, false).map(|chain| {
            let certificate = chain.summary(words[2], now, chain.path(&certificates(words[5])));
            (certificate.trust, certificate.flaw)
        });
        if (judged == Some((Some(Trust::Trusted), None))) != (words[1] == "good") {
            wrong.push(format!("{} is {}: {judged:?}", words[0], words[1]));
        }
    }
    assert!(wrong.is_empty(), "{} cases:\n{}", wrong.len(), wrong.join("\n"));
}
