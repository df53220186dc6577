//! Tables that declare the JSON form of a struct or an enum once, for both reading and writing.
//!
//! A table lists fields in the order in which they are written:
//!
//! | Syntax | Meaning |
//! |---|---|
//! | `seq` | The key is the name of the field. |
//! | `is_paused as "paused"` | The field has this key. |
//! | `status as inline` | The field's own [`Members`] are part of this object. |
//! | `seq <= SEQ_MAX` | Reading fails if the field's [size](super::Field::size) exceeds the limit. |
//! | `more or false` | The field has this default, and is omitted when it equals the default. |
//! | `; up` | Fields after the semicolon are not serialized, and are read as `Default::default()`. |

use std::sync::Arc;

use super::field::last_value;
use super::{Member, Object};

/// A type that is serialized as members of an object, which may have other members too.
pub trait Members: Sized {
    fn read_members(members: &[Member<'_>]) -> Result<Self, String>;

    fn write_members(&self, o: &mut Object<'_>);
}

impl<T: Members> Members for Arc<T> {
    fn read_members(members: &[Member<'_>]) -> Result<Arc<T>, String> {
        T::read_members(members).map(Arc::new)
    }

    fn write_members(&self, o: &mut Object<'_>) {
        T::write_members(self, o);
    }
}

/// Implements [`Field`](super::Field) and [`Members`] for a struct.
macro_rules! object_fields {
    (
        $type:ty: $($name:ident $(as $key:tt)? $(<= $max:ident)? $(or $default:expr)?),*
        $(; $($skipped:ident),*)?
    ) => {
        impl $crate::base::json::Members for $type {
            fn read_members(
                members: &[$crate::base::json::Member<'_>],
            ) -> std::result::Result<$type, String> {
                Ok(Self {
                    $($name: $crate::base::json::read_column!(
                        members, $name $(as $key)? $(<= $max)? $(or $default)?
                    ),)*
                    $($($skipped: Default::default(),)*)?
                })
            }

            fn write_members(&self, o: &mut $crate::base::json::Object<'_>) {
                $($crate::base::json::write_column!(o, &self.$name, $name $(as $key)? $(or $default)?);)*
            }
        }

        impl $crate::base::json::Field for $type {
            fn read(value: &$crate::base::json::Value<'_>) -> std::result::Result<$type, String> {
                $crate::base::json::Members::read_members(&value.object().unwrap_or_default())
            }

            fn write(&self, out: &mut String) {
                $crate::base::json::object(out, |o| $crate::base::json::Members::write_members(self, o));
            }
        }
    };
}

/// Gives an enum the methods `read_tagged` and `write_tagged`, for objects in which the value of one
/// key, the tag, names the variant.
///
/// ```text
/// tagged_fields!(Message by "msg":
///     "epoch" => Epoch(epoch),
///     "beat" if has_key("slow_us") => SlowLimits { at, us as "slow_us" },
///     "beat" => Beat { at },
/// );
/// ```
///
/// Variants can share a tag. The first one whose condition holds for the members is then read. A
/// variant that follows `untagged` is left to the caller.
macro_rules! tagged_fields {
    (
        $type:ident by $tag_key:literal:
        $($tag:literal $(if $condition:expr)? => $variant:ident
            $(($($item:ident $(as $item_key:tt)? $(<= $item_max:ident)?),*))?
            $({
                $($name:ident $(as $key:tt)? $(<= $max:ident)? $(or $default:expr)?),*
                $(; $skipped:ident)?
            })?,
        )*
        $(untagged $untagged:ident)?
    ) => {
        impl $type {
            /// Reads the variant that `tag` names. Returns `None` if there is no such variant.
            fn read_tagged(
                tag: &str,
                members: &[$crate::base::json::Member<'_>],
            ) -> std::result::Result<Option<$type>, String> {
                use $crate::base::json::read_column;
                Ok(Some(match tag {
                    $($tag $(if $condition(members))? => Self::$variant
                        $(($(read_column!(members, $item $(as $item_key)? $(<= $item_max)?)),*))?
                        $({
                            $($name: read_column!(members, $name $(as $key)? $(<= $max)? $(or $default)?),)*
                            $($skipped: Default::default())?
                        })?,
                    )*
                    _ => return Ok(None),
                }))
            }

            /// Writes the tag, and then the variant's fields.
            fn write_tagged(&self, o: &mut $crate::base::json::Object<'_>) {
                use $crate::base::json::write_column;
                match self {
                    $(Self::$variant $(($($item),*))? $({ $($name,)* $($skipped: _)? })? => {
                        o.str($tag_key, $tag);
                        $($(write_column!(o, $item, $item $(as $item_key)?);)*)?
                        $($(write_column!(o, $name, $name $(as $key)? $(or $default)?);)*)?
                    })*
                    $(Self::$untagged { .. } => {})?
                }
            }
        }
    };
}

/// Reads one field of a table.
macro_rules! read_column {
    ($members:ident, $name:ident as inline) => {
        $crate::base::json::Members::read_members($members)?
    };
    ($members:ident, $name:ident $(as $key:literal)? $(<= $max:ident)? $(or $default:expr)?) => {{
        let key = $crate::base::json::column_key!($name $($key)?);
        let value = $crate::base::json::read_member($members, key)?;
        $(let value = $crate::base::json::at_most(key, value, $max as u64)?;)?
        $(let value = Option::unwrap_or(value, $default);)?
        value
    }};
}

/// Writes one field of a table.
macro_rules! write_column {
    ($o:ident, $value:expr, $name:ident as inline) => {
        $crate::base::json::Members::write_members($value, $o)
    };
    ($o:ident, $value:expr, $name:ident $(as $key:literal)? $(or $default:expr)?) => {
        $(if *$value != $default)? {
            $o.field($crate::base::json::column_key!($name $($key)?), $value);
        }
    };
}

macro_rules! column_key {
    ($name:ident) => {
        stringify!($name)
    };
    ($name:ident $key:literal) => {
        $key
    };
}

pub(crate) use {column_key, object_fields, read_column, tagged_fields, write_column};

/// Returns the condition that an object has `key`.
pub fn has_key(key: &str) -> impl Fn(&[Member<'_>]) -> bool {
    move |members| members.iter().any(|member| member.key == key)
}

/// Returns the condition that an object has `key`, with a value other than `null`.
pub fn has_value(key: &str) -> impl Fn(&[Member<'_>]) -> bool {
    move |members| last_value(members, key).is_some_and(|value| !value.is_null())
}
