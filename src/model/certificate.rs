//! The TLS and certificate details that a probe reports.

use std::time::Duration;

use super::{CERT_DAYS_DEFAULT, TEXT_LEN_MAX, Wall};
use crate::base::json::object_fields;
use crate::base::keyword::words;

/// The outcome of a TLS handshake. Only [`Certificate::trust`] is determined by this client;
/// everything else comes from the server and is not verified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tls {
    /// The protocol version, such as `TLS 1.3`.
    pub version: String,
    /// The name of the cipher suite.
    pub cipher: String,
    /// The server's certificate, or `None` if it could not be parsed.
    pub certificate: Option<Certificate>,
}

object_fields!(Tls: version <= TEXT_LEN_MAX, cipher <= TEXT_LEN_MAX, certificate);

impl Tls {
    /// Returns whether this handshake would hide a worse certificate that `earlier` found behind a
    /// redirect. A probe that fails may not have come as far as that server.
    pub fn may_hide(&self, earlier: &Tls, now: Wall) -> bool {
        let (Some(own), Some(earlier)) = (&self.certificate, &earlier.certificate) else {
            return false;
        };
        earlier.redirect.is_some()
            && earlier.redirect != own.redirect
            && earlier.is_worse_than(own, now)
    }
}

/// A summary of a server's certificate chain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Certificate {
    /// The earliest expiry time (`notAfter`) among the certificates on the path to a CA.
    pub until: Wall,
    /// The earliest start time (`notBefore`) among the certificates that expire then. Older records
    /// have the latest start on the whole path, or nothing.
    pub from: Option<Wall>,
    pub issuer: String,
    pub flaw: Option<Flaw>,
    /// The result of verifying the chain. Older records lack it.
    pub trust: Option<Trust>,
    /// The server that presented the certificate, if an HTTP check was redirected to it.
    pub redirect: Option<String>,
}

object_fields!(Certificate: until, from, issuer <= TEXT_LEN_MAX, flaw, trust, redirect <= TEXT_LEN_MAX);

impl Certificate {
    /// Returns how long before its expiry the first warning is due, unless `cert_days` is set.
    ///
    /// This is at most a fifth of the certificate's lifetime. Most ACME clients renew when a third is
    /// left, but Traefik and Cloudflare wait until little more than a fifth is. A short-lived
    /// certificate therefore causes a warning only if its renewal is overdue.
    pub fn default_warning_lead(&self) -> Duration {
        let lead = Duration::from_hours(24) * CERT_DAYS_DEFAULT;
        self.from.map_or(lead, |from| lead.min(self.until.since(from) / 5))
    }

    /// Returns whether this certificate needs attention more urgently than `other`. Invalid ones
    /// come first, then those that are due for renewal, then untrusted ones, and then the earliest
    /// to expire.
    pub fn is_worse_than(&self, other: &Certificate, now: Wall) -> bool {
        self.rank(now) < other.rank(now)
    }

    /// Returns why clients would refuse the chain, if the agent could tell that they would.
    pub fn distrust(&self) -> Option<Trust> {
        self.trust.filter(|trust| *trust != Trust::Trusted && !trust.is_inconclusive())
    }

    fn rank(&self, now: Wall) -> impl Ord {
        let has_time = self.until.since(now) > self.default_warning_lead();
        (self.flaw.is_none(), has_time, has_time && self.distrust().is_none(), self.until)
    }
}

words! {
    /// A reason for a client to reject a certificate, even if its issuer is trusted.
    pub enum Flaw {
        Expired = "expired",
        NotYet = "not-yet",
        /// The certificate does not cover the requested host name.
        OtherName = "other-name",
    }
}

impl Flaw {
    /// Describes the flaw in a phrase that follows "the certificate", such as "has expired".
    pub fn description(self) -> &'static str {
        match self {
            Flaw::Expired => "has expired",
            Flaw::NotYet => "is not valid yet",
            Flaw::OtherName => "is for another name",
        }
    }
}

words! {
    /// The result of verifying a certificate chain, ordered from best to worst.
    pub enum Trust {
        /// The chain leads to a CA in the trust store of the agent's host.
        Trusted = "trusted",
        /// The CA's own certificate has expired.
        OldAuthority = "old-authority",
        /// The certificate violates the name constraints of a CA.
        Constrained = "constrained",
        /// The certificate is not valid for server authentication.
        OtherUse = "other-use",
        /// An issuer in the chain is not allowed to act as a CA.
        NotAuthority = "not-authority",
        /// A certificate violates RFC 5280.
        Invalid = "invalid",
        /// The agent does not support the way in which the certificate is signed.
        Unsupported = "unsupported",
        /// The certificate names a known issuer, but its signature does not match that issuer's
        /// public key.
        OtherKey = "other-key",
        /// The chain is sound, but leads to a CA that is not in the trust store.
        UnknownAuthority = "unknown-authority",
        /// The issuer was not found: either an intermediate is missing or the CA is unknown.
        Incomplete = "incomplete",
        SelfSigned = "self-signed",
        /// The agent's host has no CA certificates installed.
        NoAuthorities = "no-authorities",
    }
}

impl Trust {
    /// Returns whether verification was inconclusive, so other clients might trust the certificate.
    pub fn is_inconclusive(self) -> bool {
        matches!(self, Trust::Unsupported | Trust::NoAuthorities)
    }

    /// Describes the result in a phrase that follows "the certificate", such as "is self-signed".
    pub fn description(self) -> &'static str {
        match self {
            Trust::Trusted => "is signed by a trusted CA",
            Trust::OldAuthority => "is signed by a CA whose own certificate has expired",
            Trust::Constrained => "violates the name constraints of its CA",
            Trust::OtherUse => "is not valid for server authentication",
            Trust::NotAuthority => "is signed by an issuer that is not a CA",
            Trust::Invalid => "is invalid according to RFC 5280",
            Trust::Unsupported => "uses a signature algorithm that tcpmon does not support",
            Trust::OtherKey => "has a signature that does not match its issuer's key",
            Trust::UnknownAuthority => "is signed by a CA that this host does not know",
            Trust::Incomplete => {
                "can't be verified: an intermediate certificate is missing, or this host does not know the CA"
            }
            Trust::SelfSigned => "is self-signed",
            Trust::NoAuthorities if cfg!(windows) => {
                "can't be verified: set SSL_CERT_FILE to a file of CA certificates"
            }
            Trust::NoAuthorities => {
                "can't be verified: install ca-certificates, or set SSL_CERT_FILE"
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificates_are_ordered_by_urgency() {
        let day = Duration::from_hours(24);
        let now = Wall(1_800_000_000_000);
        let certificate = |age_days: u32, days_left: u32, flaw, trust| Certificate {
            until: now.after(day * days_left),
            from: Some(now.before(day * age_days)),
            issuer: String::new(),
            flaw,
            trust: Some(trust),
            redirect: None,
        };
        let worst_first = [
            certificate(1, 300, Some(Flaw::OtherName), Trust::Trusted),
            certificate(80, 9, None, Trust::Trusted),
            certificate(80, 10, None, Trust::SelfSigned),
            certificate(1, 3000, None, Trust::SelfSigned),
            certificate(1, 5, None, Trust::Trusted),
            certificate(1, 60, None, Trust::NoAuthorities),
        ];
        for pair in worst_first.windows(2) {
            assert!(pair[0].is_worse_than(&pair[1], now), "{pair:?}");
            assert!(!pair[0].is_worse_than(&pair[0], now));
        }

        let tls = |index: usize, redirect: Option<&str>| {
            let redirect = redirect.map(String::from);
            let certificate = Some(Certificate { redirect, ..worst_first[index].clone() });
            Tls { version: String::new(), cipher: String::new(), certificate }
        };
        assert!(tls(5, None).may_hide(&tls(1, Some("www")), now));
        assert!(!tls(0, None).may_hide(&tls(1, Some("www")), now), "a worse one counts");
        assert!(!tls(5, Some("www")).may_hide(&tls(1, Some("www")), now), "so does a renewal");
    }
}
