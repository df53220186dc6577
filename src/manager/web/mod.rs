//! The manager's HTTP interface: the status page, the API, metrics and badges.
//!
//! Apart from silences and heartbeats, the interface is read-only. It runs on its own threads,
//! reads the history from disk, and computes only what a response needs. Target states are cached
//! for half a second, and all clients share that cache.
//!
//! Public responses never contain addresses, agents, error messages from agents, or target names
//! that are derived from an address.

mod api;
mod components;
mod latency_chart;
mod metrics;
mod outages;
mod page;
mod public_names;
mod query;
mod report;
mod sites;
mod status_page;
mod target_page;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use self::page::Page;
use self::public_names::{DisplayNames, Position};
use self::query::Query;
use crate::agent::heartbeat_route::HeartbeatRoute;
use crate::base::error::{self, Error};
use crate::base::time_zone::Zone;
use crate::manager::board::{AgentStatus, Event, OverallStatus, RowStatus, Snapshot};
use crate::manager::display::locations::{StateClass, class};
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

/// How long a cached [`View`] is reused before it is rebuilt.
const VIEW_LIFETIME: Duration = Duration::from_millis(500);
/// Maximum number of rendered pages that each `View` caches.
const PAGES_MAX: usize = 16;

/// The state shared by all HTTP requests.
struct Web {
    core: Arc<Core>,
    trends: Arc<Trends>,
    access: Arc<Access>,
    started: Wall,
    views: Mutex<Vec<Arc<View>>>,
    /// Held while a request reads a large part of the history, so that only one such request runs
    /// at a time.
    reading: Mutex<()>,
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

/// A snapshot of the data that clients with one access level may see. A client with a group's
/// access token sees only that group's targets, in the same detail as on the public page.
struct View {
    created: Mono,
    now: Wall,
    /// The time zone in which pages show times.
    zone: Zone,
    grant: Grant,
    names: Arc<DisplayNames>,
    /// The visible targets, sorted by display name.
    targets: Vec<ListedTarget>,
    agents: Vec<AgentStatus>,
    /// The recent events, oldest first.
    events: Vec<Arc<Event>>,
    trends: Arc<Trends>,
    /// Rendered pages, cached by query.
    pages: Mutex<HashMap<Query, Arc<Page>>>,
}

/// A target that is visible in a [`View`].
struct ListedTarget {
    position: Position,
    overall: OverallStatus,
}

impl ListedTarget {
    fn class(&self) -> StateClass {
        class(&self.overall)
    }
}

/// The result of a handler. The error is the HTTP error response.
type Result<T = Reply> = std::result::Result<T, Reply>;

/// Starts the HTTP server, and returns the bound address.
pub(in crate::manager) fn start(
    core: &Arc<Core>,
    access: Arc<Access>,
) -> error::Result<SocketAddr> {
    let web = Arc::new(Web::new(core, Trends::start(core)?, Arc::clone(&access)));
    server::start(&access, 0, move |request| {
        answer(&web, request).unwrap_or_else(|reply| page::error_page(&web, request, reply).into())
    })
}

impl Web {
    fn new(core: &Arc<Core>, trends: Arc<Trends>, access: Arc<Access>) -> Web {
        Web {
            core: Arc::clone(core),
            trends,
            access,
            started: core.now(),
            views: Mutex::default(),
            reading: Mutex::default(),
            copying: Mutex::default(),
            names: Mutex::default(),
        }
    }

    /// Returns the display names for the current fleet, or for one of its groups.
    fn names(&self, group: Option<&Name>) -> Arc<DisplayNames> {
        let mut cache = self.names.lock().expect("the name cache is not poisoned");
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
        let fleet = self.core.fleet();
        if request.header("authorization").is_some() {
            for group in &fleet.groups {
                let Some(file) = &group.token_file else { continue };
                let file = fleet.base.join(file);
                if let Err(error) = read_token(&file) {
                    self.core.report_failure(error.to_string());
                    continue;
                }
                if access::presents_token(request, &file) {
                    // Ignore the group's token if a page on another website made the request. That
                    // page could embed the response or measure its timing.
                    if request.is_cross_site_embed() {
                        break;
                    }
                    return Ok(Grant::Group(group.name.clone()));
                }
            }
        }
        self.access.grant(request)
    }

    /// Returns a snapshot of the data that is visible at the access level `grant`. A cached
    /// snapshot is reused if it is recent enough.
    fn view(&self, grant: &Grant) -> Arc<View> {
        let mut views = self.views.lock().expect("the view cache is not poisoned");
        let now = clock::mono();
        views.retain(|view| now.since(view.created) < VIEW_LIFETIME);
        if let Some(view) = views.iter().find(|view| view.grant == *grant) {
            return Arc::clone(view);
        }
        let view = Arc::new(self.build_view(grant, now));
        views.push(Arc::clone(&view));
        view
    }

    /// Takes a new snapshot of the targets, agents and events for the access level `grant`, and
    /// refreshes the shared statistics. `created` is the time from which the view's cache lifetime
    /// is measured.
    fn build_view(&self, grant: &Grant, created: Mono) -> View {
        let now = self.core.now();
        let names = match grant {
            Grant::Group(group) => self.names(Some(group)),
            _ => self.names(None),
        };
        let is_public = *grant != Grant::Everything;
        let positions = if is_public { &names.public_targets } else { &names.all_targets };

        let target_names =
            positions.iter().map(|position| &names.fleet.targets[position.index].name);
        let board = self.core.board();
        let states = board.states(target_names, now);
        let (agents, mut events) = board.agents_and_events(now);
        drop(board);

        if is_public {
            events = events.iter().filter_map(|event| names.public_event(event)).collect();
        }
        let mut targets = Vec::new();
        for (&position, state) in positions.iter().zip(states) {
            // Skip targets that have no state yet. This happens briefly while a new fleet is
            // applied.
            if let Some(overall) = state {
                targets.push(ListedTarget { position, overall });
            }
        }

        self.trends.refresh(&self.core, now);
        View {
            created,
            now,
            zone: names.fleet.zone_of(None),
            grant: grant.clone(),
            names,
            targets,
            agents,
            events,
            trends: Arc::clone(&self.trends),
            pages: Mutex::default(),
        }
    }

    /// Returns each target's status as seen by each of its agents. The targets' overall states and
    /// display names are taken from `view`.
    fn agent_rows(&self, view: &View, targets: &[&ListedTarget]) -> Vec<Vec<RowStatus>> {
        let board = self.core.board();
        let mut rows_by_target = Vec::new();
        for target in targets {
            let mut rows = board.rows_of(&view.config(target).name, target.overall, view.now);
            for row in &mut rows {
                row.target = view.display_name(target).clone();
            }
            rows_by_target.push(rows);
        }
        rows_by_target
    }

    /// Returns the named target's per-agent statuses and its configuration. Clients with full
    /// access may identify the target either by its name in the fleet file or by its public
    /// pseudonym.
    fn find_target<'v>(
        &self,
        view: &'v View,
        name: &str,
    ) -> Result<(Vec<RowStatus>, &'v FleetTarget)> {
        let name = if view.is_public() { name } else { view.names.resolve_pseudonym(name) };
        let target = view.find(name).ok_or_else(not_found)?;
        let rows = self.agent_rows(view, &[target]).swap_remove(0);
        Ok((rows, view.config(target)))
    }

    /// Returns a snapshot of all targets and agents. Also clears the cache of views, so that no
    /// later response shows data older than this snapshot.
    fn full_snapshot(&self, view: &View) -> Snapshot {
        let snapshot = self.core.snapshot(view.now);
        self.views.lock().expect("the view cache is not poisoned").clear();
        snapshot
    }

    /// Returns the page for a query, from the view's cache if possible.
    fn page(&self, view: &View, query: &Query) -> Result<Arc<Page>> {
        if let Some(page) = view.cached_pages().get(query) {
            return Ok(Arc::clone(page));
        }
        let page = Arc::new(match &query.target {
            None => status_page::render(self, view, query),
            Some(name) => target_page::render(self, view, query, name)?,
        });
        let mut cache = view.cached_pages();
        if cache.len() < PAGES_MAX {
            cache.insert(query.clone(), Arc::clone(&page));
        }
        Ok(page)
    }
}

impl View {
    fn is_public(&self) -> bool {
        self.grant != Grant::Everything
    }

    fn cached_pages(&self) -> MutexGuard<'_, HashMap<Query, Arc<Page>>> {
        self.pages.lock().expect("the page cache is not poisoned")
    }

    /// Returns a target's entry in the fleet file.
    fn config(&self, target: &ListedTarget) -> &FleetTarget {
        &self.names.fleet.targets[target.position.index]
    }

    /// Returns a target's display name in this view.
    fn display_name(&self, target: &ListedTarget) -> &Name {
        let name = &self.config(target).name;
        if self.is_public() { self.names.public_names.get(name).unwrap_or(name) } else { name }
    }

    /// Maps a display name back to the target's name in the fleet file.
    fn fleet_name<'n>(&'n self, name: &'n Name) -> &'n Name {
        if self.is_public() { self.names.fleet_names.get(name).unwrap_or(name) } else { name }
    }

    /// Finds a target by its display name, or by a former name.
    fn find(&self, name: &str) -> Option<&ListedTarget> {
        if let Some(target) = self.find_by_display_name(name) {
            return Some(target);
        }
        let catalogue = &self.names.fleet.catalogue;
        let target = catalogue.holder(&name.parse().ok()?, catalogue.stamp())?;
        self.find_by_display_name(target.label.as_str())
    }

    fn find_by_display_name(&self, name: &str) -> Option<&ListedTarget> {
        let index = self
            .targets
            .binary_search_by(|target| self.display_name(target).as_str().cmp(name))
            .ok()?;
        Some(&self.targets[index])
    }
}

/// Routes a request to its handler.
fn answer(web: &Arc<Web>, request: &Request) -> Result<Answer> {
    if HeartbeatRoute::matches(request) {
        return Ok(web.core.answer_heartbeat(request).into());
    }
    let path = &request.path[1..];
    if !request.is_read_only() {
        return api::handle_write(web, request).map(Answer::from);
    }
    // Answer health checks without requiring a token.
    match path {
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
            return Ok(page::stream_updates(web, grant, request));
        }
        ("", "") | ("target", _) => page::document(web, &view, &Query::from_request(request)),
        ("badge", file) => api::badge(web, &view, file),
        ("report", "") if !path.ends_with('/') => report::page(web, &view, request),
        ("feed.atom", "") => outages::feed(web, &view),
        _ if view.is_public() => Err(not_found()),
        ("metrics", part @ ("" | "short")) => Ok(metrics::render(web, &view, part.is_empty())),
        ("api", "v1/report") => report::api(web, &view, request),
        ("api", path) => api::handle_read(web, &view, request, path),
        _ => Err(not_found()),
    };
    match reply {
        Ok(reply) => Ok(reply.into()),
        // Don't add the error's cause to a public response, because it could reveal private
        // information.
        Err(error) if view.is_public() => Err(error),
        Err(error) => Err(error.with_cause_in_body()),
    }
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
#[path = "../../sim/fakes/web.rs"]
pub mod simulated;
#[cfg(test)]
mod tests;
