//! The environment variables to which a configuration can refer.

/// Returns the value of a variable, or `None` if it is unset or not valid Unicode.
pub(crate) fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok()
}
