//! Tests what receivers hear of a job whose failure is soon followed by a success.

use super::world::Chain;
use crate::model::{Failure, FailureKind};

const REASON: &str = "the job reported exit code 2";

/// Returns a chain with a daily job, which has further `keys`, and a server that it may depend on.
fn chain_with_job(keys: &str) -> Chain {
    let mut chain = Chain::new(&format!(
        r#"{{"name": "backup", "heartbeat": "1d"{keys}}},
        {{"name": "nas", "address": "203.0.113.10:80", "interval": "5m", "agents": ["north"]}}"#
    ));
    chain.failure = Some(Failure { why: FailureKind::Mismatch, text: REASON.into() });
    chain
}

fn fail_for(chain: &mut Chain, seconds: u64) {
    chain.failing.insert(("local", "backup"));
    chain.run(seconds);
    chain.failing.clear();
}

fn texts(chain: &Chain, receiver: &str) -> Vec<String> {
    let events = chain.told(receiver).into_iter().flat_map(|message| message.events);
    events.map(|event| event.text).collect()
}

#[test]
fn a_reported_failure_is_announced_once_however_soon_a_success_follows() {
    for keys in ["", r#", "outage_after": "3m""#, r#", "depends_on": ["nas"]"#] {
        for (seconds, restarts) in [(10, false), (20, false), (20, true)] {
            let mut chain = chain_with_job(keys);
            chain.run(20);
            fail_for(&mut chain, seconds);
            if restarts {
                chain.restart_manager();
            }
            chain.run(200);
            let told = texts(&chain, "ops");
            assert_eq!(told.len(), 1, "{keys} {seconds} {restarts}: {told:?}");
            assert!(told[0].starts_with("backup was down") && told[0].contains(REASON), "{told:?}");
        }
    }
}

#[test]
fn a_reported_failure_outlasts_its_records() {
    let mut chain = chain_with_job("");
    fail_for(&mut chain, 10);
    chain.run(10);
    chain.forget_records();
    chain.restart_manager();
    chain.run(100);
    assert_eq!(texts(&chain, "ops").len(), 1);
}

#[test]
fn a_slightly_late_or_muted_job_causes_no_message() {
    let mut late = chain_with_job("");
    late.failure = None;
    let mut silenced = chain_with_job("");
    silenced.silenced.push("backup".parse().unwrap());
    for mut chain in [late, silenced, chain_with_job(r#", "alerts": false"#)] {
        fail_for(&mut chain, 20);
        chain.run(20);
        chain.silenced.clear();
        chain.run(100);
        assert_eq!(texts(&chain, "ops"), [""; 0]);
    }
}

#[test]
fn a_job_that_fails_at_every_run_ends_in_one_warning() {
    for period in [60, 360] {
        let mut chain = chain_with_job("");
        for _ in 0..8 {
            fail_for(&mut chain, 10);
            chain.run(period - 10);
        }
        let told = texts(&chain, "ops");
        assert_eq!(told.len(), 4, "{period}: {told:?}");
        assert!(told[3].contains("further short outages are not reported"), "{told:?}");
    }
}
