//! Rules about the code as a whole. No two files use each other. The files on the path of one
//! result, which `docs/inside/architecture.md` lists, are short and use no extras.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs;

use super::source::{Source, uses};
use super::{root, sources};

/// Most lines of the files on that path, without their tests.
const PATH_LINES_MAX: usize = 9_000;
/// What these files must not use.
const EXTRAS: [&str; 8] = [
    "agent::check",
    "agent::web",
    "deliver",
    "metrics",
    "manager::exporter",
    "manager::alerts",
    "manager::past",
    "manager::web",
];

/// The files with product code, by path.
fn programs() -> BTreeMap<String, &'static Source> {
    let all = sources().iter().filter(|source| source.path.starts_with("src/"));
    all.filter(|source| !source.product().is_empty()).map(|s| (s.path.clone(), s)).collect()
}

/// The file of `crate::a::b::c`, if `of` uses that. From outside of `a/`, an `a.rs` stands for all modules below it.
/// If there is an `a/mod.rs`, each module below it counts on its own.
fn file_of(module: &str, of: &str, files: &BTreeMap<String, &Source>) -> Option<String> {
    let mut path = String::from("src");
    for name in module.split("::") {
        path = format!("{path}/{name}");
        let file = format!("{path}.rs");
        if files.contains_key(&file) && !of.starts_with(&format!("{path}/")) {
            return Some(file);
        }
    }
    None
}

#[test]
fn no_two_files_use_each_other() {
    let files = programs();
    let mut uses: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (path, source) in &files {
        for other in source.uses().iter().filter_map(|(_, used)| file_of(used, path, &files)) {
            // What a file uses outside of its directory, the file of that directory uses, too.
            let is_apart = |dir: &&str| !other.starts_with(&format!("{dir}/"));
            let dirs = path.match_indices('/').map(|(at, _)| &path[..at]).filter(is_apart);
            let users = dirs.map(|dir| format!("{dir}.rs")).chain([path.clone()]);
            for user in users.filter(|user| files.contains_key(user) && *user != other) {
                uses.entry(user).or_default().insert(other.clone());
            }
        }
    }
    // Remove the files that use no others, and those that no other uses, again and again. Each file left
    // is in a circle, or between two.
    loop {
        let is_used = |path: &String| uses.values().any(|of| of.contains(path));
        let leads_on = |of: &BTreeSet<String>| of.iter().any(|path| uses.contains_key(path));
        let free = uses.iter().filter(|(path, of)| !leads_on(of) || !is_used(path));
        let free: Vec<String> = free.map(|(path, _)| path.clone()).collect();
        if free.is_empty() {
            break;
        }
        free.iter().for_each(|path| drop(uses.remove(path)));
        uses.values_mut().for_each(|of| of.retain(|path| !free.contains(path)));
    }
    assert!(uses.is_empty(), "these use each other: {uses:#?}");
}

/// The names after `pub fn`, `pub const` and so on, without items that only tests have.
fn public_names(code: &str) -> Vec<&str> {
    let items = ["fn ", "const ", "struct ", "enum ", "trait ", "type "];
    let named = |at: usize| {
        let before = code[..at].lines().rev().nth(usize::from(!code[..at].ends_with('\n')));
        let is_of_tests = before.is_some_and(|line| line.contains("cfg(test)"));
        let after = items.iter().find_map(|item| code[at + "pub ".len()..].strip_prefix(item))?;
        let after = after.trim_start_matches("fn ");
        after.split(|c: char| !c.is_alphanumeric() && c != '_').next().filter(|_| !is_of_tests)
    };
    uses(code, "pub ").filter_map(named).collect()
}

/// The names of the types that some code declares.
fn type_names(code: &str) -> BTreeSet<&str> {
    let after = ["struct ", "enum ", "trait ", "type "]
        .into_iter()
        .flat_map(|item| uses(code, item).map(move |at| &code[at + item.len()..]));
    let names = after.filter_map(|after| after.split(|c: char| !c.is_alphanumeric()).next());
    // These are std's, and its traits ask for them.
    names.filter(|name| !["", "Result", "Err", "Target", "Output", "Item"].contains(name)).collect()
}

#[test]
fn no_two_types_have_one_name() {
    let code = "struct A(u8); pub enum B<T> {} impl Deref for A { type Target = u8; }";
    assert_eq!(type_names(code), ["A", "B"].into());
    let mut files: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (path, source) in programs() {
        for name in type_names(source.product()) {
            files.entry(name).or_default().push(path.clone());
        }
    }
    files.retain(|_, files| files.len() > 1);
    assert!(files.is_empty(), "{files:#?}");
}

#[test]
fn nothing_public_is_used_by_nobody() {
    let code = "#[cfg(test)]\npub fn a() {}\n\n    pub const fn b() {}\n\npub struct C;";
    assert_eq!(public_names(code), ["b", "C"]);
    let files = programs();
    let mut counts: HashMap<&str, usize> = HashMap::new();
    for source in files.values() {
        let words = source.product().split(|c: char| !c.is_alphanumeric() && c != '_');
        words.for_each(|word| *counts.entry(word).or_default() += 1);
    }
    let unused = files.iter().flat_map(|(path, source)| {
        let names = public_names(source.product()).into_iter();
        names.filter(|name| counts[name] == 1).map(move |name| format!("{path}: {name}"))
    });
    let unused: Vec<String> = unused.collect();
    assert!(unused.is_empty(), "only tests use these, or nobody: {unused:#?}");
}

#[test]
fn the_path_of_a_result_is_short_and_uses_no_extras() {
    let text = fs::read_to_string(root().join("docs/inside/architecture.md")).unwrap();
    let (_, after) = text.split_once("## The path of one result").unwrap();
    let (walk, _) = after.split_once("\n## ").unwrap();
    let files = programs();
    let named: BTreeSet<&str> = walk.split('`').filter(|name| name.ends_with(".rs")).collect();
    assert!(named.len() > 15, "{named:?}");
    let mut lines = 0;
    for path in named {
        let product =
            files.get(path).unwrap_or_else(|| panic!("{path} has no product code")).product();
        lines += product.lines().count();
        for extra in EXTRAS {
            assert!(!product.contains(&format!("crate::{extra}::")), "{path} uses {extra}");
        }
    }
    assert!(lines <= PATH_LINES_MAX, "{lines} lines");
}
