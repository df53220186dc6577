//! Tests of serializing and parsing keys and identities.

use super::*;

fn master() -> Key {
    Key::master([7; 32], Rights::Own)
}

fn name(text: &str) -> Name {
    text.parse().unwrap()
}

#[test]
fn a_key_is_read_back_as_written() {
    for key in
        [master(), Key::master([0xff; 32], Rights::Read), master().derive_for_agent(&name("attic"))]
    {
        let line = key.line();
        let again: Key = line.trim_end().parse().unwrap();
        assert_eq!(again.line(), line);
        assert_eq!((again.id(), again.rights, &again.agent), (key.id(), key.rights, &key.agent));
    }
    let line = "tcpmon-key master own BwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwc=\n";
    assert_eq!(master().line(), line);
}

#[test]
fn keys_differ_by_name_rights_and_master_secret() {
    let reader = Key::master([7; 32], Rights::Read);
    let keys = [
        master(),
        master().derive_for_agent(&name("attic")),
        master().derive_for_agent(&name("cellar")),
        reader.derive_for_agent(&name("attic")),
        Key::master([8; 32], Rights::Own).derive_for_agent(&name("attic")),
    ];
    for (at, key) in keys.iter().enumerate() {
        for other in &keys[at + 1..] {
            assert_ne!(key.id(), other.id());
            assert_ne!(key.link_secret(), other.link_secret());
        }
    }
    let attic = &keys[1];
    assert_eq!(attic.derive_for_agent(&name("cellar")).line(), attic.line());
    assert_eq!(format!("{attic:?}"), format!("key {}", attic.id()));
}

#[test]
fn editing_the_rights_or_name_makes_a_different_key() {
    let reader = Key::master([7; 32], Rights::Read).derive_for_agent(&name("attic"));
    for (word, other) in [(" read ", " own "), (" attic ", " cellar ")] {
        let edited: Key = reader.line().trim_end().replace(word, other).parse().unwrap();
        assert_ne!(edited.id(), reader.id());
        assert_ne!(edited.link_secret(), reader.link_secret());
    }
}

#[test]
fn an_identity_is_read_back_and_a_forged_id_is_rejected() {
    let (one, other) = (Identity::new([7; 32]), Identity::new([8; 32]));
    let read = |line: &str| line.trim_end().parse::<Identity>();
    assert_eq!(read(&one.line()).unwrap().line(), one.line());
    let forged = one.line().replace(&one.id.to_string(), &other.id.to_string());
    for line in [forged.as_str(), "", "0000000000000007", &one.line()[..40]] {
        assert!(read(line).is_err(), "{line}");
    }
    assert_eq!(one.shared_secret(&other.public()), other.shared_secret(&one.public()));
    assert_eq!(format!("{one:?}"), format!("identity {}", one.id));
}

#[test]
fn invalid_key_files_are_rejected_without_revealing_secrets() {
    let good = master().line();
    let attic = master().derive_for_agent(&name("attic")).line();
    let cellar = master().derive_for_agent(&name("cellar")).line();
    let other = Key::master([8; 32], Rights::Own).line();
    let third = Key::master([9; 32], Rights::Own).line();
    for (text, expected) in [
        ("secret".into(), "line 1: not a key"),
        (format!("{good}hunter2"), "line 2: not a key"),
        (good.replace("own", "root"), "line 1: expected \"read\" or \"own\""),
        (attic.replace("attic", "a/b"), "line 1: expected a name"),
        (good.replace("wc=", "w=="), "line 1: its secret is not 32 bytes"),
        (good.replace("BwcH", ""), "line 1: its secret is not 32 bytes"),
        (good.replace("BwcH", "Bw H"), "line 1: not a key"),
        (format!("{good}{good}"), "line 2: the same key again"),
        (format!("{good}{other}{third}"), "3 keys, at most 2 are allowed"),
        (format!("{attic}{cellar}"), "its keys are for different names"),
        (format!("{attic}{good}"), "its keys are for different names"),
    ] {
        let error = parse_file(text.as_bytes()).unwrap_err();
        assert!(error.starts_with(expected), "{text:?}: {error}");
        assert!(!error.contains("hunter2") && !error.contains("BwcH"), "{error}");
    }
    assert_eq!(parse_file(b"\xff").unwrap_err(), "not text");
    assert!(parse_file(b"\n\n").unwrap().is_empty());
    let two = parse_file(format!("{good}\r\n\n{other}").as_bytes()).unwrap();
    assert_eq!(two.len(), 2);
    assert_eq!(two[0].line(), good);
}
