//! Tests of names, identifiers and failure reasons, and constructors for use in other tests.

use std::sync::Arc;

use super::*;

impl ProbeSettings {
    /// Returns settings for a plain TCP probe that expects an open port.
    pub(crate) fn every(interval: Duration, timeout: Duration) -> ProbeSettings {
        ProbeSettings { interval, timeout, ..ProbeSettings::default() }
    }
}

impl std::ops::DerefMut for Target {
    fn deref_mut(&mut self) -> &mut ProbeSettings {
        Arc::make_mut(&mut self.settings)
    }
}

impl<T> From<T> for Versioned<T> {
    /// Wraps a value that has never changed.
    fn from(now: T) -> Versioned<T> {
        Versioned::new(now, Vec::new())
    }
}

#[test]
fn names_are_checked() {
    for good in ["a", "web-1", "db.example_7", &"x".repeat(128)] {
        assert_eq!(good.parse::<Name>().unwrap().as_str(), good);
    }
    for bad in ["", "a b", "é", "a/b", "\u{1b}[31m", &"x".repeat(129)] {
        assert!(bad.parse::<Name>().is_err(), "{bad:?}");
    }
}

#[test]
fn ids_are_sixteen_hex_digits() {
    assert_eq!("00000000000000ff".parse::<Id>(), Ok(Id(255)));
    assert_eq!(Epoch(255).to_string(), "00000000000000ff");
    for bad in ["", "ff", "+0000000000000ff", "00000000000000FF", "00000000000000fg"] {
        assert!(bad.parse::<Epoch>().is_err(), "{bad}");
    }
}

#[test]
fn every_failure_reason_is_read_from_its_word() {
    for why in FailureKind::ALL {
        assert_eq!(FailureKind::from_word(why.as_str()), Some(why));
    }
    assert_eq!(FailureKind::from_word("tired"), None);
}
