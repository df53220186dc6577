//! Names the comparisons with the time at which something last happened.

use crate::model::Mono;

/// The time at which something last happened, or `None` if it never has.
pub(super) trait LastTime {
    /// Returns whether it happened at `time` or later.
    fn happened_since(self, time: Mono) -> bool;

    /// Returns whether it happened strictly later than `time`.
    fn happened_after(self, time: Mono) -> bool;

    /// Records that it happened at `time`. A later time is kept, because responses arrive out of
    /// order.
    fn advance_to(&mut self, time: Mono);

    /// Returns the earliest time since which it has not happened.
    fn just_after(self) -> Mono;
}

// `None` compares as less than any time.
impl LastTime for Option<Mono> {
    fn happened_since(self, time: Mono) -> bool {
        self >= Some(time)
    }

    fn happened_after(self, time: Mono) -> bool {
        self > Some(time)
    }

    fn advance_to(&mut self, time: Mono) {
        *self = Some(time).max(*self);
    }

    fn just_after(self) -> Mono {
        match self {
            Some(last) => Mono(last.0 + 1),
            None => Mono(0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn never_is_earlier_than_any_time() {
        let time = Mono(5);
        for (mut last, is_since, is_after, just_after, advanced) in [
            (None, false, false, 0, 5),
            (Some(Mono(4)), false, false, 5, 5),
            (Some(Mono(5)), true, false, 6, 5),
            (Some(Mono(6)), true, true, 7, 6),
        ] {
            assert_eq!(last.happened_since(time), is_since, "{last:?}");
            assert_eq!(last.happened_after(time), is_after, "{last:?}");
            assert_eq!(last.just_after(), Mono(just_after));
            last.advance_to(time);
            assert_eq!(last, Some(Mono(advanced)));
        }
    }
}
