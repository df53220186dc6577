//! Values of a configuration as they are read: each problem gets its path and position. It knows no
//! key; those stand in `fleet` and `agent`.

use std::fmt;

use super::PROBLEMS_MAX;
use crate::json::{self, Kind, Value, line_column};
use crate::text::{self, saved};
use crate::units::count_text;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Problem {
    /// From 1; 0 when there is no text to point at.
    pub line: usize,
    /// From 1, in characters.
    pub column: usize,
    /// Such as `targets[3].interval`; empty when it concerns the whole.
    pub path: String,
    /// What is wrong: lower case, no final dot, safe to print.
    pub text: String,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.line > 0 {
            write!(f, "{}:{}: ", self.line, self.column)?;
        }
        if !self.path.is_empty() {
            write!(f, "{}: ", self.path)?;
        }
        f.write_str(&self.text)
    }
}

/// The first [`PROBLEMS_MAX`] problems found, each with its place in the text, and a count of the
/// others.
#[derive(Debug, Default)]
pub struct Problems {
    kept: Vec<(usize, Problem)>,
    more: usize,
}

impl Problems {
    /// Adds a problem at byte `at`. Its text is made only if it is listed: there may be millions.
    pub fn add(&mut self, at: usize, path: impl fmt::Display, text: impl FnOnce() -> String) {
        if self.kept.len() < PROBLEMS_MAX {
            let (path, text) = (path.to_string(), text());
            self.kept.push((at, Problem { path, text, ..Problem::default() }));
        } else {
            self.more += 1;
        }
    }

    /// Adds a problem of a model. [`problems_at`] finds its place in the text by its path.
    pub fn report(&mut self, path: impl fmt::Display, text: impl FnOnce() -> String) {
        self.add(0, path, text);
    }

    pub fn is_empty(&self) -> bool {
        self.kept.is_empty()
    }

    /// The problems in the order of `source`; without it, they have no position.
    pub fn listed(mut self, source: Option<&[u8]>) -> Vec<Problem> {
        self.kept.sort_by_key(|(at, _)| *at);
        let placed = self.kept.into_iter().map(|(at, problem)| {
            let (line, column) = source.map_or((0, 0), |source| line_column(source, at));
            Problem { line, column, ..problem }
        });
        let mut list: Vec<Problem> = placed.collect();
        if self.more > 0 {
            let text = format!("problems that are not listed: {}", count_text(self.more as u64));
            list.push(Problem { text, ..Problem::default() });
        }
        list
    }
}

/// Where a value lies, linked to its parent on the stack: text is made only for problems.
#[derive(Debug, Clone, Copy)]
pub enum KeyPath<'p> {
    Root,
    Key(&'p KeyPath<'p>, &'p str),
    Index(&'p KeyPath<'p>, usize),
}

impl fmt::Display for KeyPath<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            KeyPath::Root => Ok(()),
            KeyPath::Key(KeyPath::Root, key) => f.write_str(key),
            KeyPath::Key(parent, key) => write!(f, "{parent}.{key}"),
            KeyPath::Index(parent, index) => write!(f, "{parent}[{index}]"),
        }
    }
}

/// A value being read, with its path and the place to report problems.
pub struct Spot<'s, 'v> {
    pub value: Value<'v>,
    pub path: KeyPath<'s>,
    pub problems: &'s mut Problems,
}

impl<'v> Spot<'_, 'v> {
    pub fn problem(&mut self, text: impl Into<String>) {
        self.problems.add(self.value.at, self.path, || text.into());
    }

    pub fn problem_of(&mut self, key: &str, text: &str) {
        if let Some(value) = self.value.get(key) {
            self.below(key, value).problem(text);
        }
    }

    pub fn unexpected(&mut self, expected: &str) {
        let value = self.value;
        self.problems.add(value.at, self.path, || format!("{expected}, found {}", value.brief()));
    }

    /// Reads the items of this list of at most `len_max`, without those that could not be read. Of a
    /// longer list, the others are only checked.
    pub fn list<T>(
        &mut self,
        len_max: usize,
        mut each: impl FnMut(&mut Spot<'_, 'v>) -> Option<T>,
    ) -> Option<Vec<T>> {
        if self.value.kind() != Kind::Array {
            self.unexpected("expected a list");
            return None;
        }
        let mut count = 0;
        self.value.each_item(|_| count += 1);
        if count > len_max {
            self.problem(format!("expected at most {len_max} entries, found {count}"));
        }
        let (mut list, mut index) = (Vec::new(), 0);
        self.value.each_item(|value| {
            let path = KeyPath::Index(&self.path, index);
            let item = each(&mut Spot { value, path, problems: self.problems });
            list.extend(item.filter(|_| index < len_max));
            index += 1;
        });
        list.shrink_to_fit();
        Some(list)
    }

    pub fn below<'c>(&'c mut self, key: &'c str, value: Value<'v>) -> Spot<'c, 'v> {
        Spot { value, path: KeyPath::Key(&self.path, key), problems: self.problems }
    }

    /// What `parse` makes of this string. `expected` names what else it may be for
    /// a value that is no string; the errors of `parse` start with "expected", too.
    pub fn string<T>(
        &mut self,
        expected: &str,
        parse: impl FnOnce(&str) -> Result<T, String>,
    ) -> Option<T> {
        let none = || Err(format!("expected {expected}"));
        let parsed = self.value.str().map_or_else(none, |text| parse(&text));
        self.or_report(parsed)
    }

    /// What was read of this value. If that has failed, reports what was expected and what is there instead.
    pub fn or_report<T>(&mut self, read: Result<T, impl AsRef<str>>) -> Option<T> {
        read.map_err(|expected| self.unexpected(expected.as_ref())).ok()
    }
}

/// Reads a text with `read`. Errors: all problems in the order of the text, at most [`PROBLEMS_MAX`]
/// and then one that counts the others; a text that is not JSON has that problem alone.
pub fn parse<T>(text: &[u8], read: impl FnOnce(&mut Spot<'_, '_>) -> T) -> Result<T, Vec<Problem>> {
    let text = saved::json(text);
    let mut problems = Problems::default();
    let item = match json::parse(&text) {
        Ok(value) => Some(read(&mut Spot { value, path: KeyPath::Root, problems: &mut problems })),
        Err(error) => {
            problems.add(error.at, "", || format!("not valid JSON: {error}"));
            None
        }
    };
    item.filter(|_| problems.is_empty()).ok_or_else(|| problems.listed(Some(&text)))
}

/// Problems of a model with their positions in its text.
pub fn problems_at(text: &[u8], mut found: Problems) -> Vec<Problem> {
    let text = saved::json(text);
    if let Ok(value) = json::parse(&text) {
        for (at, problem) in &mut found.kept {
            *at = find(value, &problem.path).at;
        }
    }
    found.listed(Some(&text))
}

/// The value at a path such as `agents[1].key_file`, or the last one that is there on the way.
fn find<'a>(root: Value<'a>, path: &str) -> Value<'a> {
    let mut found = root;
    for part in path.split(['.', '[']) {
        let next = match part.strip_suffix(']') {
            Some(index) => {
                index.parse::<usize>().ok().and_then(|at| found.array()?.get(at).copied())
            }
            None => found.get(part),
        };
        let Some(next) = next else { break };
        found = next;
    }
    found
}

/// `no target is named ruoter: did you mean router?`
pub fn unknown<'a>(what: &str, name: &str, known: impl Iterator<Item = &'a str>) -> String {
    let near = text::nearest(&name.replace('*', ""), known);
    let hint = near.map(|near| format!(": did you mean {near}?")).unwrap_or_default();
    format!("no {what} is named {name}{hint}")
}

/// `text` in quotes as problems show it: escaped, and cut when long.
pub fn quoted(text: &str) -> String {
    json::brief_text(text, "\"")
}
