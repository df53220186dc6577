//! Reads and writes the keys `json` and `json_tests` of an HTTP check.

use crate::base::json::Member;
use crate::config::headers::write_members;
use crate::config::parse_context::ParseContext;
use crate::config::schema::Keys;
use crate::model::http::{JsonField, JsonTest, JsonTests, compact_json};
use crate::model::script::TEXT_BYTES_MAX;

const FIELDS_MAX: usize = 32;
const PATH_BYTES_MAX: usize = 256;

pub(super) fn json_keys(
    keys: &mut Keys<'_, '_>,
    fields: &mut Vec<JsonField>,
    tests: &mut Vec<JsonTests>,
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

fn read_fields(cx: &mut ParseContext<'_, '_>) -> Option<Vec<JsonField>> {
    let mut fields = Vec::new();
    for Member { key, value, .. } in read_members(cx, "\"db.ok\": true")? {
        fields.push(JsonField { path: key.into_owned(), expected: compact_json(value) });
    }
    Some(fields)
}

fn write_fields(fields: &[JsonField]) -> String {
    write_members(fields.iter().map(|field| (field.path.as_str(), field.expected.clone())))
}

fn read_tested_fields(cx: &mut ParseContext<'_, '_>) -> Option<Vec<JsonTests>> {
    let mut fields = Vec::new();
    for Member { key, value, .. } in read_members(cx, "\"queue.size\": { \"max\": 100 }")? {
        let mut cx = cx.child(&key, value);
        let field = JsonTests { path: key.to_string(), tests: read_tests(&mut cx) };
        if let Some(contradiction) = field.contradiction() {
            cx.problem(contradiction);
        }
        fields.push(field);
    }
    Some(fields)
}

fn read_tests(cx: &mut ParseContext<'_, '_>) -> Vec<JsonTest> {
    let members = cx.value.object().unwrap_or_default();
    if members.is_empty() {
        cx.problem("expected tests such as { \"max\": 100 }; for equality, use \"json\"");
    }
    let mut tests: Vec<JsonTest> = Vec::new();
    for Member { key, value, .. } in members {
        match JsonTest::new(&key, value) {
            Ok(_) if tests.iter().any(|other| other.parts().0 == key) => {
                cx.child(&key, value).problem("this test is given twice; remove one");
            }
            Ok(test) => tests.push(test),
            Err(expected) => cx.child(&key, value).problem(expected),
        }
    }
    tests
}

fn write_tested_fields(fields: &[JsonTests]) -> String {
    write_members(fields.iter().map(|JsonTests { path, tests }| {
        (path.as_str(), write_members(tests.iter().map(JsonTest::parts)))
    }))
}
