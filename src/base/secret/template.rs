//! Text that refers to environment variables as `${NAME}` or `${env:NAME}`.

use std::fmt;
use std::str::FromStr;

use super::{HIDDEN, Secret, split_user_info};
use crate::base::text::is_alphanumeric_or;
use crate::base::units::percent_encode;

/// The start of a variable in the spelling that also works in a path or a request body.
pub(super) const EXPLICIT_START: &str = "${env:";

/// A function that looks up an environment variable. Outside tests, it is
/// `sys::environment::variable`.
pub type Environment<'a> = &'a dyn Fn(&str) -> Option<String>;

/// A configuration value that may be secret and may refer to environment variables.
///
/// `${NAME}` and `${env:NAME}` stand for an environment variable, and `$${` for a literal `${`. Any
/// other `$` has no special meaning.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Template(String);

impl FromStr for Template {
    type Err = String;

    /// Checks the syntax of the variable references. The error message does not include the text,
    /// which may be secret.
    fn from_str(text: &str) -> Result<Template, String> {
        match parse_parts(text) {
            Some(_) => Ok(Template(text.to_string())),
            None => Err("expected a variable such as ${API_TOKEN} after \"${\"; \
                         write \"$${\" for these two characters themselves"
                .to_string()),
        }
    }
}

impl Template {
    /// Returns the text as it was written, for saving the configuration. It may contain a literal
    /// secret, so it must not be displayed.
    pub fn source(&self) -> &str {
        &self.0
    }

    /// Returns whether the text refers to any environment variable.
    pub fn has_variables(&self) -> bool {
        has_variables(&self.parts())
    }

    /// Returns a form that is safe to display. It contains only the `${NAME}` variable references,
    /// or is `***` if there are none.
    pub fn redacted(&self) -> String {
        describe_variables(&self.parts())
    }

    /// Replaces each variable with its value. The values themselves are not expanded again.
    ///
    /// # Errors
    ///
    /// Fails if a variable is unset or empty. Container tools turn unset variables into empty ones,
    /// and an empty token is never what the user meant.
    pub fn expand(&self, environment: Environment<'_>) -> Result<Secret, String> {
        expand_text(&self.0, environment, str::to_string).map(Secret)
    }

    /// Expands a URL. Values between `://` and `@` are percent-encoded, so that a password from the
    /// environment can contain any character.
    pub fn expand_url(&self, environment: Environment<'_>) -> Result<Secret, String> {
        let Some(url) = split_user_info(&self.0) else {
            return self.expand(environment);
        };
        let mut text = expand_text(url.before, environment, str::to_string)?;
        text += &expand_text(url.user_info, environment, percent_encode)?;
        text.push('@');
        text += &expand_text(url.after, environment, str::to_string)?;
        Ok(Secret(text))
    }

    fn parts(&self) -> Vec<Part<'_>> {
        parse_parts(&self.0).expect("a template is validated when it is created")
    }
}

impl fmt::Debug for Template {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.redacted())
    }
}

pub(super) enum Part<'a> {
    Literal(&'a str),
    Variable {
        name: &'a str,
        /// Whether the variable is written as `${env:NAME}`.
        is_explicit: bool,
    },
}

/// Returns the references to variables among `parts`, or `***` if there are none.
pub(super) fn describe_variables(parts: &[Part<'_>]) -> String {
    let mut text = String::new();
    for part in parts {
        if let Part::Variable { name, is_explicit } = part {
            text.extend([if *is_explicit { EXPLICIT_START } else { "${" }, name, "}"]);
        }
    }
    if text.is_empty() { HIDDEN.to_string() } else { text }
}

/// Splits text into literal parts and variables. Returns `None` if a reference is malformed.
pub(super) fn parse_parts(text: &str) -> Option<Vec<Part<'_>>> {
    let mut parts = Vec::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("${") {
        parts.push(Part::Literal(before));
        // `$${` is an escaped `${`, whose `$` is already at the end of `before`.
        if before.ends_with('$') {
            parts.push(Part::Literal("{"));
            rest = after;
            continue;
        }
        let (reference, after_name) = after.split_once('}')?;
        let name = reference.trim_prefix("env:");
        if !is_variable_name(name) {
            return None;
        }
        parts.push(Part::Variable { name, is_explicit: name != reference });
        rest = after_name;
    }
    parts.push(Part::Literal(rest));
    Some(parts)
}

pub(super) fn is_variable_name(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && is_alphanumeric_or(name, b"_")
}

/// Expands a valid template, or a substring of one that does not split a variable reference.
///
/// `encode` is applied to each variable's value, but not to literal text. Fails if a variable is
/// unset or empty.
fn expand_text(
    text: &str,
    environment: Environment<'_>,
    encode: fn(&str) -> String,
) -> Result<String, String> {
    let parts = parse_parts(text).expect("a template is validated when it is created");
    expand_parts(&parts, environment, &mut |_, value| encode(&value))
}

/// Joins `parts`. `insert` gets the text so far and a variable's value, and returns the text that
/// replaces the variable. Fails if a variable is unset or empty.
pub(super) fn expand_parts(
    parts: &[Part<'_>],
    environment: Environment<'_>,
    insert: &mut dyn FnMut(&str, String) -> String,
) -> Result<String, String> {
    let mut expanded = String::new();
    for part in parts {
        match part {
            Part::Literal(literal) => expanded += literal,
            Part::Variable { name, .. } => {
                let Some(value) = environment(name).filter(|value| !value.is_empty()) else {
                    return Err(format!("the environment variable {name} is not set"));
                };
                expanded += &insert(&expanded, value);
            }
        }
    }
    Ok(expanded)
}

pub(super) fn has_variables(parts: &[Part<'_>]) -> bool {
    parts.iter().any(|part| matches!(part, Part::Variable { .. }))
}
