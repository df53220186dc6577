//! Finds token, password and webhook files that are unusable, and tokens that are meant for
//! different audiences, but are the same.

use std::path::Path;

use crate::base::hint;
use crate::fleet::Fleet;
use crate::model::alert::DeliveryMethod;
use crate::sys::files::{read_password, read_token, read_url};

/// Returns a warning for each file with a secret that this user can't read, or that is invalid.
pub(super) fn file_warnings(fleet: &Fleet) -> Vec<String> {
    let groups = fleet.groups.iter().filter_map(|group| group.token_file.as_ref());
    let tokens = groups.chain(fleet.export.iter().filter_map(|rule| rule.token_file.as_ref()));
    let mut errors: Vec<_> = tokens.map(|file| read_token(&fleet.base.join(file)).err()).collect();
    errors.extend(fleet.alerts.iter().map(|rule| match &rule.method {
        // The message would show the URL, which may be secret.
        DeliveryMethod::WebhookFile { file, .. } if file.contains("://") => {
            Some(format!("the webhook_file of {} is a URL instead of a path", rule.name).into())
        }
        DeliveryMethod::WebhookFile { file, .. } => read_url(&fleet.base.join(file)).err(),
        DeliveryMethod::Mail(mail) => {
            read_password(&fleet.base.join(mail.password_file.as_ref()?)).err()
        }
        _ => None,
    }));
    errors.iter().flatten().map(ToString::to_string).collect()
}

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
        let command = hint::manager(&format!("set group:{name} token_file={name}-new.token"));
        let remedy = format!("to give {name} a new one, run: {command}");
        if manager_token.as_ref() == Some(&token) {
            warnings.push(format!(
                "group {name} has the same token as the manager, so it opens neither page: {remedy}"
            ));
        } else if let Some((first, _)) = seen.iter().find(|(_, other)| *other == token) {
            warnings.push(format!(
                "groups {first} and {name} have the same token, so it opens neither page: {remedy}"
            ));
        }
        seen.push((name, token));
    }
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::{KeyRule, parse_fleet};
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

    #[test]
    fn each_unusable_file_is_named_without_its_content() {
        let dir = tempfile::tempdir().unwrap();
        write_password(&dir.path().join("good"), b"long-enough-for-a-token").unwrap();
        write_password(&dir.path().join("bad"), b"hunter2").unwrap();
        let text = br#"{
            "groups": [{"name": "a", "token_file": "good"}, {"name": "b", "token_file": "bad"}],
            "export": [{"name": "c", "influx": "http://h/", "token_file": "no-token"}],
            "alerts": [{"name": "d", "webhook_file": "bad"},
                {"name": "e", "webhook_file": "https://h/hunter2"},
                {"name": "f", "smtp": "smtps://me@h", "password_file": "no-password",
                 "from": "a@example.org", "to": ["b@example.org"]}]}"#;
        let mut fleet = parse_fleet(text, KeyRule::Waived).unwrap();
        fleet.base = dir.path().to_path_buf();

        let warnings = file_warnings(&fleet);
        let expected = ["bad", "no-token", "webhook file", "is a URL", "no-password"];
        assert_eq!(warnings.len(), expected.len(), "{warnings:?}");
        for (warning, part) in warnings.iter().zip(expected) {
            assert!(warning.contains(part) && !warning.contains("hunter2"), "{warning}");
        }
    }
}
