//! The `alerts` and `export` sections of a fleet file.
//!
//! Only the settings are validated here, not whether a program exists or a server is reachable.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::model::Name;
use crate::model::alert::{AlertRule, DeliveryMethod, EventKind, PayloadFormat};
use crate::model::config::parse_context::ParseContext;
use crate::model::config::schema::{Entry, Keys};
use crate::model::config::{PATTERNS_MAX, TARGETS_EXPECTED};
use crate::model::influx::ExportRule;
use crate::model::maintenance::Pattern;

/// Maximum length of the `run` list, which holds a program and its arguments.
const RUN_ARGS_MAX: usize = 64;
const TIMEOUT: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(600);
const REPEAT: RangeInclusive<Duration> = Duration::from_secs(60)..=Duration::from_secs(7 * 86_400);
const GROUP_WAIT: RangeInclusive<Duration> = Duration::ZERO..=Duration::from_secs(600);

impl Default for AlertRule {
    fn default() -> AlertRule {
        AlertRule {
            comment: None,
            name: Name::default(),
            on: EventKind::ALL
                .into_iter()
                .filter(|on| !matches!(on, EventKind::Partly | EventKind::Alive))
                .collect(),
            targets: vec![Pattern::any()],
            way: DeliveryMethod::Run(Vec::new()),
            timeout: Duration::from_secs(30),
            repeat: None,
            group_wait: Duration::from_secs(30),
        }
    }
}

impl Entry for AlertRule {
    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        keys.require(&["name"]);
        keys.describe("the receiver's name");
        keys.name(&mut self.name);
        keys.describe("the events to send");
        keys.string_list("on", &mut self.on, EventKind::ALL.len(), "an event in quotes");
        keys.describe("the targets to alert on: names or patterns");
        keys.string_list("targets", &mut self.targets, PATTERNS_MAX, TARGETS_EXPECTED);

        // The `way` field is spread over four keys.
        let mut body = self.form().cloned().unwrap_or_default();
        let mut run = None;
        let mut webhook = None;
        let mut webhook_file = None;
        match self.way.clone() {
            DeliveryMethod::Run(command) => run = Some(command),
            DeliveryMethod::Webhook { url, .. } => webhook = Some(url),
            DeliveryMethod::WebhookFile { file, .. } => webhook_file = Some(file),
        }
        keys.describe("the program to run, and its arguments");
        keys.string_list::<String>("run", &mut run, RUN_ARGS_MAX, "text in quotes");
        keys.describe("the URL to post messages to, instead of `run`");
        keys.url("webhook", &mut webhook);
        keys.describe("a private file that contains the URL, instead of `webhook`");
        keys.path("webhook_file", &mut webhook_file);
        keys.describe("the format of a webhook's body: see Webhooks below");
        keys.text("body", &mut body, "a format or a template in quotes");
        self.way = match (webhook, webhook_file) {
            (Some(url), _) => DeliveryMethod::Webhook { url, body },
            (None, Some(file)) => DeliveryMethod::WebhookFile { file, body },
            _ => DeliveryMethod::Run(run.unwrap_or_default()),
        };

        keys.describe("time limit of a delivery");
        keys.duration("timeout", &mut self.timeout, TIMEOUT);
        keys.describe("time between reminders while a problem lasts, and between `alive` messages");
        keys.duration("repeat", &mut self.repeat, REPEAT);
        keys.describe("time to collect changes into one message; shorter outages are not reported");
        keys.duration("group_wait", &mut self.group_wait, GROUP_WAIT);
        keys.comment(&mut self.comment);
    }

    fn check(&self, object: &mut ParseContext<'_, '_>) {
        let ways = ["run", "webhook", "webhook_file"];
        if ways.iter().filter(|way| object.value.get(way).is_some()).count() != 1 {
            object
                .problem("an alert needs exactly one of \"run\", \"webhook\" and \"webhook_file\"");
        }
        if let DeliveryMethod::Webhook { url, body } = &self.way {
            if let Err(message) = body.check(url) {
                object.problem_at_key("webhook", &message);
            }
        }

        let opens_incidents =
            self.on.contains(&EventKind::Down) || self.on.contains(&EventKind::Slow);
        if opens_incidents && !self.on.contains(&EventKind::Up) && self.has_incidents() {
            object
                .problem_at_key("on", "\"up\" is missing: without it, incidents are never closed");
        }
        if self.on.contains(&EventKind::Alive) && self.reminder().is_none() {
            object.problem_at_key(
                "on",
                "\"alive\" requires \"repeat\", which sets how often it is sent",
            );
        }
        if self.on.contains(&EventKind::Alive) && self.form() == Some(&PayloadFormat::PagerDuty) {
            object.problem_at_key("on", "\"alive\" would open an incident that never ends");
        }

        if matches!(&self.way, DeliveryMethod::Run(command) if has_unescaped_backslash(command)) {
            object.problem_at_key("run", "write each backslash twice: C:\\\\tools\\\\notify.exe");
        }
    }
}

/// Detects Windows paths whose backslashes were not escaped. JSON decodes the `\t` and `\n` in
/// `C:\tools\notify.exe` as control characters.
///
/// Any control character in the program's path counts. Arguments may legitimately contain them, so
/// there it only counts directly after a drive letter.
fn has_unescaped_backslash(command: &[String]) -> bool {
    if command.first().is_some_and(|program| program.contains(char::is_control)) {
        return true;
    }
    command.iter().any(|argument| {
        let after_drive = argument
            .strip_prefix(|c: char| c.is_ascii_alphabetic())
            .and_then(|rest| rest.strip_prefix(':'));
        after_drive.is_some_and(|path| path.starts_with(char::is_control))
    })
}

const EXPORT_TIMEOUT: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(300);
const SINCE: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(3660 * 86_400);

impl Default for ExportRule {
    fn default() -> ExportRule {
        ExportRule {
            comment: None,
            name: Name::default(),
            url: "http://blank/".parse().expect("the placeholder URL is valid"),
            token_file: None,
            targets: vec![Pattern::any()],
            since: None,
            timeout: Duration::from_secs(10),
        }
    }
}

impl Entry for ExportRule {
    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        keys.require(&["name", "influx"]);
        keys.describe("the export's name");
        keys.name(&mut self.name);
        keys.describe("a URL that accepts the InfluxDB line protocol");
        keys.url("influx", &mut self.url);
        keys.describe("a file that contains the database's token");
        keys.path("token_file", &mut self.token_file);
        keys.describe("the targets to export: names or patterns");
        keys.string_list("targets", &mut self.targets, PATTERNS_MAX, TARGETS_EXPECTED);
        keys.describe("how far back a new export begins; by default, now");
        keys.duration("since", &mut self.since, SINCE);
        keys.describe("time limit of a delivery");
        keys.duration("timeout", &mut self.timeout, EXPORT_TIMEOUT);
        keys.comment(&mut self.comment);
    }
}
