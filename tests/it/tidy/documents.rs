//! Rules about the documents: links work, and named files exist.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use super::{root, tracked_files};

/// The text of every document, by its path. Help texts are included.
fn documents() -> BTreeMap<String, String> {
    let mut documents = BTreeMap::new();
    for path in tracked_files(root()) {
        if path.ends_with(".md") || path.starts_with("docs/help/") {
            let text = fs::read_to_string(root().join(&path)).unwrap();
            documents.insert(path, text);
        }
    }
    documents
}

/// The text without its blocks of code.
fn prose(text: &str) -> impl Iterator<Item = &str> {
    let mut is_code = false;
    text.lines().filter(move |line| {
        let is_fence = line.starts_with("```");
        is_code ^= is_fence;
        !is_code && !is_fence
    })
}

/// The names by which links can refer to headings, as GitHub makes them.
fn anchors(text: &str) -> Vec<String> {
    let headings = prose(text).filter(|line| line.starts_with('#'));
    let anchor = |heading: &str| {
        let heading = heading.trim_start_matches('#').trim().to_lowercase();
        let kept = heading.chars().filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
        kept.map(|c| if c == ' ' { '-' } else { c }).collect()
    };
    headings.map(anchor).collect()
}

/// The links of a text to places within the repository.
fn links(text: &str) -> Vec<&str> {
    let lines = prose(text).flat_map(|line| line.split("](").skip(1));
    let ends = lines.filter_map(|rest| rest.split(')').next());
    ends.filter(|link| !link.contains("://")).collect()
}

/// Whether a link in the document at `path` leads to nothing.
fn broken(path: &str, link: &str, documents: &BTreeMap<String, String>) -> bool {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let mut place: Vec<&str> = path.split('/').collect();
    if !file.is_empty() {
        place.pop();
    }
    for part in file.split('/').filter(|part| !part.is_empty()) {
        match part {
            ".." => drop(place.pop()),
            _ => place.push(part),
        }
    }
    let place = place.join("/");
    let has_anchor =
        || documents.get(&place).is_some_and(|t| anchors(t).iter().any(|a| a == anchor));
    !Path::new(root()).join(&place).exists() || !anchor.is_empty() && !has_anchor()
}

#[test]
fn no_link_is_broken() {
    let text = "# The `one` & two\n```\n# no\n```\n[a](b.md#c) [d](https://e)\n".to_string();
    assert_eq!((anchors(&text), links(&text)), (vec!["the-one--two".to_string()], vec!["b.md#c"]));
    let documents = documents();
    let mut found = Vec::new();
    for (path, text) in &documents {
        let wrong = links(text).into_iter().filter(|link| broken(path, link, &documents));
        found.extend(wrong.map(|link| format!("{path}: {link}")));
    }
    assert!(found.is_empty(), "\n{}\n", found.join("\n"));
}

#[test]
fn files_that_the_documents_name_exist() {
    for (path, text) in documents() {
        let spans = prose(&text).flat_map(|line| line.split('`').skip(1).step_by(2));
        let is_file = |span: &&str| {
            ["src/", "tests/"].iter().any(|dir| span.starts_with(dir)) && !span.contains('*')
        };
        for file in spans.filter(is_file) {
            assert!(root().join(file).exists(), "{path}: {file}");
        }
    }
}
