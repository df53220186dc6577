//! Formats the outcome of a rehearsal (a replay of past results against alert rules) as text or
//! JSON.

use std::cmp::Reverse;
use std::fmt::Write;
use std::time::Duration;

use super::{ReceiverComparison, Rehearsal, ReportedOutage};
use crate::base::json::document;
use crate::base::sort::CompactSort;
use crate::base::text;
use crate::base::text::table::table;
use crate::base::time_zone::Zone;
use crate::base::units::{format_incident_length, pluralize};
use crate::model::millis;

/// Maximum number of entries in each list of the text output. Longer lists are cut to the latest
/// messages or the longest outages.
const LINES_MAX: usize = 20;

impl Rehearsal {
    /// Formats the alerts that would have been sent as a JSON document with a trailing newline.
    pub fn json(&self) -> String {
        document(|o| {
            o.field("since", &self.window.from).field("until", &self.window.until);
            o.or_null("first", self.first_arrival).objects(
                "receivers",
                &self.receivers,
                |o, compared| {
                    let [current_count, candidate_count] = compared.message_counts();
                    o.field("name", &compared.receiver)
                        .or_null("now", current_count)
                        .or_null("with_file", candidate_count)
                        .objects("messages", compared.candidate.iter().flatten(), |o, message| {
                            o.field("at", &message.at)
                                .field("subject", &message.subject())
                                .field("text", &message.text());
                        })
                        .objects("missed", &compared.missed_outages(), |o, outage| {
                            o.field("target", &outage.target)
                                .field("since", &outage.span.from)
                                .field("lasted_ms", &millis(self.outage_duration(outage)));
                        });
                },
            );
        })
    }

    /// Formats the rehearsal for a terminal.
    ///
    /// If two sets of rules are compared, `comparison` holds the name of the candidate rules and the
    /// headings of the two columns of counts.
    pub fn text(&self, comparison: Option<(&str, [&str; 2])>, zone: &Zone) -> String {
        let Some(first) = self.first_arrival else {
            return "There are no results from that time.\n".to_string();
        };
        let (rules, headings) = comparison.unwrap_or(("the current rules", ["MESSAGES", ""]));

        let mut rows = Vec::new();
        for compared in &self.receivers {
            let [current_count, candidate_count] = compared.message_counts();
            let candidate =
                if comparison.is_some() { count_text(candidate_count) } else { String::new() };
            rows.push([compared.receiver.to_string(), count_text(current_count), candidate]);
        }
        let table = table(["RECEIVER", headings[0], headings[1]], &rows);

        let rules = text::escape(rules);
        let from = zone.local(self.window.from.max(first)).date_and_minute();
        let until = zone.local(self.window.until).date_and_minute();
        let mut out =
            format!("Messages that {rules} would have sent from {from} to {until}\n\n{table}");
        out.push('\n');
        for compared in &self.receivers {
            let [current, candidate] = [&compared.current, &compared.candidate].map(|sent| {
                sent.iter().flatten().filter(|message| message.urgency().wakes()).count()
            });
            let change = if current == candidate {
                String::new()
            } else {
                format!(", instead of {current}")
            };
            let _ = writeln!(out, "Urgent for {}: {candidate}{change}", compared.receiver);
        }
        self.write_messages(&mut out, zone);
        for compared in &self.receivers {
            self.write_missed(&mut out, compared, zone);
        }
        out
    }

    /// Lists the latest messages that the candidate rules would have sent to any receiver.
    fn write_messages(&self, out: &mut String, zone: &Zone) {
        let mut messages = Vec::new();
        for ReceiverComparison { receiver, candidate, .. } in &self.receivers {
            messages.extend(candidate.iter().flatten().map(|message| (receiver, message)));
        }
        messages.compact_sort_by_key(|(_, message)| message.at);

        let omitted = messages.len().saturating_sub(LINES_MAX);
        if omitted > 0 {
            let _ =
                writeln!(out, "\nThe latest {LINES_MAX} messages (use --json to see all of them):");
        } else if !messages.is_empty() {
            out.push('\n');
        }
        for (receiver, message) in &messages[omitted..] {
            let time = zone.local(message.at).date_and_minute();
            let indent = " ".repeat(time.len() + 2);
            let text = message.text().replace('\n', &format!("\n{indent}"));
            let mark = if message.urgency().wakes() { " (urgent)" } else { "" };
            let _ = writeln!(out, "{time}  {receiver}{mark}  {text}");
        }
    }

    /// Lists the longest outages that the candidate rules would not have reported to a receiver.
    fn write_missed(&self, out: &mut String, compared: &ReceiverComparison, zone: &Zone) {
        let mut missed = compared.missed_outages();
        if missed.is_empty() {
            return;
        }
        missed.compact_sort_by_key(|outage| Reverse(self.outage_duration(outage)));

        let receiver = &compared.receiver;
        let count = pluralize(missed.len(), "outage");
        let _ =
            writeln!(out, "\n{receiver} would not have been notified of {count} (longest first):");
        for outage in missed.iter().take(LINES_MAX) {
            let duration = format_incident_length(self.outage_duration(outage));
            let time = zone.local(outage.span.from).date_and_minute();
            let _ = writeln!(out, "{time}  {}  {duration}", outage.target);
        }
        if missed.len() > LINES_MAX {
            let _ = writeln!(out, "and {} more", missed.len() - LINES_MAX);
        }
    }

    /// Returns an outage's duration, counting an ongoing one up to the end of the window.
    fn outage_duration(&self, outage: &ReportedOutage) -> Duration {
        outage.span.until.min(self.window.until).since(outage.span.from)
    }
}

impl ReceiverComparison {
    /// Returns the number of messages under the current and under the candidate rules.
    fn message_counts(&self) -> [Option<u64>; 2] {
        [&self.current, &self.candidate].map(|sent| sent.as_ref().map(|sent| sent.len() as u64))
    }
}

/// Formats the number of messages sent to a receiver. `None` means that the receiver doesn't exist
/// under the alert rules being replayed, and is shown as a dash.
fn count_text(count: Option<u64>) -> String {
    count.map_or("-".to_string(), |count| count.to_string())
}
