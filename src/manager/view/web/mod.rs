//! The manager's HTTP interface: the status page, the API, metrics and badges.
//!
//! Apart from silences and heartbeats, the interface is read-only. It runs on its own threads,
//! reads the history from disk, and computes only what a response needs. Target states are cached
//! for half a second, and all clients share that cache.
//!
//! Each route says who may use it. Those that serve anybody but the operator are given only a
//! [`View`], which holds what the client may see.

mod api;
mod components;
mod events;
mod live;
mod metrics;
pub mod open_problems;
mod outages;
mod own_sites;
mod page;
mod page_cache;
mod period;
mod problems;
mod public_names;
mod query;
mod ranking;
mod redirect;
mod report;
mod silence;
mod site_page;
mod sites;
mod status_page;
mod strip;
mod target_page;
mod totals;
mod verdict;
mod view;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use self::page::Parts;
use self::public_names::DisplayNames;
use self::query::{Query, Topic};
use self::view::{ListedTarget, View};
use crate::base::error::{self, Error};
use crate::sys::threads::lock;

use crate::fleet::Fleet;
use crate::manager::board::Snapshot;
use crate::manager::history::chart_data::ChartReader;
use crate::manager::history::trends::Trends;
use crate::manager::runtime::Core;
use crate::model::{Name, Wall};
use crate::net::http::access::{self, Access, Grant};
use crate::net::http::reply::{EVENTS, Reply};
use crate::net::http::request::Request;
use crate::net::http::server::{self, Answer};
use crate::sys::clock;
use crate::sys::files::read_token;

/// How long a cached [`View`] is reused before it is rebuilt.
const VIEW_LIFETIME: Duration = Duration::from_millis(500);

/// The state shared by all HTTP requests.
struct Web {
    core: Arc<Core>,
    trends: Arc<Trends>,
    charts: Arc<ChartReader>,
    access: Arc<Access>,
    started: Wall,
    views: Mutex<Vec<Arc<View>>>,
    /// Held while a request reads a large part of the history, so that only one such request runs
    /// at a time.
    reading: Arc<Mutex<()>>,
    /// Held while a request takes a full snapshot (every agent's state for every target), so that
    /// only one such request runs at a time.
    copying: Mutex<()>,
    names: Mutex<NameCache>,
}

/// Caches the targets' display names for the most recent version of the fleet.
#[derive(Default)]
struct NameCache {
    fleet: Arc<Fleet>,
    /// The display names of the targets in each group. The key `None` stands for the whole fleet.
    by_group: HashMap<Option<Name>, Arc<DisplayNames>>,
}

/// The handler of a route. Its kind decides who may use the route.
#[derive(Clone, Copy)]
enum Handler {
    /// Needs no token, and reveals nothing about the fleet.
    Health(fn(&Web) -> Reply),
    Login,
    /// A page for any audience, or the stream of its updates.
    Page,
    /// A document for any audience.
    Document(fn(&View, &Request) -> Result),
    Operator(fn(&Web, &View, &Request) -> Result),
}

/// The read-only routes. A path that ends in `*` is a prefix.
const ROUTES: &[(&str, Handler)] = &[
    ("/healthz", Handler::Health(|_| Reply::text(200, "ok"))),
    ("/readyz", Handler::Health(api::ready)),
    ("/login", Handler::Login),
    ("/", Handler::Page),
    ("/target/*", Handler::Page),
    ("/site/*", Handler::Page),
    ("/badge/*", Handler::Document(api::badge)),
    ("/report", Handler::Document(report::page)),
    ("/feed.atom", Handler::Document(|view, _| outages::feed(view))),
    ("/metrics", Handler::Operator(|web, view, _| Ok(metrics::render(web, view, true)))),
    ("/metrics/", Handler::Operator(|web, view, _| Ok(metrics::render(web, view, true)))),
    ("/metrics/short", Handler::Operator(|web, view, _| Ok(metrics::render(web, view, false)))),
    ("/api/v1/status", Handler::Operator(|web, view, _| Ok(api::status(web, view)))),
    ("/api/v1/outages", Handler::Operator(outages::api)),
    ("/api/v1/silences", Handler::Operator(|web, _, _| Ok(api::list_silences(web)))),
    ("/api/v1/targets/*", Handler::Operator(api::target)),
    ("/api/v1/report", Handler::Operator(|_, view, request| report::api(view, request))),
];

/// The result of a handler. The error is the HTTP error response.
type Result<T = Reply, E = Reply> = std::result::Result<T, E>;

/// Starts the HTTP server, and returns the bound address.
pub fn start(core: &Arc<Core>, access: Arc<Access>) -> error::Result<SocketAddr> {
    let trends = Trends::start(core)?;
    let served = Arc::clone(core);
    let server = Box::new(move |access| serve(&served, Arc::clone(&trends), access));
    core.serve_page.get_or_init(|| server)(access)
}

fn serve(core: &Arc<Core>, trends: Arc<Trends>, access: Arc<Access>) -> error::Result<SocketAddr> {
    let web = Arc::new(Web::new(core, trends, Arc::clone(&access)));
    server::start(&access, 0, move |request| {
        answer(&web, request).unwrap_or_else(|reply| page::error_page(&web, request, reply).into())
    })
}

impl Web {
    fn new(core: &Arc<Core>, trends: Arc<Trends>, access: Arc<Access>) -> Web {
        Web {
            core: Arc::clone(core),
            charts: Arc::new(ChartReader::new(Arc::clone(&trends))),
            trends,
            access,
            started: core.now(),
            views: Mutex::default(),
            reading: Arc::default(),
            copying: Mutex::default(),
            names: Mutex::default(),
        }
    }

    /// Returns the display names for the current fleet, or for one of its groups.
    fn names(&self, group: Option<&Name>) -> Arc<DisplayNames> {
        let mut cache = lock(&self.names);
        let fleet = self.core.fleet();
        if !Arc::ptr_eq(&cache.fleet, &fleet) {
            *cache = NameCache { fleet: Arc::clone(&fleet), by_group: HashMap::new() };
        }
        let names = cache.by_group.entry(group.cloned()).or_insert_with(|| {
            Arc::new(match group {
                Some(group) => DisplayNames::for_group(&fleet, group),
                None if self.access.is_public => {
                    DisplayNames::new(fleet, Some(&self.core.identity))
                }
                None => DisplayNames::new(fleet, None),
            })
        });
        Arc::clone(names)
    }

    /// Determines a request's access level. A client sends a group's token in the same way as the
    /// manager's token, but gets access only to that group.
    fn grant(&self, request: &Request) -> Result<Grant> {
        match self.group_of(request)? {
            // Ignore the group's token if a page on another website made the request. That page
            // could embed the response or measure its timing.
            Some(group) if !request.is_cross_site_embed() => Ok(Grant::Group(group)),
            _ => self.access.grant(request),
        }
    }

    /// Returns the group whose token `request` presents.
    ///
    /// # Errors
    ///
    /// Fails if that token is also another group's or the manager's, because it could be anybody's.
    fn group_of(&self, request: &Request) -> Result<Option<Name>> {
        if request.header("authorization").is_none() {
            return Ok(None);
        }
        let fleet = self.core.fleet();
        let mut found = None;
        for group in &fleet.groups {
            let Some(file) = &group.token_file else { continue };
            let file = fleet.base.join(file);
            if let Err(error) = read_token(&file) {
                self.core.report_failure(error.to_string());
            } else if access::presents_token(request, &file) {
                if found.is_some() || self.access.has_token(request) {
                    return Err(access::login_required());
                }
                found = Some(group.name.clone());
            }
        }
        Ok(found)
    }

    /// Returns a snapshot of the data that is visible at the access level `grant`. A cached
    /// snapshot is reused if it is recent enough.
    fn view(&self, grant: &Grant) -> Arc<View> {
        // A view that was built while this request waited is recent enough, however long that took.
        let asked_at = clock::mono();
        let mut views = lock(&self.views);
        views.retain(|view| asked_at.since(view.created) < VIEW_LIFETIME);
        if let Some(view) = views.iter().find(|view| view.grant == *grant) {
            return Arc::clone(view);
        }
        let view = Arc::new(View::new(self, grant, clock::mono()));
        views.push(Arc::clone(&view));
        view
    }

    /// Returns a snapshot of all targets and agents. Also clears the cache of views, so that no
    /// later response shows data older than this snapshot.
    fn full_snapshot(&self, view: &View) -> Snapshot {
        let snapshot = self.core.snapshot(view.now);
        lock(&self.views).clear();
        snapshot
    }
}

/// Returns the page for a query, from the view's cache if possible.
fn cached_page(view: &View, query: &Query) -> Result<Arc<Parts>> {
    view.pages.page(query, &|| {
        let content = match &query.topic {
            Topic::Fleet => status_page::render(view, query),
            Topic::Target(name) => target_page::render(view, query, name)?,
            Topic::Site(name) => site_page::render(view, query, name)?,
        };
        Ok(page::frame(view, query, content))
    })
}

fn find_handler(path: &str) -> Option<Handler> {
    let route = ROUTES.iter().find(|(pattern, _)| match pattern.strip_suffix('*') {
        Some(prefix) => path.starts_with(prefix),
        None => path == *pattern,
    });
    route.map(|(_, handler)| *handler)
}

/// Routes a request to its handler.
fn answer(web: &Arc<Web>, request: &Request) -> Result<Answer> {
    if request.is_check_in() {
        return Ok(web.core.answer_heartbeat(request).into());
    }
    if !request.is_read_only() {
        return api::handle_write(web, request).map(Answer::from);
    }
    let handler = find_handler(&request.path);
    if let Some(Handler::Health(handle)) = handler {
        return Ok(handle(web).into());
    }

    let grant = web.grant(request);
    let is_live = matches!(handler, Some(Handler::Page)) && request.query("live").is_some();
    // An open page learns from its stream that it has lost its access.
    if is_live && (grant.is_ok() || page::accepts(request, EVENTS)) {
        return Ok(live::stream_updates(web, request));
    }
    let grant = grant?;
    let is_operator = grant == Grant::Everything;
    let reply = match handler {
        Some(Handler::Login) if web.access.has_login() => redirect::login(&grant, request),
        Some(Handler::Page) => {
            match page::document(&web.view(&grant), &Query::from_request(request)) {
                Err(error) if error.status == 404 => {
                    redirect::from_missing_page(web, &grant, request).ok_or(error)
                }
                outcome => outcome,
            }
        }
        Some(Handler::Document(handle)) => handle(&web.view(&grant), request),
        Some(Handler::Operator(handle)) if is_operator => handle(web, &web.view(&grant), request),
        _ => Err(not_found()),
    };
    // The cause of an error could reveal private information.
    reply
        .map(Answer::from)
        .map_err(|error| if is_operator { error.with_cause_in_body() } else { error })
}

fn bad_request(name: &str, expected: &str) -> Reply {
    Reply::text(400, &format!("{name}: {expected}"))
}

fn history_unread() -> Reply {
    Reply::text(503, "the history is still being read")
}

fn not_found() -> Reply {
    Reply::text(404, "there is nothing here")
}

impl From<Error> for Reply {
    fn from(error: Error) -> Reply {
        Reply::failure(500, &error)
    }
}

#[cfg(test)]
#[path = "../../../sim/fakes/web.rs"]
pub mod simulated;
#[cfg(test)]
mod tests;
