//! Edits a target, whose typed keys differ from the canonical ones in two ways: `address` accepts a
//! URL, and the options of a preset need no `script.` in front.

use super::draft::{Draft, is_json, table_key};
use super::{Setting, has_key, has_value};
use crate::base::json::quote;
use crate::config::script::{Exchange, FleetScript, TlsMode, write_tls};
use crate::fleet::target_address::parse_typed_address;
use crate::fleet::{Fleet, FleetTarget};
use crate::model::script::preset::Preset;
use crate::model::{CheckKind, TargetAddress};

/// The keys that say what a target checks. A target has exactly one of them.
const ADDRESS_KEYS: [&str; 3] = ["address", "heartbeat", "cron"];
const SCRIPT: &str = "script";
const PRESET: &str = "preset";

/// Returns whether `key` is a key of a probed target or of its preset.
pub fn is_target_key(key: &str) -> bool {
    let (own, _) = Draft::default().read_keys::<FleetTarget>();
    let (options, _) = Draft::default().read_keys::<Preset>();
    own.contains(&key) || options.contains(&table_key(key))
}

/// Returns whether a target's `key` is part of what its probes send, which can include secrets.
pub fn may_hold_secret(key: &str) -> bool {
    let (own, _) = Draft::default().read_keys::<FleetTarget>();
    !own.contains(&key) || key == SCRIPT || key == "address"
}

impl Fleet {
    /// Returns a copy of `target` with `settings` applied.
    pub(super) fn edited_target(
        &self,
        target: &FleetTarget,
        settings: &[Setting],
    ) -> Result<FleetTarget, String> {
        let (preset_keys, _) = Draft::default().read_keys::<Preset>();
        let mut draft = TargetDraft::of(target);
        let mut own = Vec::new();
        let mut options = Vec::new();
        let mut address = None;
        for Setting { key, value } in settings {
            let is_option = preset_keys.contains(&table_key(key)) && key != "comment";
            match key.strip_prefix("script.") {
                Some(option) => options.push(Setting::new(option, value)),
                None if is_option => options.push(Setting::new(key, value)),
                None if key == "address" && !value.is_empty() => address = Some(value),
                None if key == SCRIPT => draft.set_script(value),
                None => own.push(Setting::new(key, value)),
            }
        }

        if let Some(text) = address {
            draft.set_address(target, text).map_err(|error| format!("address: {error}"))?;
        } else if has_value(&own, &["heartbeat", "cron"]) {
            draft.clear_address(has_value(&own, &["cron"]));
        }
        draft.own.apply::<FleetTarget>(&own, &preset_keys)?;
        let mut edited = draft.finish(&options)?;
        // A target that came from the file with a mistake can still be paused, or corrected in steps.
        let known = target.mistakes();
        if let Some(mistake) = edited.mistakes().into_iter().find(|it| !known.contains(it)) {
            return Err(mistake);
        }

        // A new schedule is in the zone in which its user thinks, as it is with `add`.
        let zone = self.zone_of(edited.group.as_ref());
        if let Some(cron) = edited.kind.cron_mut()
            && !matches!(target.kind, CheckKind::Cron(_))
            && !has_key(settings, "zone")
        {
            cron.zone = Some(zone);
        }
        Ok(edited)
    }
}

/// A target that is being edited.
struct TargetDraft {
    /// The target's own keys. They include `script` only if it isn't a preset.
    own: Draft,
    /// The preset and its options.
    preset: Option<Draft>,
}

impl TargetDraft {
    fn of(target: &FleetTarget) -> TargetDraft {
        let mut own = Draft::of(target);
        let mut preset = None;
        if let Some(FleetScript::Preset(script)) = &target.exchange.script {
            own.remove(SCRIPT);
            preset = Some(Draft::of(&**script));
        }
        TargetDraft { own, preset }
    }

    /// Replaces the script. The name of a preset keeps the options of the previous one.
    fn set_script(&mut self, value: &str) {
        self.own.remove(SCRIPT);
        if value.is_empty() {
            self.preset = None;
        } else if value.starts_with(['[', '{']) && is_json(value) {
            self.preset = Draft::parse(value);
            if self.preset.is_none() {
                self.own.put(SCRIPT, value.to_string());
            }
        } else {
            self.preset.get_or_insert_default().put(PRESET, quote(value));
        }
    }

    fn clear_address(&mut self, keeps_zone: bool) {
        for key in ADDRESS_KEYS {
            self.own.remove(key);
        }
        if !keeps_zone {
            self.own.remove("zone");
        }
    }

    /// Sets the address and, for a URL, what it says about the protocol, the path and the login.
    fn set_address(&mut self, target: &FleetTarget, text: &str) -> Result<(), String> {
        let (address, exchange) = match TargetAddress::ping(text) {
            Ok(address) if target.kind == CheckKind::Ping => (address, Exchange::default()),
            // A device that has moved keeps its port.
            Ok(_) if target.kind.uses_tcp() && text.contains('.') && !text.contains(':') => {
                parse_typed_address(&format!("{text}:{}", target.address.port))?
            }
            _ => parse_typed_address(text)?,
        };
        self.clear_address(matches!(address.kind, CheckKind::Cron(_)));
        let written = Draft::of(&FleetTarget::at(target.name.clone(), address));
        for key in ADDRESS_KEYS {
            if let Some(json) = written.get(key) {
                self.own.put(key, json.to_string());
            }
        }

        if let Some(mode) = &exchange.tls {
            self.own.put("tls", write_tls(mode));
        } else if text.contains("://") && target.exchange.tls == Some(TlsMode::Implicit) {
            self.own.remove("tls");
        }
        let Some(FleetScript::Preset(implied)) = &exchange.script else { return Ok(()) };
        if self.own.get(SCRIPT).is_some() {
            return Err(
                "a URL would replace the steps of the script; to allow that, add script=".into()
            );
        }
        let preset = self.preset.get_or_insert_default();
        preset.remove("path");
        if implied.user.is_some() {
            preset.remove("password");
        }
        for (key, json) in Draft::of(&**implied).into_members() {
            preset.put(&key, json);
        }
        Ok(())
    }

    /// Applies the `options` of the preset, and parses the target.
    fn finish(mut self, options: &[Setting]) -> Result<FleetTarget, String> {
        let needs_preset = options.iter().find(|option| !option.value.is_empty());
        if let (None, Some(option)) = (&self.preset, needs_preset) {
            if !has_value(options, &[PRESET]) {
                return Err(format!(
                    "{}: this key requires a preset; set address to a URL, or add script=https",
                    table_key(&option.key)
                ));
            }
            self.preset = Some(Draft::default());
        }
        if let Some(mut preset) = self.preset {
            preset.apply::<Preset>(options, &[])?;
            self.own.put(SCRIPT, preset.to_json());
        }
        self.own.finish()
    }
}
