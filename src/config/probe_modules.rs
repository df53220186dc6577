//! Modules for an agent's probe endpoint: named sets of probe settings that a Prometheus scrape can
//! select, as with `blackbox_exporter`.

use std::time::Duration;

use super::TIMEOUT_MIN;
use super::parse_context::{ParseContext, Problem, parse};
use super::schema::{Entry, Keys};
use super::script::{Exchange, check_port, port_keys};
use crate::base::units::{Family, HostPort};
use crate::model::{Name, Want};

/// Maximum number of modules in a file.
pub const MODULES_MAX: usize = 1_000;
/// Maximum size of a modules file, in bytes.
pub const MODULES_BYTES_MAX: usize = 1 << 20;
pub const MODULE_TIMEOUT_MAX: Duration = Duration::from_mins(2);
/// Name of the built-in module, which only opens a TCP connection.
pub const MODULE_DEFAULT: &str = "tcp_connect";

/// A named set of probe settings that a request can select.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ProbeModule {
    pub name: Name,
    /// Time limit of the probe. If `None`, the scraper's timeout applies.
    pub timeout: Option<Duration>,
    pub family: Family,
    pub want: Want,
    pub exchange: Exchange,
}

impl Entry for ProbeModule {
    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        keys.require(&["name"]);
        keys.describe("the module's name");
        keys.name(&mut self.name);
        keys.describe("time limit of a probe; the scraper's timeout applies if it is shorter");
        keys.duration("timeout", &mut self.timeout, TIMEOUT_MIN..=MODULE_TIMEOUT_MAX);
        port_keys(keys, &mut self.family, &mut self.want);
        self.exchange.keys(keys);
    }

    fn check(&self, object: &mut ParseContext<'_, '_>) {
        check_port(&HostPort::default(), self.family, self.want, object);
        self.exchange.check(object);
    }
}

impl Entry for Vec<ProbeModule> {
    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        keys.require(&["modules"]);
        keys.entries("modules", self, MODULES_MAX);
    }
}

/// Parses a modules file.
///
/// # Errors
///
/// Returns the problems found, in source order.
pub fn parse_modules(text: &[u8]) -> Result<Vec<ProbeModule>, Vec<Problem>> {
    parse(text, |cx| cx.entry())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::schema::to_json_line;

    #[test]
    fn modules_are_read_and_shown() {
        let text = r#"{"modules": [
            {"name": "ssh", "script": "ssh", "timeout": "5s", "family": "4"},
            {"name": "shut", "want": "closed"},
            {"name": "web", "script": {"preset": "http", "path": "/health"}}]}"#;
        let shown: Vec<String> =
            parse_modules(text.as_bytes()).unwrap().iter().map(to_json_line).collect();
        assert_eq!(
            shown,
            [
                r#"{ "name": "ssh", "timeout": "5s", "family": "4", "script": "ssh" }"#,
                r#"{ "name": "shut", "want": "closed" }"#,
                r#"{ "name": "web", "script": { "preset": "http", "path": "/health" } }"#,
            ]
        );
    }

    #[test]
    fn every_problem_of_a_file_is_reported() {
        let text = r#"{"modules": [{"name": "a", "timeout": "1h"},
{"want": "closed", "script": "ssh"}], "more": 1}"#;
        let problems = parse_modules(text.as_bytes()).unwrap_err();
        let problems: Vec<String> = problems.iter().map(Problem::to_string).collect();
        assert_eq!(
            problems,
            [
                "1:39: modules[0].timeout: expected 10ms to 2m, found \"1h\"",
                "2:1: modules[1]: \"name\" is missing",
                "2:30: modules[1].script: this key requires an open port, not \"want\": \"closed\"",
                "2:39: unknown key \"more\": expected one of modules",
            ]
        );
    }
}
