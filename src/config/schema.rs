//! Declarative mapping between configuration structs and JSON objects.
//!
//! A struct implements [`Entry::keys`] by calling one method of the [`Keys`] visitor per key,
//! passing a mutable reference to the corresponding field. When parsing, the visitor fills the
//! field from the JSON object. When serializing, it reads the field and collects its JSON. In both
//! modes it records the key's name and description, which are used to detect unknown keys and to
//! generate documentation. Parser, serializer and reference therefore always agree.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

use super::parse_context::{KeyPath, ParseContext, is_set, scalar};
use super::unknown_keys::report_unknown_key;
use super::{duration_in_range, integer_in_range, synonyms};
use crate::base::json::{self, Field, Kind, Value, quote};
use crate::base::secret::{Template, Written};
use crate::base::text::Join;
use crate::base::units::{format_duration, parse_human_duration, parse_seconds};
use crate::model::Name;
use crate::model::alert::{ServerUrl, UrlTemplate};

/// A configuration struct that maps to a JSON object.
///
/// The `Default` value has placeholders for required keys. Parsing never returns these
/// placeholders, because it fails if a required key is missing.
pub trait Entry: Clone + Default {
    /// A valid object, which the error about a value of another shape offers for pasting.
    const EXAMPLE: Option<&str> = None;

    /// Declares the struct's keys by calling one method of `keys` for each, in the order in which
    /// they are serialized.
    fn keys(&mut self, keys: &mut Keys<'_, '_>);

    /// Parses a shorthand form of the object, such as a plain string. Returns `false` if the value
    /// is not a shorthand and should be parsed as an object.
    fn parse_shorthand(&mut self, _cx: &mut ParseContext<'_, '_>) -> bool {
        false
    }

    /// Reports invalid combinations of keys. Called after all keys have been read.
    fn check(&self, _object: &mut ParseContext<'_, '_>) {}
}

/// A struct field that stores the value of a key, as either `T` or `Option<T>`.
pub trait KeyField<T> {
    /// Whether the field is an `Option`. If so, a `Some` value is serialized even if it equals the
    /// default.
    const OPTIONAL: bool;
    fn set(&mut self, value: T);
    fn value(&self) -> Option<&T>;
}

impl<T> KeyField<T> for T {
    const OPTIONAL: bool = false;

    fn set(&mut self, value: T) {
        *self = value;
    }

    fn value(&self) -> Option<&T> {
        Some(self)
    }
}

impl<T> KeyField<T> for Option<T> {
    const OPTIONAL: bool = true;

    fn set(&mut self, value: T) {
        *self = Some(value);
    }

    fn value(&self) -> Option<&T> {
        self.as_ref()
    }
}

/// A visitor that parses or serializes an [`Entry`] one key at a time.
#[derive(Default)]
pub struct Keys<'s, 'v> {
    /// The names of the keys visited so far.
    names: Vec<&'static str>,
    /// The user-facing description of each key in `names`.
    descriptions: Vec<&'static str>,
    next_description: &'static str,
    /// Keys that are serialized even if they have their default value.
    always: &'static [&'static str],
    /// The object being parsed, or `None` when serializing.
    object: Option<ParseContext<'s, 'v>>,
    /// The first [`MEMBERS_MAX`] members of `object`.
    members: Vec<json::Member<'v>>,
    /// Further keys that `object` may have, in place of those in `names`.
    spellings: Vec<&'static str>,
    /// The keys and values that have been serialized so far.
    written: Vec<WrittenKey>,
    /// Whether to redact secrets, because the output is for display rather than for saving.
    hides_secrets: bool,
}

/// A key and its serialized value.
#[derive(PartialEq)]
struct WrittenKey {
    name: &'static str,
    json: String,
    /// Whether to include the key even if it has its default value.
    always: bool,
}

/// Maximum number of members kept when parsing one JSON object. No valid object has this many. Any
/// further members have their keys checked, but their values are ignored.
const MEMBERS_MAX: usize = 64;

impl<'s, 'v> Keys<'s, 'v> {
    /// Returns the value of a key that is set in the object being parsed. Always `None` when
    /// serializing.
    pub fn given(&self, name: &str) -> Option<Value<'v>> {
        self.given_or_empty(name).filter(|value| is_set(*value))
    }

    /// Like [`Keys::given`], but `""` is a value too.
    pub fn given_or_empty(&self, name: &str) -> Option<Value<'v>> {
        let member = self.members.iter().rev().find(|member| member.key == name)?;
        (member.value.kind() != Kind::Null).then_some(member.value)
    }

    /// Removes the member that has one of these `spellings`, and returns its key and value. Further
    /// spellings of the same key are reported. [`Entry::keys`] then neither reads nor requires it.
    pub fn take(
        &mut self,
        spellings: &[&'static str],
    ) -> Option<(&'static str, ParseContext<'_, 'v>)> {
        let object = self.object.as_mut()?;
        self.spellings.extend(spellings);
        let mut found = None;
        self.members.retain(|member| {
            let spelling = spellings.iter().find(|key| **key == member.key);
            let Some(&key) = spelling.filter(|_| is_set(member.value)) else { return true };
            match found {
                Some((first, _)) if first != key => {
                    object.problems.add(member.at, object.path, || {
                        format!(
                            "\"{key}\" and \"{first}\" are two spellings of one key; remove one"
                        )
                    })
                }
                _ => found = Some((key, member.value)),
            }
            false
        });
        found.map(|(key, value)| (key, object.child(key, value)))
    }

    /// Like [`ParseContext::refuse_keys`], and keeps their values from being read.
    pub fn refuse(&mut self, names: &[&'static str], text: &str) {
        if let Some(object) = &mut self.object {
            object.refuse_keys(names, text);
        }
        self.spellings.extend(names);
        self.members.retain(|member| !names.contains(&&*member.key));
    }

    /// Returns the object being parsed, or `None` when serializing.
    pub fn context(&mut self) -> Option<&mut ParseContext<'s, 'v>> {
        self.object.as_mut()
    }

    /// Reports a problem with the object being parsed.
    pub fn problem(&mut self, text: &str) {
        if let Some(object) = &mut self.object {
            object.problem(text);
        }
    }

    /// Returns whether the output is for display, so that secrets must be redacted.
    pub fn hides_secrets(&self) -> bool {
        self.hides_secrets
    }

    /// Sets the description of the next key, which is shown in the interactive menu and the
    /// reference documentation.
    pub fn describe(&mut self, description: &'static str) {
        self.next_description = description;
    }

    /// Marks keys to be serialized even if they have their default values. Must be called before
    /// those keys are visited.
    pub fn always(&mut self, names: &'static [&'static str]) {
        self.always = names;
    }

    /// Marks keys as required and reports any that are missing. Must be called before those keys
    /// are visited.
    pub fn require(&mut self, names: &'static [&'static str]) {
        self.always(names);
        for name in names {
            if self.given(name).is_none() && !self.spellings.contains(name) {
                self.problem(&format!("\"{name}\" is missing"));
            }
        }
    }

    /// Parses or serializes the value of the key `name`, which can be of any type. `read` parses
    /// the value and reports any problems with it. `write` serializes it as JSON.
    pub fn key<T, S: KeyField<T>>(
        &mut self,
        name: &'static str,
        slot: &mut S,
        read: impl FnOnce(&mut ParseContext<'_, '_>) -> Option<T>,
        write: impl FnOnce(&T) -> String,
    ) {
        self.members.retain(|member| member.key != name || is_set(member.value));
        self.key_or_empty(name, slot, read, write);
    }

    /// Like [`Keys::key`], but `read` also gets `""`, which has a meaning or is no text.
    pub fn key_or_empty<T, S: KeyField<T>>(
        &mut self,
        name: &'static str,
        slot: &mut S,
        read: impl FnOnce(&mut ParseContext<'_, '_>) -> Option<T>,
        write: impl FnOnce(&T) -> String,
    ) {
        if let Some(value) = self.declare(name).and_then(|mut cx| read(&mut cx)) {
            S::set(slot, value);
        } else if let Some(value) = S::value(slot).filter(|_| self.object.is_none()) {
            self.add_written(name, write(value), S::OPTIONAL);
        }
    }

    /// Records that the key `name` exists, and returns its value in the object being parsed. This
    /// and [`Keys::add_written`] are not generic, so that they are compiled only once.
    fn declare(&mut self, name: &'static str) -> Option<ParseContext<'_, 'v>> {
        self.names.push(name);
        self.descriptions.push(std::mem::take(&mut self.next_description));
        let given = self.given_or_empty(name)?;
        Some(self.object.as_mut()?.child(name, given))
    }

    /// Serializes a member. Unless it `is_optional`, it is left out if it has its default value.
    pub fn add_written(&mut self, name: &'static str, json: String, is_optional: bool) {
        let always = is_optional || self.always.contains(&name);
        self.written.push(WrittenKey { name, json, always });
    }

    /// Returns the written members, without those that equal `defaults` and can be omitted.
    fn members_other_than(mut self, defaults: &[WrittenKey]) -> Vec<(&'static str, String)> {
        self.written.retain(|member| member.always || !defaults.contains(member));
        self.written.into_iter().map(|member| (member.name, member.json)).collect()
    }

    /// Parses or serializes a string key, using [`FromStr`] to parse it. If the value is not a
    /// string, the error uses `expected` to describe a valid value.
    pub fn text<T: FromStr<Err: Display> + Display>(
        &mut self,
        name: &'static str,
        slot: &mut impl KeyField<T>,
        expected: &str,
    ) {
        self.key(name, slot, |cx| cx.string(expected, parsed::<T>), quoted_text);
    }

    /// Parses or serializes a URL that may contain credentials and environment variables.
    pub fn url<T: ServerUrl>(
        &mut self,
        name: &'static str,
        slot: &mut impl KeyField<UrlTemplate<T>>,
    ) {
        let hides_secrets = self.hides_secrets;
        let write = |url: &UrlTemplate<T>| write_secret(Written::Url, url.source(), hides_secrets);
        self.key(name, slot, |cx| read_secret(cx, "expected a URL in quotes"), write);
    }

    /// Like [`Self::url`], for the URL of an export, whose usual path and query are no secret.
    pub fn export_url<T: ServerUrl>(&mut self, name: &'static str, slot: &mut UrlTemplate<T>) {
        let hides_secrets = self.hides_secrets;
        let write =
            |url: &UrlTemplate<T>| write_secret(Written::Export, url.source(), hides_secrets);
        self.key(name, slot, |cx| read_secret(cx, "expected a URL in quotes"), write);
    }

    /// Parses or serializes a password that may refer to environment variables.
    pub fn password(&mut self, name: &'static str, slot: &mut Option<Template>) {
        let hides_secrets = self.hides_secrets;
        let write = |text: &Template| write_secret(Written::Password, text.source(), hides_secrets);
        self.key(name, slot, |cx| read_secret(cx, "expected text in quotes"), write);
    }

    /// Parses or serializes the `comment` key, which is preserved but has no effect.
    pub fn comment(&mut self, slot: &mut Option<String>) {
        let expected = "text in quotes";
        if let Some((_, mut cx)) = self.take(&synonyms::COMMENT) {
            *slot = cx.string(expected, parsed);
        }
        self.text::<String>("comment", slot, expected);
    }

    pub fn name(&mut self, slot: &mut Name) {
        self.text("name", slot, "a name in quotes");
    }

    pub fn path(&mut self, name: &'static str, slot: &mut impl KeyField<String>) {
        self.text::<String>(name, slot, "a path in quotes");
    }

    /// Parses or serializes a string key, using `check` to validate it.
    pub fn validated_string(
        &mut self,
        name: &'static str,
        slot: &mut impl KeyField<String>,
        expected: &str,
        check: impl FnOnce(&str) -> Result<String, String>,
    ) {
        self.key(name, slot, |cx| cx.string(expected, check), |text| quote(text));
    }

    pub fn flag(&mut self, name: &'static str, slot: &mut impl KeyField<bool>) {
        self.key_or_empty(name, slot, |cx| cx.flag(), bool::to_string);
    }

    /// Parses or serializes a key whose values are numbers, fixed words or both.
    pub fn scalar<T: FromStr<Err = String> + Field>(
        &mut self,
        name: &'static str,
        slot: &mut impl KeyField<T>,
    ) {
        self.key(name, slot, |cx| cx.or_report(scalar(cx.value).parse()), T::json);
    }

    pub fn number<T: TryFrom<u64> + PartialOrd + Display>(
        &mut self,
        name: &'static str,
        slot: &mut impl KeyField<T>,
        range: RangeInclusive<T>,
    ) {
        let read = |cx: &mut ParseContext<'_, '_>| {
            cx.or_report(integer_in_range(scalar(cx.value).parse().ok(), range))
        };
        self.key_or_empty(name, slot, read, T::to_string);
    }

    /// Parses or serializes a duration that is written with a unit, such as `"10s"`.
    pub fn duration(
        &mut self,
        name: &'static str,
        slot: &mut impl KeyField<Duration>,
        range: RangeInclusive<Duration>,
    ) {
        self.key(name, slot, |cx| read_duration(cx, range), |it| quote(&format_duration(*it)));
    }

    /// Like [`Keys::duration`], but a number without a unit means seconds if it is in the range
    /// `plain`.
    pub fn duration_or_seconds(
        &mut self,
        name: &'static str,
        slot: &mut Option<Duration>,
        range: RangeInclusive<Duration>,
        plain: RangeInclusive<Duration>,
    ) {
        let read = |cx: &mut ParseContext<'_, '_>| match parse_seconds(&scalar(cx.value)) {
            Some(duration) => check_plain_seconds(cx, duration, plain),
            None => read_duration(cx, range),
        };
        self.key::<Duration, _>(name, slot, read, |it| quote(&format_duration(*it)));
    }

    /// Parses or serializes a duration that is written as a number of milliseconds, as in the wire
    /// format.
    pub fn millis(
        &mut self,
        name: &'static str,
        slot: &mut impl KeyField<Duration>,
        range: RangeInclusive<Duration>,
    ) {
        self.key(name, slot, |cx| read_millis(cx, range), |value| value.as_millis().to_string());
    }

    /// Parses or serializes a list of at most `len_max` strings, using [`FromStr`] to parse each
    /// one. A single string needs no brackets.
    pub fn string_list<T: FromStr<Err: Display> + Display>(
        &mut self,
        name: &'static str,
        slot: &mut impl KeyField<Vec<T>>,
        len_max: usize,
        expected: &str,
    ) {
        let read_item = |cx: &mut ParseContext<'_, '_>| cx.string(expected, parsed::<T>);
        let read = |cx: &mut ParseContext<'_, '_>| match cx.value.str() {
            // Text with a comma is meant as several items.
            Some(text) if !text.contains(',') => Some(vec![read_item(cx)?]),
            _ => cx.list(len_max, read_item),
        };
        self.key(name, slot, read, |items| spaced_list(items.iter().map(quoted_text)));
    }

    pub fn object<T: Entry>(&mut self, name: &'static str, slot: &mut T) {
        self.key(name, slot, |cx| Some(cx.entry()), to_json_line);
    }

    /// Parses or serializes a list of at most `len_max` objects, which are written one per line.
    pub fn entries<T: Entry>(
        &mut self,
        name: &'static str,
        slot: &mut impl KeyField<Vec<T>>,
        len_max: usize,
    ) {
        self.key(name, slot, |cx| read_entries(cx, len_max), |items| write_entries(items));
    }
}

/// Reads a string that may contain a secret. Error messages never include the value.
fn read_secret<T: FromStr<Err = String>>(
    cx: &mut ParseContext<'_, '_>,
    expected: &str,
) -> Option<T> {
    match cx.value.kind() {
        Kind::String(text) => return text.parse().map_err(|error: String| cx.problem(error)).ok(),
        // Leave the number out of the error message, because it may be a password written without
        // quotation marks.
        Kind::Number(_) => cx.problem(format!("{expected}, found a number")),
        _ => cx.unexpected(expected),
    }
    None
}

/// Reads a duration that is written with a unit, which zero doesn't need.
fn read_duration(
    cx: &mut ParseContext<'_, '_>,
    range: RangeInclusive<Duration>,
) -> Option<Duration> {
    if scalar(cx.value) == "0" {
        return cx.or_report(duration_in_range(Duration::ZERO, range));
    }
    let read = |text: &str| duration_in_range(parse_human_duration(text)?, range);
    cx.string("a duration such as \"10s\"", read)
}

/// Returns the `duration` that this number stands for, or reports that it isn't in `range`.
fn check_plain_seconds(
    cx: &mut ParseContext<'_, '_>,
    duration: Duration,
    range: RangeInclusive<Duration>,
) -> Option<Duration> {
    // The canonical form has no unit below a millisecond.
    if range.contains(&duration) && duration.subsec_micros().is_multiple_of(1000) {
        return Some(duration);
    }
    let max = range.end().as_secs();
    match scalar(cx.value).parse::<u64>() {
        Ok(number @ 1..) => cx.problem(format!(
            "a number means seconds, up to {max}; write \"{number}ms\" or \"{number}s\""
        )),
        _ => {
            cx.unexpected(&format!("expected 1 to {max} seconds, or a duration such as \"500ms\""))
        }
    }
    None
}

fn read_millis(cx: &mut ParseContext<'_, '_>, range: RangeInclusive<Duration>) -> Option<Duration> {
    let duration = match cx.value.u64() {
        Some(millis) => duration_in_range(Duration::from_millis(millis), range),
        None => Err("expected whole milliseconds".to_string()),
    };
    cx.or_report(duration)
}

pub fn read_entries<T: Entry>(cx: &mut ParseContext<'_, '_>, len_max: usize) -> Option<Vec<T>> {
    cx.entry_list(len_max, |item| {
        let entry = item.entry();
        // Discard entries once any problem has been reported, because the whole configuration will
        // be rejected anyway.
        if item.problems.is_empty() { Some(entry) } else { None }
    })
}

fn write_entries<T: Entry>(items: &[T]) -> String {
    if items.is_empty() {
        return "[]".to_string();
    }
    let lines = non_default_members(items.iter().cloned()).map(spaced_object);
    format!("[ {} ]", lines.join(",\n"))
}

fn parsed<T: FromStr<Err: Display>>(text: &str) -> Result<T, String> {
    text.parse().map_err(|expected: T::Err| expected.to_string())
}

fn quoted_text(value: &impl Display) -> String {
    quote(&value.to_string())
}

impl<'v> ParseContext<'_, 'v> {
    /// Parses this value as a `T`. If any problem is reported, the result may contain placeholders.
    pub fn entry<T: Entry>(&mut self) -> T {
        self.entry_with(T::keys)
    }

    /// Like [`ParseContext::list`], but the error about another value shows a list of `T`.
    pub fn entry_list<T: Entry>(
        &mut self,
        len_max: usize,
        read_item: fn(&mut ParseContext<'_, '_>) -> Option<T>,
    ) -> Option<Vec<T>> {
        if let Some(example) = T::EXAMPLE.filter(|_| self.value.kind() != Kind::Array) {
            self.unexpected(&format!("expected a list such as [ {example} ]"));
            return None;
        }
        self.list(len_max, read_item)
    }

    /// Like [`ParseContext::entry`], but reads the keys with `read`, which may [take](Keys::take)
    /// some before it calls [`Entry::keys`].
    pub fn entry_with<T: Entry>(&mut self, read: fn(&mut T, &mut Keys<'_, '_>)) -> T {
        let mut item = T::default();
        if item.parse_shorthand(self) {
            return item;
        }
        if self.value.kind() != Kind::Object {
            let example = T::EXAMPLE.map(|example| format!(" such as {example}"));
            self.unexpected(&format!("expected an object{}", example.unwrap_or_default()));
            return item;
        }
        self.read_into(&mut item, read);
        item
    }

    /// Adds the values of this object to those that `item` has, and checks the result.
    pub fn read_into<T: Entry>(&mut self, item: &mut T, read: fn(&mut T, &mut Keys<'_, '_>)) {
        let outer_count = self.problems.excluded_keys.len();
        let mut keys = self.visitor();
        read(item, &mut keys);
        let names = [keys.names, keys.spellings].concat();
        item.check(self);
        let excluded = self.problems.excluded_keys.split_off(outer_count);
        self.check_members(&names, &excluded);
    }

    /// Reads the values of this object into `item`, without checking how they combine. Returns the
    /// names of the keys that `item` can have.
    pub fn read_keys<T: Entry>(&mut self, item: &mut T) -> Vec<&'static str> {
        let mut keys = self.visitor();
        item.keys(&mut keys);
        keys.names
    }

    /// Returns a visitor that parses this object.
    fn visitor(&mut self) -> Keys<'_, 'v> {
        let mut members = Vec::new();
        self.value.each_member(|member| {
            if members.len() < MEMBERS_MAX {
                members.push(member);
            }
        });
        let object = ParseContext { value: self.value, path: self.path, problems: self.problems };
        Keys { object: Some(object), members, ..Keys::default() }
    }

    /// Reports unknown and duplicate keys. Of the table's `names`, the `excluded` ones aren't suggested.
    fn check_members(&mut self, names: &[&str], excluded: &[&str]) {
        let mut seen = vec![false; names.len()];
        let object = self.value;
        object.each_member(|json::Member { at, key, value }| {
            match names.iter().position(|name| *name == key) {
                None if is_set(value) => report_unknown_key(self, at, &key, names, excluded),
                None => {}
                Some(index) if seen[index] => {
                    let path = KeyPath::Key(&self.path, &key);
                    self.problems.add(at, path, || "this key is given twice; remove one".into());
                }
                Some(index) => seen[index] = true,
            }
        });
    }
}

/// Serializes `text`, which is a value of the given `kind`, either in full or for display.
pub(super) fn write_secret<'t>(
    kind: fn(&'t str) -> Written<'t>,
    text: &'t str,
    hides_secrets: bool,
) -> String {
    if hides_secrets { quote(&kind(text).shown()) } else { quote(text) }
}

/// Serializes `item` and returns the visitor that holds the output.
fn serialize<T: Entry>(mut item: T) -> Keys<'static, 'static> {
    let mut keys = Keys::default();
    item.keys(&mut keys);
    keys
}

fn serialize_redacted<T: Entry>(mut item: T) -> Keys<'static, 'static> {
    let mut keys = Keys { hides_secrets: true, ..Keys::default() };
    item.keys(&mut keys);
    keys
}

/// Serializes each item as a list of `(key, JSON value)` pairs, omitting keys that have their
/// default value.
pub fn non_default_members<T: Entry>(
    items: impl Iterator<Item = T>,
) -> impl Iterator<Item = Vec<(&'static str, String)>> {
    let mut defaults = None;
    items.map(move |item| {
        let defaults = defaults.get_or_insert_with(|| serialize(T::default()).written);
        serialize(item).members_other_than(defaults)
    })
}

/// Like [`non_default_members`], for one item.
pub fn members_of<T: Entry>(item: &T) -> impl Iterator<Item = (&'static str, String)> {
    non_default_members(std::iter::once(item.clone())).flatten()
}

/// Writes an object on one line, with spaces for readability. The values are JSON.
pub fn spaced_object<'k>(members: impl IntoIterator<Item = (&'k str, String)>) -> String {
    let members = members.into_iter().map(|(key, json)| format!("{}: {json}", quote(key)));
    format!("{{ {} }}", members.join(", "))
}

/// Formats JSON values as an array on one line.
pub fn spaced_list(items: impl Iterator<Item = String>) -> String {
    format!("[{}]", items.join(", "))
}

/// Serializes `item` as a single line of JSON, with spaces for readability.
pub fn to_json_line<T: Entry>(item: &T) -> String {
    spaced_object(members_of(item))
}

/// Like [`non_default_members`] for one item, but for display: secrets are redacted.
pub fn redacted_members<T: Entry>(item: &T) -> Vec<(&'static str, String)> {
    serialize_redacted(item.clone()).members_other_than(&serialize(T::default()).written)
}

/// Returns `[key, value, description]` for every key of `item` except `comment`, for display to
/// users. A missing or empty value is shown as `-`, and secrets are redacted.
pub fn settings<T: Entry>(item: &T) -> Vec<[String; 3]> {
    setting_rows(serialize_redacted(item.clone()))
}

/// Like [`settings`], but includes secrets, so that a change to one can be detected.
pub fn settings_with_secrets<T: Entry>(item: &T) -> Vec<[String; 3]> {
    setting_rows(serialize(item.clone()))
}

fn setting_rows(keys: Keys<'_, '_>) -> Vec<[String; 3]> {
    let Keys { names, descriptions, written, .. } = keys;
    let mut rows = Vec::new();
    for (name, description) in names.into_iter().zip(descriptions) {
        if name == "comment" {
            continue;
        }
        let member = written.iter().find(|member| member.name == name);
        let value = member.map_or_default(|member| display_value(&member.json));
        let value = if value.is_empty() { "-".to_string() } else { value };
        rows.push([name.to_string(), value, description.to_string()]);
    }
    rows
}

/// Formats a JSON value the way a user would type it: strings and lists of strings lose their
/// quotes and brackets.
fn display_value(json: &str) -> String {
    let Ok(value) = json::parse(json.as_bytes()) else { return json.to_string() };
    if let Ok(strings) = Vec::<String>::read(&value) {
        return strings.join(", ");
    }
    String::read(&value).unwrap_or_else(|_| json.to_string())
}

/// Serializes `items` as a JSON array without whitespace.
pub fn to_compact_json<T: Entry>(items: impl Iterator<Item = T>) -> String {
    let mut out = String::new();
    json::array(&mut out, non_default_members(items), |out, members| compact_object(out, &members));
    out
}

/// Appends an object without spaces, from its keys and the JSON of their values.
pub fn compact_object(out: &mut String, members: &[(impl AsRef<str>, String)]) {
    json::object(out, |object| {
        for (key, json) in members {
            object.raw(key.as_ref(), json);
        }
    });
}
