//! The fleet file on disk, with the key files that it names. Loading it checks both. The data
//! directory has a copy of what was in force last, for a manager that starts with a damaged file.

use std::path::{Path, PathBuf, absolute};

use crate::base::error::{Error, Result};
use crate::base::units::size_text;
use crate::model::Wall;
use crate::model::config::{
    Edits, FLEET_BYTES_MAX, Fleet, KeyRule, Problem, Problems, parse_fleet, problems_at,
};
use crate::model::maintenance::{Maintenance, Zone};
use crate::sys::files::{self, Deed, Holder, KeyFile, Owner};

pub const READ: Deed = Deed("@read", |path, _| {
    files::exists(path).then(|| files::read_bounded(path, FLEET_BYTES_MAX)).transpose()
});
/// Replaces what is in a file, if that is still the first part of the input, whose length comes before it.
pub const REPLACE: Deed = Deed("@replace", |path, input| {
    let parts = input
        .split_first_chunk()
        .map(|(len, both)| both.split_at_checked(usize::from_le_bytes(*len)));
    let (before, after) = parts.flatten().ok_or_else(|| Error::new("expected two texts"))?;
    files::save(path, before, after).map(|is_saved| is_saved.then(Vec::new))
});

/// In the data directory: how the fleet file used last was before.
const EDITS: &str = "fleet.edits";
const EDITS_BYTES_MAX: usize = 32 << 20;

/// Where systems have their time zones. The largest has 4 KB.
const ZONES: &str = "/usr/share/zoneinfo";
const ZONE_BYTES_MAX: usize = 64 << 10;
const ZONE_RULE: &str = "\"CET-1CEST,M3.5.0,M10.5.0/3\"";

/// Reads a fleet file and checks it with its key files. Errors: every problem, as a line that starts
/// with the file's name.
pub fn check(path: &Path, rule: KeyRule) -> Result<Fleet> {
    checked(&bytes_of(path)?, path, rule_for(path, rule))
}

pub fn bytes_of(path: &Path) -> Result<Vec<u8>> {
    let none = || Error::new(format!("read {}: no such file or directory", path.display()));
    READ.on(path, b"")?.ok_or_else(none)
}

/// Root does not open the key files that another user names.
fn rule_for(path: &Path, rule: KeyRule) -> KeyRule {
    Owner::of(path).map_or(rule, |_| KeyRule::Waived)
}

/// Checks what is in a fleet file. Errors: as [`check`].
pub fn checked(bytes: &[u8], path: &Path, rule: KeyRule) -> Result<Fleet> {
    let checked = parse_fleet(bytes, rule).and_then(|mut fleet| {
        fleet.base = base_of(path).to_path_buf();
        let mut found = key_problems(&fleet, rule);
        load_zones(&mut fleet.maintenance, &mut found);
        if found.is_empty() { Ok(fleet) } else { Err(problems_at(bytes, found)) }
    });
    let space = |problem: &Problem| if problem.line == 0 { " " } else { "" };
    let line = |problem: Problem| format!("{}:{}{problem}", path.display(), space(&problem));
    let text = |problems: Vec<_>| problems.into_iter().map(line).collect::<Vec<_>>().join("\n");
    Ok(checked.map_err(text)?)
}

/// Reads a fleet file without its key files.
pub fn read(path: &Path) -> Result<Fleet> {
    check(path, KeyRule::Waived)
}

/// Changes a fleet file, or creates it. With any problem nothing has changed. Errors: what `change`
/// said, and every problem of the file. If others change it meanwhile, `change` begins again.
pub fn change<T>(
    path: &Path,
    rule: KeyRule,
    mut change: impl FnMut(&mut Fleet) -> Result<T>,
) -> Result<T> {
    loop {
        let bytes = READ.on(path, b"")?;
        let read = |bytes: &[u8]| checked(bytes, path, KeyRule::Waived);
        let before = bytes.as_deref().map_or_else(|| Ok(Fleet::default()), read)?;
        let mut fleet = before.clone();
        let done = change(&mut fleet)?;
        if fleet == before {
            return Ok(done);
        }
        let text = fleet.to_json();
        if text.len() > FLEET_BYTES_MAX {
            let most = size_text(FLEET_BYTES_MAX as u64);
            return Err(Error::new(format!("{} would be larger than {most}", path.display())));
        }
        checked(text.as_bytes(), path, rule_for(path, rule))?;
        let before = bytes.unwrap_or_default();
        let input = [&before.len().to_le_bytes(), &before[..], text.as_bytes()].concat();
        if REPLACE.on(path, &input)?.is_some() {
            return Ok(done);
        }
    }
}

/// Reads the fleet file of the manager on `data` as that manager has it in force.
pub fn in_force(data: &Path, path: &Path, now: Wall) -> Result<Fleet> {
    let bytes = bytes_of(path)?;
    let mut fleet = checked(&bytes, path, KeyRule::Waived)?;
    remember(&mut fleet, &bytes, data, now);
    Ok(fleet)
}

/// Has a fleet remember how it was before, by what is in the data directory. `bytes` are its file's.
pub fn remember(fleet: &mut Fleet, bytes: &[u8], data: &Path, now: Wall) {
    let text = files::read_bounded(&data.join(EDITS), EDITS_BYTES_MAX).unwrap_or_default();
    let text = String::from_utf8_lossy(&text).into_owned();
    let copy = files::read_bounded(&copy_place(data), FLEET_BYTES_MAX).ok();
    let before = copy.filter(|copy| copy != bytes);
    match before.and_then(|copy| parse_fleet(&copy, KeyRule::Waived).ok()) {
        Some(mut before) => {
            before.edits = Edits::read(text, &before, now).into();
            set_edits(fleet, fleet.edits_since(&before, now));
        }
        None => set_edits(fleet, Edits::read(text, fleet, now)),
    }
}

pub fn set_edits(fleet: &mut Fleet, mut edits: Edits) {
    for (_, windows) in &mut edits.maintenance {
        // If a zone's file is gone, its times count as UTC.
        load_zones(windows, &mut Problems::default());
    }
    fleet.edits = edits.into();
}

/// Keeps what was loaded from a fleet file, and how it was before. Writes only what differs from the last time.
pub fn keep(data: &Path, path: &Path, bytes: &[u8], edits: &str) -> Result<()> {
    let place = data.join(EDITS);
    if !edits.is_empty() && !holds(&place, edits.as_bytes()) {
        files::replace(&place, edits.as_bytes())?;
    }
    let path = whole(path);
    let path = path.to_string_lossy();
    if !holds(&path_place(data), path.as_bytes()) {
        // It is of another file.
        files::remove(&copy_place(data))?;
        files::replace(&path_place(data), path.as_bytes())?;
    }
    let copy = copy_place(data);
    if holds(&copy, bytes) { Ok(()) } else { files::replace(&copy, bytes) }
}

/// The fleet that was loaded last, if it was loaded from this file, and still can be.
pub fn last(data: &Path, path: &Path, rule: KeyRule, now: Wall) -> Option<Fleet> {
    let is_same = holds(&path_place(data), whole(path).to_string_lossy().as_bytes());
    let bytes = files::read_bounded(&copy_place(data), FLEET_BYTES_MAX).ok()?;
    let mut fleet = checked(&bytes, path, rule).ok().filter(|_| is_same)?;
    remember(&mut fleet, &bytes, data, now);
    Some(fleet)
}

/// The file that has the path of the fleet file used last.
pub fn path_place(data: &Path) -> PathBuf {
    data.join("fleet")
}

/// The copy of that file as it was in force.
pub fn copy_place(data: &Path) -> PathBuf {
    data.join("fleet.copy")
}

/// A path that is good in any directory.
pub fn whole(path: &Path) -> PathBuf {
    absolute(path).unwrap_or_else(|_| path.to_path_buf())
}

fn holds(path: &Path, bytes: &[u8]) -> bool {
    files::read_bounded(path, bytes.len()).is_ok_and(|found| found == bytes)
}

/// Where a fleet file's relative paths start from.
pub fn base_of(path: &Path) -> &Path {
    path.parent().unwrap_or(Path::new(""))
}

fn key_problems(fleet: &Fleet, rule: KeyRule) -> Problems {
    let mut found = Problems::default();
    for (at, agent) in fleet.agents.iter().enumerate().filter(|_| rule == KeyRule::Required) {
        let path = fleet.key_file_of(agent).map(|path| fleet.base.join(path));
        let opened = path.map(|path| KeyFile::open(path, Holder::ManagerOf(agent.name.clone())));
        if let Some(Err(error)) = opened {
            found.report(format_args!("agents[{at}].key_file"), || error.to_string());
        }
    }
    found
}

fn load_zones(windows: &mut [Maintenance], found: &mut Problems) {
    for (at, window) in windows.iter_mut().enumerate() {
        let (Some(name), None) = (&window.zone, window.clock) else { continue };
        let path = Path::new(ZONES).join(name);
        let read = files::read_bounded(&path, ZONE_BYTES_MAX).and_then(|bytes| {
            let none = || format!("read {}: there is no rule in its last line", path.display());
            Zone::of_file(&bytes).ok_or_else(|| none().into())
        });
        match read {
            Ok(clock) => window.clock = Some(clock),
            Err(error) => found.report(format_args!("maintenance[{at}].zone"), || {
                format!("{error}: check the name, install tzdata, or write the rule, such as {ZONE_RULE}")
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::key::{Key, Rights};

    #[test]
    fn a_fleet_is_checked_with_its_key_files() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        let master = Key::master([1; 32], Rights::Own);
        let attic = master.of_agent(&"attic".parse().unwrap());
        files::write_keys(&dir.join("master.key"), &[master]).unwrap();
        files::write_keys(&dir.join("attic.key"), &[attic]).unwrap();
        let (own, all) = (", \"key_file\": \"attic.key\"", "\"key_file\": \"master.key\"");
        let none = ", \"key_file\": \"none.key\"";
        for (attic, defaults, expected) in [
            (own, "", None),
            ("", all, None),
            (own, all, None),
            (
                "",
                &own[2..],
                Some(
                    ":2:1: agents[1].key_file: key file attic.key: the key of agent attic, not of cellar",
                ),
            ),
            (
                none,
                "",
                Some(
                    ":1:68: agents[0].key_file: read key file none.key: no such file or directory",
                ),
            ),
        ] {
            let path = dir.join("fleet.json");
            let text = format!(
                "{{\"agents\": [{{\"name\": \"attic\", \"address\": \"10.0.0.7:1\"{attic}}},\n{{\"name\": \"cellar\", \"dials_in\": true}}],\n\"defaults\": {{{defaults}}}}}"
            );
            std::fs::write(&path, &text).unwrap();
            let problems = check(&path, KeyRule::Required).err().map(|error| error.to_string());
            let problems = problems.map(|text| text.replace(&format!("{}/", dir.display()), ""));
            assert_eq!(problems, expected.map(|text| format!("fleet.json{text}")));
            assert!(read(&path).is_ok());
        }
    }
}
