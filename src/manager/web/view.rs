//! What one audience may see: the operator, the public, or the holders of one group's token.
//!
//! Pages, badges, the feed and reports are rendered from a [`View`] and nothing else. The fleet,
//! the board and the history are private to this module, so a renderer can't show what the view
//! withholds. Only the operator sees addresses, agents, sites, error messages and certificates.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use super::components::UptimeSummary;
use super::page::Page;
use super::public_names::{DisplayNames, Position};
use super::query::Query;
use super::{Result, Web, bad_request, history_unread, not_found};
use crate::base::time_zone::Zone;
use crate::manager::alerts::receiver::Receiver;
use crate::manager::board::{AgentStatus, OverallStatus, RowStatus};
use crate::manager::display::locations::{StateClass, class};
use crate::manager::evaluate::site::QualitySummary;
use crate::manager::history::report::{self, Report, ReportRequest};
use crate::manager::history::sites::SiteReport;
use crate::manager::history::trends::{Bar, Trends};
use crate::manager::history::uptime::Uptime;
use crate::manager::history::window::Outage;
use crate::manager::runtime::Core;
use crate::manager::silences;
use crate::model::alert::Change;
use crate::model::config::{Fleet, FleetTarget, Selection};
use crate::model::heartbeat::Timing;
use crate::model::maintenance::{GROUP, Pattern, Span};
use crate::model::stats::charts::{Probes, Series};
use crate::model::{Id, Mono, Name, TargetAddress, Wall};
use crate::net::http::access::{self, Grant};
use crate::net::http::reply::Reply;
use crate::sys::threads::lock;

/// A snapshot of what one audience may see. All targets go by the names that it knows them by.
pub struct View {
    pub created: Mono,
    pub grant: Grant,
    pub now: Wall,
    /// The time zone in which pages show times.
    pub zone: Zone,
    pub manager_id: Id,
    pub manager_started: Wall,
    /// The visible targets, sorted by name.
    pub targets: Vec<ListedTarget>,
    /// The visible agents.
    pub agents: Vec<AgentStatus>,
    /// The recent changes of visible targets and agents, oldest first, with the time at which each
    /// was announced.
    pub changes: Vec<(Wall, Change)>,
    /// What only the operator may see, or `None` for any other audience.
    pub operator: Option<OperatorView>,
    names: Arc<DisplayNames>,
    core: Arc<Core>,
    trends: Arc<Trends>,
    reading: Arc<Mutex<()>>,
    /// Rendered pages, cached by query.
    pages: Mutex<HashMap<Query, Arc<Page>>>,
}

/// Unfiltered access to the manager.
pub struct OperatorView {
    pub fleet: Arc<Fleet>,
    /// Whether the operator has a token with which to create silences.
    pub can_silence: bool,
    core: Arc<Core>,
}

/// A target that is visible in a [`View`].
pub struct ListedTarget {
    position: Position,
    pub overall: OverallStatus,
}

impl ListedTarget {
    pub fn class(&self) -> StateClass {
        class(&self.overall)
    }

    /// Returns the position of the target's group when groups are sorted by name.
    pub fn group_rank(&self) -> usize {
        self.position.group_rank
    }
}

impl OperatorView {
    pub fn receivers(&self) -> Vec<Receiver> {
        self.core.receivers.all()
    }

    /// If the fleet file is rejected, returns since when, and its problems, one per line.
    pub fn rejection(&self) -> Option<(Wall, String)> {
        self.core.rejection()
    }

    /// Returns a target's entry in the fleet file.
    pub fn config(&self, target: &ListedTarget) -> &FleetTarget {
        &self.fleet.targets[target.position.index]
    }
}

/// How often a target is checked.
pub enum Schedule {
    Probe { interval: Duration, timeout: Duration },
    Heartbeat(Timing),
}

impl View {
    /// Takes a snapshot for the audience `grant`, and refreshes the shared statistics.
    pub(super) fn new(web: &Web, grant: &Grant, created: Mono) -> View {
        let core = &web.core;
        let now = core.now();
        let names = match grant {
            Grant::Group(group) => web.names(Some(group)),
            Grant::Everything | Grant::Public => web.names(None),
        };
        let operator = (*grant == Grant::Everything).then(|| OperatorView {
            fleet: Arc::clone(&names.fleet),
            can_silence: web.access.allows_writes(),
            core: Arc::clone(core),
        });
        let is_operator = operator.is_some();
        let positions = if is_operator { &names.all_targets } else { &names.public_targets };

        let target_names =
            positions.iter().map(|position| &names.fleet.targets[position.index].name);
        let board = core.board();
        let states = board.states(target_names, now);
        let (agents, events) = board.agents_and_events(now);
        drop(board);

        let mut targets = Vec::new();
        for (&position, state) in positions.iter().zip(states) {
            // A target briefly has no state while a new fleet is applied.
            let Some(overall) = state else { continue };
            let overall = if is_operator { overall } else { without_locations(overall) };
            targets.push(ListedTarget { position, overall });
        }
        let mut changes = Vec::new();
        for event in events {
            let change =
                if is_operator { event.change.clone() } else { names.public_change(&event) };
            changes.extend(change.map(|change| (event.at, change)));
        }

        web.trends.refresh(core, now);
        View {
            created,
            grant: grant.clone(),
            now,
            zone: names.fleet.zone_of(None),
            manager_id: core.identity.id,
            manager_started: web.started,
            targets,
            agents: if is_operator { agents } else { Vec::new() },
            changes,
            operator,
            names,
            core: Arc::clone(core),
            trends: Arc::clone(&web.trends),
            reading: Arc::clone(&web.reading),
            pages: Mutex::default(),
        }
    }

    pub fn cached_pages(&self) -> MutexGuard<'_, HashMap<Query, Arc<Page>>> {
        lock(&self.pages)
    }

    pub fn title(&self) -> &str {
        self.names.fleet.page.title.as_deref().unwrap_or("tcpmon")
    }

    pub fn note(&self) -> &str {
        &self.names.fleet.page.note
    }

    fn config(&self, target: &ListedTarget) -> &FleetTarget {
        &self.names.fleet.targets[target.position.index]
    }

    pub fn display_name(&self, target: &ListedTarget) -> &Name {
        self.shown_name(&self.config(target).name)
    }

    pub fn group(&self, target: &ListedTarget) -> Option<&Name> {
        self.config(target).group.as_ref()
    }

    pub fn tags(&self, target: &ListedTarget) -> &[Name] {
        &self.config(target).tags
    }

    /// Returns a target's address, or `None` if the audience may not see it.
    pub fn address(&self, target: &ListedTarget) -> Option<String> {
        Some(self.operator.as_ref()?.config(target).full_address().to_string())
    }

    pub fn schedule(&self, target: &ListedTarget) -> Schedule {
        let config = self.config(target);
        if let Some(timing) = config.kind.timing() {
            return Schedule::Heartbeat(timing);
        }
        let settings = self.names.fleet.resolved(config);
        Schedule::Probe { interval: settings.interval, timeout: settings.timeout }
    }

    /// Returns the name on the public page of the target that the fleet file or this view calls
    /// `name`, or `None` if the target is not on that page.
    pub fn public_name(&self, name: &str) -> Option<&Name> {
        self.names.public_names.get(self.names.resolve_pseudonym(name))
    }

    /// Maps a name in the fleet file to the audience's name for the target.
    fn shown_name<'n>(&'n self, name: &'n Name) -> &'n Name {
        match self.operator {
            Some(_) => name,
            None => self.names.public_names.get(name).unwrap_or(name),
        }
    }

    /// The inverse of [`View::shown_name`].
    fn fleet_name<'n>(&'n self, name: &'n Name) -> &'n Name {
        match self.operator {
            Some(_) => name,
            None => self.names.fleet_names.get(name).unwrap_or(name),
        }
    }

    /// Finds a target by its name in this view, or by a former name that the audience could see.
    /// The operator may also use the name on the public page.
    pub fn find(&self, name: &str) -> Option<&ListedTarget> {
        let name = if self.operator.is_some() { self.names.resolve_pseudonym(name) } else { name };
        if let Some(target) = self.find_by_display_name(name) {
            return Some(target);
        }
        let catalogue = &self.names.fleet.catalogue;
        let name = name.parse().ok()?;
        let target = catalogue.holder(&name, catalogue.stamp())?;
        if self.operator.is_none() && !self.names.has_shown(target, &name) {
            return None;
        }
        self.find_by_display_name(target.label.as_str())
    }

    fn find_by_display_name(&self, name: &str) -> Option<&ListedTarget> {
        let index = self
            .targets
            .binary_search_by(|target| self.display_name(target).as_str().cmp(name))
            .ok()?;
        Some(&self.targets[index])
    }

    /// Like [`View::find`], but also returns the target's rows, and fails with status 404.
    pub fn find_with_rows(&self, name: &str) -> Result<(Vec<RowStatus>, &ListedTarget)> {
        let target = self.find(name).ok_or_else(not_found)?;
        Ok((self.rows(&[target]).swap_remove(0), target))
    }

    /// Returns each target's status as seen by each of its agents.
    pub fn rows(&self, targets: &[&ListedTarget]) -> Vec<Vec<RowStatus>> {
        let board = self.core.board();
        let mut rows_by_target = Vec::new();
        for target in targets {
            let mut rows = board.rows_of(&self.config(target).name, target.overall, self.now);
            if self.operator.is_none() {
                let name = self.display_name(target);
                rows = rows.into_iter().map(|row| anonymous_row(row, name)).collect();
            }
            rows_by_target.push(rows);
        }
        rows_by_target
    }

    /// Returns the combined uptime of all visible targets. It is cached, because there may be many.
    pub fn total_uptime(&self) -> Arc<UptimeSummary> {
        let names = &self.names;
        let cache =
            if self.operator.is_some() { &names.total_uptime } else { &names.public_uptime };
        lock(cache).get(|| {
            let names = self.targets.iter().map(|target| self.display_name(target));
            UptimeSummary::sum(names.map(|name| UptimeSummary::new(self, name, None)))
        })
    }

    /// Returns when the visible part of a target's history begins.
    pub fn history_start(&self, target: &Name) -> Option<Wall> {
        self.trends.lock_data().past.since(self.fleet_name(target), &self.names.part)
    }

    /// Returns a target's uptime as seen by `agent`, or by all agents if that is `None`.
    pub fn uptime(&self, target: &Name, agent: Option<&Name>, days: u32) -> Uptime {
        let target = self.fleet_name(target);
        self.trends.lock_data().past.uptime_of(target, agent, days, self.now, &self.names.part)
    }

    pub fn bars(&self, target: &Name, agent: Option<&Name>, unit: Series) -> Vec<Bar> {
        let target = self.fleet_name(target);
        self.trends.lock_data().past.bars(target, agent, unit, self.now, &self.names.part)
    }

    pub fn probes(&self, target: &Name, unit: Series) -> Vec<Probes> {
        let target = self.fleet_name(target);
        self.trends.lock_data().past.probes(target, None, unit, self.now, &self.names.part)
    }

    /// Returns one series for each of a target's first `rows_max` rows. It has the median latency
    /// of each time bucket in microseconds, or 0 if no probe succeeded.
    ///
    /// The history has a separate series for each group that the target has been in, and for each
    /// machine that has run under an agent's name. Each bucket gets the highest of their medians.
    pub fn latencies(
        &self,
        target: &ListedTarget,
        range: Series,
        rows_max: usize,
    ) -> Vec<Vec<u64>> {
        let name = &self.config(target).name;
        let rows = self.core.board().rows_of(name, target.overall, self.now);
        let trend_data = self.trends.lock_data();
        let mut lines = Vec::new();
        for row in rows.iter().take(rows_max) {
            let counts = trend_data.past.counts(name, &row.agent, &self.names.part);
            let mut all_series = counts.map(|counts| counts.latencies(range, self.now));
            let mut merged = all_series.next().unwrap_or_default();
            for series in all_series {
                for (highest, us) in merged.iter_mut().zip(series) {
                    *highest = us.max(*highest);
                }
            }
            lines.push(merged);
        }
        lines
    }

    /// Returns the outages of one or all of the view's targets within `window`, newest first.
    ///
    /// # Errors
    ///
    /// Fails with status 503 while the history is still being read.
    pub fn outages(&self, target: Option<&Name>, window: Span) -> Result<Vec<Outage>> {
        let selected = target.map(|target| self.fleet_name(target));
        let trend_data = self.trends.lock_data();
        if !trend_data.is_complete {
            return Err(history_unread());
        }
        let mut outages = trend_data.past.outages(window, &self.names.part, |name| {
            let is_listed = match self.operator {
                Some(_) => self.find_by_display_name(name.as_str()).is_some(),
                None => self.names.public_names.contains_key(name),
            };
            is_listed && selected.is_none_or(|selected| selected == name)
        });
        if self.operator.is_none() {
            for outage in &mut outages {
                *outage = outage.anonymous(self.shown_name(&outage.target));
            }
        }
        Ok(outages)
    }

    /// Returns the availability of the visible sites within `window`.
    pub fn sites(&self, window: Span) -> Vec<SiteReport> {
        match self.operator {
            Some(_) => self.trends.lock_data().past.sites(window, &Selection::default(), self.now),
            None => Vec::new(),
        }
    }

    /// Returns the history of one visible site within `window`.
    pub fn site(&self, agent: &AgentStatus, window: Span) -> Option<SiteReport> {
        self.operator.as_ref()?;
        let past = &self.trends.lock_data().past;
        Some(past.site_report(&agent.name, window, &Selection::default(), self.now))
    }

    /// Returns the quality of a visible site's line in each time bucket of `range`.
    pub fn line_chart(&self, agent: &AgentStatus, range: Series) -> Vec<QualitySummary> {
        match self.operator {
            Some(_) => self.trends.lock_data().past.line_chart(&agent.name, range, self.now),
            None => Vec::new(),
        }
    }

    /// Returns the targets that `pattern` selects. The default is all that the audience may get a
    /// report on.
    ///
    /// # Errors
    ///
    /// Fails if the pattern is invalid, matches nothing, or is not allowed for this audience.
    pub fn select(&self, pattern: Option<&str>) -> Result<Selected> {
        let (patterns, selection) = match &self.grant {
            Grant::Public => return Err(access::login_required()),
            Grant::Everything => {
                let patterns =
                    Vec::from_iter(pattern.map(|text| self.parse_pattern(text)).transpose()?);
                let texts: Vec<String> = patterns.iter().map(Pattern::to_string).collect();
                let selection = silences::select_past(&texts, &self.names.fleet)
                    .map_err(|error| Reply::text(404, &error.to_string()))?;
                (patterns, selection)
            }
            Grant::Group(group) => {
                let own_pattern = format!("{GROUP}{group}");
                if pattern.is_some_and(|pattern| pattern != own_pattern) {
                    return Err(Reply::text(403, "target: this token covers only its own group"));
                }
                (own_pattern.parse().into_iter().collect(), Selection::of_group(group))
            }
        };
        Ok(Selected { zone: self.core.fleet().zone_for(&patterns), patterns, selection })
    }

    fn parse_pattern(&self, text: &str) -> Result<Pattern> {
        let pattern = self.names.resolve_pseudonym(text).parse();
        pattern.map_err(|_| bad_request("target", "expected the name of a target"))
    }

    /// Builds a report on the `selected` targets.
    pub fn report(&self, request: ReportRequest, selected: &Selected) -> Result<Report> {
        let fleet = self.core.fleet();
        let request = request.for_customer(&fleet, &selected.patterns);
        let _guard = lock(&self.reading);
        let report = report::build(self.core.data(), &fleet, request, &selected.selection)?;
        Ok(if self.operator.is_some() { report } else { report.without_private_details() })
    }
}

/// Targets that an audience may get a report on, as returned by [`View::select`].
pub struct Selected {
    /// The time zone of the report: the fleet's, or that of the only selected group.
    pub zone: Zone,
    patterns: Vec<Pattern>,
    selection: Selection,
}

impl Selected {
    pub fn selection(&self) -> &Selection {
        &self.selection
    }
}

/// Removes what an overall status says about certificates and individual locations.
fn without_locations(overall: OverallStatus) -> OverallStatus {
    OverallStatus {
        cert_due: false,
        has_other_certificate: false,
        is_partly_down: false,
        partial_outage_since: None,
        ..overall
    }
}

/// Returns the measurements in `row`, without anything that identifies a host or an agent. Every
/// field is listed, so that a new one can't be passed on by accident.
fn anonymous_row(row: RowStatus, target: &Name) -> RowStatus {
    let mut address = TargetAddress::default();
    if !row.address.kind.uses_network() {
        address.kind = row.address.kind;
    }
    RowStatus {
        target: target.clone(),
        address,
        agent: Name::default(),
        interval: row.interval,
        first_within: row.first_within,
        state: row.state,
        since: row.since,
        flapping: row.flapping,
        at: row.at,
        us: row.us,
        why: None,
        text: Box::default(),
        loss: row.loss,
        recent: row.recent,
        certificate: None,
        last_run: row.last_run,
        next_due: row.next_due,
        overall: row.overall,
    }
}
