//! The `path` thread, which sends the agent's own pings and runs the timers of
//! [`crate::line::path`].

use std::sync::{Arc, Once};

use super::{Prober, SLEEP_MAX, lock};
use crate::base::units::{Host, HostPort};
use crate::model::FailureKind;
use crate::model::line::HOPS_MAX;
use crate::net::ping::{self, EchoOutcome, EchoRequest, PingError};
use crate::net::{dial, listen};
use crate::probe::hop::{HopPing, HopReply};
use crate::sys::threads::{self, STACK_BYTES};
use crate::sys::{clock, log};

impl Prober {
    /// The `path` thread's main loop. Runs the network monitor's timers, and sends each router ping
    /// that is due from a thread of its own.
    pub(super) fn watch_path(self: &Arc<Prober>) {
        loop {
            let generation = self.path_wake.generation();
            for ping in self.advance_path() {
                let prober = Arc::clone(self);
                let work = move || {
                    let reply =
                        ping.port().map_or_else(|| send(&ping), |port| prober.connect(&ping, port));
                    prober.handle_ping(&ping, reply);
                };
                if threads::start("ping", STACK_BYTES, work).is_err() {
                    self.handle_ping(&ping, HopReply::NotSent);
                }
            }

            let mut pool = lock(&self.pool);
            let wakes_at = pool.path.next_at().unwrap_or(self.path_clock.now().after(SLEEP_MAX));
            pool.path_wakes_at = wakes_at;
            drop(pool);
            self.path_wake.wait(generation, self.path_clock.process_time(wakes_at));
        }
    }

    /// Runs the network monitor's timers, and returns the router pings that are due. The outcome of
    /// each must be passed to [`Prober::handle_ping`].
    pub fn advance_path(&self) -> Vec<HopPing> {
        let mut pool = lock(&self.pool);
        let now = clock::mono();
        pool.refresh_own_addresses(now);
        pool.path.advance(self.path_clock.path_time(now));
        let pings = pool.path.take_pings(self.path_clock.path_time(now));
        self.record_lans(&mut pool, now);
        self.carry_out_actions(&mut pool, now);
        self.save_pending(pool);
        self.save_checkpoint();
        pings
    }

    /// Opens a test connection to a manager, and closes it at once. A manager doesn't log a connection
    /// on which nothing was sent.
    fn connect(&self, ping: &HopPing, port: u16) -> HopReply {
        let address = HostPort { host: Host::Ip(ping.destination), port };
        let dialled = dial::dial_once(&self.resolver, &address, clock::mono().after(ping.timeout));
        match dialled.outcome.map_err(|failure| failure.why) {
            Ok(_) => HopReply::Echo(dialled.connect.unwrap_or_default()),
            Err(FailureKind::Refused) => HopReply::Refused,
            Err(FailureKind::Timeout | FailureKind::Unreachable) => HopReply::Lost,
            Err(_) => HopReply::NotSent,
        }
    }

    pub fn handle_ping(&self, ping: &HopPing, reply: HopReply) {
        self.update_path(|path, now| path.record_ping(ping, reply, now));
        // Wake the network monitoring thread, because the route to the internet may have changed.
        self.path_wake.notify();
    }
}

/// Runs the system's `ping` or `traceroute` and waits for the outcome. A ping whose reply this host
/// has no way to see is [`HopReply::Unusable`], never lost.
fn send(ping: &HopPing) -> HopReply {
    let request =
        EchoRequest { addr: ping.destination, timeout: ping.timeout, ttl: Some(ping.ttl) };
    let is_for_router = u64::from(ping.ttl) <= HOPS_MAX;
    match if is_for_router { ping::find_router(request) } else { ping::echo(request) } {
        Ok(EchoOutcome::TimeExceeded(router)) => HopReply::TimeExceeded(router),
        // Treat "unreachable" as a router's reply only if it came from another host. This host
        // generates the error itself if the gateway doesn't answer ARP requests.
        Ok(EchoOutcome::Unreachable { router: Some(router), .. })
            if !listen::is_local_address(router) =>
        {
            HopReply::Unreachable(router)
        }
        Ok(EchoOutcome::Unreachable { .. } | EchoOutcome::Lost) => HopReply::Lost,
        Ok(EchoOutcome::Reply(round_trip)) => HopReply::Echo(round_trip),
        Err(PingError::Exhausted(_)) => HopReply::NotSent,
        Err(PingError::Unusable(text)) => {
            static LOGGED: Once = Once::new();
            if ping.starts_trace() {
                LOGGED.call_once(|| log::line(format_args!("cannot trace paths: {text}")));
            }
            HopReply::Unusable
        }
    }
}
