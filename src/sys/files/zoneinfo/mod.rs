//! Loads time zones from the system's database, and determines this machine's own zone.

use std::collections::HashMap;
use std::fs;
use std::path::Path;

use super::{exists, read_bounded};
use crate::base::error::{Error, Result};
use crate::base::time_zone::Zone;

/// The system's time zone database.
const ZONEINFO_DIR: &str = "/usr/share/zoneinfo";
/// The current POSIX `TZ` rule of each time zone, for systems without a time zone database, such as
/// Windows and small containers. `docs/packaging/zone-rules.sh` generates the file.
const BUILT_IN_RULES: &str = include_str!("rules.txt");
/// This machine's time zone file, which is usually a symlink into the time zone database.
const LOCALTIME_FILE: &str = "/etc/localtime";
/// The files in which Debian, FreeBSD and OpenWrt, respectively, store the name or rule of the
/// local time zone.
const NAME_FILES: [&str; 3] = ["/etc/timezone", "/var/db/zoneinfo", "/etc/TZ"];
/// The size limit for a time zone file. The largest real one is about 4 KB.
const ZONE_BYTES_MAX: usize = 64 << 10;
/// An example of a POSIX time zone rule, for error messages.
const EXAMPLE_RULE: &str = "\"CET-1CEST,M3.5.0,M10.5.0/3\"";

/// Loads zones by name, and reads each zone file only once.
#[derive(Default)]
pub struct ZoneLoader {
    loaded: HashMap<String, Zone>,
}

impl ZoneLoader {
    /// Loads the zone that `text` specifies: `UTC`, a POSIX rule, or the name of a zone file.
    pub fn load(&mut self, text: &str) -> Result<Zone> {
        if let Some(zone) = self.loaded.get(text) {
            return Ok(zone.clone());
        }
        let mut zone: Zone = text.parse()?;
        if zone.needs_file() {
            zone = read_zone_file(ZONEINFO_DIR.as_ref(), text).map_err(|error| {
                let install = if cfg!(unix) { " install tzdata," } else { "" };
                format!(
                    "{error}: check the name,{install} or write the rule, such as {EXAMPLE_RULE}"
                )
            })?;
        }
        self.loaded.insert(text.to_string(), zone.clone());
        Ok(zone)
    }
}

fn read_zone_file(database: &Path, name: &str) -> Result<Zone> {
    // Use the built-in rules if there is no time zone database. Always use them on Windows, where
    // any user could plant a fake database by creating `ZONEINFO_DIR`.
    if cfg!(not(unix)) || !database.is_dir() {
        return built_in_zone(name).ok_or_else(|| Error::new(format!("unknown time zone {name}")));
    }
    let path = database.join(name);
    // Debian 13 has moved older names, such as US/Eastern, to a package that an upgrade doesn't install.
    if !exists(&path)
        && let Some(zone) = built_in_zone(name)
    {
        return Ok(zone);
    }
    Zone::from_tzif(name, &read_bounded(&path, ZONE_BYTES_MAX)?).ok_or_else(|| {
        Error::new(format!("read {}: not a time zone file for Unix time", path.display()))
    })
}

fn built_in_zone(name: &str) -> Option<Zone> {
    // Older databases have a copy of every zone in this directory.
    let plain_name = name.trim_prefix("posix/");
    for line in BUILT_IN_RULES.lines().filter(|line| !line.starts_with('#')) {
        let (rule, zones) = line.split_once(' ')?;
        if zones.split(' ').any(|zone| zone == plain_name) {
            return Zone::from_named_rule(name, rule);
        }
    }
    None
}

/// Returns this machine's zone, under a name that [`ZoneLoader::load`] accepts, or `None` if the
/// zone can't be determined. The `TZ` variable takes precedence over the system's setting.
pub fn machine_zone() -> Option<Zone> {
    std::env::var("TZ").map_or_else(|_| system_zone(), |setting| zone_from_setting(&setting))
}

/// Interprets a value of the `TZ` variable: a zone's name, the path of its file, or a POSIX rule.
fn zone_from_setting(setting: &str) -> Option<Zone> {
    let setting = setting.trim_prefix(':');
    if setting.is_empty() {
        return Some(Zone::default());
    }
    if setting.starts_with('/') {
        return zone_from_link(setting.as_ref()).or_else(|| zone_from_footer(setting.as_ref()));
    }
    ZoneLoader::default().load(setting).ok().or_else(|| Zone::from_posix_rule(setting))
}

/// Determines the system's zone from the target of the `/etc/localtime` symlink, or else from a
/// file that names the zone, or else from the rule at the end of `/etc/localtime`. A Unix system
/// with none of these is in UTC.
fn system_zone() -> Option<Zone> {
    let localtime = Path::new(LOCALTIME_FILE);
    if let Some(zone) = zone_from_link(localtime) {
        return Some(zone);
    }

    let localtime_bytes = read_bounded(localtime, ZONE_BYTES_MAX).ok();
    for file in NAME_FILES {
        let Ok(setting) = read_bounded(file.as_ref(), ZONE_BYTES_MAX) else { continue };
        let Some(zone) = zone_from_setting(String::from_utf8_lossy(&setting).trim()) else {
            continue;
        };
        // The zone name in this file can be out of date, so use it only if its rules match those in
        // the system's `localtime` file, or if that file is unreadable.
        let is_current = localtime_bytes
            .as_ref()
            .is_none_or(|bytes| Zone::from_tzif(zone.name(), bytes).as_ref() == Some(&zone));
        if is_current {
            return Some(zone);
        }
    }

    if localtime_bytes.is_none() && cfg!(unix) {
        return Some(Zone::default());
    }
    zone_from_footer(localtime)
}

/// Returns the time zone of a file that is in a time zone database, or is a symlink into one.
fn zone_from_link(path: &Path) -> Option<Zone> {
    let target = fs::read_link(path).unwrap_or_else(|_| path.to_path_buf());
    let (_, name) = target.to_str()?.rsplit_once("zoneinfo/")?;
    ZoneLoader::default().load(name).ok()
}

/// Builds a time zone from the POSIX rule at the end of a zone file. This is the fallback when the
/// zone's name is unknown.
fn zone_from_footer(path: &Path) -> Option<Zone> {
    let content = read_bounded(path, ZONE_BYTES_MAX).ok()?;
    Zone::from_posix_rule(String::from_utf8_lossy(&content).lines().next_back()?)
}

#[cfg(test)]
mod tests;
