//! The HTML document around every page.
//!
//! A page is self-contained: its style and script are inline, and its content security policy
//! forbids loading anything else. It works without JavaScript. Links are relative, so that it can
//! be served under any path.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use super::query::{Query, Topic};
use super::{Result, View, Web, cached_page};
use crate::base::crypto::{base64_string, sha256};
use crate::base::html::{Html, element, html};
use crate::manager::view::locations::StateClass;
use crate::net::http::access::Grant;
use crate::net::http::reply::{HTML, Reply};
use crate::net::http::request::Request;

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
    include_str!("script/morph.js"),
    include_str!("script/render.js"),
    include_str!("script/live.js"),
    include_str!("script/filter.js"),
    include_str!("script/bars.js"),
    include_str!("script/chart.js"),
    include_str!("script/silence.js"),
);
/// The key of the outline among a page's [`Parts`].
const OUTLINE: &str = "";
/// Stands on both sides of a part's ID in the outline. Neither markup nor escaped text contains it.
const PLACEHOLDER: &str = "<>";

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
    /// The content, with a placeholder for each of the `parts`.
    pub html: Html,
    parts: Parts,
}

/// The markup of a document: the elements that change often by their IDs, and the outline around them.
///
/// An open page follows any change. One of the outline just costs the browser more.
pub type Parts = BTreeMap<String, String>;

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

    /// Adds an element that is one of the page's [`Parts`]. Each child is given as
    /// a pair: its tag name with any attributes, and its HTML content.
    pub fn add_live_element(
        &mut self,
        id: &str,
        class: &str,
        tag: &'static str,
        children: &[(&'static str, Html)],
    ) {
        let content: Html = children.iter().map(|(tag, content)| element(tag, content)).collect();
        let markup = html!("<{} id=\"{}\" class=\"{}\">{}</{}>", tag, id, class, content, tag);
        self.parts.insert(id.to_string(), markup.into_string());
        self.html += html!("<>{}<>", id);
    }
}

/// Renders a page as a complete document.
pub fn document(view: &View, query: &Query) -> Result {
    let parts = cached_page(view, query)?;
    Ok(with_document(Reply::new(HTML, ""), &parts))
}

/// Puts the header and the footer around the content of a page.
pub fn frame(view: &View, query: &Query, mut page: Page) -> Parts {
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
        Grant::Public if view.has_login => {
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
    let outline = html!(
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
    );
    page.parts.insert(OUTLINE.to_string(), outline.into_string());
    page.parts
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

pub fn accepts(request: &Request, media_type: &str) -> bool {
    request.header("accept").is_some_and(|types| types.contains(media_type))
}

/// Returns the relative path from the requested page to the status page.
pub fn root_of(request: &Request) -> String {
    let depth = request.path.matches('/').count().saturating_sub(1);
    format!("./{}", "../".repeat(depth))
}

/// For browsers, turns a 401 or 404 response into an HTML page.
pub fn error_page(web: &Web, request: &Request, reply: Reply) -> Reply {
    match dead_end(web, request, reply.status) {
        Some(parts) if accepts(request, "text/html") => with_document(reply, &parts),
        _ => reply,
    }
}

/// Returns the page with helpful links for the `status` 401 or 404. It reveals nothing about the fleet.
pub fn dead_end(web: &Web, request: &Request, status: u16) -> Option<Parts> {
    let root = root_of(request);
    let (heading, links) = match status {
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
        _ => return None,
    };
    let outline = html!(include_str!("dead_end.html"), heading = heading, links = links);
    Some(Parts::from([(OUTLINE.to_string(), outline.into_string())]))
}

/// Sets the body of `reply` to the document that consists of `parts`, and adds the security headers.
fn with_document(reply: Reply, parts: &Parts) -> Reply {
    let mut document = String::new();
    for (index, text) in parts[OUTLINE].split(PLACEHOLDER).enumerate() {
        match text {
            _ if index % 2 == 0 => document += text,
            // These aren't among the parts, because an open page has them already.
            "style" => document += &format!("<style>{STYLE}</style>"),
            "script" => document += &format!("<script>{SCRIPT}</script>"),
            id => document += &parts[id],
        }
    }
    with_policy(reply.with_body(HTML, document), &POLICY)
}

/// Adds a content security policy to `reply`, and forbids framing.
pub fn with_policy(reply: Reply, policy: &str) -> Reply {
    reply.with_header("Content-Security-Policy", policy).with_header("X-Frame-Options", "DENY")
}
