//! `tcpmon-manager report`: the availability and latency of each target over a period.

use crate::manager::command::args::{self, CONFIG_IN_USE, DATA, JSON, SINCE, UNTIL};
use crate::manager::command::zone::{ZONE, command_zone};
use crate::manager::history::report::run_selected;
use crate::manager::silences::select_past;
use crate::manager::store::invitations;
use crate::model::config::PATTERNS_MAX;
use crate::model::maintenance::Span;
use crate::sys::cli::{Args, EarlyExit, Program};
use crate::sys::clock;

pub const PROGRAM: Program = Program {
    name: "tcpmon-manager report",
    about: "Reports the availability and latency of each target.",
    usage: &[
        "tcpmon-manager report [PATTERN...] [--since WHEN] [--until WHEN] [--zone ZONE] [--json] [--config FILE] [--data DIR]",
    ],
    opts: &[SINCE, UNTIL, ZONE, CONFIG_IN_USE, DATA, JSON],
    more: "\
The report covers every target, group and tag, or those that match a PATTERN
(see silence --help):
  UPTIME    share of the observed time without an outage
  OBSERVED  share of the scheduled time in which the state was known
  OUTAGES   number of outages, according to the target's rules
  LONGEST   duration of the longest outage
  MTTR      mean duration of the outages that have ended
FAILED PROBES lists targets that had failures but no outage.
SITE shows how long each agent's line, LAN, host or process was down.
--json adds the results of each agent.",
    free_max: PATTERNS_MAX,
};

pub fn command(args: &Args) -> Result<String, EarlyExit> {
    let path = args::fleet_path(args)?;
    let data = args::data_dir(args)?;
    let fleet = invitations::load_active_fleet(&data, &path)?;
    let (since, until) = args::period(args, clock::wall(), &command_zone(args, &fleet)?)?;
    let part = select_past(args.positionals(), &fleet)?;
    let report = run_selected(&data, &fleet.into(), Span { from: since, until }, &part)?;
    Ok(if args.flag("--json") { report.json() } else { report.text() })
}
