//! The JSON form of custom HTTP headers: an object that maps names to values.

use super::parse_context::ParseContext;
use super::schema::{Keys, spaced_object};
use crate::base::json::{Member, quote};
use crate::base::secret::{HEADERS_MAX, HeaderTemplate};

impl Keys<'_, '_> {
    /// Parses or serializes a key that holds HTTP headers, whose values may refer to environment
    /// variables.
    pub fn headers(&mut self, slot: &mut Vec<HeaderTemplate>) {
        let hides_secrets = self.hides_secrets();
        let write = |headers: &Vec<HeaderTemplate>| write_templates(headers, hides_secrets);
        self.key("headers", slot, |cx| read_headers(cx, HEADERS_MAX, HeaderTemplate::new), write);
    }
}

/// Reads a JSON object of HTTP headers, converting each name and value with `make_header`. Invalid
/// and duplicate headers are reported and skipped. Error messages never include a header's value.
pub(super) fn read_headers<T>(
    cx: &mut ParseContext<'_, '_>,
    count_max: usize,
    make_header: fn(&str, &str) -> Result<T, String>,
) -> Option<Vec<T>> {
    let Some(members) = cx.value.object() else {
        cx.problem("expected an object such as { \"X-Api-Key\": \"${API_KEY}\" }");
        return None;
    };
    if members.len() > count_max {
        cx.problem(format!("expected at most {count_max} headers"));
        return None;
    }

    let mut headers = Vec::new();
    for (index, Member { at, key, value }) in members.iter().enumerate() {
        let is_repeated = members[..index].iter().any(|other| other.key.eq_ignore_ascii_case(key));
        let header = match value.str() {
            _ if is_repeated => Err("this header is given twice; remove one".to_string()),
            Some(value) => make_header(key, &value),
            None => Err("expected a value in quotes".to_string()),
        };
        match header {
            Ok(header) => headers.push(header),
            // Omit the header's name from the error's key path, because an invalid name may be a
            // whole header line that includes a secret.
            Err(text) => cx.problems.add(*at, cx.path, || text),
        }
    }
    Some(headers)
}

fn write_templates(headers: &[HeaderTemplate], hides_secrets: bool) -> String {
    write_members(headers.iter().map(|header| {
        let value = if hides_secrets { &header.written().shown() } else { header.value.source() };
        (header.name.as_str(), quote(value))
    }))
}

/// Writes a JSON object from keys and the JSON of their values. If there are no members, returns the
/// JSON string `""`, which stands for an absent setting.
pub(super) fn write_members<'k>(members: impl Iterator<Item = (&'k str, String)>) -> String {
    let members: Vec<_> = members.collect();
    if members.is_empty() { quote("") } else { spaced_object(members) }
}
