//! The counts of a row's results, and how they are written as metrics.

use super::{Exposition, Metric, one, seconds};
use crate::json::object_fields;
use crate::model::{Certificate, Sample, Tls, Trust, Why};
use crate::record::{SkipWhy, Sums, phase_keys};

/// Upper bounds of the buckets, in microseconds: from a host beside this one to the longest
/// timeouts in use, two or three to each power of ten.
const BOUNDS_US: [u64; 14] = [
    500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000,
    2_500_000, 5_000_000, 10_000_000,
];

/// Parts of a probe, as the label `phase` has them.
pub const PHASES: [&str; 6] = ["resolve", "connect", "tls", "first_byte", "match", "close"];

/// Counts of one row, of which there may be a hundred thousand.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tally {
    /// Answers by the first bound that they do not exceed; the last has none.
    answers: [u64; BOUNDS_US.len() + 1],
    failures: [u64; Why::ALL.len()],
    answers_us: u64,
    /// How many probes had the phase, and how long these took in all, in microseconds.
    phases: [u64; PHASES.len()],
    phases_us: [u64; PHASES.len()],
    late_us: u64,
    retransmits: u64,
    skipped: [u64; SkipWhy::ALL.len()],
    last_ms: u64,
    /// What it last said about itself inside TLS.
    tls: Option<Box<Tls>>,
}

object_fields!(Tally: answers, failures, answers_us, phases, phases_us, late_us, retransmits, skipped, last_ms; tls);

impl Tally {
    pub fn add(&mut self, sample: &Sample) {
        match &sample.failure {
            Some(failure) => self.failures[failure.why as usize] += 1,
            None => self.answer(sample.us),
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
        self.retransmits += u64::from(sample.is_resent());
        self.last_ms = self.last_ms.max(sample.at.0);
    }

    /// Adds results that the agent had no room for, as a report counts them.
    pub fn add_summary(&mut self, sums: &Sums) {
        sums.results().for_each(|(_, us)| self.answer(us));
        self.last_ms = self.last_ms.max(sums.to.0);
    }

    fn answer(&mut self, us: u64) {
        self.answers[BOUNDS_US.partition_point(|bound| *bound < us)] += 1;
        self.answers_us = self.answers_us.saturating_add(us);
    }

    /// Counts ticks that passed without a probe.
    pub fn skip(&mut self, count: u64, why: SkipWhy) {
        let skipped = &mut self.skipped[why as usize];
        *skipped = skipped.saturating_add(count);
    }

    pub fn skipped(&self) -> u64 {
        self.skipped.iter().sum()
    }

    fn metrics(&self) -> Vec<Metric<'_>> {
        let sample = |(why, count)| (Some(("reason", why)), count as f64);
        let failures = Why::ALL.iter().map(|why| why.as_str()).zip(self.failures).map(sample);
        let skipped = SkipWhy::ALL.iter().map(|why| why.as_str()).zip(self.skipped).map(sample);
        let skipped = skipped.filter(|(_, count)| *count > 0.0);
        let last = Some(self.last_ms as f64 / 1e3).filter(|last| *last > 0.0);
        let resent = "tcpmon_probe_retransmits counter Connections that took a second or more, as when a SYN is lost.";
        let latest = "tcpmon_probe_last_timestamp_seconds gauge When the latest probe began, by the clock of its agent.";
        vec![
            ("tcpmon_probe_failures counter Probes that failed, by reason.", failures.collect()),
            ("tcpmon_probe_skipped counter Probes skipped, by reason.", skipped.collect()),
            (resent, one(Some(self.retransmits as f64))),
            (latest, one(last)),
        ]
    }

    fn probes(&self) -> u64 {
        self.answers.iter().chain(&self.failures).sum()
    }
}

/// A row: its labels, and its counts.
pub type LabelledTally<'a> = ([(&'static str, &'a str); 2], &'a Tally);

pub fn write_rows(out: &mut Exposition, rows: &[LabelledTally<'_>]) {
    out.family("tcpmon_probe_duration_seconds histogram How long successful probes took.");
    for (labels, tally) in rows {
        let bounds = BOUNDS_US.into_iter().map(seconds).chain([f64::INFINITY]);
        out.histogram(labels, bounds.zip(tally.answers), seconds(tally.answers_us));
    }
    out.family("tcpmon_probe_phase_seconds summary How long each phase of probes took; first_byte and match count from the end of connect or tls, close follows the result.");
    for (labels, tally) in rows {
        for (phase, (count, sum)) in PHASES.iter().zip(tally.phases.iter().zip(tally.phases_us)) {
            if *count > 0 {
                out.sum(&[&labels[..], &[("phase", *phase)]].concat(), *count, seconds(sum));
            }
        }
    }
    out.family("tcpmon_probe_lateness_seconds summary How late probes began; less than 0.1 s counts as none.");
    for (labels, tally) in rows {
        out.sum(labels, tally.probes(), seconds(tally.late_us));
    }
    out.write(rows, |(labels, _)| labels.to_vec(), |(_, tally)| tally.metrics());
    let said = rows.iter().filter_map(|(labels, tally)| Some((labels, tally.tls.as_deref()?)));
    let said: Vec<_> = said.collect();
    out.write(&said, |(labels, _)| labels.to_vec(), |(_, tls)| of_tls(tls));
}

/// What a server says about itself in TLS, by the names that blackbox_exporter has for it.
pub fn of_tls(tls: &Tls) -> Vec<Metric<'_>> {
    let ends = |of: &Certificate| (of.until.0 / 1000) as f64;
    let shown = tls.certificate.as_ref();
    let trusted = shown.filter(|of| of.trust == Some(Trust::Trusted));
    let earliest = "probe_ssl_earliest_cert_expiry gauge When the server's certificate ends, or one that it needs.";
    let last = "probe_ssl_last_chain_expiry_timestamp_seconds gauge The same, if a trusted authority has signed it.";
    let [version, cipher] = [("version", &*tls.version), ("cipher", &*tls.cipher)];
    vec![
        (earliest, one(shown.map(ends))),
        (last, one(trusted.map(ends))),
        ("probe_tls_version_info gauge The version of TLS.", vec![(Some(version), 1.0)]),
        ("probe_tls_cipher_info gauge The cipher suite.", vec![(Some(cipher), 1.0)]),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Failure, Phases, Wall};

    fn sample(us: u64, why: Option<Why>) -> Sample {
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
        };
        let tls = Some(Box::new(Tls { version, cipher, certificate: Some(certificate) }));
        tally.add(&Sample { tls, ..sample(3_000_000, Some(Why::Timeout)) });
        tally.skip(3, SkipWhy::Workers);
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
