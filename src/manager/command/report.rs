//! `tcpmon-manager report`: the availability and latency of each target over a period.

use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;

use crate::base::error;
use crate::base::json;
use crate::config::PATTERNS_MAX;
use crate::fleet::Fleet;
use crate::manager::command::args::{self, CONFIG_IN_USE, DATA, SINCE, UNTIL};
use crate::manager::command::control_client::send_request;
use crate::manager::command::zone::{ZONE, requested_zone};
use crate::manager::history::report::{Format, Report, ReportRequest, Subject};
use crate::manager::silences::titles::resolve_titles;
use crate::manager::store::invitations;
use crate::model::Name;
use crate::model::line::LineQuality;
use crate::model::maintenance::{Pattern, Span};
use crate::sys::cli::{Args, EarlyExit, Program};
use crate::sys::{clock, terminal};

/// The control request for the quality of each line since its last record.
pub(super) const UNFINISHED_MINUTES: &str = "unfinished minutes";

pub const PROGRAM: Program = Program {
    name: "tcpmon-manager report",
    about: "Reports the availability and latency of each target.",
    usage: &[
        "tcpmon-manager report [PATTERN...] [--month MONTH] [--format FORMAT] [OPTIONS]",
        "tcpmon-manager report [PATTERN...] [--since WHEN] [--until WHEN] [OPTIONS]",
        "tcpmon-manager report agent:NAME [OPTIONS]",
    ],
    opts: &[
        "--month MONTH  a calendar month such as 2026-11, this or last",
        SINCE,
        UNTIL,
        ZONE,
        "--format FORMAT  text, json, csv for a spreadsheet, or html for a printable page (default: \
         text)",
        "--json  the same as --format json",
        "--outages  with --format csv, print a row for each outage instead of each target",
        "--unobserved RULE  what to do with time that was not measured: count it as down, or \
         ignore it (default: ignore)",
        CONFIG_IN_USE,
        DATA,
    ],
    more: "\
The report covers every target, group and tag, or those that match a PATTERN
(see silence --help):
  UPTIME    share of the observed time without an outage
  OBSERVED  share of the time in which the state was known
  OUTAGES   number of outages, according to the target's rules
  LONGEST   duration of the longest outage
  MTTR      mean duration of the outages that have ended
  LOSS      share of lost packets, shown if any target has lost 1%
GOAL says whether each target and group met its goal.
TIME divides each target's time into up, down, excluded and not measured.
FAILED PROBES counts the probes that failed outside outages.
SITE shows how long each agent's line, LAN, host or process was down.
A narrow terminal leaves out P99, MTTR, MAX and PROBES; a pipe gets them all.
--json adds the results of each agent.
The HTML report of a group is for the customer, and has no private details.
agent:NAME reports on the line of one site alone, for its provider.",
    positionals_max: PATTERNS_MAX,
};

/// Runs the `report` command, which builds a report from the stored history and returns it in the
/// requested format. It works without a running manager.
pub fn command(args: &Args) -> Result<String, EarlyExit> {
    let format = requested_format(args)?;
    let unobserved = args.value("--unobserved", str::parse)?;
    let path = args::fleet_path(args)?;
    let data = args::data_dir(args)?;
    let fleet = Arc::new(load_fleet(&data, &path)?);
    let words =
        resolve_titles(args.positionals(), &fleet, &|it| Subject::parse(it, &fleet).is_ok())?;
    let subject = Subject::parse(&words, &fleet)?;
    let period = requested_period(args, &fleet, &subject.patterns)?;
    let request = ReportRequest { unobserved, ..period };
    let report = subject
        .report(&data, &fleet, request, format, |report| fetch_unfinished_minutes(&data, report))?;
    if report.targets.is_empty() {
        super::empty_group::warn(&words, &fleet);
    }
    if !data.is_dir() {
        let data = data.display();
        let _ =
            writeln!(io::stderr(), "{data} does not exist, so the report is empty; check --data");
    }
    let needs_warning = format == Format::Csv && (!report.is_final() || report.has_lost_results);
    if let Some(warning) = report.describe_finality().filter(|_| needs_warning) {
        // CSV has no field for the warning that the report is not final, so print it to stderr.
        let _ = writeln!(io::stderr(), "{warning}");
    }
    if let Some(columns) = terminal::columns().filter(|_| format == Format::Text) {
        return Ok(report.text(columns));
    }
    Ok(if args.flag("--outages") { report.outages_csv() } else { report.render(format) })
}

/// Loads the fleet file or, if it is rejected, the version that stays active in its place.
fn load_fleet(data: &Path, path: &Path) -> error::Result<Fleet> {
    invitations::load_active_fleet(data, path).or_else(|problems| {
        let Some(fleet) = invitations::load_last_valid_fleet(data, path) else {
            return Err(problems);
        };
        let _ = writeln!(io::stderr(), "{problems}\nthe report uses the file's last valid version");
        Ok(fleet)
    })
}

/// Returns whether the report extends to the present, and has a site whose line can be measured.
fn needs_unfinished_minutes(report: &Report) -> bool {
    let mut addresses = report.sites.iter().filter_map(|site| site.addresses.last());
    let has_line = addresses.any(|(_, known)| known.provider.or(known.public).is_some());
    let mut qualities = report.sites.iter().filter_map(|site| site.quality);
    report.until >= report.request.now
        && (has_line || qualities.any(|quality| quality.loss().hundredths().is_some()))
}

/// Asks the running manager for the measurements that its agents have not recorded yet. A report is
/// valid without them, so any failure yields none.
fn fetch_unfinished_minutes(data: &Path, report: &Report) -> Vec<(Name, LineQuality)> {
    if !needs_unfinished_minutes(report) {
        return Vec::new();
    }
    let response = send_request(data, &[UNFINISHED_MINUTES]).ok().flatten().unwrap_or_default();
    json::decode(response.as_bytes()).unwrap_or_default()
}

fn requested_format(args: &Args) -> Result<Format, String> {
    let format = match (args.parsed("--format", str::parse)?, args.flag("--json")) {
        (None | Some(Format::Json), true) => Format::Json,
        (Some(other), true) => {
            return Err(format!("--json can't be combined with --format {other}"));
        }
        (format, false) => format.unwrap_or(Format::Text),
    };
    if args.flag("--outages") && format != Format::Csv {
        return Err(
            "--outages needs --format csv; the other formats always list the outages".into()
        );
    }
    Ok(format)
}

/// Returns a report request for the period given by `--month`, or by `--since` and `--until`.
fn requested_period(
    args: &Args,
    fleet: &Fleet,
    patterns: &[Pattern],
) -> Result<ReportRequest, EarlyExit> {
    let now = clock::wall();
    let own_zone = requested_zone(args)?;
    let zone = own_zone.clone().unwrap_or_else(|| fleet.zone_for(patterns));
    let month = args.parsed("--month", |text| match &own_zone {
        Some(zone) => ReportRequest::for_month(text, now, zone),
        None => ReportRequest::for_month_of(text, now, fleet, patterns),
    })?;
    let Some(month) = month else {
        let (from, until) = args::period(args, now, &zone)?;
        return Ok(ReportRequest::new(Span { from, until }, now, zone));
    };
    if args.flag("--since") || args.flag("--until") {
        return Err(EarlyExit::Usage("--month can't be combined with --since or --until".into()));
    }
    Ok(month)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::{KeyRule, parse_fleet};
    use crate::manager::history::report::run;
    use crate::model::Wall;

    #[test]
    fn a_report_includes_the_unfinished_minute_of_its_own_sites_only() {
        let text = r#"{"agents":[{"name":"a","dials_in":true},{"name":"b","dials_in":true}],
            "groups":[{"name":"home","agents":["a"]},{"name":"shop","agents":["b"]}]}"#;
        let fleet: Fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
        let home = fleet.select(&["group:home".parse().unwrap()]);
        let data = tempfile::tempdir().unwrap();
        let mut report = run(data.path(), &fleet.into(), Wall(0), Wall(60_000)).unwrap();
        assert!(!needs_unfinished_minutes(&report));

        let minute = LineQuality { ms: 30_000, sent: 10, lost: 2, ..LineQuality::default() };
        let minutes = ["a", "b"].map(|name| (name.parse().unwrap(), minute));
        report.add_unfinished_minutes(&minutes, &home);
        let losses = minutes.map(|(name, _)| report.loss_at(&name).hundredths());
        assert_eq!(losses, [Some(2_000), None]);
        assert!(needs_unfinished_minutes(&report));
    }
}
