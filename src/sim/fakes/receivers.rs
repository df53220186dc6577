//! Runs alert receivers step by step, without threads.

use std::path::PathBuf;

use super::*;
use crate::base::error::Error;
use crate::manager::board::Board;
use crate::manager::shared::ManagerOptions;
use crate::model::alert::{
    AlertEvent, Change, DeliveryMethod, EventKind, Notification, PayloadFormat,
};
use crate::net::http::Retry;
use crate::sys::files;
use crate::sys::files::simulated as disk;

impl Receivers {
    /// Runs the work of the receiver threads until one blocks on a slow disk. Returns their next
    /// wake-up time.
    pub fn turn_all(
        &self,
        manager: &Shared,
        send: &mut dyn FnMut(&Notification) -> std::result::Result<(), String>,
    ) -> Mono {
        let turns = self.running().into_values().map(|running| {
            loop {
                let until = running.turn(manager, |_, attempt| {
                    send(&attempt.message).map_err(Error::from)?;
                    Ok(Receipt::default())
                });
                if let Some(until) = until.or(disk::is_awaited().then(clock::mono)) {
                    return until;
                }
            }
        });
        turns.min().unwrap_or(clock::mono().after(IDLE_WAIT_MAX))
    }
}

fn rule(name: &str, url: &str) -> AlertRule {
    AlertRule {
        is_on_given: true,
        infers_format: false,
        comment: None,
        name: name.parse().unwrap(),
        on: EventKind::ALL.to_vec(),
        targets: vec!["*".parse().unwrap()],
        method: DeliveryMethod::Webhook { url: url.parse().unwrap(), body: PayloadFormat::Json },
        headers: Vec::new(),
        proxy: None,
        timeout: Duration::from_secs(30),
        repeat: None,
        group_wait: Duration::ZERO,
        quiet: None,
    }
}

fn manager() -> Arc<Shared> {
    let data = PathBuf::from("/m");
    files::ensure_dir(&data.join("alerts")).unwrap();
    Arc::new(Shared::load(ManagerOptions::of_test(&data)).unwrap())
}

/// Otherwise a restart could forget an outage and reuse its number.
#[test]
fn the_board_is_saved_before_what_a_receiver_was_notified_of() {
    let (_time, _disk) = (clock::simulated::start(1), disk::start());
    let manager = manager();
    let running =
        Running::load(&manager, rule("ops", "http://127.0.0.1:9/"), Selection::default()).unwrap();
    manager.notice("something new".to_string());
    lock(&running.receiver).follow_clock_step(ClockStep { since: Wall(0), by_ms: 0 });
    // The first turn writes the receiver's file. The manager may be killed after it.
    running.turn(&manager, |_, _| Ok(Receipt::default()));
    assert!(files::exists(running.file.path()));
    assert!(files::exists(&manager.data().join("events.json")));
}

/// The next outage will be number 1, which the receiver would otherwise skip.
#[test]
fn a_receiver_is_not_ahead_of_a_lost_list_of_outages() {
    let (_time, _disk) = (clock::simulated::start(1), disk::start());
    let manager = manager();
    let saved = ReceiverState { ended_notified: Some(7), ..ReceiverState::default() };
    StateFile::new(manager.data().join("alerts/ops.json"), "state").save(&saved).unwrap();
    let running =
        Running::load(&manager, rule("ops", "http://127.0.0.1:9/"), Selection::default()).unwrap();
    assert_eq!(lock(&running.receiver).state.ended_notified, Some(0));
}

/// This also holds across restarts. A failure at a new URL is reported again.
#[test]
fn others_hear_once_that_a_receiver_refuses_everything() {
    let (_time, _disk) = (clock::simulated::start(1), disk::start());
    let (manager, mut board, mut notified) = (manager(), Board::default(), Vec::new());
    let web = "web".parse().unwrap();
    let change = Change::outage(web, Wall(1), Wall(2));
    let event = AlertEvent::new(change, String::new());
    let (id, at, name) = ("1".to_string(), manager.now(), manager.options.name.clone());
    let alert = "chat".parse().unwrap();
    let waits = Notification {
        id,
        at,
        alert,
        manager: name.clone(),
        test: false,
        events: vec![event],
        listed_max: None,
        saved_subject: None,
    };
    let kept = ReceiverState { in_flight: Some(waits), ..ReceiverState::default() };
    StateFile::new(manager.data().join("alerts/chat.json"), "state").save(&kept).unwrap();
    let refused = [
        "alert chat reaches nobody: gone: all messages are rejected; retrying hourly, and on `alert test`; since 00:00 UTC",
    ];
    for (url, expected) in [
        ("http://127.0.0.1:9/gone", &refused[..]),
        // The manager starts again.
        ("http://127.0.0.1:9/gone", &[]),
        ("http://127.0.0.1:9/", &["alert chat works again"]),
    ] {
        let receivers = Receivers::default();
        let alerts = vec![rule("chat", url), rule("ops", "http://127.0.0.1:9/")];
        receivers.set_rules(&manager, &Fleet { alerts, ..Fleet::default() }).unwrap();
        for _ in 0..5 {
            board.receivers = receivers.facts();
            receivers.observe(&name, &BoardView { board: &board, now: manager.now() });
            for running in receivers.running().into_values() {
                let mut send = |rule: &AlertRule, Attempt { message, .. }: &Attempt| {
                    let DeliveryMethod::Webhook { url, .. } = &rule.method else { unreachable!() };
                    if url.source().ends_with("gone") {
                        return Err(DeliveryError {
                            error: Error::new("gone"),
                            retry: Retry::Hourly,
                        });
                    }
                    let is_other = rule.name.as_str() == "ops";
                    notified
                        .extend(message.events.iter().filter(|_| is_other).map(|e| e.text.clone()));
                    Ok(Receipt::default())
                };
                while running.turn(&manager, &mut send).is_none() {}
            }
        }
        assert_eq!(std::mem::take(&mut notified), expected, "{url}");
    }
}
