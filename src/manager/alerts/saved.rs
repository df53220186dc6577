//! The form in which a receiver's state is saved.
//!
//! Release 0.3.0 discards the whole file if it can't parse an address in the undelivered message. Such
//! a message is therefore saved under a key that 0.3.0 ignores. After a rollback, that release composes
//! a new message from what the receiver has not been told yet.

use super::receiver::ReceiverState;
use crate::base::json::{Field, Value};
use crate::model::alert::Notification;
use crate::model::{CheckKind, TargetAddress};

const NEWER_MESSAGE_KEY: &str = "newer_in_flight";

pub(super) struct SavedReceiver(pub ReceiverState);

impl Field for SavedReceiver {
    fn read(value: &Value<'_>) -> Result<SavedReceiver, String> {
        let mut state = ReceiverState::read(value)?;
        let newer: Option<Notification> = value.field(NEWER_MESSAGE_KEY)?;
        state.in_flight = state.in_flight.or(newer);
        Ok(SavedReceiver(state))
    }

    fn write(&self, out: &mut String) {
        let state = &self.0;
        let Some(message) = state.in_flight.as_ref().filter(|message| is_newer(message)) else {
            return state.write(out);
        };
        ReceiverState { in_flight: None, ..state.clone() }.write(out);
        let member = format!(",\"{NEWER_MESSAGE_KEY}\":{}", message.json());
        out.insert_str(out.len() - "}".len(), &member);
    }
}

/// Returns whether `message` has an address that release 0.3.0 can't parse.
fn is_newer(message: &Notification) -> bool {
    let mut addresses = message.events.iter().filter_map(|event| event.address.as_ref());
    addresses.any(|TargetAddress { endpoint, kind }| {
        matches!(kind, CheckKind::Cron(_)) || endpoint.host.zoned().is_some()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::json::parse;

    #[test]
    fn the_previous_release_sees_only_a_message_that_it_can_parse() {
        for (address, is_seen) in
            [("heartbeat:1d", true), ("heartbeat:30 2 * * *", false), ("[fe80::1%eth0]:80", false)]
        {
            let message = format!(
                r#"{{"id":"8f3a52c10e6d4b97","at":9,"alert":"ops","manager":"hq","events":[{{"kind":"down",
                "target":"job","address":"{address}","state":"down","was":"up","since":5,"text":"","agents":[]}}]}}"#
            );
            let message = Notification::read(&parse(message.as_bytes()).unwrap()).unwrap();
            let state = ReceiverState { in_flight: Some(message), ..ReceiverState::default() };

            let saved = SavedReceiver(state.clone()).json();
            let saved = parse(saved.as_bytes()).unwrap();
            assert_eq!(saved.get("in_flight").is_some(), is_seen, "{address}");
            assert_eq!(SavedReceiver::read(&saved).unwrap().0, state);
        }
    }
}
