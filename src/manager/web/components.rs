//! Building blocks for the web pages: the table of targets, strips of uptime bars, and labels for
//! states, causes, times and statistics.
//!
//! While there is less than about two days of history, most hourly bars would be empty, so the
//! table shows one bar per recent probe instead.

use std::collections::BTreeMap;
use std::time::Duration;

use super::View;
use super::page::Page;
use crate::base::html::{Html, ToHtml, element, html};
use crate::base::text::truncate;
use crate::base::time_zone::Zone;
use crate::base::units::pluralize;
use crate::manager::board::{
    RowStatus, State, TargetStatus, describe_observers, describe_slow_criteria,
};
use crate::manager::display::locations::{StateClass, class, notes};
use crate::manager::history::trends::Bar;
use crate::manager::history::uptime::Uptime;
use crate::manager::silences::Cause;
use crate::model::stats::charts::Series;
use crate::model::stats::{CompactLatency, percent};
use crate::model::{Name, Wall};

/// Maximum number of bytes to display of text from other hosts, such as an error message or a
/// certificate's issuer.
pub const TEXT_LEN_MAX: usize = 160;
/// Number of recent probes that are shown as bars while there is too little history for hourly
/// bars.
const PROBE_BARS: usize = 30;
/// Number of uptime bars shown per target.
pub const BARS: usize = Series::Hours.size().1;
/// Distance from the start of one hourly or daily bar to the start of the next, in pixels.
const HISTORY_PITCH: usize = 4;
/// Width in pixels of a bar that shows a single probe, including the gap to the next bar.
const PROBE_PITCH: usize = 12;
/// Hourly uptime bars are shown only if the history is at least this long. With a shorter history,
/// more than half of the bars would be empty, so individual probes are shown instead.
const SHORT_HISTORY: Duration = Duration::from_secs(45 * 3600);

/// Formats a list with the given CSS class, or the message `if_empty` if there are no items.
pub fn list_or_message(css_class: &str, items: Html, if_empty: &str) -> Html {
    if items.is_empty() {
        return element("p", if_empty);
    }
    html!("<ul class=\"{}\">{}</ul>", css_class, items)
}

/// Formats an HTML list item that shows what an entry is about (`subject`), its time and a short
/// description.
pub fn list_item(class: StateClass, subject: Html, time: Html, text: impl ToHtml) -> Html {
    html!("<li class=\"{}\">{}{}<span>{}</span></li>", class, subject, time, text)
}

/// Formats a target's state. Unless the target is up, this includes how long it has been in that
/// state.
fn state_label(view: &View, status: &TargetStatus<'_>) -> Html {
    if let Some(cause) = status.muted {
        return element("b", if cause == Cause::Maintenance { "Maintenance" } else { "Silenced" });
    }
    let word = match status.state {
        _ if status.flapping => "Flapping",
        State::Down => "Down",
        State::Unreachable => "Unreachable",
        State::Slow => "Slow",
        State::Stale => "No data",
        State::Unknown if status.is_waiting => "Waiting",
        State::Unknown => "Unknown",
        State::Up => return html!("Up"),
    };
    match status.since {
        Some(since) if status.state != State::Up => {
            html!("<b>{} {}</b>", word, format_elapsed(view.now.since(since)))
        }
        _ => html!("<b>{}</b>", word),
    }
}

/// Returns the HTML notes on a target's failure and certificate, which are for the operator.
pub fn notes_html(view: &View, status: &TargetStatus<'_>) -> Html {
    let (Some(operator), Some(target)) = (&view.operator, view.find(status.name.as_str())) else {
        return Html::default();
    };

    let mut parts = vec![notes(status, &view.agents, view.now, &view.zone)];
    if status.state == State::Slow {
        let rules = operator.fleet.rules_of(operator.config(target));
        parts.extend(describe_slow_criteria(&rules, status.loss, |limit: Duration| {
            format!("{} ms", format_ms(Some(limit.as_micros() as u64)))
        }));
    }
    parts.retain(|part| !part.is_empty());

    let notes = parts.join(", ");
    let notes = Html::text(truncate(&notes, TEXT_LEN_MAX));
    let is_warning = class(status) == StateClass::Up && !notes.is_empty();
    if is_warning { element("b class=\"slow\"", &notes) } else { notes }
}

/// Describes which agents saw an outage, or returns `None` if none did. `total` is the number of
/// agents that probe the target.
pub fn seen_by(agents: &[Name], total: usize) -> Option<String> {
    if agents.is_empty() {
        return None;
    }
    Some(format!("seen {}", describe_observers(agents, total)))
}

/// Formats a duration in whole seconds, minutes, hours or days. Hours are used up to two days, and
/// are followed by any remaining minutes, as in `26 h 5 min`.
pub fn format_elapsed(duration: Duration) -> String {
    let s = duration.as_secs();
    match s {
        0..60 => format!("{s} s"),
        60..3600 => format!("{} min", s / 60),
        3600..172_800 if s / 60 % 60 == 0 => format!("{} h", s / 3600),
        3600..172_800 => format!("{} h {} min", s / 3600, s / 60 % 60),
        _ => format!("{} days", s / 86_400),
    }
}

/// Like [`format_elapsed`], but without seconds, so that the text doesn't change on every update.
pub fn format_elapsed_coarse(duration: Duration) -> String {
    if duration.as_secs() < 60 {
        "less than a minute".to_string()
    } else {
        format_elapsed(duration)
    }
}

/// Formats the length of a statistics window: `days` days, or the history's `age` if that is
/// shorter. Examples: `30 days`, `5 h`, `4 min`.
pub fn format_window(days: u64, age: Duration) -> String {
    let s = age.as_secs().min(days * 86_400);
    format_elapsed(Duration::from_secs(if s < 3600 { s } else { s / 3600 * 3600 }))
}

/// Formats a time as `03:31 CET`, `Wed 23:31 CET` or `12 Dec 14:02 CET`, using the shortest form
/// that is unambiguous at `now`. The tooltip shows the full time.
pub fn time_element(at: Wall, now: Wall, zone: &Zone) -> Html {
    const WEEKDAY_IS_CLEAR_FOR: Duration = Duration::from_secs(5 * 86_400);

    let time = zone.local(at);
    let date = time.date();
    let text = if date == zone.local(now).date() {
        time.minute()
    } else if now.since(at) < WEEKDAY_IS_CLEAR_FOR {
        format!("{} {}", date.weekday(), time.minute())
    } else {
        format!("{} {}", date.day_and_month(), time.minute())
    };
    html!("<time title=\"{}\">{}</time>", time, text)
}

/// Formats a latency in milliseconds: `34`, `2.6`, `0.08`.
pub fn format_ms(us: Option<u64>) -> String {
    let Some(us) = us else { return "–".to_string() };
    let digits = match us {
        0..995 => 2,
        995..9_950 => 1,
        _ => 0,
    };
    format!("{:.digits$}", us as f64 / 1e3)
}

/// Formats an uptime such as `99.95%`. Empty if there are no results.
pub fn format_uptime(uptime: &Uptime) -> Html {
    match uptime.share().hundredths() {
        None => Html::default(),
        Some(10_000) => html!("<i>100%</i>"),
        Some(part) => html!("{}%", percent(part)),
    }
}

pub fn latency_tile(title: &str, us: Option<u64>, note: &str) -> Html {
    let value = if us.is_some() { html!("{} ms", format_ms(us)) } else { Html::default() };
    tile(title, value, note)
}

/// Formats a headline figure, with a dash if `value` is empty.
pub fn tile(title: &str, value: Html, note: &str) -> Html {
    let value = if value.is_empty() { html!("–") } else { value };
    html!("<small>{}</small><strong>{}</strong><small>{}</small>", title, value, note)
}

/// The appearance of one uptime bar. The variants are in the order in which they are drawn.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum BarStyle {
    /// The target was down for at least a tenth of the bar's period.
    Down,
    /// The bar's whole period is before the start of the recorded history.
    Empty,
    Maintenance,
    /// Some probes failed during the bar's period.
    Partial,
    Up,
    NoData,
}

impl BarStyle {
    fn from_bar(Bar { uptime, probes }: &Bar) -> BarStyle {
        match (uptime.known_ms, uptime.down_ms) {
            (0, _) if uptime.excluded_ms > 0 => BarStyle::Maintenance,
            (0, _) => BarStyle::NoData,
            (known, down) if down > 0 && down * 10 >= known => BarStyle::Down,
            (_, 0) if probes.lost == 0 => BarStyle::Up,
            _ => BarStyle::Partial,
        }
    }

    /// Returns the bar's CSS class. The page's script also uses it to choose a tooltip.
    fn css_class(self) -> char {
        match self {
            BarStyle::Down => 'd',
            BarStyle::Empty => 'e',
            BarStyle::Maintenance => 'm',
            BarStyle::Partial => 'p',
            BarStyle::Up => 'u',
            BarStyle::NoData => 'x',
        }
    }
}

/// Draws one uptime bar per hour or day. The first `empty_count` bars are drawn empty, because they
/// predate the history. If `is_down` is set, the last bar is drawn as down to show the ongoing
/// outage.
fn history_strip(bars: &[Bar], empty_count: usize, unit: Series, is_down: bool) -> Html {
    let mut styles: Vec<BarStyle> = bars.iter().map(BarStyle::from_bar).collect();
    styles[..empty_count.min(bars.len())].fill(BarStyle::Empty);
    if is_down {
        if let Some(last) = styles.last_mut() {
            *last = BarStyle::Down;
        }
    }
    draw_strip(&styles, HISTORY_PITCH, unit.as_str())
}

/// Draws one bar per recent probe. This replaces the uptime bars while there is little history.
fn probe_strip(recent: &[CompactLatency]) -> Html {
    if recent.is_empty() {
        return Html::default();
    }
    let latest = &recent[recent.len().saturating_sub(PROBE_BARS)..];
    let mut styles = vec![BarStyle::Empty; PROBE_BARS - latest.len()];
    for result in latest {
        styles.push(if result.is_some() { BarStyle::Up } else { BarStyle::Down });
    }
    draw_strip(&styles, PROBE_PITCH, "probe")
}

/// Draws bars `pitch` pixels apart, with one dashed path per style. `unit` names what one bar
/// represents, for screen readers.
fn draw_strip(styles: &[BarStyle], pitch: usize, unit: &str) -> Html {
    let mut paths = BTreeMap::<BarStyle, String>::new();
    let mut x = 0;
    for run in styles.chunk_by(|a, b| a == b) {
        let width = run.len() * pitch;
        *paths.entry(run[0]).or_default() += &format!("M{x} 10h{width}");
        x += width;
    }

    // Adjacent bars are drawn as one dashed SVG line, with one dash per bar. The style sheet's dash
    // pattern fits hourly and daily bars. Override it for bars that each show a single probe,
    // because they are spaced differently.
    let dashes =
        if pitch == HISTORY_PITCH { html!("") } else { html!(" stroke-dasharray=\"11 1\"") };
    let mut content = Html::default();
    for (style, data) in paths {
        content += html!("<path class=\"{}\"{} d=\"{}\"/>", style.css_class(), dashes, data);
    }

    let failed_count =
        styles.iter().filter(|style| matches!(style, BarStyle::Partial | BarStyle::Down)).count();
    let failed =
        if failed_count == 0 { format!("no {unit}s") } else { pluralize(failed_count, unit) };
    html!("<svg role=\"img\" aria-label=\"{} with failures\">{}</svg>", failed, content)
}

/// The opening tags and the header row of a table of targets or agents.
pub const TABLE_HEAD: &str = "<table class=\"t\"><thead><tr><th>Name<th>State<th>Latency now, ms<th>p50<th>p95<th>Uptime 24 h<th>30 d<th>Latest</thead><tbody>\n";

/// The uptime of one target (overall, or as seen by one agent), or of several targets together.
#[derive(Default)]
pub struct UptimeSummary {
    /// When the recorded history begins, or `None` if nothing has been recorded yet.
    pub since: Option<Wall>,
    day: Uptime,
    pub month: Uptime,
}

impl UptimeSummary {
    /// Returns a target's uptime as seen by `agent`, or by all agents if that is `None`.
    pub fn new(view: &View, target: &Name, agent: Option<&Name>) -> UptimeSummary {
        let [day, month] = [1, 30].map(|days| view.uptime(target, agent, days));
        UptimeSummary { since: view.history_start(target), day, month }
    }

    pub fn sum(parts: impl Iterator<Item = UptimeSummary>) -> UptimeSummary {
        let mut sum = UptimeSummary::default();
        for part in parts {
            sum.since = sum.since.into_iter().chain(part.since).min();
            sum.day.merge(&part.day);
            sum.month.merge(&part.month);
            // Drop the lists of outages, which can be long. Only the total downtime is needed.
            sum.day.outages.clear();
            sum.month.outages.clear();
        }
        sum
    }
}

/// The settings shared by all rows of a table.
pub struct Table<'v> {
    pub view: &'v View,
    /// The period that one uptime bar represents.
    pub bar_unit: Series,
    /// The age of the oldest data in any row of the table.
    pub age: Duration,
    /// Whether rows have a link to silence their target.
    pub has_silences: bool,
}

impl<'v> Table<'v> {
    /// Creates a table in which each uptime bar covers one `bar_unit`. `total` is the combined
    /// uptime of all rows, and is only used to find out how far back the history goes.
    pub fn new(view: &'v View, bar_unit: Series, total: &UptimeSummary) -> Table<'v> {
        let age = view.now.since(total.since.unwrap_or(view.now));
        Table { view, bar_unit, age, has_silences: false }
    }

    /// Returns whether the recorded history is so short that more than half of the hourly uptime
    /// bars would be empty.
    pub fn has_short_history(&self) -> bool {
        self.age < SHORT_HISTORY
    }

    /// Formats the column headings. `first` is the heading of the name column, and `bars` is the
    /// heading of the uptime bars. Until enough history has been recorded, the bars show individual
    /// probes, and a fixed heading is used instead of `bars`.
    pub fn column_headings(&self, first: Html, mut bars: Html) -> Html {
        let window = format_window(30, self.age);
        let mut day_heading = "uptime 24 h";
        let mut month_heading = Html::text(&window);
        if self.has_short_history() {
            day_heading = "";
            month_heading =
                html!("<i>uptime </i>{}", if self.age.is_zero() { "" } else { &window });
            bars = html!("<i>{} </i>probes", PROBE_BARS);
        }
        html!(
            "<div class=\"bar\">{}<span></span><span class=\"m\">ms now</span><span class=\"m\">p50</span><span class=\"m\">p95</span><span>{}</span><span>{}</span><p><span>{}</span><span>now</span></p></div>",
            first,
            day_heading,
            month_heading,
            bars
        )
    }

    /// Formats the uptime cells for the last day and the last month. The day's cell stays empty
    /// until about two days of history have been recorded.
    pub fn uptime_cells(&self, summary: &UptimeSummary) -> [Html; 2] {
        let day =
            if self.has_short_history() { Html::default() } else { format_uptime(&summary.day) };
        [day, format_uptime(&summary.month)]
    }

    /// Draws the combined uptime bars of several targets, or nothing if there is too little
    /// history.
    pub fn combined_strip<'n>(
        &self,
        summary: &UptimeSummary,
        targets: impl Iterator<Item = &'n Name>,
    ) -> Html {
        if self.has_short_history() {
            return Html::default();
        }
        let mut totals = vec![Bar::default(); BARS];
        for target in targets {
            for (total, bar) in totals.iter_mut().zip(self.view.bars(target, None, self.bar_unit)) {
                total.merge(&bar);
            }
        }
        history_strip(&totals, self.bars_before_history(summary), self.bar_unit, false)
    }

    /// Returns the number of leading uptime bars that cover the time before the recorded history
    /// begins.
    fn bars_before_history(&self, summary: &UptimeSummary) -> usize {
        let since = summary.since.unwrap_or(self.view.now);
        let begins = self.bar_unit.begins(self.view.now);
        (since.since(begins).as_millis() as u64 / self.bar_unit.size().0) as usize
    }

    /// Adds a table row for a target. If `agent_row` is set, the row shows only that agent's
    /// results.  `heading` is the content of the first cell.
    pub fn add_row(
        &self,
        page: &mut Page,
        id: &str,
        heading: Html,
        status: &TargetStatus<'_>,
        agent_row: Option<&RowStatus>,
    ) {
        let agent = agent_row.map(|row| &row.agent);
        let summary = UptimeSummary::new(self.view, status.name, agent);
        let [day, month] = self.uptime_cells(&summary);
        let strip = if self.has_short_history() {
            // Prefer to show the probes of an agent that agrees with the target's overall state,
            // because they are the most representative.
            let rows = status.rows.iter().copied().chain(agent_row);
            let row = rows.max_by_key(|row| (row.state == status.state, row.recent.len()));
            probe_strip(row.map_or(&[], |row| &row.recent))
        } else {
            let bars = self.view.bars(status.name, agent, self.bar_unit);
            history_strip(
                &bars,
                self.bars_before_history(&summary),
                self.bar_unit,
                class(status) == StateClass::Down,
            )
        };
        let current_us = match status.state {
            State::Up | State::Slow => status.last_us,
            _ => None,
        };

        let cells = [
            ("th scope=\"row\" class=\"i\"", heading),
            ("td", state_label(self.view, status)),
            ("td", Html::text(format_ms(current_us))),
            ("td", Html::text(format_ms(status.latest.p50_us))),
            ("td", Html::text(format_ms(status.latest.p95_us))),
            ("td", day),
            ("td", month),
            ("td class=\"g\"", strip),
            ("td class=\"why\"", self.detail_line(status, agent_row.is_none())),
        ];
        page.add_live_element(id, class(status).as_str(), "tr", &cells);
    }

    /// Formats the line below a target's table row: the address, the failure reason and a link to
    /// silence the target.
    fn detail_line(&self, status: &TargetStatus<'_>, has_address: bool) -> Html {
        let mut parts = Vec::new();
        if has_address && class(status) <= StateClass::Slow {
            let target = self.view.find(status.name.as_str());
            parts.extend(target.and_then(|target| self.view.address(target)).map(Html::text));
        }
        parts.push(notes_html(self.view, status));

        if self.has_silences {
            parts.extend(silence_link(status));
        }

        Html::join(parts, " · ")
    }
}

/// Formats a link that silences a down target, or that lifts an existing silence. Returns `None` if
/// neither action applies.
fn silence_link(status: &TargetStatus<'_>) -> Option<Html> {
    let (duration, label) = match status.muted {
        Some(Cause::Silence) => ("", "Lift the silence"),
        None if status.state == State::Down => ("up", "Silence until it is up"),
        _ => return None,
    };
    let name = status.name;
    Some(html!(
        "<a href=\"target/{}#s\" data-target=\"{}\" data-for=\"{}\">{}</a> <small></small>",
        name,
        name,
        duration,
        label
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::units::parse_utc;
    use crate::model::stats::charts::Probes;

    #[test]
    fn times_are_as_short_as_possible() {
        for (s, text) in [
            (0, "0 s"),
            (59, "59 s"),
            (60, "1 min"),
            (3599, "59 min"),
            (3600, "1 h"),
            (11_520, "3 h 12 min"),
            (172_799, "47 h 59 min"),
            (172_800, "2 days"),
        ] {
            assert_eq!(format_elapsed(Duration::from_secs(s)), text);
        }
        let tokyo = Zone::from_posix_rule("JST-9").unwrap();
        for (now, text) in [
            ("2026-12-05T14:59Z", "23:02 JST"),
            ("2026-12-05T15:00Z", "Sat 23:02 JST"),
            ("2026-12-11T00:00Z", "5 Dec 23:02 JST"),
        ] {
            let at = parse_utc("2026-12-05T14:02Z").unwrap();
            let shown = time_element(at, parse_utc(now).unwrap(), &tokyo);
            assert_eq!(
                shown.into_string(),
                format!("<time title=\"2026-12-05 23:02:00 JST\">{text}</time>")
            );
        }
        let us = [0, 82, 994, 995, 2_649, 9_949, 9_950, 34_499];
        let shown = ["0.00", "0.08", "0.99", "1.0", "2.6", "9.9", "10", "34"];
        assert_eq!(us.map(|us| format_ms(Some(us))), shown);
        assert_eq!(format_ms(None), "–");
    }

    #[test]
    fn a_strip_is_small_and_shows_every_kind_of_bar() {
        let mark = |known_ms, down_ms, excluded_ms, lost| {
            let uptime = Uptime { known_ms, down_ms, excluded_ms, outages: Vec::new() };
            Bar { uptime, probes: Probes { probes: 100, lost } }
        };
        let good = vec![mark(100, 0, 0, 0); 90];
        assert_eq!(
            history_strip(&good, 0, Series::Hours, false).into_string(),
            "<svg role=\"img\" aria-label=\"no hours with failures\"><path class=\"u\" d=\"M0 10h360\"/></svg>"
        );
        // Not known, though probes failed; lost ones without an outage; in maintenance; a short outage.
        let mixed = [
            mark(0, 0, 0, 100),
            mark(100, 0, 0, 1),
            mark(100, 0, 0, 0),
            mark(0, 0, 9, 9),
            mark(100, 10, 0, 10),
        ];
        assert_eq!(
            history_strip(&mixed, 0, Series::Days, true).into_string(),
            "<svg role=\"img\" aria-label=\"2 days with failures\"><path class=\"d\" d=\"M16 10h4\"/>\
             <path class=\"m\" d=\"M12 10h4\"/><path class=\"p\" d=\"M4 10h4\"/>\
             <path class=\"u\" d=\"M8 10h4\"/><path class=\"x\" d=\"M0 10h4\"/></svg>"
        );
        let [all, most, none] = [(100, 0), (100_000, 1), (0, 0)]
            .map(|(known, down)| format_uptime(&mark(known, down, 0, 0).uptime).into_string());
        assert_eq!([&*all, &*most, &*none], ["<i>100%</i>", "99.99%", ""]);
    }
}
