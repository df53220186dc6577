//! Finds the settings of an HTTP check that are valid, but can't do what their author means.
//!
//! Such a check would give wrong verdicts, so commands refuse it. A file that has one still loads,
//! to keep its other targets monitored, and the check is disabled.

use crate::base::json::{self, brief_text};
use crate::base::secret::FreeText;
use crate::model::http::JsonTest;
use crate::model::script::preset::Preset;

impl Preset {
    /// Describes each mistake and its remedy. No text has a value that may be secret.
    pub fn mistakes(&self) -> Vec<String> {
        let mut mistakes = Vec::new();
        if self.path.as_deref().is_some_and(|path| FreeText(path).has_unexpanded_reference()) {
            let remedy = "for an environment variable, write ${env:NAME}";
            mistakes.push(format!("${{...}} in \"path\" would be sent as written; {remedy}"));
        }
        for (key, text) in [("body", &self.body), ("body_absent", &self.http.body_absent)] {
            if text.as_deref().is_some_and(|text| FreeText(text).has_variables()) {
                let remedy = "write the text itself";
                mistakes.push(format!("\"{key}\" takes no variables; {remedy}"));
            }
        }
        for test in self.http.json.iter().chain(&self.http.json_tests) {
            let path = brief_text(&test.path, "\"");
            if has_selector(&test.path) {
                let remedy = "select one item by its position, as in items[0].ok";
                mistakes.push(format!("the JSON path {path} can't search a list; {remedy}"));
            } else if is_meant_as_comparison(test) {
                let remedy = "to compare it, use \"json_tests\" with min, max or not";
                mistakes.push(format!("\"json\" tests {path} only for equality; {remedy}"));
            }
        }
        mistakes.dedup();
        mistakes
    }
}

/// Returns whether `path` has a wildcard, a filter or a negative index. Other text in brackets can be
/// part of a key, as in `size[kB]`.
fn has_selector(path: &str) -> bool {
    let mut bracketed = path.split('[').skip(1).filter_map(|rest| rest.split_once(']'));
    let is_selector = |text: &str| {
        text.is_empty()
            || text.contains(['*', '=', '?'])
            || text.parse().is_ok_and(i64::is_negative)
    };
    bracketed.any(|(text, _)| is_selector(text)) || path.split('.').any(|key| key == "*")
}

fn is_meant_as_comparison(test: &JsonTest) -> bool {
    if test.operator.is_some() {
        return false;
    }
    // In `json.used<=65`, the start of the operator ends up in the path.
    let stem = test.path.strip_suffix(['<', '>', '!']);
    let operand = json::parse(test.operand.as_bytes()).ok().and_then(|value| value.str());
    stem.is_some_and(|stem| !stem.contains('<')) || operand.is_some_and(|it| has_operator(&it))
}

fn has_operator(text: &str) -> bool {
    let text = text.trim_start();
    if ["!=", "==", "<=", ">=", "<>"].iter().any(|operator| text.starts_with(operator)) {
        return true;
    }
    // Require a number, because text such as `<none>` is a plausible value.
    let operand = text.strip_prefix(['<', '>', '=', '≤', '≥']).unwrap_or_default();
    operand.trim_start_matches([' ', '-', '+', '.']).starts_with(|c: char| c.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use crate::fleet::{KeyRule, parse_fleet};

    #[test]
    fn only_text_that_looks_like_a_variable_comparison_or_selector_disables_a_check() {
        for (options, remedy) in [
            (r#""path": "/?key=${KEY}&a=hunter2""#, Some("${env:NAME}")),
            (r#""path": "/${env:KEY}/$${env:KEY}", "request_body": "${name}""#, None),
            (r#""body_absent": "${env:KEY}""#, Some("\"body_absent\" takes no")),
            (r#""body": "hunter2 ${env:KEY}""#, Some("\"body\" takes no")),
            (r#""body_absent": "${title}""#, None),
            (r#""json_tests": {"errors[-1]": {"exists": false}}"#, Some("items[0].ok")),
            (r#""json": {"items[*].ok": true}"#, Some("items[0].ok")),
            (r#""json": {"items.*.ok": true}"#, Some("items[0].ok")),
            (r#""json": {"checks[name=db].status": "UP"}"#, Some("items[0].ok")),
            (r#""json": {"items[0].ok": true, "size[kB]": 1, "[::1]:80": 1}"#, None),
            (r#""json": {"used": "< 65"}"#, Some("json_tests")),
            (r#""json": {"used": ">-0.5"}"#, Some("json_tests")),
            (r#""json": {"used<": 65}"#, Some("json_tests")),
            (r#""json": {"state": "!= failed"}"#, Some("json_tests")),
            (r#""json": {"a": "<none>", "b": 65, "c": "65", "d": "", "<e>": 1}"#, None),
            (r#""json_tests": {"wait": {"contains": "< 5 min"}}"#, None),
        ] {
            let text = format!(r#"{{"targets": [{{"address": "http://h", {options}}}]}}"#);
            let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
            let check = fleet.targets[0].exchange.http_check(&|_| Some("k".into())).unwrap();
            assert_eq!(check.disabled.is_some(), remedy.is_some(), "{options}");
            let reason = check.disabled.unwrap_or_default();
            assert!(
                reason.contains(remedy.unwrap_or("")) && !reason.contains("hunter2"),
                "{reason}"
            );
        }
    }
}
