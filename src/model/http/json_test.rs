//! Tests of a field in a JSON document other than equality, such as a range or a length.

use std::fmt;

use super::json_field::{Decimal, is_equal};
use crate::base::json::{self, Kind, Value};

/// The tests that one field of a JSON response body must pass.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JsonTests {
    /// Object keys and list indices, separated by dots.
    pub path: String,
    /// At least one test, and at most one of each kind.
    pub tests: Vec<JsonTest>,
}

/// One test of a field. Operands of the type `String` are valid JSON.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JsonTest {
    Exists(bool),
    Not(String),
    /// The field is a number, and at least this one.
    Min(String),
    /// The field is a number, and at most this one.
    Max(String),
    /// The field is text with at least this many characters, or a list with this many items.
    MinLength(usize),
    /// The field is text with this substring, or a list with this item.
    Contains(String),
}

impl JsonTest {
    /// Returns the test with this name, or a message about what is wrong with the name or operand.
    pub fn new(name: &str, operand: Value<'_>) -> Result<JsonTest, &'static str> {
        let text = super::compact_json(operand);
        match (name, operand.kind()) {
            ("exists", Kind::Bool(exists)) => Ok(JsonTest::Exists(exists)),
            ("exists", _) => Err("expected true or false"),
            ("not", _) => Ok(JsonTest::Not(text)),
            ("min", Kind::Number(_)) => Ok(JsonTest::Min(text)),
            ("max", Kind::Number(_)) => Ok(JsonTest::Max(text)),
            ("min" | "max", _) => Err("expected a number without quotes"),
            ("min_length", _) => {
                text.parse().map(JsonTest::MinLength).map_err(|_| "expected a whole number")
            }
            ("contains", _) => Ok(JsonTest::Contains(text)),
            _ => Err("unknown test; expected exists, not, min, max, min_length or contains"),
        }
    }

    /// Returns the test's name and its operand as JSON, from which [`JsonTest::new`] restores it.
    pub fn parts(&self) -> (&'static str, String) {
        match self {
            JsonTest::Exists(exists) => ("exists", exists.to_string()),
            JsonTest::Not(value) => ("not", value.clone()),
            JsonTest::Min(number) => ("min", number.clone()),
            JsonTest::Max(number) => ("max", number.clone()),
            JsonTest::MinLength(length) => ("min_length", length.to_string()),
            JsonTest::Contains(value) => ("contains", value.clone()),
        }
    }

    /// Returns whether a field passes. `None` stands for a missing field.
    pub fn accepts(&self, found: Option<Value<'_>>) -> bool {
        let Some(found) = found else { return *self == JsonTest::Exists(false) };
        match (self, found.kind()) {
            (JsonTest::Exists(exists), _) => *exists,
            (JsonTest::Not(value), _) => !is_equal(parse(value), found),
            (JsonTest::Min(min), Kind::Number(number)) => {
                Decimal::parse(number) >= Decimal::parse(min)
            }
            (JsonTest::Max(max), Kind::Number(number)) => {
                Decimal::parse(number) <= Decimal::parse(max)
            }
            (JsonTest::MinLength(min), _) => length(found).is_some_and(|length| length >= *min),
            (JsonTest::Contains(value), Kind::String(text)) => {
                parse(value).str().is_some_and(|part| text.contains(&*part))
            }
            (JsonTest::Contains(value), Kind::Array) => {
                let wanted = parse(value);
                let mut is_found = false;
                found.each_item(|item| is_found |= is_equal(wanted, item));
                is_found
            }
            _ => false,
        }
    }
}

/// Formats the test as a phrase that follows "expected".
impl fmt::Display for JsonTest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            JsonTest::Exists(true) => f.write_str("it to exist"),
            JsonTest::Exists(false) => f.write_str("it to be missing"),
            JsonTest::Not(value) => write!(f, "a value other than {value}"),
            JsonTest::Min(number) => write!(f, "a number of at least {number}"),
            JsonTest::Max(number) => write!(f, "a number of at most {number}"),
            JsonTest::MinLength(length) => write!(f, "a length of at least {length}"),
            JsonTest::Contains(value) => write!(f, "it to contain {value}"),
        }
    }
}

impl JsonTests {
    /// Explains why no field can pass all the tests, if that is evident.
    pub fn contradiction(&self) -> Option<&'static str> {
        if self.tests.len() > 1 && self.tests.contains(&JsonTest::Exists(false)) {
            return Some("a missing field fails every other test; use \"exists\": false alone");
        }
        let mut min = None;
        let mut max = None;
        let mut needs_length = false;
        for test in &self.tests {
            match test {
                JsonTest::Min(number) => min = Some(Decimal::parse(number)),
                JsonTest::Max(number) => max = Some(Decimal::parse(number)),
                JsonTest::MinLength(_) | JsonTest::Contains(_) => needs_length = true,
                JsonTest::Exists(_) | JsonTest::Not(_) => {}
            }
        }
        if needs_length && (min.is_some() || max.is_some()) {
            return Some(
                "min and max need a number, but min_length and contains need text or a list",
            );
        }
        (min? > max?).then_some("min is greater than max")
    }
}

/// Returns the number of characters in text, or of items in a list.
fn length(value: Value<'_>) -> Option<usize> {
    match value.kind() {
        Kind::String(text) => Some(text.chars().count()),
        Kind::Array => Some(value.item_count()),
        _ => None,
    }
}

fn parse(operand: &str) -> Value<'_> {
    json::parse(operand.as_bytes()).expect("an operand is serialized from valid JSON")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_test_needs_its_type_and_includes_its_bound() {
        for (name, operand, passing, failing) in [
            ("exists", "true", &["null", "false"][..], &[""][..]),
            ("exists", "false", &[""], &["null"]),
            ("not", "1", &["2", "\"1\"", "null"], &["1.0", ""]),
            ("not", "null", &["0"], &["null", ""]),
            ("min", "9", &["9", "10", "0.9e1", "9.01"], &["8.999", "-10", "0", "\"10\"", ""]),
            (
                "min",
                "-1.5",
                &["-1.5", "-1", "0", "1e-9"],
                &["-1.51", "-2", "-1e99999999999999999999"],
            ),
            ("max", "100", &["100", "99.9", "9", "-200"], &["100.01", "1e3", "null", "[1]", ""]),
            ("max", "0", &["-0.0", "-1e-9"], &["1e-9", "1e-99999999999999999999"]),
            ("max", "0.1", &["0.05", "1e-99999999999999999999"], &["0.11", "1"]),
            ("max", "9007199254740992", &["9007199254740992"], &["9007199254740993"]),
            (
                "min_length",
                "2",
                &["\"ab\"", "[0,0]"],
                &["\"é\"", "[[1,2]]", "22", "{\"a\":1,\"b\":2}", ""],
            ),
            (
                "contains",
                "\"ab\"",
                &["\"cabd\"", "[1,\"ab\"]"],
                &["\"AB\"", "[\"cab\"]", "{\"ab\":1}", ""],
            ),
            ("contains", "2", &["[1,2.0]"], &["\"2\"", "2", "[]"]),
        ] {
            let test = JsonTest::new(name, parse(operand)).unwrap();
            assert_eq!(test.parts(), (name, operand.to_string()));
            for field in passing.iter().chain(failing) {
                let found = json::parse(field.as_bytes()).ok();
                assert_eq!(test.accepts(found), passing.contains(field), "{test:?} {field}");
            }
        }
    }
}
