//! The JSON API and the embeddable badges.
//!
//! The API returns the same documents as `status --json` and `report --json`, plus outages and
//! target details. Silences are the only thing that it can change, and that requires the token.

use std::time::Duration;

use super::public_names::DisplayNames;
use super::{Result, View, Web, bad_request, history_unread, not_found};
use crate::base::html::html;
use crate::base::json::{self, Kind, Object, Value, document};
use crate::base::time_zone::Zone;
use crate::base::units::format_latency;
use crate::manager::board::{State, TargetStatus};
use crate::manager::view::json::{self as status_json, write_target};
use crate::model::alert::Subject;
use crate::model::wording::NOT_MEASURED;
use crate::net::http::access::is_from_own_page;
use crate::sys::threads::lock;

use crate::fleet::Selection;
use crate::manager::history::trends::WINDOWS;
use crate::manager::silences::{
    Cause, DURATION_MAX, NewSilence, SilenceRequest, all_up, parse_duration, parse_note,
};
use crate::model::maintenance::{AGENT, GROUP, Pattern, Span};
use crate::model::stats::charts::{Probes, Series};
use crate::model::stats::percent;
use crate::model::{Name, Wall};
use crate::net::http::reply::{JSON, Reply, SVG};
use crate::net::http::request::{Method, Request, method_not_allowed};

/// How far ahead a silence may start. A later time is most likely in the wrong unit.
const SILENCE_AHEAD_MAX: Duration = Duration::from_hours(3660 * 24);
/// The width of one character in a badge, in pixels.
const CHAR_WIDTH: usize = 7;
/// The margin on each side of a badge's text, in pixels.
const MARGIN: usize = 6;

/// Handles `/readyz`, which succeeds once the fleet is loaded and the history has been read.
pub fn ready(web: &Web) -> Reply {
    match (web.core.fleet_path().is_some(), web.trends.lock_data().is_complete) {
        (false, _) => Reply::text(503, "no fleet file is loaded"),
        (true, false) => history_unread(),
        (true, true) => Reply::text(200, "ok"),
    }
}

/// Handles `/api/v1/status`.
pub fn status(web: &Web, view: &View) -> Reply {
    let _guard = lock(&web.copying);
    let snapshot = web.full_snapshot(view);
    let receivers = web.core.receivers.all();
    Reply::new(JSON, status_json::status(&snapshot, &receivers, &web.core.exports.rows()))
}

/// Handles `/api/v1/targets/NAME`: a target's status, group, tags, uptimes and probe counts.
pub fn target(web: &Web, view: &View, request: &Request) -> Result {
    let (shown, target) =
        view.find_with_rows(request.path.trim_start_matches("/api/v1/targets/"))?;
    let name = &shown.first().ok_or_else(not_found)?.target;
    let rows = web.core.board().measured_rows_of(name, view.now);
    let status = TargetStatus::from_rows(&rows).ok_or_else(not_found)?;
    let trend_data = web.trends.lock_data();
    let past = &trend_data.past;
    let everything = Selection::default();
    let text = document(|o| {
        write_target(o, &status);
        o.field("group", &view.group(target).cloned())
            .field("tags", &view.tags(target).to_vec())
            .field("complete", &trend_data.is_complete);
        o.objects("uptimes", WINDOWS, |o, (window, days)| {
            let uptime = past.uptime_of(status.name, None, days, view.now, &everything);
            o.field("window", &window.to_string())
                .f64("uptime", uptime.share().fraction())
                .u64("known_ms", uptime.known_ms)
                .u64("down_ms", uptime.down_ms);
        });

        let (hour_ms, _) = Series::Hours.size();
        let hour_starts = (Series::Hours.begins(view.now).0..).step_by(hour_ms as usize);
        let probes = past.probes(status.name, None, Series::Hours, view.now, &everything);
        let hours = hour_starts.zip(probes);
        o.objects("hours", hours.filter(|(_, counts)| counts.probes > 0), |o, (start, counts)| {
            write_probe_counts(o, start, counts);
        });

        let (day_ms, _) = Series::Days.size();
        o.objects("days", past.days(status.name, view.now, &everything), |o, (day, counts)| {
            write_probe_counts(o, day * day_ms, counts);
        });
    });
    Ok(Reply::new(JSON, text))
}

fn write_probe_counts(o: &mut Object<'_>, start_ms: u64, Probes { probes, lost }: Probes) {
    o.u64("at", start_ms).u64("probes", probes.into()).u64("ok", (probes - lost).into());
}

pub fn list_silences(web: &Web) -> Reply {
    Reply::new(JSON, document(|o| _ = o.field("muted", &web.core.mute_periods(web.core.now()))))
}

/// Creates or lifts a silence, and returns the updated list.
///
/// The body of a `POST` is `{"target":"web","for":"8h"}` or `{"target":"web","until_up":true}`,
/// optionally with `from` and `note`.
pub fn handle_write(web: &Web, request: &Request) -> Result {
    if request.path != "/api/v1/silences" {
        return Err(method_not_allowed());
    }
    web.access.authorize_write(request)?;
    // This refuses the manager's token if a group has it too.
    web.group_of(request)?;

    let origin = request.from.map_or_default(|from| format!("by HTTP from {from}"));
    let outcome = if request.method == Method::Post {
        create_silence(web, request, origin)
    } else {
        lift_silence(web, request, &origin)
    };
    outcome.map_err(Reply::with_cause_in_body)?;
    Ok(list_silences(web))
}

/// Creates a silence. `origin` describes the client, and is the note unless the request has one.
/// Fails with status 409 if the silence is to start now and last until the target is up, but the
/// target is up already.
fn create_silence(web: &Web, request: &Request, origin: String) -> Result<()> {
    let body = json::parse(&request.body).map_err(invalid_body)?;
    let name: String = body.field("target").map_err(invalid_body)?;
    let target = silenced_pattern(&web.names(None), &name)?;
    let until_up = body.field::<Option<bool>>("until_up").map_err(invalid_body)? == Some(true);
    let duration = if until_up && body.get("for").is_none() {
        DURATION_MAX
    } else {
        let text: String = body.field("for").map_err(invalid_body)?;
        parse_duration(&text).map_err(|expected| bad_request("for", &expected))?
    };

    let now = web.core.now();
    let from = requested_start(&body, now).map_err(|expected| bad_request("from", &expected))?;
    let until = from.unwrap_or(now).after(duration);
    if until <= now {
        return Err(bad_request("from", "the silence would be over already"));
    }
    let note = body.field::<Option<String>>("note").map_err(invalid_body)?.unwrap_or_default();
    let note = parse_note(&note).map_err(|expected| bad_request("note", &expected))?;
    let (note, log_suffix) =
        if note.is_empty() { (origin, String::new()) } else { (note, format!(" ({origin})")) };

    let targets = vec![target.clone()];
    // The pages name a group or an agent only in the button that silences a site and its devices.
    let whole_sites = if is_from_own_page(request) { targets.clone() } else { Vec::new() };
    let new = NewSilence { targets, whole_sites, from, until, until_up, note, zone: None };
    match web.core.mute(&SilenceRequest::Silence(new), &log_suffix) {
        Ok(_) => Ok(()),
        Err(error) if until_up && from.is_none() && is_up(web, &target) => {
            Err(Reply::text(409, &error.to_string()))
        }
        Err(error) => Err(error.into()),
    }
}

/// Parses the `from` of a silence: Unix milliseconds, or a time as in the API's queries.
fn requested_start(body: &Value<'_>, now: Wall) -> Result<Option<Wall>, String> {
    let Some(value) = body.get("from").filter(|value| !matches!(value.kind(), Kind::Null)) else {
        return Ok(None);
    };
    let text = value.str();
    let unix_ms = value.u64().or_else(|| text.as_ref()?.parse().ok());
    let from = match (unix_ms, text) {
        (Some(ms), _) => Wall(ms),
        (None, Some(text)) => Zone::default().parse_time(&text, now)?,
        (None, None) => return Err("expected Unix milliseconds, or a time as a string".to_string()),
    };
    if from.since(now) > SILENCE_AHEAD_MAX {
        return Err("expected a time within the next ten years".to_string());
    }
    Ok(Some(from))
}

/// Lifts the silence that names exactly this target. Silences that match it through a pattern are
/// not affected.
fn lift_silence(web: &Web, request: &Request, origin: &str) -> Result<()> {
    let target = silenced_pattern(&web.names(None), request.query("target").unwrap_or_default())?;
    let has_own_silence = web.core.mute_periods(web.core.now()).iter().any(|muting| {
        muting.cause == Cause::Silence && muting.targets[0].as_str() == target.as_str()
    });
    if !has_own_silence {
        return Err(Reply::text(404, &format!("{target} has no silence of its own")));
    }
    let targets = vec![target];
    web.core.mute(&SilenceRequest::Unsilence(Some(targets)), &format!(" {origin}"))?;
    Ok(())
}

/// Renders a target's badge: `web.svg`, `web/uptime.svg` or `web/latency.svg`.
pub fn badge(view: &View, request: &Request) -> Result {
    let path = request.path.strip_circumfix("/badge/", ".svg");
    let path = path.ok_or_else(not_found)?;
    let (name, kind) = path.split_once('/').unwrap_or((path, "state"));
    // On public pages, a target that is named after its address is shown under a pseudonym. Accept
    // its real name too, so that embedded badges keep working. This leaks nothing, because a client
    // that sends the real name already knows the address.
    let (rows, _) = view.find_with_rows(view.public_name(name).map_or(name, Name::as_str))?;
    let status = TargetStatus::from_rows(&rows).ok_or_else(not_found)?;

    let svg = match kind {
        "state" if status.state.is_unmeasured() => {
            render_badge(name, status.status().as_str(), status.state)
        }
        "state" => render_badge(name, status.state.as_str(), status.state),
        "latency" => latency_badge(name, &status),
        "uptime" => uptime_badge(view, name, status.name),
        _ => return Err(not_found()),
    };
    let reply = Reply::new(SVG, svg);
    // Allow other websites to embed the badge only if the target is public. An embedding page can
    // read the image's dimensions, which would leak information about a private target.
    if view.public_name(status.name.as_str()).is_none() {
        return Ok(reply);
    }
    Ok(reply.with_header("Cross-Origin-Resource-Policy", "cross-origin"))
}

fn latency_badge(name: &str, status: &TargetStatus<'_>) -> String {
    let label = format!("{name} latency");
    match status.latest.p50_us {
        // The latest successes are from before the outage.
        Some(_) if !status.state.responds() => {
            render_badge(&label, status.status().as_str(), status.state)
        }
        Some(us) => render_badge(&label, &format_latency(us), status.state),
        None => render_badge(&label, NOT_MEASURED, State::Unknown),
    }
}

/// Renders a badge with the 30-day uptime of `target`. The label shows `name`, which is how the
/// client's request referred to the target.
fn uptime_badge(view: &View, name: &str, target: &Name) -> String {
    let label = format!("{name} 30d");
    let uptime = view.uptime(target, None, 30);
    let Some(hundredths) = uptime.share().hundredths() else {
        return render_badge(&label, NOT_MEASURED, State::Unknown);
    };
    // The unit is hundredths of a percent, so the thresholds are 99.9% and 99%.
    let state = match hundredths {
        9_990.. => State::Up,
        9_900.. => State::Slow,
        _ => State::Down,
    };
    render_badge(&label, &format!("{} %", percent(hundredths)), state)
}

/// Draws a badge with `label` on the left, and `text` on the colour of `state` on the right.
fn render_badge(label: &str, text: &str, state: State) -> String {
    let [left, right] = [label, text].map(|text| text.chars().count() * CHAR_WIDTH + 2 * MARGIN);
    html!(
        include_str!("badge.svg"),
        whole = left + right,
        left = left,
        edge = right - 3,
        label_at = left / 2,
        text_at = left + right / 2,
        label = label,
        text = text,
        // White text has a contrast ratio of at least 4.5 on each of these colours.
        colour = match state {
            State::Up => "#1a7f37",
            State::Slow => "#8a5a00",
            State::Down => "#c4271c",
            State::Unreachable => "#9a3412",
            State::Stale | State::Unknown => "#57606a",
        }
    )
    .into_string()
}

/// Parses the period from a query such as `?since=7d&until=2026-12-01T22:00Z`. Local times are
/// interpreted in `zone`. By default, the period ends now and lasts for `default_length`.
pub fn requested_window(
    view: &View,
    request: &Request,
    default_length: Duration,
    zone: &Zone,
) -> Result<Span> {
    parse_window(["since", "until"].map(|name| request.query(name)), default_length, view.now, zone)
}

/// Like [`requested_window`], for the values of the two parameters. Each is an absolute time or an age.
pub fn parse_window(
    [since, until]: [Option<&str>; 2],
    default_length: Duration,
    now: Wall,
    zone: &Zone,
) -> Result<Span> {
    let parse = |name, text: Option<&str>| {
        let time = text.map(|text| zone.parse_time(text, now));
        time.transpose().map_err(|expected| bad_request(name, &expected))
    };
    let until = parse("until", until)?.unwrap_or(now).min(now);
    let from = parse("since", since)?.unwrap_or(until.before(default_length));
    if from >= until {
        return Err(bad_request("since", "expected a time before until"));
    }
    Ok(Span { from, until })
}

/// Parses what a silence is for: a target's name or pseudonym, `group:NAME` or `agent:NAME`.
fn silenced_pattern(names: &DisplayNames, text: &str) -> Result<Pattern> {
    let text = names.resolve_pseudonym(text);
    let pattern = if let Some(agent) = text.strip_prefix(AGENT) {
        agent.parse::<Name>().map(Pattern::of_site)
    } else if let Some(group) = text.strip_prefix(GROUP) {
        group.parse().map(|group| Pattern::of_group(&group))
    } else {
        text.parse().map(|target| Pattern::of_target(&target))
    };
    let expected = "expected the name of a target, group:NAME or agent:NAME";
    let pattern = pattern.map_err(|_| bad_request("target", expected))?;
    if !names.fleet.matches_any(&pattern) {
        return Err(Reply::text(404, &names.fleet.no_match_message(text)));
    }
    Ok(pattern)
}

/// Returns whether the site or all the targets that `pattern` selects are up.
fn is_up(web: &Web, pattern: &Pattern) -> bool {
    let fleet = web.core.fleet();
    let board = web.core.board();
    match pattern.site() {
        Some(agent) => board.is_failing(&Subject::Agent(agent)) == Some(false),
        None => all_up(pattern, &fleet, |name| board.is_up(name)),
    }
}

fn invalid_body(error: impl ToString) -> Reply {
    bad_request("body", &error.to_string())
}
