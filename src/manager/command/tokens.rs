//! Finds access tokens that are meant for different audiences, but are the same.

use std::path::Path;

use crate::model::config::Fleet;
use crate::sys::files::read_token;

/// Returns a warning for each group whose token is also an earlier group's, or the one in
/// `manager_file`. Files that can't be read are skipped.
pub(super) fn duplicate_warnings(fleet: &Fleet, manager_file: Option<&Path>) -> Vec<String> {
    let manager_token = manager_file.and_then(|file| read_token(file).ok());
    let mut seen = Vec::new();
    let mut warnings = Vec::new();
    for group in &fleet.groups {
        let Some(file) = &group.token_file else { continue };
        let Ok(token) = read_token(&fleet.base.join(file)) else { continue };
        let name = &group.name;
        if manager_token.as_ref() == Some(&token) {
            warnings.push(format!(
                "group {name} has the same token as the manager, so it can silence any target: put a new token into {file}"
            ));
        } else if let Some((first, _)) = seen.iter().find(|(_, other)| *other == token) {
            warnings.push(format!(
                "groups {first} and {name} have the same token, so both see the page of {first}: give {name} a token of its own"
            ));
        }
        seen.push((name, token));
    }
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::config::{KeyRule, parse_fleet};
    use crate::sys::files::write_password;

    #[test]
    fn tokens_are_compared_by_content() {
        let dir = tempfile::tempdir().unwrap();
        for (file, letter) in [("a", "x"), ("b", "y"), ("c", "x"), ("manager", "y")] {
            write_password(&dir.path().join(file), letter.repeat(20).as_bytes()).unwrap();
        }
        let groups = ["a", "b", "c", "missing"]
            .map(|name| format!(r#"{{"name":"{name}","token_file":"{name}"}}"#));
        let text = format!(r#"{{"groups":[{}]}}"#, groups.join(","));
        let mut fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
        fleet.base = dir.path().to_path_buf();

        let warnings = duplicate_warnings(&fleet, Some(&dir.path().join("manager")));
        let starts: Vec<&str> = warnings.iter().filter_map(|text| text.split(',').next()).collect();
        assert_eq!(
            starts,
            ["group b has the same token as the manager", "groups a and c have the same token"]
        );
        assert_eq!(duplicate_warnings(&fleet, None), warnings[1..]);
    }
}
