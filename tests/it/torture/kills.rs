//! Kills an agent and its manager at random moments while they start, probe, send, store, rotate
//! files and apply configurations. `TCPMON_SEED` sets the timing of the kills.

use std::collections::BTreeSet;

use super::{Dice, setting, some_time, spooled};
use crate::support::{Running, Site, long, own_loopback, until};

/// On a busy machine, the manager may be killed again and again before it has fetched anything. It gets
/// to catch up after this many kills, because a full spool replaces records with summaries and gaps.
const KILLS_PER_CATCH_UP: usize = 25;

#[test]
fn programs_killed_at_any_moment_lose_no_written_records() {
    let kills = long(300, 24);
    let seed = setting("TCPMON_SEED", 0x7c9);
    println!("seed {seed}, {kills} kills");
    let mut dice = Dice::new(seed);
    let site = Site::new(4);
    let own = format!("{}:0", own_loopback());
    let (mut agent, at) = site.agent_of_little_room("alpha", &own);
    let at_text = at.to_string();
    site.fleet(&[("alpha", at)], 40, "250ms");
    let mut manager = Running::start(&mut site.manager(&["serve"]));
    let mut seen = BTreeSet::new();
    for kill in 0..kills {
        if kill > 0 && kill % KILLS_PER_CATCH_UP == 0 {
            await_stored(&site, &seen);
        }
        some_time(&mut dice, 300);
        if kill % 5 == 4 {
            // The next kills come while this new configuration is on its way.
            site.fleet(&[("alpha", at)], 30 + dice.below(20) as usize, "250ms");
        }
        match dice.below(3) {
            0 => {
                manager.kill();
                some_time(&mut dice, 300);
                manager = Running::start(&mut site.manager(&["serve"]));
            }
            1 => {
                agent.kill();
                spooled(&site, "alpha", &mut seen);
                some_time(&mut dice, 100);
                agent = site.agent_of_little_room("alpha", &at_text).0;
            }
            _ => {
                manager.kill();
                agent.kill();
                spooled(&site, "alpha", &mut seen);
                manager = Running::start(&mut site.manager(&["serve"]));
                agent = site.agent_of_little_room("alpha", &at_text).0;
            }
        }
    }
    site.grows("alpha", 100);
    spooled(&site, "alpha", &mut seen);
    site.audited();
    // What the agent recorded since its last beat may still be on its way.
    let stored = await_stored(&site, &seen);
    println!("{} records in a spool, {stored} stored", seen.len());
}

/// Waits until the manager has stored all of `records`, and returns how many it has in total.
fn await_stored(site: &Site, records: &BTreeSet<String>) -> usize {
    until("every record of the spools to be stored", || {
        let stored = site.stored().remove("alpha").unwrap_or_default();
        let stored: BTreeSet<String> = stored.into_iter().collect();
        records.is_subset(&stored).then_some(stored.len())
    })
}
