//! HTML, SVG and XML markup in which escaping is the default.
//!
//! An [`Html`] can only be built from string literals and other `Html` values. Anything else that
//! is put into it, with [`html!`] or [`element`], is escaped, so text can't become markup by
//! mistake. Attribute values in templates must be quoted.

use std::fmt::Display;
use std::ops::{Add, AddAssign};

use super::text::escape_html;
use crate::base::text::Join;

/// Like `format!`, but returns [`Html`], and escapes every argument that is not `Html` already.
///
/// The arguments are either all positional or all named. Variables are not captured, and
/// placeholders take no format specifiers: pass `format_args!("{x:.2}")` instead.
macro_rules! html {
    ($template:expr $(, $name:ident = $value:expr)+ $(,)?) => {{
        // Have the compiler check that the placeholders and the arguments match.
        let _ = format_args!(concat!($template) $(, $name = stringify!($name))+);
        $crate::base::html::Html::fill($template, &[$((stringify!($name), &$value)),+])
    }};
    ($template:expr $(, $value:expr)* $(,)?) => {{
        let _ = format_args!(concat!($template) $(, stringify!($value))*);
        $crate::base::html::Html::fill($template, &[$(("", &$value)),*])
    }};
}
pub(crate) use html;

/// A fragment of markup. It doesn't implement `Display`, so that it can't turn into plain text and
/// be escaped twice.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Html(String);

/// A value that can be inserted into markup.
pub trait ToHtml {
    fn append_to(&self, out: &mut Html);
}

impl<T: Display + ?Sized> ToHtml for T {
    fn append_to(&self, out: &mut Html) {
        // XML doesn't allow these two characters (XML 1.0, section 2.2).
        out.0 += &escape_html(&self.to_string()).replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}");
    }
}

impl ToHtml for Html {
    fn append_to(&self, out: &mut Html) {
        out.0 += &self.0;
    }
}

impl ToHtml for &Html {
    fn append_to(&self, out: &mut Html) {
        out.0 += &self.0;
    }
}

impl Html {
    /// Wraps markup that is part of the program, such as a style sheet.
    pub fn literal(markup: &'static str) -> Html {
        Html(markup.to_string())
    }

    /// Escapes `text`.
    pub fn text(text: impl Display) -> Html {
        let mut out = Html::default();
        text.append_to(&mut out);
        out
    }

    /// Replaces the placeholders in `template`. This is the implementation of [`html!`].
    pub fn fill(template: &'static str, arguments: &[(&str, &dyn ToHtml)]) -> Html {
        let mut parts = template.split('{');
        let mut out = Html::literal(parts.next().unwrap_or_default());
        for (index, part) in parts.enumerate() {
            let (placeholder, markup) = part.split_once('}').expect("a placeholder is closed");
            let argument = match placeholder {
                "" => arguments.get(index),
                _ => arguments.iter().find(|(name, _)| *name == placeholder),
            };
            let (_, value) = argument.expect("a placeholder names an argument");
            value.append_to(&mut out);
            out.0 += markup;
        }
        out
    }

    /// Joins the parts that are not empty.
    pub fn join(parts: impl IntoIterator<Item = Html>, separator: &'static str) -> Html {
        let parts = parts.into_iter().map(Html::into_string).filter(|part| !part.is_empty());
        Html(parts.join(separator))
    }

    /// Returns the text between the tags, which is still escaped.
    pub fn without_tags(&self) -> Html {
        let parts = self.0.split('<');
        Html(parts.map(|part| part.split_once('>').map_or(part, |(_, text)| text)).collect())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn into_string(self) -> String {
        self.0
    }
}

/// Formats an element. `tag` may include attributes.
pub fn element(tag: &'static str, content: impl ToHtml) -> Html {
    let name = tag.split(' ').next().unwrap_or_default();
    html!("<{}>{}</{}>", Html::literal(tag), content, name)
}

impl AddAssign for Html {
    fn add_assign(&mut self, other: Html) {
        self.0 += &other.0;
    }
}

impl Add for Html {
    type Output = Html;

    fn add(mut self, other: Html) -> Html {
        self += other;
        self
    }
}

impl FromIterator<Html> for Html {
    fn from_iter<I: IntoIterator<Item = Html>>(parts: I) -> Html {
        Html(parts.into_iter().map(Html::into_string).collect())
    }
}

/// Returns the content of a `dl` element: a term and a description for each of `facts`.
pub fn definitions(facts: Vec<(&str, String)>) -> Html {
    facts.into_iter().map(|(label, value)| element("dt", label) + element("dd", value)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_escaped_once_and_markup_never() {
        let text = "<a b='c'>\"{}\" &\u{1b}\u{ffff}";
        let escaped = "&lt;a b=&#39;c&#39;&gt;&quot;{}&quot; &amp;\\x1b\u{fffd}";
        let bold = element("b class=\"x\"", text);
        for (markup, expected) in [
            (Html::text(text), escaped.to_string()),
            (html!("<p>{}{}</p>", bold, 7), format!("<p><b class=\"x\">{escaped}</b>7</p>")),
            (html!("{b}<br>{a}{b}", a = text, b = '<'), format!("&lt;<br>{escaped}&lt;")),
            (bold.without_tags(), escaped.to_string()),
            (Html::join([html!("a"), html!(""), html!("b")], "<br>"), "a<br>b".to_string()),
        ] {
            assert_eq!(markup.into_string(), expected);
        }
    }
}
