//! Finds who vouches for a server: a path of certificates from its own to an authority, each signed by the next
//! (RFC 5280, section 6).

use std::cmp::Reverse;

use super::bytes::Bytes;
use super::rules::broken_rule;
use super::x509::X509;
use crate::model::{Certificate, Flaw, Trust, Wall};
use crate::text::cut;

/// Most signatures that are verified for a chain. A stranger sends it.
const SIGNATURES_MAX: usize = 30;
/// Longest issuer that is kept, in bytes.
const ISSUER_LEN_MAX: usize = 64;

/// The certificates that a server sends, its own first. The others help to find a path.
#[derive(Debug)]
pub struct Chain<'a>(Vec<X509<'a>>);

/// A path as far as it leads. It is valid while all of the server's certificates in it are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CertPath {
    pub from: Wall,
    pub until: Wall,
    pub trust: Trust,
    /// When the authority's own certificate begins and ends, which the server need not send.
    pub authority: [Wall; 2],
}

/// An authority of which nobody asks when its certificate is valid.
const ALWAYS: [Wall; 2] = [Wall(0), Wall::LAST];

impl<'a> Chain<'a> {
    /// Reads the list in a Certificate message. Since version 1.3 (`is_new`), a context stands before it, and
    /// extensions behind each certificate. `None` if the server's own can't be read.
    pub fn read(message: &'a [u8], is_new: bool) -> Option<Chain<'a>> {
        let mut body = Bytes(message);
        if is_new {
            body.sized(1);
        }
        let mut list = Bytes(body.sized(3)?);
        let mut next = || {
            let certificate = list.sized(3)?;
            if is_new {
                list.sized(2)?;
            }
            Some(X509::read(certificate))
        };
        let own = next()??;
        let others = std::iter::from_fn(next).flatten();
        Some(Chain([own].into_iter().chain(others).collect()))
    }

    pub fn own(&self) -> &X509<'a> {
        &self.0[0]
    }

    pub fn bytes(&self) -> impl Iterator<Item = &'a [u8]> {
        self.0.iter().map(|certificate| certificate.whole)
    }

    /// Whether an authority with this certificate may have issued one of these.
    pub fn may_be_from(&self, authority: &[u8]) -> bool {
        let subject = X509::read(authority).map(|authority| authority.subject);
        let is_issuer = self.0.iter().any(|certificate| Some(certificate.issuer) == subject);
        is_issuer || self.own().whole == authority
    }

    /// The best path to one of these authorities, or else to where it ends.
    pub fn path(&self, authorities: &[Vec<u8>]) -> CertPath {
        let authorities = authorities.iter().filter_map(|authority| X509::read(authority));
        let authorities: Vec<X509<'_>> = authorities.collect();
        let mut search = PathSearch {
            sent: &self.0,
            authorities: &authorities,
            left: SIGNATURES_MAX,
            best: None,
        };
        search.climb(&[*self.own()]);
        search.best.expect("each search ends somewhere")
    }

    /// What the server's certificate says. `host` is the name or address that it has to be for; empty if
    /// any will do.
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
        } else {
            (!host.is_empty() && !self.own().is_for(host)).then_some(Flaw::OtherName)
        };
        let issuer = cut(&self.own().issuer_text(), ISSUER_LEN_MAX).to_string();
        Certificate { until, from: Some(from), issuer, flaw, trust: Some(trust) }
    }
}

struct PathSearch<'s, 'a> {
    sent: &'s [X509<'a>],
    authorities: &'s [X509<'s>],
    /// How many signatures may still be verified.
    left: usize,
    best: Option<CertPath>,
}

impl<'s, 'a: 's> PathSearch<'s, 'a> {
    /// Continues a path, which begins with the server's certificate, in every way.
    fn climb(&mut self, path: &[X509<'s>]) {
        let last = path[path.len() - 1];
        // Somebody may trust the server itself.
        if path.len() == 1 && self.authorities.iter().any(|known| known.whole == last.whole) {
            return self.end(path, broken_rule(path).unwrap_or(Trust::Trusted), ALWAYS);
        }
        let is_self_issued = last.issuer == last.subject;
        let mut trust = match (is_self_issued, path.len()) {
            (true, 1) => Trust::SelfSigned,
            (false, 1) => Trust::Incomplete,
            _ => Trust::UnknownAuthority,
        };
        let mut goes_on = false;
        let authorities = self.authorities.iter().map(|authority| (authority, true));
        let sent = self.sent.iter().map(|other| (other, false));
        for (issuer, is_authority) in authorities.chain(sent) {
            let is_in_path = path.iter().any(|known| known.key == issuer.key);
            if issuer.subject != last.issuer || is_in_path {
                continue;
            }
            match self.verify(issuer, &last) {
                None => trust = trust.min(Trust::Unsupported),
                // Many hosts have a self-signed certificate of their own for `localhost`.
                Some(false) if is_self_issued => {}
                Some(false) => trust = trust.min(Trust::OtherKey),
                Some(true) => {
                    let longer = [path, &[*issuer]].concat();
                    goes_on = true;
                    if is_authority {
                        let trust = broken_rule(&longer).unwrap_or(Trust::Trusted);
                        self.end(path, trust, [issuer.from, issuer.until]);
                    } else {
                        self.climb(&longer);
                    }
                }
            }
        }
        if !goes_on {
            self.end(path, trust, ALWAYS);
        }
    }

    /// Whether one has signed the other. `None`: it can't be told, or too many were verified.
    fn verify(&mut self, issuer: &X509<'_>, other: &X509<'_>) -> Option<bool> {
        self.left = self.left.checked_sub(1)?;
        issuer.has_issued(other)
    }

    /// Keeps this path if it is better than the others.
    fn end(&mut self, path: &[X509<'_>], trust: Trust, authority: [Wall; 2]) {
        let from = path.iter().map(|certificate| certificate.from).max().unwrap_or_default();
        let until = path.iter().map(|certificate| certificate.until).min().unwrap_or_default();
        let found = CertPath { from, until, trust, authority };
        let worth = |path: &CertPath| (path.trust, Reverse(path.until.min(path.authority[1])));
        if self.best.is_none_or(|best| worth(&found) < worth(&best)) {
            self.best = Some(found);
        }
    }
}

#[cfg(test)]
mod tests;
