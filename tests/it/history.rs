//! Tests the manager's history after other programs have modified its files.

use std::fs;
use std::path::Path;

use super::support::{Site, copy_dir, files_in, run, until};

/// The newest segment in the history of the only agent.
#[cfg(unix)]
fn newest_segment(site: &Site) -> std::path::PathBuf {
    let files = files_in(&site.path("manager/history")).into_iter();
    files.filter(|path| path.extension().is_some()).max().unwrap()
}

fn halve(path: &Path) {
    let file = fs::File::options().write(true).open(path).unwrap();
    file.set_len(file.metadata().unwrap().len() / 2).unwrap();
}

#[cfg(unix)]
#[test]
fn records_in_a_deleted_or_changed_segment_are_fetched_again() {
    let site = Site::new(5);
    let (_agent, at) = site.agent("alpha", "127.0.0.1:0");
    site.fleet(&[("alpha", at)], 20, "200ms");
    let _manager = site.serve(&[]);
    let ways: [fn(&Path); 3] = [
        |path| fs::remove_file(path).unwrap(),
        // As `sed -i` and editors do.
        |path| {
            fs::copy(path, path.with_extension("new")).unwrap();
            fs::rename(path.with_extension("new"), path).unwrap();
        },
        halve,
    ];
    for meddle in ways {
        site.grows("alpha", 100);
        // The next records have to be written after it.
        meddle(&newest_segment(&site));
    }
    site.grows("alpha", 100);
    site.audited();
    let lines = &site.stored()["alpha"];
    assert!(!lines.iter().any(|line| line.contains("\"event\":\"gap\"")));
}

type Damage = (&'static str, fn(&Path));

/// Ways to damage a file.
const DAMAGE: [Damage; 3] = [
    ("deleted", |path| fs::remove_file(path).unwrap()),
    ("halved", halve),
    ("zeros", |path| {
        let len = fs::metadata(path).unwrap().len() as usize;
        fs::write(path, vec![0; len]).unwrap();
    }),
];

/// The number of results in the manager's history.
fn results(site: &Site) -> usize {
    let texts = files_in(&site.path("manager/history")).into_iter().map(fs::read);
    let texts = texts.map(|text| String::from_utf8_lossy(&text.unwrap()).into_owned());
    texts.map(|text| text.matches("\"ok\":").count()).sum()
}

/// The history has two runs of an agent. After damage to any one file, either every result is still
/// there, or the audit says that some are missing.
#[test]
fn the_audit_reports_results_that_are_missing_after_damage() {
    let site = Site::new(5);
    let (mut agent, at) = site.restartable_agent("alpha");
    site.fleet(&[("alpha", at)], 20, "200ms");
    let mut manager = site.serve(&[]);
    site.grows("alpha", 100);
    agent.kill();
    let (mut agent, _) = site.agent("alpha", &at.to_string());
    site.grows("alpha", 100);
    agent.kill();
    site.audited();
    // The manager has noted both runs, and the last record of the second.
    let stored = site.stored().remove("alpha").unwrap();
    let (last, _) = stored.last().unwrap().split_once(',').unwrap();
    let end = last.replace("{\"seq\"", "\"end\":{\"last\"") + ",";
    let runs = site.path("manager/runs");
    until("both runs on the list", || {
        let list = fs::read_to_string(files_in(&runs).pop()?).ok()?;
        // A line for each run, and one that counts them.
        (list.lines().count() == 3 && list.lines().nth(1)?.contains(&end)).then_some(())
    });
    copy_dir(&site.path("manager"), &site.path("whole"));
    // Delete a file while the manager runs and has no reason to read it.
    let oldest = files_in(&site.path("manager/history"))
        .into_iter()
        .filter(|path| path.extension().is_some())
        .min()
        .unwrap();
    fs::remove_file(oldest).unwrap();
    let audit = run(&mut site.reading_command(&["audit"]));
    audit.code(1).stdout_has("NOT OK: ");
    manager.kill();
    let mut stored = None;
    for file in files_in(&site.path("whole")) {
        let name = file.strip_prefix(site.path("whole")).unwrap();
        for (what, damage) in DAMAGE {
            fs::remove_dir_all(site.path("manager")).unwrap();
            copy_dir(&site.path("whole"), &site.path("manager"));
            let stored = *stored.get_or_insert_with(|| results(&site));
            damage(&site.path("manager").join(name));
            let audit = run(&mut site.reading_command(&["audit"]));
            let is_reported = audit.code != Some(0) || audit.stdout.contains("not been fetched");
            let shown = name.display();
            assert!(is_reported || results(&site) == stored, "{shown}, {what}: {}", audit.stdout);
        }
    }
}
