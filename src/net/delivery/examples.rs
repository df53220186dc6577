//! Sample notifications for the delivery tests.

use crate::base::json::{self, Field};
use crate::model::alert::{MailSettings, Notification};

/// A sample alert event in JSON, for a target that two agents see as down.
pub const DOWN: &str = r#"{"kind":"down","target":"db","address":"10.0.0.7:5432","state":"down","was":"up","since":1764037800000,"why":"refused","text":"db down from all 2 agents: connect to 10.0.0.7:5432: refused","agents":[{"name":"attic","state":"down","why":"refused"},{"name":"cellar","state":"down","why":"refused"}]}"#;
pub const UP: &str = r#"{"kind":"up","target":"mail","address":"mx.example.org:25","state":"up","was":"down","since":1764037802000,"lasted_ms":900000,"text":"mail up from all 2 agents after 15 min","agents":[{"name":"attic","state":"up"},{"name":"cellar","state":"up"}]}"#;
pub const AWAY: &str = r#"{"kind":"agent","agent":"shed","state":"away","was":"connected","since":1764037700000,"text":"agent shed away: closed by the agent","agents":[]}"#;
pub const ALIVE: &str = r#"{"kind":"alive","manager":"hq","state":"alive","was":"alive","since":1764037810000,"text":"manager hq is alive","agents":[]}"#;
/// An example event in which an agent reports that its manager is disconnected.
pub const MISSED: &str = r#"{"kind":"alive","manager":"hq","state":"away","was":"connected","since":1764037510000,"text":"no contact with manager hq for 5m, says attic","agents":[]}"#;
/// An event whose untrusted text contains control characters, markup and shell code.
pub const HOSTILE: &str = r#"{"kind":"slow","target":"web","state":"slow","was":"up","since":1764037800000,"text":"banner \u001b[2J<b>\"$(id)\"&\r\n\u0000\u202eok\\","agents":[]}"#;

/// Builds a notification from events in JSON form.
pub fn message(events: &[&str]) -> Notification {
    let (count, events) = (events.len(), events.join(","));
    let line = format!(
        r#"{{"id":"8f3a52c10e6d4b97","at":1764037810000,"alert":"ops","manager":"hq","count":{count},"events":[{events}]}}"#
    );
    Notification::read(&json::parse(line.as_bytes()).unwrap()).expect(&line)
}

/// Returns the example notification from the documentation.
pub fn example() -> Notification {
    message(&[DOWN, UP])
}

/// The settings of a mail receiver without a login.
pub fn mail_settings(url: &str, to: &[&str]) -> MailSettings {
    MailSettings {
        server: url.parse().unwrap(),
        password: None,
        password_file: None,
        from: "tcpmon@example.org".parse().unwrap(),
        to: to.iter().map(|address| address.parse().unwrap()).collect(),
        cert: None,
    }
}
