//! The report on one site, for its internet provider.
//!
//! It is built without any target, so no renderer has to leave them out.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use super::account::{PendingAgent, dropped_records};
use super::finality::due_until;
use super::ledger::LISTED_MIN_MS;
use super::{Audience, Replayed, Report, ReportRequest, sender_lines};
use crate::base::error::Result;
use crate::fleet::{Fleet, Selection};
use crate::manager::evaluate::site::SiteContext;
use crate::manager::history::scope::{Scope, agents_of_site};
use crate::manager::history::sites::SiteReport;
use crate::manager::history::uptime::Uptime;
use crate::model::Name;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;

/// The chart of a shorter period is finer than the archive's half hours.
const DETAILED_MAX: Duration = Duration::from_hours(7 * 24);

/// Builds the report on the site of `agent`.
pub fn build(
    data: &Path,
    fleet: &Arc<Fleet>,
    request: ReportRequest,
    agent: &Name,
) -> Result<Report> {
    let window = request.period;
    let scope = Scope::exact(window, fleet, request.now)?;
    let evaluated_at = scope.read.until;
    let detailed = (window.length() < DETAILED_MAX).then_some(window);
    let agents = Some(agents_of_site(fleet, agent));
    let scope = Scope { agents, detailed_site: Some(agent.clone()), detailed, ..scope };
    let mut history = Replayed::evaluate(data, fleet, scope)?;

    let timeline = history.site(agent, evaluated_at);
    let delivered_until = history.delivered_until(agent, &timeline);
    let is_pending = fleet.agent(agent).is_some() && delivered_until < Some(window.until);
    let pending = is_pending.then(|| PendingAgent { name: agent.clone(), delivered_until });
    let mut lost = [dropped_records(&history, agent, &timeline), history.handovers(agent)].concat();
    let mut site = history.site_report(agent, window, &Selection::default(), evaluated_at);
    site.retain_target_names(&|_| false);
    lost.extend(site.deleted.iter());
    Ok(Report {
        audience: Audience::Provider,
        samples: history.take_line_samples(),
        sender: sender_lines(fleet),
        sites: vec![site],
        deleted: history.deleted().into_iter().filter(|(name, _)| name == agent).collect(),
        has_deleted_time: history.deleted_time(agent).overlaps(window),
        is_approximate: history.is_approximate(agent),
        pending: Vec::from_iter(pending),
        is_pending,
        due_until: due_until(fleet, window.until),
        has_lost_results: Spans::new(lost).overlap_ms(window.from, window.until) >= LISTED_MIN_MS,
        ..Report::empty(request)
    })
}

impl Report {
    /// Returns the uptime and the outages of `site`. For its provider, they are those of the line alone.
    pub fn site_uptime(&self, site: &SiteReport) -> Uptime {
        if self.is_for_provider() { site.line_uptime() } else { site.uptime_counting(|_| true) }
    }
}

/// Returns the history of one agent's site in `window`, which ends now. `connections` has what the
/// running manager has observed of each agent.
pub fn site_history(
    data: &Path,
    fleet: &Arc<Fleet>,
    agent: &Name,
    window: Span,
    connections: Vec<(Name, SiteContext)>,
) -> Result<SiteReport> {
    let agents = Some(agents_of_site(fleet, agent));
    let scope = Scope { agents, ..Scope::new(window, fleet, usize::MAX)? };
    let mut history = Replayed::evaluate(data, fleet, scope)?;
    history.connections.extend(connections);
    Ok(history.site_report(agent, window, &Selection::default(), window.until))
}
