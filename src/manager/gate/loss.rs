//! The rules for the warning that a target is lossy.
//!
//! Loss near the limit comes and goes, causes short outages, and hits many targets at different times. So the
//! warning stays open between episodes, stands for the target's notice too, and each receiver gets few of them.

use std::time::Duration;

use super::damper::Damper;
use super::{Hold, Holds, ReceiverKind, Rule, delays};
use crate::base::json::object_fields;
use crate::model::alert::{Condition, TimedCondition};
use crate::model::{Wall, millis};

/// How often loss that is only raised may prolong the alert. Each time causes a write to disk.
const PROLONG_INTERVAL: Duration = Duration::from_mins(10);

/// The alert about one target's loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LossAlert {
    pub damper: Damper,
    /// Whether the target was lossy when it last responded.
    pub is_lossy: bool,
    /// When the loss of the latest alert began. Its messages all give that time, whatever outages come between.
    pub began_at: Option<Wall>,
}

times!(LossAlert: damper, began_at; is_lossy);
object_fields!(LossAlert: damper as inline, is_lossy or false, began_at);

impl LossAlert {
    /// Follows a target that responds. Loss that `is_raised` opens no alert, but shows that the trouble isn't
    /// over. `notice` is the warning that the target is unstable.
    pub fn follow(
        &mut self,
        lossy_since: Option<Wall>,
        is_raised: bool,
        notice: &Damper,
        now: Wall,
    ) {
        let was_lossy = std::mem::replace(&mut self.is_lossy, lossy_since.is_some());
        if let Some(since) = lossy_since {
            return self.damper.open(since);
        }
        let age = self.damper.seen_at.map(|at| now.since(at));
        let goes_on = is_raised && age.is_some_and(|age| age >= PROLONG_INTERVAL);
        if was_lossy || (goes_on && age < Some(delays::CHRONIC)) {
            self.damper.seen_at = Some(now);
        }
        if self.quiet_at() <= Some(now) && !self.explains(notice) {
            self.damper.open_since = None;
        }
    }

    /// Returns when the all-clear of chronic loss is due. Any other needs no wait, because the verdict has taken
    /// long enough.
    pub fn quiet_at(&self) -> Option<Wall> {
        let is_chronic = self.damper.open_since.is_some() && self.damper.is_chronic;
        self.damper
            .seen_at
            .filter(|_| is_chronic && !self.is_lossy)
            .map(|at| at.after(delays::CHRONIC))
    }

    /// Returns whether the latest alert has ended, after the wait for chronic loss.
    pub fn was_chronic(&self) -> bool {
        self.damper.open_since.is_none() && self.damper.is_chronic
    }

    /// Returns whether there is a `notice`, whose outages came with the loss.
    fn explains(&self, notice: &Damper) -> bool {
        notice.open_since.is_some() && (self.is_lossy || notice.seen_at <= self.damper.seen_at)
    }

    /// Returns the warning, if the alert is open.
    pub fn warning(&self, facts: &LossFacts, notice: &Damper, now: Wall) -> Option<LossWarning> {
        let since = self.damper.open_since?;
        let holds = if self.is_lossy {
            let is_confirmed = |at: Option<Wall>| at.is_none() || facts.confirmed_at > at;
            let cause_due =
                facts.suspect_interval.map(|it| since.after(2 * delays::loss_pause(it)));
            Holds::at(now)
                .when(Rule::Dependency, !is_confirmed(facts.explained_until))
                .when(Rule::OldResult, !is_confirmed(facts.unmuted_at))
                .until(Rule::Uncertain, cause_due)
        } else {
            Holds::at(now).until(Rule::Lull, self.quiet_at().or(Some(Wall::LAST)))
        };
        Some(LossWarning {
            since,
            is_lossy: self.is_lossy,
            explains_notice: self.explains(notice),
            hold: holds.decisive,
            pause: delays::loss_pause(facts.interval),
        })
    }
}

/// What decides whether a target's loss is news.
#[derive(Debug, Default)]
pub struct LossFacts {
    pub interval: Duration,
    /// When a probe last showed that the loss goes on. A target stays lossy for long after that.
    pub confirmed_at: Option<Wall>,
    /// Until when a dependency was lossy.
    pub explained_until: Option<Wall>,
    /// The longest interval of the dependencies that lose packets, and may yet turn out to be lossy.
    pub suspect_interval: Option<Duration>,
    pub unmuted_at: Option<Wall>,
}

/// An open [`LossAlert`], as receivers see it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LossWarning {
    pub since: Wall,
    is_lossy: bool,
    explains_notice: bool,
    /// What holds the warning while the target is lossy, and otherwise its all-clear.
    pub hold: Option<Hold>,
    pub pause: Duration,
}

impl LossWarning {
    /// Returns the warning while a `hold` applies to its whole target.
    pub(super) fn under(self, hold: Option<Hold>) -> LossWarning {
        let mute = hold.filter(|hold| hold.mutes() && hold.rule() != Rule::Lull);
        LossWarning { hold: mute.or(self.hold), ..self }
    }
}

/// When a receiver may get its next messages about loss.
///
/// The first warning is sent at once, and the second after a pause. If that was needed, the third waits much
/// longer. All-clears have a pause of their own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LossPace {
    warns_at: Option<Wall>,
    clears_at: Option<Wall>,
    pause_ms: u64,
}

times!(LossPace: warns_at, clears_at; pause_ms);
object_fields!(LossPace: warns_at, clears_at, pause_ms);

impl LossPace {
    /// Records a message with warnings, the shortest of whose pauses is `pause`.
    pub fn record_warning(&mut self, pause: Duration, now: Wall) {
        let is_series = self.warns_at.is_some_and(|at| now < at.after(pause));
        let factor = if is_series { delays::LOSS_SERIES_PAUSES } else { 1 };
        self.warns_at = Some(now.after(pause * factor));
        self.pause_ms = millis(pause);
    }

    pub fn record_all_clear(&mut self, now: Wall) {
        self.clears_at = Some(now.after(Duration::from_millis(self.pause_ms)));
    }
}

/// What a receiver should know about a target.
pub(super) struct Advice {
    /// This is `None` if its last message stands.
    pub condition: Option<TimedCondition>,
    /// What keeps news about loss from it.
    pub hold: Option<Hold>,
}

impl Advice {
    fn tell(is: TimedCondition) -> Advice {
        Advice { condition: Some(is), hold: None }
    }

    /// Tells that the target `is` in this condition, unless there is a `hold`.
    fn unless(hold: Option<Hold>, is: TimedCondition) -> Advice {
        Advice { condition: hold.is_none().then_some(is), hold }
    }
}

/// Adds the `warning`, if there is one, to the condition that a target `is` in apart from its loss. The receiver
/// was last `told` another.
pub(super) fn advise(
    warning: Option<LossWarning>,
    is: TimedCondition,
    told: Condition,
    kind: ReceiverKind,
    pace: LossPace,
    now: Wall,
) -> Advice {
    let paused = |until| Holds::at(now).until(Rule::LossPause, until);
    let Some(warning) = warning else {
        let is_all_clear = told == Condition::Lossy && is.is_fine();
        return Advice::unless(paused(pace.clears_at.filter(|_| is_all_clear)).decisive, is);
    };
    // Whichever of the warning and the notice comes first stands for both.
    let replaces_notice =
        is.condition == Condition::Flapping && warning.explains_notice && told != is.condition;
    if !is.is_fine() && !replaces_notice {
        return Advice::tell(is);
    }

    let lossy = Condition::Lossy.since(warning.since);
    match told {
        Condition::Lossy => Advice::unless(warning.hold.filter(|hold| hold.mutes()), lossy),
        _ if !warning.is_lossy => Advice::tell(is),
        // An outage's incident is resolved first, and the warning then gets one of its own.
        Condition::Down if kind == ReceiverKind::Incidents || warning.hold.is_some() => {
            Advice::tell(is)
        }
        Condition::Down => Advice::tell(Condition::Lossy.since(is.since)),
        _ => Advice::unless(paused(pace.warns_at).and(warning.hold).decisive, lossy),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Condition::{Down, Fine, Flapping, Lossy, Slow};
    use ReceiverKind::{Incidents, People};

    fn hour(number: u64) -> Wall {
        Wall(number * 3_600_000)
    }

    #[test]
    fn loss_that_returns_has_its_all_clear_after_three_good_days() {
        for (lossy, raised, expected) in [
            (&[1, 2, 100][..], &[][..], &[1, 3, 100, 101][..]),
            (&[1, 25, 49], &[], &[1, 2, 25, 122]),
            (&[1, 25], &[90], &[1, 2, 25, 162]),
            (&[1, 100], &[50], &[1, 2, 100, 173]),
            (&[100], &[50], &[100, 101]),
        ] {
            let mut alert = LossAlert::default();
            let mut changes = Vec::new();
            for number in 0..200 {
                let now = hour(number);
                let was_open = alert.damper.open_since.is_some();
                let since = lossy.contains(&number).then_some(now);
                alert.follow(since, raised.contains(&number), &Damper::default(), now);
                changes.extend((alert.damper.open_since.is_some() != was_open).then_some(number));
            }
            assert_eq!(changes, expected, "{lossy:?} {raised:?}");
        }
    }

    #[test]
    fn a_warning_waits_for_a_dependency_and_for_loss_after_any_excuse() {
        let mut alert = LossAlert::default();
        alert.follow(Some(hour(10)), true, &Damper::default(), hour(10));
        let own = || LossFacts { confirmed_at: Some(hour(10)), ..LossFacts::default() };
        let suspect = |seconds| Some(Duration::from_secs(seconds));
        for (facts, expected) in [
            (own(), None),
            (LossFacts { explained_until: Some(hour(9)), ..own() }, None),
            (LossFacts { explained_until: Some(hour(11)), ..own() }, Some(Rule::Dependency)),
            (LossFacts { unmuted_at: Some(hour(11)), ..own() }, Some(Rule::OldResult)),
            (LossFacts { suspect_interval: suspect(10), ..own() }, None),
            (LossFacts { suspect_interval: suspect(300), ..own() }, Some(Rule::Uncertain)),
        ] {
            let warning = alert.warning(&facts, &Damper::default(), hour(12)).unwrap();
            assert_eq!(warning.hold.map(Hold::rule), expected, "{facts:?}");
        }
    }

    #[test]
    fn a_receiver_gets_one_warning_and_no_false_all_clear() {
        let now = hour(1);
        for (rule, is, told, kind, expected) in [
            (None, Fine, Fine, People, Some(Lossy)),
            (None, Flapping, Lossy, People, Some(Lossy)),
            (None, Flapping, Flapping, People, Some(Flapping)),
            (None, Down, Lossy, People, Some(Down)),
            (None, Fine, Down, People, Some(Lossy)),
            (None, Fine, Down, Incidents, Some(Fine)),
            (Some(Rule::Dependency), Fine, Fine, People, None),
            (Some(Rule::Dependency), Fine, Slow, People, None),
            (Some(Rule::Dependency), Fine, Lossy, People, Some(Lossy)),
            (Some(Rule::Dependency), Fine, Down, People, Some(Fine)),
            (Some(Rule::Dependency), Flapping, Fine, People, None),
            (Some(Rule::Silence), Fine, Fine, Incidents, None),
            (Some(Rule::Silence), Fine, Lossy, Incidents, None),
            (Some(Rule::Lull), Fine, Lossy, People, None),
            (Some(Rule::Lull), Slow, Lossy, People, Some(Slow)),
            (Some(Rule::Lull), Fine, Fine, People, Some(Fine)),
        ] {
            let warning = LossWarning {
                since: hour(0),
                is_lossy: rule != Some(Rule::Lull),
                explains_notice: true,
                hold: rule.and_then(|rule| Holds::at(now).when(rule, true).decisive),
                pause: Duration::ZERO,
            };
            let advice = advise(Some(warning), is.since(now), told, kind, LossPace::default(), now);
            assert_eq!(advice.condition.map(|it| it.condition), expected, "{rule:?} {is} {told}");
        }
    }

    #[test]
    fn the_third_warning_of_a_series_waits_longer_than_the_second() {
        let pause = Duration::from_hours(1);
        let series = u64::from(delays::LOSS_SERIES_PAUSES);
        let mut pace = LossPace::default();
        for (at, next_at) in [(0, 1), (1, 1 + series), (100, 101)] {
            pace.record_warning(pause, hour(at));
            assert_eq!(pace.warns_at, Some(hour(next_at)));
        }
    }

    #[test]
    fn after_an_all_clear_only_other_all_clears_of_loss_wait() {
        let mut pace = LossPace::default();
        pace.record_warning(Duration::from_hours(2), hour(0));
        pace.record_all_clear(hour(10));
        for (told, is, at, expected) in [
            (Lossy, Fine, 11, None),
            (Lossy, Fine, 12, Some(Fine)),
            (Lossy, Down, 11, Some(Down)),
            (Down, Fine, 11, Some(Fine)),
        ] {
            let advice = advise(None, is.since(hour(at)), told, People, pace, hour(at));
            assert_eq!(advice.condition.map(|it| it.condition), expected, "{told} {is} {at}");
        }
    }
}
