//! `tcpmon-manager export`: prints a period of the history as JSON lines.
//!
//! The command works without agents, a running manager or a fleet file.

use std::collections::HashSet;
use std::fmt::Write as _;
use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::sync::Arc;

use crate::base::error::Result;
use crate::config::PATTERNS_MAX;
use crate::fleet::{Catalogue, CatalogueTarget, Fleet, Match, Matcher, Selection};
use crate::manager::command::args::{
    DATA, SINCE, UNTIL, existing_data_dir, period, selected_fleet_part,
};
use crate::manager::command::watch::push_line;
use crate::manager::command::zone::{ZONE, command_zone};
use crate::manager::history::window::has_deleted_records;
use crate::manager::store::clock_correction::Clocks;
use crate::manager::store::matching::HistoryMatcher;
use crate::manager::store::replay;
use crate::model::maintenance::Span;
use crate::model::record::{Body, ClockDetail, Record};
use crate::model::{Name, NameInterner, Wall};
use crate::sys::cli::{self, Args, EarlyExit, Program};
use crate::sys::clock;
use crate::sys::journal::IgnoredTargets;

const DELETED: &str = "some records from this period were deleted to stay within --history-limit; \
                       `tcpmon-manager report` also reads the archive";

pub const PROGRAM: Program = Program {
    name: "tcpmon-manager export",
    about: "Prints a period of the history as JSON lines.",
    usage: &[
        "tcpmon-manager export [PATTERN...] [--since WHEN] [--until WHEN] [--zone ZONE] [--data DIR]",
    ],
    opts: &[SINCE, UNTIL, ZONE, DATA],
    more: "A PATTERN selects targets, as in silence. Each record is one line of JSON, ordered by \
           agent, run and sequence number. The period refers to the manager's clock, while \"at\" \
           is the time on the agent's clock. If the agent's clock was not set, \"estimated\" gives \
           the approximate time on the manager's clock.",
    positionals_max: PATTERNS_MAX,
};

pub fn command(args: &Args) -> Result<String, EarlyExit> {
    let (fleet, selection) = selected_fleet_part(args)?;
    super::empty_group::warn(args.positionals(), &fleet);
    let (since, until) = period(args, clock::wall(), &command_zone(args, &fleet)?)?;
    let data = existing_data_dir(args)?;
    let mut out = BufWriter::new(io::stdout().lock());
    let window = Span { from: since, until };
    write_records(&data, &fleet, &selection, window, &mut out)?;
    cli::exit_on_write_error(out.flush());
    if has_deleted_records(&data, window).unwrap_or(false) {
        let _ = writeln!(io::stderr(), "warning: {DELETED}");
    }
    Ok(String::new())
}

/// Writes the records that fall within `window` and belong to the targets in `selection`.
/// Unparsable records are skipped, as are those about a site that was removed with its data.
pub(in crate::manager) fn write_records(
    data: &Path,
    fleet: &Fleet,
    selection: &Selection,
    window: Span,
    out: &mut impl Write,
) -> Result<()> {
    let catalogue = fleet.catalogue();
    let selected: Vec<_> =
        catalogue.targets().filter(|target| !selection.spans_of(target).is_empty()).collect();
    let ignored = never_selected(&catalogue, selection, &selected);
    let mut text = String::new();
    for (agent, id, dir) in replay::histories(data)? {
        let shows_agent = |target| catalogue.shows_agent(selection, target, &agent, window);
        if !selection.has_agent(&agent) && !selected.iter().copied().any(shows_agent) {
            continue;
        }
        let mut matcher = HistoryMatcher::new(&dir, &agent, &catalogue);
        let clocks = Clocks::load(data, &agent, id)?;
        let forgotten_until = catalogue.agent_forgotten_until(&agent).unwrap_or_default();
        let mut names = NameInterner::default();
        let read = Span::starting_at(window.from);
        replay::lines_within(&dir, &clocks, read, ignored.as_ref(), |epoch, numbers, line| {
            let Ok(mut record) = Record::parse_checked(line, &mut names) else {
                return;
            };
            let at = clocks.manager_time(epoch, record.seq, record.at);
            matcher.skip_results(epoch, numbers.first, &record);
            matcher.observe(epoch, &record, at);
            let is_about_site = matches!(
                record.body.detail(),
                Some(ClockDetail::Line { .. } | ClockDetail::Path(_))
            );
            if !window.contains(at) || (is_about_site && at < forgotten_until) {
                return;
            }
            if let Body::Summary { of: summaries, .. } = &mut record.body {
                summaries.retain(|target_summary| {
                    let from = clocks.manager_time(epoch, record.seq, target_summary.from);
                    is_selected(&matcher, selection, &target_summary.target, from)
                });
            } else if !record.retain_targets(|name| is_selected(&matcher, selection, name, at)) {
                return;
            }

            text.clear();
            if let Body::Summary { .. } = record.body {
                // Serialize the summary record instead of copying its stored line, which still
                // includes the targets that are not selected.
                let mut summary = String::new();
                record.write(&mut summary);
                push_line(&mut text, &agent, epoch, summary.trim_end().as_bytes());
            } else {
                push_line(&mut text, &agent, epoch, line);
            }
            if clocks.is_estimate(epoch, record.seq) {
                // Remove the closing brace, so that another field can be appended.
                text.truncate(text.len() - "}\n".len());
                let _ = writeln!(text, r#","estimated":{}}}"#, at.0);
            }
            cli::exit_on_write_error(out.write_all(text.as_bytes()));
        })?;
    }
    Ok(())
}

/// Returns the known names for which [`is_selected`] is false at any time, or `None` if there are none.
fn never_selected(
    catalogue: &Catalogue,
    selection: &Selection,
    selected: &[&CatalogueTarget],
) -> Option<IgnoredTargets> {
    let wanted: HashSet<&Name> = selected.iter().flat_map(|target| target.names()).collect();
    let all = catalogue.targets().flat_map(CatalogueTarget::names);
    let others = all.filter(|name| !wanted.contains(name) && !selection.matches((name, None)));
    let others = HashSet::from_iter(others.map(|name| name.as_str().as_bytes().into()));
    (!others.is_empty()).then(|| Arc::new(others))
}

/// Returns whether `selection` includes the target that was called `name` at time `at`.
fn is_selected(matcher: &Matcher, selection: &Selection, name: &Name, at: Wall) -> bool {
    match matcher.find(name, at) {
        Match::Target(target) => {
            // Until an agent learns of an edit, its records have the target's old name and address,
            // which may belong to another group.
            let mut groups = target.groups_as(name, matcher.address(name), at).peekable();
            selection.has_part(target, target.group_at(at))
                && (groups.peek().is_none() || groups.any(|it| selection.has_part(target, it)))
        }
        Match::Unassigned => selection.matches((name, None)),
        Match::Forgotten => false,
    }
}

/// Exports a period and returns the size of the output in bytes.
#[cfg(test)]
pub fn exported_bytes(data: &Path, window: Span) -> usize {
    let mut out = Vec::new();
    write_records(data, &Fleet::default(), &Selection::default(), window, &mut out).unwrap();
    out.len()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::fleet::{KeyRule, parse_fleet};
    use crate::manager::store::replay::tests::made::{self, NOW, ago};
    use crate::model::{Epoch, Id};

    /// Returns a fleet in which `web` moved to another customer and address a minute ago.
    fn fleet() -> Fleet {
        let mut edited = Fleet::default();
        for (at, address, group) in [(ago(600_000), "w:80", "acme"), (ago(60_000), "x:80", "bolt")]
        {
            let text = format!(
                r#"{{"agents":[{{"name":"attic","address":"h:1"}}],"targets":["db d:80",
                {{"name":"till","address":"t:80","group":"acme"}},
                {{"name":"web","address":"{address}","group":"{group}"}}]}}"#
            );
            let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
            edited = Fleet { catalogue: edited.catalogue.updated(&fleet, at), ..fleet };
        }
        edited
    }

    /// Stores 36 results of an agent that hasn't learned of the move, after the start of probing `web`.
    fn store(data: &Path, segment_bytes: u64) -> Vec<std::path::PathBuf> {
        made::called(data, Id(7), "attic");
        let mut history = made::epoch(data, Id(7), 1, Epoch(1), segment_bytes);
        history.put(ago(130_000), made::began("web", Duration::from_secs(10)));
        for at in (1..=12).rev().map(|step| ago(step * 10_000)) {
            for target in ["web", "db", "till"] {
                history.put(at, made::result(target, at, true));
            }
        }
        made::files(&history.dir)
    }

    fn exported(data: &Path, patterns: &[&str]) -> Vec<String> {
        let fleet = fleet();
        let patterns = Vec::from_iter(patterns.iter().map(|text| text.parse().unwrap()));
        let mut out = Vec::new();
        let window = Span { from: Wall(0), until: NOW };
        write_records(data, &fleet, &fleet.select(&patterns), window, &mut out).unwrap();
        String::from_utf8(out).unwrap().lines().map(str::to_string).collect()
    }

    #[test]
    fn one_target_has_the_same_lines_as_in_the_whole_export_whatever_is_damaged() {
        for damaged in 0..8 {
            let data = tempfile::tempdir().unwrap();
            made::damage(&store(data.path(), 1_000)[1], damaged);
            for target in ["web", "db", "till"] {
                let mut expected = exported(data.path(), &[]);
                expected.retain(|line| line.contains(target));
                assert!(expected.len() >= 11);
                assert_eq!(exported(data.path(), &[target]), expected, "line {damaged}");
            }
        }
    }

    #[test]
    fn the_results_of_other_targets_hide_no_address() {
        for segment_bytes in [1, 1_000, made::ONE_SEGMENT] {
            let data = tempfile::tempdir().unwrap();
            store(data.path(), segment_bytes);
            assert_eq!(exported(data.path(), &["web"]).len(), 13);
            // The results since the move are still those of the former customer's device.
            assert_eq!(exported(data.path(), &["group:bolt"]), [""; 0], "{segment_bytes}");
        }
    }
}
