//! Damages each file in the data directories of an agent and a manager.
//!
//! Files are deleted, truncated to half or zeroed, both while the programs run and while they are
//! stopped. In each case the manager must receive all records or report the loss. `make test`
//! covers only a few of the files.

use std::collections::BTreeSet;
use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};

use super::{Deed, Work};
use crate::support::{files_in, is_long, segments};

/// What is done to each file.
const DAMAGES: [Deed; 3] = [
    ("deleted", |file| fs::remove_file(file).unwrap()),
    ("cut in half", |file| {
        let bytes = fs::read(file).unwrap();
        fs::write(file, &bytes[..bytes.len() / 2]).unwrap();
    }),
    ("filled with zeros", |file| {
        let len = fs::metadata(file).unwrap().len() as usize;
        fs::write(file, vec![0; len]).unwrap();
    }),
];

/// The files that `make test` cuts in half while the programs are stopped.
const OF_SHORT_FORM: [&str; 2] = ["newest segment", "id"];

/// The only damage that may go unreported. Nobody else knows of the records in this file, so their
/// loss shows only as time without results.
const MAY_GO_UNREPORTED: (&str, &str, Programs) =
    ("alpha/spool: newest segment", "deleted", Programs::Stopped);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Programs {
    Running,
    Stopped,
}

#[test]
fn records_of_a_damaged_file_arrive_or_are_reported_lost() {
    let mut complaints = Vec::new();
    for programs in [Programs::Running, Programs::Stopped] {
        for deed in DAMAGES {
            if is_long() || (programs, deed.0) == (Programs::Stopped, "cut in half") {
                complaints.extend(damage_each("alpha", programs, deed));
                complaints.extend(damage_each("manager", programs, deed));
            }
        }
    }
    assert!(complaints.is_empty(), "\n{}", complaints.join("\n"));
}

/// Damages each file of a directory in turn. Returns what went wrong.
fn damage_each(dir: &str, programs: Programs, (damage, apply): Deed) -> Vec<String> {
    let mut complaints = Vec::new();
    let mut done = BTreeSet::new();
    let mut work = begin();
    while let Some((role, file)) = next(&work, dir, &done) {
        let what = format!("{role} {damage}, programs {programs:?}");
        let result =
            catch_unwind(AssertUnwindSafe(|| damage_one(&mut work, programs, &file, apply)));
        let is_whole = matches!(result, Ok(Ok(true)));
        match result {
            Ok(Ok(_)) => {}
            Ok(Err(_)) if (role.as_str(), damage, programs) == MAY_GO_UNREPORTED => {}
            Ok(Err(text)) => complaints.push(format!("{what}: {text}")),
            Err(panic) => {
                let text = panic.downcast_ref::<String>().cloned().unwrap_or_default();
                complaints.push(format!("{what}: {text}"));
            }
        }
        // After a loss no audit is clean any more, so the next file needs new programs.
        if !is_whole {
            work = begin();
        }
        done.insert(role);
    }
    complaints
}

/// Starts an agent and a manager, and gives them time to write their files.
fn begin() -> Work {
    let mut work = Work::begin(5);
    work.holds();
    work.kill_agent();
    work.start_agent();
    work.holds();
    // Some files are written only every few seconds.
    work.account.comes("alpha", 60);
    work
}

/// The next file whose role is not in `done`, and that role.
fn next(work: &Work, dir: &str, done: &BTreeSet<String>) -> Option<(String, PathBuf)> {
    let files = files_in(&work.site.path(dir)).into_iter();
    // One that is being written gets its name in a moment.
    let files = files.filter(|file| file.extension().is_none_or(|end| end != "tmp"));
    let mut named = files.map(|file| (role(work, &file), file));
    let is_wanted = |role: &str| is_long() || OF_SHORT_FORM.iter().any(|end| role.ends_with(end));
    named.find(|(role, _)| is_wanted(role) && !done.contains(role))
}

/// What a file is for, without the ids and runs in its name.
fn role(work: &Work, file: &Path) -> String {
    let dir = file.parent().unwrap();
    let name = file.file_name().unwrap().to_string_lossy();
    let is_newest = segments(dir).last().is_some_and(|newest| newest == file);
    let shown = match (name.matches('-').count(), is_newest) {
        (2, true) => "newest segment",
        (2, false) => "older segment",
        _ => &name,
    };
    let dir = dir.strip_prefix(work.site.path("")).unwrap();
    // A history is named by its agent's id.
    let dir = if dir.starts_with("manager/history") { Path::new("manager/history") } else { dir };
    format!("{}: {shown}", dir.display())
}

/// Damages a file while records can be lost with it. Returns whether all records are still there,
/// or an error if a loss is not reported.
fn damage_one(
    work: &mut Work,
    programs: Programs,
    file: &Path,
    apply: fn(&Path),
) -> Result<bool, String> {
    let of_agent = file.starts_with(work.site.path("alpha"));
    if of_agent || programs == Programs::Stopped {
        // From now on only the agent has the new records.
        work.manager.kill();
        work.account.comes("alpha", 40);
    }
    if programs == Programs::Stopped {
        work.kill_agent();
    }
    if !file.exists() {
        // The agent deletes a segment once the manager has its records, so nothing is left to lose.
        return Ok(false);
    }
    apply(file);
    if programs == Programs::Running {
        // Long enough for the agent to notice: it checks its file once a second.
        work.account.comes("alpha", 80);
        work.kill_agent();
        work.manager.kill();
    }
    let mut logs = work.agent.stderr.seen() + &work.manager.stderr.seen();
    work.start_agent();
    work.start_manager();
    work.manager.stderr.connection_of("alpha");
    let reckoning = work.account.caught_up(&work.site, "manager");
    logs += &(work.agent.stderr.seen() + &work.manager.stderr.seen());
    let name = file.file_name().unwrap().to_string_lossy();
    let is_reported = reckoning.invented == 0 && logs.contains(&*name);
    if reckoning.holds() || is_reported {
        Ok(reckoning.lost == 0 && reckoning.clean)
    } else {
        Err(reckoning.to_string())
    }
}
