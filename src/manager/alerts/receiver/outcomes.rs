//! Handles the outcome of a delivery: schedules the next attempt, and reports failures.
//!
//! No outcome disables a receiver permanently. A receiver that rejects every message is still
//! retried hourly, and immediately after a successful `alert test`.

use std::time::Duration;

use super::{Delivery, RETRY_MAX, RETRY_MIN, Receiver};
use crate::base::error::ErrorKind;
use crate::base::units::format_age;
use crate::model::alert::{Condition, DeliveryMethod, TimedCondition};
use crate::model::{Wall, millis};
use crate::net::delivery::{Attempt, KnownServer, Receipt, RefusedRecipient};
use crate::net::http::{DeliveryError, HOURLY, Retry};

/// How long deliveries must fail before the other receivers are notified.
const UNREACHABLE_AFTER_MS: u64 = 600_000;
/// The longest time between two observations that counts as failing. The host may have been asleep.
const OBSERVATION_GAP_MAX: Duration = Duration::from_mins(1);

impl Receiver {
    /// Adds the time since the last call to the duration of the failure, if a message was
    /// undelivered and the manager's own line was up.
    pub(super) fn count_failing_time(&mut self, now: Wall) {
        let elapsed = now.since(self.observed_at.replace(now).unwrap_or(now));
        let is_undelivered = self.state.in_flight.is_some() || self.is_failure_past;
        if self.state.failing.is_some() && is_undelivered && !self.is_offline {
            let elapsed_ms = millis(elapsed.min(OBSERVATION_GAP_MAX));
            self.state.failing_ms = self.state.failing_ms.saturating_add(elapsed_ms);
        }
        // It normally takes another failed attempt, but the receiver has asked not to get one.
        if self.state.not_before.is_some() {
            self.is_unreachable |= self.state.failing_ms >= UNREACHABLE_AFTER_MS;
        }
    }

    /// Returns the start time and the reason of the current delivery failure, or `None` if
    /// deliveries succeed.
    pub fn failure(&self) -> Option<&(Wall, String)> {
        self.disabled.as_ref().or(self.state.failing.as_ref())
    }

    /// Returns the recipients that the mail server refused, if it accepted the latest message for
    /// only some of them.
    pub fn refused_recipients(&self) -> &[RefusedRecipient] {
        &self.state.recipients.refused
    }

    /// Returns the receiver's condition and its last delivery error, which is empty if there is
    /// none.
    ///
    /// The condition is `Fine` while deliveries succeed, `Trouble` if they fail permanently or for
    /// ten minutes, and `None` while the failure may be brief.
    pub fn fact(&self) -> (Option<TimedCondition>, String) {
        let Some((since, error)) = self.failure() else {
            let since = self.state.delivered_at.max(self.repaired_at).unwrap_or_default();
            return (Some(Condition::Fine.since(since)), String::new());
        };
        let is_lasting = self.is_rejecting || self.is_unreachable || self.disabled.is_some();
        (is_lasting.then(|| Condition::Trouble.since(*since)), error.clone())
    }

    /// Disables the receiver if there is a `problem`, such as a missing environment variable, and
    /// enables it otherwise. Returns a line to log if the problem is new.
    pub fn set_problem(&mut self, problem: Option<String>, now: Wall) -> Option<String> {
        let Some(problem) = problem else {
            if self.disabled.take().is_some() || self.repaired_at.is_none() {
                self.repaired_at = Some(now);
            }
            return None;
        };
        if self.disabled.as_ref().is_some_and(|(_, known)| *known == problem) {
            return None;
        }
        let log_line = format!("alert {} is disabled: {problem}", self.rule.name);
        self.disabled = Some((now, problem));
        Some(log_line)
    }

    /// Records the result of an attempt that [`Receiver::begin_attempt`] started. Returns a line to
    /// log if the delivery status changed.
    pub fn record_attempt(
        &mut self,
        result: Result<(), DeliveryError>,
        now: Wall,
    ) -> Option<String> {
        self.save_at = Some(now);
        self.state.not_before = None;
        self.delivery = Delivery::Idle;
        let Err(DeliveryError { error, retry }) = result else {
            self.state.delivered += 1;
            self.state.delivered_at = Some(now);
            self.state.record_latest(now);
            self.state.mark_delivered(&self.rule);
            return self.clear_failure(now);
        };

        // Restart the backoff if the last failure was for an earlier message.
        let is_new_message = std::mem::take(&mut self.is_failure_past);
        let previous_failure = self.state.failing.take().filter(|_| !is_new_message);
        let since = previous_failure.as_ref().map_or(now, |(since, _)| *since);
        if is_new_message && matches!(retry, Retry::After(_)) {
            self.state.failing_ms = 0;
        }
        self.is_unreachable |= self.state.failing_ms >= UNREACHABLE_AFTER_MS;
        let text = match retry {
            // A retry could succeed before the line is known to be back, with news that is stale by
            // then. The line's return ends this wait.
            Retry::After(_) if self.is_offline && error.kind() == ErrorKind::ConnectFailed => {
                self.retry_at(now.after(RETRY_MAX));
                error.to_string()
            }
            Retry::After(pause) => {
                let until = now.after(now.since(since).clamp(RETRY_MIN, RETRY_MAX).max(pause));
                self.retry_at(until);
                if !pause.is_zero() {
                    self.state.not_before = Some(until);
                }
                error.to_string()
            }
            // Resending the same message would fail again, so give up on it. Mark it as delivered
            // to prevent further attempts.
            Retry::Shorter | Retry::SkipMessage => {
                self.state.mark_delivered(&self.rule);
                self.is_failure_past = true;
                // For e-mail, assume that later messages will be rejected too, because the cause is
                // usually a bad address.
                self.is_rejecting = matches!(self.rule.method, DeliveryMethod::Mail(_));
                format!("{error}: the message was rejected permanently")
            }
            Retry::Hourly => {
                self.retry_at(now.after(HOURLY));
                self.is_rejecting = true;
                describe_rejection(&error.to_string())
            }
        };
        let should_log = previous_failure.is_none() || !matches!(retry, Retry::After(_));
        let log_line = should_log.then(|| format!("alert {}: {text}", self.rule.name));
        self.state.failing = Some((since, text));
        log_line
    }

    pub fn set_server(&mut self, server: KnownServer, now: Wall) {
        self.state.server = Some(server);
        self.save_at = Some(now);
    }

    /// Schedules another attempt, unless the message has been dropped in the meantime.
    fn retry_at(&mut self, until: Wall) {
        if self.state.in_flight.is_some() {
            self.delivery = Delivery::Waiting { until };
        }
    }

    /// Records which recipients the mail server refused when it accepted a message. Returns a log
    /// line for each newly refused recipient.
    pub fn record_receipt(
        &mut self,
        attempt: &Attempt,
        receipt: &Receipt,
        now: Wall,
    ) -> Vec<String> {
        let mut log_lines = Vec::new();
        for refused in &receipt.refused {
            if !self.refused_recipients().iter().any(|previous| previous.address == refused.address)
            {
                log_lines.push(format!("alert {}: {refused}", self.rule.name));
            }
        }
        self.state.recipients.record_receipt(attempt, receipt, now);
        self.save_at = Some(now);
        log_lines
    }

    /// Records the result of an extra delivery attempt: either a test message, or a resend to the
    /// recipients that a message didn't reach. Returns the lines to log.
    pub fn record_extra_attempt(
        &mut self,
        attempt: &Attempt,
        result: &Result<Receipt, DeliveryError>,
        now: Wall,
    ) -> Vec<String> {
        self.save_at = Some(now);
        let failure = match result {
            Ok(receipt) => {
                let mut log_lines = self.record_receipt(attempt, receipt, now);
                log_lines.extend(self.resume(now));
                return log_lines;
            }
            Err(failure) => failure,
        };
        if !attempt.message.test {
            self.state.recipients.record_failure(attempt, failure, now);
        }

        let text = match failure.retry {
            Retry::Hourly => describe_rejection(&failure.error.to_string()),
            Retry::SkipMessage if attempt.message.test => failure.error.to_string(),
            _ => return Vec::new(),
        };
        self.is_rejecting |= failure.retry == Retry::Hourly;
        self.is_failure_past |= self.delivery == Delivery::Idle;
        let since = self.state.failing.as_ref().map_or(now, |(since, _)| *since);
        let log_line = format!("alert {}: {text}", self.rule.name);
        self.state.failing = Some((since, text));
        vec![log_line]
    }

    /// Marks the receiver as working again. This is called after a test message succeeds, or after
    /// a resent message reaches recipients that were missed before. After a lasting failure,
    /// the message that is waiting for its retry becomes due immediately.
    ///
    /// Returns a line to log if the receiver has recovered.
    fn resume(&mut self, now: Wall) -> Option<String> {
        match self.delivery {
            Delivery::Idle => {}
            Delivery::Waiting { .. } if self.is_rejecting || self.is_unreachable => {
                self.retry_at(now)
            }
            Delivery::Waiting { .. } | Delivery::Sending => return None,
        }
        self.clear_failure(now)
    }

    /// Marks the receiver as working. Returns a line to log if it was failing.
    fn clear_failure(&mut self, now: Wall) -> Option<String> {
        self.is_rejecting = false;
        self.is_unreachable = false;
        self.is_failure_past = false;
        self.state.failing_ms = 0;
        let (since, _) = self.state.failing.take()?;
        self.repaired_at = Some(now);
        Some(format!("alert {}: delivered after {}", self.rule.name, format_age(now.since(since))))
    }

    /// Returns the next attempt to resend a message to the recipients that it didn't reach, if one
    /// is due. The caller must report the result with [`Receiver::record_extra_attempt`].
    pub fn deferred_attempt(&self, now: Wall) -> Option<Attempt> {
        self.deferred_at(now).filter(|at| *at <= now)?;
        self.state.recipients.due(now)
    }

    /// Returns when a message is next due to be resent to recipients that the mail server refused.
    /// Returns `None` if there is nothing to resend, the receiver is disabled, or another message
    /// is in flight.
    pub fn deferred_at(&self, now: Wall) -> Option<Wall> {
        if self.disabled.is_some() || self.delivery != Delivery::Idle {
            return None;
        }
        let due = self.state.recipients.next_at()?;
        Some(self.quiet_until(due.max(now)).unwrap_or(due))
    }
}

fn describe_rejection(error: &str) -> String {
    format!("{error}: all messages are rejected; retrying hourly, and on `alert test`")
}
