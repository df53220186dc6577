//! The `--zone` option, and the time zone in which a command reads and prints times.

use std::ffi::OsString;

use crate::base::time_zone::Zone;
use crate::fleet::Fleet;
use crate::manager::silences::resolve_patterns;
use crate::manager::silences::titles::resolve_current_titles;
use crate::sys::cli::Args;
use crate::sys::files::zoneinfo::{ZoneLoader, machine_zone};

pub(super) const ZONE: &str = "--zone ZONE  the time zone of the times that you type and read, such as \
     Europe/Berlin, UTC, or local for this machine's (default: the \"zone\" in the fleet file, or UTC)";
/// The value of `--zone` that stands for this machine's zone.
const LOCAL: &str = "local";

/// Replaces `--zone local` on a command line with the name of this machine's zone.
///
/// The command may be carried out by another process, which doesn't share the user's `TZ` variable.
pub(super) fn expand_local_zone(words: &mut [OsString]) {
    let mut follows_option = false;
    for word in words {
        let is_joined = *word == *format!("--zone={LOCAL}");
        if is_joined || (follows_option && *word == *LOCAL) {
            let Some(zone) = machine_zone() else { return };
            let prefix = if is_joined { "--zone=" } else { "" };
            *word = format!("{prefix}{zone}").into();
        }
        follows_option = *word == *"--zone";
    }
}

/// Returns the zone that `--zone` names, if the option is given.
pub(super) fn requested_zone(args: &Args) -> Result<Option<Zone>, String> {
    args.parsed("--zone", |text| {
        if text == LOCAL {
            return Err("this machine's zone is unknown, so name one such as Europe/Berlin".into());
        }
        ZoneLoader::default().load(text).map_err(|error| error.to_string())
    })
}

/// Returns the time zone for a command. In order of precedence, this is the zone given by `--zone`,
/// the zone of the group that the arguments select, or the zone of `fleet`.
pub(super) fn command_zone(args: &Args, fleet: &Fleet) -> Result<Zone, String> {
    if let Some(zone) = requested_zone(args)? {
        return Ok(zone);
    }
    // Ignore invalid patterns here, because the command itself reports them.
    let words = resolve_current_titles(args.positionals(), fleet).unwrap_or_default();
    let patterns = resolve_patterns(&words, fleet).unwrap_or_default();
    Ok(fleet.zone_for(&patterns))
}
