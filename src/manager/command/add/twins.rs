//! Decides whether a target without a group is the device that a row lists in a group.
//!
//! A group column has no effect until its group exists, so an earlier import may have added the row
//! without its group. But a shop's router may also just have the name and the private address of
//! the one at head office.

use std::collections::HashMap;

use crate::fleet::{Fleet, Service};

/// Forgets those of the `twins`, which are positions in the fleet, that are other devices than their
/// `rows`. The target's own agents decide. If it names none, it comes from an earlier import if most
/// rows of the group have twins.
///
/// Earlier releases left out the rows from `first_ping` on, so these don't count for the others.
pub(super) fn rule_out_other_sites(
    fleet: &Fleet,
    rows: &[Service],
    first_ping: usize,
    twins: &mut [Option<usize>],
) {
    let mut majorities: HashMap<_, isize> = HashMap::new();
    for range in [0..first_ping, first_ping..rows.len()] {
        for at in range.clone().filter(|at| rows[*at].endpoint.is_ok()) {
            *majorities.entry(&rows[at].group).or_default() +=
                if twins[at].is_some() { 1 } else { -1 };
        }
        for at in range {
            let (Some(group), Some(twin)) = (&rows[at].group, twins[at]) else { continue };
            let site = fleet.site_group(group);
            let is_same = match (&fleet.targets[twin].agents, site) {
                (Some(agents), Some(site)) => agents.iter().any(|it| site.agents.contains(it)),
                _ => majorities[&rows[at].group] > 0,
            };
            if !is_same && rows[at].host().is_some_and(|host| host.is_local()) {
                twins[at] = None;
            }
        }
    }
}
