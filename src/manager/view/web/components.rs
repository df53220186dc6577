//! Building blocks for the web pages: the table of targets, and labels for states, causes, times and
//! statistics.

use std::fmt::Display;
use std::time::Duration;

use super::page::Page;
use super::strip::{Expectation, Scale, run_strip, time_strip};
use super::{ListedTarget, View};
use crate::base::html::{Html, ToHtml, element, html};
use crate::base::text::truncate;
use crate::base::time_zone::Zone;
use crate::manager::board::{State, TargetStatus};
use crate::manager::evaluate::packet_loss::{NOTABLE_SHARE, is_notable};
use crate::manager::history::trends::Bar;
use crate::manager::history::uptime::Uptime;
use crate::manager::history::window::Outage;
use crate::manager::view::chart_axes::format_ms;
use crate::manager::view::locations::{
    StateClass, certificate_remarks, class, current_latency, describe_missing_agents,
    has_certificate_warning, reason, remarks,
};
use crate::manager::wording::describe_observers;
use crate::model::stats::charts::Series;
use crate::model::stats::{Ratio, percent};
use crate::model::wording::{RunResult, SILENCED, Status};
use crate::model::{FailureDetail, Name, Wall};

/// Maximum number of bytes to display of text from other hosts, such as an error message or a
/// certificate's issuer.
pub const TEXT_LEN_MAX: usize = 160;

/// Formats text that narrow screens leave out.
pub fn optional(text: impl ToHtml) -> Html {
    element("span class=\"optional\"", text)
}

/// Formats a list of events, or the message `if_empty` if there are no items.
pub fn list_or_message(items: Html, if_empty: &str) -> Html {
    if items.is_empty() {
        return element("p", if_empty);
    }
    element("ul class=\"events\"", items)
}

/// Formats an HTML list item that shows what an entry is about (`subject`), its time and a short
/// description.
pub fn list_item(class: StateClass, subject: Html, time: Html, text: impl ToHtml) -> Html {
    html!("<li class=\"{}\">{}{}<span>{}</span></li>", class, subject, time, text)
}

/// Formats a link from the status page to the page of a target.
pub fn target_link(view: &View, target: &Name, css_class: &str) -> Html {
    link(css_class, &format!("target/{target}"), view.title_of(target))
}

/// Formats a link from the status page to the page of an agent's site. Only the operator may open
/// that, so others get a placeholder that leads nowhere.
pub fn site_link(view: &View, agent: &Name, css_class: &str, text: impl ToHtml) -> Html {
    if view.operator.is_none() {
        return html!("<a class=\"{}\">{}</a>", css_class, text);
    }
    link(css_class, &format!("site/{agent}"), text)
}

pub fn link(css_class: &str, path: &str, text: impl ToHtml) -> Html {
    if css_class.is_empty() {
        return html!("<a href=\"{}\">{}</a>", path, text);
    }
    html!("<a class=\"{}\" href=\"{}\">{}</a>", css_class, path, text)
}

/// Returns the error with which an outage began, if the audience may see it.
pub fn describe_cause(outage: &Outage) -> Option<String> {
    let text = FailureDetail::without_destination(&outage.cause.as_ref()?.text);
    Some(truncate(&text, TEXT_LEN_MAX).to_string())
}

/// Formats a target's state. Unless the target is up, this includes how long it has been in that
/// state.
fn state_label(view: &View, status: &TargetStatus<'_>) -> Html {
    let label = status.counted_as().label();
    match (status.counted_as(), status.since) {
        _ if status.is_silenced() => html!("<b>{}, {}</b>", label, SILENCED),
        (Status::Up, _) => Html::text(label),
        (Status::Unstable | Status::Maintenance, _) | (_, None) => element("b", label),
        (_, Some(since)) => html!("<b>{} {}</b>", label, format_elapsed(view.now.since(since))),
    }
}

/// Returns the notes on a target's failure and certificate. The error, if there is one, comes first. Others
/// than the operator get only the loss of a lossy target, or the cause that their view has.
pub fn own_notes(view: &View, status: &TargetStatus<'_>) -> Vec<String> {
    let (Some(operator), Some(target)) = (&view.operator, view.find(status.name.as_str())) else {
        let has_reason = status.is_lossy || (status.state == State::Down && status.why.is_some());
        return Vec::from_iter(reason(status).filter(|_| has_reason));
    };

    // The state of a job that is waiting says all that its error does.
    let reason = reason(status).filter(|_| status.status() != Status::Waiting);
    let mut parts = Vec::from_iter(reason.map(|text| truncate(&text, TEXT_LEN_MAX).to_string()));
    if status.state == State::Slow && !status.is_lossy {
        let limit = operator.fleet.rules_of(operator.config(target)).slow;
        parts.extend(limit.map(|it| format!("over {} ms", format_ms(Some(it.as_micros() as u64)))));
    }
    parts.extend(remarks(status, &view.agents, view.now, &view.zone));
    parts
}

/// Describes the outage of a site that keeps a target from being checked, if the audience may know.
pub fn describe_excuse(view: &View, status: &TargetStatus<'_>) -> Option<String> {
    if !status.is_excused || view.operator.is_none() {
        return None;
    }
    describe_missing_agents(status, &view.agents)
}

/// Formats a target's [`own_notes`]. If the target is up, they are a warning, unless they only describe
/// a certificate that causes none.
pub fn notes_html(view: &View, status: &TargetStatus<'_>) -> Html {
    let notes = own_notes(view, status);
    let is_harmless = !has_certificate_warning(status)
        && notes == certificate_remarks(status, view.now, &view.zone);
    let is_warning = class(status) == StateClass::Up && !notes.is_empty() && !is_harmless;
    let notes = Html::text(notes.join(" · "));
    if is_warning { element("b class=\"slow\"", &notes) } else { notes }
}

/// Says since when a target has been losing packets, if it has. The notes of a lossy one name the loss.
pub fn describe_loss_start(view: &View, target: &ListedTarget) -> Html {
    let Some(since) = target.loss_since else { return Html::default() };
    let share =
        view.total_loss(target).and_then(Ratio::short_percent).filter(|_| !target.overall.is_lossy);
    let subject = share.map_or_default(|share| format!("{share} packet loss "));
    html!("{}since about {}", subject, view.format_time(since))
}

/// Describes a heartbeat's last run and when the next one is due. Empty for any other target.
fn describe_runs(view: &View, status: &TargetStatus<'_>) -> Html {
    let Some(row) = status.rows.first() else { return Html::default() };
    let time = |at| view.format_time(at);
    let last =
        row.last_run.map(|run| html!("last run {} {}", time(run.at), RunResult::of(run).as_str()));
    let next = row.next_due.map(|due| {
        html!("{} {}", if due > view.now { "next due" } else { "the next was due" }, time(due))
    });
    Html::join(last.into_iter().chain(next), ", ")
}

/// Describes which agents saw an outage, or returns `None` if none did. `total` is the number of
/// agents that probe the target.
pub fn seen_by(agents: &[impl Display], total: usize) -> Option<String> {
    (!agents.is_empty()).then(|| format!("seen {}", describe_observers(agents, total)))
}

/// Formats an age or a window, unlike the measured length of an outage, in whole seconds, minutes, hours or days. Hours are used up to two days, and
/// are followed by any remaining minutes, as in `26 h 5 min`.
pub fn format_elapsed(duration: Duration) -> String {
    let s = duration.as_secs();
    match s {
        0..60 => format!("{s} s"),
        60..3600 => format!("{} min", s / 60),
        3600..172_800 if (s / 60).is_multiple_of(60) => format!("{} h", s / 3600),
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
    const WEEKDAY_IS_CLEAR_FOR: Duration = Duration::from_hours(5 * 24);

    let time = zone.local(at);
    let date = time.date();
    let text = if date == zone.local(now).date() {
        time.minute()
    } else if now.since(at).max(at.since(now)) < WEEKDAY_IS_CLEAR_FOR {
        format!("{} {}", date.weekday(), time.minute())
    } else {
        format!("{} {}", date.day_and_month(), time.minute())
    };
    html!("<time title=\"{}\">{}</time>", time, text)
}

/// Formats an uptime such as `99.95%`. Empty if there are no results.
pub fn format_uptime(uptime: &Uptime) -> Html {
    match uptime.share().hundredths() {
        None => Html::default(),
        Some(10_000) => html!("<i>100%</i>"),
        Some(part) => html!("{}%", percent(part)),
    }
}

/// Formats the tiles with the uptime of a day, a week and a month. `format` is given a tile's title
/// and its number of days. The first title begins with `label`.
///
/// A tile is left empty if the history, which is `age` long, is so short that it would cover the
/// same period as the previous tile.
pub fn uptime_tiles(label: &str, age: Duration, format: impl Fn(&str, u32) -> Html) -> [Html; 3] {
    let mut previous_window = format_window(0, age);
    [1, 7, 30].map(|days: u32| {
        let window = format_window(u64::from(days), age);
        if window == previous_window {
            return Html::default();
        }
        let title = if days == 1 { format!("{label} {window}") } else { window.clone() };
        previous_window = window;
        format(&title, days)
    })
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

/// The uptime of one target (overall, or as seen by one agent), or of several targets together.
#[derive(Default)]
pub struct UptimeSummary {
    /// When the recorded history begins, or `None` if nothing has been recorded yet.
    pub since: Option<Wall>,
    day: Uptime,
    pub month: Uptime,
    /// Whether this is a sum that leaves out the time off of some targets.
    pub omits_time_off: bool,
}

impl UptimeSummary {
    /// Returns a target's uptime as seen by `agent`, or by all agents if that is `None`.
    pub fn new(view: &View, target: &Name, agent: Option<&Name>) -> UptimeSummary {
        let [day, month] = [1, 30].map(|days| view.uptime(target, agent, days));
        UptimeSummary { since: view.history_start(target), day, month, omits_time_off: false }
    }

    /// Returns the combined uptime of `targets`. Those that may be off count only if no other has results.
    pub fn sum<'n>(view: &View, targets: impl Iterator<Item = &'n Name>) -> UptimeSummary {
        let mut all = UptimeSummary::default();
        let mut required = UptimeSummary::default();
        for target in targets {
            let part = UptimeSummary::new(view, target, None);
            all.add(&part);
            if view.find(target.as_str()).is_some_and(|target| !target.overall.has_alerts_off) {
                required.add(&part);
            }
        }
        if required.month.known_ms == 0 {
            return all;
        }
        let omits_time_off = required.month.down_ms < all.month.down_ms;
        UptimeSummary { since: all.since, omits_time_off, ..required }
    }

    fn add(&mut self, part: &UptimeSummary) {
        self.since = self.since.into_iter().chain(part.since).min();
        self.day.merge(&part.day);
        self.month.merge(&part.month);
        // Drop the lists of outages, which can be long. Only the total downtime is needed.
        self.day.outages.clear();
        self.month.outages.clear();
    }
}

/// The settings shared by all rows of a table.
pub struct Table<'v> {
    pub view: &'v View,
    pub scale: Scale,
    /// The age of the oldest data in any row of the table.
    pub age: Duration,
    /// Whether the rows say when their loss began.
    pub dates_loss: bool,
}

impl<'v> Table<'v> {
    /// Creates a table whose bars are those of `series`, once the history is long enough. `total` is
    /// the combined uptime of all rows, and is only used to find out how far back the history goes.
    pub fn new(view: &'v View, series: Series, total: &UptimeSummary) -> Table<'v> {
        let age = view.now.since(total.since.unwrap_or(view.now));
        Table { view, scale: Scale::new(age, series), age, dates_loss: false }
    }

    /// Returns whether the recorded history is too short for hourly bars.
    pub fn has_short_history(&self) -> bool {
        matches!(self.scale, Scale::Recent(_))
    }

    /// Returns the heading of the bars, which is `usual` unless the history is short.
    pub fn describe_scale(&self, usual: Html) -> Html {
        let Scale::Recent(length) = self.scale else { return usual };
        let total = format_elapsed(length * self.scale.size().1 as u32);
        html!("{}{} per bar", optional(format!("last {total}, ")), format_elapsed(length))
    }

    /// Adds the column headings. `first` is the heading of the name column, and `bars` is the
    /// heading of the uptime bars.
    pub fn add_column_headings(&self, page: &mut Page, first: Html, bars: Html) {
        let window = format_window(30, self.age);
        let (day_heading, month_heading) = if self.has_short_history() {
            (Html::default(), html!("uptime {}", if self.age.is_zero() { "" } else { &window }))
        } else {
            (html!("uptime 24 h"), html!("<span class=\"narrow-only\">uptime </span>{}", window))
        };
        page.html += html!(
            "<div class=\"headings\">{}<span class=\"state\"></span><span class=\"latency\">ms now</span>\
             <span class=\"p50\">p50</span><span class=\"p95\">p95</span>\
             <span class=\"recent-loss\">loss</span>",
            first
        );
        // These change together with the rows as the history grows.
        page.add_live_element("day-heading", "day", "span", &[("span", day_heading)]);
        page.add_live_element("month-heading", "month", "span", &[("span", month_heading)]);
        page.add_live_element(
            "strip-heading",
            "",
            "p",
            &[("span", bars), ("span class=\"now\"", html!("now"))],
        );
        page.html += html!("</div>");
    }

    /// Formats the uptime cells for the last day and the last month. The day's cell stays empty
    /// until about two days of history have been recorded.
    pub fn uptime_cells(&self, summary: &UptimeSummary) -> [Html; 2] {
        let day =
            if self.has_short_history() { Html::default() } else { format_uptime(&summary.day) };
        [day, format_uptime(&summary.month)]
    }

    /// Draws the combined uptime bars of several targets, whose history begins at `since`. Those that
    /// may be off count only if there are no others.
    pub fn combined_strip(&self, targets: &[&ListedTarget], since: Option<Wall>) -> Html {
        let may_be_off = targets.iter().all(|target| target.overall.has_alerts_off);
        let expectation = if may_be_off { Expectation::MayBeOff } else { Expectation::MustBeOn };
        let mut totals = vec![Bar::default(); self.scale.size().1];
        for target in targets.iter().filter(|it| Expectation::of(&it.overall) == expectation) {
            let bars = self.view.bars(self.view.display_name(target), None, self.scale);
            for (total, bar) in totals.iter_mut().zip(bars) {
                total.merge(&bar);
            }
        }
        let now = self.view.now;
        time_strip(&totals, self.scale, since.unwrap_or(now), None, expectation, now)
    }

    /// Draws a target's bars, overall or as `agent` saw it.
    fn strip(&self, status: &TargetStatus<'_>, agent: Option<&Name>, since: Option<Wall>) -> Html {
        let view = self.view;
        if let Some(runs) = view.runs(status) {
            return run_strip(&runs, status.state.is_responding().is_none());
        }
        let bars = view.bars(status.name, agent, self.scale);
        let since = since.unwrap_or(view.now);
        time_strip(&bars, self.scale, since, Some(status), Expectation::of(status), view.now)
    }

    /// Adds a table row for a target. If `agent` is set, the row shows only that agent's
    /// results. `heading` is the content of the first cell, and `detail` the line below the row.
    pub fn add_row(
        &self,
        page: &mut Page,
        id: &str,
        [heading, detail]: [Html; 2],
        status: &TargetStatus<'_>,
        agent: Option<&Name>,
    ) {
        let summary = UptimeSummary::new(self.view, status.name, agent);
        let [day, month] = self.uptime_cells(&summary);
        let latency = current_latency(status).map(|us| Html::text(format_ms(Some(us))));
        // While the target doesn't respond, its latest successes are from before the outage.
        let is_responding = status.state.responds();
        let recent = |us: Option<u64>| if is_responding { format_ms(us) } else { String::new() };
        let loss = match agent {
            _ if !is_responding => None,
            Some(_) => Some(status.loss),
            None => Some(status.own_loss)
                .filter(|it| it.0 > 1 && it.hundredths() >= Some(NOTABLE_SHARE)),
        };
        let loss = loss.and_then(|loss| {
            let share = loss.short_percent()?;
            Some(if is_notable(loss) && !status.ignores_loss {
                Html::text(share)
            } else {
                element("i", share)
            })
        });

        let cells = [
            ("th scope=\"row\" class=\"marker\"", heading),
            ("td class=\"state\"", state_label(self.view, status)),
            ("td class=\"latency\"", latency.unwrap_or_default()),
            ("td class=\"p50\"", Html::text(recent(status.latest.p50_us))),
            ("td class=\"p95\"", Html::text(recent(status.latest.p95_us))),
            ("td class=\"recent-loss\"", loss.unwrap_or_default()),
            ("td class=\"day\"", day),
            ("td class=\"month\"", month),
            ("td class=\"strip\"", self.strip(status, agent, summary.since)),
            ("td class=\"notes\"", detail),
        ];
        let mark = if status.is_silenced() { " silenced" } else { "" };
        page.add_live_element(id, &format!("{}{mark}", class(status)), "tr", &cells);
    }

    /// Formats the line below a target's row on the status page: the reason for a failure, a
    /// heartbeat's runs, the `loss_start`, and the address.
    pub fn detail_line(&self, status: &TargetStatus<'_>, loss_start: Html) -> Html {
        let mut parts =
            vec![notes_html(self.view, status), loss_start, describe_runs(self.view, status)];
        if shows_address_below(status) {
            let target = self.view.find(status.name.as_str());
            parts.extend(target.and_then(|target| self.view.address(target)).map(Html::text));
        }
        let text = Html::join(parts, " · ");
        if text.is_empty() { text } else { element("span", text) }
    }
}

/// Returns the opening tags of a table, with the header row that screen readers use. Its uptime
/// columns take their names from the visible headings.
pub fn table_head() -> Html {
    html!(
        "<table class=\"targets\"><thead class=\"screen-reader\"><tr>\
         <th>Name<th>State<th>Latency now, ms<th class=\"p50\">p50<th class=\"p95\">p95\
         <th>Recent loss<th class=\"day\" aria-labelledby=\"day-heading\">uptime 24 h\
         <th aria-labelledby=\"month-heading\">uptime<th>Latest</thead><tbody>"
    )
}

/// Returns whether a target's address stands below its row, because its state takes that place.
pub fn shows_address_below(status: &TargetStatus<'_>) -> bool {
    matches!(class(status), StateClass::Down | StateClass::Slow)
        && !status.address.kind.is_heartbeat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::units::parse_utc;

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
            ("2026-11-21T00:00Z", "5 Dec 23:02 JST"),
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
    fn an_uptime_is_cut_and_never_rounded_up() {
        let shown = [(100, 0), (100_000, 1), (0, 0)].map(|(known_ms, down_ms)| {
            format_uptime(&Uptime { known_ms, down_ms, ..Uptime::default() }).into_string()
        });
        assert_eq!(shown, ["<i>100%</i>", "99.99%", ""]);
    }
}
