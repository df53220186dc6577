//! The secrets in heartbeat URLs, which the manager generates and stores in one file.
//!
//! A target keeps its secret for as long as it is a heartbeat in the fleet, even if it is renamed.
//! Removing the target revokes the secret.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use crate::base::error::Result;
use crate::base::json::object_fields;
use crate::model::config::Fleet;
use crate::model::heartbeat::SecretHash;
use crate::model::{ByName, Name, Target, Wall};
use crate::sys::files::StateFile;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct HeartbeatSecrets {
    /// The time of the last fleet file edit that the target names in `secrets` reflect. A target
    /// that was renamed later is still listed under its old name.
    named_at: Wall,
    secrets: BTreeMap<Name, String>,
}

object_fields!(HeartbeatSecrets: named_at, secrets);

impl HeartbeatSecrets {
    pub fn load(data: &Path) -> Result<HeartbeatSecrets> {
        Ok(file(data).load()?.unwrap_or_default())
    }

    pub fn save(&self, data: &Path) -> Result<()> {
        file(data).save(self)
    }

    pub fn get(&self, target: &Name) -> Option<&str> {
        self.secrets.get(target).map(String::as_str)
    }

    /// Returns the secret of each heartbeat in `fleet`, calling `generate` for those that don't
    /// have one yet.
    pub fn for_fleet(&self, fleet: &Fleet, generate: impl Fn() -> String) -> HeartbeatSecrets {
        let mut inherited = ByName::default();
        for (name, secret) in &self.secrets {
            let current = fleet.catalogue.current_name(name, self.named_at);
            // If a target is renamed to the name of another target, both of their secrets map to
            // that name. Keep the renamed target's secret, because jobs already send their
            // check-ins to its URL.
            if current != *name || !inherited.contains_key(&current) {
                inherited.insert(current, secret);
            }
        }

        let mut secrets = BTreeMap::new();
        for target in fleet.targets.iter().filter(|target| target.kind.is_heartbeat()) {
            let secret = inherited.get(&target.name).map_or_else(&generate, |old| old.to_string());
            secrets.insert(target.name.clone(), secret);
        }
        if secrets.is_empty() {
            return HeartbeatSecrets::default();
        }
        HeartbeatSecrets { named_at: fleet.catalogue.stamp(), secrets }
    }

    /// Sets the `secret_hash` of each heartbeat in `targets`, by hashing the secret in its check-in
    /// URL.
    pub fn add_hashes(&self, targets: &mut [Target]) {
        for target in targets {
            let Some(secret) = self.secrets.get(&target.name) else { continue };
            if let Some(check_in) = Arc::make_mut(&mut target.terms).kind.check_in_settings() {
                *check_in.secret_hash = Some(SecretHash::of(secret));
            }
        }
    }
}

fn file(data: &Path) -> StateFile {
    StateFile::new(data.join("heartbeats.json"), "the secrets of heartbeats")
}
