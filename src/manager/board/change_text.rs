//! A change in one line, for the log, the live view and messages: `db down from attic (1 of 2): refused`.

use std::borrow::Borrow;
use std::time::Duration;

use super::Board;
use super::announce::What;
use super::live_row::{LiveRow, latest};
use super::sight::NOT_DELIVERING;
use crate::base::text::{listed, with_cause};
use crate::base::units::{duration_text, latency_text, micros, timestamp};
use crate::manager::evaluate::certificate::about;
use crate::manager::evaluate::layout::{AgentNo, TargetNo};
use crate::model::alert::{Change, Condition};
use crate::model::stats::Share;
use crate::model::{Rules, Wall};

/// Most agents named in one text.
pub const NAMED_MAX: usize = 4;
/// Maximum number of unchecked targets that are named in one text.
const LOST_MAX: usize = 20;

impl Board {
    pub(super) fn text(&self, change: &Change, now: Wall) -> String {
        let (name, was, is) = (change.subject.name(), change.was, change.is);
        match self.find(&change.subject).filter(|_| is.condition != Condition::Gone) {
            None if is.condition == Condition::Alive => format!("manager {name} is alive"),
            None if is.condition == Condition::Fine => format!("alert {name} works again"),
            None if is.condition == Condition::Trouble => {
                let why = self.receivers.get(name).map_or("", |(_, why)| why);
                with_cause(&format!("alert {name} reaches nobody"), why)
            }
            None => format!("{name} was removed from the fleet"),
            Some(_) if change.is_past() => {
                let [from, until] =
                    [was.since, is.since].map(|at| timestamp(at)[..19].replace('T', " "));
                // The day is not repeated.
                let until = until.strip_prefix(&from[..11]).unwrap_or(&until);
                let mut long = latency_text(micros(change.lasted().unwrap_or_default()));
                if change.uncounted_ms > 0 {
                    long += ", not counting gaps";
                }
                format!("{name} was down from {from} to {until} UTC ({long})")
            }
            Some(What::Agent(agent)) => self.describe_agent(agent, change),
            Some(What::Certificate(target)) => {
                let about = self.certificate(target).map(|certificate| about(certificate, now));
                format!("certificate of {name} {}", about.unwrap_or_default())
            }
            Some(What::Places(target)) if is.condition == Condition::Partly => {
                format!("{name} up, but {}", self.apart(target))
            }
            Some(What::Target(target) | What::Places(target)) => {
                self.describe_target(target, change)
            }
        }
    }

    fn describe_target(&self, target: TargetNo, change: &Change) -> String {
        let is = change.is;
        let agree = self.agreeing(target, is.condition);
        let names: Vec<&str> = agree.iter().map(|row| row.agent.as_str()).collect();
        let (count, all) = (names.len(), self.plan.rows_of(target).len());
        let part = if count < all { format!(" ({count} of {all})") } else { String::new() };
        let from = seen_from(&names, all) + &part;
        let seen = |what: &str| format!("{} {what} {from}", self.configured(target).name);
        let after = after(change);
        match is.condition {
            Condition::Down => {
                let cause = latest(&agree).map_or("", |last| &last.text);
                with_cause(&seen("down"), cause)
            }
            Condition::Flapping => seen("flapping") + ": its outages are not reported one by one",
            Condition::Slow => {
                let loss = agree.iter().map(|row| row.current().loss().share()).sum();
                let last = latest(&agree).map(|last| latency_text(last.us));
                let limits = slowness(&self.plan.targets[target].rules.now, loss, duration_text);
                let how: Vec<String> = last.into_iter().chain(limits).collect();
                with_cause(&seen("slow"), &how.join(", ")) + &after
            }
            _ => seen("up") + &after,
        }
    }

    fn describe_agent(&self, agent: AgentNo, change: &Change) -> String {
        let Change { was, is, .. } = change;
        let link = self.agents[agent].link.as_ref();
        let after = after(change);
        let what = match (is.condition, was.condition) {
            (Condition::Away, _) if link.is_some_and(|link| link.connected) => {
                match self.lost_targets_of(agent).as_slice() {
                    [] => NOT_DELIVERING.to_string(),
                    lost => format!("{NOT_DELIVERING}: cannot check {}", listed(lost, LOST_MAX)),
                }
            }
            (Condition::Away, _) => with_cause("away", link.map_or("", |link| &link.text)),
            (Condition::UplinkDown, _) => self.describe_uplink_down(agent),
            (Condition::Trouble, _) => {
                link.and_then(|link| link.troubles().next()).unwrap_or_default()
            }
            (_, Condition::UplinkDown) => {
                let what = if self.plan.anchors[agent].is_empty() { "network" } else { "uplink" };
                format!("has its {what} again{after}")
            }
            (_, Condition::Trouble) => format!("works again{after}"),
            _ => format!("connected{after}"),
        };
        format!("agent {} {what}", self.agents[agent].name)
    }

    fn describe_uplink_down(&self, agent: AgentNo) -> String {
        let name = |row: &LiveRow| row.target.name.to_string();
        let anchors = self.plan.anchors[agent].iter().map(|row| name(&self.rows[*row]));
        let anchors: Vec<String> = anchors.collect();
        if !anchors.is_empty() {
            return format!("lost its uplink: {} down", anchors.join(", "));
        }
        let own = self.rows.iter().filter(|row| row.agent == self.agents[agent].name);
        let silent: Vec<String> = own.filter(|row| !row.answers()).map(name).collect();
        format!("lost its network: no answer from {}", listed(&silent, NAMED_MAX))
    }
}

/// What makes a target slow, by its rules: `over 300ms`, `packets lost in 12% of connections`.
pub fn slowness(rules: &Rules, loss: Share, length: impl Fn(Duration) -> String) -> Vec<String> {
    let over = rules.slow.map(|limit| format!("over {}", length(limit)));
    let part = rules.loss.and_then(|_| loss.brief());
    let lost = part.map(|part| format!("packets lost in {part} of connections"));
    over.into_iter().chain(lost).collect()
}

/// How long something was not well: ` after 30s`, ` after 30s slow`; `, after 30s down` behind a cause.
fn after(change: &Change) -> String {
    let Change { was, is, .. } = change;
    let lasted = latency_text(micros(change.counted()));
    match (was.condition, is.condition) {
        (Condition::Fine | Condition::Gone, _) => String::new(),
        _ if is.since < was.since => ", and has been all along".to_string(),
        (was, Condition::Slow) => format!(", after {lasted} {was}"),
        (was @ (Condition::Slow | Condition::Flapping), _) => format!(" after {lasted} {was}"),
        _ => format!(" after {lasted}"),
    }
}

/// `from attic, cellar`, `from all 3 agents`.
pub fn seen_from(agents: &[impl Borrow<str>], all: usize) -> String {
    match agents.len() {
        count if count == all && all > 1 => format!("from all {all} agents"),
        _ => format!("from {}", listed(agents, NAMED_MAX)),
    }
}
