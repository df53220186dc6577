//! Cumulative counters for one agent's probes of one target, and their Prometheus metrics.

use super::{Exposition, Metric, one, seconds};
use crate::base::json::object_fields;
use crate::model::record::{SkipReason, TargetSummary, phase_keys};
use crate::model::{Certificate, FailureKind, Sample, Tls, Trust};

/// Upper bounds of the histogram buckets in microseconds. They range from LAN latencies to the
/// longest common timeouts, with two or three per decade.
const BOUNDS_US: [u64; 14] = [
    500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000,
    2_500_000, 5_000_000, 10_000_000,
];

/// The values of the `phase` label.
pub const PHASES: [&str; 6] = ["resolve", "connect", "tls", "first_byte", "match", "close"];

/// The header of the metric for a certificate's expiry, under the name that blackbox_exporter uses.
pub const CERT_EXPIRY_HEADER: &str = "probe_ssl_earliest_cert_expiry gauge Earliest expiry of the server's certificate or one that it depends on, in Unix time.";

/// The counters for one agent's probes of one target. There may be 100,000 of these, so the struct
/// must stay small.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tally {
    /// Successful probes per latency bucket. The last bucket has no upper bound.
    answers: [u64; BOUNDS_US.len() + 1],
    failures: [u64; FailureKind::ALL.len()],
    answers_us: u64,
    /// The number of probes that went through each phase.
    phases: [u64; PHASES.len()],
    phases_us: [u64; PHASES.len()],
    late_us: u64,
    retransmits: u64,
    skipped: [u64; SkipReason::ALL.len()],
    last_ms: u64,
    /// The most recent TLS parameters and certificate.
    tls: Option<Box<Tls>>,
}

object_fields!(Tally: answers, failures, answers_us, phases, phases_us, late_us, retransmits, skipped, last_ms; tls);

impl Tally {
    /// Adds one probe result to the counters. If the result has TLS details, they replace the
    /// stored ones.
    pub fn add(&mut self, sample: &Sample) {
        match &sample.failure {
            Some(failure) => self.failures[failure.why as usize] += 1,
            None => self.add_success(sample.us),
        }
        if sample.tls.is_some() {
            self.tls.clone_from(&sample.tls);
        }
        let phases = self.phases.iter_mut().zip(&mut self.phases_us);
        for ((count, sum), (_, us)) in phases.zip(phase_keys(&sample.phases)) {
            if let Some(us) = us {
                *count += 1;
                *sum = sum.saturating_add(us);
            }
        }
        self.late_us = self.late_us.saturating_add(sample.late_us);
        self.retransmits += u64::from(sample.retransmissions());
        self.last_ms = self.last_ms.max(sample.at.0);
    }

    /// Adds the probes in a summary record to the counters. A summary holds only statistics, so
    /// approximate individual results are reconstructed from them, in the same way as for reports.
    pub fn add_summary(&mut self, summary: &TargetSummary) {
        summary.results().for_each(|(_, us)| self.add_success(us));
        self.last_ms = self.last_ms.max(summary.to.0);
    }

    fn add_success(&mut self, us: u64) {
        self.answers[BOUNDS_US.partition_point(|bound| *bound < us)] += 1;
        self.answers_us = self.answers_us.saturating_add(us);
    }

    /// Counts skipped probes.
    pub fn skip(&mut self, count: u64, why: SkipReason) {
        let skipped = &mut self.skipped[why as usize];
        *skipped = skipped.saturating_add(count);
    }

    pub fn skipped(&self) -> u64 {
        self.skipped.iter().sum()
    }

    /// Returns the metrics for failures, skipped probes, retransmissions and the time of the latest
    /// probe. The histogram, summaries and TLS metrics are written separately.
    fn metrics(&self) -> Vec<Metric<'_>> {
        let sample = |reason, count: u64| (Some(("reason", reason)), count as f64);
        let failures = FailureKind::ALL.iter().zip(self.failures);
        let failures = failures.map(|(kind, count)| sample(kind.as_str(), count));
        let skipped = SkipReason::ALL.iter().zip(self.skipped).filter(|(_, count)| *count > 0);
        let skipped = skipped.map(|(reason, count)| sample(reason.as_str(), count));
        let latest_seconds = if self.last_ms > 0 { Some(self.last_ms as f64 / 1e3) } else { None };
        let retransmits_header = "tcpmon_probe_retransmits counter Connections that took a second or more, which suggests a lost SYN, and ping or DNS requests that were lost before one was answered.";
        let latest_header = "tcpmon_probe_last_timestamp_seconds gauge Start time of the latest probe, by the agent's clock.";
        vec![
            ("tcpmon_probe_failures counter Probes that failed, by reason.", failures.collect()),
            ("tcpmon_probe_skipped counter Probes skipped, by reason.", skipped.collect()),
            (retransmits_header, one(Some(self.retransmits as f64))),
            (latest_header, one(latest_seconds)),
        ]
    }

    fn probes(&self) -> u64 {
        self.answers.iter().chain(&self.failures).sum()
    }
}

/// The Prometheus labels and the counters for one agent-target pair.
pub type LabelledTally<'a> = ([(&'static str, &'a str); 2], &'a Tally);

/// Writes the probe metrics for every pair of target and agent.
pub fn write_rows(out: &mut Exposition, rows: &[LabelledTally<'_>]) {
    out.family("tcpmon_probe_duration_seconds histogram Duration of successful probes.");
    for (labels, tally) in rows {
        let bounds = BOUNDS_US.into_iter().map(seconds).chain([f64::INFINITY]);
        out.histogram(labels, bounds.zip(tally.answers), seconds(tally.answers_us));
    }
    out.family("tcpmon_probe_phase_seconds summary Duration of each probe phase; first_byte and match are measured from the end of connect or tls, and close from the result.");
    for (labels, tally) in rows {
        for (phase, (count, sum)) in PHASES.iter().zip(tally.phases.iter().zip(tally.phases_us)) {
            if *count > 0 {
                out.sum(&[&labels[..], &[("phase", *phase)]].concat(), *count, seconds(sum));
            }
        }
    }
    out.family("tcpmon_probe_lateness_seconds summary Delay between the scheduled and the actual start of probes; less than 0.1 s counts as zero.");
    for (labels, tally) in rows {
        out.sum(labels, tally.probes(), seconds(tally.late_us));
    }
    out.write(rows, |(labels, _)| labels.to_vec(), |(_, tally)| tally.metrics());
    let tls_rows: Vec<_> =
        rows.iter().filter_map(|(labels, tally)| Some((labels, tally.tls.as_deref()?))).collect();
    out.write(&tls_rows, |(labels, _)| labels.to_vec(), |(_, tls)| tls_metrics(tls));
}

/// Returns a certificate's expiry as Unix time in seconds.
fn expiry_seconds(certificate: &Certificate) -> f64 {
    (certificate.until.0 / 1000) as f64
}

/// Returns the TLS metrics of a server, under the names that blackbox_exporter uses.
pub fn tls_metrics(tls: &Tls) -> Vec<Metric<'_>> {
    let presented = tls.certificate.as_ref();
    let trusted = presented.filter(|certificate| certificate.trust == Some(Trust::Trusted));
    let chain_expiry_header = "probe_ssl_last_chain_expiry_timestamp_seconds gauge Expiry of the certificate chain if a trusted CA has signed it, in Unix time.";
    let version = ("version", &*tls.version);
    let cipher = ("cipher", &*tls.cipher);
    vec![
        (CERT_EXPIRY_HEADER, one(presented.map(expiry_seconds))),
        (chain_expiry_header, one(trusted.map(expiry_seconds))),
        ("probe_tls_version_info gauge The TLS version.", vec![(Some(version), 1.0)]),
        ("probe_tls_cipher_info gauge The cipher suite.", vec![(Some(cipher), 1.0)]),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Failure, Phases, Wall};

    fn sample(us: u64, why: Option<FailureKind>) -> Sample {
        Sample {
            target: "web".parse().unwrap(),
            at: Wall(us),
            us,
            phases: Phases { connect: Some(us / 2), ..Phases::default() },
            failure: why.map(|why| Failure { why, text: String::new() }),
            tries: 1,
            late_us: 10,
            network: None,
            slow_addr: None,
            other_server: None,
            addr: None,
            tls: None,
        }
    }

    #[test]
    fn results_are_counted_in_the_metrics_of_their_row() {
        let mut tally = Tally::default();
        for us in [1, 500, 501, 10_000_000, 10_000_001] {
            tally.add(&sample(us, None));
        }
        let [version, cipher] = ["TLS 1.3", "TLS_AES_128_GCM_SHA256"].map(str::to_string);
        let certificate = Certificate {
            until: Wall(5_000),
            from: None,
            issuer: String::new(),
            flaw: None,
            trust: None,
            redirect: None,
        };
        let tls = Some(Box::new(Tls { version, cipher, certificate: Some(certificate) }));
        tally.add(&Sample { tls, ..sample(3_000_000, Some(FailureKind::Timeout)) });
        tally.skip(3, SkipReason::Workers);
        let mut out = Exposition::default();
        write_rows(&mut out, &[([("target", "web"), ("agent", "a")], &tally)]);
        let text = out.finish();
        for line in [
            "tcpmon_probe_duration_seconds_bucket{target=\"web\",agent=\"a\",le=\"0.0005\"} 2",
            "tcpmon_probe_duration_seconds_bucket{target=\"web\",agent=\"a\",le=\"0.001\"} 3",
            "tcpmon_probe_duration_seconds_bucket{target=\"web\",agent=\"a\",le=\"10\"} 4",
            "tcpmon_probe_duration_seconds_bucket{target=\"web\",agent=\"a\",le=\"+Inf\"} 5",
            "tcpmon_probe_duration_seconds_count{target=\"web\",agent=\"a\"} 5",
            "tcpmon_probe_duration_seconds_sum{target=\"web\",agent=\"a\"} 20.001003",
            "tcpmon_probe_phase_seconds_count{target=\"web\",agent=\"a\",phase=\"connect\"} 6",
            "tcpmon_probe_failures_total{target=\"web\",agent=\"a\",reason=\"timeout\"} 1",
            "tcpmon_probe_failures_total{target=\"web\",agent=\"a\",reason=\"refused\"} 0",
            "tcpmon_probe_lateness_seconds_count{target=\"web\",agent=\"a\"} 6",
            "tcpmon_probe_lateness_seconds_sum{target=\"web\",agent=\"a\"} 0.00006",
            "tcpmon_probe_skipped_total{target=\"web\",agent=\"a\",reason=\"workers\"} 3",
            "tcpmon_probe_retransmits_total{target=\"web\",agent=\"a\"} 3",
            "tcpmon_probe_last_timestamp_seconds{target=\"web\",agent=\"a\"} 10000.001",
            "probe_ssl_earliest_cert_expiry{target=\"web\",agent=\"a\"} 5",
            "probe_tls_version_info{target=\"web\",agent=\"a\",version=\"TLS 1.3\"} 1",
            "probe_tls_cipher_info{target=\"web\",agent=\"a\",cipher=\"TLS_AES_128_GCM_SHA256\"} 1",
        ] {
            assert!(text.lines().any(|found| found == line), "{line}\n{text}");
        }
    }
}
