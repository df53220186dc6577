//! Reads and extends the assignments in a service's file of options.
//!
//! systemd reads that file as `EnvironmentFile=` (see systemd.exec(5)), and OpenRC as a shell
//! script. An edit only adds text, so that everything else stays as the user wrote it.

use super::Init;

pub(super) struct Assignment {
    pub value: String,
    /// The offsets in the file at which the value starts and ends, including its quotes.
    start: usize,
    end: usize,
}

/// Returns the last assignment to `name`, which is the one that counts.
pub(super) fn find(text: &str, name: &str, init: Init) -> Option<Assignment> {
    let mut found = None;
    let mut position = 0;
    while let Some(line) = text[position..].split_inclusive('\n').next() {
        let mut next = position + line.len();
        let is_comment = line.trim_start().starts_with(['#', ';']);
        if let Some((key, _)) = line.split_once('=').filter(|_| !is_comment) {
            let assignment = read_value(text, position + key.len() + 1, init);
            next = next.max(assignment.end);
            let key = key.trim();
            let exported = key.strip_prefix("export ").filter(|_| init == Init::OpenRc);
            if exported.unwrap_or(key) == name {
                found = Some(assignment);
            }
        }
        position = next;
    }
    found
}

/// Reads the value that starts at the offset `start`, and may continue over several lines.
fn read_value(text: &str, start: usize, init: Init) -> Assignment {
    let mut assignment = Assignment { value: String::new(), start, end: start };
    let mut quote = None;
    // For systemd, a value that doesn't start with a quote lasts until the end of the line.
    let mut is_bare = false;
    let mut chars = text[start..].chars();
    while let Some(char) = chars.next() {
        match (quote, char) {
            (None, '\n') => break,
            (None, ' ' | '\t' | '\r') if init == Init::OpenRc => break,
            (None, ' ' | '\t' | '\r') if !is_bare => continue,
            (None, '\'' | '"') if !is_bare => quote = Some(char),
            (Some(open), _) if open == char => quote = None,
            (None | Some('"'), '\\') => {
                assignment.value.extend(chars.next().filter(|c| *c != '\n'))
            }
            _ => {
                is_bare |= quote.is_none() && init == Init::Systemd;
                assignment.value.push(char);
            }
        }
        assignment.end = text.len() - chars.as_str().len();
    }
    assignment
}

/// Returns `text` with `value` assigned to `name`. If `name` has a value already, `value` must start
/// with it, and the rest must need no escaping.
pub(super) fn extend(text: &str, name: &str, value: &str, init: Init) -> String {
    let quoted = format!("'{}'", value.replace('\'', r#"'"'"'"#));
    let Some(old) = find(text, name, init) else {
        let newline = if text.is_empty() || text.ends_with('\n') { "" } else { "\n" };
        return format!("{text}{newline}{name}={quoted}\n");
    };
    let written = text[old.start..old.end].trim_start();
    if written.starts_with(['\'', '"']) && written.ends_with(['\'', '"']) {
        let (before, after) = text.split_at(old.end - 1);
        return format!("{before}{}{after}", &value[old.value.len()..]);
    }
    format!("{}{quoted}{}", &text[..old.start], &text[old.end..])
}

/// Returns the value that the last `Environment=` line of a systemd unit gives to `name`.
pub(super) fn find_in_unit<'a>(unit: &'a str, name: &str) -> Option<&'a str> {
    let lines = unit.lines().rev().filter(|line| line.starts_with("Environment="));
    let (before, rest) = lines.into_iter().find_map(|line| line.split_once(&format!("{name}=")))?;
    // The quote may stand before the name or before the value.
    let quote = before.chars().next_back().into_iter().chain(rest.chars().next());
    let end = quote.into_iter().find(|char| matches!(char, '\'' | '"')).unwrap_or(' ');
    rest.trim_start_matches(end).split(end).next()
}

pub(super) fn unquote(word: &str) -> &str {
    word.trim_matches(['\'', '"'])
}

#[cfg(test)]
mod tests {
    use super::Init::{OpenRc, Systemd};
    use super::*;

    #[test]
    fn the_last_assignment_is_extended_and_the_rest_is_kept() {
        for (init, text, value, extended) in [
            (Systemd, "", None, "A=' -x'\n"),
            (Systemd, "# A='no\nB=1", None, "# A='no\nB=1\nA=' -x'\n"),
            (Systemd, "A=1\nA='-a $b'\nB=2\n", Some("-a $b"), "A=1\nA='-a $b -x'\nB=2\n"),
            (
                Systemd,
                "A = \"-a \\\"b\\\"\" \r\n",
                Some("-a \"b\""),
                "A = \"-a \\\"b\\\" -x\" \r\n",
            ),
            (Systemd, "A=-a 'b'\n", Some("-a 'b'"), "A='-a '\"'\"'b'\"'\"' -x'\n"),
            (Systemd, "A=-a \\\n -b\nB=1\n", Some("-a  -b"), "A='-a  -b -x'\nB=1\n"),
            (Systemd, "A='-a\n-b'\n", Some("-a\n-b"), "A='-a\n-b -x'\n"),
            (Systemd, "B='é\nA=no'\n", None, "B='é\nA=no'\nA=' -x'\n"),
            (Systemd, "A=\nAA=1", Some(""), "A=' -x'\nAA=1"),
            (Systemd, "export A=1\n", None, "export A=1\nA=' -x'\n"),
            (
                OpenRc,
                "export A=\"$B -a\" # it's\n",
                Some("$B -a"),
                "export A=\"$B -a -x\" # it's\n",
            ),
            (OpenRc, "A=-a # why\n", Some("-a"), "A='-a -x' # why\n"),
        ] {
            let found = find(text, "A", init).map(|found| found.value);
            assert_eq!(found.as_deref(), value, "{text}");
            let longer = found.unwrap_or_default() + " -x";
            assert_eq!(extend(text, "A", &longer, init), extended);
            assert_eq!(find(extended, "A", init).unwrap().value, longer);
        }
    }

    #[test]
    fn a_unit_may_quote_the_assignment_or_its_value() {
        for (unit, expected) in [
            ("Environment=\"A=-a b\" C=d\n", Some("-a b")),
            ("Environment=A=old\nEnvironment=C=d A='-a b'\n", Some("-a b")),
            ("Environment=A=-a C=d\n", Some("-a")),
            ("Environment=\"A=\"\n", Some("")),
            ("# Environment=A=-a\n", None),
        ] {
            assert_eq!(find_in_unit(unit, "A"), expected, "{unit}");
        }
    }
}
