//! Orders targets by how badly they do, for the list of the worst.

use std::cmp::Reverse;
use std::collections::HashMap;

use super::{ListedTarget, View};
use crate::base::keyword::words;
use crate::manager::board::TargetStatus;
use crate::manager::evaluate::packet_loss::is_notable;
use crate::model::Name;
use crate::sys::threads::lock;

/// The number of targets whose rows are copied while the board is locked.
const BATCH: usize = 100;
/// This exceeds any share in hundredths of a percent.
const NOTABLE_BONUS: u64 = 10_001;

words! {
    pub enum Ranking {
        Loss = "loss",
        Latency = "latency",
        Uptime = "uptime",
    }
}

/// A figure for each target that has one. The worst has the highest.
pub type Scores = HashMap<Name, u64>;

impl Ranking {
    /// Sorts `targets`, worst first. Those without a figure come last.
    pub fn sort(self, view: &View, targets: &mut [&ListedTarget]) {
        let scores = lock(&view.totals().scores[self as usize]).get(|| self.scores(view));
        targets.sort_by_cached_key(|target| {
            let name = view.display_name(target);
            (Reverse(scores.get(name)), name)
        });
    }

    fn scores(self, view: &View) -> Scores {
        let mut scores = Scores::new();
        for batch in Vec::from_iter(&view.targets).chunks(BATCH) {
            let rows = if self == Ranking::Latency { view.rows(batch) } else { Vec::new() };
            for (index, target) in batch.iter().enumerate() {
                let name = view.display_name(target);
                let score = match self {
                    Ranking::Uptime => missing_uptime(view, target),
                    // While a target doesn't respond, its recent figures are from before the outage.
                    _ if !target.overall.state.responds() => None,
                    // One packet of few may be a higher share than many, but is less evidence.
                    Ranking::Loss => {
                        let loss = target.overall.own_loss;
                        loss.hundredths().map(|share| {
                            if is_notable(loss) { NOTABLE_BONUS + share } else { share }
                        })
                    }
                    Ranking::Latency => {
                        TargetStatus::from_rows(&rows[index]).and_then(|it| it.latest.p50_us)
                    }
                };
                scores.extend(score.map(|score| (name.clone(), score)));
            }
        }
        scores
    }
}

/// Returns the downtime in 30 days in parts per billion, unless the target may be off.
fn missing_uptime(view: &View, target: &ListedTarget) -> Option<u64> {
    let uptime = view.uptime(view.display_name(target), None, 30);
    let is_counted = uptime.known_ms > 0 && !target.overall.has_alerts_off;
    is_counted.then(|| (uptime.down_ms as f64 / uptime.known_ms as f64 * 1e9) as u64)
}
