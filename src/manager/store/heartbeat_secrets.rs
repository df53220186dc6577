//! The secrets in heartbeat URLs, which the manager generates and stores in one file.
//!
//! A target keeps its secret for as long as it is a heartbeat in the fleet, even if it is renamed.
//! Removing the target revokes the secret. Loading another fleet file doesn't: the secrets of the
//! previous one lie dormant until it is loaded again.

use std::collections::{BTreeMap, HashSet};
use std::path::Path;
use std::sync::Arc;

use crate::base::error::Result;
use crate::base::json::object_fields;
use crate::fleet::{Fleet, FleetTarget};
use crate::manager::fleet_file::{absolute_path, is_same_file, last_path_file};
use crate::model::heartbeat::SecretHash;
use crate::model::{ByName, Name, Target, Wall};
use crate::sys::files::StateFile;

/// Maximum number of fleet files with dormant secrets. Those that were used longest ago give way.
const DORMANT_FILES_MAX: usize = 100;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct HeartbeatSecrets {
    /// The time of the last fleet file edit that the target names in `secrets` reflect. A target
    /// that was renamed later is still listed under its old name.
    named_at: Wall,
    secrets: BTreeMap<Name, String>,
    /// The absolute path of the fleet file that `secrets` belong to, if that is known.
    file: Option<String>,
    /// The secrets of other fleet files, beginning with the one that was used last.
    dormant: Vec<DormantSecrets>,
}

object_fields!(HeartbeatSecrets: named_at, secrets, file, dormant or Vec::<DormantSecrets>::new());

#[derive(Debug, Clone, PartialEq, Eq)]
struct DormantSecrets {
    file: String,
    secrets: BTreeMap<Name, String>,
}

object_fields!(DormantSecrets: file, secrets);

impl HeartbeatSecrets {
    pub fn load(data: &Path) -> Result<HeartbeatSecrets> {
        let mut saved: HeartbeatSecrets = file(data).load()?.unwrap_or_default();
        if saved.file.is_none() && !saved.secrets.is_empty() {
            // Releases up to 0.9.0 don't save the path here.
            let last = StateFile::new(last_path_file(data), "a path").read_bytes().ok().flatten();
            saved.file = last.and_then(|bytes| String::from_utf8(bytes).ok());
        }
        Ok(saved)
    }

    pub fn save(&self, data: &Path) -> Result<()> {
        file(data).save(self)
    }

    pub fn get(&self, target: &Name) -> Option<&str> {
        self.secrets.get(target).map(String::as_str)
    }

    /// Returns the secret of each heartbeat in `fleet`, calling `generate` for those that don't
    /// have one yet. `path` is the fleet's file, or `None` if that is the same as before.
    pub fn for_fleet(
        &self,
        fleet: &Fleet,
        path: Option<&Path>,
        generate: impl Fn() -> String,
    ) -> HeartbeatSecrets {
        let mut dormant = self.dormant.clone();
        let inherited = match (&self.file, path) {
            (Some(previous), Some(path)) if !is_same_file(previous.as_ref(), path) => {
                let position = dormant.iter().position(|it| is_same_file(it.file.as_ref(), path));
                let own = position.map_or_default(|at| dormant.remove(at).secrets);
                if !self.secrets.is_empty() {
                    let secrets = self.secrets.clone();
                    dormant.insert(0, DormantSecrets { file: previous.clone(), secrets });
                    dormant.truncate(DORMANT_FILES_MAX);
                }
                // A file without secrets of its own may be the previous one, moved or copied.
                match_by_name(fleet, [&own, &self.secrets])
            }
            _ => self.follow_renames(fleet),
        };

        let mut secrets = BTreeMap::new();
        for target in heartbeats(fleet) {
            let secret = inherited.get(&target.name).cloned().unwrap_or_else(&generate);
            secrets.insert(target.name.clone(), secret);
        }
        if secrets.is_empty() && dormant.is_empty() {
            return HeartbeatSecrets::default();
        }
        let file = path.map(|path| absolute_path(path).to_string_lossy().into_owned());
        let file = file.or_else(|| self.file.clone());
        HeartbeatSecrets { named_at: fleet.catalogue.stamp(), secrets, file, dormant }
    }

    /// Returns the secrets under the names that their targets have in `fleet`, an edit of their file.
    fn follow_renames(&self, fleet: &Fleet) -> ByName<String> {
        let mut inherited = ByName::default();
        for (name, secret) in &self.secrets {
            let current = fleet.catalogue.current_name(name, self.named_at);
            // If a target is renamed to the name of another target, both of their secrets map to
            // that name. Keep the renamed target's secret, because jobs already send their
            // check-ins to its URL.
            if current != *name || !inherited.contains_key(&current) {
                inherited.insert(current, secret.clone());
            }
        }
        inherited
    }

    /// Sets the `secret_hash` of each heartbeat in `targets`, by hashing the secret in its check-in
    /// URL.
    pub fn add_hashes(&self, targets: &mut [Target]) {
        for target in targets {
            let Some(secret) = self.secrets.get(&target.name) else { continue };
            if let Some(check_in) = Arc::make_mut(&mut target.settings).kind.check_in_settings() {
                *check_in.secret_hash = Some(SecretHash::of(secret));
            }
        }
    }
}

fn heartbeats(fleet: &Fleet) -> impl Iterator<Item = &FleetTarget> {
    fleet.targets.iter().filter(|target| target.kind.is_heartbeat())
}

/// Gives each heartbeat the first unused secret that `sources` have for its name or its `was`.
///
/// The catalogue can't decide this, because it takes two files' jobs with the same period for one
/// that was renamed. One job's check-ins would then hide the other's failure.
fn match_by_name(fleet: &Fleet, sources: [&BTreeMap<Name, String>; 2]) -> ByName<String> {
    let mut inherited = ByName::default();
    let mut used = HashSet::new();
    for source in sources {
        let names = heartbeats(fleet).map(|target| (target, &target.name));
        let former_names = heartbeats(fleet).filter_map(|it| Some((it, it.was.as_ref()?)));
        for (target, name) in names.chain(former_names) {
            let Some(secret) = source.get(name) else { continue };
            if !inherited.contains_key(&target.name) && used.insert(secret) {
                inherited.insert(target.name.clone(), secret.clone());
            }
        }
    }
    inherited
}

fn file(data: &Path) -> StateFile {
    StateFile::new(data.join("heartbeats.json"), "the secrets of heartbeats")
}
