//! The current state and quality of a site's line.

use std::net::IpAddr;

use super::LineRecords;
use crate::base::keyword::words;
use crate::base::units::{Cidr, Family};
use crate::manager::evaluate::site::quality::QualitySummary;
use crate::manager::evaluate::site::symptoms::DegradedPeriod;
use crate::model::Wall;
use crate::model::line::{LineAddresses, LineStatus, LossPlace};
use crate::model::maintenance::Span;
use crate::model::stats::Ratio;
use crate::model::symptom::{BySymptom, Extent, Grade, LineCondition, Symptom, SymptomSettings};

/// People notice a loss of this many hundredths of a percent, if it is that of several packets.
const NOTICEABLE_LOSS: u64 = 250;
const NOTICEABLE_LOST_MIN: u64 = 3;

words! {
    /// The state of a site's line.
    pub enum LineState {
        Up = "up",
        Degraded = "degraded",
        Down = "down",
        /// The agent is disconnected, its LAN is down, or no public host responds to it.
        Unknown = "unknown",
    }
}

/// A site's line as it is now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CurrentLine {
    pub state: LineState,
    /// When the line went down or degraded. It is `None` in the other states.
    pub since: Option<Wall>,
    /// Since when a degraded line has been good, while it only waits for its all-clear.
    pub good_since: Option<Wall>,
    /// The present figures, which every display and message uses. They are empty unless the line works.
    pub quality: QualitySummary,
    /// The same for the path to a manager at a private address, if nothing else can be measured.
    pub manager_path: QualitySummary,
    /// What is wrong, while the line is degraded.
    pub symptoms: BySymptom<DegradedPeriod>,
    /// The latency that the agent has learned to expect, in microseconds.
    pub usual_us: Option<u64>,
    /// The latest latency, if it is high. It takes minutes longer than loss to become a symptom.
    high_latency: Option<Extent>,
    /// The lost and the sent packets of the last few minutes, whether or not they are a symptom.
    recent_packets: Ratio,
    /// The IP family that has failed while the other works.
    pub dead_family: Option<Family>,
    /// The last known addresses, even if the agent is disconnected.
    pub provider: Option<IpAddr>,
    pub public_address: Option<IpAddr>,
    /// Whether the site is on its backup line, or `None` if that is unknown.
    pub is_backup: Option<bool>,
    /// Whether the line is unknown because the agent has no public address to measure.
    pub needs_public_target: bool,
    /// Whether it is unknown because no far end responds, although nothing proves an outage.
    pub is_unanswered: bool,
    /// Whether the agent's `ping` can't trace paths.
    pub cannot_trace: bool,
    /// Whether the agent is disconnected because the manager's own network is down.
    pub is_manager_offline: bool,
}

/// What the connection to an agent shows about its line.
#[derive(Debug, Clone, Copy, Default)]
pub struct LineLink {
    pub is_connected: bool,
    /// When the agent lost its network, while that lasts.
    pub offline_since: Option<Wall>,
    pub is_lan_down: bool,
    /// The agent's latest keepalive, with times on the manager's clock.
    pub status: Option<LineStatus>,
    /// The public address from which the agent last connected.
    pub origin: Option<IpAddr>,
    /// Whether the manager's own site [explains](crate::manager::evaluate::site::OwnSite::explains) the disconnection.
    pub is_manager_offline: bool,
}

/// The current state of an agent's anchors, the targets that are configured to test its line.
#[derive(Debug, Clone, Copy)]
pub struct Anchors {
    pub is_any_responding: bool,
    /// Since when all of them have been down, if they are.
    pub down_since: Option<Wall>,
}

/// What an agent has reported about its own network.
#[derive(Debug, Clone, Copy)]
pub enum Connectivity {
    Online,
    OfflineSince(Wall),
}

impl Connectivity {
    /// Decodes a keepalive's `offline`, in which zero means that the network is up.
    pub fn from_wire(offline: Wall) -> Connectivity {
        if offline == Wall(0) { Connectivity::Online } else { Connectivity::OfflineSince(offline) }
    }
}

/// Returns when a site lost its network, or `None` if it has it. `previous` is the last verdict,
/// and an outage lasts until there is evidence of its end.
///
/// An agent's anchors decide if it has any, and otherwise what it has `reported`.
pub fn offline_since(
    previous: Option<Wall>,
    anchors: Option<Anchors>,
    reported: Option<Connectivity>,
) -> Option<Wall> {
    match (anchors, reported) {
        (Some(anchors), _) if anchors.is_any_responding => None,
        (Some(anchors), _) => previous.or(anchors.down_since),
        (None, Some(Connectivity::Online)) => None,
        (None, Some(Connectivity::OfflineSince(at))) => previous.or(Some(at)),
        (None, None) => previous,
    }
}

impl CurrentLine {
    /// Gives the verdict on a line, from the agent's records and its connection.
    pub fn new(
        records: &LineRecords,
        link: LineLink,
        main_line: &[Cidr],
        now: Wall,
    ) -> CurrentLine {
        let status = link.status.filter(|_| link.is_connected);
        let unfinished = status.and_then(|status| status.quality);
        // The path to a private address need not cross the line.
        let is_private = unfinished.is_some_and(|quality| quality.private);
        let is_unanswered = unfinished.is_some_and(|quality| quality.unanswered_ms.is_some());
        let is_measured = records.unmeasured_since(now).is_none();
        let ongoing = records.degraded.ongoing().filter(|_| is_measured);
        let (heavy, others): (Vec<&DegradedPeriod>, Vec<_>) =
            ongoing.partition(|period| period.is_heavy_loss());
        let lossy_since = heavy
            .last()
            .map(|period| period.from)
            .or(unfinished.and_then(|quality| quality.degraded));
        let oldest_symptom = others.iter().map(|period| period.from).chain(lossy_since).min();
        let degraded_since = oldest_symptom.map(|from| records.poor_since(from, now));
        let (state, since) = match link.offline_since {
            _ if !link.is_connected || link.is_lan_down => (LineState::Unknown, None),
            Some(since) => (LineState::Down, Some(since)),
            None if unfinished.is_none() => (LineState::Unknown, None),
            None if degraded_since.is_some() => (LineState::Degraded, degraded_since),
            None if is_private || is_unanswered => (LineState::Unknown, None),
            None => (LineState::Up, None),
        };

        let recorded = records.addresses.last().map(|(_, addresses)| *addresses);
        let addresses = link.status.map(|status| status.addresses).or(recorded);
        let addresses =
            addresses.unwrap_or(LineAddresses { public: link.origin, ..LineAddresses::default() });
        let measured = unfinished.map(|unfinished| records.current_quality(unfinished, now));
        let is_unanswered = is_unanswered && state == LineState::Unknown && !link.is_lan_down;
        let is_working = !is_unanswered && !link.is_lan_down && state != LineState::Down;
        let measured = measured.filter(|_| is_working).unwrap_or_default();
        let is_line = !is_private || state == LineState::Degraded;
        let degraded = unfinished.filter(|quality| quality.degraded.is_some());
        let recorded_place = heavy.last().map_or_default(|period| period.condition.place);

        let mut symptoms = BySymptom::default();
        for period in &others {
            symptoms[period.condition.symptom] = Some(**period);
        }
        if let Some(from) = lossy_since {
            let place = degraded.map_or(recorded_place, |quality| quality.place);
            let loss = measured.loss();
            let span = Span::starting_at(from);
            symptoms[Symptom::Loss] = Some(DegradedPeriod::of_heavy_loss(span, place, loss, now));
        }
        CurrentLine {
            state,
            since,
            good_since: records
                .good_since(&symptoms, &measured, now)
                .filter(|_| state == LineState::Degraded),
            quality: if is_line { measured } else { QualitySummary::default() },
            manager_path: if is_line { QualitySummary::default() } else { measured },
            symptoms: if state == LineState::Degraded { symptoms } else { BySymptom::default() },
            usual_us: records.recent.back().and_then(|(_, quality)| quality.usual_us),
            high_latency: records.high_latency(),
            recent_packets: records.recent_packets(unfinished, now),
            dead_family: status.and_then(|status| status.dead_family),
            provider: addresses.provider,
            public_address: addresses.public,
            is_backup: addresses.is_backup(main_line),
            needs_public_target: status.is_some()
                && (unfinished.is_none() || is_private)
                && link.offline_since.is_none(),
            is_unanswered,
            cannot_trace: status.is_some_and(|status| status.cannot_trace),
            is_manager_offline: link.is_manager_offline,
        }
    }

    /// Returns the condition that matters most, while the line is degraded.
    pub fn condition(&self) -> Option<LineCondition> {
        self.symptoms
            .values()
            .map(|period| period.condition)
            .min_by_key(|condition| condition.grade)
    }

    /// Returns the place of that condition, or else the line.
    pub fn place(&self) -> LossPlace {
        self.condition().map_or_default(|condition| condition.place)
    }

    /// Returns the present figure for a `symptom` that the line has, which may already be normal again.
    /// Drop-outs have only their number since they began.
    fn present_extent(&self, symptom: Symptom) -> Option<Extent> {
        let period = self.symptoms[symptom];
        match symptom {
            Symptom::Loss => period.map(|_| Extent::Loss(self.quality.loss())),
            Symptom::DropOuts => period.map(|period| period.extent()),
            Symptom::Latency => {
                let is_unproven = self.high_latency.is_some() && self.state == LineState::Degraded;
                let latency = self.quality.latency().filter(|_| period.is_some() || is_unproven);
                latency.map(|latency| Extent::Latency { us: latency.p50_us })
            }
        }
    }

    /// Returns the figures with which a message explains since when the line has been poor. They are the
    /// present ones, but a symptom that is pausing at the moment has that of its whole period.
    pub fn extents(&self) -> impl Iterator<Item = Extent> {
        Symptom::ALL.into_iter().filter_map(|symptom| {
            let whole = self.symptoms[symptom].map(|period| period.extent());
            let present = self.present_extent(symptom);
            let is_pausing = present.map(|it| it.severity() * 2) < whole.map(Extent::severity);
            let extent = if is_pausing { whole } else { present };
            extent.filter(|extent| !matches!(extent, Extent::Loss(Ratio(0, _))))
        })
    }

    /// Describes the present figure for each symptom, as in `4% packet loss and 310ms latency`.
    pub fn describe_symptoms(&self) -> Option<String> {
        let extents = Symptom::ALL.into_iter().filter_map(|it| self.present_extent(it));
        let texts: Vec<_> = extents.filter_map(Extent::describe).collect();
        if texts.is_empty() { None } else { Some(texts.join(" and ")) }
    }

    /// Returns the usual latency, if the symptoms include one that is worth comparing with it.
    pub fn exceeded_usual_us(&self) -> Option<u64> {
        self.usual_us.filter(|usual_us| self.extents().any(|it| it.is_well_above(*usual_us)))
    }

    /// Returns whether the last few minutes show no sign of the mild symptoms that an agent with these
    /// `settings` looks for. It needs much longer to prove one.
    pub fn is_calm(&self, settings: SymptomSettings) -> bool {
        let is_sought = |symptom| settings.grade(symptom) == Some(Grade::Mild);
        let may_be_lossy = is_sought(Symptom::Loss) && self.recent_packets.0 > 0;
        let may_be_slow = is_sought(Symptom::Latency) && self.high_latency.is_some();
        !may_be_lossy && !may_be_slow
    }

    /// Returns the loss and the latency of the last few minutes that people would notice, even if they are
    /// no symptom.
    pub fn noticeable_extents(&self) -> impl Iterator<Item = Extent> {
        let packets = self.recent_packets;
        let is_lossy = packets.0 >= NOTICEABLE_LOST_MIN
            && packets.hundredths() >= Some(NOTICEABLE_LOSS)
            && !self.quality.is_unconfirmed();
        is_lossy.then_some(Extent::Loss(packets)).into_iter().chain(self.high_latency)
    }
}
