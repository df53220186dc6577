//! Shows the targets that an import adds or would add, so that a wrong guess is noticed.

use std::path::Path;

use super::AddOutcome;
use crate::base::error::Result;
use crate::base::secret::Written;
use crate::base::units::format_duration;
use crate::fleet::{Fleet, FleetTarget, KeyRule};
use crate::manager::fleet_file;

/// Maximum number of targets that are shown after an import.
pub(super) const SHOWN_TARGETS_MAX: usize = 20;

/// Applies `add` to a copy of the fleet at `path`, and returns that copy with an outcome that lists all
/// new targets. Fails if the edit itself would be refused.
pub(in crate::manager::command) fn dry_run(
    path: &Path,
    add: &dyn Fn(&mut Fleet) -> Result<AddOutcome>,
) -> Result<(AddOutcome, Fleet)> {
    let (mut fleet, _) =
        fleet_file::change(path, None, KeyRule::Waived, |fleet| Ok(fleet.clone()))?;
    let mut outcome = add(&mut fleet)?;
    if !outcome.added.is_empty() {
        fleet_file::check_edited(&fleet.to_json(), path, KeyRule::Waived)?;
    }
    outcome.list_new_targets(&fleet, usize::MAX);
    Ok((outcome, fleet))
}

/// Returns a line with the name, address, group and interval of each of the first `limit` targets.
pub(super) fn listing(targets: &[FleetTarget], limit: usize) -> Vec<String> {
    let (shown, rest) = targets.split_at(limit.min(targets.len()));
    let width = shown.iter().map(|target| target.name.as_str().len()).max().unwrap_or(0);
    let mut lines = Vec::new();
    for target in shown {
        let mut line = format!("{:width$}  {}", target.name.as_str(), masked_address(target));
        line.extend(target.group.as_ref().map(|group| format!("  group={group}")));
        let interval = target.settings.interval.map(format_duration);
        line.extend(interval.map(|interval| format!("  interval={interval}")));
        lines.push(line);
    }
    if !rest.is_empty() {
        lines.push(format!("and {} more", rest.len()));
    }
    lines
}

/// Returns the target's address, or its URL without the parts that may be secret.
pub(super) fn masked_address(target: &FleetTarget) -> String {
    let address = target.full_address();
    let Some(preset) = target.exchange.http_preset() else { return address.to_string() };
    let login = if preset.user.is_some() { "…@" } else { "" };
    let path = preset.path.as_deref().unwrap_or_default();
    let url = Written::Url(&format!("{}://{address}{path}", preset.name)).shown();
    url.replacen("://", &format!("://{login}"), 1)
}
