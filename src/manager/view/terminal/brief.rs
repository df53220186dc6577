//! The shortened forms of `status`: the one that `--short` asks for, and the one that fits a terminal.
//!
//! Both have a line for each site, and leave out the agents, receivers and exports that work. A
//! terminal's remaining lines go to the targets, beginning with the problems and ending with the devices
//! that are off. A target gets a row of the table if there is space, and otherwise only its name in a list.

use std::cmp::Reverse;

use super::plain::{is_off, join_tables, problem_tables, targets_table};
use super::sites::sites_table;
use crate::base::sort::CompactSort;
use crate::base::text::{self, wrap};
use crate::base::units::pluralize;
use crate::fleet::Fleet;
use crate::manager::alerts::receiver::Receiver;
use crate::manager::board::{Devices, Snapshot, TargetStatus};
use crate::manager::export::ExportRow;
use crate::manager::view::locations::class;
use crate::model::stats::Ratio;
use crate::model::wording::{SILENCED, Status};

/// Number of sites without a problem that keep their lines while targets lack space.
const HEALTHY_SITES_MIN: usize = 4;
/// The most lines that the table leaves for the names of further targets that aren't up.
const LIST_LINES_MAX: usize = 3;
const FOOTER: &str = "To see everything, add --all. For a part, add a site's name or group:NAME.\n";

/// The input of both forms. The snapshot must contain the per-agent status of every target.
pub struct BriefStatus<'a> {
    pub snapshot: &'a Snapshot,
    pub fleet: &'a Fleet,
    pub devices: &'a Devices,
    pub receivers: &'a [Receiver],
    pub exports: &'a [ExportRow],
    pub width: usize,
}

impl<'a> BriefStatus<'a> {
    /// Formats all sites, and the targets that aren't up.
    pub fn short(&self) -> String {
        let mut targets = self.targets();
        targets.retain(is_unusual);
        self.join(&self.overview(usize::MAX), self.table(&targets))
    }

    /// Formats as much as fits into `rows` lines. The targets get at least a third of them, even if
    /// the problems of sites then scroll off the screen.
    pub fn fitted(&self, rows: usize) -> String {
        let targets = self.targets();
        if targets.len() < rows {
            let whole = self.join(&self.overview(usize::MAX), self.table(&targets));
            if self.height(&whole) <= rows {
                return whole;
            }
        }
        let overview = self.overview(HEALTHY_SITES_MIN);
        // A blank line separates the targets from the rest.
        let used = self.height(&self.join(&overview, String::new())) + 1;
        self.join(&overview, self.fit_targets(&targets, rows.saturating_sub(used).max(rows / 3)))
    }

    /// Returns the number of lines that `text` takes. Commands aren't wrapped, so the terminal does that.
    fn height(&self, text: &str) -> usize {
        text.lines().map(|line| text::width(line).div_ceil(self.width.max(1)).max(1)).sum()
    }

    /// Returns all targets: the problems with alerts, then those without, then the rest, and last the
    /// devices that are off. Among equals, the highest loss comes first.
    fn targets(&self) -> Vec<TargetStatus<'a>> {
        let mut targets = self.snapshot.targets_by_severity();
        let rank = |it: &TargetStatus<'_>| (is_off(it), it.concern(), !is_unusual(it));
        targets.compact_sort_by_key(rank);
        for alike in targets.chunk_by_mut(|a, b| (rank(a), class(a)) == (rank(b), class(b))) {
            alike.compact_sort_by_key(|it| Reverse(it.notable_loss().map(Ratio::hundredths)));
        }
        targets
    }

    fn overview(&self, healthy_sites_max: usize) -> String {
        let BriefStatus { snapshot, fleet, devices, receivers, exports, width } = *self;
        let sites = sites_table(snapshot, fleet, devices, healthy_sites_max, width);
        join_tables(&[sites, problem_tables(snapshot, receivers, exports, width)], width)
    }

    fn table(&self, targets: &[TargetStatus<'_>]) -> String {
        targets_table(self.snapshot, targets, self.width)
    }

    fn join(&self, overview: &str, targets: String) -> String {
        join_tables(&[overview.to_string(), targets, FOOTER.to_string()], self.width)
    }

    /// Names as many of `targets` as possible in `rows` lines. Those that have a problem or lose packets
    /// keep their rows of the table, with the reason, even if that leaves others unnamed.
    fn fit_targets(&self, targets: &[TargetStatus<'_>], rows: usize) -> String {
        let unusual =
            targets.partition_point(|it| needs_attention(it) || it.notable_loss().is_some());
        // No line has more names than this, which bounds the work for a large fleet.
        let names_max = rows.saturating_mul(self.width / 3);
        let render = |tabled: usize, listed: usize| {
            let (tabled, rest) = targets.split_at(tabled);
            self.table(tabled) + &list_names(rest, listed, self.width)
        };
        let fits = |text: &str| text.lines().count() <= rows;

        for tabled in (unusual..=targets.len().min(rows)).rev() {
            let text = render(tabled, names_max);
            if fits(&text) {
                return text;
            }
        }
        let tabled = largest(unusual.min(rows), &|count| {
            let names = list_names(&targets[count..], (unusual - count).min(names_max), self.width);
            let reserved = names.lines().count().clamp(1, LIST_LINES_MAX);
            self.table(&targets[..count]).lines().count() + reserved <= rows
        });
        let listed = largest(names_max.min(targets.len()), &|count| fits(&render(tabled, count)));
        render(tabled, listed)
    }
}

/// Returns whether a target isn't simply up. Pausing one is no news to the user.
fn is_unusual(target: &TargetStatus<'_>) -> bool {
    target.has_problem() || !matches!(target.status(), Status::Up | Status::Paused)
}

fn needs_attention(target: &TargetStatus<'_>) -> bool {
    is_unusual(target) && !is_off(target)
}

/// Names the first `count` of `targets` after their state, as in `up: nas, tv`, and counts the rest.
fn list_names(targets: &[TargetStatus<'_>], count: usize, width: usize) -> String {
    let (named, unnamed) = targets.split_at(count.min(targets.len()));
    let mut labels = Vec::new();
    let mut parts: Vec<String> = Vec::new();
    for target in named {
        let label = label(target);
        if let Some(index) = labels.iter().position(|listed| *listed == label) {
            parts[index] += &format!(", {}", target.name);
        } else {
            parts.push(format!("{label}: {}", target.name));
            labels.push(label);
        }
    }
    let more = pluralize(unnamed.len(), "more target");
    match unnamed.iter().filter(|target| needs_attention(target)).count() {
        _ if unnamed.is_empty() => {}
        0 => parts.push(format!("and {more}")),
        unusual => parts.push(format!("and {more}, {unusual} not up")),
    }
    if parts.is_empty() { String::new() } else { wrap(&parts.join("; "), width, 2) }
}

fn label(target: &TargetStatus<'_>) -> String {
    let state = if target.is_partly_down { "partly up" } else { target.counted_as().as_str() };
    let loss = if target.notable_loss().is_some() && !target.is_lossy { " with loss" } else { "" };
    if target.is_silenced() {
        format!("{state}{loss}, {SILENCED}")
    } else {
        format!("{state}{loss}")
    }
}

/// Returns the largest number up to `max` that `is_allowed`, or zero. All smaller ones must be too.
fn largest(max: usize, is_allowed: &dyn Fn(usize) -> bool) -> usize {
    Vec::from_iter(1..=max).partition_point(|count| is_allowed(*count))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::board::tests::{MAJORITY, Play, at};
    use crate::manager::silences::{Cause, Muted};
    use crate::manager::view::terminal::tables;

    /// Returns the status of `count` targets in `rows` lines of 80 columns. The last `failing` are
    /// down, and the very last has no alerts.
    fn fitted(count: usize, failing: usize, rows: usize) -> String {
        let names = Vec::from_iter((0..count).map(|number| format!("device-{number:03}")));
        let mut play =
            Play::new(&["a"], &Vec::from_iter(names.iter().map(String::as_str)), MAJORITY);
        let round = "+".repeat(count - failing) + &"x".repeat(failing);
        play.rows(10, "a", &[round.as_str(); 3].join(" "));
        let silenced = [names[count - 1].parse().unwrap()];
        play.board.settle(at(31), &Muted::always(Some(Cause::Silence), &silenced));
        fit(&play, rows)
    }

    fn fit(play: &Play, rows: usize) -> String {
        let brief = BriefStatus {
            snapshot: &play.board.snapshot(at(31)),
            fleet: &play.fleet,
            devices: &play.board.devices(&play.fleet),
            receivers: &[],
            exports: &[],
            width: 80,
        };
        let text = brief.fitted(rows);
        assert!(text.lines().count() <= rows, "{text}");
        assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
        text
    }

    fn tabled(text: &str) -> Vec<&str> {
        let rows = text.lines().filter(|line| line.starts_with("device-"));
        rows.filter_map(|line| line.split(' ').next()).collect()
    }

    #[test]
    fn twelve_targets_have_their_rows_and_those_that_are_not_up_come_first() {
        let text = fitted(12, 2, 23);
        assert_eq!(tabled(&text).len(), 12, "{text}");
        assert_eq!(tabled(&text)[..3], ["device-010", "device-011", "device-000"], "{text}");
    }

    /// Returns a home whose first `off` targets have no alerts and don't answer. Six that are up follow,
    /// and one that is down.
    fn home(off: usize) -> Play {
        let names = Vec::from_iter((0..off + 7).map(|number| format!("device-{number:03}")));
        let mut play =
            Play::new(&["a"], &Vec::from_iter(names.iter().map(String::as_str)), MAJORITY);
        play.fleet.targets[..off].iter_mut().for_each(|target| target.has_alerts_off = true);
        play.show(0);
        let round = "x".repeat(off) + "++++++x";
        play.rows(10, "a", &[round.as_str(); 3].join(" "));
        let sleeping = Vec::from_iter(names[..off].iter().map(|name| name.parse().unwrap()));
        play.board.settle(at(31), &Muted::always(Some(Cause::Silence), &sleeping));
        play
    }

    #[test]
    fn devices_that_are_off_get_only_the_rows_that_are_left() {
        let text = fit(&home(25), 23);
        let expected = [31, 25, 26, 27, 28, 29, 30, 0].map(|number| format!("device-{number:03}"));
        assert_eq!(tabled(&text)[..8], expected, "{text}");
        assert_eq!(text.matches("device-").count(), 32, "{text}");
    }

    #[test]
    fn devices_that_are_off_are_not_counted_as_problems() {
        let text = fit(&home(100), 12);
        assert!(text.contains("more") && !text.contains("not up"), "{text}");
    }

    #[test]
    fn in_the_full_table_devices_that_are_off_follow_those_that_are_up_only_on_a_terminal() {
        let snapshot = home(1).board.snapshot(at(31));
        for (width, position) in [(80, 6), (usize::MAX, 0)] {
            let text = tables(&snapshot, &[], &[], width);
            assert_eq!(tabled(&text)[position], "device-000", "{text}");
            assert_eq!(tabled(&text)[7], "device-007", "{text}");
        }
    }

    #[test]
    fn targets_give_up_their_rows_so_that_all_are_named() {
        let text = fitted(40, 1, 23);
        assert_eq!(text.matches("device-").count(), 40, "{text}");
        assert_eq!(tabled(&text)[0], "device-039", "{text}");
    }

    #[test]
    fn the_only_site_has_all_targets_and_those_that_lose_packets_keep_their_rows() {
        let names = Vec::from_iter((0..200).map(|number| format!("device-{number:03}")));
        let mut play =
            Play::new(&["a"], &Vec::from_iter(names.iter().map(String::as_str)), MAJORITY);
        play.fleet.targets.iter_mut().for_each(|it| it.address = "203.0.113.7:80".parse().unwrap());
        play.show(0);
        play.rows(0, "a", &"+".repeat(200));
        for (target, lost) in [("device-150", 3), ("device-160", 4), ("device-170", 6)] {
            for second in 1..30 {
                let is_lost = second % 2 == 0 && second <= 2 * lost;
                play.sees(second, "a", target, if is_lost { 1_001_000 } else { 900 }, None);
            }
        }
        play.settle(30);
        let text = fit(&play, 23);
        assert_eq!(tabled(&text), ["device-170", "device-160"], "{text}");
        assert!(text.contains("20% packet loss") && !text.contains("(others)"), "{text}");
    }

    #[test]
    fn each_state_is_listed_once() {
        let mut play = home(0);
        let silenced = ["device-001", "device-003"].map(|name| name.parse().unwrap());
        play.board.settle(at(31), &Muted::always(Some(Cause::Silence), &silenced));
        let snapshot = play.board.snapshot(at(31));
        let mut targets = snapshot.targets_by_severity();
        targets.compact_sort_by_key(|target| target.name);
        assert_eq!(
            list_names(&targets[..5], 5, 200).trim_end(),
            "up: device-000, device-002, device-004; up, silenced: device-001, device-003"
        );
    }

    #[test]
    #[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
    fn targets_that_do_not_fit_are_counted_and_the_lines_are_used() {
        for (count, failing) in crate::sim::sample([(200, 40), (200, 2), (200, 200)]) {
            let text = fitted(count, failing, 23);
            let named = text.matches("device-").count();
            let words = Vec::from_iter(text.split_whitespace()).join(" ");
            assert!(words.contains(&format!("and {} more targets", count - named)), "{text}");
            assert_eq!(
                words.contains(&format!("targets, {} not up", failing.saturating_sub(named))),
                named < failing,
                "{text}"
            );
            assert_eq!(text.lines().count(), 23, "{text}");
        }
    }
}
