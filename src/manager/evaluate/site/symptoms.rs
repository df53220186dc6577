//! Turns the symptoms in an agent's quality records into periods.
//!
//! Loss above its threshold is not among them, because released formats have keys of their own for it.

use std::time::Duration;

use super::ONGOING;
use crate::base::json::object_fields;
use crate::manager::evaluate::timeline::keep_latest;
use crate::model::Wall;
use crate::model::maintenance::Span;
use crate::model::symptom::{BySymptom, Extent, LineCondition, Symptom, SymptomRecord};

/// Mild loss that began less than this before heavy loss was only the first sign of that.
const SAME_ONSET_WITHIN: Duration = Duration::from_secs(120);

/// A period in which a line had one symptom.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct DegradedPeriod {
    /// It may end at [`ONGOING`].
    pub span: Span,
    pub condition: LineCondition,
    pub extent: Extent,
}

/// The stored form of a [`DegradedPeriod`] that is not one of heavy loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SymptomPeriod {
    pub from: Wall,
    /// The end, or [`ONGOING`].
    pub until: Wall,
    pub condition: LineCondition,
    amount: u64,
    /// When the agent first recorded the symptom, and when it last saw it.
    pub noticed_at: Wall,
    pub seen_at: Wall,
}

times!(SymptomPeriod: from, until, noticed_at, seen_at; condition, amount);

object_fields!(SymptomPeriod: from, until, condition as inline, amount, noticed_at, seen_at);

impl SymptomPeriod {
    pub fn span(&self) -> Span {
        Span { from: self.from, until: self.until }
    }

    /// Returns the part of the period that lies within `span`, or `None` if they don't overlap.
    pub fn within(&self, span: Span) -> Option<SymptomPeriod> {
        let Span { from, until } = self.span().overlap(span)?;
        Some(SymptomPeriod { from, until, ..*self })
    }

    /// Returns whether the symptom has been seen recently, rather than only waiting to be declared over.
    pub fn is_present(&self, now: Wall) -> bool {
        self.until == ONGOING
            && now.since(self.seen_at) < self.condition.symptom.ends_after() * 2 / 3
    }

    pub fn degraded(&self) -> DegradedPeriod {
        let extent = self.condition.symptom.extent(self.amount);
        DegradedPeriod { span: self.span(), condition: self.condition, extent }
    }

    /// Ends an ongoing period at the time at which its symptom was last seen.
    fn end(&mut self) {
        self.until = self.until.min(self.seen_at.max(self.from));
    }
}

/// The periods in one agent's records, in the order in which they were noticed.
#[derive(Debug, Clone, Default)]
pub(super) struct SymptomPeriods(Vec<SymptomPeriod>);

times!(SymptomPeriods: 0);

impl SymptomPeriods {
    /// Applies the `symptoms` of a record from the time `at`. A new period begins no earlier than
    /// `measured_from`, if the line had not been measured for a long time before that.
    pub fn apply(
        &mut self,
        symptoms: &BySymptom<SymptomRecord>,
        at: Wall,
        measured_from: Option<Wall>,
    ) {
        if measured_from.is_some() {
            self.0.iter_mut().for_each(SymptomPeriod::end);
        }
        for symptom in Symptom::ALL {
            let last = self.0.iter_mut().rfind(|period| period.condition.symptom == symptom);
            let Some(SymptomRecord { condition, began_ms_ago, seen_ms_ago, amount }) =
                symptoms[symptom]
            else {
                last.into_iter().for_each(SymptomPeriod::end);
                continue;
            };
            let condition = LineCondition { symptom, ..condition };
            let seen_at = at.before(Duration::from_millis(seen_ms_ago));
            match last {
                Some(period) if period.until == ONGOING => {
                    *period = SymptomPeriod { condition, amount, seen_at, ..*period };
                }
                ended => {
                    let earliest = measured_from.or(ended.map(|period| period.until));
                    let from = at
                        .before(Duration::from_millis(began_ms_ago))
                        .max(earliest.unwrap_or_default());
                    self.0.push(SymptomPeriod {
                        from,
                        until: ONGOING,
                        condition,
                        amount,
                        noticed_at: at,
                        seen_at,
                    });
                }
            }
        }
    }

    pub fn ongoing(&self) -> impl Iterator<Item = &SymptomPeriod> {
        self.0.iter().filter(|period| period.until == ONGOING)
    }

    /// Returns the periods. Mild loss ends where `heavy_loss` begins, and nothing is ongoing unless the
    /// line `is_measured`.
    pub fn all(&self, heavy_loss: &[Span], is_measured: bool) -> Vec<SymptomPeriod> {
        let mut periods = Vec::new();
        for mut period in self.0.iter().copied() {
            if !is_measured {
                period.end();
            }
            let next_heavy = heavy_loss.iter().find(|heavy| period.noticed_at < heavy.until);
            if let (Symptom::Loss, Some(heavy)) = (period.condition.symptom, next_heavy) {
                if heavy.from.since(period.from) < SAME_ONSET_WITHIN {
                    continue;
                }
                period.until = period.until.min(heavy.from);
            }
            if period.from < period.until {
                periods.push(period);
            }
        }
        periods
    }

    pub fn keep_latest(&mut self, limit: usize) {
        keep_latest(&mut self.0, limit);
    }
}

/// Returns the periods that equal `earlier` before `at`, and `later` from then on.
pub(super) fn splice(
    earlier: &[SymptomPeriod],
    at: Wall,
    later: &[SymptomPeriod],
) -> Vec<SymptomPeriod> {
    let before = Span { from: Wall(0), until: at };
    let mut periods: Vec<_> = earlier.iter().filter_map(|period| period.within(before)).collect();
    for period in later.iter().filter_map(|it| it.within(Span { from: at, until: ONGOING })) {
        let first_part = periods.iter_mut().find(|part| {
            part.until == period.from && part.condition.symptom == period.condition.symptom
        });
        match first_part {
            Some(part) => *part = SymptomPeriod { from: part.from, ..period },
            None => periods.push(period),
        }
    }
    periods
}
