//! Lists recent outages for the web pages, the API and the Atom feed (RFC 4287).
//!
//! A feed entry keeps its ID as long as the outage's start time doesn't change. Links are relative,
//! so that they work behind a proxy under any path.

use std::cmp::Reverse;
use std::time::Duration;

use super::api::requested_window;
use super::components::seen_by;
use super::{Result, View, Web, bad_request, history_unread};
use crate::base::crypto::sha256;
use crate::base::html::{Html, html};
use crate::base::json::document;
use crate::base::text::hex;
use crate::base::time_zone::Zone;
use crate::base::units::timestamp;
use crate::fleet::Selection;
use crate::manager::history::past_outages;
use crate::manager::history::uptime::DownSpan;
use crate::manager::history::window::{HistoryWindow, OUTAGES_MAX, Outage};
use crate::model::maintenance::Span;
use crate::model::stats::ResultAccumulator;
use crate::model::wording::describe_outage_length;
use crate::model::{Id, Name, Wall};
use crate::net::http::reply::{ATOM, JSON, Reply};
use crate::net::http::request::{Request, percent_encode};
use crate::sys::threads::lock;

/// Maximum age of an outage that counts as recent.
pub const RECENT: Duration = Duration::from_hours(30 * 24);
const ENTRIES_MAX: usize = 50;

/// Returns the recent outages of one or all of the view's targets, newest first.
pub fn recent(view: &View, target: Option<&Name>) -> Result<Vec<Outage>> {
    view.outages(target, Span { from: view.now.before(RECENT), until: view.now })
}

/// Where a list of outages continues. It includes the period, so that all pages cover the same one
/// even if it was given as an age.
#[derive(Debug, PartialEq, Eq)]
struct Cursor {
    window: Span,
    /// The start and the target of the last outage on the previous page.
    from: Wall,
    target: Name,
}

impl Cursor {
    fn parse(text: &str) -> Option<Cursor> {
        let mut parts = text.splitn(4, '.');
        let mut time = || parts.next()?.parse().ok().map(Wall).filter(|at| *at <= Wall::LAST);
        let window = Span { from: time()?, until: time()? };
        let from = time()?;
        let target = parts.next()?.parse().ok()?;
        window.contains(from).then_some(Cursor { window, from, target })
    }
}

/// Handles `/api/v1/outages`, with a query such as `?target=web&since=7d`. With `sites=true`, it also
/// lists the outages of the agents' own hosts and networks.
pub fn api(web: &Web, view: &View, request: &Request) -> Result {
    let selected = view.select(request.query("target"))?;
    let no_target = || bad_request("target", "expected the name of a target");
    let selection = selected.subject.targets().ok_or_else(no_target)?;
    let invalid_cursor = || bad_request("cursor", "expected the value from the link in \"next\"");
    let cursor = request.query("cursor").map(|text| Cursor::parse(text).ok_or_else(invalid_cursor));
    let cursor = cursor.transpose()?;
    let window = match &cursor {
        Some(cursor) if cursor.window.until > view.now => return Err(invalid_cursor()),
        Some(cursor) => cursor.window,
        None => requested_window(view, request, RECENT, &Zone::default())?,
    };
    let wants_sites = match request.query("sites") {
        None | Some("false") => false,
        Some("true") => true,
        Some(_) => return Err(bad_request("sites", "expected true or false")),
    };
    let trend_data = web.trends.lock_data();
    if !trend_data.is_complete {
        return Err(history_unread());
    }

    let known_from = trend_data.past.scope.window.from;
    drop(trend_data);

    let query = OutageQuery { request, selection, window, cursor, wants_sites };
    if window.from < known_from {
        let _one_at_a_time = lock(&web.reading);
        if let Some(past) = past_outages::timelines(&web.core, window, selection, known_from)? {
            return Ok(answer(query, &past, past.scope.read.until));
        }
    }
    Ok(answer(query, &web.trends.lock_data().past, view.now))
}

/// A valid request for `/api/v1/outages`.
struct OutageQuery<'r> {
    request: &'r Request,
    selection: &'r Selection,
    window: Span,
    cursor: Option<Cursor>,
    wants_sites: bool,
}

fn answer(
    query: OutageQuery<'_>,
    past: &HistoryWindow<impl ResultAccumulator>,
    now: Wall,
) -> Reply {
    let OutageQuery { request, selection, window, cursor, wants_sites } = query;
    let follows_cursor = |outage: &DownSpan, target: &Name| {
        cursor
            .as_ref()
            .is_none_or(|it| (Reverse(outage.from), target) > (Reverse(it.from), &it.target))
    };
    // Ask for one more than fits, to learn whether there is another page.
    let mut outages =
        past.newest_outages(OUTAGES_MAX + 1, window, selection, &|_| true, &follows_cursor);
    let mut next = None;
    if outages.len() > OUTAGES_MAX {
        outages.truncate(OUTAGES_MAX);
        next = outages.last().map(|last| next_page(request, window, last));
    }
    let complete_from = past.trimmed_until(selection, now).filter(|at| *at > window.from);

    let text = document(|o| {
        o.objects("outages", &outages, |o, outage| outage.write(o));
        if wants_sites {
            let mut sites = past.sites(window, selection, now);
            sites.retain(|site| selection.has_agent(&site.name));
            o.objects("sites", &sites, |o, site| site.write(o));
        }
        o.flag("truncated", next.is_some() || complete_from.is_some())
            .field("next", &next)
            .field("complete_from", &complete_from);
    });
    Reply::new(JSON, text)
}

/// Returns the link to the outages that follow `last`.
fn next_page(request: &Request, window: Span, last: &Outage) -> String {
    // This is the form that `Cursor::parse` reads.
    let cursor = format!("{}.{}.{}.{}", window.from.0, window.until.0, last.from.0, last.target);
    let mut link = format!("{}?cursor={}", request.path, percent_encode(&cursor));
    if let Some(target) = request.query("target") {
        link += &format!("&target={}", percent_encode(target));
    }
    link
}

/// Handles `/feed.atom`.
pub fn feed(view: &View) -> Result {
    let mut outages = recent(view, None)?;
    outages.truncate(ENTRIES_MAX);
    let public_name = |name: &Name| view.public_name(name.as_str()).unwrap_or(name).clone();
    let title_of = |name: &Name| view.title_of(name).to_string();
    let started = view.manager_started;
    let feed = feed_xml(view.manager_id, view.title(), &outages, public_name, title_of, started);
    Ok(Reply::new(ATOM, feed))
}

/// Formats the Atom feed. If there are no outages, `since` is used as the feed's update time. Entry
/// ids are derived from the targets' public names, so they are the same for every viewer.
fn feed_xml(
    manager: Id,
    title: &str,
    outages: &[Outage],
    public_name: impl Fn(&Name) -> Name,
    title_of: impl Fn(&Name) -> String,
    since: Wall,
) -> String {
    let updated = outages.iter().map(last_changed).max().unwrap_or(since);
    let mut entries = Html::default();
    for outage @ Outage { target, .. } in outages {
        entries += entry_xml(manager, outage, &public_name(target), &title_of(target));
    }
    html!(
        include_str!("feed.xml"),
        id = uuid_urn(&manager.to_string()),
        title = title,
        updated = timestamp(updated),
        entries = entries
    )
    .into_string()
}

/// Formats an outage as an Atom entry. The entry's ID is derived from the manager's ID, the
/// target's public name and the outage's start, so it doesn't change when the outage ends.
fn entry_xml(manager: Id, outage: &Outage, public_name: &Name, title: &str) -> Html {
    let Outage { target, from, agents, .. } = outage;

    let state = match outage.until {
        None => "is down".to_string(),
        Some(_) => {
            format!(
                "was down for {}",
                describe_outage_length(outage.ms, outage.unreachable_ms, outage.unmeasured_ms)
            )
        }
    };

    // Build a summary such as `seen from office: connect to …`. It is empty in public views.
    let mut summary = Vec::from_iter(seen_by(agents, agents.len()));
    summary.extend(outage.cause.as_ref().map(|cause| cause.text.clone()));

    html!(
        include_str!("entry.xml"),
        id = uuid_urn(&format!("{manager} {public_name} {}", from.0)),
        state = state,
        title = title,
        target = target,
        from = timestamp(*from),
        updated = timestamp(last_changed(outage)),
        summary = summary.join(": "),
    )
}

fn last_changed(outage: &Outage) -> Wall {
    outage.until.unwrap_or(outage.from)
}

/// Derives a version 8 UUID (RFC 9562, section 5.8) from the hash of `text`, and formats it as a
/// URN.
fn uuid_urn(text: &str) -> String {
    let mut bytes = sha256(text.as_bytes());
    bytes[6] = bytes[6] & 0x0f | 0x80;
    bytes[8] = bytes[8] & 0x3f | 0x80;
    let digits = hex::encode(&bytes[..16]);
    let [a, b, c, d, e] = [0..8, 8..12, 12..16, 16..20, 20..32].map(|part| &digits[part]);
    format!("urn:uuid:{a}-{b}-{c}-{d}-{e}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Failure, FailureKind};

    const FROM: u64 = 1_796_162_400_000;

    fn outage(long_ms: Option<u64>) -> Outage {
        Outage {
            traces: Vec::new(),
            target: "web".parse().unwrap(),
            from: Wall(FROM),
            until: long_ms.map(|ms| Wall(FROM + ms)),
            ms: long_ms.unwrap_or(5_000),
            unreachable_ms: 0,
            unmeasured_ms: 0,
            cause: Some(Failure {
                why: FailureKind::Mismatch,
                text: "expected \"<b>&\u{1b}\u{ffff}\"".into(),
            }),
            agents: vec!["attic".parse().unwrap(), "cellar".parse().unwrap()],
        }
    }

    /// The elements that are still open at a document's end, or at its first wrong closing tag.
    fn left_open(text: &str) -> Vec<&str> {
        let mut open: Vec<&str> = Vec::new();
        for part in text.split('<').skip(2) {
            let (tag, rest) = part.split_once('>').expect("a tag ends");
            let name = tag.split(' ').next().unwrap();
            match name.strip_prefix('/') {
                Some(name) if open.last() != Some(&name) => break,
                Some(_) => drop(open.pop()),
                None if !tag.ends_with('/') => open.push(name),
                None => {}
            }
            for after in rest.split('&').skip(1) {
                assert!(
                    ["amp;", "lt;", "gt;", "quot;", "#39;"].iter().any(|e| after.starts_with(e))
                );
            }
        }
        open
    }

    #[test]
    fn a_feed_is_valid_xml_whatever_its_texts_contain() {
        let title = "A <b> & 'c'\u{fffe}";
        let one = feed_xml(
            Id(7),
            title,
            &[outage(Some(240_000)), outage(None)],
            Name::clone,
            Name::to_string,
            Wall(1),
        );
        assert_eq!(left_open(&one), [""; 0], "{one}");
        assert!(one.contains("<title>A &lt;b&gt; &amp; &#39;c&#39;\u{fffd}: outages</title>"));
        assert!(one.contains(
            "<summary>seen from all 2 agents: expected &quot;&lt;b&gt;&amp;\\x1b\u{fffd}&quot;</summary>"
        ), "{one}");
        assert!(one.contains("<title>web was down for 4 min</title>"), "{one}");
        assert!(one.contains("<title>web is down</title>"), "{one}");
        assert!(one.contains("<updated>2026-12-01T22:04:00.000Z</updated>\n<author>"), "{one}");
        let none = feed_xml(Id(7), "x", &[], Name::clone, Name::to_string, Wall(0));
        assert_eq!(left_open(&none), [""; 0], "{none}");
        assert!(none.contains("<updated>1970-01-01T00:00:00.000Z</updated>"), "{none}");
        assert_eq!(left_open("<?xml?><feed><a></feed>"), ["feed", "a"]);
    }

    #[test]
    fn an_outage_keeps_its_id_when_it_ends() {
        let ids = |outage, manager| {
            let text = feed_xml(Id(manager), "x", &[outage], Name::clone, Name::to_string, Wall(0));
            let ids: Vec<String> =
                text.split("<id>").skip(1).map(|t| t[..45].to_string()).collect();
            ids
        };
        let open = ids(outage(None), 7);
        assert_eq!(open, ids(outage(Some(1)), 7));
        let later = Outage { from: Wall(FROM + 1), ..outage(None) };
        assert_eq!((&ids(later.clone(), 7)[0], ids(later, 7)[1] == open[1]), (&open[0], false));
        assert!(ids(outage(None), 8).iter().all(|id| !open.contains(id)));
        let parts: Vec<usize> =
            open[1].trim_start_matches("urn:uuid:").split('-').map(str::len).collect();
        assert_eq!((parts, &open[1][23..24]), (vec![8, 4, 4, 4, 12], "8"));
    }
}
