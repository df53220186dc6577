//! `tcpmon-manager report`: availability and latency of each target over a period.

use crate::cli::{Args, Fail, Program};
use crate::clock;
use crate::config::PATTERNS_MAX;
use crate::manager::command::args::{self, CONFIG_IN_USE, DATA, JSON, SINCE, UNTIL};
use crate::manager::past::report::run;
use crate::manager::silences::part;
use crate::manager::store::invitations;

pub const PROGRAM: Program = Program {
    name: "tcpmon-manager report",
    about: "Tells how available and how fast each target was.",
    usage: &[
        "tcpmon-manager report [PATTERN...] [--since WHEN] [--until WHEN] [--json] [--config FILE] [--data DIR]",
    ],
    opts: &[SINCE, UNTIL, CONFIG_IN_USE, DATA, JSON],
    more: "\
For each target, group and tag, or only for what PATTERN means, as in silence:
  UPTIME    of the time in which its state was known, the part without outages
  OBSERVED  of the time in which it was to be probed, the part that was known
  OUTAGES   how often it was down, by its rules
  LONGEST   the longest outage
  MTTR      the mean length of outages that ended
FAILED PROBES lists targets without an outage that did not always answer.
--json adds each agent's view.",
    free_max: PATTERNS_MAX,
};

pub fn command(args: &Args) -> Result<String, Fail> {
    let (since, until) = args::period(args, clock::wall())?;
    let (path, data) = (args::fleet_path(args)?, args::data(args)?);
    let fleet = invitations::fleet_in_force(&data, &path)?;
    let part = part(args.free(), &fleet)?;
    let report = run(&data, &fleet.into(), since, until)?.cut(&part);
    Ok(if args.flag("--json") { report.json() } else { report.text() })
}
