//! Selects the samples that describe the line, rather than one host or an outage, and measures their loss.
//!
//! The lowest loss of any host would be the obvious estimate, but with a handful of packets per host it is
//! nearly always zero. The packets of all hosts are therefore pooled. The routers only say where the loss
//! happens, as in `mtr`.

use std::time::Duration;

use super::count::{Count, loses_more};
use super::gaps::{find_gaps, find_short_gaps};
use super::samples::{
    GATEWAY, HOSTS, ROUTER, SETTLED_AFTER, Sample, Source, count_loss, of_point, runs, sent_from,
};
use crate::model::Mono;

/// If replies take longer than this to resume, that is an outage or high latency instead of a gap.
pub(super) const GAP_MAX: Duration = Duration::from_mins(1);
/// This many consecutive misses are an outage of a host, if others answer meanwhile.
pub(super) const OUTAGE_RUN_MIN: usize = 5;
const MINUTE_US: u64 = 60_000_000;
/// Around gaps, only one sample in this time is counted.
const EVEN_PACE_US: u64 = 2_200_000;

/// For each point, whether it misses significantly more replies than some host does. Examples are a
/// dead or overloaded server, and a router that limits its replies.
pub(super) type Outliers = [bool; GATEWAY + 1];

/// The recent samples without those of outliers, each list in the order in which they were sent.
#[derive(Debug, Default)]
pub(super) struct Window {
    /// The samples of all hosts. Misses are only included once prompt replies have resumed.
    pub hosts: Vec<Sample>,
    pub router: Vec<Sample>,
    pub gateway: Vec<Sample>,
    pub outliers: Outliers,
    /// Whether the pings of hosts are left out, because the loss doesn't affect them.
    pub spares_pings: bool,
}

impl Window {
    pub fn new(samples: &[Sample]) -> Window {
        Window::without_source(samples, Source::SpareProbe)
    }

    /// Returns the window without the pings of hosts, if several lose probes while pings get through.
    /// That happens on a bundle of links with a dead member.
    pub fn of_lost_probes(samples: &[Sample]) -> Option<Window> {
        let mut probes = samples.to_vec();
        probes.retain(|sample| sample.is_of_host() && !sample.is_echo());
        let probes = without_outages(&probes);
        if HOSTS.filter(|point| count_loss(&of_point(&probes, *point)).lost >= 2).count() < 2 {
            return None;
        }
        let mut minutes = by_minute(samples).map(|minute| {
            let mut counts = [Count::default(); 2];
            for probe in sent_from(&probes, minute[0].sent)
                .iter()
                .take_while(|it| it.sent <= minute[minute.len() - 1].sent)
            {
                counts[0].record(probe.is_lost());
            }
            for ping in minute.iter().filter(|sample| sample.is_of_host() && sample.is_echo()) {
                counts[1].record(ping.is_missed());
            }
            counts
        });
        loses_more(&mut minutes).then(|| Window::without_source(samples, Source::Echo))
    }

    /// Builds the window without the samples of hosts that come from this `source`.
    fn without_source(samples: &[Sample], source: Source) -> Window {
        let mut samples = samples.to_vec();
        samples.retain(|sample| !sample.is_of_host() || sample.source != source);
        let spares_pings = source == Source::Echo;
        let mut window =
            Window { outliers: find_outliers(&samples), spares_pings, ..Window::default() };
        for sample in samples {
            match sample.point {
                point if window.outliers[point] => {}
                ROUTER => window.router.push(sample),
                GATEWAY => window.gateway.push(sample),
                _ => window.hosts.push(sample),
            }
        }
        window.hosts = without_outages(&window.hosts);
        window
    }

    /// Returns the samples `from` that time on without the misses around gaps, which leaves the scattered
    /// loss. A router's misses since the last reply of a host may be the start of a gap.
    pub fn without_gaps(&self, from: Mono) -> Window {
        let gaps = find_short_gaps(sent_from(&self.hosts, from));
        let answered_at = self.hosts.last().map(|sample| sample.sent);
        let [hosts, router, gateway] = [&self.hosts, &self.router, &self.gateway].map(|samples| {
            let mut kept = sent_from(samples, from).to_vec();
            kept.retain(|sample| {
                let margin = if sample.is_of_host() { Duration::ZERO } else { SETTLED_AFTER };
                !sample.is_missed()
                    || (Some(sample.sent) <= answered_at
                        && !gaps.iter().any(|gap| gap.is_near(sample.sent, margin)))
            });
            kept
        });
        Window { hosts, router, gateway, ..*self }
    }
}

/// Returns the figure for the loss among the hosts' `samples`, which records and incidents share.
pub(super) fn measure_loss(samples: &[Sample]) -> Count {
    let mut counted = samples.to_vec();
    if !find_gaps(samples).is_empty() {
        // The pace changes with a gap, which would distort its share.
        counted.dedup_by_key(|sample| sample.sent.0 / EVEN_PACE_US);
    }
    count_loss(&counted)
}

fn by_minute(samples: &[Sample]) -> impl Iterator<Item = &[Sample]> {
    samples.chunk_by(|a, b| a.sent.0 / MINUTE_US == b.sent.0 / MINUTE_US)
}

fn find_outliers(samples: &[Sample]) -> Outliers {
    let mut minutes = Vec::new();
    for minute in by_minute(samples) {
        let mut counts = [Count::default(); GATEWAY + 1];
        for sample in minute {
            counts[sample.point].record(sample.is_missed());
        }
        minutes.push(counts);
    }

    let mut outliers = Outliers::default();
    for (point, is_outlier) in outliers.iter_mut().enumerate() {
        // A clean router doesn't outvote a host, so points are only compared with hosts.
        *is_outlier = HOSTS.filter(|host| *host != point).any(|host| {
            loses_more(&mut minutes.iter().map(|counts| [counts[point], counts[host]]))
        });
    }
    outliers
}

/// Returns the hosts' `samples` without the outages of single hosts and of them all, and without the
/// misses that may become one.
fn without_outages(samples: &[Sample]) -> Vec<Sample> {
    let mut is_outage = vec![false; samples.len()];
    let mut misses: [Vec<usize>; GATEWAY] = Default::default();
    for (index, sample) in samples.iter().enumerate() {
        let run = &mut misses[sample.point];
        if sample.is_missed() {
            run.push(index);
            continue;
        }
        if run.len() >= OUTAGE_RUN_MIN
            && !samples[run[0]..run[run.len() - 1]].iter().all(Sample::is_missed)
        {
            run.iter().for_each(|missed| is_outage[*missed] = true);
        }
        run.clear();
    }
    misses.iter().flatten().for_each(|missed| is_outage[*missed] = true);

    let mut start = 0;
    for run in runs(samples) {
        let end = start + run.len();
        let is_long = samples.get(end).is_some_and(|next| next.sent.since(run[0].sent) > GAP_MAX);
        if run[0].is_missed() && run.len() > 1 && is_long {
            is_outage[start..end].fill(true);
        }
        start = end;
    }
    samples
        .iter()
        .zip(is_outage)
        .filter(|(_, is_outage)| !is_outage)
        .map(|(sample, _)| *sample)
        .collect()
}
