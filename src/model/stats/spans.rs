//! Sets of time intervals.

use crate::model::Wall;
use crate::model::maintenance::Span;

/// A set of instants, stored as sorted, non-empty spans that neither overlap nor touch. This allows
/// binary search and ensures that no time is counted twice.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Spans(Vec<Span>);

impl Spans {
    /// Creates the union of `spans`, which may be in any order.
    pub fn new(mut spans: Vec<Span>) -> Spans {
        spans.retain(|span| span.from < span.until);
        spans.sort_unstable();
        spans.dedup_by(|next, before| {
            let joins = next.from <= before.until;
            if joins {
                before.until = before.until.max(next.until);
            }
            joins
        });
        Spans(spans)
    }

    /// Adds `span`, which must not be empty, to the set.
    pub fn insert(&mut self, span: Span) {
        let first = self.0.partition_point(|known| known.until < span.from);
        let end = self.0.partition_point(|known| known.from <= span.until);
        let joined = self.0[first..end].iter().fold(span, |joined, known| joined.hull(*known));
        self.0.splice(first..end, [joined]);
    }

    pub fn contains(&self, at: Wall) -> bool {
        self.after(at).first().is_some_and(|span| span.from <= at)
    }

    /// Returns how many milliseconds of `from..until` are in the set.
    pub fn overlap_ms(&self, from: Wall, until: Wall) -> u64 {
        self.within(Span { from, until }).map(Span::length_ms).sum()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Iterates over the spans, oldest first.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = Span> + '_ {
        self.0.iter().copied()
    }

    pub fn total_ms(&self) -> u64 {
        self.iter().map(Span::length_ms).sum()
    }

    /// Returns whether all of `span` is in the set.
    pub fn covers(&self, span: Span) -> bool {
        let first = self.after(span.from).first();
        first.is_some_and(|first| first.from <= span.from && span.until <= first.until)
    }

    /// Iterates over the parts of the set that lie within `span`.
    pub fn within(&self, span: Span) -> impl Iterator<Item = Span> + '_ {
        self.after(span.from).iter().map_while(move |known| known.overlap(span))
    }

    /// Returns whether any of `span` is in the set.
    pub fn overlaps(&self, span: Span) -> bool {
        self.within(span).next().is_some()
    }

    pub fn intersection(&self, other: &Spans) -> Spans {
        Spans(self.iter().flat_map(|span| other.within(span)).collect())
    }

    /// Returns the parts of this set that are not in `other`.
    pub fn without(self, other: &Spans) -> Spans {
        if other.is_empty() {
            return self;
        }
        let starts = [Wall(0)].into_iter().chain(other.iter().map(|span| span.until));
        let ends = other.iter().map(|span| span.from).chain([Wall::ONGOING]);
        let rest = starts.zip(ends).map(|(from, until)| Span { from, until });
        self.intersection(&Spans::from_iter(rest))
    }

    /// Returns all time that is not in this set.
    pub fn complement(&self) -> Spans {
        Spans(vec![Span::ALL]).without(self)
    }

    /// Returns the spans that end after `at`.
    fn after(&self, at: Wall) -> &[Span] {
        &self.0[self.0.partition_point(|span| span.until <= at)..]
    }
}

impl FromIterator<Span> for Spans {
    fn from_iter<I: IntoIterator<Item = Span>>(spans: I) -> Spans {
        Spans::new(Vec::from_iter(spans))
    }
}

impl From<Spans> for Vec<Span> {
    fn from(spans: Spans) -> Vec<Span> {
        spans.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spans(list: &[(u64, u64)]) -> Spans {
        let span = |&(from, until): &(u64, u64)| Span { from: Wall(from), until: Wall(until) };
        Spans::new(list.iter().map(span).collect())
    }

    #[test]
    fn spans_that_overlap_or_touch_are_joined() {
        for (given, joined) in [
            (&[][..], &[][..]),
            (&[(5, 5), (7, 6)], &[]),
            (&[(20, 30), (10, 15)], &[(10, 15), (20, 30)]),
            (&[(10, 20), (20, 30), (5, 12)], &[(5, 30)]),
            (&[(10, 40), (20, 30), (50, 60)], &[(10, 40), (50, 60)]),
        ] {
            let got: Vec<_> = spans(given).0.iter().map(|s| (s.from.0, s.until.0)).collect();
            assert_eq!(got, joined, "{given:?}");

            let mut inserted = Spans::default();
            for span in given.iter().flat_map(|span| spans(&[*span]).0) {
                inserted.insert(span);
            }
            assert_eq!(inserted, spans(joined), "{given:?}");
        }
    }

    #[test]
    fn the_overlap_is_the_time_within_the_spans() {
        let out = spans(&[(10, 20), (30, 40)]);
        for (from, until, ms) in [
            (0, 10, 0),
            (0, 11, 1),
            (12, 15, 3),
            (19, 31, 2),
            (0, 100, 20),
            (20, 30, 0),
            (40, 50, 0),
            (18, 12, 0),
        ] {
            assert_eq!(out.overlap_ms(Wall(from), Wall(until)), ms, "{from} {until}");
        }
        for (at, within) in [(9, false), (10, true), (19, true), (20, false), (39, true)] {
            assert_eq!(out.contains(Wall(at)), within, "{at}");
        }
        assert!(!spans(&[]).contains(Wall(0)));
    }
}
