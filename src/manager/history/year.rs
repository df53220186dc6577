//! The last year, for the pages of targets and sites.
//!
//! An open page is rendered again every few seconds, so the year is kept. It begins empty, and each page
//! adds the agents that it needs. No history is therefore read twice, or without being asked for.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::scope::{CHANGES_MAX, Scope, agents_of_selection, agents_of_site};
use super::window::HistoryWindow;
use crate::base::error::Result;
use crate::manager::runtime::Core;
use crate::model::Name;
use crate::model::maintenance::{Pattern, Span};
use crate::model::stats::year::{CHART, DailyMedians, begins};
use crate::sys::threads::lock;

/// How long the year is reused. Pages take its last month's outages from [memory](super::trends).
const KEPT_FOR: Duration = Duration::from_hours(1);

pub type Year = HistoryWindow<DailyMedians>;

/// The year, with the number of changes to the stored past that it reflects.
#[derive(Default)]
pub struct YearCache(Mutex<Option<(usize, Year)>>);

impl YearCache {
    /// Passes a year that includes `target` to `query`. It may have ended up to [`KEPT_FOR`] ago.
    pub fn of_target<T>(
        &self,
        core: &Core,
        target: &Name,
        query: impl FnOnce(&Year) -> T,
    ) -> Result<T> {
        let fleet = core.fleet();
        let selection = fleet.select(&[Pattern::of_target(target)]);
        self.of_agents(core, agents_of_selection(core.data(), &fleet, &selection)?, query)
    }

    /// Like [`YearCache::of_target`], for the site of `agent`.
    pub fn of_site<T>(
        &self,
        core: &Core,
        agent: &Name,
        query: impl FnOnce(&Year) -> T,
    ) -> Result<T> {
        self.of_agents(core, Some(agents_of_site(&core.fleet(), agent)), query)
    }

    fn of_agents<T>(
        &self,
        core: &Core,
        agents: Option<BTreeSet<Name>>,
        query: impl FnOnce(&Year) -> T,
    ) -> Result<T> {
        let mut kept = lock(&self.0);
        let fleet = core.fleet();
        let now = core.now();
        let changes = core.retroactive_corrections.load(Ordering::Relaxed)
            + core.archive.additions.load(Ordering::Relaxed);
        kept.take_if(|(known_changes, year)| {
            *known_changes != changes
                || !(now.before(KEPT_FOR)..=now).contains(&year.scope.window.until)
                || !year.follow_edit(&fleet)
        });
        let (_, year) = match &mut *kept {
            Some(entry) => entry,
            None => {
                let scope =
                    Scope::new(Span { from: begins(now), until: now }, &fleet, CHANGES_MAX)?;
                let scope =
                    Scope { agents: Some(BTreeSet::new()), line_charts: vec![CHART], ..scope };
                kept.insert((changes, Year::evaluate(core.data(), &fleet, scope)?))
            }
        };
        year.add_agents(agents)?;
        year.connections.extend(core.site_contexts(now));
        Ok(query(year))
    }
}
