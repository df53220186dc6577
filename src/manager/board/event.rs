//! The event log. An event is one line of text that appears in the live view, on the status page
//! and in the log.

use std::sync::Arc;

use crate::base::json::object_fields;
use crate::base::text::truncate;
use crate::fleet::Catalogue;
use crate::manager::evaluate::timeline::keep_latest;
use crate::model::alert::Change;
use crate::model::{Name, Wall};

/// Maximum number of events kept.
pub const EVENTS_MAX: usize = 200;
/// Maximum length of an event's text in bytes. The text may include input from an agent.
const EVENT_LEN_MAX: usize = 2_000;

/// An entry in the event log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    /// The sequence number, starting at 1.
    pub seq: u64,
    /// When the manager emitted the event.
    pub at: Wall,
    /// A one-line description. It may contain untrusted text and must be escaped for display.
    pub text: String,
    /// The state change that this event reports, or `None` if the event is only informational.
    pub change: Option<Change>,
}

object_fields!(Event: seq as "no", at, text, change);

/// The most recent events, oldest first.
#[derive(Debug, Default)]
pub(super) struct EventLog(pub Vec<Arc<Event>>);

impl EventLog {
    /// Returns the sequence number of the last event, or 0 if there is none.
    pub fn last_no(&self) -> u64 {
        self.0.last().map_or(0, |event| event.seq)
    }

    /// Returns the events with a sequence number greater than `no`, oldest first.
    pub fn after(&self, no: u64) -> Vec<Arc<Event>> {
        self.0[self.0.partition_point(|event| event.seq <= no)..].to_vec()
    }

    pub fn push(&mut self, text: &str, change: Option<Change>, at: Wall) {
        let no = self.last_no() + 1;
        let text = truncate(text, EVENT_LEN_MAX).to_string();
        self.0.push(Arc::new(Event { seq: no, at, text, change }));
        keep_latest(&mut self.0, EVENTS_MAX);
    }

    /// Deletes the events that mention a target, group or agent that was removed with
    /// `remove --with-data`.
    ///
    /// It searches their whole text, because that is what must not be kept. Besides its subject, an event
    /// can name others in an error that it quotes from an agent or a server.
    pub fn drop_forgotten(&mut self, catalogue: &Catalogue) {
        let Some(last) = self.0.last().cloned() else { return };
        self.0.retain(|event| {
            !Name::mentioned_in(&event.text).any(|name| catalogue.has_forgotten(&name, event.at))
        });
        // Keep the last number in use, or readers would skip the next events.
        if self.last_no() != last.seq {
            let text = "events about removed data were deleted".to_string();
            self.0.push(Arc::new(Event { text, change: None, ..*last }));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::json::{self, Field};

    #[test]
    fn the_log_keeps_the_latest_events_and_shortens_long_ones() {
        let mut log = EventLog::default();
        for _ in 0..=EVENTS_MAX {
            log.push(&"x".repeat(EVENT_LEN_MAX + 1), None, Wall(1));
        }
        let events = log.after(0);
        assert_eq!((events.len(), events[0].seq), (EVENTS_MAX, 2));
        assert_eq!(events[0].text.len(), EVENT_LEN_MAX);
        assert_eq!(log.after(log.last_no() - 1).len(), 1);
    }

    #[test]
    fn events_about_forgotten_names_are_deleted_without_reusing_numbers() {
        let catalogue = Catalogue::default().forgetting(&[], &["pi".parse().unwrap()], Wall(9));
        let mut log = EventLog::default();
        for text in ["agent pi away", "pilot up from hub", "web down from pi, hub"] {
            log.push(text, None, Wall(1));
        }
        log.drop_forgotten(&catalogue);
        let events = log.after(0);
        let left: Vec<_> = events.iter().map(|event| (event.seq, &*event.text)).collect();
        assert_eq!(left, [(2, "pilot up from hub"), (3, "events about removed data were deleted")]);
    }

    #[test]
    fn events_of_earlier_versions_are_read() {
        let line =
            r#"{"no":1,"at":9,"kind":"up","text":"it is so","target":"web","agent":"attic"}"#;
        let event = Event::read(&json::parse(line.as_bytes()).unwrap());
        let text = "it is so".to_string();
        assert_eq!(event, Ok(Event { seq: 1, at: Wall(9), text, change: None }));
    }
}
