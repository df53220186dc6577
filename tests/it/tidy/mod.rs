//! Checks the repository's own rules, which `docs/CONTRIBUTING.md` describes.
//!
//! Only tracked files are checked. Each rule is also tested on input that breaks it, because a rule
//! that detects nothing would always pass.

mod architecture;
mod documents;
mod rules;
mod source;

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::OnceLock;

use source::Source;

/// The entries allowed at the top level of the repository, in addition to dot files.
const TOP_LEVEL: [&str; 7] =
    ["Cargo.toml", "Cargo.lock", "Makefile", "README.md", "docs", "src", "tests"];

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Returns the paths that git tracks under `dir`, or `None` if `dir` is not a git checkout.
fn list_with_git(dir: &Path) -> Option<Vec<String>> {
    let output = Command::new("git").args(["ls-files", "-z"]).current_dir(dir).output().ok()?;
    if !output.status.success() || output.stdout.is_empty() {
        return None;
    }
    let listing = String::from_utf8_lossy(&output.stdout);
    Some(listing.split_terminator('\0').map(String::from).collect())
}

/// Returns the paths under the known top-level entries of `dir`.
fn list_without_git(dir: &Path) -> Vec<String> {
    let mut pending = Vec::from(TOP_LEVEL.map(String::from));
    let mut paths = Vec::new();
    while let Some(path) = pending.pop() {
        let Ok(entries) = fs::read_dir(dir.join(&path)) else {
            paths.push(path);
            continue;
        };
        for entry in entries {
            pending.push(format!("{path}/{}", entry.unwrap().file_name().to_string_lossy()));
        }
    }
    paths
}

/// Returns the sorted relative paths of the repository's files. A source archive has no list of
/// tracked files, so there the known directories are searched instead.
fn tracked_files(dir: &Path) -> Vec<String> {
    let mut paths = list_with_git(dir).unwrap_or_else(|| list_without_git(dir));
    paths.retain(|path| dir.join(path).is_file());
    paths.sort();
    paths
}

/// Returns every tracked Rust file.
fn sources() -> &'static [Source] {
    static SOURCES: OnceLock<Vec<Source>> = OnceLock::new();
    SOURCES.get_or_init(|| {
        let mut sources = Vec::new();
        for path in tracked_files(root()).iter().filter(|path| path.ends_with(".rs")) {
            sources.push(Source::new(path, &fs::read_to_string(root().join(path)).unwrap()));
        }
        assert!(sources.len() > 20, "found too few files");
        sources
    })
}

#[track_caller]
fn assert_no_complaints(complaints: &[String]) {
    assert!(complaints.is_empty(), "\n{}\n", complaints.join("\n"));
}

fn unknown_top_level_files(dir: &Path) -> Vec<String> {
    let mut complaints = Vec::new();
    for path in tracked_files(dir) {
        let name = path.split('/').next().unwrap();
        if !name.starts_with('.') && !TOP_LEVEL.contains(&name) {
            complaints.push(format!("{path} does not belong at the top level"));
        }
    }
    complaints
}

#[test]
fn every_file_follows_the_rules() {
    let mut complaints = Vec::new();
    for source in sources() {
        complaints.extend(rules::ALL.iter().flat_map(|rule| rule(source)));
    }
    assert_no_complaints(&complaints);
}

#[test]
fn only_tests_have_dependencies() {
    let manifest = fs::read_to_string(root().join("Cargo.toml")).unwrap();
    assert_no_complaints(&rules::dependencies(&manifest));
}

#[test]
fn the_top_level_has_only_known_files() {
    assert_no_complaints(&unknown_top_level_files(root()));
}

#[test]
fn a_stray_file_counts_only_once_it_is_tracked() {
    let dir = tempfile::tempdir().unwrap();
    for name in ["README.md", "notes.txt"] {
        fs::write(dir.path().join(name), "").unwrap();
    }
    assert_eq!(tracked_files(dir.path()), ["README.md"]);

    // The rest applies only where git is installed.
    if Command::new("git").arg("--version").output().is_err() {
        return;
    }
    run_git(dir.path(), &["init"]);
    run_git(dir.path(), &["add", "README.md"]);
    assert_no_complaints(&unknown_top_level_files(dir.path()));
    run_git(dir.path(), &["add", "notes.txt"]);
    assert_eq!(unknown_top_level_files(dir.path()).len(), 1);
}

fn run_git(dir: &Path, args: &[&str]) {
    let output = Command::new("git").args(args).current_dir(dir).output().unwrap();
    assert!(output.status.success(), "git {args:?}: {output:?}");
}
