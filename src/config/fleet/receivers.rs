//! The receivers of a fleet file: who is notified of what in which way, and which databases get results. Whether a
//! program is there or a server answers is not asked.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::alert::{AlertRule, Form, On, Way};
use crate::config::fields::Spot;
use crate::config::keys::{Entry, Keys};
use crate::config::{PATTERNS_MAX, TARGETS_EXPECTED};
use crate::influx::ExportRule;
use crate::model::Name;
use crate::muted::Pattern;

/// Most texts of what an alert runs: a program and its arguments.
const RUN_TEXTS_MAX: usize = 64;
const TIMEOUT: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(600);
const REPEAT: RangeInclusive<Duration> = Duration::from_secs(60)..=Duration::from_secs(7 * 86_400);
const GROUP_WAIT: RangeInclusive<Duration> = Duration::ZERO..=Duration::from_secs(600);

impl Default for AlertRule {
    fn default() -> AlertRule {
        AlertRule {
            comment: None,
            name: Name::default(),
            on: On::ALL.into_iter().filter(|on| !matches!(on, On::Partly | On::Alive)).collect(),
            targets: vec![Pattern::any()],
            way: Way::Run(Vec::new()),
            timeout: Duration::from_secs(30),
            repeat: None,
            group_wait: Duration::from_secs(30),
        }
    }
}

impl Entry for AlertRule {
    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        keys.require(&["name"]);
        keys.means("what the receiver is called");
        keys.name(&mut self.name);
        keys.means("which events it gets");
        keys.texts("on", &mut self.on, On::ALL.len(), "an event in quotes");
        keys.means("which targets it is notified of: names or patterns");
        keys.texts("targets", &mut self.targets, PATTERNS_MAX, TARGETS_EXPECTED);
        let mut body = self.form().cloned().unwrap_or_default();
        let (mut run, mut webhook, mut webhook_file) = match self.way.clone() {
            Way::Run(texts) => (Some(texts), None, None),
            Way::Webhook { url, .. } => (None, Some(url), None),
            Way::WebhookFile { file, .. } => (None, None, Some(file)),
        };
        keys.means("the program to run, and its arguments");
        keys.texts::<String>("run", &mut run, RUN_TEXTS_MAX, "a text in quotes");
        keys.means("the URL to post messages to, instead of `run`");
        keys.url("webhook", &mut webhook);
        keys.means("a private file with that URL");
        keys.path("webhook_file", &mut webhook_file);
        keys.means("what a webhook gets: see Webhooks below");
        keys.text("body", &mut body, "a form or a template in quotes");
        self.way = match (webhook, webhook_file) {
            (Some(url), _) => Way::Webhook { url, body },
            (None, Some(file)) => Way::WebhookFile { file, body },
            _ => Way::Run(run.unwrap_or_default()),
        };
        keys.means("time limit of a delivery");
        keys.duration("timeout", &mut self.timeout, TIMEOUT);
        keys.means("time between reminders while a problem lasts, and between `alive` messages");
        keys.duration("repeat", &mut self.repeat, REPEAT);
        keys.means("changes within this time are one message; shorter outages are not reported");
        keys.duration("group_wait", &mut self.group_wait, GROUP_WAIT);
        keys.comment(&mut self.comment);
    }

    fn check(&self, object: &mut Spot<'_, '_>) {
        let ways = ["run", "webhook", "webhook_file"];
        if ways.iter().filter(|way| object.value.get(way).is_some()).count() != 1 {
            object.problem("an alert has one of \"run\", \"webhook\" and \"webhook_file\"");
        }
        if let Way::Webhook { url, body } = &self.way {
            body.check(url).unwrap_or_else(|text| object.problem_of("webhook", &text));
        }
        let opens = [On::Down, On::Slow].iter().any(|on| self.on.contains(on));
        if opens && !self.on.contains(&On::Up) && self.has_incidents() {
            object.problem_of("on", "\"up\" is missing: it closes the incidents that others open");
        }
        if self.on.contains(&On::Alive) && self.reminder().is_none() {
            object.problem_of("on", "\"alive\" needs \"repeat\": how often to send it");
        }
        if self.on.contains(&On::Alive) && self.form() == Some(&Form::PagerDuty) {
            object.problem_of("on", "\"alive\" would open an incident that never ends");
        }
        // JSON has read `C:\tools\notify.exe` as a tab and a line end.
        let is_misread = |(no, text): (usize, &String)| {
            let path = text.strip_prefix(|c: char| c.is_ascii_alphabetic());
            let path = path.and_then(|path| path.strip_prefix(':'));
            path.is_some_and(|path| path.starts_with(char::is_control))
                || no == 0 && text.contains(char::is_control)
        };
        if matches!(&self.way, Way::Run(texts) if texts.iter().enumerate().any(is_misread)) {
            object.problem_of("run", "write each backslash twice: C:\\\\tools\\\\notify.exe");
        }
    }
}

const EXPORT_TIMEOUT: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(300);
const SINCE: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(3660 * 86_400);

impl Default for ExportRule {
    fn default() -> ExportRule {
        ExportRule {
            comment: None,
            name: Name::default(),
            url: "http://blank/".parse().expect("a valid URL"),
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
        keys.means("what the export is called");
        keys.name(&mut self.name);
        keys.means("the URL that takes InfluxDB's line protocol");
        keys.url("influx", &mut self.url);
        keys.means("a file with the receiver's token");
        keys.path("token_file", &mut self.token_file);
        keys.means("the targets to export: names or patterns");
        keys.texts("targets", &mut self.targets, PATTERNS_MAX, TARGETS_EXPECTED);
        keys.means("how far back a new export begins; by default, now");
        keys.duration("since", &mut self.since, SINCE);
        keys.means("time limit of a delivery");
        keys.duration("timeout", &mut self.timeout, EXPORT_TIMEOUT);
        keys.comment(&mut self.comment);
    }
}
