//! Tests of the agent's command-line options.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use super::*;

#[test]
fn an_alert_is_a_program_a_url_or_a_private_file_with_one() {
    let dir = tempfile::tempdir().unwrap();
    let url = "https://ntfy.sh/secret";
    for (name, mode) in [("run.sh", 0o700), ("url", 0o600), ("open", 0o644)] {
        let path = dir.path().join(name);
        fs::write(&path, url).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
    }
    let way = |text: &str| parse_alert(&"attic".parse().unwrap(), text).map(|rule| rule.way);
    let file = |name: &str| dir.path().join(name).display().to_string();
    let posts = way(url);
    assert!(matches!(posts, Ok(DeliveryMethod::Webhook { .. })));
    assert_eq!(way(&file("url")), posts);
    assert_eq!(way(&file("run.sh")), Ok(DeliveryMethod::Run(vec![file("run.sh")])));
    for (name, why) in [("open", "others may read it"), ("none", "no such file")] {
        let wrong = way(&file(name)).unwrap_err();
        assert!(wrong.contains(why) && !wrong.contains("secret"), "{wrong}");
    }
}
