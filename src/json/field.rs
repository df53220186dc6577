//! Fields with a type, for what programs say to each other and keep in small files:
//! [`Value::field`] reads one, or says what is wrong with it; [`Object::field`] writes it.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::Arc;

use super::{Kind, Member, Object, Value, array, string};

pub trait Field: Sized {
    /// Errors: what was expected, and what is there instead.
    fn read(value: &Value<'_>) -> Result<Self, String>;

    fn write(&self, out: &mut String);

    fn json(&self) -> String {
        let mut out = String::new();
        self.write(&mut out);
        out
    }

    /// What it is when its key is not there, if it may be absent.
    fn absent() -> Option<Self> {
        None
    }

    fn is_absent(&self) -> bool {
        false
    }

    /// What a limit is about: a number itself, the bytes of a text, the entries of a list.
    fn size(&self) -> u64 {
        0
    }
}

/// The value of `key`, if it is within its limit.
pub fn at_most<T: Field>(key: &str, value: T, most: u64) -> Result<T, String> {
    check_size(key, value.size(), most).map(|()| value)
}

/// Apart, so that all types share its code.
fn check_size(key: &str, size: u64, most: u64) -> Result<(), String> {
    let wrong = || format!("{key} is beyond its limit: {size}, at most {most}");
    (size <= most).then_some(()).ok_or_else(wrong)
}

impl Value<'_> {
    pub fn field<T: Field>(&self, key: &str) -> Result<T, String> {
        found(self.get(key), key)
    }

    fn expected<T>(&self, found: Option<T>, expected: &str) -> Result<T, String> {
        found.ok_or_else(|| format!("expected {expected}, found {}", self.brief()))
    }
}

fn found<T: Field>(value: Option<Value<'_>>, key: &str) -> Result<T, String> {
    match value {
        Some(value) => T::read(&value).map_err(|text| wrong(key, &text)),
        None => T::absent().ok_or_else(|| wrong(key, "")),
    }
}

/// What is wrong with a field, if it is there at all.
fn wrong(key: &str, text: &str) -> String {
    if text.is_empty() { format!("{key} is missing") } else { format!("{key}: {text}") }
}

/// The same of an object whose members are known already.
pub fn field_of<T: Field>(members: &[Member<'_>], key: &str) -> Result<T, String> {
    let member = members.iter().rfind(|member| member.key == key);
    found(member.map(|member| member.value), key)
}

impl Object<'_> {
    /// A field; nothing when the value is absent.
    pub fn field(&mut self, key: &str, value: &impl Field) -> &mut Self {
        if !value.is_absent() {
            value.write(self.key(key));
        }
        self
    }

    /// All fields of another object.
    pub fn fields_of(&mut self, object: &impl Field) -> &mut Self {
        let json = object.json();
        self.next().push_str(&json[1..json.len() - 1]);
        self
    }

    /// A field that is `null` where there is no value.
    pub fn or_null(&mut self, key: &str, value: Option<impl Field>) -> &mut Self {
        match value {
            Some(value) => self.field(key, &value),
            None => self.raw(key, "null"),
        }
    }

    /// A list of objects, which `write` fills.
    pub fn objects<T>(
        &mut self,
        key: &str,
        items: impl IntoIterator<Item = T>,
        mut write: impl FnMut(&mut Object<'_>, T),
    ) -> &mut Self {
        let object = |out: &mut String, item| super::object(out, |o| write(o, item));
        array(self.key(key), items, object);
        self
    }
}

/// An object as a document of its own, a newline at its end.
pub fn document(fill: impl FnOnce(&mut Object<'_>)) -> String {
    let mut out = String::new();
    super::object(&mut out, fill);
    out + "\n"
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

impl<T: Field> Field for Vec<T> {
    fn read(value: &Value<'_>) -> Result<Vec<T>, String> {
        value.expected(value.array(), "a list")?.iter().map(T::read).collect()
    }

    fn write(&self, out: &mut String) {
        array(out, self, |out, item| item.write(out));
    }

    fn size(&self) -> u64 {
        self.len() as u64
    }
}

/// Numbers, of which another release may have more or fewer.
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
        match value.kind() {
            Kind::Null => Ok(None),
            _ => T::read(value).map(Some),
        }
    }

    fn write(&self, out: &mut String) {
        self.iter().for_each(|value| value.write(out));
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
        let number = match value.kind() {
            Kind::Number(text) => text.parse().ok(),
            _ => None,
        };
        value.expected(number, "a whole number")
    }

    fn write(&self, out: &mut String) {
        out.push_str(&self.to_string());
    }
}

/// A pair is a list of two.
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

/// A list of pairs: a key and its value.
impl<K: Field + Ord, V: Field> Field for BTreeMap<K, V> {
    fn read(value: &Value<'_>) -> Result<BTreeMap<K, V>, String> {
        Vec::read(value).map(BTreeMap::from_iter)
    }

    fn write(&self, out: &mut String) {
        array(out, self, write_pair);
    }
}

/// Makes fields of structs that are written as objects, with a key for each field. `seq <= SEQ_MAX` has a limit,
/// and `more or false` is absent if it is false. Those after a semicolon are not written.
macro_rules! object_fields {
    (
        $type:ty: $($name:ident $(<= $most:ident)? $(or $usual:expr)?),*
        $(; $($unwritten:ident),*)?
    ) => {
        impl $crate::json::Field for $type {
            fn read(value: &$crate::json::Value<'_>) -> std::result::Result<$type, String> {
                let members = value.object().unwrap_or_default();
                Ok(Self {
                    $($name: {
                        let value = $crate::json::field_of(&members, stringify!($name))?;
                        $(let value = $crate::json::at_most(stringify!($name), value, $most as u64)?;)?
                        $(let value = Option::unwrap_or(value, $usual);)?
                        value
                    },)*
                    $($($unwritten: Default::default(),)*)?
                })
            }

            fn write(&self, out: &mut String) {
                $crate::json::object(out, |o| {
                    $($(if self.$name != $usual)? {
                        o.field(stringify!($name), &self.$name);
                    })*
                });
            }
        }
    };
}

pub(crate) use object_fields;

/// Makes fields of types that are written as the text that they print and parse.
macro_rules! text_fields {
    ($($type:ty),*) => {$(
        impl $crate::json::Field for $type {
            fn read(value: &$crate::json::Value<'_>) -> std::result::Result<$type, String> {
                $crate::json::read_text(value)
            }

            fn write(&self, out: &mut String) {
                $crate::json::string(out, &self.to_string());
            }
        }
    )*};
}

pub(crate) use text_fields;

/// What a text stands for.
pub fn read_text<T: FromStr<Err = String>>(value: &Value<'_>) -> Result<T, String> {
    let text = value.expected(value.str(), "a text")?;
    text.parse().map_err(|expected| format!("{expected}, found {}", value.brief()))
}
