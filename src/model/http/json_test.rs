//! The tests that the fields of a JSON response body must pass.

use self::JsonOperator::{Contains, Exists, Max, Min, MinLength, Not};
use super::json_field::{compact_json, compare_numbers, is_equal};
use crate::base::json::{self, Kind, Value};
use crate::base::keyword::words;

/// One test of one field.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JsonTest {
    /// Object keys and list indices, separated by dots.
    pub path: String,
    /// `None` tests for equality.
    pub operator: Option<JsonOperator>,
    /// Valid JSON, of a type that suits the operator.
    pub operand: String,
}

words! {
    /// A test other than equality.
    pub enum JsonOperator {
        Exists = "exists",
        Not = "not",
        Min = "min",
        Max = "max",
        /// The field is text with at least this many characters, or a list with this many items.
        MinLength = "min_length",
        /// The field is text with this substring, or a list with this item.
        Contains = "contains",
    }
}

impl JsonTest {
    /// Creates a test, or says what the operand should have been.
    pub fn new(
        path: &str,
        operator: Option<JsonOperator>,
        operand: Value<'_>,
    ) -> Result<JsonTest, &'static str> {
        match operator {
            Some(Exists) if operand.bool().is_none() => Err("expected true or false"),
            Some(Min | Max) if !matches!(operand.kind(), Kind::Number(_)) => {
                Err("expected a number")
            }
            Some(MinLength) if operand.u64().is_none() => Err("expected a whole number"),
            _ => Ok(JsonTest { path: path.to_string(), operator, operand: compact_json(operand) }),
        }
    }

    /// Returns whether a field passes. `None` stands for a missing field.
    pub fn accepts(&self, found: Option<Value<'_>>) -> bool {
        let Some(found) = found else { return self.expects_absence() };
        let operand = json::parse(self.operand.as_bytes()).expect("an operand is valid JSON");
        match (self.operator, found.kind()) {
            (None, _) => is_equal(operand, found),
            (Some(Exists), _) => !self.expects_absence(),
            (Some(Not), _) => !is_equal(operand, found),
            (Some(Min | Max), Kind::Number(number)) => self.is_within_bound(number),
            (Some(Min | Max), Kind::String(text)) => {
                quoted_number(&text).is_some_and(|number| self.is_within_bound(number))
            }
            (Some(MinLength), Kind::String(text)) => {
                Some(text.chars().count() as u64) >= operand.u64()
            }
            (Some(MinLength), Kind::Array) => Some(found.item_count() as u64) >= operand.u64(),
            (Some(Contains), Kind::String(text)) => {
                operand.str().is_some_and(|part| text.contains(&*part))
            }
            (Some(Contains), Kind::Array) => {
                let mut is_found = false;
                found.each_item(|item| is_found |= is_equal(operand, item));
                is_found
            }
            _ => false,
        }
    }

    fn is_within_bound(&self, number: &str) -> bool {
        let order = compare_numbers(number, &self.operand);
        if self.operator == Some(Min) { order.is_ge() } else { order.is_le() }
    }

    fn expects_absence(&self) -> bool {
        self.operator == Some(Exists) && self.operand == "false"
    }

    /// Describes the test in a phrase that follows "expected".
    pub fn expectation(&self) -> String {
        let operand = &self.operand;
        match self.operator {
            None => operand.clone(),
            Some(Exists) if self.expects_absence() => "it to be missing".to_string(),
            Some(Exists) => "it to exist".to_string(),
            Some(Not) => format!("a value other than {operand}"),
            Some(Min) => format!("a number of at least {operand}"),
            Some(Max) => format!("a number of at most {operand}"),
            Some(MinLength) => format!("a length of at least {operand}"),
            Some(Contains) => format!("it to contain {operand}"),
        }
    }

    /// Explains why no field can pass both this test and `other`, if that is evident.
    pub fn contradiction(&self, other: &JsonTest) -> Option<&'static str> {
        match (self.operator?, other.operator?) {
            (first, second) if first == second => Some("this test is given twice; remove one"),
            _ if self.expects_absence() => {
                Some("a missing field fails every other test; use \"exists\": false alone")
            }
            (Min | Max, MinLength | Contains) => {
                Some("min and max need a number, but min_length and contains need text or a list")
            }
            (Min, Max) if compare_numbers(&self.operand, &other.operand).is_gt() => {
                Some("min is greater than max")
            }
            _ => None,
        }
    }
}

/// Returns the decimal number that `text` consists of, without a plus sign.
///
/// Parsing it as an `f64` would add 14 KB to the static agent.
fn quoted_number(text: &str) -> Option<&str> {
    fn unsigned(text: &str) -> &str {
        text.strip_prefix(['+', '-']).unwrap_or(text)
    }

    let text = text.trim();
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (mantissa, exponent) = (unsigned(mantissa), unsigned(exponent));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let has_digits = !(whole.is_empty() && fraction.is_empty()) && !exponent.is_empty();
    let is_digits = |part: &&str| part.bytes().all(|byte| byte.is_ascii_digit());
    let is_number = has_digits && [whole, fraction, exponent].iter().all(is_digits);
    is_number.then(|| text.trim_prefix('+'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_in_quotes_has_the_syntax_of_a_float() {
        let symbols = ["", "+", "-", "7", ".", "e", "E", "x"];
        for number in 0..symbols.len().pow(5) {
            let picks = (0..5).map(|place| number / symbols.len().pow(place) % symbols.len());
            let text = String::from_iter(picks.map(|pick| symbols[pick]));
            assert_eq!(quoted_number(&text).is_some(), text.parse::<f64>().is_ok(), "{text}");
        }
    }

    #[test]
    fn each_test_needs_its_type_and_includes_its_bound() {
        for (name, operand, passing, failing) in [
            ("exists", "true", &["null", "false"][..], &[""][..]),
            ("exists", "false", &[""], &["null"]),
            ("not", "1", &["2", "\"1\"", "null"], &["1.0", ""]),
            ("not", "null", &["0"], &["null", ""]),
            ("min", "9", &["9", "10", "0.9e1", "9.01"], &["8.999", "-10", "0", ""]),
            ("min", "60", &[r#""71.60""#, r#"" +060 ""#], &[r#""9""#, r#""-70""#, r#""inf""#]),
            (
                "max",
                "60",
                &[r#""-.5""#, r#""6e1""#],
                &[r#""100""#, r#""""#, r#""5 °C""#, r#""NaN""#],
            ),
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
            let operand = json::parse(operand.as_bytes()).unwrap();
            let test = JsonTest::new("a", name.parse().ok(), operand).unwrap();
            for field in passing.iter().chain(failing) {
                let found = json::parse(field.as_bytes()).ok();
                assert_eq!(test.accepts(found), passing.contains(field), "{test:?} {field}");
            }
        }
    }
}
