//! Reads and writes the keys `json` and `json_tests` of an HTTP check.

use crate::base::json::{self, Member, Value};
use crate::config::headers::write_members;
use crate::config::parse_context::{ParseContext, scalar};
use crate::config::schema::Keys;
use crate::model::http::{JsonOperator, JsonTest, compact_json};
use crate::model::script::TEXT_BYTES_MAX;

const FIELDS_MAX: usize = 32;
const PATH_BYTES_MAX: usize = 256;

pub(super) fn json_keys(
    keys: &mut Keys<'_, '_>,
    fields: &mut Vec<JsonTest>,
    tests: &mut Vec<JsonTest>,
) {
    keys.describe("expect a field with `json.PATH VALUE`");
    keys.key("json", fields, read_fields, |fields| write_fields(fields));
    keys.describe("test a field with `json_tests.PATH TESTS`");
    keys.key("json_tests", tests, read_tested_fields, |fields| write_tested_fields(fields));
}

/// Returns the members of an object whose keys are paths in a JSON response. Invalid and duplicate
/// members are reported and skipped.
fn read_members<'v>(cx: &mut ParseContext<'_, 'v>, example: &str) -> Option<Vec<Member<'v>>> {
    let members = cx.value.object().unwrap_or_default();
    if !(1..=FIELDS_MAX).contains(&members.len()) {
        cx.problem(format!("expected 1 to {FIELDS_MAX} fields, such as {{ {example} }}"));
        return None;
    }

    let mut valid: Vec<Member<'v>> = Vec::new();
    for member in members {
        let problem = if !(1..=PATH_BYTES_MAX).contains(&member.key.len()) {
            format!("expected a path of 1 to {PATH_BYTES_MAX} bytes, such as \"db.ok\"")
        } else if member.key.starts_with("$.") {
            "expected a path such as \"items.0.ok\", without \"$.\"".to_string()
        } else if compact_json(member.value).len() > TEXT_BYTES_MAX {
            format!("expected a value of at most {TEXT_BYTES_MAX} bytes")
        } else if valid.iter().any(|other| other.key == member.key) {
            "this field is given twice; remove one".to_string()
        } else {
            valid.push(member);
            continue;
        };
        cx.problems.add(member.at, cx.path, || problem);
    }
    Some(valid)
}

fn read_fields(cx: &mut ParseContext<'_, '_>) -> Option<Vec<JsonTest>> {
    let members = read_members(cx, "\"db.ok\": true")?;
    members.iter().map(|member| JsonTest::new(&member.key, None, member.value).ok()).collect()
}

fn write_fields(tests: &[JsonTest]) -> String {
    write_members(tests.iter().map(|test| (test.path.as_str(), test.operand.clone())))
}

fn read_tested_fields(cx: &mut ParseContext<'_, '_>) -> Option<Vec<JsonTest>> {
    let mut tests = Vec::new();
    for Member { key, value, .. } in read_members(cx, "\"queue.size\": { \"max\": 100 }")? {
        tests.extend(read_tests(&mut cx.child(&key, value), &key));
    }
    Some(tests)
}

fn read_tests(cx: &mut ParseContext<'_, '_>, path: &str) -> Vec<JsonTest> {
    let members = cx.value.object().unwrap_or_default();
    if members.is_empty() {
        cx.problem("expected tests such as { \"max\": 100 }; for equality, use \"json\"");
    }
    let mut tests: Vec<JsonTest> = Vec::new();
    for Member { key, value, .. } in members {
        match read_test(path, &key, value, &tests) {
            Ok(test) => tests.push(test),
            Err(problem) => cx.child(&key, value).problem(problem),
        }
    }
    tests
}

/// Reads one test of the field at `path`, which has the `others` already.
fn read_test(
    path: &str,
    name: &str,
    operand: Value<'_>,
    others: &[JsonTest],
) -> Result<JsonTest, String> {
    let operator = name.parse().map_err(|expected| format!("unknown test; {expected}"))?;
    // These two compare with a value of any type, so quotes make a difference.
    let is_literal = matches!(operator, JsonOperator::Not | JsonOperator::Contains);
    let unquoted = scalar(operand);
    let unquoted = json::parse(unquoted.as_bytes()).ok().filter(|_| !is_literal);
    let test = JsonTest::new(path, Some(operator), unquoted.unwrap_or(operand))?;
    match others.iter().find_map(|other| test.contradiction(other).or(other.contradiction(&test))) {
        Some(contradiction) => Err(contradiction.to_string()),
        None => Ok(test),
    }
}

fn write_tested_fields(tests: &[JsonTest]) -> String {
    write_members(tests.chunk_by(|a, b| a.path == b.path).map(|tests| {
        let members =
            tests.iter().filter_map(|test| Some((test.operator?.as_str(), test.operand.clone())));
        (tests[0].path.as_str(), write_members(members))
    }))
}
