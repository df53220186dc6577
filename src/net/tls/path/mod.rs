//! Certification path building (RFC 5280, section 6).
//!
//! Searches for a path from the server's certificate to a trusted CA in which each certificate is
//! signed by the next.

use std::cmp::Reverse;

use super::bytes::Bytes;
use super::path_rules::first_violation;
use super::x509::X509;
use crate::base::text::truncate;
use crate::model::{Certificate, Flaw, Trust, Wall};

/// Maximum number of signatures to verify per chain, which limits the work that a server can cause.
const SIGNATURES_MAX: usize = 30;
/// Maximum length of the stored issuer name, in bytes.
const ISSUER_LEN_MAX: usize = 64;

/// The certificates that a server sent: its own, followed by candidate intermediates.
#[derive(Debug)]
pub struct Chain<'a>(Vec<X509<'a>>);

/// The result of searching for a path from a server's certificate to a trusted CA. Of the
/// certificates in the path, those that the server sent are all valid between `from` and `until`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CertPath {
    pub from: Wall,
    pub until: Wall,
    pub trust: Trust,
    /// The start and end of the validity period of the trusted CA's certificate. That certificate
    /// comes from the trust store, so the server may not have sent it.
    pub authority: [Wall; 2],
}

/// An unlimited validity period, for use when no CA certificate restricts it.
const ALWAYS: [Wall; 2] = [Wall(0), Wall::LAST];

impl<'a> Chain<'a> {
    /// Parses the body of a Certificate message. Returns `None` if the leaf certificate is
    /// malformed.
    ///
    /// TLS 1.3 adds a request context before the list, and extensions after each certificate.
    pub fn read(message: &'a [u8], is_tls13: bool) -> Option<Chain<'a>> {
        let mut body = Bytes(message);
        if is_tls13 {
            body.length_prefixed(1);
        }
        let mut list = Bytes(body.length_prefixed(3)?);
        let mut certificates = vec![X509::read(next_entry(&mut list, is_tls13)?)?];
        while let Some(der) = next_entry(&mut list, is_tls13) {
            certificates.extend(X509::read(der));
        }
        Some(Chain(certificates))
    }

    pub fn leaf(&self) -> &X509<'a> {
        &self.0[0]
    }

    pub fn bytes(&self) -> impl Iterator<Item = &'a [u8]> {
        self.0.iter().map(|certificate| certificate.whole)
    }

    /// Returns whether the CA certificate `authority` could have issued any certificate in the
    /// chain, or is itself the leaf.
    pub fn may_be_from(&self, authority: &[u8]) -> bool {
        let subject = X509::read(authority).map(|authority| authority.subject);
        let is_issuer = self.0.iter().any(|certificate| Some(certificate.issuer) == subject);
        is_issuer || self.leaf().whole == authority
    }

    /// Returns a certification path from the leaf to one of the trusted `authorities`. If there is no
    /// valid path, the result says why the certificate is not trusted.
    pub fn path(&self, authorities: &[Vec<u8>]) -> CertPath {
        let authorities = authorities.iter().filter_map(|authority| X509::read(authority));
        let authorities: Vec<X509<'_>> = authorities.collect();
        let mut search = PathSearch {
            sent: &self.0,
            authorities: &authorities,
            budget: SIGNATURES_MAX,
            best: None,
        };
        search.extend_path(&[*self.leaf()]);
        search.best.expect("a search records at least one path")
    }

    /// Summarises the leaf certificate and checks its dates and host name. An empty `host` skips
    /// the name check.
    pub fn summary(&self, host: &str, now: Wall, path: CertPath) -> Certificate {
        let CertPath { from, until, mut trust, authority: [authority_from, authority_until] } =
            path;
        if trust == Trust::Trusted && authority_until <= now {
            trust = Trust::OldAuthority;
        }
        let flaw = if until <= now {
            Some(Flaw::Expired)
        } else if from.max(authority_from) > now {
            Some(Flaw::NotYet)
        } else if !host.is_empty() && !self.leaf().is_for(host) {
            Some(Flaw::OtherName)
        } else {
            None
        };
        let issuer = truncate(&self.leaf().issuer_text(), ISSUER_LEN_MAX).to_string();
        let from = self.lifetime_start(path);
        Certificate { until, from, issuer, flaw, trust: Some(trust), redirect: None }
    }

    /// Returns the start of the certificate that ends `path` by expiring first. If several expire
    /// together, the oldest counts, because some CAs cut a certificate short at their own end.
    fn lifetime_start(&self, path: CertPath) -> Option<Wall> {
        let sent = self.0.iter().map(|certificate| [certificate.from, certificate.until]);
        let expiring = sent.chain([path.authority]).filter(|[_, until]| *until == path.until);
        expiring.map(|[from, _]| from).min()
    }
}

/// Reads the next certificate from the list in a Certificate message, skipping its extensions.
fn next_entry<'a>(list: &mut Bytes<'a>, is_tls13: bool) -> Option<&'a [u8]> {
    let certificate = list.length_prefixed(3)?;
    if is_tls13 {
        list.length_prefixed(2)?;
    }
    Some(certificate)
}

/// A depth-first search for the best certification path.
struct PathSearch<'s, 'a> {
    sent: &'s [X509<'a>],
    authorities: &'s [X509<'s>],
    /// How many more signature verifications this search may perform.
    budget: usize,
    best: Option<CertPath>,
}

impl<'s, 'a: 's> PathSearch<'s, 'a> {
    /// Tries every possible issuer of the last certificate in `path`, which starts with the leaf.
    fn extend_path(&mut self, path: &[X509<'s>]) {
        let last = path[path.len() - 1];
        // Stop searching if the leaf certificate itself is in the trust store.
        if path.len() == 1
            && self.authorities.iter().any(|certificate| certificate.whole == last.whole)
        {
            return self.record_path(path, first_violation(path).unwrap_or(Trust::Trusted), ALWAYS);
        }
        let is_self_issued = last.issuer == last.subject;
        // The verdict to record if no issuer is found.
        let mut trust = match (is_self_issued, path.len()) {
            (true, 1) => Trust::SelfSigned,
            (false, 1) => Trust::Incomplete,
            _ => Trust::UnknownAuthority,
        };
        let mut found_issuer = false;
        let authorities = self.authorities.iter().map(|authority| (authority, true));
        let sent = self.sent.iter().map(|other| (other, false));
        for (issuer, is_authority) in authorities.chain(sent) {
            let is_in_path = path.iter().any(|certificate| certificate.key == issuer.key);
            if issuer.subject != last.issuer || is_in_path {
                continue;
            }
            match self.verify(issuer, &last) {
                None => trust = trust.min(Trust::Unsupported),
                // Ignore a signature mismatch if the certificate is self-issued. The candidate
                // issuer may be unrelated, because self-signed certificates often share a name such
                // as `localhost`.
                Some(false) if is_self_issued => {}
                Some(false) => trust = trust.min(Trust::OtherKey),
                Some(true) => {
                    let extended_path = [path, &[*issuer]].concat();
                    found_issuer = true;
                    if is_authority {
                        let trust = first_violation(&extended_path).unwrap_or(Trust::Trusted);
                        self.record_path(path, trust, [issuer.from, issuer.until]);
                    } else {
                        self.extend_path(&extended_path);
                    }
                }
            }
        }
        if found_issuer {
            return;
        }
        if trust == Trust::UnknownAuthority {
            // Some systems tolerate this verdict, so it must mean that nothing else is wrong.
            trust = first_violation(path).unwrap_or(trust);
        }
        self.record_path(path, trust, ALWAYS);
    }

    /// Returns whether `issuer` signed `other`, or `None` if the algorithm is unsupported or the
    /// verification budget is exhausted.
    fn verify(&mut self, issuer: &X509<'_>, other: &X509<'_>) -> Option<bool> {
        self.budget = self.budget.checked_sub(1)?;
        issuer.has_issued(other)
    }

    /// Stores a complete certification path if it is the best one found so far. The most trusted
    /// path is best. Among equally trusted paths, the one that expires last is best.
    fn record_path(&mut self, path: &[X509<'_>], trust: Trust, authority: [Wall; 2]) {
        let from = path.iter().map(|certificate| certificate.from).max().unwrap_or_default();
        let until = path.iter().map(|certificate| certificate.until).min().unwrap_or_default();
        let found = CertPath { from, until, trust, authority };
        let rank = |path: &CertPath| (path.trust, Reverse(path.until.min(path.authority[1])));
        if self.best.is_none_or(|best| rank(&found) < rank(&best)) {
            self.best = Some(found);
        }
    }
}

#[cfg(test)]
mod tests;
