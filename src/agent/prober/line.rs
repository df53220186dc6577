//! Connects the prober to the evidence that [`crate::line::path`] gathers about the line: records
//! it, and reports it to managers.

use std::time::Duration;

use super::{PoolState, Prober, lock};
use crate::base::units::Cidr;
use crate::line::path::{Subject, TracedPath};
use crate::line::quality::{FirstPacket, Quality};
use crate::model::line::{
    HostPosition, LineEvidence, LineQuality, LineSettings, LineStatus, Trace,
};
use crate::model::{Measurement, Mono, Sample, Target, micros};
use crate::net::listen;
use crate::net::position::HostNetwork;

/// How often to look up this host's own addresses, which DHCP may change.
const OWN_ADDRESSES_INTERVAL: Duration = Duration::from_mins(1);
/// How often unchanged LANs are recorded again. A report looks back one hour before its period.
const LANS_REPEAT_INTERVAL: Duration = Duration::from_mins(30);

impl PoolState {
    /// Looks up this host's own addresses and position, unless that was done recently.
    pub(super) fn refresh_own_addresses(&mut self, now: Mono) {
        if now < self.own_addresses_due {
            return;
        }
        self.own_addresses_due = now.after(OWN_ADDRESSES_INTERVAL);
        let addresses = listen::own_addresses();
        match HostNetwork::read() {
            // A cut may remove the default route, but the host is still where it was.
            Some(host) if !host.has_uplink() && !self.position.lans.is_empty() => {}
            Some(host) => {
                let position = host.position();
                if position != self.position {
                    self.lans_due = Some(now);
                    self.position = position;
                }
            }
            None if addresses.is_empty() => {}
            None => {
                let lans = addresses.iter().copied().map(Cidr::typical_subnet).collect();
                self.position = HostPosition { lans, ..HostPosition::default() };
                self.lans_due = None;
            }
        }
        self.path.set_position(&addresses, self.position.clone());
    }
}

impl Prober {
    pub fn configure_line(&self, settings: LineSettings) {
        self.update_path(|path, now| path.configure_line(settings, now));
    }

    pub fn line_status(&self) -> LineStatus {
        let pool = lock(&self.pool);
        let summary = pool.path.summary();
        LineStatus {
            quality: pool.path.quality(self.path_clock.now()).map(|it| self.line_quality(it)),
            addresses: summary.addresses,
            threshold: summary.settings.threshold,
            cannot_trace: summary.cannot_trace,
            dead_family: summary.dead_family,
            symptoms: Some(summary.settings.symptoms),
            resolves_nothing: self.resolver.resolves_nothing(),
        }
    }

    /// Records this host's LANs if that is due. An agent that only talks to its own host has no
    /// addresses, and no line to describe.
    pub(super) fn record_lans(&self, pool: &mut PoolState, now: Mono) {
        let has_line = pool.path.summary().addresses.lan.is_some();
        if has_line && pool.lans_due.is_some_and(|due| due <= now) {
            pool.lans_due = Some(now.after(LANS_REPEAT_INTERVAL));
            self.recorder.record_line(LineEvidence::Lans(pool.position.lans.clone()));
        }
    }

    /// Writes one record for each failure that `path` explains.
    pub(super) fn record_trace(&self, pool: &PoolState, path: TracedPath) {
        let TracedPath { subjects, destination, hops } = path;
        for subject in subjects {
            let target = match subject {
                Subject::Line => None,
                Subject::Target(index) => match pool.schedule.targets().nth(index).flatten() {
                    Some(target) => Some(target.name.clone()),
                    None => continue,
                },
            };
            let trace = Trace { target, destination, hops: hops.clone() };
            self.recorder.record_line(LineEvidence::Trace(trace));
        }
    }

    /// Records a finished period. This is never inlined, to keep the probes' stacks small.
    #[inline(never)]
    pub(super) fn record_quality(&self, quality: &Quality) {
        let lookup_us = self.resolver.take_lookup_time().map(micros);
        let quality = LineQuality { lookup_us, ..self.line_quality(*quality) };
        self.recorder.record_line(LineEvidence::Quality(Box::new(quality)));
    }

    fn line_quality(&self, quality: Quality) -> LineQuality {
        let degraded = quality.degraded.map(|since| self.path_clock.wall(since));
        LineQuality { degraded, ..quality.figures }
    }
}

/// Returns what happened to the first packet that a probe sent to the address in its result, if the
/// result shows that.
pub(super) fn first_packet(target: &Target, sample: &Sample) -> Option<FirstPacket> {
    let measurement = sample.measurement()?;
    // A name may have several addresses, so only with a literal one is a second attempt a retry.
    let has_retried = sample.tries > 1 && target.address.literal().is_some();
    Some(match measurement {
        _ if has_retried => FirstPacket::Lost,
        Measurement::Unanswered(_) | Measurement::Answered(1..) => FirstPacket::Lost,
        Measurement::Connected(us) => FirstPacket::of_handshake(us),
        // A name server, unlike a pinged host, may have to ask others before it replies.
        Measurement::Answered(_) => {
            FirstPacket::Answered(sample.phases.first_byte.filter(|_| !target.kind.has_port()))
        }
    })
}
