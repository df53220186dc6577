//! Building blocks for the pages: labels for states, causes, times and statistics, history strips,
//! and the table of targets.
//!
//! During the first days a strip of hours would be mostly empty, so rows show the latest probes
//! instead. All text is escaped, and public views get no text that could contain an address or an
//! agent's name.

use std::collections::BTreeMap;
use std::time::Duration;

use super::View;
use super::page::{Page, element};
use crate::base::text::{cut, html};
use crate::base::units::{counted, http_date};
use crate::manager::board::{RowStatus, State, TargetStatus, seen_from, slowness};
use crate::manager::display::locations::{Class, class, notes};
use crate::manager::history::trends::Bar;
use crate::manager::history::uptime::Uptime;
use crate::manager::silences::Cause;
use crate::model::stats::charts::Series;
use crate::model::stats::{Brief, percent};
use crate::model::{Name, Wall};

/// Maximum length of displayed external text, in bytes.
pub const TEXT_LEN_MAX: usize = 160;
/// Number of probes in a strip while there is little history.
const RESULTS: usize = 30;
/// Number of bars in a strip.
pub const BARS: usize = Series::Hours.size().1;
/// A history shorter than this would leave more than half of the hourly bars empty.
const FRESH: Duration = Duration::from_secs(45 * 3600);

/// Formats a list with the CSS class `kind`, or the sentence `empty` if there are no items.
pub fn list(kind: &str, items: String, empty: &str) -> String {
    match items.as_str() {
        "" => element("p", empty),
        items => element(&format!("ul class=\"{kind}\""), items),
    }
}

/// Formats a list item with a subject, a time and a short description.
pub fn item(class: Class, about: &str, time: &str, text: &str) -> String {
    format!("<li class=\"{class}\">{about}{time}<span>{text}</span></li>")
}

/// Formats a target's state, with its duration unless the target is up.
fn pill(view: &View, status: &TargetStatus<'_>) -> String {
    let word = match status.state {
        _ if status.muted == Some(Cause::Maintenance) => return element("b", "Maintenance"),
        _ if status.muted.is_some() => return element("b", "Silenced"),
        _ if status.flapping => "Flapping",
        State::Down => "Down",
        State::Unreachable => "Unreachable",
        State::Slow => "Slow",
        State::Stale => "No data",
        State::Unknown => "Unknown",
        State::Up => return "Up".to_string(),
    };
    match status.since {
        Some(since) if status.state != State::Up => {
            format!("<b>{word} {}</b>", lasting(view.now.since(since)))
        }
        _ => format!("<b>{word}</b>"),
    }
}

/// Returns the HTML notes on a target's failure and certificate. Empty in public views.
pub fn why(view: &View, status: &TargetStatus<'_>) -> String {
    let Some(listed) = view.target(status.name.as_str()).filter(|_| !view.is_public()) else {
        return String::new();
    };
    let length = |limit: Duration| format!("{} ms", ms(Some(limit.as_micros() as u64)));
    let rules = view.names.fleet.rules_of(view.of(listed));
    let mut parts = vec![notes(status, &view.agents, view.now)];
    if status.state == State::Slow {
        parts.extend(slowness(&rules, status.loss, length));
    }
    parts.retain(|part| !part.is_empty());

    let notes = parts.join(", ");
    let notes = html(cut(&notes, TEXT_LEN_MAX));
    let is_mark = class(status) == Class::Up && !notes.is_empty();
    if is_mark { element("b class=\"slow\"", &notes) } else { notes }
}

/// Describes which of `all` agents saw an outage, or returns `None` if `agents` is empty.
pub fn seen_by(agents: &[Name], all: usize) -> Option<String> {
    (!agents.is_empty()).then(|| format!("seen {}", seen_from(agents, all)))
}

/// Formats a duration in a single unit, or in hours and minutes between one hour and two days.
pub fn lasting(time: Duration) -> String {
    let s = time.as_secs();
    match s {
        0..60 => format!("{s} s"),
        60..3600 => format!("{} min", s / 60),
        3600..172_800 if s / 60 % 60 == 0 => format!("{} h", s / 3600),
        3600..172_800 => format!("{} h {} min", s / 3600, s / 60 % 60),
        _ => format!("{} days", s / 86_400),
    }
}

/// Like [`lasting`], but without seconds, so that the text doesn't change on every update.
pub fn lasting_min(time: Duration) -> String {
    if time.as_secs() < 60 { "less than a minute".to_string() } else { lasting(time) }
}

/// Formats a period of `days`, or the history's `age` if that is shorter: `30 days`, `5 h`, `4
/// min`.
pub fn window(days: u64, age: Duration) -> String {
    let s = age.as_secs().min(days * 86_400);
    lasting(Duration::from_secs(if s < 3600 { s } else { s / 3600 * 3600 }))
}

/// Formats a time in UTC, such as `12 Dec 14:02`. The page's script converts it to local time.
pub fn time(at: Wall) -> String {
    let date = http_date(at);
    let day = &date[5..16];
    let clock = &date[17..22];
    let s = at.0 / 1000;
    let short = &day[..6];
    format!("<time data-s=\"{s}\" title=\"{day} {clock} UTC\">{short} {clock}</time>")
}

/// A latency in milliseconds: `34`, `2.6`, `0.08`.
pub fn ms(us: Option<u64>) -> String {
    let Some(us) = us else { return "–".to_string() };
    let digits = match us {
        0..995 => 2,
        995..9_950 => 1,
        _ => 0,
    };
    format!("{:.digits$}", us as f64 / 1e3)
}

/// An uptime as `99.95%`; empty when nothing is known.
pub fn uptime(uptime: &Uptime) -> String {
    match uptime.share().hundredths() {
        None => String::new(),
        Some(10_000) => "<i>100%</i>".to_string(),
        Some(part) => format!("{}%", percent(part)),
    }
}

/// Draws a strip of hours or days. The first `before` bars precede the history. The last bar is
/// marked as down for as long as an outage is ongoing.
fn strip(bars: &[Bar], before: usize, by: Series, is_down: bool) -> String {
    let look = |Bar { uptime, probes }: &Bar| match (uptime.known_ms, uptime.down_ms) {
        (0, _) if uptime.excluded_ms > 0 => 'm',
        (0, _) => 'x',
        (known, down) if down > 0 && down * 10 >= known => 'd',
        (_, 0) if probes.lost == 0 => 'u',
        _ => 'p',
    };
    let mut looks: Vec<char> = bars.iter().map(look).collect();
    looks.iter_mut().take(before).for_each(|look| *look = 'e');
    if let (Some(last), true) = (looks.last_mut(), is_down) {
        *last = 'd';
    }
    drawn(&looks, 4, by.as_str())
}

/// Draws a strip of the latest probes, which is used while the history is short.
fn results(recent: &[Brief]) -> String {
    if recent.is_empty() {
        return String::new();
    }
    let latest = &recent[recent.len().saturating_sub(RESULTS)..];
    let look = |brief: &Brief| brief.map_or('d', |_| 'u');
    let missing = std::iter::repeat_n('e', RESULTS - latest.len());
    drawn(&missing.chain(latest.iter().map(look)).collect::<Vec<char>>(), 12, "probe")
}

/// Draws bars `pitch` pixels apart. Each character in `looks` is a CSS class, for which the page's
/// script provides a tooltip.
fn drawn(looks: &[char], pitch: usize, what: &str) -> String {
    let failing = match looks.iter().filter(|look| ['p', 'd'].contains(look)).count() {
        0 => format!("no {what}s"),
        count => counted(count, what),
    };
    let mut paths = BTreeMap::<char, String>::new();
    let mut at = 0;
    for run in looks.chunk_by(|a, b| a == b) {
        *paths.entry(run[0]).or_default() += &format!("M{} 10h{}", at * pitch, run.len() * pitch);
        at += run.len();
    }
    let dashes = if pitch == 4 { "" } else { " stroke-dasharray=\"11 1\"" };
    let path = |(look, path)| format!("<path class=\"{look}\"{dashes} d=\"{path}\"/>");
    let paths: String = paths.into_iter().map(path).collect();
    format!("<svg role=\"img\" aria-label=\"{failing} with failures\">{paths}</svg>")
}

pub const HEAD: &str = "<table class=\"t\"><thead><tr><th>Name<th>State<th>Latency now, ms<th>p50<th>p95<th>Uptime 24 h<th>30 d<th>Latest</thead><tbody>\n";

/// The uptime of a target, of what one agent saw of it, or of several targets together.
#[derive(Default)]
pub struct Figures {
    pub since: Option<Wall>,
    day: Uptime,
    pub month: Uptime,
}

impl Figures {
    /// Returns a target's uptime as seen by `agent`, or by all agents if that is `None`.
    pub fn new(view: &View, target: &Name, agent: Option<&Name>) -> Figures {
        let sums = view.trends.sums();
        let now = view.now;
        let name = view.own_name(target);
        let [day, month] = [1, 30].map(|days| sums.past.uptime_of(name, agent, days, now));
        Figures { since: sums.past.since(name), day, month }
    }

    pub fn sum(all: impl Iterator<Item = Figures>) -> Figures {
        let mut sum = Figures::default();
        for one in all {
            sum.since = sum.since.into_iter().chain(one.since).min();
            sum.day.merge(&one.day);
            sum.month.merge(&one.month);
            // Only the total downtime is needed, and the lists of outages can be long.
            sum.day.outages.clear();
            sum.month.outages.clear();
        }
        sum
    }
}

/// The settings shared by all rows of a table.
pub struct Table<'v> {
    pub view: &'v View,
    pub by: Series,
    pub age: Duration,
    /// Whether rows have a link to silence their target.
    pub has_silences: bool,
}

impl<'v> Table<'v> {
    /// Creates a table whose rows have the combined uptime `all`.
    pub fn new(view: &'v View, by: Series, all: &Figures) -> Table<'v> {
        let age = view.now.since(all.since.unwrap_or(view.now));
        Table { view, by, age, has_silences: false }
    }

    /// Returns whether the history is too short for a strip of hours.
    pub fn is_fresh(&self) -> bool {
        self.age < FRESH
    }

    /// Formats the column headings. `first` goes above the names, and `bars` above the strips.
    pub fn labels(&self, first: &str, bars: &str) -> String {
        let (long, fresh_bars) = (window(30, self.age), format!("<i>{RESULTS} </i>probes"));
        let (short, long, bars) = if self.is_fresh() {
            let long = if self.age.is_zero() { "" } else { &long };
            ("", format!("<i>uptime </i>{long}"), &*fresh_bars)
        } else {
            ("uptime 24 h", long, bars)
        };
        format!(
            "<div class=\"bar\">{first}<span></span><span class=\"m\">ms now</span><span class=\"m\">p50</span><span class=\"m\">p95</span><span>{short}</span><span>{long}</span><p><span>{bars}</span><span>now</span></p></div>"
        )
    }

    pub fn uptimes(&self, figures: &Figures) -> [String; 2] {
        let day = if self.is_fresh() { String::new() } else { uptime(&figures.day) };
        [day, uptime(&figures.month)]
    }

    /// Draws the combined strip of several targets, or nothing while the history is short.
    pub fn strip<'n>(&self, figures: &Figures, targets: impl Iterator<Item = &'n Name>) -> String {
        if self.is_fresh() {
            return String::new();
        }
        let mut all = vec![Bar::default(); BARS];
        for target in targets {
            let bars = self.bars(target, None);
            all.iter_mut().zip(&bars).for_each(|(sum, bar)| sum.merge(bar));
        }
        strip(&all, self.before(figures), self.by, false)
    }

    fn bars(&self, target: &Name, agent: Option<&Name>) -> Vec<Bar> {
        let view = self.view;
        let target = view.own_name(target);
        view.trends.sums().past.bars(target, agent, self.by, view.now)
    }

    /// Returns the number of bars that precede the start of the history.
    fn before(&self, figures: &Figures) -> usize {
        let since = figures.since.unwrap_or(self.view.now);
        let begins = self.by.begins(self.view.now);
        (since.since(begins).as_millis() as u64 / self.by.size().0) as usize
    }

    /// Adds a row for a target, or for one agent's view of it if `only` is set. `head` is the HTML
    /// of the first cell.
    pub fn row(
        &self,
        page: &mut Page,
        id: &str,
        head: String,
        status: &TargetStatus<'_>,
        only: Option<&RowStatus>,
    ) {
        let agent = only.map(|row| &row.agent);
        let figures = Figures::new(self.view, status.name, agent);
        let [short, long] = self.uptimes(&figures);
        let strip = if self.is_fresh() {
            // Prefer an agent that agrees with the overall state, since an outvoted one isn't
            // representative.
            let rows = status.rows.iter().copied().chain(only);
            let row = rows.max_by_key(|row| (row.state == status.state, row.recent.len()));
            results(row.map_or(&[], |row| &row.recent))
        } else {
            let bars = self.bars(status.name, agent);
            strip(&bars, self.before(&figures), self.by, class(status) == Class::Down)
        };
        let now = status.last_us.filter(|_| matches!(status.state, State::Up | State::Slow));
        let cells = [
            ("th scope=\"row\" class=\"i\"", head),
            ("td", pill(self.view, status)),
            ("td", ms(now)),
            ("td", ms(status.latest.p50_us)),
            ("td", ms(status.latest.p95_us)),
            ("td", short),
            ("td", long),
            ("td class=\"g\"", strip),
            ("td class=\"why\"", self.below(status, only.is_none())),
        ];
        page.line(id, class(status).as_str(), "tr", &cells);
    }

    /// Formats the line below a row: the address, the failure reason and a link to silence the
    /// target.
    fn below(&self, status: &TargetStatus<'_>, has_address: bool) -> String {
        let mut parts = Vec::new();
        if has_address && !self.view.is_public() && class(status) <= Class::Slow {
            parts.push(html(&status.address.to_string()));
        }
        parts.push(why(self.view, status));

        let action = match status.muted {
            Some(Cause::Silence) => Some(("", "Lift the silence")),
            None if status.state == State::Down => Some(("up", "Silence until it is up")),
            _ => None,
        };
        if let (true, Some((duration, label))) = (self.has_silences, action) {
            let name = status.name;
            parts.push(format!(
                "<a href=\"target/{name}#s\" data-target=\"{name}\" data-for=\"{duration}\">{label}</a> <small></small>"
));
        }

        parts.retain(|part| !part.is_empty());
        parts.join(" · ")
    }
}

#[cfg(test)]
mod tests;
