//! The delays and quiet periods of the gate. A receiver's `group_wait` comes on top of them.
//!
//! Those that also define an incident in reports belong to `evaluate`, and are only named here.

use std::time::Duration;

use crate::link::protocol::KEEPALIVE_INTERVAL_S;
use crate::manager::evaluate::downtime;
use crate::manager::evaluate::lost_target::SITE_LOSS_MIN;
use crate::manager::evaluate::site::{EPISODE_PAUSE, SIGNIFICANT};
use crate::model::{INTERVAL_DEFAULT, ProbeSettings};

/// `Maintenance`: how long afterwards a job that has missed its turn may stay muted.
pub const MISSED_TURN: Duration = Duration::from_hours(1);
/// `Uncertain`: how long an outage waits for an agent's first report on the target.
pub const FIRST_REPORT: Duration = Duration::from_secs(15);
/// `Uncertain`: how long an outage waits while a dependency or the line may turn out to be down. With the
/// same `interval` as the target, a dependency needs up to one to fail, and half of another to confirm that.
///
/// While a direct or indirect dependency is silenced or in maintenance, the wait begins [`GRACE`] after the
/// failure, because a server that shuts down stops its services first.
pub fn uncertain(interval: Duration) -> Duration {
    (interval * 2).clamp(Duration::from_mins(1), Duration::from_mins(10))
}
/// `OldResult`: how long an alert waits for the next result of a target with these `settings`.
pub fn next_result(settings: &ProbeSettings) -> Duration {
    (settings.interval + settings.timeout).min(downtime::NEXT_RESULT_MAX)
}
/// `OldResult`: how long a failure counts towards a threshold without another.
pub const FAILURE_COUNTS_FOR: Duration = INTERVAL_DEFAULT;
/// `Uncertain`: how long a past outage waits for the target's other agents after one has connected.
pub const OTHER_BACKLOGS: Duration = Duration::from_mins(1);
/// `Grace`: how long things may take to return after what they need, and to stop before it.
pub const GRACE: Duration = downtime::STARTS_WITHIN;
/// `Grace`: how long a site's lost target may take to return after the agent's connection.
pub const GRACE_AFTER_RECONNECT: Duration = Duration::from_secs(30);
/// `AbsentVote`: how long an absent agent's vote for down or slow stands.
pub const ABSENT_VOTE: Duration = Duration::from_mins(10);
/// `Partial`: how long a site must fail to reach a target that others reach.
pub const LOST_TARGET: Duration = SITE_LOSS_MIN;
/// `Partial`: how long other agents must disagree about a target, and how long its recovery may wait for a site.
pub const PARTIAL: Duration = Duration::from_mins(10);
/// `OwnLine`: how long the built-in agent may take to find that its line shares a site's symptom.
pub const OWN_SYMPTOM: Duration = Duration::from_mins(2);
/// `OwnLine`: the same for mild loss, which takes longer to prove.
pub const OWN_MILD_LOSS: Duration = Duration::from_mins(15);
/// `Reconnect`: how long an agent may take to connect after the manager has been away.
pub const RECONNECT: Duration = Duration::from_mins(1);
/// `Reconnect`: the same after a quick restart, in addition to the length of the stop.
pub const RECONNECT_AFTER_RESTART: Duration = Duration::from_secs(20);
/// `NewAddress`: how long the sites may take to find the manager, less the receiver's wait.
pub const NEW_ADDRESS: Duration = Duration::from_mins(3).saturating_sub(AWAY_WAIT);

/// `Unsteady`: a shorter outage is a blink, and a shorter return doesn't make the next outage a repeat.
pub const BLINK: Duration = SIGNIFICANT;
/// `Unsteady`: the same as the manager sees it, because a lost connection outlasts its cause.
pub const SEEN_BLINK: Duration = BLINK.saturating_add(AWAY_WAIT);
/// `Unsteady`: this many blinks within [`WINDOW`] make their subject unstable.
pub const BLINKS: usize = 3;
/// `Unsteady`: how long after an outage of a site the next one is a repeat. That spans a nightly
/// reconnection, even if its time varies or the clocks change.
pub const SITE_REPEATS_WITHIN: Duration = Duration::from_hours(26);
/// `Unsteady`: other subjects have repeats after this many outages, each within [`REPEATS_WITHIN`] of the last.
pub const REPEATS_AFTER: usize = 3;
/// `lull` too: how long such a subject must work for its notice to end.
pub const REPEATS_WITHIN: Duration = Duration::from_hours(1);
/// Extends a `wait` for another wrong answer from a broken server, which is tried every fourth `interval`.
pub fn beyond_next_try(wait: Duration, interval: Duration) -> Duration {
    wait.max(interval * 5)
}
/// `Unsteady`: this much downtime within [`WINDOW`] is an outage.
pub const DOWNTIME: Duration = downtime::OUTAGE_MIN;
/// `damping` too: how long a recovery must last if its outage came as soon after another.
pub const WINDOW: Duration = downtime::WINDOW;
/// `Damping`: how long the recovery from any other repeat must last.
pub const RECOVERY: Duration = Duration::from_secs(90);
/// The first relapse of this length gets a reminder, however long the earlier outages were.
pub const LONG_RELAPSE: Duration = Duration::from_mins(30);
/// `Damping`: a slow target. The time is extended to [`SLOW_TARGET_PROBES`] intervals.
pub const SLOW_TARGET: Duration = Duration::from_mins(5);
pub const SLOW_TARGET_PROBES: u32 = 6;
/// `Damping`: how long a bad certificate that has come back must be absent.
pub const RETURNED_CERTIFICATE: Duration = Duration::from_hours(1);
/// `Lull`: how long a poor line must be good again.
pub const POOR_LINE: Duration = EPISODE_PAUSE;
/// `Lull`: the same if the trouble has returned within this time. Three days span the weekend of a line
/// that is only busy on working days.
pub const CHRONIC: Duration = Duration::from_hours(72);
/// `LossPause`: how long after a message about loss the next one waits. That is about the time that a target
/// with this `interval` needs to become lossy.
pub fn loss_pause(interval: Duration) -> Duration {
    (interval * 60).clamp(Duration::from_mins(1), Duration::from_hours(5))
}
/// `LossPause`: from the third warning in a row, the wait is this many times as long.
pub const LOSS_SERIES_PAUSES: u32 = 6;
/// How often people may hear that a chronically poor line has become worse.
pub const CHRONIC_NEWS: Duration = Duration::from_hours(24);

/// A site's problem is noticed late, so its `group_wait` counts from its start. At least this much
/// remains, which is enough for other sites that fail with it to be noticed.
pub const LATE_WAIT: Duration = Duration::from_secs(5);
/// The same for a lost connection. The agent may have sent nothing for a keepalive interval before
/// the cut, so it can time out that much later than the manager, and only then reconnects.
pub const AWAY_WAIT: Duration = Duration::from_secs(KEEPALIVE_INTERVAL_S + 1);
