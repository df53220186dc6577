//! Tracks the recipients that a mail server has refused while accepting others.
//!
//! A message counts as delivered once it has reached any recipient. Retrying the whole message
//! would send duplicates to the others, and delay their next messages. A recipient that was refused
//! temporarily, for example by greylisting, is therefore retried separately.

use std::time::Duration;

use super::{RETRY_MAX, RETRY_MIN};
use crate::base::json::object_fields;
use crate::base::sort::CompactSort;
use crate::model::Wall;
use crate::model::alert::Mailbox;
use crate::net::delivery::{Attempt, Receipt, RefusedRecipient};
use crate::net::http::{DeliveryError, HOURLY, Retry};

/// Maximum number of messages queued for redelivery to some of their recipients. The oldest is
/// dropped first.
const DEFERRED_MAX: usize = 20;
/// How long to keep retrying a message for a recipient that the mail server refused.
const DEFERRED_LIFETIME: Duration = Duration::from_hours(24);

/// Tracks which of an e-mail receiver's recipients the mail server has refused, and the messages
/// that are still to be delivered to them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Recipients {
    /// The recipients that the mail server rejected when the latest message was sent.
    pub refused: Vec<RefusedRecipient>,
    deferred: Vec<Deferred>,
}

times!(Recipients: deferred; refused);

object_fields!(Recipients: refused, deferred);

/// A message that has not been delivered to all of its recipients yet.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Deferred {
    attempt: Attempt,
    try_at: Wall,
}

times!(Deferred: try_at; attempt);

object_fields!(Deferred: attempt, try_at);

impl Recipients {
    /// Records which recipients of `attempt` were refused, and schedules the retries.
    pub(super) fn record_receipt(&mut self, attempt: &Attempt, receipt: &Receipt, now: Wall) {
        self.refused.retain(|known| !attempt.is_addressed_to(&known.address));
        self.refused.extend(receipt.refused.iter().cloned());

        let temporary = receipt.refused.iter().filter(|refused| refused.is_temporary);
        let waiting: Vec<String> = temporary.map(|refused| refused.address.clone()).collect();
        self.deferred.retain(|deferred| deferred.attempt.message.id != attempt.message.id);
        if !waiting.is_empty() && !attempt.message.test {
            self.defer(Attempt { only_to: Some(waiting), ..attempt.clone() }, now);
        }
    }

    /// Records that a retry from [`Recipients::due`] failed for all of its recipients. The message
    /// is queued again, unless the rejection is permanent.
    pub(super) fn record_failure(&mut self, attempt: &Attempt, failure: &DeliveryError, now: Wall) {
        self.deferred.retain(|deferred| deferred.attempt.message.id != attempt.message.id);
        match failure.retry {
            Retry::After(_) => self.defer(attempt.clone(), now),
            Retry::Hourly => {
                self.defer(attempt.clone(), now);
                // Postpone all queued messages, because the server would reject the login for each
                // of them.
                for deferred in &mut self.deferred {
                    deferred.try_at = now.after(HOURLY);
                }
            }
            Retry::Shorter | Retry::SkipMessage => {
                for recipient in &mut self.refused {
                    if attempt.is_addressed_to(&recipient.address) {
                        recipient.reason = failure.error.to_string();
                        recipient.is_temporary = false;
                    }
                }
            }
        }
    }

    fn defer(&mut self, attempt: Attempt, now: Wall) {
        let age = now.since(attempt.message.at);
        if age >= DEFERRED_LIFETIME {
            return;
        }
        self.deferred
            .push(Deferred { attempt, try_at: now.after(age.clamp(RETRY_MIN, RETRY_MAX)) });
        self.deferred.compact_sort_by_key(|deferred| deferred.attempt.message.at);
        self.deferred.drain(..self.deferred.len().saturating_sub(DEFERRED_MAX));
    }

    /// Returns the oldest retry that is due.
    pub(super) fn due(&self, now: Wall) -> Option<Attempt> {
        let due = self.deferred.iter().find(|deferred| deferred.try_at <= now)?;
        Some(due.attempt.clone())
    }

    /// Returns the time of the next retry.
    pub(super) fn next_at(&self) -> Option<Wall> {
        self.deferred.iter().map(|deferred| deferred.try_at).min()
    }

    /// Removes all recipients that are not in `configured`.
    pub(super) fn retain(&mut self, configured: &[Mailbox]) {
        self.refused.retain(|known| configured.iter().any(|to| to.address == known.address));
        self.deferred.retain(|deferred| {
            configured.iter().any(|to| deferred.attempt.is_addressed_to(&to.address))
        });
    }
}
