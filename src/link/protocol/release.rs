//! The number of a release of tcpmon.

use crate::base::json::{self, Field, Value};
use crate::base::text::display_as;

/// The major, minor and patch number of a release. Later releases compare as greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Release(pub u32, pub u32, pub u32);

impl Release {
    /// The earliest release that this one works with, as an agent and as a manager.
    pub const OLDEST_PEER: Release = Release(0, 13, 0);

    /// Returns the release of this program.
    pub fn current() -> Release {
        Release::parse(env!("CARGO_PKG_VERSION")).expect("the package has a valid version")
    }

    /// Parses a version such as `0.12.0`, and ignores a suffix such as `-rc.1`.
    fn parse(text: &str) -> Option<Release> {
        let mut numbers = text.split(['.', '-', '+']).map(|number| number.parse().ok());
        Some(Release(numbers.next()??, numbers.next()??, numbers.next()??))
    }
}

display_as!(Release: "{}.{}.{}", 0, 1, 2);

impl Field for Release {
    fn read(value: &Value<'_>) -> Result<Release, String> {
        Release::parse(&String::read(value)?).ok_or_else(|| "expected a version".to_string())
    }

    fn write(&self, out: &mut String) {
        json::string(out, &self.to_string());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_compare_by_their_numbers() {
        let ascending = ["0.6.9", "0.7.0", "0.10.0", "0.12.0", "0.12.1-rc.1", "1.0.0+local"];
        let releases = ascending.map(|text| Release::parse(text).unwrap());
        assert!(releases.is_sorted_by(|earlier, later| earlier < later), "{releases:?}");
        assert_eq!(releases[4].to_string(), "0.12.1");
        for text in ["", "0.7", "0.x.0", "0.7.99999999999"] {
            assert_eq!(Release::parse(text), None, "{text}");
        }
    }
}
