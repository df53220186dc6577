//! Remembers the condition that was last announced for a subject, so that each change is announced
//! once.

use crate::model::Wall;
use crate::model::alert::{Change, Condition, Subject, TimedCondition};

/// The last announced condition of a target, certificate or agent, if there is one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Announced(pub Option<TimedCondition>);

times!(Announced: 0);

impl Announced {
    /// Returns when `condition` began, if it is the announced one.
    pub fn since(self, condition: Condition) -> Option<Wall> {
        self.0.filter(|timed| timed.condition == condition).map(|timed| timed.since)
    }

    pub fn is(self, condition: Condition) -> bool {
        self.since(condition).is_some()
    }

    /// Returns the announced condition if it is a problem.
    pub fn problem(self) -> Option<TimedCondition> {
        self.0.filter(|timed| !timed.is_fine())
    }

    pub fn has_problem(self) -> bool {
        self.problem().is_some()
    }

    /// Records the `current` condition of `subject`, and returns the change to announce, if any.
    ///
    /// An unknown condition changes nothing. A first condition that is healthy is announced only
    /// for an agent.
    pub fn update(&mut self, subject: Subject, current: Option<TimedCondition>) -> Option<Change> {
        let current = current?;
        if self.0.is_some_and(|previous| !current.differs_from(previous)) {
            return None;
        }
        let previous = self.0.replace(current);
        let is_agent = matches!(subject, Subject::Agent(_));
        if previous.is_none() && current.condition == Condition::Fine && !is_agent {
            return None;
        }
        Some(Change::new(
            subject,
            previous.unwrap_or(Condition::Fine.since(current.since)),
            current,
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::board::tests::{at, name};

    #[test]
    fn only_changes_are_announced() {
        let fine = Some(Condition::Fine.since(at(1)));
        let down = Some(Condition::Down.since(at(2)));
        let web = Subject::Target(name("web"));
        let attic = Subject::Agent(name("attic"));
        for (subject, before, current, is_announced, after) in [
            (&web, None, fine, false, fine),
            (&attic, None, fine, true, fine),
            (&web, None, down, true, down),
            (&web, down, down, false, down),
            (&web, down, None, false, down),
            (&web, down, fine, true, fine),
        ] {
            let mut announced = Announced(before);
            let change = announced.update(subject.clone(), current);
            assert_eq!(
                (change.is_some(), announced.0),
                (is_announced, after),
                "{before:?} {current:?}"
            );
        }
    }
}
