//! The event stream that keeps an open page the same as a reload would show it.
//!
//! Every second, the page is rendered as for a new request, and the browser gets the difference from
//! the previous version. That is grouped by [`Parts`], so that the browser parses only those that changed.

use std::sync::Arc;
use std::time::Duration;

use super::page::{Parts, dead_end};
use super::query::Query;
use super::{Result, Web, cached_page};
use crate::base::json::{Object, object_text};
use crate::model::{Mono, micros};
use crate::net::http::access::{self, Grant};
use crate::net::http::request::Request;
use crate::net::http::server::Answer;
use crate::sys::clock;

/// Interval between updates. One is sent even if nothing has changed, as a keepalive.
const UPDATE_INTERVAL: Duration = Duration::from_secs(1);
const EVENT: &str = "parts";

/// Streams the changes of the requested page. The first event contains the whole page.
///
/// Access is checked for each update. If the page is gone or needs a login, the stream ends with the
/// page that says so. That is no HTTP error, which the script couldn't tell from one of a proxy, and
/// for which the browser would prompt for a password at every attempt to reconnect.
pub fn stream_updates(web: &Arc<Web>, request: &Request) -> Answer {
    let web = Arc::clone(web);
    let request = request.clone();
    Answer::Events(Box::new(move |events| {
        let mut sent = None;
        let refusal = loop {
            match next_update(&web, &request, sent.as_ref()) {
                Ok((parts, update)) => {
                    sent = Some(parts);
                    events.send(EVENT, &update)?;
                }
                Err(reply) => break reply,
            }
            clock::sleep(time_to_next_update(clock::mono()));
        };
        let Some(parts) = dead_end(&web, &request, refusal.status) else { return Ok(()) };
        events.send(EVENT, &describe_changes(&sent.unwrap_or_default(), &parts))
    }))
}

/// Returns how long a stream waits. All streams wake at the same moments, and so get the same view.
fn time_to_next_update(now: Mono) -> Duration {
    UPDATE_INTERVAL - Duration::from_micros(now.0 % micros(UPDATE_INTERVAL))
}

/// Returns the current page, and its difference from the version that was `sent`.
fn next_update(
    web: &Web,
    request: &Request,
    sent: Option<&Arc<Parts>>,
) -> Result<(Arc<Parts>, Arc<str>)> {
    let grant = web.grant(request)?;
    let view = web.view(&grant);
    let parts = match cached_page(&view, &Query::from_request(request)) {
        // A reload would be redirected to the login.
        Err(reply) if reply.status == 404 && grant == Grant::Public && web.access.has_login() => {
            return Err(access::login_required());
        }
        outcome => outcome?,
    };
    let describe = || describe_changes(&sent.cloned().unwrap_or_default(), &parts);
    let update = view.pages.update(sent, &parts, &describe);
    Ok((parts, update))
}

/// Returns a JSON object with a key for each part that differs from what was `sent`. The value is
/// the new markup, which is empty if the part is gone, or an object with the pieces that changed.
fn describe_changes(sent: &Parts, parts: &Parts) -> String {
    object_text(|changes| {
        for id in sent.keys().filter(|id| !parts.contains_key(*id)) {
            changes.str(id, "");
        }
        for (id, markup) in parts {
            let previous = sent.get(id).map_or("", String::as_str);
            if previous != markup {
                write_change(changes, id, previous, markup);
            }
        }
    })
}

fn write_change(changes: &mut Object<'_>, id: &str, previous: &str, markup: &str) {
    if pieces(previous).count() != pieces(markup).count() {
        changes.str(id, markup);
        return;
    }
    changes.object(id, |changed| {
        for (index, (old, new)) in pieces(previous).zip(pieces(markup)).enumerate() {
            if old != new {
                changed.str(&index.to_string(), new);
            }
        }
    });
}

/// Splits markup into its tags and texts, in the same way as `live.js`.
fn pieces(markup: &str) -> impl Iterator<Item = &str> {
    markup.split_inclusive(['<', '>'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn streams_wake_together_whenever_they_began() {
        for now_us in [7_000_000, 7_000_001, 7_400_000, 7_999_999] {
            assert_eq!(Mono(now_us).after(time_to_next_update(Mono(now_us))), Mono(8_000_000));
        }
    }

    #[test]
    fn only_what_changed_is_sent() {
        let parts = |rows: &[(&str, &str)]| -> Parts {
            rows.iter().map(|(id, markup)| (id.to_string(), markup.to_string())).collect()
        };
        let sent = parts(&[("a", "<p>7</p>"), ("b", "<p>3</p>")]);
        for (rows, expected) in [
            (&[("a", "<p>7</p>"), ("b", "<p>3</p>")][..], "{}"),
            (&[("a", "<p>8</p>"), ("b", "<p>3</p>")], r#"{"a":{"2":"8<"}}"#),
            (&[("a", "<p></p>"), ("b", "<p x>3</p>")], r#"{"a":{"2":"<"},"b":{"1":"p x>"}}"#),
            (&[("a", "<p>7<br></p>"), ("b", "<p>3</p>")], r#"{"a":"<p>7<br></p>"}"#),
            (&[("a", "<p>7</p>"), ("c", "<p>1</p>")], r#"{"b":"","c":"<p>1</p>"}"#),
        ] {
            assert_eq!(describe_changes(&sent, &parts(rows)), expected);
        }
    }
}
