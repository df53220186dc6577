//! Selects the samples that describe the line, rather than one host or an outage.

use std::time::Duration;

use super::loss::{Count, ROUTER, loses_more};
use super::samples::{GATEWAY, HOSTS, Sample, runs};

/// If replies take longer than this to resume, that is an outage or high latency instead of a gap.
pub(super) const GAP_MAX: Duration = Duration::from_secs(60);
/// By how many standard deviations a point must miss more than a host to be an outlier.
const OUTLIER_Z_MIN: f64 = 3.0;
const MINUTE_US: u64 = 60_000_000;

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
}

impl Window {
    pub fn new(samples: &[Sample]) -> Window {
        let mut window = Window { outliers: find_outliers(samples), ..Window::default() };
        for &sample in samples {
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
}

fn find_outliers(samples: &[Sample]) -> Outliers {
    let mut minutes = Vec::new();
    for minute in samples.chunk_by(|a, b| a.sent.0 / MINUTE_US == b.sent.0 / MINUTE_US) {
        let mut counts = [Count::default(); GATEWAY + 1];
        for sample in minute {
            counts[sample.point].sent += 1;
            counts[sample.point].lost += u64::from(sample.is_missed());
        }
        minutes.push(counts);
    }

    let mut outliers = Outliers::default();
    for (point, is_outlier) in outliers.iter_mut().enumerate() {
        *is_outlier = HOSTS.filter(|host| *host != point).any(|host| {
            loses_more(minutes.iter().map(|counts| [counts[point], counts[host]]), OUTLIER_Z_MIN)
        });
    }
    outliers
}

/// Returns `samples` without the runs of misses that no prompt reply has ended within [`GAP_MAX`].
fn without_outages(samples: &[Sample]) -> Vec<Sample> {
    let mut kept = Vec::with_capacity(samples.len());
    let mut misses: &[Sample] = &[];
    for run in runs(samples) {
        if run[0].is_missed() {
            misses = run;
            continue;
        }
        if misses.first().is_some_and(|first| run[0].sent.since(first.sent) <= GAP_MAX) {
            kept.extend_from_slice(misses);
        }
        kept.extend_from_slice(run);
    }
    kept
}
