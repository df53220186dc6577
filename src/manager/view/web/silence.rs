//! The controls that set and lift silences, and the text that says when a silence ends.

use super::View;
use super::page::Page;
use crate::base::html::{Html, element, html};
use crate::manager::board::{State, TargetStatus};
use crate::manager::silences::{Cause, MutePeriod};
use crate::model::Wall;
use crate::model::maintenance::{Pattern, any_matches};

/// Adds the buttons that set a silence, or tells the operator how to get them.
pub fn add_buttons(
    page: &mut Page,
    view: &View,
    heading: &str,
    pattern: &Pattern,
    has_until_up: bool,
) {
    if !can_silence(view) {
        if view.operator.is_some() {
            page.html += html!(
                "<section class=\"section silence\"><small>For buttons that silence alerts, start the manager with <code>--http-token-file</code>.</small></section>"
            );
        }
        return;
    }
    let until_up = has_until_up.then(|| element("button data-for=\"up\"", "until up"));
    page.html += html!(
        include_str!("silence.html"),
        target = pattern,
        heading = heading,
        until_up = until_up.unwrap_or_default()
    );
}

/// Adds a line for each current or upcoming silence of one of the `own` patterns, with a button
/// that lifts it. A `wider` silence is only named, because lifting it would affect others too.
pub fn add_current(page: &mut Page, view: &View, own: &[Pattern], wider: Option<&MutePeriod>) {
    let mut lines = Html::default();
    for silence in silences(view).iter().filter(|silence| own.contains(&silence.targets[0])) {
        let mut line = element("span", html!("Silenced {}", describe_period(view, silence)));
        if can_silence(view) {
            line +=
                html!("<button data-target=\"{}\" data-for=\"\">lift</button>", silence.targets[0]);
        }
        lines += element("p", line);
    }
    if let Some(silence) = wider.filter(|silence| !own.contains(&silence.targets[0])) {
        let period = describe_period(view, silence);
        lines += html!("<p><span>Silenced with {} {}</span></p>", silence.targets[0], period);
    }
    page.add_live_element("silences", "section", "section", &[("div", lines)]);
}

/// Returns the silence that mutes a target for longest now, under whatever pattern.
pub fn covering<'v>(view: &'v View, status: &TargetStatus<'_>) -> Option<&'v MutePeriod> {
    if !status.is_silenced() {
        return None;
    }
    let target = (status.name, view.group(view.find(status.name.as_str())?));
    let active = silences(view).iter().filter(|silence| silence.from <= view.now);
    active.filter(|silence| any_matches(&silence.targets, target)).max_by_key(|it| it.until)
}

/// Formats what follows the notes in a target's row: a link that silences it while it is down, or
/// the end of its own silence with a link that lifts it.
pub fn row_action(view: &View, status: &TargetStatus<'_>) -> Html {
    let action = match status.muted {
        None if status.state == State::Down => {
            row_link(view, status, "up", "Silence until it is up")
        }
        Some(Cause::Silence | Cause::AlertsOff) => {
            let mut active = silences(view).iter().filter(|silence| silence.from <= view.now);
            let own = active.find(|silence| silence.targets[0].as_str() == status.name.as_str());
            let Some(silence) = own else { return Html::default() };
            let period = html!("Silenced {}", describe_period(view, silence));
            Html::join([period, row_link(view, status, "", "Lift the silence")], " · ")
        }
        _ => Html::default(),
    };
    if action.is_empty() { action } else { element("span class=\"row-action\"", action) }
}

/// Formats a link that the script turns into a request, followed by the space for its outcome.
fn row_link(view: &View, status: &TargetStatus<'_>, duration: &str, label: &str) -> Html {
    if !can_silence(view) {
        return Html::default();
    }
    let data = html!("data-target=\"{}\" data-for=\"{}\"", status.name, duration);
    html!(
        "<a href=\"target/{}#s\" {}>{}</a> <small role=\"status\"></small>",
        status.name,
        data,
        label
    )
}

/// Formats a period such as `until 14:00 CET`, with its start if that is still to come.
fn describe_period(view: &View, silence: &MutePeriod) -> Html {
    let time = |at: Wall| view.format_time(at);
    let end = if silence.until_up { html!("up again") } else { time(silence.until) };
    if silence.from > view.now {
        return html!("from {} until {}", time(silence.from), end);
    }
    html!("until {}", end)
}

fn silences(view: &View) -> &[MutePeriod] {
    view.operator.as_ref().map_or(&[], |operator| &operator.silences)
}

fn can_silence(view: &View) -> bool {
    view.operator.as_ref().is_some_and(|operator| operator.can_silence)
}
