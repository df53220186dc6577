//! The timelines of periods that begin before those in [memory](super::trends), read when they are needed.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::archive::figures::NoStatistics;
use super::pruning::oldest_record;
use super::scope::{CHANGES_MAX, Scope, agents_of_site};
use super::window::HistoryWindow;
use super::year;
use crate::base::error::Result;
use crate::manager::evaluate::timeline::keep_latest;
use crate::manager::runtime::Core;
use crate::model::config::{Fleet, Selection};
use crate::model::maintenance::{Pattern, Span};
use crate::model::{Name, Wall};
use crate::sys::threads::lock;

/// How long a year is reused. Pages take its last month from memory.
const KEPT_FOR: Duration = Duration::from_secs(3600);
const KEPT_MAX: usize = 8;

pub(crate) type Timelines = HistoryWindow<NoStatistics>;

/// Reads the timelines of `selection` within `window`. Returns `None` if no record or archived day
/// of that window is older than `known_from`.
pub(crate) fn read(
    core: &Core,
    window: Span,
    selection: &Selection,
    known_from: Wall,
) -> Result<Option<Timelines>> {
    let from = window.from.max(oldest_record(core.data())?);
    if from >= known_from.min(window.until) {
        return Ok(None);
    }
    let fleet = core.fleet();
    let scope = Scope::new(Span { from, ..window }, &fleet, usize::MAX)?.for_report(core.now());
    evaluate(core, &fleet, scope.narrowed(core.data(), &fleet, selection)?).map(Some)
}

fn evaluate(core: &Core, fleet: &Arc<Fleet>, scope: Scope) -> Result<Timelines> {
    let mut timelines = Timelines::evaluate_sites(core.data(), fleet, scope)?;
    timelines.connections.extend(core.site_contexts(core.now()));
    Ok(timelines)
}

/// The years that pages have shown lately. An open page is rendered again every few seconds.
#[derive(Default)]
pub(crate) struct YearTimelines(Mutex<Vec<KeptYear>>);

struct KeptYear {
    /// The agents that were asked for, or `None` for all.
    agents: Option<BTreeSet<Name>>,
    /// The value of `Core::retroactive_corrections` at the time.
    corrections: usize,
    timelines: Timelines,
}

impl YearTimelines {
    /// Passes the last year of `target` to `query`. It may have ended up to [`KEPT_FOR`] ago.
    pub fn of_target<T>(
        &self,
        core: &Core,
        target: &Name,
        query: impl FnOnce(&Timelines) -> T,
    ) -> Result<T> {
        let fleet = core.fleet();
        let selection = fleet.select(&[Pattern::of_target(target)]);
        let scope = Scope { catalogue: fleet.catalogue(), ..Scope::default() };
        self.of_agents(core, scope.narrowed(core.data(), &fleet, &selection)?.agents, query)
    }

    /// Like [`YearTimelines::of_target`], for the site of `agent`.
    pub fn of_site<T>(
        &self,
        core: &Core,
        agent: &Name,
        query: impl FnOnce(&Timelines) -> T,
    ) -> Result<T> {
        self.of_agents(core, Some(agents_of_site(&core.fleet(), agent)), query)
    }

    fn of_agents<T>(
        &self,
        core: &Core,
        agents: Option<BTreeSet<Name>>,
        query: impl FnOnce(&Timelines) -> T,
    ) -> Result<T> {
        let mut kept = lock(&self.0);
        let fleet = core.fleet();
        let now = core.now();
        let corrections = core.retroactive_corrections.load(Ordering::Relaxed);
        kept.retain_mut(|year| {
            year.corrections == corrections
                && (now.before(KEPT_FOR)..=now).contains(&year.timelines.updated_at)
                && year.timelines.follow_edit(&fleet)
        });
        if let Some(year) = kept.iter().find(|year| year.agents == agents) {
            return Ok(query(&year.timelines));
        }
        let scope =
            Scope { agents: agents.clone(), ..Scope::new(year::until(now), &fleet, CHANGES_MAX)? };
        let timelines = evaluate(core, &fleet, scope)?;
        let answer = query(&timelines);
        kept.push(KeptYear { agents, corrections, timelines });
        keep_latest(&mut kept, KEPT_MAX);
        Ok(answer)
    }
}
