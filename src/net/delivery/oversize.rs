//! Shortens or splits a notification that the receiver rejects as too large.

use crate::model::alert::Notification;
use crate::net::http::{DeliveryError, Retry};

/// Makes one attempt to deliver a notification.
type Sender<'a, T> = &'a dyn Fn(&Notification) -> Result<T, DeliveryError>;

/// Sends `message`, halving the number of listed events each time it is rejected as too large. The
/// last attempt contains only the subject line, which counts the events and names the first few.
pub(super) fn send_shortened<T>(
    message: &Notification,
    send: Sender<'_, T>,
) -> Result<T, DeliveryError> {
    let mut outcome = send(message);
    let mut listed = message.events.len();
    while listed > 0 && is_too_large(&outcome) {
        listed /= 2;
        outcome = send(&Notification { listed_max: Some(listed), ..message.clone() });
    }
    outcome
}

/// Sends `message`. If it is rejected as too large, splits its events in half and sends each half
/// recursively. Use this for services that need every event and that ignore duplicates caused by a
/// retry.
pub(super) fn send_split(
    message: &Notification,
    send: Sender<'_, ()>,
) -> Result<(), DeliveryError> {
    let outcome = send(message);
    if message.events.len() < 2 || !is_too_large(&outcome) {
        return outcome;
    }
    let mut first = message.clone();
    let events = first.events.split_off(message.events.len() / 2);
    let second = Notification { events, ..first.clone() };
    match send_split(&first, send) {
        // The whole message will be retried later, so don't send the second half now.
        Err(error) if matches!(error.retry, Retry::After(_) | Retry::Hourly) => Err(error),
        // Send the second half even if the first was rejected, so that one bad event can't block
        // the rest.
        first_outcome => send_split(&second, send).and(first_outcome),
    }
}

fn is_too_large<T>(outcome: &Result<T, DeliveryError>) -> bool {
    matches!(outcome, Err(DeliveryError { retry: Retry::Shorter, .. }))
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::time::Duration;

    use super::*;
    use crate::base::json::{self, Field};
    use crate::net::delivery::examples::{DOWN, message};

    fn outage(targets: usize) -> Notification {
        let events: Vec<String> =
            (0..targets).map(|n| DOWN.replace("db", &format!("t{n}"))).collect();
        message(&events.iter().map(String::as_str).collect::<Vec<_>>())
    }

    fn failure<T>(retry: Retry) -> Result<T, DeliveryError> {
        Err(DeliveryError { error: "refused".to_string().into(), retry })
    }

    #[test]
    fn a_shortened_message_keeps_the_counts_and_the_first_names() {
        for (bytes_max, listed) in [(1_000_000, 400), (65_536, 100), (900, 1), (300, 0)] {
            let sent = send_shortened(&outage(400), &|message| match message.json() {
                json if json.len() > bytes_max => failure(Retry::Shorter),
                json => Ok(json),
            });
            let sent = sent.unwrap();
            let sent = json::parse(sent.as_bytes()).unwrap();
            assert_eq!(sent.field("count"), Ok(400_u64));
            assert_eq!(
                sent.field("subject"),
                Ok("t0, t1, t2, t3, t4 and 395 more down".to_string())
            );
            assert_eq!(sent.get("events").unwrap().array().unwrap().len(), listed);
            let text: String = sent.field("text").unwrap();
            assert!(text.starts_with("t0"), "{text}");
            if (1..400).contains(&listed) {
                assert!(text.ends_with(&format!("\nand {} more", 400 - listed)), "{text}");
            }
        }
    }

    #[test]
    fn shortening_ends_when_it_cannot_help() {
        for (retry, expected) in [(Retry::Shorter, 10), (Retry::After(Duration::ZERO), 1)] {
            let attempts = RefCell::new(0);
            let outcome = send_shortened::<()>(&outage(400), &|_| {
                *attempts.borrow_mut() += 1;
                failure(retry)
            });
            assert_eq!((outcome, attempts.take()), (failure(retry), expected));
        }
    }

    #[test]
    fn splitting_delivers_every_event_that_fits_once() {
        let whole = outage(45);
        let oversized = &whole.events[3];
        let received = RefCell::new(Vec::new());
        let outcome = send_split(&whole, &|part| {
            if part.events.len() > 7 || part.events.contains(oversized) {
                return failure(Retry::Shorter);
            }
            received.borrow_mut().extend(part.events.clone());
            Ok(())
        });
        assert_eq!(outcome, failure(Retry::Shorter));
        assert_eq!(received.take(), [&whole.events[..3], &whole.events[4..]].concat());
    }
}
