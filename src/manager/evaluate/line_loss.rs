//! Tells which of a target's lost packets the agent's line or LAN explains.
//!
//! Such loss has the site's own warning. This follows the agent's records of quality, so at a site whose line
//! isn't measured, nothing is explained.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::time::Duration;

use super::packet_loss::{Packets, RETRANSMITTED_US};
use crate::base::units::{Cidr, is_link_local};
use crate::model::line::{LineEvidence, LineQuality, LossPlace};
use crate::model::stats::Ratio;
use crate::model::symptom::Symptom;
use crate::model::{INITIAL_RTO_US, Measurement, Wall};

/// The number of records that are summed, because one has too few packets to show mild loss.
const PERIODS_MAX: usize = 10;
/// How long the records hold without another. An agent writes one at least every five minutes.
const VALID_FOR: Duration = Duration::from_mins(10);
/// The least loss that matters, as a number of packets and in hundredths of a percent.
const LOST_MIN: u64 = 3;
const SHARE_MIN: u64 = 250;

/// Returns whether a `line` that has lost this many of its packets explains the loss of targets.
pub fn is_notable(line: Ratio) -> bool {
    line.0 >= LOST_MIN && line.hundredths() >= Some(SHARE_MIN)
}

/// How an agent reaches a target.
#[derive(Debug, Clone, Copy, Default)]
pub struct Route {
    pub ip: Option<IpAddr>,
    /// See [`Rules::needs_line`](crate::model::Rules::needs_line).
    pub needs_line: Option<bool>,
    pub is_ping: bool,
}

/// What one record says about loss.
#[derive(Debug)]
struct Period {
    line: Ratio,
    gateway: Ratio,
    limits_pings: bool,
}

/// What an agent's line and LAN currently do to packets.
#[derive(Debug, Default)]
pub struct LineLoss {
    lans: Vec<Cidr>,
    periods: VecDeque<Period>,
    valid_until: Wall,
    /// Where packets are lost, if anywhere. Loss in the LAN also hits the targets behind the line.
    place: Option<LossPlace>,
    limits_pings: bool,
    /// The delay that the line adds to every packet, as during a large upload.
    slow_us: Option<u64>,
}

impl LineLoss {
    /// Applies the `evidence` of a record from the time `at`.
    pub fn apply(&mut self, evidence: &LineEvidence, at: Wall) {
        match evidence {
            LineEvidence::Quality(quality) => self.add_period(quality, at),
            LineEvidence::Lans(lans) => self.lans.clone_from(lans),
            LineEvidence::Addresses(_) | LineEvidence::Trace(_) => {}
        }
    }

    fn add_period(&mut self, quality: &LineQuality, at: Wall) {
        if at > self.valid_until {
            self.periods.clear();
        } else if self.periods.len() == PERIODS_MAX {
            self.periods.pop_front();
        }
        // Loss that only one host shows may be that of the very target which it would excuse.
        let lost = if quality.unconfirmed { 0 } else { quality.lost };
        self.periods.push_back(Period {
            line: Ratio(lost, quality.sent),
            gateway: quality.gateway.map_or_default(|gateway| gateway.loss()),
            limits_pings: quality.limits_pings,
        });
        self.valid_until = at.after(VALID_FOR);
        self.slow_us = quality.slow_us;
        self.limits_pings = self.periods.iter().any(|period| period.limits_pings);

        let symptoms = [Symptom::Loss, Symptom::DropOuts].map(|symptom| quality.symptoms[symptom]);
        let mut places = Vec::from_iter(symptoms.iter().flatten().map(|it| it.condition.place));
        places.extend(quality.degraded.map(|_| quality.place));
        if is_notable(self.periods.iter().map(|period| period.line).sum()) {
            places.push(LossPlace::Line);
        }
        // A router may also ignore some pings to itself while it forwards everything.
        let gateway: Ratio = self.periods.iter().map(|period| period.gateway).sum();
        let is_in_lan = places.contains(&LossPlace::Lan) || gateway.hundredths() >= Some(SHARE_MIN);
        self.place = places.first().map(|place| if is_in_lan { LossPlace::Lan } else { *place });
    }

    /// Returns what a probe at the time `at` has measured, in the light of the line. A handshake that is only as
    /// slow as the line has lost nothing.
    pub fn assess(&self, measured: Measurement, at: Wall, route: impl Fn() -> Route) -> Packets {
        let is_troubled = self.place.is_some() || self.limits_pings || self.slow_us.is_some();
        if !is_troubled || at > self.valid_until {
            return measured.into();
        }
        let Route { ip, needs_line, is_ping } = route();
        if ip.is_some_and(|ip| ip.to_canonical().is_loopback()) && needs_line != Some(true) {
            return measured.into();
        }
        let is_local = |ip| is_link_local(ip) || self.lans.iter().any(|lan| lan.contains(ip));
        if !needs_line.unwrap_or(!ip.is_some_and(is_local)) {
            return Packets { measured, is_excused: self.place == Some(LossPlace::Lan) };
        }

        let is_excused =
            self.place.is_some() || self.slow_us.is_some() || (is_ping && self.limits_pings);
        let measured = match (measured, self.slow_us) {
            (Measurement::Connected(us), Some(slow_us)) if us < slow_us + RETRANSMITTED_US => {
                Measurement::Connected(us.min(INITIAL_RTO_US - 1))
            }
            _ => measured,
        };
        Packets { measured, is_excused }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::line::GatewayQuality;

    const PUBLIC: [u8; 4] = [192, 0, 2, 1];
    const LOCAL: [u8; 4] = [192, 168, 1, 9];

    fn after(records: &[LineQuality]) -> LineLoss {
        let mut line = LineLoss::default();
        line.apply(&LineEvidence::Lans(vec!["192.168.1.0/24".parse().unwrap()]), Wall(0));
        for quality in records {
            line.apply(&LineEvidence::Quality(Box::new(*quality)), Wall(0));
        }
        line
    }

    #[test]
    fn loss_excuses_the_targets_behind_it_for_as_long_as_it_is_measured() {
        let clean = LineQuality { sent: 20, ..LineQuality::default() };
        let lossy = LineQuality { lost: 3, ..clean };
        let degraded = LineQuality { degraded: Some(Wall(0)), ..clean };
        let gateway = Some(GatewayQuality { p50_us: 1, lost_per_million: 100_000 });
        let limited = LineQuality { limits_pings: true, ..clean };
        // The letters stand for a public host that is pinged, one that isn't, a device and this host.
        for (records, expected) in [
            (&[][..], ""),
            (&[LineQuality { lost: 2, ..clean }], ""),
            (&[LineQuality { unconfirmed: true, ..lossy }], ""),
            (&[lossy, clean, clean], "pq"),
            (&[lossy, clean, clean, clean, clean, clean, clean], ""),
            (&[degraded], "pq"),
            (&[degraded, clean], ""),
            (&[LineQuality { place: LossPlace::Lan, ..degraded }], "pqd"),
            (&[LineQuality { gateway, ..lossy }], "pqd"),
            (&[LineQuality { gateway, ..clean }], ""),
            (&[LineQuality { slow_us: Some(4_000_000), ..clean }], "pq"),
            (&[limited, clean], "p"),
        ] {
            let line = after(records);
            for (letter, ip) in [('p', PUBLIC), ('q', PUBLIC), ('d', LOCAL), ('h', [127, 0, 0, 1])]
            {
                let route = Route { ip: Some(ip.into()), needs_line: None, is_ping: letter != 'q' };
                let is_excused =
                    |at| line.assess(Measurement::Answered(1), at, || route).is_excused;
                assert_eq!(is_excused(Wall(1)), expected.contains(letter), "{letter} {records:?}");
                assert!(!is_excused(Wall(3_600_000)));
            }
        }
    }

    #[test]
    fn even_total_loss_excuses_nothing_after_ten_clean_records() {
        let clean = LineQuality { sent: 20, ..LineQuality::default() };
        for (count, expected) in [(9, Some(LossPlace::Line)), (10, None)] {
            let mut records = vec![LineQuality { lost: 20, ..clean }];
            records.resize(1 + count, clean);
            assert_eq!(after(&records).place, expected, "{count}");
        }
    }

    #[test]
    fn a_handshake_that_is_as_slow_as_the_line_has_lost_nothing() {
        for (slow_us, ip, us, lost) in [
            (Some(1_600_000), PUBLIC, 1_700_000, 0),
            (Some(1_600_000), PUBLIC, 2_600_000, 1),
            (Some(1_600_000), LOCAL, 1_001_000, 1),
            (None, PUBLIC, 1_020_000, 1),
        ] {
            let line = after(&[LineQuality { slow_us, ..LineQuality::default() }]);
            let route = Route { ip: Some(ip.into()), ..Route::default() };
            let packets = line.assess(Measurement::Connected(us), Wall(0), || route);
            assert_eq!(packets.measured.retransmissions(), lost, "{slow_us:?} {ip:?} {us}");
        }
    }
}
