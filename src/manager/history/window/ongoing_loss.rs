//! Finds out since when a target has been losing packets, whether or not they exceed its limit.
//!
//! The likeliest start is the time from which the lost packets are furthest ahead of a threshold between the
//! recent loss and none. Unlike the board, the history knows that after a restart too.

use super::HistoryWindow;
use super::charts::{is_poor, loss_on_the_way};
use crate::fleet::Selection;
use crate::manager::evaluate::packet_loss::{WINDOW_LEN, is_notable};
use crate::manager::evaluate::quorum::agreed_loss;
use crate::manager::evaluate::row::stale_after;
use crate::model::maintenance::Span;
use crate::model::stats::Ratio;
use crate::model::stats::buckets::Bucket;
use crate::model::stats::charts::{Charts, Series};
use crate::model::{Name, Wall, millis};

/// The recent loss is this many times the threshold.
const THRESHOLD_DIVISOR: f64 = 3.0;
/// How far the history may be behind, in addition to the time between probes.
const LAG_MS: u64 = 60_000;

/// Notable loss, as the agent that completes the quorum sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OngoingLoss {
    pub agent: Name,
    /// The loss of about as many packets as the board's figure has at most.
    pub recent: Ratio,
    /// The bar in which the loss began.
    pub began: Span,
    /// The loss from then on.
    pub total: Ratio,
}

impl HistoryWindow<Charts> {
    /// Returns a target's recent loss, if enough agents see it and their lines don't explain it.
    pub fn ongoing_loss(
        &self,
        target: &Name,
        now: Wall,
        selection: &Selection,
    ) -> Option<OngoingLoss> {
        let rules = self.scope.catalogue.get(target)?.rules.at(now);
        let mut votes = Vec::new();
        for agent in self.agents_of(target) {
            let mut bars = self.losses(target, agent, now, selection).peekable();
            let age_max_ms = millis(stale_after(rules.interval)) + LAG_MS;
            if bars.peek().is_none_or(|(span, _)| millis(now.since(span.until)) > age_max_ms) {
                continue;
            }
            let mut recent = Ratio::default();
            let mut period = Span { from: now, until: now };
            while let Some((span, loss)) = bars.next_if(|_| recent.1 < WINDOW_LEN.into()) {
                recent = [recent, loss].into_iter().sum();
                period.from = span.from;
            }
            if is_notable(recent) && self.is_lines_loss(target, agent, recent, period) {
                recent.0 = 0;
            }
            votes.push((agent, recent));
        }

        let recent = agreed_loss(rules.down_when, votes.iter().map(|(_, loss)| *loss));
        let (agent, _) =
            votes.into_iter().find(|(_, loss)| *loss == recent && is_notable(recent))?;
        let (began, total) =
            likeliest_start(&mut self.losses(target, agent, now, selection), recent)?;
        Some(OngoingLoss { agent: agent.clone(), recent, began, total })
    }

    /// Iterates over the bars in which `agent` has sent packets, newest first, each as short as is known.
    fn losses(
        &self,
        target: &Name,
        agent: &Name,
        now: Wall,
        selection: &Selection,
    ) -> impl Iterator<Item = (Span, Ratio)> {
        let mut until = Wall::LAST;
        Series::ALL.into_iter().flat_map(move |series| {
            // The next series takes over at the start of one of its bars.
            let next_ms = Series::ALL.get(series as usize + 1).unwrap_or(&series).size().0;
            let period = Span { from: Wall(series.begins(now).0.next_multiple_of(next_ms)), until };
            until = period.from;
            let losses =
                self.series(target, agent, series, now, selection).into_iter().map(|bar| bar.loss);
            let bars = series.grid(now).buckets().zip(losses);
            let bars = bars.filter(|(span, loss)| loss.1 > 0 && period.contains(span.from));
            Vec::from_iter(bars).into_iter().rev()
        })
    }

    /// Returns whether the line of `agent` explains a `loss` during `period`, which ends now.
    fn is_lines_loss(&self, target: &Name, agent: &Name, loss: Ratio, period: Span) -> bool {
        let now = period.until;
        let finest = Series::ALL.into_iter().find(|series| series.begins(now) <= period.from);
        let series = finest.unwrap_or(Series::Days);
        let line = self.line_chart(agent, series.size(), now);
        let is_in_lan = self.is_in_lan_of(target, agent) == Some(true);
        let line_loss = loss_on_the_way(&line[series.grid(now).indices(period)], is_in_lan);
        !is_poor(&Bucket { loss, ..Bucket::default() }, line_loss)
    }
}

/// Returns the one of `bars`, which come newest first, in which the `recent` loss has probably begun, and the
/// loss from then on.
fn likeliest_start(
    bars: &mut dyn Iterator<Item = (Span, Ratio)>,
    recent: Ratio,
) -> Option<(Span, Ratio)> {
    let threshold = recent.fraction() / THRESHOLD_DIVISOR;
    let mut total = Ratio::default();
    let mut highest = 0.0;
    let mut start = None;
    for (span, loss) in bars {
        total = [total, loss].into_iter().sum();
        let excess = total.0 as f64 - total.1 as f64 * threshold;
        if excess > highest {
            highest = excess;
            start = Some((span, total));
        }
    }
    start
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_lull_nor_earlier_loss_moves_the_start() {
        for (lost, expected) in [
            (&[0, 0, 2, 1, 0, 0, 2, 1][..], 2),
            (&[1, 0, 0, 0, 0, 3, 2, 1], 5),
            (&[1, 1, 1, 1, 9, 8, 9, 7], 4),
            (&[2, 2, 1, 2, 2, 1, 2, 2], 0),
        ] {
            let bars =
                (0..).zip(lost).map(|(at, lost)| (Span::starting_at(Wall(at)), Ratio(*lost, 32)));
            let recent = Ratio(lost[4..].iter().sum(), 128);
            let start = likeliest_start(&mut Vec::from_iter(bars).into_iter().rev(), recent);
            let (began, total) = start.unwrap();
            assert_eq!((began.from, total.1), (Wall(expected), (8 - expected) * 32), "{lost:?}");
        }
    }
}
