//! What one audience may see: the operator, the public, or the holders of one group's token.
//!
//! Pages, badges, the feed and reports are rendered from a [`View`] and nothing else. The fleet,
//! the board and the history are private to this module, so a renderer can't show what the view
//! withholds. Only the operator sees addresses, agents, sites, error messages and certificates,
//! except that a group's page and report include the lines of its own sites, and causes in plain words.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use super::components::{UptimeSummary, time_element};
use super::own_sites::lines_of_group;
use super::page_cache::PageCache;
use super::public_names::DisplayNames;
use super::strip::Scale;
use super::totals::Totals;
use super::{Result, Web, bad_request, history_unread, not_found};
use crate::base::html::Html;
use crate::base::time_zone::Zone;
use crate::base::units::format_duration;
use crate::fleet::{Fleet, FleetTarget, Selection};
use crate::manager::board::{AgentStatus, Devices, OverallStatus, RowStatus, State, TargetStatus};
use crate::manager::evaluate::packet_loss::WINDOW_LEN;
use crate::manager::history::chart_data::{ChartReader, ChartRequest, SiteChart, TargetChart};
use crate::manager::history::report::{Format, Report, ReportRequest, Subject, in_plain_words};
use crate::manager::history::runs::{TOLERANCE, latest_runs};
use crate::manager::history::sites::SiteReport;
use crate::manager::history::trends::{Bar, Trends, last_days};
use crate::manager::history::uptime::{DownSpan, Uptime};
use crate::manager::history::window::{OngoingLoss, Outage};
use crate::manager::runtime::Core;
use crate::manager::silences::{Cause, MutePeriod};
use crate::manager::view::locations::{StateClass, class, latest_latency, site_title};
use crate::model::alert::Change;
use crate::model::heartbeat::JobRun;
use crate::model::maintenance::{AGENT, GROUP, Pattern, Span};
use crate::model::stats::Ratio;
use crate::model::stats::buckets::Grid;
use crate::model::stats::charts::{Probes, Series};
use crate::model::wording::{Concern, Reason, RunResult, leading_site};
use crate::model::{Id, Mono, Name, TargetAddress, Wall, millis};
use crate::net::http::access::{self, Grant};
use crate::net::http::reply::Reply;
use crate::sys::threads::lock;

/// A snapshot of what one audience may see. All targets go by the names that it knows them by.
pub struct View {
    pub created: Mono,
    pub grant: Grant,
    /// Whether the public can log in to see more.
    pub has_login: bool,
    pub now: Wall,
    /// The time zone in which pages show times.
    pub zone: Zone,
    pub manager_id: Id,
    pub manager_started: Wall,
    /// The visible targets, sorted by name.
    pub targets: Vec<ListedTarget>,
    /// The positions of the visible targets that no agent probes yet, which have no state.
    unprobed: Vec<usize>,
    /// The visible agents.
    pub agents: Vec<AgentStatus>,
    /// What a group may see of the sites that it has to itself.
    own_lines: Vec<AgentStatus>,
    /// The recent changes of visible targets and agents, oldest first.
    pub changes: Vec<Change>,
    /// What only the operator may see, or `None` for any other audience.
    pub operator: Option<OperatorView>,
    names: Arc<DisplayNames>,
    /// The visible periods of the targets' histories.
    part: Selection,
    core: Arc<Core>,
    trends: Arc<Trends>,
    charts: Arc<ChartReader>,
    reading: Arc<Mutex<()>>,
    losses: Arc<HashMap<Name, OngoingLoss>>,
    pub pages: PageCache,
}

/// Unfiltered access to the manager.
pub struct OperatorView {
    pub fleet: Arc<Fleet>,
    /// Whether the operator has a token with which to create silences.
    pub can_silence: bool,
    /// The current and upcoming silences, earliest first.
    pub silences: Vec<MutePeriod>,
    pub devices: Devices,
    pub core: Arc<Core>,
}

/// A target that is visible in a [`View`].
pub struct ListedTarget {
    position: usize,
    pub section: Section,
    pub overall: OverallStatus,
    /// When the target's loss began, if it is lossy or has notable loss.
    pub loss_since: Option<Wall>,
}

/// The heading under which a target stands on the status page, in the order of the page.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Section {
    /// The devices of the site of this agent, which has no group to itself.
    Site(Name),
    /// The targets of a group and, if it stands for a site, the other devices there.
    Group(Name),
    Others,
}

impl Section {
    /// Returns the ID of the section's heading, to which people may link.
    pub fn id(&self) -> String {
        match self {
            Section::Site(agent) => format!("devices-{agent}"),
            Section::Group(group) => format!("g-{group}"),
            Section::Others => "g-".to_string(),
        }
    }
}

impl ListedTarget {
    pub fn class(&self) -> StateClass {
        class(&self.overall)
    }

    /// Returns the key that sorts the worst problem with alerts first. Only a problem changes the order.
    pub(super) fn rank(&self) -> (Concern, StateClass) {
        let class = if self.overall.has_problem() { self.class() } else { StateClass::Up };
        (self.overall.concern(), class)
    }
}

impl OperatorView {
    fn new(web: &Web, fleet: &Arc<Fleet>, now: Wall) -> OperatorView {
        let mut silences = web.core.silences().entries(fleet, now);
        silences.retain(|entry| entry.cause == Cause::Silence);
        OperatorView {
            fleet: Arc::clone(fleet),
            can_silence: web.access.allows_writes(),
            silences,
            devices: web.core.board().devices(fleet),
            core: Arc::clone(&web.core),
        }
    }

    /// Returns a target's entry in the fleet file.
    pub fn config(&self, target: &ListedTarget) -> &FleetTarget {
        &self.fleet.targets[target.position]
    }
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
        let operator =
            (*grant == Grant::Everything).then(|| OperatorView::new(web, &names.fleet, now));
        let is_operator = operator.is_some();
        let positions = if is_operator { &names.all_targets } else { &names.public_targets };

        let target_names = positions.iter().map(|&position| &names.fleet.targets[position].name);
        let board = core.board();
        let states = board.states(target_names, now);
        let agents = board.agent_statuses(now);
        let events = board.events_after(0);
        drop(board);

        let mut targets = Vec::new();
        let mut unprobed = Vec::new();
        for (position, state) in positions.iter().copied().zip(states) {
            let config = &names.fleet.targets[position];
            let Some(mut overall) = state else {
                // Any target briefly has no state while a new fleet is applied.
                if !config.paused && !names.fleet.is_probed(config) {
                    unprobed.push(position);
                }
                continue;
            };
            if !is_operator {
                let since = overall.since.map(|since| names.visible_from(&config.name, since));
                overall = OverallStatus { since, ..without_locations(overall) };
            }
            let site = operator.as_ref().and_then(|it| it.devices.site_of(&config.name));
            let section = section_of(config, site, &names.fleet);
            targets.push(ListedTarget { position, section, overall, loss_since: None });
        }
        let mut changes = Vec::new();
        for event in events {
            let change = if is_operator {
                event.change.clone()
            } else {
                names.public_change(&event, |target, span| core.board().uncounted_ms(target, span))
            };
            changes.extend(change);
        }

        web.trends.refresh(core, now);
        let mut view = View {
            created,
            grant: grant.clone(),
            has_login: web.access.has_login(),
            now,
            zone: names.fleet.zone_of(None),
            manager_id: core.identity.id,
            manager_started: web.started,
            targets,
            unprobed,
            own_lines: match grant {
                Grant::Group(group) => lines_of_group(&agents, group, &names.fleet.catalogue),
                Grant::Everything | Grant::Public => Vec::new(),
            },
            agents: if is_operator { agents } else { Vec::new() },
            changes,
            operator,
            part: if is_operator { Selection::default() } else { names.part.clone() },
            names,
            core: Arc::clone(core),
            trends: Arc::clone(&web.trends),
            charts: Arc::clone(&web.charts),
            reading: Arc::clone(&web.reading),
            losses: Arc::default(),
            pages: PageCache::default(),
        };
        view.add_losses();
        view
    }

    /// Adds what the history knows of the targets' loss. After a restart, the board has only an hour of results.
    fn add_losses(&mut self) {
        let losses = lock(&self.totals().losses).get(|| self.find_losses());
        for target in self.targets.iter_mut().filter(|it| it.overall.state.responds()) {
            let name = &self.names.fleet.targets[target.position].name;
            let overall = &mut target.overall;
            let loss = losses.get(name);
            let visible =
                |at| if self.operator.is_some() { at } else { self.names.visible_from(name, at) };
            if overall.is_lossy {
                // The board's time is exact, if it has seen the start.
                let earlier = loss.filter(|loss| Some(loss.began.until) <= overall.since);
                overall.since = earlier.map(|loss| visible(loss.began.from)).or(overall.since);
                target.loss_since = overall.since;
            } else if let Some(loss) = loss {
                if overall.notable_loss().is_none()
                    && overall.own_loss.1 < loss.recent.1.min(WINDOW_LEN.into())
                {
                    overall.own_loss = loss.recent;
                }
                target.loss_since = overall.notable_loss().map(|_| visible(loss.began.from));
            }
        }
        self.losses = losses;
    }

    /// Returns the loss of a target from [its start](ListedTarget::loss_since) on.
    pub(super) fn total_loss(&self, target: &ListedTarget) -> Option<Ratio> {
        Some(self.losses.get(&self.config(target).name)?.total)
    }

    fn find_losses(&self) -> HashMap<Name, OngoingLoss> {
        let uptime = self.now.since(self.manager_started);
        let mut losses = HashMap::new();
        for target in &self.targets {
            let config = self.config(target);
            let may_lack_results = target.overall.own_loss.1 < WINDOW_LEN.into()
                && uptime < self.names.fleet.rules_of(config).interval * WINDOW_LEN;
            if may_lack_results || target.overall.notable_loss().is_some() {
                let loss =
                    self.trends.lock_data().past.ongoing_loss(&config.name, self.now, &self.part);
                losses.extend(loss.map(|loss| (config.name.clone(), loss)));
            }
        }
        losses
    }

    /// Formats a time in the page's zone, as [`time_element`] does.
    pub fn format_time(&self, at: Wall) -> Html {
        time_element(at, self.now, &self.zone)
    }

    pub fn title(&self) -> &str {
        self.names.fleet.page.title.as_deref().unwrap_or("tcpmon")
    }

    pub fn note(&self) -> &str {
        &self.names.fleet.page.note
    }

    fn config(&self, target: &ListedTarget) -> &FleetTarget {
        &self.names.fleet.targets[target.position]
    }

    pub fn display_name(&self, target: &ListedTarget) -> &Name {
        self.shown_name(&self.config(target).name)
    }

    /// Returns the text by which people know the target that this view calls `name`: its title, or
    /// else that name. Links use the name.
    pub fn title_of<'a>(&'a self, name: &'a Name) -> &'a str {
        let target = self.find_by_display_name(name.as_str());
        target.map_or(name.as_str(), |target| self.title_of_listed(target))
    }

    pub fn title_of_listed(&self, target: &ListedTarget) -> &str {
        self.config(target).title.as_deref().unwrap_or(self.display_name(target).as_str())
    }

    /// Returns the titles of the visible targets that no agent probes yet. They aren't among the `targets`.
    pub(super) fn unprobed_titles(&self) -> Vec<&str> {
        let configs = self.unprobed.iter().map(|position| &self.names.fleet.targets[*position]);
        configs
            .map(|it| it.title.as_deref().unwrap_or(self.shown_name(&it.name).as_str()))
            .collect()
    }

    pub(super) fn has_dependencies(&self, target: &ListedTarget) -> bool {
        !self.config(target).depends_on.is_empty()
    }

    /// Returns the agents whose lines the status page shows.
    pub(super) fn lines(&self) -> &[AgentStatus] {
        if self.operator.is_some() { &self.agents } else { &self.own_lines }
    }

    pub(super) fn is_probed_by(&self, target: &ListedTarget, agent: &AgentStatus) -> bool {
        self.config(target).probed_by(&agent.name)
    }

    /// Returns what people call the site of `agent`.
    pub fn site_title<'a>(&'a self, agent: &'a str) -> &'a str {
        site_title(agent, &self.agents)
    }

    /// Returns the title of the only site that probes a target, if the audience knows several sites.
    pub fn site_of(&self, target: &Name) -> Option<&str> {
        let config = self.config(self.find_by_display_name(target.as_str())?);
        let mut agents = self.agents.iter().filter(|agent| config.probed_by(&agent.name));
        let only = agents.next()?;
        (self.agents.len() > 1 && agents.next().is_none()).then_some(&only.title)
    }

    pub fn group(&self, target: &ListedTarget) -> Option<&Name> {
        self.config(target).group.as_ref()
    }

    /// Returns the heading of a section, or `None` for the targets that belong nowhere. The public
    /// gets a group's name, because its title may identify a customer.
    pub(super) fn section_title(&self, section: &Section) -> Option<String> {
        match (section, &self.operator) {
            (Section::Site(agent), _) => Some(leading_site(self.site_title(agent.as_str())).into()),
            (Section::Group(group), Some(operator)) => Some(operator.fleet.title_of(group)),
            (Section::Group(group), None) if self.grant == Grant::Public => Some(group.to_string()),
            // A group's page is named after it.
            (Section::Group(_), None) => Some(self.title().to_string()),
            (Section::Others, _) => None,
        }
    }

    pub fn tags(&self, target: &ListedTarget) -> &[Name] {
        &self.config(target).tags
    }

    /// Returns a target's address, or `None` if the audience may not see it.
    pub fn address(&self, target: &ListedTarget) -> Option<String> {
        Some(self.operator.as_ref()?.config(target).full_address().to_string())
    }

    /// Describes when the target is checked, as a heading and a text.
    pub fn describe_schedule(&self, target: &ListedTarget) -> (&'static str, String) {
        let settings = self.names.fleet.resolved(self.config(target));
        if let Some(timing) = settings.kind.timing() {
            return ("Heartbeat", timing.to_string());
        }
        let [interval, timeout] = [settings.interval, settings.timeout].map(format_duration);
        ("Probe", format!("every {interval}, timeout {timeout}"))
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
        let index = self.targets.binary_search_by_key(&name, |it| self.display_name(it).as_str());
        Some(&self.targets[index.ok()?])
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
            // The agent whose figure or start the history has replaced gets the same.
            if let Some(loss) = self.losses.get(&self.config(target).name)
                && let Some(row) = rows.iter_mut().find(|row| row.agent == loss.agent)
            {
                if row.is_lossy && target.overall.is_lossy {
                    row.since = target.overall.since;
                } else if target.overall.own_loss == loss.recent {
                    row.loss = loss.recent;
                }
            }
            if self.operator.is_none() {
                let name = self.display_name(target);
                for row in &mut rows {
                    row.since = row.since.map(|since| self.names.visible_from(&row.target, since));
                }
                rows = rows.into_iter().map(|row| anonymous_row(row, name, &self.grant)).collect();
            }
            rows_by_target.push(rows);
        }
        rows_by_target
    }

    pub(super) fn totals(&self) -> &Totals {
        if self.operator.is_some() { &self.names.totals } else { &self.names.public_totals }
    }

    /// Returns the combined uptime of all visible targets.
    pub fn total_uptime(&self) -> Arc<UptimeSummary> {
        let targets = self.targets.iter().map(|target| self.display_name(target));
        lock(&self.totals().uptime).get(|| UptimeSummary::sum(self, targets))
    }

    /// Like [`View::history_start`], but includes the time that only the archive has.
    pub fn first_result(&self, target: &ListedTarget) -> Option<Wall> {
        self.charts.first_result(&self.config(target).name, &self.part)
    }

    /// Returns when the visible part of a target's history begins.
    pub fn history_start(&self, target: &Name) -> Option<Wall> {
        self.trends.lock_data().past.since(self.fleet_name(target), &self.part)
    }

    /// Returns a target's uptime as seen by `agent`, or by all agents if that is `None`.
    pub fn uptime(&self, target: &Name, agent: Option<&Name>, days: u32) -> Uptime {
        let target = self.fleet_name(target);
        self.trends.lock_data().past.uptime_of(target, agent, days, self.now, &self.part)
    }

    pub fn bars(&self, target: &Name, agent: Option<&Name>, scale: Scale) -> Vec<Bar> {
        let target = self.fleet_name(target);
        self.trends.lock_data().past.bars(target, agent, scale.grid(self.now), self.now, &self.part)
    }

    /// Returns the results of a heartbeat's latest runs, oldest first. Returns `None` for any other
    /// target, and if the heartbeat's agent is too old to report its runs.
    pub fn runs(&self, status: &TargetStatus<'_>) -> Option<Vec<RunResult>> {
        if !status.address.kind.is_heartbeat() {
            return None;
        }
        let config = self.config(self.find_by_display_name(status.name.as_str())?);
        let timing = self.names.fleet.resolved(config).kind.timing()?;
        let past = &self.trends.lock_data().past;
        let mut check_ins = past.check_ins(&config.name, &self.part);
        let window = Span { from: past.scope.window.from.min(self.now), until: self.now };
        let mut uptime = past.uptime(&config.name, None, window, &self.part);

        // The live state is ahead of the stored history.
        if let Some(live) = status.rows.first()?.last_run {
            let is_stored = |last: &JobRun| {
                live.at <= last.at.after(TOLERANCE) && live.has_failed == last.has_failed
            };
            if !check_ins.last().is_some_and(is_stored) {
                check_ins.push(live);
            }
        }
        let has_open_outage = uptime.outages.last().is_some_and(|outage| outage.until.is_none());
        if let (State::Down, Some(from), false) = (status.state, status.since, has_open_outage) {
            uptime.outages.push(DownSpan { from, until: None, ms: millis(self.now.since(from)) });
        }

        let has_been_up = uptime.known_ms > uptime.down_ms || status.state == State::Up;
        if check_ins.is_empty() && has_been_up {
            return None;
        }
        Some(latest_runs(&check_ins, &uptime.outages, &timing))
    }

    pub fn probes(&self, target: &Name, unit: Series) -> Vec<Probes> {
        let target = self.fleet_name(target);
        self.trends.lock_data().past.probes(target, None, unit, self.now, &self.part)
    }

    /// Returns whether a chart may replay records. Like a report, that is too costly to offer the public.
    pub fn may_replay(&self) -> bool {
        self.grant != Grant::Public
    }

    fn chart_request<'r>(&'r self, name: &'r Name, grid: Grid) -> ChartRequest<'r> {
        ChartRequest {
            name,
            selection: &self.part,
            grid,
            may_replay: self.may_replay(),
            now: self.now,
        }
    }

    /// Returns a target's chart. Only the operator gets the agents' names, and the others numbers.
    pub fn target_chart(&self, target: &ListedTarget, grid: Grid) -> Result<TargetChart> {
        let request = self.chart_request(&self.config(target).name, grid);
        let TargetChart { mut agents, outages } = self.charts.target_chart(&self.core, request)?;
        agents.retain(|_, buckets| buckets.iter().any(|bucket| bucket.probes.probes > 0));
        if self.operator.is_none() {
            let numbers = (1_u32..).filter_map(|number| number.to_string().parse().ok());
            agents = numbers.zip(agents.into_values()).collect();
        }
        Ok(TargetChart { agents, outages: self.redacted(outages) })
    }

    /// Returns the outages of one or all of the view's targets within `window`, newest first. One that
    /// began earlier is listed whole.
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
        let is_visible = |name: &Name| match self.operator {
            Some(_) => self.find_by_display_name(name.as_str()).is_some(),
            None => self.names.public_names.contains_key(name),
        };
        let is_shown = |name: &Name| selected.is_none_or(|only| only == name) && is_visible(name);
        Ok(self.redacted(trend_data.past.whole_outages(window, &self.part, is_shown)))
    }

    /// Removes from `outages` what only the operator may see.
    fn redacted(&self, mut outages: Vec<Outage>) -> Vec<Outage> {
        if self.operator.is_none() {
            for outage in &mut outages {
                let known = self.names.fleet.catalogue.get(&outage.target);
                let cause = in_plain_words(outage, known).filter(|_| self.grant != Grant::Public);
                *outage = Outage { cause, ..outage.anonymous(self.shown_name(&outage.target)) };
            }
        }
        outages
    }

    /// Returns the availability of the visible sites within `window`.
    pub fn sites(&self, window: Span) -> Vec<SiteReport> {
        match &self.grant {
            Grant::Everything => {
                self.trends.lock_data().past.sites(window, &Selection::default(), self.now)
            }
            Grant::Group(group) => self
                .own_lines
                .iter()
                .filter_map(|agent| self.own_site(agent, group, window))
                .collect(),
            Grant::Public => Vec::new(),
        }
    }

    /// Returns the history of a site for the part of `window` in which `group` has had it to itself.
    fn own_site(&self, agent: &AgentStatus, group: &Name, window: Span) -> Option<SiteReport> {
        let from = self.names.fleet.catalogue.exclusive_since(&agent.name, group)?;
        let window = window.overlap(Span::starting_at(from))?;
        let past = &self.trends.lock_data().past;
        let mut site = past.site_report(&agent.name, window, &self.part, self.now);
        site.retain_target_names(&|name| self.names.public_names.contains_key(name));
        Some(site.without_addresses())
    }

    /// Returns the history of a site in the last `days` days. Fails with status 404 if the audience
    /// may not see sites.
    pub fn site(&self, agent: &AgentStatus, days: u32) -> Result<SiteReport> {
        self.operator.as_ref().ok_or_else(not_found)?;
        let past = &self.trends.lock_data().past;
        Ok(past.site_report(&agent.name, last_days(days, self.now), &self.part, self.now))
    }

    /// Returns when the history of a site may have begun, if [`View::site`] knows it `since` that time.
    pub fn site_start(&self, since: Wall) -> Wall {
        self.trends.lock_data().extended(since)
    }

    /// Returns the chart of a site's line, and the time from which [`View::site`] is complete.
    pub fn site_chart(&self, agent: &AgentStatus, grid: Grid) -> Result<(SiteChart, Wall)> {
        self.operator.as_ref().ok_or_else(not_found)?;
        let chart = self.charts.site_chart(&self.core, self.chart_request(&agent.name, grid))?;
        Ok((chart, self.trends.lock_data().past.scope.window.from))
    }

    /// Returns the targets that the pattern in `text` selects or, for the operator, the site
    /// `agent:NAME`. The default is all that the audience may get a report on.
    ///
    /// # Errors
    ///
    /// Fails if the pattern is invalid, matches nothing, or is not allowed for this audience.
    pub fn select(&self, text: Option<&str>) -> Result<Selected> {
        let subject = match &self.grant {
            Grant::Public => return Err(access::login_required()),
            Grant::Everything => {
                let text = text.map(|text| self.names.resolve_pseudonym(text));
                if text.is_some_and(|text| {
                    !text.starts_with(AGENT) && text.parse::<Pattern>().is_err()
                }) {
                    return Err(bad_request("target", "expected the name of a target"));
                }
                Subject::parse(text.map(String::from).as_slice(), &self.names.fleet)
                    .map_err(|error| Reply::text(404, &error.to_string()))?
            }
            Grant::Group(group) if text.is_some_and(|text| text != format!("{GROUP}{group}")) => {
                return Err(Reply::text(403, "target: this token covers only its own group"));
            }
            Grant::Group(group) => Subject::of_group(group),
        };
        Ok(Selected { zone: self.core.fleet().zone_for(&subject.patterns), subject })
    }

    /// Returns a request for the report on the month that `text` names. The error describes the
    /// expected text.
    pub fn month(&self, text: &str, selected: &Selected) -> Result<ReportRequest, String> {
        ReportRequest::for_month_of(text, self.now, &self.core.fleet(), &selected.subject.patterns)
    }

    /// Builds a report on the `selected` targets or site.
    pub fn report(
        &self,
        request: ReportRequest,
        selected: &Selected,
        format: Format,
    ) -> Result<Report> {
        let core = &self.core;
        let _guard = lock(&self.reading);
        let minutes = |_: &Report| core.unfinished_minutes();
        Ok(selected.subject.report(core.data(), &core.fleet(), request, format, minutes)?)
    }
}

/// Targets that an audience may get a report on, as returned by [`View::select`].
pub struct Selected {
    /// The time zone of the report: the fleet's, or that of the only selected group.
    pub zone: Zone,
    pub subject: Subject,
}

/// Returns the section of a target, which is a device of the site of `agent` if that is given.
fn section_of(target: &FleetTarget, agent: Option<&Name>, fleet: &Fleet) -> Section {
    match (&target.group, agent) {
        (Some(group), _) => Section::Group(group.clone()),
        (None, Some(agent)) => match fleet.own_group(agent) {
            Some(group) => Section::Group(group.clone()),
            None => Section::Site(agent.clone()),
        },
        (None, None) => Section::Others,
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
/// field is listed, so that a new one can't be passed on by accident. A group learns why a probe failed, in
/// the words of its report.
fn anonymous_row(row: RowStatus, target: &Name, grant: &Grant) -> RowStatus {
    let why = row.why.filter(|_| *grant != Grant::Public && !row.overall.state.responds());
    let text = why.map_or("", |why| Reason::new(&row.address.kind, why, &row.text).for_customer());
    // Without its error, the duration of a failed probe would pass for a latency.
    let us = latest_latency(&row);
    let mut address = TargetAddress::default();
    if row.address.kind.is_heartbeat() {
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
        wrong_answers: None,
        at: row.at,
        us,
        why,
        text: text.into(),
        loss: row.loss,
        own_loss: row.own_loss,
        is_lossy: row.is_lossy,
        recent: row.recent,
        certificate: None,
        last_run: row.last_run,
        next_due: row.next_due,
        is_excused: row.is_excused,
        is_failing: row.is_failing,
        dependencies: Vec::new(),
        overall: row.overall,
    }
}
