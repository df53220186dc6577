//! A file with something that the agent has learned about its network, so that it needn't learn it
//! again after a restart.

use std::path::Path;

use crate::base::json::Field;
use crate::sys::files::StateFile;
use crate::sys::log;

pub(super) struct LearnedFile<T> {
    file: StateFile,
    /// The file's content, or `None` if there is no file.
    pub saved: Option<T>,
}

impl<T: Field + PartialEq> LearnedFile<T> {
    /// Loads the file `name` in `dir`. An unusable file is logged and ignored.
    pub fn load(dir: &Path, name: &str, description: &str) -> LearnedFile<T> {
        let file = StateFile::new(dir.join(name), description);
        let saved = file.load().inspect_err(|error| log::line(error)).unwrap_or_default();
        LearnedFile { file, saved }
    }

    /// Saves `value` if it has changed. If saving fails, the next call tries again.
    pub fn update(&mut self, value: Option<T>) {
        if value == self.saved {
            return;
        }
        let outcome = match &value {
            Some(value) => self.file.save(value),
            None => self.file.remove(),
        };
        if outcome.is_ok() {
            self.saved = value;
        }
    }
}
