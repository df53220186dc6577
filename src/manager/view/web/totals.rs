//! Caches the figures that take a look at every target of an audience. They outlast a view, because
//! there may be many targets.

use std::collections::HashMap;
use std::sync::Mutex;

use super::components::UptimeSummary;
use super::ranking::{Ranking, Scores};
use crate::base::html::Html;
use crate::manager::history::trends::Cached;
use crate::manager::history::window::OngoingLoss;
use crate::model::Name;
use crate::model::stats::charts::Series;

/// The uptimes and the strip in the heading of each section, by its ID.
type SectionCells = HashMap<String, [Html; 3]>;

#[derive(Default)]
pub struct Totals {
    pub uptime: Mutex<Cached<UptimeSummary>>,
    /// One entry for each series of bars.
    pub sections: [Mutex<Cached<SectionCells>>; Series::ALL.len()],
    /// The loss of the targets that have any, by their names in the fleet file.
    pub losses: Mutex<Cached<HashMap<Name, OngoingLoss>>>,
    pub scores: [Mutex<Cached<Scores>>; Ranking::ALL.len()],
}
