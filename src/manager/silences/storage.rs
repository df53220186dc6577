//! Stores the silences in `silences.json` in the data directory.

use std::path::Path;

use super::{MutePeriod, Silences};
use crate::base::error::Result;
use crate::base::json::object_fields;
use crate::model::maintenance::Pattern;
use crate::sys::files::StateFile;

object_fields!(SavedSilences: others as inline, sites or Vec::new());

/// The contents of `silences.json`, as any release saved it.
#[derive(Default)]
struct SavedSilences {
    others: Silences,
    /// Where releases up to 0.12.0 kept the silences of single sites, under the bare names of their agents.
    sites: Vec<MutePeriod>,
}

impl SavedSilences {
    fn into_silences(mut self) -> Silences {
        for pattern in self.sites.iter_mut().flat_map(|silence| &mut silence.targets) {
            *pattern = Pattern::of_site(pattern.as_str());
        }
        self.others.silences.append(&mut self.sites);
        self.others
    }
}

impl Silences {
    /// Loads the silences from the data directory. A missing file means that there are none. A
    /// corrupt file is moved aside, so that a new one can be written.
    pub fn load(data: &Path) -> Result<Silences> {
        Ok(file(data).load()?.map_or_default(SavedSilences::into_silences))
    }

    /// Reads the silences without changing anything. An unusable file is logged and ignored.
    pub fn read(data: &Path) -> Silences {
        SavedSilences::into_silences(file(data).read_or_default())
    }

    pub fn save(&self, data: &Path) -> Result<()> {
        file(data).save(self)
    }
}

pub(super) fn file(data: &Path) -> StateFile {
    StateFile::new(data.join("silences.json"), "a list of silences")
}
