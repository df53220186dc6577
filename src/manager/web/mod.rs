//! The manager's HTTP interface: the status page, the API, metrics and badges.
//!
//! Apart from silences, the interface is read-only. It runs on its own threads, reads the history
//! from disk, and computes only what a response needs. Target states are cached for half a second,
//! however many clients there are.
//!
//! Public responses never contain addresses, agents, error messages from agents, or target names
//! that are derived from an address.

mod api;
mod components;
mod metrics;
mod outages;
mod page;
mod public_names;
mod query;
mod status_page;
mod target_page;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use self::page::Page;
use self::public_names::{Ranked, ShownNames};
use self::query::Query;
use crate::base::error::{self, Error};
use crate::manager::board::{AgentStatus, Event, Overall, RowStatus, Snapshot};
use crate::manager::history::trends::Trends;
use crate::manager::runtime::Core;
use crate::model::config::{Fleet, FleetTarget};
use crate::model::{Mono, Name, Wall};
use crate::net::http::access::{self, Access, Grant};
use crate::net::http::reply::Reply;
use crate::net::http::request::Request;
use crate::net::http::server::{self, Answer};
use crate::sys::clock;
use crate::sys::files::read_token;

const FRESH: Duration = Duration::from_millis(500);
const PAGES_MAX: usize = 16;

struct Web {
    core: Arc<Core>,
    trends: Arc<Trends>,
    access: Arc<Access>,
    started: Wall,
    views: Mutex<Vec<Arc<View>>>,
    /// Serializes requests that read much of the history.
    reading: Mutex<()>,
    /// Serializes requests that copy every row of the board.
    copying: Mutex<()>,
    /// The most recently seen fleet, with its display names for the whole fleet and for each group.
    names: Mutex<(Arc<Fleet>, NamesByGroup)>,
}

/// A snapshot of what one access level may see. A group's token gives the same level of detail as
/// public access, restricted to the group's targets.
struct View {
    made: Mono,
    now: Wall,
    grant: Grant,
    names: Arc<ShownNames>,
    /// The visible targets, sorted by display name.
    targets: Vec<Listed>,
    agents: Vec<AgentStatus>,
    /// Oldest first.
    events: Vec<Arc<Event>>,
    trends: Arc<Trends>,
    /// Rendered pages, cached by query.
    pages: Mutex<HashMap<Query, Arc<Page>>>,
}

/// A target's position in the fleet, and its overall state.
type Listed = (Ranked, Overall);
type NamesByGroup = HashMap<Option<Name>, Arc<ShownNames>>;

/// The result of a handler. The error is the HTTP error response.
type Result<T = Reply> = std::result::Result<T, Reply>;

/// Starts the HTTP server, and returns the bound address.
pub(in crate::manager) fn start(
    core: &Arc<Core>,
    access: Arc<Access>,
) -> error::Result<SocketAddr> {
    let web = Arc::new(Web::new(core, Trends::start(core)?, Arc::clone(&access)));
    server::start(&access, 0, move |request| {
        answer(&web, request).unwrap_or_else(|reply| page::dead_end(&web, request, reply).into())
    })
}

impl Web {
    fn new(core: &Arc<Core>, trends: Arc<Trends>, access: Arc<Access>) -> Web {
        let core = Arc::clone(core);
        let started = core.now();
        let (views, reading, copying, names) = Default::default();
        Web { core, trends, access, started, views, reading, copying, names }
    }

    /// Returns the display names for the current fleet, or for one of its groups.
    fn names(&self, group: Option<&Name>) -> Arc<ShownNames> {
        let mut names = self.names.lock().expect("names");
        let fleet = self.core.fleet();
        if !Arc::ptr_eq(&names.0, &fleet) {
            *names = (Arc::clone(&fleet), HashMap::new());
        }
        let make = || match group {
            Some(group) => ShownNames::of_group(&fleet, group),
            None => ShownNames::new(fleet, self.access.is_public.then_some(&self.core.identity)),
        };
        Arc::clone(names.1.entry(group.cloned()).or_insert_with(|| Arc::new(make())))
    }

    /// Determines a request's access level. A group's token is accepted wherever the manager's
    /// token would be.
    fn grant(&self, request: &Request) -> Result<Grant> {
        let fleet = self.core.fleet();
        if request.header("authorization").is_some() {
            for group in &fleet.groups {
                let Some(file) = &group.token_file else { continue };
                let file = fleet.base.join(file);
                if let Err(error) = read_token(&file) {
                    self.core.failed(error.to_string());
                    continue;
                }
                if access::shows(request, &file) {
                    if request.is_for_another_site() {
                        break;
                    }
                    return Ok(Grant::Group(group.name.clone()));
                }
            }
        }
        self.access.grant(request)
    }

    /// Returns the view for an access level, reusing a cached one if it is fresh.
    fn view(&self, grant: &Grant) -> Arc<View> {
        let mut views = self.views.lock().expect("views");
        let made = clock::mono();
        views.retain(|view| made.since(view.made) < FRESH);
        if let Some(view) = views.iter().find(|view| view.grant == *grant) {
            return Arc::clone(view);
        }
        let group = if let Grant::Group(group) = grant { Some(group) } else { None };
        let now = self.core.now();
        let names = self.names(group);
        let grant = grant.clone();
        let trends = Arc::clone(&self.trends);
        let is_public = grant != Grant::Everything;
        let places = if is_public { &names.public } else { &names.everything };
        let board = self.core.board();
        let states = board.states(places.iter().map(|of| &names.fleet.targets[of.0].name), now);
        let (agents, mut events) = board.around(now);
        drop(board);
        if is_public {
            events = events.iter().filter_map(|event| names.publish(event)).collect();
        }
        // Skip targets that aren't on the board, which can happen while the fleet is being
        // replaced.
        let targets = places.iter().zip(states).filter_map(|(place, state)| Some((*place, state?)));
        let targets = targets.collect();
        let pages = Mutex::default();
        trends.settle(&self.core, now);
        let view = View { made, now, grant, names, targets, agents, events, trends, pages };
        views.push(Arc::new(view));
        Arc::clone(&views[views.len() - 1])
    }

    /// Returns the per-agent rows of `targets`, with the view's states and display names.
    fn rows(&self, view: &View, targets: &[&Listed]) -> Vec<Vec<RowStatus>> {
        let board = self.core.board();
        let rows = |listed: &&Listed| {
            let rows = board.rows_of(&view.of(listed).name, listed.1, view.now).into_iter();
            rows.map(|row| RowStatus { target: view.name(listed).clone(), ..row }).collect()
        };
        targets.iter().map(rows).collect()
    }

    /// Returns the named target's rows and configuration. Clients with full access may also use its
    /// public name.
    fn target<'v>(&self, view: &'v View, name: &str) -> Result<(Vec<RowStatus>, &'v FleetTarget)> {
        let own = view.names.own.get(name).filter(|_| !view.is_public());
        let listed = view.target(own.map_or(name, Name::as_str)).ok_or_else(not_found)?;
        Ok((self.rows(view, &[listed]).swap_remove(0), view.of(listed)))
    }

    /// Returns a snapshot of the whole board. Cached views are dropped, so that no later response
    /// shows older data.
    fn whole(&self, view: &View) -> Snapshot {
        let whole = self.core.snapshot(view.now);
        self.views.lock().expect("views").clear();
        whole
    }

    fn page(&self, view: &View, query: &Query) -> Result<Arc<Page>> {
        let pages = || view.pages.lock().expect("pages");
        if let Some(page) = pages().get(query) {
            return Ok(Arc::clone(page));
        }
        let page = Arc::new(match &query.target {
            None => status_page::status(self, view, query),
            Some(name) => target_page::target(self, view, query, name)?,
        });
        if pages().len() < PAGES_MAX {
            pages().insert(query.clone(), Arc::clone(&page));
        }
        Ok(page)
    }
}

impl View {
    fn is_public(&self) -> bool {
        self.grant != Grant::Everything
    }

    fn of(&self, (place, _): &Listed) -> &FleetTarget {
        &self.names.fleet.targets[place.0]
    }

    /// Returns a target's display name in this view.
    fn name(&self, listed: &Listed) -> &Name {
        let own = &self.of(listed).name;
        self.names.shown.get(own).filter(|_| self.is_public()).unwrap_or(own)
    }

    /// Finds a target by its display name, or by a former name.
    fn target(&self, name: &str) -> Option<&Listed> {
        let find = |name: &str| {
            let place = self.targets.binary_search_by(|of| self.name(of).as_str().cmp(name));
            place.ok().map(|place| &self.targets[place])
        };
        let later = || self.names.fleet.edits.names.latest(&name.parse().ok()?);
        find(name).or_else(|| find(later()?.as_str()))
    }

    /// Maps a display name back to the target's name in the fleet file.
    fn own_name<'n>(&'n self, shown: &'n Name) -> &'n Name {
        self.names.own.get(shown.as_str()).filter(|_| self.is_public()).unwrap_or(shown)
    }
}

/// Routes a request to its handler.
fn answer(web: &Arc<Web>, request: &Request) -> Result<Answer> {
    let path = &request.path[1..];
    // Health checks need no token.
    match path {
        _ if !request.only_reads() => return api::change(web, request).map(Answer::from),
        "healthz" => return Ok(Reply::text(200, "ok").into()),
        "readyz" => return Ok(api::ready(web).into()),
        "login" if web.access.has_login() => {
            return access::login(&web.grant(request)?).map(Answer::from);
        }
        _ => {}
    }
    let grant = web.grant(request)?;
    let view = web.view(&grant);
    let reply = match path.split_once('/').unwrap_or((path, "")) {
        ("", "") | ("target", _) if request.query("live").is_some() => {
            return Ok(page::live(web, grant, Query::read(request)));
        }
        ("", "") | ("target", _) => page::whole(web, &view, &Query::read(request)),
        ("badge", picture) => api::badge(web, &view, picture),
        ("feed.atom", "") => outages::feed(web, &view),
        _ if view.is_public() => Err(not_found()),
        ("metrics", part @ ("" | "short")) => Ok(metrics::metrics(web, &view, part.is_empty())),
        ("api", path) => api::answer(web, &view, request, path),
        _ => Err(not_found()),
    };
    let explained = |reply: Reply| if view.is_public() { reply } else { reply.explained() };
    reply.map(Answer::from).map_err(explained)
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
pub mod simulated;
#[cfg(test)]
mod tests;
