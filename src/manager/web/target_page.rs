//! The detail page of a target: its uptime, its latency from each agent, and its outages.

use std::time::Duration;

use super::components::{
    Figures, HEAD, TEXT_LEN_MAX, Table, item, lasting, lasting_min, list, ms, seen_by, time,
    uptime, why, window,
};
use super::outages::recent;
use super::page::{Page, element};
use super::query::Query;
use super::status_page::{HOUR, stands_out};
use super::{Result, View, Web, not_found};
use crate::base::text::{cut, html};
use crate::base::units::{duration_text, http_date};
use crate::manager::board::{Overall, RowStatus, State, TargetStatus};
use crate::manager::display::locations::{Class, class, reason};
use crate::manager::evaluate::certificate::about;
use crate::manager::history::window::Outage;
use crate::model::config::FleetTarget;
use crate::model::stats::charts::{Probes, Series};
use crate::model::stats::{Latest, percent};
use crate::model::{Name, Trust, Wall};

const LINES_MAX: usize = 6;
/// The chart's height in SVG units, which equal pixels.
const HEIGHT: u64 = 180;
/// Minimum vertical distance between two labels, in pixels.
const LABEL: u64 = 14;
const OUTAGES_MAX: usize = 20;

pub fn target(web: &Web, view: &View, query: &Query, name: &str) -> Result<Page> {
    let (rows, target) = web.target(view, name)?;
    let status = TargetStatus::of(rows.iter()).ok_or_else(not_found)?;
    let mut outages = recent(view, Some(status.name)).unwrap_or_default();
    if let Some(latest) = outages.first_mut().filter(|_| status.state != State::Down) {
        // The list of outages can lag behind the state, so close an outage that has just ended.
        latest.until = latest.until.or(status.since).or(Some(view.now));
    }
    let mut page = Page::default();
    verdict(&mut page, view, &status, target);
    let figures = Figures::new(view, status.name, None);
    let since = figures.since.unwrap_or(view.now);
    let age = view.now.since(since);
    let numbers = numbers(view, &status, age).map(|number| ("li", number));
    page.line("n", "card n", "ul", &numbers);
    let reach = |of: Series| Duration::from_millis(of.size().0 * of.size().1 as u64);
    // Offer ranges only up to the shortest one that covers the whole history.
    let known = Series::CHARTS.iter().position(|of| reach(*of) >= age);
    let ranges = &Series::CHARTS[..=known.unwrap_or(Series::CHARTS.len() - 1)];
    let is_news = |since| stands_out(&status) && view.now.since(since) < HOUR;
    // Default to the last hour if the history is short or a problem is recent, since it has more
    // detail.
    let is_short = age < 4 * HOUR || status.since.is_some_and(is_news);
    let default_range = if is_short { Series::LastHour } else { Series::LastDay };
    let range = query.range.unwrap_or(default_range);
    let link = |of: &Series| {
        let current = if *of == range { " aria-current=\"page\"" } else { "" };
        format!("<a href=\"?range={of}\"{current}>{of}</a>")
    };
    let links: String = ranges.iter().filter(|_| ranges.len() > 1).map(link).collect();
    let caption = format!("<h2>Latency</h2><nav aria-label=\"Range\">{links}</nav>");
    let chart = chart(view, &status, range, since, &outages);
    page.line("c", "card", "figure", &[("figcaption", caption), ("div", chart)]);
    if !view.is_public() {
        agents(&mut page, view, &status, &figures);
    }
    let outages = outages.iter().take(OUTAGES_MAX).map(|o| outage(view, &status, o)).collect();
    let none = figures.since.map(|_| format!("None in {}.", window(30, age)));
    let none = none.unwrap_or_else(|| "None is known yet.".to_string());
    let outages = list("inc w", outages, &none);
    page.line("o", "q", "section", &[("h2", "Outages".to_string()), ("section", outages)]);
    page.html +=
        &format!("<section class=\"q\"><dl>{}</dl></section>", facts(view, &status, target));
    if !view.is_public() && web.access.takes_changes() {
        page.html += &format!(include_str!("silence.html"), target = status.name);
    }
    Ok(page)
}

fn verdict(page: &mut Page, view: &View, status: &TargetStatus<'_>, target: &FleetTarget) {
    let state = match status.state {
        State::Up if status.flapping => "flapping",
        State::Stale => "not measured now",
        state => state.as_str(),
    };
    let address = (!view.is_public()).then(|| html(&status.address.to_string()));
    let places = target.group.iter().chain(&target.tags).map(Name::to_string);
    let about: Vec<String> = address.into_iter().chain(places).collect();
    let since = status.since.map(|since| format!("For {}", lasting_min(view.now.since(since))));
    let more = since.into_iter().chain([why(view, status)]).filter(|part| !part.is_empty());
    let between = if status.state == State::Up { " · " } else { ": " };
    let more = element("p", &more.collect::<Vec<String>>().join(between));
    let heading = format!("{} is {state}", status.name);
    page.verdict(class(status), &heading, ("p", about.join(" · ")), more);
}

/// Formats the uptime for a day, a week and a month, and the current latency. Each uptime is
/// annotated with the downtime or the share of failed probes. A window is omitted if it covers no
/// more history than the previous one.
fn numbers(view: &View, status: &TargetStatus<'_>, age: Duration) -> [String; 5] {
    let sums = view.trends.sums();
    let name = view.own_name(status.name);
    let number = |title: &str, value: &str, note: &str| {
        let value = if value.is_empty() { "–" } else { value };
        format!("<small>{title}</small><strong>{value}</strong><small>{note}</small>")
    };
    let of = |title: &str, days: u32, before: u32| {
        let [known, part] = [days, before].map(|days| window(days.into(), age));
        if known == part {
            return String::new();
        }
        let of = sums.past.uptime_of(name, None, days, view.now);
        let by = if days == 1 { Series::Hours } else { Series::Days };
        let latest = sums.past.probes(name, None, by, view.now).into_iter().rev();
        let mut all = Probes::default();
        latest.take(if days == 1 { 24 } else { days as usize }).for_each(|bar| all.add(bar));
        let note = match (of.down_ms, all.answered().missing()) {
            (0, None | Some(0)) => String::new(),
            (0, Some(failed)) => format!("{}% failed", percent(failed)),
            (ms, _) => format!("{} down", lasting(Duration::from_millis(ms))),
        };
        number(&format!("{title}{known}"), &uptime(&of), &note)
    };
    let latency = |title, us: Option<u64>, note: &str| {
        number(title, &us.map(|_| format!("{} ms", ms(us))).unwrap_or_default(), note)
    };
    let loss = status.loss.brief().filter(|_| status.loss.0 > 0);
    let loss = loss.map(|part| format!("{part} packet loss")).unwrap_or_default();
    [
        of("Uptime ", 1, 0),
        of("", 7, 1),
        of("", 30, 7),
        latency("p50 lately", status.latest.p50_us, ""),
        latency("p95 lately", status.latest.p95_us, &loss),
    ]
}

/// Draws the median latency, with one line per agent. One horizontal unit is one time bucket.
fn chart(
    view: &View,
    status: &TargetStatus<'_>,
    range: Series,
    since: Wall,
    outages: &[Outage],
) -> String {
    let agents = &status.rows[..status.rows.len().min(LINES_MAX)];
    let ((bar_ms, count), begins) = (range.size(), range.begins(view.now));
    // Trim the chart to the available data, but keep it at least one unit wide.
    let before = (since.since(begins).as_millis() as u64 / bar_ms).min(count as u64 - 2);
    let (from, width) =
        (begins.after(Duration::from_millis(before * bar_ms)), count as u64 - 1 - before);
    let line = |row: &&RowStatus| {
        let name = view.own_name(status.name);
        let sums = view.trends.sums();
        let known = sums.past.rows_of(name, &row.agent);
        let all = known.map(|row| row.counts.latencies(range, view.now));
        let most = |a: Vec<u64>, b| a.into_iter().zip(b).map(|(a, b)| a.max(b)).collect();
        let mut bars: Vec<u64> = all.reduce(most).unwrap_or_default();
        // Draw only completed buckets, so that the chart changes at most once per bucket.
        bars.pop();
        bars.drain(..bars.len().min(before as usize));
        bars
    };
    let lines: Vec<Vec<u64>> = agents.iter().map(line).collect();
    let until = Wall(from.0 + width * bar_ms);
    // Each point lies in the middle of its bucket.
    let x = |at: Wall| (at.clamp(from, until).0 - from.0) as f64 / bar_ms as f64 - 0.5;
    let most = lines.iter().flatten().copied().max().unwrap_or_default();
    let unit = grid_step(most);
    // There is no scale if no probe has succeeded.
    let scale = |thirds: u64, unit_name| match most {
        0 => String::new(),
        _ => format!("{}{unit_name}", (thirds * unit) as f64 / 1e3),
    };
    let y = |us: u64| HEIGHT - us * HEIGHT / (3 * unit);
    let band = |outage: &Outage| {
        let left = x(outage.from);
        let right = x(outage.until.unwrap_or(until));
        // Make the band at least two pixels wide, or one on a phone.
        let wide = (right - left).max(width as f64 / 600.0);
        let is_seen = right > -0.5 && left < width as f64 - 0.5;
        is_seen.then(|| format!("<rect x=\"{left:.2}\" width=\"{wide:.2}\" height=\"{HEIGHT}\"/>"))
    };
    // If the interval is longer than a bucket, empty buckets between probes aren't gaps.
    let rest = status.rows.iter().map(|row| row.interval.as_millis() as u64 / bar_ms).max();
    let path = |(no, line): (usize, &Vec<u64>)| {
        let path = path(line, rest.unwrap_or_default() as usize, y);
        format!("<path class=\"a{}\" d=\"{path}\"/>", no % 3)
    };
    let names = if view.is_public() { String::new() } else { line_labels(agents, &lines, y) };
    format!(
        include_str!("chart.svg"),
        range = range,
        width = width,
        height = HEIGHT,
        bands = outages.iter().filter_map(band).collect::<String>(),
        lines = lines.iter().enumerate().map(path).collect::<String>(),
        low = scale(1, ""),
        middle = scale(2, ""),
        high = scale(3, " ms"),
        labels = time_labels(from, until) + &names,
    )
}

/// Builds an SVG path, with a gap wherever more than `rest` consecutive buckets have no latency.
fn path(line: &[u64], rest: usize, y: impl Fn(u64) -> u64) -> String {
    let mut last = None;
    let point = |(at, us): (usize, &u64)| {
        let continues = last.replace(at).is_some_and(|last| at - last <= rest + 1);
        format!("{}{at} {}", if continues { 'L' } else { 'M' }, y(*us))
    };
    line.iter().enumerate().filter(|(_, us)| **us > 0).map(point).collect()
}

/// Labels the end of each line with the agent's name and latency.
fn line_labels(agents: &[&RowStatus], lines: &[Vec<u64>], y: impl Fn(u64) -> u64) -> String {
    let mut labels: Vec<(u64, usize, String)> = Vec::new();
    for (no, (row, line)) in agents.iter().zip(lines).enumerate() {
        let known = line.iter().rev().find(|us| **us > 0);
        let what = match row.state {
            State::Up | State::Slow => ms(known.copied().or(row.us)),
            State::Down | State::Unreachable => "down".to_string(),
            State::Stale | State::Unknown => "no data".to_string(),
        };
        let at = known.map_or(HEIGHT / 2, |us| y(*us)) + 4;
        labels.push((at, no, format!("{} {what}", cut(row.agent.as_str(), 12))));
    }
    labels.sort();
    let mut free = 0;
    let place = |(at, no, text): &(u64, usize, String)| {
        let y = free.max(*at);
        free = y + LABEL;
        format!("<text class=\"a{}\" x=\"100%\" dx=\"8\" y=\"{y}\">{text}</text>", no % 3)
    };
    labels.iter().map(place).collect()
}

/// Draws at most seven labels on the time axis, at round times.
fn time_labels(from: Wall, until: Wall) -> String {
    const MIN: u64 = 60_000;
    // Each step is an interval, the slice of the HTTP date to show, and the script's format index.
    let steps = [1, 2, 5, 10, 30, 60, 240].map(|every| (every * MIN, 17..22, 0));
    let mut steps = steps.into_iter().chain([(1440 * MIN, 0..3, 1)]);
    let step = steps.find(|(every, ..)| until.0 - from.0 < 7 * every);
    let (every, part, form) = step.unwrap_or((7200 * MIN, 5..11, 2));
    let label = |(no, number): (usize, u64)| {
        let at = Wall(number * every);
        let x = (at.0 - from.0) as f64 * 100.0 / (until.0 - from.0) as f64;
        let odd = if no % 2 == 1 { " class=\"o\"" } else { "" };
        format!(
            "<text{odd} x=\"{x:.1}%\" y=\"204\" text-anchor=\"middle\" data-s=\"{}\" data-f=\"{form}\">{}</text>",
            at.0 / 1000,
            &http_date(at)[part.clone()]
        )
    };
    // A label any further left would be clipped.
    let first = from.0 + (until.0 - from.0) / 50;
    (first.div_ceil(every)..=until.0 / every).enumerate().map(label).collect()
}

/// Returns the grid spacing in microseconds: the smallest of 10, 20, 50, 100 and so on for which
/// three steps cover `us_max`.
fn grid_step(us_max: u64) -> u64 {
    let tens = (1..).map(|power| 10u64.pow(power));
    let mut units = tens.flat_map(|ten| [ten, 2 * ten, 5 * ten]);
    units.find(|unit| 3 * unit >= us_max).expect("there is always a larger one")
}

/// Adds a table with each agent's view of the target.
fn agents(page: &mut Page, view: &View, status: &TargetStatus<'_>, all: &Figures) {
    let table = Table::new(view, Series::Hours, all);
    page.html += &table.labels("<h2>Seen from</h2>", "<i>90 </i>hours");
    page.html += "<div class=\"card\">";
    page.html += HEAD;
    for (no, row) in status.rows.iter().enumerate() {
        let (state, since, flapping) = (row.state, row.since, row.flapping);
        let alone = TargetStatus {
            overall: Overall { state, since, flapping, ..status.overall },
            last_us: row.us,
            why: row.why,
            text: &row.text,
            latest: Latest::of(&row.recent),
            loss: row.loss,
            rows: Vec::new(),
            ..status.clone()
        };
        table.row(page, &format!("a-{no}"), row.agent.to_string(), &alone, Some(row));
    }
    page.html += "</table></div>";
}

fn outage(view: &View, status: &TargetStatus<'_>, outage: &Outage) -> String {
    let open = outage.until.is_none().then(|| "still down".to_string());
    let cause = outage.cause.as_ref().map(|cause| reason(cause.why).to_string());
    let notes = [open, cause, seen_by(&outage.agents, status.rows.len())];
    let notes: Vec<String> = notes.into_iter().flatten().collect();
    let from = element("a class=\"i\"", &time(outage.from));
    let lasts = lasting(outage.until.unwrap_or(view.now).since(outage.from));
    item(Class::Down, &from, &element("time", &lasts), &html(&notes.join(", ")))
}

/// Formats the target's certificate, probe settings and public name.
fn facts(view: &View, status: &TargetStatus<'_>, target: &FleetTarget) -> String {
    let certificate = status.certificate.filter(|_| !view.is_public()).map(|certificate| {
        let issuer = html(cut(&certificate.issuer, TEXT_LEN_MAX));
        let about = about(certificate, view.now);
        let trust = certificate.trust.map_or("not verified", Trust::about);
        format!("<dt>Certificate</dt><dd>{about}; issued by {issuer}; {trust}</dd>")
    });
    let terms = view.names.fleet.resolved(target);
    let interval = duration_text(terms.interval);
    let timeout = duration_text(terms.timeout);
    let probe = format!("<dt>Probe</dt><dd>every {interval}, {timeout} to answer</dd>");
    let public = view.names.shown.get(status.name).filter(|public| *public != status.name);
    let public = public.map(|public| format!("<dt>Public name</dt><dd>{public}</dd>"));
    certificate.unwrap_or_default() + &probe + &public.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chart_line_has_holes_where_nothing_answered() {
        let bars = [10, 30, 0, 0, 20];
        assert_eq!(path(&bars, 0, |us| us), "M0 10L1 30M4 20");
        assert_eq!(path(&bars, 2, |us| us), "M0 10L1 30L4 20");
        assert_eq!(
            [0, 90, 3000, 3001, 6001, 90_000].map(grid_step),
            [10, 50, 1000, 2000, 5000, 50_000]
        );
    }
}
