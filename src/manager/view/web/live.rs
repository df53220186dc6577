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
        let mut sent = Arc::default();
        let refusal = loop {
            match current_page(&web, &request) {
                Ok(parts) => {
                    events.send(EVENT, &describe_changes(&sent, &parts))?;
                    sent = parts;
                }
                Err(reply) => break reply,
            }
            clock::sleep(UPDATE_INTERVAL);
        };
        let Some(parts) = dead_end(&web, &request, refusal.status) else { return Ok(()) };
        events.send(EVENT, &describe_changes(&sent, &parts))
    }))
}

fn current_page(web: &Web, request: &Request) -> Result<Arc<Parts>> {
    let grant = web.grant(request)?;
    match cached_page(&web.view(&grant), &Query::from_request(request)) {
        // A reload would be redirected to the login.
        Err(reply) if reply.status == 404 && grant == Grant::Public && web.access.has_login() => {
            Err(access::login_required())
        }
        outcome => outcome,
    }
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
