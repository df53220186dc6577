//! Checks that the patches in `tests/suites/bugs.txt` still apply to the source.
//!
//! The `bugs` suite builds and runs the patched source, which takes minutes. This test notices
//! most stale patches without a build.

use std::fs;
use std::path::Path;

fn without_whitespace(text: &str) -> String {
    text.split_whitespace().collect()
}

/// Appends the Rust files in `dir` and its subdirectories to `code`, one line per file.
fn read_sources(dir: &Path, code: &mut String) {
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            read_sources(&path, code);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            code.push_str(&without_whitespace(&fs::read_to_string(path).unwrap()));
            code.push('\n');
        }
    }
}

#[test]
fn every_deliberate_bug_still_applies() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut code = String::new();
    read_sources(&root.join("src"), &mut code);
    let patches = fs::read_to_string(root.join("tests/suites/bugs.txt")).unwrap();

    let mut checked = 0;
    let mut stale = Vec::new();
    for (index, line) in patches.lines().enumerate() {
        let Some(quoted) = line.strip_prefix("find ") else {
            continue;
        };
        checked += 1;
        let count = code.matches(&without_whitespace(quoted)).count();
        if count != 1 {
            stale.push(format!(
                "tests/suites/bugs.txt:{}: `{}` occurs {count} times under src/, instead of once",
                index + 1,
                quoted.trim()
            ));
        }
    }
    assert!(checked > 0, "found no patches");
    assert!(stale.is_empty(), "\n{}\n", stale.join("\n"));
}
