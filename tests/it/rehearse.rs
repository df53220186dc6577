//! `rehearse`: replays the history that a real manager has stored under different rules.

use std::fs;

use super::alerts::{monitored, noted, subjects};
use super::support::run;

#[cfg(unix)]
#[test]
fn a_rehearsal_tells_what_was_sent_and_what_other_rules_would_send() {
    let (site, mut db, [_agent, mut manager]) = monitored();
    site.grows("a", 6);
    db.stop();
    subjects(&site, 1);
    site.grows("a", 6);
    db.back();
    let sent = subjects(&site, 2);
    noted(&site, 2);
    site.grows("a", 6);

    let rehearse = |words: &[&str]| site.reading(&[&["rehearse", "--since", "1h"], words].concat());
    let told = rehearse(&["--json"]);
    assert!(told.contains(r#""name":"ops","now":2,"with_file":2"#), "{told}");
    for subject in &sent {
        assert!(told.contains(&format!(r#""subject":"{subject}""#)), "{subject} in {told}");
    }
    assert!(rehearse(&[]).contains("RECEIVER  MESSAGES\nops              2\n"));

    // Rules that report only long outages miss this one. No running manager is needed.
    manager.kill();
    let trial = fs::read_to_string(site.path("fleet.json")).unwrap();
    let trial = trial.replace(r#""retries":0"#, r#""retries":0,"down_after":64"#);
    fs::write(site.path("trial.json"), trial).unwrap();
    let file = site.path("trial.json").display().to_string();
    let text = rehearse(&[&file]);
    assert!(text.contains("RECEIVER  NOW  WITH FILE\nops         2          0\n"), "{text}");
    assert!(
        text.contains("ops would not have been notified of 1 outage (longest first):\n"),
        "{text}"
    );
    assert!(rehearse(&[&file, "--json"]).contains(r#""missed":[{"target":"db""#));
    assert_eq!(subjects(&site, 2), sent, "a rehearsal sends nothing");

    run(&mut site.reading_command(&["rehearse", "no.json"])).code(1).stderr_has("no.json");
    fs::write(site.path("fleet.json"), r#"{"targets":[]}"#).unwrap();
    run(&mut site.reading_command(&["rehearse"])).code(1).stderr_has("nobody gets alerts");
}
