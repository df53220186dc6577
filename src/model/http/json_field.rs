//! Finds and compares the fields of a JSON document.

use std::cmp::Ordering;

use crate::base::json::{Kind, Value, quote};

/// Returns the field at a dotted path, or `None` if it is missing. Keys may contain dots themselves,
/// so the longest key that exists is used. `a[0]` means `a.0`, unless it is a key too.
pub fn find_field<'a>(value: Value<'a>, path: &str) -> Option<Value<'a>> {
    if let Some(found) = child(value, path) {
        return Some(found);
    }
    let mut ends = path.rmatch_indices(['.', '[']).map(|(end, _)| end);
    let (parent, end) = ends.find_map(|end| Some((child(value, &path[..end])?, end)))?;
    let rest = &path[end..];
    find_field(parent, rest.trim_prefix('.'))
}

fn child<'a>(value: Value<'a>, key: &str) -> Option<Value<'a>> {
    let in_brackets = key.strip_circumfix('[', ']');
    let wanted: Option<usize> = in_brackets.unwrap_or(key).parse().ok();
    if value.kind() != Kind::Array {
        return value.get(key).or_else(|| value.get(in_brackets.filter(|_| wanted.is_some())?));
    }
    let wanted = wanted?;
    let mut index = 0;
    let mut found = None;
    value.each_item(|item| {
        if index == wanted {
            found = Some(item);
        }
        index += 1;
    });
    found
}

/// Compares two values. The order of keys and the notation of numbers and strings don't matter.
pub(super) fn is_equal(left: Value<'_>, right: Value<'_>) -> bool {
    match (left.kind(), right.kind()) {
        (Kind::Number(left), Kind::Number(right)) => compare_numbers(left, right).is_eq(),
        (Kind::Array, Kind::Array) => {
            let left = left.array().unwrap_or_default();
            let right = right.array().unwrap_or_default();
            left.len() == right.len() && left.into_iter().zip(right).all(|(a, b)| is_equal(a, b))
        }
        (Kind::Object, Kind::Object) => {
            let members = left.object().unwrap_or_default();
            let mut right_len = 0;
            right.each_member(|_| right_len += 1);
            members.len() == right_len
                && members.iter().all(|member| {
                    right.get(&member.key).is_some_and(|other| is_equal(member.value, other))
                })
        }
        (left, right) => left == right,
    }
}

/// Compares two JSON numbers. Unlike a comparison of floats, this is exact.
pub(super) fn compare_numbers(left: &str, right: &str) -> Ordering {
    let order = magnitude(left).cmp(&magnitude(right));
    match (left.starts_with('-'), right.starts_with('-')) {
        (false, false) => order,
        (true, true) => order.reverse(),
        _ if magnitude(left).or(magnitude(right)).is_none() => Ordering::Equal,
        (true, false) => Ordering::Less,
        (false, true) => Ordering::Greater,
    }
}

/// Returns a key that orders numbers by their absolute value: the position of the first significant
/// digit, and those digits. Returns `None` for zero.
fn magnitude(number: &str) -> Option<(i64, String)> {
    let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits = format!("{whole}{fraction}");
    let digits = digits.trim_start_matches(['-', '0']);
    let extreme = if exponent.starts_with('-') { i64::MIN } else { i64::MAX };
    let shift = digits.len() as i64 - fraction.len() as i64;
    let position = exponent.parse().unwrap_or(extreme).saturating_add(shift);
    (!digits.is_empty()).then(|| (position, digits.trim_end_matches('0').to_string()))
}

/// Serializes a value on one line.
pub fn compact_json(value: Value<'_>) -> String {
    let mut parts = Vec::new();
    match value.kind() {
        Kind::Null => "null".to_string(),
        Kind::Bool(value) => value.to_string(),
        Kind::Number(text) => text.to_string(),
        Kind::String(text) => quote(&text),
        Kind::Array => {
            value.each_item(|item| parts.push(compact_json(item)));
            format!("[{}]", parts.join(","))
        }
        Kind::Object => {
            value.each_member(|member| {
                parts.push(format!("{}:{}", quote(&member.key), compact_json(member.value)));
            });
            format!("{{{}}}", parts.join(","))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::json;

    #[test]
    fn fields_are_found_by_path_and_compared_with_their_types() {
        let document =
            br#"{"a": {"b": [5, {"c": null}]}, "x.y": {"z": "\u00e9"}, "n": 1500, "zero": -0.0,
            "id": 9007199254740993, "flag": true, "l[0]": 1, "l": [2, [3]], "0": {"p": 1, "q": [2]}}"#;
        let document = json::parse(document).unwrap();
        for (path, expected, outcome) in [
            ("a.b.0", "5", Some(true)),
            ("a.b.0", "\"5\"", Some(false)),
            ("a.b.1.c", "null", Some(true)),
            ("a.b.2", "null", None),
            ("a.b[0]", "5", Some(true)),
            ("a.b[1].c", "null", Some(true)),
            ("a.b[2]", "null", None),
            ("[0].q[0]", "2", Some(true)),
            ("a[b]", "null", None),
            ("l[0]", "1", Some(true)),
            ("l[1][0]", "3", Some(true)),
            ("a.c", "null", None),
            ("flag.x", "true", None),
            ("flag", "\"true\"", Some(false)),
            ("flag", "1", Some(false)),
            ("x.y.z", "\"é\"", Some(true)),
            ("n", "1.50e+3", Some(true)),
            ("n", "150", Some(false)),
            ("n", "-1500", Some(false)),
            ("zero", "0", Some(true)),
            ("id", "9007199254740992", Some(false)),
            ("0", r#"{"q":[2.0],"p":1}"#, Some(true)),
            ("0", r#"{"p":1}"#, Some(false)),
            ("0.q", "[]", Some(false)),
        ] {
            let wanted = json::parse(expected.as_bytes()).unwrap();
            let is_met = find_field(document, path).map(|found| is_equal(wanted, found));
            assert_eq!(is_met, outcome, "{path} {expected}");
        }
    }
}
