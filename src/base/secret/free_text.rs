//! Environment variables in text that may contain `${…}` for other reasons, such as a request body.
//!
//! Only `${env:NAME}` is a variable there, and `$${env:` stands for a literal `${env:`. Everything
//! else is sent as written, so any text is valid.

use super::Environment;
use super::template::{EXPLICIT_START, Part, expand_parts, has_variables, is_variable_name};

/// Text in which only `${env:NAME}` is expanded.
#[derive(Clone, Copy)]
pub struct FreeText<'a>(pub &'a str);

impl<'a> FreeText<'a> {
    pub fn has_variables(self) -> bool {
        has_variables(&self.parts())
    }

    /// Returns whether the text has something that looks like a variable, but is sent as written.
    pub fn has_unexpanded_reference(self) -> bool {
        self.parts().iter().any(|part| matches!(part, Part::Literal(text) if has_reference(text)))
    }

    /// Replaces each variable with what `insert` returns for its value, given the text so far.
    ///
    /// # Errors
    ///
    /// Fails if a variable is unset or empty.
    pub fn expand(
        self,
        environment: Environment<'_>,
        insert: &mut dyn FnMut(&str, String) -> String,
    ) -> Result<String, String> {
        expand_parts(&self.parts(), environment, insert)
    }

    pub(super) fn parts(self) -> Vec<Part<'a>> {
        let text = self.0;
        let mut parts = Vec::new();
        let mut literal_start = 0;
        for (start, _) in text.match_indices(EXPLICIT_START) {
            let before = &text[literal_start..start];
            let name_start = start + EXPLICIT_START.len();
            let name_len =
                text[name_start..].find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
            let name_end = name_len.map_or(text.len(), |len| name_start + len);
            let name = &text[name_start..name_end];
            if before.ends_with('$') {
                // The escaped `$` is already at the end of `before`.
                parts.push(Part::Literal(before));
                literal_start = start + 1;
            } else if is_variable_name(name) && text[name_end..].starts_with('}') {
                parts.push(Part::Literal(before));
                parts.push(Part::Variable { name, is_explicit: true });
                literal_start = name_end + 1;
            }
        }
        parts.push(Part::Literal(&text[literal_start..]));
        parts
    }
}

/// Returns whether `text` contains `${NAME}`, or a malformed `${env:`.
fn has_reference(text: &str) -> bool {
    let mut names = text.split("${").skip(1).filter_map(|rest| Some(rest.split_once('}')?.0));
    text.contains(EXPLICIT_START) || names.any(is_variable_name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_explicit_spelling_is_expanded() {
        let environment = |name: &str| (name == "A").then(|| "${env:A}!".to_string());
        for (text, expected, is_suspect) in [
            ("x=${env:A}${env:A}&y", "x=${env:A}!${env:A}!&y", false),
            ("${A} $${A} ${env:A}", "${A} $${A} ${env:A}!", true),
            ("$${env:A} é", "${env:A} é", false),
            ("${env:A:-x} ${env:} ${env:A", "${env:A:-x} ${env:} ${env:A", true),
            ("${env:${env:A}}", "${env:${env:A}!}", true),
            ("${a.b} ${ $5", "${a.b} ${ $5", false),
        ] {
            let text = FreeText(text);
            let expanded = text.expand(&environment, &mut |_, value| value).unwrap();
            assert_eq!(expanded, expected);
            assert_eq!(text.has_variables(), expected.contains('!'), "{expected}");
            assert_eq!(text.has_unexpanded_reference(), is_suspect, "{expected}");
        }
        let missing = FreeText("${env:B}").expand(&environment, &mut |_, value| value);
        assert_eq!(missing, Err("the environment variable B is not set".to_string()));
    }
}
