//! Export rules, and the encoding of results in InfluxDB's line protocol.
//!
//! Each line is timestamped with the probe's start time from the record, so sending a line twice is
//! idempotent.

use std::fmt::Write;
use std::time::Duration;

use crate::base::secret::Environment;
use crate::base::units::HttpUrl;
use crate::model::alert::{ProxyUrl, UrlTemplate};
use crate::model::maintenance::{Pattern, any_matches};
use crate::model::record::{Body, Record, phase_keys};
use crate::model::{Name, Sample, Wall};

/// An endpoint to which the manager exports results.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExportRule {
    pub comment: Option<String>,
    pub name: Name,
    pub url: UrlTemplate<HttpUrl>,
    pub proxy: Option<UrlTemplate<ProxyUrl>>,
    /// The file with the token for the `Authorization: Token` header, as written in the fleet file.
    pub token_file: Option<String>,
    pub targets: Vec<Pattern>,
    /// How much past data to send when the export is first set up. If `None`, only new results are
    /// sent.
    pub since: Option<Duration>,
    pub timeout: Duration,
}

impl ExportRule {
    /// Checks that every environment variable in the export's URL and proxy is set and has a valid
    /// value.
    pub fn check_environment(&self, environment: Environment<'_>) -> Result<(), String> {
        self.url.resolve(environment)?;
        if let Some(proxy) = &self.proxy {
            proxy.resolve(environment)?;
        }
        Ok(())
    }

    /// Appends a line for each matching result in `record`, and returns the number of lines.
    ///
    /// `manager_time` converts the agent's timestamps to the manager's clock. Given a target's name
    /// and a time, `identify` returns the target's current name and the group that it was in at
    /// that time, or `None` if the result must not be exported.
    pub fn write(
        &self,
        out: &mut String,
        agent: &Name,
        record: &Record,
        manager_time: impl Fn(Wall) -> Wall,
        identify: impl Fn(&Name, Wall) -> Option<(Name, Option<Name>)>,
    ) -> u64 {
        // Insert the names without escaping, because they cannot contain a comma, space, `=` or
        // backslash.
        let tags = |target: &Name, at| {
            let (target, group) = identify(target, manager_time(at))?;
            if !any_matches(&self.targets, (&target, group.as_ref())) {
                return None;
            }
            let group = group.map_or_default(|group| format!(",group={group}"));
            Some(format!("tcpmon,agent={agent},target={target}{group}"))
        };
        let mut count = 0;
        match &record.body {
            // Skip a heartbeat that is still waiting for its first check-in, because it has neither
            // succeeded nor failed.
            Body::Result(sample) if sample.is_waiting() => {}
            Body::Result(sample) => {
                let Some(tags) = tags(&sample.target, record.at) else { return 0 };
                write_line(out, &tags, manager_time(sample.at), sample.us, Some(sample));
                count += 1;
            }
            Body::Summary { of: summaries, .. } => {
                for summary in summaries {
                    let Some(tags) = tags(&summary.target, summary.from) else { continue };
                    for (at, us) in summary.results() {
                        write_line(out, &tags, manager_time(at), us, None);
                        count += 1;
                    }
                }
            }
            _ => {}
        }
        count
    }
}

/// Writes one line. `sample` is `None` if the result was reconstructed from a summary record, in
/// which case it was a success and has no further details.
fn write_line(out: &mut String, tags: &str, at: Wall, us: u64, sample: Option<&Sample>) {
    let failure = sample.and_then(|sample| sample.failure.as_ref());
    let _ = write!(out, "{tags} up={}i,us={us}i", u8::from(failure.is_none()));
    for (name, us) in sample.iter().flat_map(|sample| phase_keys(&sample.phases)) {
        if let Some(us) = us {
            let _ = write!(out, ",{name}={us}i");
        }
    }
    if let Some(failure) = failure {
        let _ = write!(out, ",why=\"{}\"", failure.why.as_str());
    }
    // The line protocol expects nanoseconds, and `at` is in milliseconds.
    let _ = writeln!(out, " {}000000", at.0);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::record::Record;

    fn rule() -> ExportRule {
        ExportRule {
            comment: None,
            name: "x".parse().unwrap(),
            url: "http://h/write".parse().unwrap(),
            proxy: None,
            token_file: None,
            targets: vec!["w*".parse().unwrap()],
            since: None,
            timeout: Duration::from_secs(1),
        }
    }

    fn lines(record: &str) -> (String, u64) {
        let mut out = String::new();
        let agent = "attic.1".parse().unwrap();
        let record = Record::parse(record.as_bytes()).unwrap();
        let group = |name: &Name, _| match name.as_str() {
            "web" | "old" => Some(("web".parse().unwrap(), Some("shop".parse().unwrap()))),
            _ => Some((name.clone(), None)),
        };
        let count = rule().write(&mut out, &agent, &record, |at| at.offset_by(-1_000), group);
        (out, count)
    }

    fn with_checksum(fields: &str) -> String {
        let mut line = fields.to_string();
        crate::model::record::add_checksum(&mut line, 0);
        line.trim_end().to_string()
    }

    #[test]
    fn results_of_matching_targets_become_lines() {
        for (record, expected) in [
            (
                r#"{"seq":7,"at":1763820000123,"target":"web","ok":true,"us":12345,"connect_us":12000}"#,
                "tcpmon,agent=attic.1,target=web,group=shop up=1i,us=12345i,connect_us=12000i 1763819999123000000\n",
            ),
            (
                r#"{"seq":8,"at":1763820003456,"target":"w.2","ok":false,"us":3000121,"why":"timeout","text":"x y=\"z\""}"#,
                "tcpmon,agent=attic.1,target=w.2 up=0i,us=3000121i,why=\"timeout\" 1763820002456000000\n",
            ),
            (
                r#"{"seq":9,"at":2000,"target":"old","ok":true,"us":1}"#,
                "tcpmon,agent=attic.1,target=web,group=shop up=1i,us=1i 1000000000\n",
            ),
            (r#"{"seq":9,"at":1,"target":"db","ok":true,"us":1}"#, ""),
            (
                r#"{"seq":9,"at":1,"target":"web","ok":false,"us":0,"why":"local","text":"waiting for the first heartbeat"}"#,
                "",
            ),
            (r#"{"seq":9,"at":1,"event":"ended","target":"web","address":"h:1"}"#, ""),
        ] {
            let count = u64::from(!expected.is_empty());
            assert_eq!(lines(&with_checksum(record)), (expected.to_string(), count));
        }
    }
}
