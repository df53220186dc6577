//! What the manager shows over HTTP: the status page, the API, metrics, badges.
//!
//! Always: it only looks, but for silences. It has threads of its own, and works out only what an
//! answer shows: of most targets no more than the state, at most twice a second however many ask. It
//! reads the history from disk as anyone could. What is for everyone has neither addresses nor agents
//! nor what they said, and no name that tells an address.

mod api;
mod metrics;
mod outages;
mod page;
mod parts;
mod query;
mod shown;
mod status;
mod target;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use self::page::Page;
use self::query::Query;
use self::shown::{Ranked, ShownNames};
use crate::clock;
use crate::config::{Fleet, FleetTarget};
use crate::error::{self, Error};
use crate::files::read_token;
use crate::http::access::{self, Access, Grant};
use crate::http::reply::Reply;
use crate::http::request::Request;
use crate::http::server::{self, Answer};
use crate::manager::board::{AgentStatus, Event, Overall, RowStatus, Snapshot};
use crate::manager::core::Core;
use crate::manager::past::trends::Trends;
use crate::model::{Mono, Name, Wall};

const FRESH: Duration = Duration::from_millis(500);
const PAGES_MAX: usize = 16;

struct Web {
    core: Arc<Core>,
    trends: Arc<Trends>,
    access: Arc<Access>,
    started: Wall,
    views: Mutex<Vec<Arc<View>>>,
    /// Whoever holds it reads much of the history; the others wait.
    reading: Mutex<()>,
    /// The same of all rows.
    copying: Mutex<()>,
    /// The fleet at the last look, and its names for everyone, and for each group.
    names: Mutex<(Arc<Fleet>, NamesByGroup)>,
}

/// What is seen at one moment, of which some may be hidden. Who sees a group is like everyone, but for its targets.
struct View {
    made: Mono,
    now: Wall,
    grant: Grant,
    names: Arc<ShownNames>,
    /// Those that may be seen, by the names that are shown.
    targets: Vec<Listed>,
    agents: Vec<AgentStatus>,
    /// Oldest first.
    events: Vec<Arc<Event>>,
    trends: Arc<Trends>,
    /// Finished pages, by what was asked for.
    pages: Mutex<HashMap<Query, Arc<Page>>>,
}

/// A target in short.
type Listed = (Ranked, Overall);
type NamesByGroup = HashMap<Option<Name>, Arc<ShownNames>>;

/// An answer, or the reply to what can't be answered.
type Result<T = Reply> = std::result::Result<T, Reply>;

/// Answers HTTP for this manager from now on; where.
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
        let (core, started) = (Arc::clone(core), core.now());
        let (views, reading, copying, names) = Default::default();
        Web { core, trends, access, started, views, reading, copying, names }
    }

    /// What the targets of the fleet in force are called, or those of a group.
    fn names(&self, group: Option<&Name>) -> Arc<ShownNames> {
        let (mut names, fleet) = (self.names.lock().expect("names"), self.core.fleet());
        if !Arc::ptr_eq(&names.0, &fleet) {
            *names = (Arc::clone(&fleet), HashMap::new());
        }
        let make = || match group {
            Some(group) => ShownNames::of_group(&fleet, group),
            None => ShownNames::new(fleet, self.access.is_public.then_some(&self.core.identity)),
        };
        Arc::clone(names.1.entry(group.cloned()).or_insert_with(|| Arc::new(make())))
    }

    /// What a request may see. A group's token counts wherever the manager's own one would.
    fn grant(&self, request: &Request) -> Result<Grant> {
        let fleet = self.core.fleet();
        let mut groups = fleet.groups.iter().filter(|_| request.header("authorization").is_some());
        let group = groups.find(|group| {
            let Some(file) = &group.token_file else { return false };
            let file = fleet.base.join(file);
            let read = read_token(&file).map_err(|error| self.core.failed(error.to_string()));
            read.is_ok() && access::shows(request, &file)
        });
        let group = group.filter(|_| !request.is_for_another_site());
        group.map_or_else(|| self.access.grant(request), |of| Ok(Grant::Group(of.name.clone())))
    }

    /// What is seen now, or was a moment ago.
    fn view(&self, grant: &Grant) -> Arc<View> {
        let mut views = self.views.lock().expect("views");
        let made = clock::mono();
        views.retain(|view| made.since(view.made) < FRESH);
        if let Some(view) = views.iter().find(|view| view.grant == *grant) {
            return Arc::clone(view);
        }
        let group = if let Grant::Group(group) = grant { Some(group) } else { None };
        let (now, names, grant) = (self.core.now(), self.names(group), grant.clone());
        let (trends, is_public) = (Arc::clone(&self.trends), grant != Grant::Everything);
        let places = if is_public { &names.public } else { &names.everything };
        let board = self.core.board();
        let states = board.states(places.iter().map(|of| &names.fleet.targets[of.0].name), now);
        let (agents, mut events) = board.around(now);
        drop(board);
        if is_public {
            events = events.iter().filter_map(|event| names.publish(event)).collect();
        }
        // One that the fleet has no more is about to leave the board, too.
        let targets = places.iter().zip(states).filter_map(|(place, state)| Some((*place, state?)));
        let (targets, pages) = (targets.collect(), Mutex::default());
        trends.settle(&self.core, now);
        let view = View { made, now, grant, names, targets, agents, events, trends, pages };
        views.push(Arc::new(view));
        Arc::clone(&views[views.len() - 1])
    }

    /// The rows of some targets. Their states and names are those of the view.
    fn rows(&self, view: &View, targets: &[&Listed]) -> Vec<Vec<RowStatus>> {
        let board = self.core.board();
        let rows = |listed: &&Listed| {
            let rows = board.rows_of(&view.of(listed).name, listed.1, view.now).into_iter();
            rows.map(|row| RowStatus { target: view.name(listed).clone(), ..row }).collect()
        };
        targets.iter().map(rows).collect()
    }

    /// The rows of the target with this name, and what the fleet says of it. Who sees everything may use
    /// the public name, too.
    fn target<'v>(&self, view: &'v View, name: &str) -> Result<(Vec<RowStatus>, &'v FleetTarget)> {
        let own = view.names.own.get(name).filter(|_| !view.is_public());
        let listed = view.target(own.map_or(name, Name::as_str)).ok_or_else(not_found)?;
        Ok((self.rows(view, &[listed]).swap_remove(0), view.of(listed)))
    }

    /// The board with all rows. No later answer is older.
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
            None => status::status(self, view, query),
            Some(name) => target::target(self, view, query, name)?,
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

    /// What it is called here.
    fn name(&self, listed: &Listed) -> &Name {
        let own = &self.of(listed).name;
        self.names.shown.get(own).filter(|_| self.is_public()).unwrap_or(own)
    }

    /// The target that is called so, or was before.
    fn target(&self, name: &str) -> Option<&Listed> {
        let find = |name: &str| {
            let place = self.targets.binary_search_by(|of| self.name(of).as_str().cmp(name));
            place.ok().map(|place| &self.targets[place])
        };
        let later = || self.names.fleet.edits.names.latest(&name.parse().ok()?);
        find(name).or_else(|| find(later()?.as_str()))
    }

    /// What the fleet file calls a target of this view.
    fn own_name<'n>(&'n self, shown: &'n Name) -> &'n Name {
        self.names.own.get(shown.as_str()).filter(|_| self.is_public()).unwrap_or(shown)
    }
}

/// Every address that there is, but for those of the API.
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
