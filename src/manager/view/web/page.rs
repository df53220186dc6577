//! The HTML document around every page, and the event stream that updates an open page.
//!
//! A page is self-contained: its style and script are inline, and its content security policy
//! forbids loading anything else. It works without JavaScript. Links are relative, so that it can
//! be served under any path.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use super::query::{Query, Topic};
use super::{Result, View, Web, cached_page};
use crate::base::crypto::{base64_string, sha256};
use crate::base::html::{Html, element, html};
use crate::base::json::Field;

use crate::manager::view::locations::StateClass;
use crate::net::http::access::Grant;
use crate::net::http::reply::{HTML, Reply};
use crate::net::http::request::Request;
use crate::net::http::server::Answer;
use crate::sys::clock;

/// The style of every page. A later file may override an earlier one. Those in `display` are also
/// part of the report.
const STYLE: &str = concat!(
    include_str!("../style/colours.css"),
    include_str!("../style/bars.css"),
    include_str!("../style/chart.css"),
    include_str!("style/theme.css"),
    include_str!("style/base.css"),
    include_str!("style/states.css"),
    include_str!("style/verdict.css"),
    include_str!("style/targets.css"),
    include_str!("style/folds.css"),
    include_str!("style/sites.css"),
    include_str!("style/sections.css"),
    include_str!("style/chart.css"),
);
/// The script of every page. A file may use what the earlier ones declare.
const SCRIPT: &str = concat!(
    include_str!("script/common.js"),
    include_str!("script/filter.js"),
    include_str!("script/bars.js"),
    include_str!("script/silence.js"),
    include_str!("script/live.js"),
);
/// Interval between the live updates sent to the browser. An update is sent even if nothing has
/// changed, as a keepalive.
const UPDATE_INTERVAL: Duration = Duration::from_secs(1);

/// The content security policy, which allows only the inline style and script, and requests to the
/// same origin.
static POLICY: LazyLock<String> = LazyLock::new(|| {
    let [style, script] = [STYLE, SCRIPT].map(hash_source);
    format!(
        "default-src 'none'; style-src {style}; script-src {script}; connect-src 'self'; img-src data:; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
    )
});

/// Returns the source expression that allows an inline style or script (CSP Level 3, section 2.3.1).
pub fn hash_source(text: &str) -> String {
    format!("'sha256-{}'", base64_string(&sha256(text.as_bytes())))
}

/// The rendered content of a page, without the surrounding document.
#[derive(Debug, Default)]
pub struct Page {
    title: Html,
    /// The overall status that the page reports, which sets the icon's colour.
    class: Option<StateClass>,
    pub html: Html,
    cells: Cells,
}

/// The parts of a page that are updated in place, keyed by `(element ID, index)`. Index 0 holds the
/// element's `class` attribute, and index `n` holds the content of its `n`th child.
type Cells = BTreeMap<(String, u64), String>;

impl Page {
    /// Adds the banner that shows the overall status, and sets the page title to `heading` without
    /// its markup. `beside` holds the tag and content of an HTML element to place next to the
    /// heading.
    pub fn add_verdict(
        &mut self,
        class: StateClass,
        heading: Html,
        beside: (&'static str, Html),
        below: Html,
    ) {
        self.title = heading.without_tags();
        self.class = Some(class);
        let children = [("h2 aria-live=\"polite\"", heading), beside, ("section", below)];
        self.add_live_element("verdict", &format!("verdict {class}"), "section", &children);
    }

    /// Adds an element whose class and children can be updated individually. Each child is given as
    /// a pair: its tag name with any attributes, and its HTML content.
    pub fn add_live_element(
        &mut self,
        id: &str,
        class: &str,
        tag: &'static str,
        children: &[(&'static str, Html)],
    ) {
        let element = self.register_live_element(id, class, tag, children);
        self.html += element;
    }

    /// Like [`Page::add_live_element`], but returns the element for the caller to place.
    pub(super) fn register_live_element(
        &mut self,
        id: &str,
        class: &str,
        tag: &'static str,
        children: &[(&'static str, Html)],
    ) -> Html {
        self.cells.insert((id.to_string(), 0), class.to_string());
        let mut inner_html = Html::default();
        for (index, (child_tag, content)) in (1..).zip(children) {
            inner_html += element(child_tag, content);
            self.cells.insert((id.to_string(), index), content.clone().into_string());
        }
        html!("<{} id=\"{}\" class=\"{}\">{}</{}>", tag, id, class, inner_html, tag)
    }
}

/// Renders a page as a complete document.
pub fn document(view: &View, query: &Query, has_login: bool) -> Result {
    let page = cached_page(view, query)?;
    // The relative path to the status page.
    let root = if query.topic == Topic::Fleet { "./" } else { "../" };
    let report = || (report_path(view), "monthly report");
    let footer_links = match view.grant {
        Grant::Everything => vec![report(), ("api/v1/status", "API"), ("metrics", "metrics")],
        Grant::Group(_) => vec![report()],
        Grant::Public => Vec::new(),
    };
    let mut links = Html::default();
    for (path, text) in footer_links {
        links += html!(" · <a href=\"{}{}\">{}</a>", root, path, text);
    }

    let public_notice = match view.grant {
        Grant::Public if has_login => {
            html!(
                "<p>This is the public view. <a href=\"{}login\">Log in</a> to see addresses, locations and reasons.</p>",
                root
            )
        }
        Grant::Public => html!(
            "<p>This is the public view, without addresses, locations and reasons. To log in and see them, start the manager with <code>--http-token-file</code>.</p>"
        ),
        Grant::Everything | Grant::Group(_) => Html::default(),
    };

    let now = view.zone.local(view.now);
    let text = html!(
        include_str!("page.html"),
        title = page.title,
        root = root,
        name = view.title(),
        colour = match page.class {
            Some(StateClass::Down) => "d93a2e",
            Some(StateClass::Slow) => "cc8400",
            Some(StateClass::Up) => "38a272",
            _ => "5d6571",
        },
        style = Html::literal(STYLE),
        note = match query.topic {
            Topic::Fleet => Html::text(view.note()),
            Topic::Target(_) | Topic::Site(_) => html!("<a href=\"../\">All targets</a>"),
        },
        clock = now.minute(),
        offset_s = now.offset_s(),
        zone_label = now.zone_label(),
        zone = view.zone.name(),
        public_notice = public_notice,
        main = page.html,
        version = env!("CARGO_PKG_VERSION"),
        links = links,
        script = Html::literal(SCRIPT),
    );
    Ok(with_html(Reply::new(HTML, ""), text))
}

/// Returns the path of the last month's report, or of this month's if monitoring began only then.
fn report_path(view: &View) -> &'static str {
    /// Enough targets to tell an old fleet from a new one, without the cost of asking all.
    const TARGETS_MAX: usize = 100;
    let month_start = view.zone.local(view.now).date().month().start(&view.zone);
    let names = view.targets.iter().take(TARGETS_MAX).map(|target| view.display_name(target));
    let is_old = names.filter_map(|name| view.history_start(name)).any(|start| start < month_start);
    if is_old { "report" } else { "report?month=this" }
}

pub fn accepts_html(request: &Request) -> bool {
    request.header("accept").is_some_and(|types| types.contains("text/html"))
}

/// Returns the relative path from the requested page to the status page.
pub fn root_of(request: &Request) -> String {
    let depth = request.path.matches('/').count().saturating_sub(1);
    format!("./{}", "../".repeat(depth))
}

/// For browsers, turns a 401 or 404 response into an HTML page with helpful links. The page reveals
/// nothing about the fleet.
pub fn error_page(web: &Web, request: &Request, reply: Reply) -> Reply {
    if !accepts_html(request) {
        return reply;
    }

    let root = root_of(request);
    let (heading, links) = match reply.status {
        401 => {
            let has_token = request.header("authorization").is_some();
            let heading = if has_token { "Wrong token" } else { "This page needs a token" };
            let mut links =
                html!("<a href=\"\">Try again</a>: any user name, and the token as the password");
            if web.access.is_public {
                links += html!(" · <a href=\"{}\">Public page</a>", root);
            }
            (heading.to_string(), links)
        }
        404 => {
            let heading = match request.path.strip_prefix("/target/") {
                Some(name) => format!("No target is named {name}"),
                None => "There is nothing here".to_string(),
            };
            let mut links = html!("<a href=\"{}\">All targets</a>", root);
            if web.access.has_login() && request.header("authorization").is_none() {
                links += html!(" · <a href=\"{}login\">Log in</a> to see more", root);
            }
            (heading, links)
        }
        _ => return reply,
    };
    let text = html!(
        include_str!("dead_end.html"),
        heading = heading,
        style = Html::literal(STYLE),
        links = links
    );
    with_html(reply, text)
}

/// Sets the body of `reply` to an HTML document, and adds the security headers.
fn with_html(reply: Reply, document: Html) -> Reply {
    with_policy(reply.with_body(HTML, document.into_string()), &POLICY)
}

/// Adds a content security policy to `reply`, and forbids framing.
pub fn with_policy(reply: Reply, policy: &str) -> Reply {
    reply.with_header("Content-Security-Policy", policy).with_header("X-Frame-Options", "DENY")
}

/// Streams the changed page fragments as JSON once a second. The first event contains every
/// fragment, because the client's page may be out of date.
///
/// The stream ends once `request` no longer has the access level `grant`, for example because its
/// token was replaced.
pub fn stream_updates(web: &Arc<Web>, grant: Grant, request: &Request) -> Answer {
    let web = Arc::clone(web);
    let query = Query::from_request(request);
    let request = request.clone();
    Answer::Events(Box::new(move |events| {
        let mut sent = Arc::new(Page::default());
        loop {
            if !web.grant(&request).is_ok_and(|current| current == grant) {
                return Err(ErrorKind::PermissionDenied.into());
            }
            // End the stream if the page's target has been removed. Otherwise this loop would have
            // nothing to write, and so would never notice that the client has disconnected.
            let page = cached_page(&web.view(&grant), &query).map_err(|_| ErrorKind::NotFound)?;
            events.send("cells", &changed_cells(&sent.cells, &page.cells).json())?;
            sent = page;
            clock::sleep(UPDATE_INTERVAL);
        }
    }))
}

/// Returns the page fragments in `cells` that differ from those already `sent` to the browser. If
/// fragments were added or removed, the result also includes a link that asks the user to reload.
fn changed_cells(sent: &Cells, cells: &Cells) -> Cells {
    let changed = cells.iter().filter(|(key, content)| sent.get(*key) != Some(*content));
    let mut changes: Cells = changed.map(|(key, content)| (key.clone(), content.clone())).collect();
    if !sent.is_empty() && !sent.keys().eq(cells.keys()) {
        let prompt = "<a href=\"\">The targets have changed: reload</a>";
        changes.insert(("reload-notice".to_string(), 1), prompt.to_string());
    }
    changes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_cells_that_changed_are_sent() {
        let page = |rows: &[(&str, &str)]| {
            let mut page = Page::default();
            for (id, latency) in rows {
                page.add_live_element(id, "up", "tr", &[("td", Html::text(latency))]);
            }
            page.cells
        };
        let first = page(&[("t-a", "7"), ("t-b", "3")]);
        assert_eq!(changed_cells(&Cells::new(), &first), first);
        assert_eq!(changed_cells(&first, &first), Cells::new());
        let next = page(&[("t-a", "8"), ("t-b", "3")]);
        assert_eq!(changed_cells(&first, &next).json(), r#"[[["t-a",1],"8"]]"#);
        let gone = changed_cells(&next, &page(&[("t-a", "8")])).json();
        assert!(gone.starts_with(r#"[[["reload-notice",1],"<a "#), "{gone}");
    }
}
