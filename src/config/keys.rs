//! The keys of a configuration's objects. Each kind of object has one list of them: a
//! function that calls a method of [`Keys`] for each key, with the field that it fills. The
//! same calls read an object, write it, and say which keys there are.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

use super::fields::{KeyPath, Spot, parse, quoted};
use super::{Problem, whole, within};
use crate::json::{self, Field, Kind, Value, quote};
use crate::model::Name;
use crate::text::nearest;
use crate::units::{HostPort, HttpUrl, duration_text, parse_duration};

/// An object. Its default has placeholders for required keys. They never get out: without these keys,
/// reading fails.
pub trait Entry: Clone + Default {
    /// Every key once, in the order of the file.
    fn keys(&mut self, keys: &mut Keys<'_, '_>);

    /// Reads a text that stands for the object; false where there is none.
    fn short(&mut self, _spot: &mut Spot<'_, '_>) -> bool {
        false
    }

    /// Reports what keys must not be together.
    fn check(&self, _object: &mut Spot<'_, '_>) {}
}

/// The field of a key, which may be there or not.
pub trait KeyField<T> {
    /// Whether a value is written even if it is the default.
    const OPTIONAL: bool;
    fn put(&mut self, value: T);
    fn value(&self) -> Option<&T>;
}

impl<T> KeyField<T> for T {
    const OPTIONAL: bool = false;

    fn put(&mut self, value: T) {
        *self = value;
    }

    fn value(&self) -> Option<&T> {
        Some(self)
    }
}

impl<T> KeyField<T> for Option<T> {
    const OPTIONAL: bool = true;

    fn put(&mut self, value: T) {
        *self = Some(value);
    }

    fn value(&self) -> Option<&T> {
        self.as_ref()
    }
}

/// An object that is read or written, key by key.
#[derive(Default)]
pub struct Keys<'s, 'v> {
    names: Vec<&'static str>,
    /// What each of them means, for people.
    meanings: Vec<&'static str>,
    meaning: &'static str,
    always: &'static [&'static str],
    /// What is read; `None` when it is written.
    object: Option<Spot<'s, 'v>>,
    /// Its first members.
    members: Vec<json::Member<'v>>,
    written: Vec<WrittenKey>,
}

#[derive(PartialEq)]
struct WrittenKey {
    name: &'static str,
    json: String,
    /// Whether it is written even if it is the default.
    always: bool,
}

/// No object has so many keys. Of one that has more, the others are only checked, as it is rejected anyway.
const MEMBERS_MAX: usize = 64;

impl<'v> Keys<'_, 'v> {
    /// The value of a key in the object that is read.
    pub fn given(&self, name: &str) -> Option<Value<'v>> {
        let found = self.members.iter().rev().find(|member| member.key == name);
        found.map(|member| member.value)
    }

    /// What the next key means: for the menu and the manual.
    pub fn means(&mut self, meaning: &'static str) {
        self.meaning = meaning;
    }

    /// Writes these keys even if they have their defaults. Call it before them.
    pub fn always(&mut self, names: &'static [&'static str]) {
        self.always = names;
    }

    /// These keys are required. Call it before them.
    pub fn require(&mut self, names: &'static [&'static str]) {
        self.always(names);
        for name in names {
            let is_there = self.given(name).is_some();
            if let Some(object) = self.object.as_mut().filter(|_| !is_there) {
                let text = || format!("\"{name}\" is missing");
                object.problems.add(object.value.at, object.path, text);
            }
        }
    }

    /// A key of any type: `read` reports what is wrong with a value, `write` gives its JSON.
    pub fn key<T, S: KeyField<T>>(
        &mut self,
        name: &'static str,
        slot: &mut S,
        read: impl FnOnce(&mut Spot<'_, '_>) -> Option<T>,
        write: impl FnOnce(&T) -> String,
    ) {
        self.names.push(name);
        self.meanings.push(std::mem::take(&mut self.meaning));
        let value = self.given(name);
        if let Some(object) = &mut self.object {
            if let Some(value) = value.and_then(|value| read(&mut object.below(name, value))) {
                S::put(slot, value);
            }
        } else if let Some(value) = S::value(slot) {
            let always = S::OPTIONAL || self.always.contains(&name);
            self.written.push(WrittenKey { name, json: write(value), always });
        }
    }

    /// A text that is a `T`; what is `expected` is said of values that are no text.
    pub fn text<T: FromStr<Err: Display> + Display>(
        &mut self,
        name: &'static str,
        slot: &mut impl KeyField<T>,
        expected: &str,
    ) {
        self.key(name, slot, |spot| spot.string(expected, parsed::<T>), quoted_text);
    }

    /// A URL. As it may hold a secret, problems do not repeat it.
    pub fn url(&mut self, name: &'static str, slot: &mut impl KeyField<HttpUrl>) {
        let read = |spot: &mut Spot<'_, '_>| match spot.value.str() {
            Some(text) => text.parse().map_err(|expected: String| spot.problem(expected)).ok(),
            None => spot.string("a URL in quotes", str::parse),
        };
        self.key(name, slot, read, quoted_text);
    }

    /// What a person notes for others: kept, and used for nothing.
    pub fn comment(&mut self, slot: &mut Option<String>) {
        self.text::<String>("comment", slot, "a text in quotes");
    }

    pub fn name(&mut self, slot: &mut Name) {
        self.text("name", slot, "a name in quotes");
    }

    pub fn address(&mut self, slot: &mut impl KeyField<HostPort>) {
        self.text("address", slot, "HOST:PORT in quotes");
    }

    pub fn path(&mut self, name: &'static str, slot: &mut impl KeyField<String>) {
        self.text::<String>(name, slot, "a path in quotes");
    }

    pub fn checked(
        &mut self,
        name: &'static str,
        slot: &mut impl KeyField<String>,
        expected: &str,
        check: impl FnOnce(&str) -> Result<String, String>,
    ) {
        self.key(name, slot, |spot| spot.string(expected, check), |text| quote(text));
    }

    pub fn flag(&mut self, name: &'static str, slot: &mut impl KeyField<bool>) {
        let expected = "expected true or false";
        let read = |spot: &mut Spot<'_, '_>| spot.or_report(spot.value.bool().ok_or(expected));
        self.key(name, slot, read, bool::to_string);
    }

    pub fn number<T: TryFrom<u64> + PartialOrd + Display>(
        &mut self,
        name: &'static str,
        slot: &mut impl KeyField<T>,
        range: RangeInclusive<T>,
    ) {
        self.key(name, slot, |spot| spot.or_report(whole(spot.value.u64(), range)), T::to_string);
    }

    pub fn duration(
        &mut self,
        name: &'static str,
        slot: &mut impl KeyField<Duration>,
        range: RangeInclusive<Duration>,
    ) {
        let expected = "a duration such as \"10s\"";
        let parse = |text: &str| within(parse_duration(text)?, range);
        let write = |value: &Duration| quote(&duration_text(*value));
        self.key(name, slot, |spot| spot.string(expected, parse), write);
    }

    /// A duration as programs write it for each other: a number of milliseconds.
    pub fn millis(
        &mut self,
        name: &'static str,
        slot: &mut impl KeyField<Duration>,
        range: RangeInclusive<Duration>,
    ) {
        let parse = |ms: Option<u64>| match ms {
            Some(ms) => within(Duration::from_millis(ms), range),
            None => Err("expected whole milliseconds".to_string()),
        };
        let write = |value: &Duration| value.as_millis().to_string();
        self.key(name, slot, |spot| spot.or_report(parse(spot.value.u64())), write);
    }

    pub fn texts<T: FromStr<Err: Display> + Display>(
        &mut self,
        name: &'static str,
        slot: &mut impl KeyField<Vec<T>>,
        len_max: usize,
        expected: &str,
    ) {
        let read =
            |spot: &mut Spot<'_, '_>| spot.list(len_max, |spot| spot.string(expected, parsed::<T>));
        self.key(name, slot, read, |items| {
            format!("[{}]", items.iter().map(quoted_text).collect::<Vec<_>>().join(", "))
        });
    }

    pub fn object<T: Entry>(&mut self, name: &'static str, slot: &mut T) {
        self.key(name, slot, |spot| Some(spot.entry()), line);
    }

    /// A list of objects, one a line.
    pub fn entries<T: Entry>(
        &mut self,
        name: &'static str,
        slot: &mut impl KeyField<Vec<T>>,
        len_max: usize,
    ) {
        // After a problem nothing is kept, as the whole text is rejected.
        let entry =
            |spot: &mut Spot<'_, '_>| Some(spot.entry()).filter(|_| spot.problems.is_empty());
        let read = |spot: &mut Spot<'_, '_>| spot.list(len_max, entry);
        self.key(name, slot, read, |items| match &lines(items)[..] {
            [] => "[]".to_string(),
            lines => format!("[ {} ]", lines.join(",\n")),
        });
    }
}

fn parsed<T: FromStr<Err: Display>>(text: &str) -> Result<T, String> {
    text.parse().map_err(|expected: T::Err| expected.to_string())
}

fn quoted_text(value: &impl Display) -> String {
    quote(&value.to_string())
}

impl<'v> Spot<'_, 'v> {
    pub fn entry<T: Entry>(&mut self) -> T {
        let mut item = T::default();
        if item.short(self) {
            return item;
        }
        if self.value.kind() != Kind::Object {
            self.unexpected("expected an object");
            return item;
        }
        let mut members = Vec::new();
        self.value.each_member(|member| {
            if members.len() < MEMBERS_MAX {
                members.push(member);
            }
        });
        let object = Spot { value: self.value, path: self.path, problems: self.problems };
        let mut keys = Keys { object: Some(object), members, ..Keys::default() };
        item.keys(&mut keys);
        let names = keys.names;
        self.check_members(&names);
        item.check(self);
        item
    }

    /// Reports keys that are unknown or given twice.
    fn check_members(&mut self, names: &[&str]) {
        let mut seen = vec![false; names.len()];
        self.value.each_member(|json::Member { at, key, .. }| {
            match names.iter().position(|name| *name == key) {
                None => self.problems.add(at, self.path, || unknown(&key, names)),
                Some(place) if std::mem::replace(&mut seen[place], true) => {
                    let text = || "this key is given twice; remove one".to_string();
                    self.problems.add(at, KeyPath::Key(&self.path, &key), text);
                }
                Some(_) => {}
            }
        });
    }
}

fn unknown(key: &str, names: &[&str]) -> String {
    let found = quoted(key);
    match nearest(key, names.iter().copied()) {
        Some(name) => format!("unknown key {found}: did you mean \"{name}\"?"),
        None => {
            let names: Vec<_> = names.iter().copied().filter(|name| *name != "comment").collect();
            format!("unknown key {found}; the keys here are {}", names.join(", "))
        }
    }
}

pub fn written<T: Entry>(mut item: T) -> Keys<'static, 'static> {
    let mut keys = Keys::default();
    item.keys(&mut keys);
    keys
}

/// The keys of each object that differ from their defaults, with their JSON.
pub fn explicit<T: Entry>(
    items: impl Iterator<Item = T>,
) -> impl Iterator<Item = Vec<(&'static str, String)>> {
    let mut usual = None;
    items.map(move |item| {
        let members = written(item).written.into_iter();
        let usual = usual.get_or_insert_with(|| written(T::default()).written);
        let explicit = members.filter(|member| member.always || !usual.contains(member));
        explicit.map(|member| (member.name, member.json)).collect()
    })
}

/// Each object on one line, with room to breathe.
fn lines<T: Entry>(items: &[T]) -> Vec<String> {
    let line = |members: Vec<(&str, String)>| {
        let members = members.iter().map(|(name, json)| format!("\"{name}\": {json}"));
        format!("{{ {} }}", members.collect::<Vec<_>>().join(", "))
    };
    explicit(items.iter().cloned()).map(line).collect()
}

pub fn line<T: Entry>(item: &T) -> String {
    lines(std::slice::from_ref(item)).concat()
}

/// Every key of an object but its comment, with its value and its meaning, for people.
pub fn settings<T: Entry>(item: &T) -> Vec<[String; 3]> {
    let Keys { names, meanings, written, .. } = written(item.clone());
    let value = |name: &str| written.iter().find(|member| member.name == name);
    let setting = |(name, meaning): (&str, &str)| {
        let value = value(name).map(|member| typed(&member.json)).filter(|text| !text.is_empty());
        [name.to_string(), value.unwrap_or_else(|| "-".to_string()), meaning.to_string()]
    };
    let keys = names.into_iter().zip(meanings);
    keys.filter(|(name, _)| *name != "comment").map(setting).collect()
}

/// A value as a person types it: texts and lists of them without quotes.
fn typed(json: &str) -> String {
    let Ok(value) = json::parse(json.as_bytes()) else { return json.to_string() };
    let texts = Vec::<String>::read(&value).map(|texts| texts.join(", "));
    texts.or_else(|_| String::read(&value)).unwrap_or_else(|_| json.to_string())
}

/// `item` with a key changed to a value as a person types it, such as `30s`, `30` for seconds or
/// `attic, cellar`; `-` takes the key out. Whether names of others exist is not checked.
pub fn changed<T: Entry>(item: &T, key: &str, value: &str) -> Result<T, String> {
    let names = written(T::default()).names;
    if !names.contains(&key) {
        return Err(unknown(key, &names));
    }
    let others = explicit(std::iter::once(item.clone())).flatten().filter(|(name, _)| *name != key);
    let others = others.map(|(name, json)| format!("{}:{json}", quote(name)));
    let others: Vec<String> = others.collect();
    let with = |json: &str| {
        let mut members = others.clone();
        members.extend((!json.is_empty()).then(|| format!("{}:{json}", quote(key))));
        read(&format!("{{{}}}", members.join(",")), key)
    };
    if matches!(value, "" | "-") {
        return with("");
    }
    // A person need not type the file's quotes and brackets, nor seconds, but `slow` means others.
    let words = value.split([',', ' ']).filter(|word| !word.is_empty()).map(quote);
    let list = format!("[{}]", words.collect::<Vec<_>>().join(","));
    let mut forms = vec![value.to_string(), quote(value), list];
    let seconds = value.parse::<u32>().ok().filter(|_| key != "slow");
    forms.extend(seconds.map(|seconds| quote(&format!("{seconds}s"))));
    let mut problems = Vec::new();
    for json in &forms {
        match with(json) {
            Ok(item) => return Ok(item),
            Err(problem) => problems.push(problem),
        }
    }
    // A value that was understood, and breaks a rule, says more than one that was not.
    let broken = problems.iter().skip(1).find(|problem| !problem.starts_with("expected"));
    Err(broken.unwrap_or(&problems[1]).clone())
}

/// Reads an object. Problems of keys other than `key` start with their own.
fn read<T: Entry>(text: &str, key: &str) -> Result<T, String> {
    let line = |Problem { path, text, .. }: Problem| match &*path {
        path if path.is_empty() || path.starts_with(key) => text,
        path => format!("{path}: {text}"),
    };
    let read = parse(text.as_bytes(), |spot| spot.entry());
    read.map_err(|problems| problems.into_iter().map(line).collect::<Vec<_>>().join("; "))
}

/// A list of objects without any white space.
pub fn compact<T: Entry>(items: impl Iterator<Item = T>) -> String {
    let mut out = String::new();
    json::array(&mut out, explicit(items), |out, members| {
        json::object(out, |object| {
            for (name, json) in &members {
                object.raw(name, json);
            }
        });
    });
    out
}
