//! The exports of a fleet file: which time-series databases get results as they are stored.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::config::keys::{Entry, Keys};
use crate::config::{PATTERNS_MAX, TARGETS_EXPECTED};
use crate::influx::ExportRule;
use crate::model::Name;
use crate::muted::Pattern;

const TIMEOUT: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(300);
const SINCE: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(3660 * 86_400);

impl Default for ExportRule {
    fn default() -> ExportRule {
        ExportRule {
            comment: None,
            name: Name::default(),
            url: "http://blank/".parse().expect("a valid URL"),
            token_file: None,
            targets: vec![Pattern::any()],
            since: None,
            timeout: Duration::from_secs(10),
        }
    }
}

impl Entry for ExportRule {
    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        keys.require(&["name", "influx"]);
        keys.means("what the export is called");
        keys.name(&mut self.name);
        keys.means("the URL that takes InfluxDB's line protocol");
        keys.url("influx", &mut self.url);
        keys.means("a file with the receiver's token");
        keys.path("token_file", &mut self.token_file);
        keys.means("the targets to export: names or patterns");
        keys.texts("targets", &mut self.targets, PATTERNS_MAX, TARGETS_EXPECTED);
        keys.means("how far back a new export begins; by default, now");
        keys.duration("since", &mut self.since, SINCE);
        keys.means("time limit of a delivery");
        keys.duration("timeout", &mut self.timeout, TIMEOUT);
        keys.comment(&mut self.comment);
    }
}
