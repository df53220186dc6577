//! A rehearsal as a text for people and as JSON.

use std::cmp::Reverse;
use std::fmt::Write;
use std::time::Duration;

use super::{Compared, Rehearsal, ToldOutage};
use crate::base::json::document;
use crate::base::text;
use crate::base::text::table::table;
use crate::base::units::{counted, latency_text, micros, timestamp};
use crate::model::{Wall, millis};

/// Most messages in a text, the latest, and most outages, the longest.
const LINES_MAX: usize = 20;

impl Rehearsal {
    /// One JSON document, a newline at its end.
    pub fn json(&self) -> String {
        document(|o| {
            o.field("since", &self.window.from).field("until", &self.window.until);
            o.or_null("first", self.first).objects("receivers", &self.receivers, |o, heard| {
                let [now, with_file] = heard.counts();
                o.field("name", &heard.receiver)
                    .or_null("now", now)
                    .or_null("with_file", with_file)
                    .objects("messages", heard.with_file.iter().flatten(), |o, message| {
                        o.field("at", &message.at)
                            .field("subject", &message.subject())
                            .field("text", &message.text());
                    })
                    .objects("missed", &heard.missed(), |o, outage| {
                        o.field("target", &outage.target)
                            .field("since", &outage.span.from)
                            .field("lasted_ms", &millis(self.lasted(outage)));
                    });
            });
        })
    }

    /// For people. `other` names the other rules, if there are any, and both columns.
    pub fn text(&self, other: Option<(&str, [&str; 2])>) -> String {
        let Some(first) = self.first else {
            return "There are no results from that time.\n".to_string();
        };
        let [from, until] = [self.window.from.max(first), self.window.until].map(minute);
        let (whose, [one, two]) = other.unwrap_or(("the rules in force", ["MESSAGES", ""]));
        let row = |heard: &Compared| {
            let count = |count: Option<u64>| count.map_or("-".to_string(), |all| all.to_string());
            let [now, with_file] = heard.counts().map(count);
            [heard.receiver.to_string(), now, other.map_or(String::new(), |_| with_file)]
        };
        let rows: Vec<_> = self.receivers.iter().map(row).collect();
        let (whose, table) = (text::escape(whose), table(["RECEIVER", one, two], &rows));
        let mut out = format!("Messages by {whose} from {from} to {until} UTC\n\n{table}");
        self.write_messages(&mut out);
        self.receivers.iter().for_each(|heard| self.write_missed(&mut out, heard));
        out
    }

    fn write_messages(&self, out: &mut String) {
        let mut all = Vec::new();
        for Compared { receiver, with_file, .. } in &self.receivers {
            all.extend(with_file.iter().flatten().map(|message| (receiver, message)));
        }
        all.sort_by_key(|(_, message)| message.at);
        let earlier = all.len().saturating_sub(LINES_MAX);
        if earlier > 0 {
            let _ = writeln!(out, "\nThe latest of them; --json has all:");
        } else if !all.is_empty() {
            out.push('\n');
        }
        for (receiver, message) in &all[earlier..] {
            let text = message.text().replace('\n', &format!("\n{:18}", ""));
            let _ = writeln!(out, "{}  {receiver}  {text}", minute(message.at));
        }
    }

    fn write_missed(&self, out: &mut String, heard: &Compared) {
        let mut missed = heard.missed();
        if missed.is_empty() {
            return;
        }
        missed.sort_by_key(|outage| Reverse(self.lasted(outage)));
        let (receiver, count) = (&heard.receiver, counted(missed.len(), "outage"));
        let _ = writeln!(out, "\n{receiver} would not have heard of {count}, the longest first:");
        for outage in missed.iter().take(LINES_MAX) {
            let lasted = latency_text(micros(self.lasted(outage)));
            let _ = writeln!(out, "{}  {}  {lasted}", minute(outage.span.from), outage.target);
        }
        if missed.len() > LINES_MAX {
            let _ = writeln!(out, "and {} more", missed.len() - LINES_MAX);
        }
    }

    fn lasted(&self, outage: &ToldOutage) -> Duration {
        outage.span.until.min(self.window.until).since(outage.span.from)
    }
}

impl Compared {
    /// How many messages there were by the rules in force, and by those of the file.
    fn counts(&self) -> [Option<u64>; 2] {
        [&self.now, &self.with_file].map(|all| all.as_ref().map(|all| all.len() as u64))
    }
}

fn minute(at: Wall) -> String {
    timestamp(at)[..16].replace('T', " ")
}
