//! The titles by which people know targets.

use crate::model::alert::Subject;
use crate::model::config::{Fleet, Selection};
use crate::model::{ByName, Name};

/// The titles of the targets that have one. They are outside text, and must be escaped for display.
#[derive(Debug, Default)]
pub(super) struct Titles(ByName<String>);

impl Titles {
    pub fn new(fleet: &Fleet) -> Titles {
        let targets = fleet.targets.iter();
        Titles(
            targets
                .filter_map(|target| Some((target.name.clone(), target.title.clone()?)))
                .collect(),
        )
    }

    /// Returns the title of the target that `subject` is about. A target that has left `audience`
    /// has none, because its title may be another customer's by now.
    pub fn of_subject(&self, subject: &Subject, audience: &Selection) -> Option<&str> {
        let (Subject::Target(name) | Subject::Certificate(name) | Subject::Locations(name)) =
            subject
        else {
            return None;
        };
        self.0.get(name).map(String::as_str).filter(|_| audience.has_target(name))
    }

    /// Like [`Selection::list_targets`], but with titles.
    pub fn list<'a>(
        &'a self,
        targets: impl IntoIterator<Item = &'a Name>,
        audience: &Selection,
    ) -> Vec<&'a str> {
        audience.list_targets(targets).into_iter().map(|name| self.or_name(name)).collect()
    }

    /// Returns the title of the target called `name`, or else that name.
    pub fn or_name<'a>(&'a self, name: &'a str) -> &'a str {
        self.0.get(name).map_or(name, String::as_str)
    }
}
