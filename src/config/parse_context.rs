//! Reading of JSON values with error reporting: each problem gets a key path and a source position.
//!
//! This module is independent of any particular configuration key. Those are declared by the
//! implementations of [`Entry`](super::schema::Entry). How a value may be spelt depends only on its type: see
//! [`is_set`] and [`scalar`].

use std::borrow::Cow;
use std::fmt;

use super::PROBLEMS_MAX;
use super::synonyms::find_written;
use crate::base::json::{self, Kind, Value, line_column};
use crate::base::sort::CompactSort;
use crate::base::text::{self, encoding};
use crate::base::units::format_count;

/// An error in a configuration.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Problem {
    /// The 1-based line number, or 0 if the problem has no source position.
    pub line: usize,
    /// The 1-based column, counted in characters.
    pub column: usize,
    /// The key path, such as `targets[3].interval`. Empty if the problem concerns the whole file.
    pub path: String,
    /// The message. It starts in lowercase, has no trailing period, and is safe to print.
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

/// Says what to do about an unknown key of an object.
pub(super) type Adviser = fn(Value<'_>, &str, &KnownKeys<'_>) -> String;

/// The keys of an object's table.
pub(super) struct KnownKeys<'k> {
    /// Those that the object can have.
    pub accepted: Vec<&'k str>,
    /// Those that it can't, such as `tls` in a ping.
    pub excluded: &'k [&'k str],
}

/// Collects the first [`PROBLEMS_MAX`] problems in a configuration and counts the rest.
#[derive(Debug, Default)]
pub struct Problems {
    /// The collected problems, each with its byte offset in the source.
    collected: Vec<(usize, Problem)>,
    omitted: usize,
    /// This is a pointer, so that a program that reads no fleet files doesn't contain the advice about them.
    pub(super) adviser: Option<Adviser>,
    /// The keys that the objects that are being read can't have, with those of the innermost last.
    pub(super) excluded_keys: Vec<&'static str>,
}

impl Problems {
    /// Adds a problem at a byte offset in the source. The message is built lazily, because a large
    /// file can have millions of problems that are never listed.
    pub fn add(&mut self, offset: usize, path: impl fmt::Display, text: impl FnOnce() -> String) {
        if self.collected.len() < PROBLEMS_MAX {
            self.collect(offset, &path, text());
        } else {
            self.omitted += 1;
        }
    }

    /// This is not generic, so that it is compiled only once.
    fn collect(&mut self, offset: usize, path: &dyn fmt::Display, text: String) {
        let problem = Problem { path: path.to_string(), text, ..Problem::default() };
        self.collected.push((offset, problem));
    }

    /// Adds a problem that was found after parsing, so its byte offset in the file is unknown.
    /// [`locate_problems`] can find the position later from `path`.
    pub fn report(&mut self, path: impl fmt::Display, text: impl FnOnce() -> String) {
        self.add(0, path, text);
    }

    pub fn is_empty(&self) -> bool {
        self.collected.is_empty()
    }

    /// Returns whether further problems are only counted.
    pub fn is_full(&self) -> bool {
        self.collected.len() >= PROBLEMS_MAX
    }

    /// Adds problems that were found after parsing, locating each one in `root` by its key path.
    pub fn add_located(&mut self, others: Problems, root: Value<'_>) {
        for (_, Problem { path, text, .. }) in others.collected {
            self.add(find_by_path(root, &path).at, path, || text);
        }
        self.omitted += others.omitted;
    }

    /// Returns the problems in source order, followed by a count of any that were omitted. Lines
    /// and columns are only filled in if `source` is given.
    pub fn into_list(mut self, source: Option<&[u8]>) -> Vec<Problem> {
        self.collected.compact_sort_by_key(|(offset, _)| *offset);
        let mut list = Vec::new();
        for (offset, mut problem) in self.collected {
            if let Some(source) = source {
                (problem.line, problem.column) = line_column(source, offset);
            }
            list.push(problem);
        }
        if self.omitted > 0 {
            let text =
                format!("problems that are not listed: {}", format_count(self.omitted as u64));
            list.push(Problem { text, ..Problem::default() });
        }
        list
    }
}

/// The path to a JSON value, as a linked list on the stack. It is only formatted when a problem is
/// reported.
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

/// A JSON value that is being parsed, together with its path and the collector for problems.
pub struct ParseContext<'s, 'v> {
    pub value: Value<'v>,
    pub path: KeyPath<'s>,
    pub problems: &'s mut Problems,
}

impl<'v> ParseContext<'_, 'v> {
    /// Reports a problem with this value.
    pub fn problem(&mut self, text: impl Into<String>) {
        self.problems.add(self.value.at, self.path, || text.into());
    }

    /// Returns the value of this object's `key`, if that is set.
    pub fn given(&self, key: &str) -> Option<Value<'v>> {
        self.value.get(key).filter(|value| is_set(*value))
    }

    /// Reports a problem with the value of `key`, if that is set.
    pub fn problem_at_key(&mut self, key: &str, text: &str) {
        if let Some(value) = self.given(key) {
            self.child(key, value).problem(text);
        }
    }

    /// Keeps `keys` from being suggested in place of an unknown key of this object.
    pub fn exclude_keys(&mut self, keys: &[&'static str]) {
        self.problems.excluded_keys.extend(keys);
    }

    /// Reports those of `keys` that are set, because this object can't have any of them.
    pub fn refuse_keys(&mut self, keys: &[&'static str], text: &str) {
        self.exclude_keys(keys);
        for key in keys {
            self.problem_at_key(key, text);
        }
    }

    /// Reports a problem such as "expected a list, found 5". The caller supplies the first part
    /// ("expected a list"), and a brief description of this value is appended.
    pub fn unexpected(&mut self, expected: &str) {
        let value = self.value;
        self.problems.add(value.at, self.path, || format!("{expected}, found {}", value.brief()));
    }

    /// Reads this value as a list, skipping items for which `read_item` returns `None`.
    ///
    /// A list with more than `len_max` items is reported; the excess items are validated but not
    /// returned. If the value is not a list, reports that and returns `None`.
    pub fn list<T>(
        &mut self,
        len_max: usize,
        mut read_item: impl FnMut(&mut ParseContext<'_, 'v>) -> Option<T>,
    ) -> Option<Vec<T>> {
        let mut list = Vec::new();
        self.visit_items(len_max, &mut |cx, is_kept| {
            list.extend(read_item(cx).filter(|_| is_kept));
        })?;
        list.shrink_to_fit();
        Some(list)
    }

    /// The non-generic part of [`Self::list`]. `visit` also gets whether the item is within the limit.
    fn visit_items(
        &mut self,
        len_max: usize,
        visit: &mut dyn FnMut(&mut ParseContext<'_, 'v>, bool),
    ) -> Option<()> {
        if self.value.kind() != Kind::Array {
            self.unexpected("expected a list");
            return None;
        }

        let count = self.value.item_count();
        if count > len_max {
            self.problem(format!("expected at most {len_max} entries, found {count}"));
        }

        let mut index = 0;
        self.value.each_item(|value| {
            let path = KeyPath::Index(&self.path, index);
            visit(&mut ParseContext { value, path, problems: self.problems }, index < len_max);
            index += 1;
        });
        Some(())
    }

    /// Returns the context for `value`, which is this object's member `key`.
    pub fn child<'c>(&'c mut self, key: &'c str, value: Value<'v>) -> ParseContext<'c, 'v> {
        ParseContext { value, path: KeyPath::Key(&self.path, key), problems: self.problems }
    }

    /// Reads this value as a string and converts it with `parse`, reporting any failure.
    ///
    /// `expected` describes a valid value, and is used in the error if this value is not a string.
    /// Errors from `parse` should start with "expected".
    pub fn string<T>(
        &mut self,
        expected: &str,
        parse: impl FnOnce(&str) -> Result<T, String>,
    ) -> Option<T> {
        let text = self.text(expected)?;
        self.or_report(parse(&text))
    }

    pub fn flag(&mut self) -> Option<bool> {
        self.or_report(scalar(self.value).parse().map_err(|_| "expected true or false"))
    }

    /// Reads a string like [`ParseContext::string`], but never quotes the value in an error message.
    pub(super) fn secret<T>(&mut self, parse: fn(&str) -> Result<T, String>) -> Option<T> {
        let text = self.value.str().ok_or_else(|| "expected text in quotes".to_string());
        text.and_then(|text| parse(&text)).map_err(|expected| self.problem(expected)).ok()
    }

    /// The non-generic part of [`Self::string`].
    fn text(&mut self, expected: &str) -> Option<Cow<'v, str>> {
        self.or_report(self.value.str().ok_or_else(|| format!("expected {expected}")))
    }

    /// Converts `result` to an `Option`. If it is an error, reports it with [`Self::unexpected`].
    pub fn or_report<T>(&mut self, result: Result<T, impl AsRef<str>>) -> Option<T> {
        result.map_err(|expected| self.unexpected(expected.as_ref())).ok()
    }
}

/// Returns whether a key with this value counts as set. `null` and `""` stand for no value.
pub fn is_set(value: Value<'_>) -> bool {
    value.kind() != Kind::Null && value.str().is_none_or(|text| !text.is_empty())
}

/// Returns a number, a boolean or a fixed word as text in lower case, whether or not it is in quotes.
/// The text is empty for any other value.
pub fn scalar(value: Value<'_>) -> String {
    let text = match value.kind() {
        Kind::Bool(flag) => flag.to_string(),
        Kind::Number(number) => number.to_string(),
        Kind::String(text) => text.to_ascii_lowercase(),
        Kind::Null | Kind::Array | Kind::Object => String::new(),
    };
    match &*text {
        "yes" | "on" => true.to_string(),
        "no" | "off" => false.to_string(),
        _ => text,
    }
}

/// Parses `text` as JSON and converts the root value with `read`.
///
/// # Errors
///
/// Returns the problems that `read` reported, as listed by [`Problems::into_list`]. A JSON syntax
/// error is returned as the only problem.
pub fn parse<T>(
    text: &[u8],
    read: impl FnOnce(&mut ParseContext<'_, '_>) -> T,
) -> Result<T, Vec<Problem>> {
    parse_with(None, text, read)
}

/// Like [`parse`], but any `adviser` says what to do about unknown keys.
pub(super) fn parse_with<T>(
    adviser: Option<Adviser>,
    text: &[u8],
    read: impl FnOnce(&mut ParseContext<'_, '_>) -> T,
) -> Result<T, Vec<Problem>> {
    let text =
        encoding::decode_json(text).map_err(|text| vec![Problem { text, ..Problem::default() }])?;
    let mut problems = Problems { adviser, ..Problems::default() };
    match json::parse(&text) {
        Ok(value) => {
            let item =
                read(&mut ParseContext { value, path: KeyPath::Root, problems: &mut problems });
            if problems.is_empty() {
                return Ok(item);
            }
        }
        Err(error) => problems.add(error.at, "", || format!("not valid JSON: {error}")),
    }
    Err(problems.into_list(Some(&text)))
}

/// Lists problems that were found after parsing, locating each one in `text` by its key path.
pub fn locate_problems(text: &[u8], mut problems: Problems) -> Vec<Problem> {
    let text = encoding::decode_json(text).unwrap_or_default();
    if let Ok(root) = json::parse(&text) {
        for (offset, problem) in &mut problems.collected {
            *offset = find_by_path(root, &problem.path).at;
        }
    }
    problems.into_list(Some(&text))
}

/// Returns the value at a path such as `agents[1].key_file`, or its nearest existing ancestor.
fn find_by_path<'a>(root: Value<'a>, path: &str) -> Value<'a> {
    if let Some(value) = path.strip_prefix("defaults.").and_then(|key| root.get(key)) {
        return value;
    }
    let mut current = root;
    for segment in path.split(['.', '[']) {
        let child = match segment.strip_suffix(']') {
            Some(index) => {
                index.parse::<usize>().ok().and_then(|index| current.array()?.get(index).copied())
            }
            None => find_written(current, segment),
        };
        let Some(child) = child else { break };
        current = child;
    }
    current
}

/// Returns the message for an unknown name, with a suggestion if one of the `known` names is
/// similar. For example: `no target is named ruoter: did you mean router?`
pub fn unknown_name_message<'a>(
    kind: &str,
    name: &str,
    known: impl Iterator<Item = &'a str>,
) -> String {
    let name = text::redact::redact_input(name);
    match text::closest_match(&name.replace('*', ""), known) {
        Some(similar) => format!("no {kind} is named {name}: did you mean {similar}?"),
        None => format!("no {kind} is named {name}"),
    }
}

/// Quotes and escapes `text` for an error message, truncating it if it is long.
pub fn quoted(text: &str) -> String {
    json::brief_text(text, "\"")
}
