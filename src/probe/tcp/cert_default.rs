//! Judges a server's certificate for a check that doesn't set `cert`.
//!
//! Many healthy devices have a certificate that every client would refuse, and their owners click
//! through the warning. A check therefore fails only where its users would:
//!
//! 1. A website needs a certificate that curl accepts.
//! 2. Any server fails if the certificate that a trusted issuer made for its name has expired.
//! 3. Credentials go only to a verified server or a local host.
//!
//! What the agent can't judge, such as a certificate that isn't valid yet by its own clock, counts
//! only for the third rule.

use std::net::SocketAddr;

use crate::base::units::AddressScope;
use crate::model::{Certificate, CheckKind, Failure, FailureKind, Flaw, Target, Trust};
use crate::net::resolve::Resolver;
use crate::sys::files::ca_store::CaStore;

/// Returns whether `target` is an HTTP check of a name that isn't local, and has only public
/// addresses. `connected` is the address that the probe has reached.
pub fn is_website(resolver: &Resolver, target: &Target, connected: Option<&SocketAddr>) -> bool {
    let is_public = |addr: &SocketAddr| AddressScope::is_public(addr.ip());
    matches!(target.kind, CheckKind::Http(_))
        && connected.is_some_and(is_public)
        && !target.address.host.is_local()
        && resolver.cached(&target.address).is_some_and(|addrs| addrs.iter().all(is_public))
}

/// What depends on the certificate of one connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stakes {
    pub is_website: bool,
    /// Whether credentials will be sent to a host that isn't local.
    pub risks_credentials: bool,
}

impl Stakes {
    /// Returns the stakes of the first connection to `target`, which has reached `connected`.
    pub fn of(resolver: &Resolver, target: &Target, connected: Option<&SocketAddr>) -> Stakes {
        Stakes {
            is_website: is_website(resolver, target, connected),
            risks_credentials: target.sends_credentials() && !target.address.host.is_local(),
        }
    }

    /// Returns whether the server must prove that it holds its certificate's key.
    pub fn needs_proof(self) -> bool {
        self.is_website || self.risks_credentials
    }

    /// Fails if the certificate makes the target down. `is_for_host` is whether it has the host's name.
    pub fn check_validity(
        self,
        certificate: &Certificate,
        is_for_host: bool,
    ) -> Result<(), Failure> {
        let has_lapsed = certificate.flaw == Some(Flaw::Expired)
            && certificate.trust == Some(Trust::Trusted)
            && is_for_host;
        match fault(certificate, is_for_host) {
            Some(fault) if self.is_website || has_lapsed => {
                let remedies = remedies("cert=warn accepts it", certificate.trust);
                let text = format!("its certificate {fault} ({remedies})");
                Err(Failure { why: FailureKind::Mismatch, text })
            }
            _ => Ok(()),
        }
    }

    /// Fails if credentials must not be sent. The certificate is `None` if it is unreadable.
    pub fn check_identity(
        self,
        certificate: Option<&Certificate>,
        is_for_host: bool,
    ) -> Result<(), Failure> {
        let trust = certificate.and_then(|certificate| certificate.trust);
        let doubt = certificate.map_or(Some("can't be read"), |certificate| {
            fault(certificate, is_for_host)
                .or(certificate.flaw.map(Flaw::description))
                .or(trust.filter(|trust| *trust != Trust::Trusted).map(Trust::description))
        });
        let Some(doubt) = doubt.filter(|_| self.risks_credentials) else { return Ok(()) };
        let remedies = remedies("cert=warn sends them", trust);
        let text =
            format!("no credentials were sent, because its certificate {doubt} ({remedies})");
        Err(Failure { why: FailureKind::Unsupported, text })
    }
}

/// Describes why curl would refuse the certificate, if the agent can tell that it would.
fn fault(certificate: &Certificate, is_for_host: bool) -> Option<&'static str> {
    if certificate.flaw == Some(Flaw::Expired) {
        return Some(Flaw::Expired.description());
    }
    let other_name = (!is_for_host).then_some(Flaw::OtherName.description());
    certificate.distrust().map(Trust::description).or(other_name)
}

/// Adds any variable that hides the system's CAs to `remedy`, if no CA was found.
fn remedies(remedy: &str, trust: Option<Trust>) -> String {
    let lacks_ca = trust >= Some(Trust::UnknownAuthority);
    match CaStore::WithSystem.describe_override() {
        Some(cause) if lacks_ca => format!("{remedy}; {cause}"),
        _ => remedy.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::{KeyRule, parse_fleet};
    use crate::model::Wall;
    use crate::sys::clock;

    const TOKEN: &str = r#""script": {"preset": "https", "headers": {"X-Api-Key": "k"}}"#;

    /// Returns the stakes of a target with this host and these keys.
    fn stakes(host: &str, keys: &str) -> Stakes {
        let text = format!(r#"{{"targets": [{{"name": "t", "address": "{host}:443", {keys}}}]}}"#);
        let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
        let target = fleet.resolved_in(&fleet.targets[0], &|_| Some("k".to_string()));
        let resolver = Resolver::with(|name| {
            let (public, private) = ([203, 0, 113, 7].into(), [192, 168, 1, 7].into());
            Ok(match name {
                "inside.example.org" => vec![private],
                "both.example.org" => vec![public, private],
                _ => vec![public],
            })
        });
        let deadline = clock::mono().after(std::time::Duration::from_mins(10));
        let addrs = resolver.resolve(&target.address, deadline).unwrap();
        Stakes::of(&resolver, &target, target.address.literal().is_none().then_some(&addrs[0]))
    }

    /// Returns `u`, `d` or `?` for up, down or unknown.
    fn state(stakes: Stakes, certificate: &Certificate, is_for_host: bool) -> char {
        let verdict = stakes.check_validity(certificate, is_for_host);
        let Err(failure) = verdict.and(stakes.check_identity(Some(certificate), is_for_host))
        else {
            return 'u';
        };
        assert!(failure.text.contains("cert=warn"), "{}", failure.text);
        if failure.why.is_agent_side() { '?' } else { 'd' }
    }

    #[test]
    fn the_state_depends_on_certificate_host_and_credentials() {
        use Flaw::{Expired, NotYet, OtherName};
        use Trust::*;
        let https = r#""script": "https""#;
        let named = r#""server_name": "shop.example.org","#;
        // Each column of the table has hosts and keys that must behave alike.
        let website = [("shop.example.org", https.to_string())];
        let website_with_token = [("shop.example.org", TOKEN.to_string())];
        let others = [
            ("shop.example.org", r#""tls": true, "script": "imap""#.to_string()),
            ("inside.example.org", https.to_string()),
            ("both.example.org", https.to_string()),
            ("203.0.113.7", format!("{named} {https}")),
            ("nas.lan", https.to_string()),
            ("nas.lan", TOKEN.to_string()),
            ("nas", TOKEN.to_string()),
            ("192.168.1.7", format!("{named} {TOKEN}")),
        ];
        let others_with_token = [
            ("inside.example.org", TOKEN.to_string()),
            ("both.example.org", TOKEN.to_string()),
            ("203.0.113.7", TOKEN.to_string()),
            ("shop.example.org", r#""tls": true, "script": [{"send": "AUTH k"}]"#.to_string()),
        ];
        let columns = [&website[..], &website_with_token, &others, &others_with_token];

        for (flaw, trust, is_for_host, expected) in [
            (None, Trusted, true, "uuuu"),
            (Some(Expired), Trusted, true, "dddd"),
            (Some(Expired), Trusted, false, "ddu?"),
            (Some(Expired), SelfSigned, true, "ddu?"),
            (Some(OtherName), Trusted, false, "ddu?"),
            // The name of an IP address is not reported as a flaw.
            (None, Trusted, false, "ddu?"),
            (None, SelfSigned, true, "ddu?"),
            (None, Incomplete, true, "ddu?"),
            (None, UnknownAuthority, true, "ddu?"),
            (None, OldAuthority, true, "ddu?"),
            (None, NoAuthorities, true, "u?u?"),
            (None, Unsupported, true, "u?u?"),
            (Some(NotYet), Trusted, true, "u?u?"),
            (Some(NotYet), SelfSigned, true, "ddu?"),
            (Some(Expired), NoAuthorities, true, "ddu?"),
        ] {
            let certificate = Certificate {
                until: Wall(0),
                from: None,
                issuer: String::new(),
                flaw,
                trust: Some(trust),
                redirect: None,
            };
            for (targets, expected) in columns.into_iter().zip(expected.chars()) {
                for (host, keys) in targets {
                    let found = state(stakes(host, keys), &certificate, is_for_host);
                    assert_eq!(found, expected, "{flaw:?} {trust} {is_for_host}: {host} {keys}");
                }
            }
        }
    }

    #[test]
    fn only_logins_variables_and_the_names_of_secrets_are_credentials() {
        for (script, is_credential) in [
            (r#"{"preset": "https", "user": "me"}"#, true),
            (r#"{"preset": "https", "headers": {"X-Id": "${ID}"}}"#, true),
            (r#"{"preset": "https", "headers": {"CF-Access-Client-Secret": "k"}}"#, true),
            (r#"{"preset": "https", "path": "/a?b=1&access_token=k"}"#, true),
            (r#"[{"tls": ""}, {"send": "a LOGIN me k\r\n"}]"#, true),
            (r#"{"preset": "https", "path": "/token?keyword=monitoring&author=anna"}"#, false),
            (r#"{"preset": "https", "headers": {"X-Forwarded-Proto": "https"}}"#, false),
            (r#"{"preset": "https", "request_body": "token=k"}"#, false),
            (r#"[{"send": "AUTH TLS\r\n"}, {"tls": ""}, {"send": "PING\r\n"}]"#, false),
        ] {
            let stakes = stakes("inside.example.org", &format!(r#""script": {script}"#));
            assert_eq!(stakes.risks_credentials, is_credential, "{script}");
            assert_eq!(stakes.check_identity(None, false).is_err(), is_credential, "{script}");
        }
    }
}
