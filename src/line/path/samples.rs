//! Chooses which of the monitor's observations are samples of the line's
//! [quality](crate::line::quality), and passes them to the meter.

use super::evidence::NetworkEvidence;
use super::observation::{Contact, Observation, Response};
use super::surroundings::{Address, Surroundings};
use crate::line::quality::{FirstPacket, LineMeter};
use crate::model::{Mono, micros};
use crate::probe::hop::{HopPing, HopReply};

/// Measures a probe of another host at `address`, and offers that host for pings if it works.
pub(super) fn add_probe(
    meter: &mut LineMeter,
    probe: &Observation,
    address: Address,
    surroundings: &Surroundings,
    now: Mono,
) {
    if probe.is_success() && surroundings.may_ping(address) {
        meter.offer_host(address.ip, false, now);
    }
    if probe.response == Response::Unanswered {
        meter.record_response(address.ip, false, probe.started);
    }
    if let Some(slow) = probe.slow_ip {
        meter.record_probe(slow.to_canonical(), probe.target, FirstPacket::Lost, probe.started);
    }
    let Some(packet) = probe.first_packet else { return };
    if surroundings.is_outside_lan(address) {
        meter.record_probe(address.ip, probe.target, packet, probe.started);
    } else if probe.response == Response::Answered {
        meter.record_device_probe(packet, probe.started);
    }
}

/// Offers the sender of a message for pings, if it is a manager outside the LAN, or a public agent
/// that stands in for targets.
pub(super) fn add_contact(
    meter: &mut LineMeter,
    contact: Contact,
    address: Address,
    evidence: &NetworkEvidence,
    now: Mono,
) {
    let surroundings = evidence.surroundings();
    let is_suitable = match contact {
        Contact::ManagerMessage => surroundings.may_trace(address),
        Contact::AgentMessage => evidence.peers().counts_agents && surroundings.may_ping(address),
        Contact::ManagerSession | Contact::ManagerDialled(..) => false,
    };
    if is_suitable {
        meter.record_response(address.ip, true, now);
        meter.offer_host(address.ip, contact == Contact::ManagerMessage, now);
    }
}

/// Measures a test connection to a manager, if it was accepted or went unanswered.
pub(super) fn add_connection(meter: &mut LineMeter, ping: &HopPing, reply: HopReply) {
    if let HopReply::Echo(took) = reply {
        meter.record_connection(ping, FirstPacket::of_handshake(micros(took)));
    } else if reply == HopReply::Lost {
        meter.record_connection(ping, FirstPacket::Lost);
    }
}
