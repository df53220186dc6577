//! Schedules expiry warnings for TLS certificates, and describes a certificate's status in words.
//!
//! Whether the issuer is trusted is a separate question; see [`crate::model::Trust`].

use std::time::Duration;

use crate::base::text::escape;
use crate::base::time_zone::Zone;
use crate::base::units::pluralize;
use crate::model::{Certificate, Flaw, Wall};

const DAY: Duration = Duration::from_hours(24);
/// How many days before a certificate expires to send each reminder after the first warning.
const REMINDER_DAYS: [u32; 4] = [7, 3, 1, 0];

/// Returns the certificate that most urgently needs attention. Invalid certificates come first,
/// followed by the one that expires soonest.
pub fn worst<'c>(seen: impl Iterator<Item = &'c Certificate>) -> Option<&'c Certificate> {
    seen.min_by_key(|certificate| (certificate.flaw.is_none(), certificate.until))
}

/// Returns the times at which to warn that a certificate is about to expire.
///
/// The first warning comes `cert_days` days before expiry; `Some(0)` disables all warnings. If
/// `cert_days` is `None`, [`Certificate::default_warning_lead`] applies.
fn warning_times(certificate: &Certificate, cert_days: Option<u32>) -> impl Iterator<Item = Wall> {
    let expiry = certificate.until;
    let first_lead = cert_days.map_or(certificate.default_warning_lead(), |days| DAY * days);
    let reminders =
        REMINDER_DAYS.into_iter().map(|days| DAY * days).filter(move |lead| *lead < first_lead);
    let first = if first_lead.is_zero() { None } else { Some(first_lead) };
    reminders.chain(first).map(move |lead| expiry.before(lead))
}

/// Returns when the most recent expiry warning became due, or `None` if no warning is due by `now`.
pub fn latest_warning(
    certificate: &Certificate,
    cert_days: Option<u32>,
    now: Wall,
) -> Option<Wall> {
    warning_times(certificate, cert_days).filter(|at| *at <= now).max()
}

/// Returns the time of the next expiry warning after `now`, if any.
pub fn next_warning(certificate: &Certificate, cert_days: Option<u32>, now: Wall) -> Option<Wall> {
    warning_times(certificate, cert_days).filter(|at| *at > now).min()
}

/// Describes a certificate's status in words that can follow "the certificate", such as
/// `has expired (3 Jan 2027)`. The date is formatted in `zone`.
pub fn describe(certificate: &Certificate, now: Wall, zone: &Zone) -> String {
    let date = zone.local(certificate.until).date().in_words();
    let status = match certificate.flaw {
        Some(_) if certificate.until > now => status_text(certificate, now),
        _ if certificate.until.since(now) >= DAY * 61 => format!("is valid until {date}"),
        _ => format!("{} ({date})", status_text(certificate, now)),
    };
    with_server(status, certificate)
}

/// Like [`describe`], for a certificate that has taken the place of a trusted one.
pub fn describe_lost_trust(certificate: &Certificate, now: Wall, zone: &Zone) -> String {
    match certificate.trust.filter(|_| certificate.flaw.is_none()) {
        Some(trust) => with_server(
            format!("is no longer trusted, because it {}", trust.description()),
            certificate,
        ),
        None => describe(certificate, now, zone),
    }
}

fn with_server(status: String, certificate: &Certificate) -> String {
    match &certificate.redirect {
        Some(server) => format!("{status}, at {} after a redirect", escape(server)),
        None => status,
    }
}

/// Describes a certificate's status like [`describe`], but without the date.
fn status_text(certificate: &Certificate, now: Wall) -> String {
    match (certificate.flaw, certificate.until.since(now).as_secs() / DAY.as_secs()) {
        _ if certificate.until <= now => "has expired".to_string(),
        (Some(flaw), _) => flaw.description().to_string(),
        (None, 0) => "ends within a day".to_string(),
        (None, days) => format!("ends in {}", pluralize(days as usize, "day")),
    }
}

/// Describes a certificate's status in at most seven characters, such as `13d` or `expired`.
pub fn short_status(certificate: &Certificate, now: Wall) -> String {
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
        Certificate {
            until,
            from: None,
            issuer: String::new(),
            flaw: None,
            trust: None,
            redirect: None,
        }
    }

    #[test]
    fn short_certificates_are_announced_when_a_fifth_of_their_life_is_left() {
        for (life_hours, cert_days, hours) in [
            (160, None, 32),
            (30 * 24, None, 6 * 24),
            (45 * 24, None, 9 * 24),
            (2160, None, 336),
            (24, Some(14), 336),
            (24, Some(0), 0),
        ] {
            let hour = Duration::from_hours(1);
            let until = Wall(1_800_000_000_000);
            let certificate =
                Certificate { from: Some(until.before(hour * life_hours)), ..good(until) };
            let long_ago = until.before(DAY * 100);
            let first = next_warning(&certificate, cert_days, long_ago);
            let expected = (hours > 0).then_some(until.before(hour * hours));
            assert_eq!(first, expected, "{life_hours} {cert_days:?}");
            assert_eq!(latest_warning(&certificate, cert_days, long_ago), None);
        }
    }

    #[test]
    fn a_renewal_on_time_causes_no_warning_but_an_overdue_one_does() {
        let until = Wall(1_800_000_000_000);
        // These are the schedules of Traefik and Cloudflare.
        for (life_days, renewed_with_days) in [(90, 30), (45, 10), (30, 7), (14, 3)] {
            let certificate =
                Certificate { from: Some(until.before(DAY * life_days)), ..good(until) };
            let is_warned =
                |days: u32| latest_warning(&certificate, None, until.before(DAY * days)).is_some();
            assert!(!is_warned(renewed_with_days) && is_warned(2), "{life_days}");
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
            let found = latest_warning(&good(until), Some(days), parse_utc(now).unwrap());
            assert_eq!(found, since.map(|at| parse_utc(at).unwrap()), "{now}, {days} days before");
        }
    }

    #[test]
    fn a_certificate_is_described_by_its_flaw_or_time_left() {
        let until = parse_utc("2027-01-03").unwrap();
        for (now, flaw, text) in [
            ("2026-01-01", None, "is valid until 3 Jan 2027"),
            ("2026-12-20", None, "ends in 14 days (3 Jan 2027)"),
            ("2027-01-01T12:00Z", None, "ends in 1 day (3 Jan 2027)"),
            ("2027-01-02T12:00Z", None, "ends within a day (3 Jan 2027)"),
            ("2027-01-03", None, "has expired (3 Jan 2027)"),
            ("2026-12-20", Some(Flaw::OtherName), "is for another name"),
            ("2027-02-20", Some(Flaw::Expired), "has expired (3 Jan 2027)"),
        ] {
            let certificate = Certificate { flaw, ..good(until) };
            assert_eq!(describe(&certificate, parse_utc(now).unwrap(), &Zone::default()), text);
        }
    }
}
