//! Typed serialization for protocol messages and small state files.
//!
//! Types implement [`Field`]. [`Value::field`] reads a field of an object, and [`Object::field`]
//! writes one.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::str::FromStr;
use std::sync::Arc;

use super::{Member, Object, Value, array, parse, string};

/// A type that can be serialized to and deserialized from JSON.
pub trait Field: Sized {
    /// Deserializes a value. An error states what was expected and what was found.
    fn read(value: &Value<'_>) -> Result<Self, String>;

    /// Appends the value's JSON to `out`.
    fn write(&self, out: &mut String);

    fn json(&self) -> String {
        let mut out = String::new();
        self.write(&mut out);
        out
    }

    /// Returns the value to use when the key is missing, or `None` if the key is required.
    fn absent() -> Option<Self> {
        None
    }

    /// Returns whether the key should be omitted when this value is serialized.
    fn is_absent(&self) -> bool {
        false
    }

    /// Returns the size that [`at_most`] checks: the value of a number, the length of a string in
    /// bytes, or the length of a list.
    fn size(&self) -> u64 {
        0
    }
}

/// Returns `value` if its [`Field::size`] is at most `max`, and otherwise an error that names `key`.
pub fn at_most<T: Field>(key: &str, value: T, max: u64) -> Result<T, String> {
    check_size(key, value.size(), max)?;
    Ok(value)
}

/// Fails if `size` exceeds `max`. This is the non-generic part of [`at_most`], so it is compiled
/// only once.
fn check_size(key: &str, size: u64, max: u64) -> Result<(), String> {
    if size > max {
        return Err(format!("{key} is beyond its limit: {size}, at most {max}"));
    }
    Ok(())
}

impl Value<'_> {
    /// Deserializes the member `key` of this object. An error names the key.
    pub fn field<T: Field>(&self, key: &str) -> Result<T, String> {
        read_field(self.get(key), key)
    }

    /// Like [`Value::field`], but returns the default value if the field is missing or `null`.
    pub fn field_or_default<T: Field + Default>(&self, key: &str) -> Result<T, String> {
        self.field(key).map(Option::unwrap_or_default)
    }

    fn expected<T>(&self, found: Option<T>, expected: &str) -> Result<T, String> {
        found.ok_or_else(|| format!("expected {expected}, found {}", self.brief()))
    }
}

fn read_field<T: Field>(value: Option<Value<'_>>, key: &str) -> Result<T, String> {
    match value {
        Some(value) => T::read(&value).map_err(|text| field_error(key, &text)),
        None => T::absent().ok_or_else(|| field_error(key, "")),
    }
}

/// Prefixes the error message `text` with the field name `key`. An empty `text` means that the
/// field is missing.
fn field_error(key: &str, text: &str) -> String {
    if text.is_empty() { format!("{key} is missing") } else { format!("{key}: {text}") }
}

/// Like [`Value::field`], but looks up the key in an already parsed list of object members.
pub fn read_member<T: Field>(members: &[Member<'_>], key: &str) -> Result<T, String> {
    read_field(last_value(members, key), key)
}

/// The non-generic part of [`read_member`], which is compiled only once.
pub(super) fn last_value<'a>(members: &[Member<'a>], key: &str) -> Option<Value<'a>> {
    members.iter().rfind(|member| member.key == key).map(|member| member.value)
}

impl Object<'_> {
    /// Writes a field, unless `Field::is_absent` says to omit it.
    pub fn field(&mut self, key: &str, value: &impl Field) -> &mut Self {
        if !value.is_absent() {
            value.write(self.key(key));
        }
        self
    }

    /// Writes `key` as `true` if `is_set`, and otherwise omits it.
    pub fn flag(&mut self, key: &str, is_set: bool) -> &mut Self {
        self.field(key, &is_set.then_some(true))
    }

    /// Writes a field, with `null` for `None`.
    pub fn or_null(&mut self, key: &str, value: Option<impl Field>) -> &mut Self {
        match value {
            Some(value) => self.field(key, &value),
            None => self.raw(key, "null"),
        }
    }

    /// Writes an array with one object per item. `write` fills in each object.
    pub fn objects<T>(
        &mut self,
        key: &str,
        items: impl IntoIterator<Item = T>,
        mut write: impl FnMut(&mut Object<'_>, T),
    ) -> &mut Self {
        array(self.key(key), items, |out, item| super::object(out, |object| write(object, item)));
        self
    }
}

/// Serializes an object as a complete document with a trailing newline.
pub fn document(fill: impl FnOnce(&mut Object<'_>)) -> String {
    super::object_text(fill) + "\n"
}

impl Field for u64 {
    fn read(value: &Value<'_>) -> Result<u64, String> {
        value.expected(value.u64(), "a whole number")
    }

    fn write(&self, out: &mut String) {
        super::writer::push_fmt(out, format_args!("{self}"));
    }

    fn size(&self) -> u64 {
        *self
    }
}

impl Field for u16 {
    fn read(value: &Value<'_>) -> Result<u16, String> {
        value.expected(value.u64().and_then(|number| number.try_into().ok()), "a port")
    }

    fn write(&self, out: &mut String) {
        u64::from(*self).write(out);
    }
}

impl Field for bool {
    fn read(value: &Value<'_>) -> Result<bool, String> {
        value.expected(value.bool(), "true or false")
    }

    fn write(&self, out: &mut String) {
        out.push_str(if *self { "true" } else { "false" });
    }
}

impl Field for String {
    fn read(value: &Value<'_>) -> Result<String, String> {
        value.expected(value.str(), "a text").map(Cow::into_owned)
    }

    fn write(&self, out: &mut String) {
        string(out, self);
    }

    fn size(&self) -> u64 {
        self.len() as u64
    }
}

impl Field for Box<str> {
    fn read(value: &Value<'_>) -> Result<Box<str>, String> {
        String::read(value).map(Box::from)
    }

    fn write(&self, out: &mut String) {
        string(out, self);
    }
}

impl Field for IpAddr {
    fn read(value: &Value<'_>) -> Result<IpAddr, String> {
        value.expected(value.str().and_then(|text| text.parse().ok()), "an IP address")
    }

    fn write(&self, out: &mut String) {
        string(out, &self.to_string());
    }
}

impl<T: Field> Field for Vec<T> {
    fn read(value: &Value<'_>) -> Result<Vec<T>, String> {
        // A loop compiles to far less code for each type than `collect` does.
        let values = value.expected(value.array(), "a list")?;
        let mut items = Vec::new();
        for value in &values {
            items.push(T::read(value)?);
        }
        Ok(items)
    }

    fn write(&self, out: &mut String) {
        array(out, self, |out, item| item.write(out));
    }

    fn size(&self) -> u64 {
        self.len() as u64
    }
}

/// When an array is read, missing elements become 0 and extra ones are ignored, because other
/// releases may write a different number of elements.
impl<const COUNT: usize> Field for [u64; COUNT] {
    fn read(value: &Value<'_>) -> Result<[u64; COUNT], String> {
        let mut numbers = Vec::read(value)?.into_iter();
        Ok([(); COUNT].map(|()| numbers.next().unwrap_or_default()))
    }

    fn write(&self, out: &mut String) {
        self.to_vec().write(out);
    }
}

impl<T: Field> Field for Arc<T> {
    fn read(value: &Value<'_>) -> Result<Arc<T>, String> {
        T::read(value).map(Arc::new)
    }

    fn write(&self, out: &mut String) {
        T::write(self, out);
    }
}

impl<T: Field> Field for Option<T> {
    fn read(value: &Value<'_>) -> Result<Option<T>, String> {
        if value.is_null() { Ok(None) } else { T::read(value).map(Some) }
    }

    fn write(&self, out: &mut String) {
        if let Some(value) = self {
            value.write(out);
        }
    }

    fn absent() -> Option<Option<T>> {
        Some(None)
    }

    fn is_absent(&self) -> bool {
        self.is_none()
    }

    fn size(&self) -> u64 {
        self.as_ref().map_or(0, T::size)
    }
}

impl Field for i64 {
    fn read(value: &Value<'_>) -> Result<i64, String> {
        value.expected(value.number(), "a whole number")
    }

    fn write(&self, out: &mut String) {
        out.push_str(&self.to_string());
    }
}

/// A pair is serialized as an array of two elements.
impl<A: Field, B: Field> Field for (A, B) {
    fn read(value: &Value<'_>) -> Result<Self, String> {
        match value.array().as_deref() {
            Some([a, b]) => Ok((A::read(a)?, B::read(b)?)),
            _ => value.expected(None, "a pair"),
        }
    }

    fn write(&self, out: &mut String) {
        write_pair(out, (&self.0, &self.1));
    }
}

fn write_pair(out: &mut String, (a, b): (&impl Field, &impl Field)) {
    out.push('[');
    a.write(out);
    out.push(',');
    b.write(out);
    out.push(']');
}

/// A map is serialized as an array of `[key, value]` pairs.
impl<K: Field + Ord, V: Field> Field for BTreeMap<K, V> {
    fn read(value: &Value<'_>) -> Result<BTreeMap<K, V>, String> {
        // Avoid `collect`, which compiles a sort and a bulk loader for each type of map.
        let mut map = BTreeMap::new();
        map.extend(Vec::<(K, V)>::read(value)?);
        Ok(map)
    }

    fn write(&self, out: &mut String) {
        array(out, self, write_pair);
    }
}

/// Implements [`Field`] for types that are serialized as strings, using `Display` and `FromStr`.
macro_rules! text_fields {
    ($($type:ty),*) => {$(
        impl $crate::base::json::Field for $type {
            fn read(value: &$crate::base::json::Value<'_>) -> std::result::Result<$type, String> {
                $crate::base::json::read_from_str(value)
            }

            fn write(&self, out: &mut String) {
                $crate::base::json::string(out, &self.to_string());
            }
        }
    )*};
}

pub(crate) use text_fields;

/// Parses a JSON document, and deserializes it.
pub fn decode<T: Field>(bytes: &[u8]) -> Result<T, String> {
    T::read(&parse(bytes).map_err(|error| error.to_string())?)
}

/// Deserializes a JSON string with `FromStr`.
pub fn read_from_str<T: FromStr<Err = String>>(value: &Value<'_>) -> Result<T, String> {
    let text = value.expected(value.str(), "a text")?;
    text.parse().map_err(|expected| format!("{expected}, found {}", value.brief()))
}
