//! What there is to say of the certificates that targets show in TLS, and when.
//!
//! Pure. Who signed them is told elsewhere: see [`crate::model::Trust`].

use std::time::Duration;

use crate::base::units::{counted, http_date};
use crate::model::{CERT_DAYS_USUAL, Certificate, Flaw, Wall};

const DAY: Duration = Duration::from_secs(86_400);
/// How many days before its end a certificate is announced again, after `cert_days`.
const AGAIN_DAYS: [u32; 4] = [7, 3, 1, 0];

/// The one that matters most, if the agents of a target see several.
pub fn worst<'c>(seen: impl Iterator<Item = &'c Certificate>) -> Option<&'c Certificate> {
    seen.min_by_key(|certificate| (certificate.flaw.is_none(), certificate.until))
}

/// When to announce that a certificate ends. Without `cert_days`, one that is renewed every few days is
/// announced only if that is late: programs renew when a third is left.
fn steps(certificate: &Certificate, cert_days: Option<u32>) -> impl Iterator<Item = Wall> {
    let (until, from) = (certificate.until, certificate.from);
    let part = from.map_or(Duration::MAX, |from| until.since(from) / 4);
    let first = cert_days.map_or(part.min(DAY * CERT_DAYS_USUAL), |days| DAY * days);
    let steps = AGAIN_DAYS.into_iter().map(|days| DAY * days);
    let steps = steps.filter(move |again| *again < first).chain([first]);
    steps.filter(move |_| !first.is_zero()).map(move |before| until.before(before))
}

/// Since when that is to be announced.
pub fn ending_since(of: &Certificate, cert_days: Option<u32>, now: Wall) -> Option<Wall> {
    steps(of, cert_days).filter(|at| *at <= now).max()
}

/// When it is to be announced next.
pub fn next_step(of: &Certificate, cert_days: Option<u32>, now: Wall) -> Option<Wall> {
    steps(of, cert_days).filter(|at| *at > now).min()
}

/// What there is to say of a certificate, after its name.
pub fn about(certificate: &Certificate, now: Wall) -> String {
    let date = &http_date(certificate.until)[5..16];
    let date = date.trim_start_matches('0');
    match certificate.flaw {
        Some(_) if certificate.until > now => brief(certificate, now),
        _ if certificate.until.since(now) >= DAY * 61 => format!("is good until {date}"),
        _ => format!("{} ({date})", brief(certificate, now)),
    }
}

/// The same without the date.
fn brief(certificate: &Certificate, now: Wall) -> String {
    match (certificate.flaw, certificate.until.since(now).as_secs() / DAY.as_secs()) {
        _ if certificate.until <= now => "has expired".to_string(),
        (Some(flaw), _) => flaw.about().to_string(),
        (None, 0) => "ends within a day".to_string(),
        (None, days) => format!("ends in {}", counted(days as usize, "day")),
    }
}

/// The same in at most seven characters: `13d`, `expired`.
pub fn short(certificate: &Certificate, now: Wall) -> String {
    match certificate.flaw {
        _ if certificate.until <= now => "expired".to_string(),
        Some(Flaw::OtherName) => "name".to_string(),
        Some(Flaw::NotYet) => "not yet".to_string(),
        _ => format!("{}d", certificate.until.since(now).as_secs() / DAY.as_secs()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::units::parse_utc;

    fn good(until: Wall) -> Certificate {
        Certificate { until, from: None, issuer: String::new(), flaw: None, trust: None }
    }

    #[test]
    fn short_certificates_are_announced_when_a_quarter_of_their_life_is_left() {
        for (life_hours, cert_days, hours) in [
            (24, None, 6),
            (168, None, 42),
            (2160, None, 336),
            (24, Some(14), 336),
            (24, Some(0), 0),
        ] {
            let hour = Duration::from_secs(3600);
            let until = Wall(1_800_000_000_000);
            let certificate =
                Certificate { from: Some(until.before(hour * life_hours)), ..good(until) };
            let long_ago = until.before(DAY * 100);
            let first = next_step(&certificate, cert_days, long_ago);
            let expected = Some(until.before(hour * hours)).filter(|_| hours > 0);
            assert_eq!(first, expected, "{life_hours} {cert_days:?}");
            assert_eq!(ending_since(&certificate, cert_days, long_ago), None);
        }
    }

    #[test]
    fn the_end_of_a_certificate_is_announced_in_steps() {
        let until = parse_utc("2026-12-31T12:00Z").unwrap();
        for (now, days, since) in [
            ("2026-12-17T11:59Z", 14, None),
            ("2026-12-17T12:00Z", 14, Some("2026-12-17T12:00Z")),
            ("2026-12-24T11:59Z", 14, Some("2026-12-17T12:00Z")),
            ("2026-12-24T12:00Z", 14, Some("2026-12-24T12:00Z")),
            ("2026-12-30T12:00Z", 14, Some("2026-12-30T12:00Z")),
            ("2027-03-01T12:00Z", 14, Some("2026-12-31T12:00Z")),
            ("2026-12-25T12:00Z", 5, None),
            ("2026-12-26T12:00Z", 5, Some("2026-12-26T12:00Z")),
            ("2026-12-28T12:00Z", 5, Some("2026-12-28T12:00Z")),
            ("2027-01-01T12:00Z", 0, None),
        ] {
            let found = ending_since(&good(until), Some(days), parse_utc(now).unwrap());
            assert_eq!(found, since.map(|at| parse_utc(at).unwrap()), "{now}, {days} days before");
        }
    }

    #[test]
    fn a_certificate_is_described_by_its_flaw_or_time_left() {
        let until = parse_utc("2027-01-03").unwrap();
        for (now, flaw, text) in [
            ("2026-01-01", None, "is good until 3 Jan 2027"),
            ("2026-12-20", None, "ends in 14 days (3 Jan 2027)"),
            ("2027-01-01T12:00Z", None, "ends in 1 day (3 Jan 2027)"),
            ("2027-01-02T12:00Z", None, "ends within a day (3 Jan 2027)"),
            ("2027-01-03", None, "has expired (3 Jan 2027)"),
            ("2026-12-20", Some(Flaw::OtherName), "is for another name"),
            ("2027-02-20", Some(Flaw::Expired), "has expired (3 Jan 2027)"),
        ] {
            let certificate = Certificate { flaw, ..good(until) };
            assert_eq!(about(&certificate, parse_utc(now).unwrap()), text);
        }
    }
}
