//! `tcpmon-manager report`: the availability and latency of each target over a period.

use std::io::{self, Write};

use crate::base::time_zone::Zone;
use crate::manager::command::args::{self, CONFIG_IN_USE, DATA, SINCE, UNTIL};
use crate::manager::command::zone::{ZONE, command_zone};
use crate::manager::history::report::{Format, ReportRequest, build};
use crate::manager::silences::{resolve_patterns, select_past};
use crate::manager::store::invitations;
use crate::model::config::PATTERNS_MAX;
use crate::model::maintenance::Span;
use crate::sys::cli::{Args, EarlyExit, Program};
use crate::sys::clock;

pub const PROGRAM: Program = Program {
    name: "tcpmon-manager report",
    about: "Reports the availability and latency of each target.",
    usage: &[
        "tcpmon-manager report [PATTERN...] [--month MONTH] [--format FORMAT] [OPTIONS]",
        "tcpmon-manager report [PATTERN...] [--since WHEN] [--until WHEN] [OPTIONS]",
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
        "--unobserved RULE  down counts the time without results as downtime, and ignore leaves it \
         out of the uptime (default: ignore)",
        CONFIG_IN_USE,
        DATA,
    ],
    more: "\
The report covers every target, group and tag, or those that match a PATTERN
(see silence --help):
  UPTIME    share of the observed time without an outage
  OBSERVED  share of the scheduled time in which the state was known
  OUTAGES   number of outages, according to the target's rules
  LONGEST   duration of the longest outage
  MTTR      mean duration of the outages that have ended
TIME divides each target's time into up, down, excluded and unobserved.
FAILED PROBES lists targets that had failures but no outage.
SITE shows how long each agent's line, LAN, host or process was down.
--json adds the results of each agent.",
    free_max: PATTERNS_MAX,
};

/// Runs the `report` command, which builds a report from the stored history and returns it in the
/// requested format. It works without a running manager.
pub fn command(args: &Args) -> Result<String, EarlyExit> {
    let format = requested_format(args)?;
    let unobserved = args.value("--unobserved", str::parse)?;
    let path = args::fleet_path(args)?;
    let data = args::data_dir(args)?;
    let fleet = invitations::load_active_fleet(&data, &path)?;
    let period = requested_period(args, &command_zone(args, &fleet)?)?;
    let selection = select_past(args.positionals(), &fleet)?;
    let patterns = resolve_patterns(args.positionals(), &fleet)?;
    let request = ReportRequest { unobserved, ..period.for_customer(&fleet, &patterns) };

    let report = build(&data, &fleet.into(), request, &selection)?;
    if !data.is_dir() {
        let data = data.display();
        let _ =
            writeln!(io::stderr(), "{data} does not exist, so the report is empty; check --data");
    }
    if format == Format::Csv && !report.is_final() {
        // CSV has no field for the warning that the report is not final, so print it to stderr.
        let _ = writeln!(io::stderr(), "{}", report.describe_finality());
    }
    Ok(if args.flag("--outages") { report.outages_csv() } else { report.render(format) })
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
fn requested_period(args: &Args, zone: &Zone) -> Result<ReportRequest, EarlyExit> {
    let now = clock::wall();
    let Some(month) = args.parsed("--month", |text| ReportRequest::for_month(text, now, zone))?
    else {
        let (from, until) = args::period(args, now, zone)?;
        return Ok(ReportRequest::new(Span { from, until }, now, zone.clone()));
    };
    if args.flag("--since") || args.flag("--until") {
        return Err(EarlyExit::Usage("--month can't be combined with --since or --until".into()));
    }
    Ok(month)
}
