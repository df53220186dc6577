//! Judges a server's certificate for a check that doesn't set `cert`.
//!
//! Many healthy devices have a certificate that every client would refuse, and their owners click
//! through the warning. A check therefore fails only where its users would:
//!
//! 1. A website needs a certificate that curl accepts.
//! 2. Any server fails if the certificate that a trusted issuer made for its name has expired.
//! 3. Credentials go only to a verified server or a local device.
//!
//! What the agent can't judge counts only for the third rule. That includes a certificate that isn't
//! valid yet by its own clock, and an unknown CA on a system that may lack public ones.

use std::net::{IpAddr, SocketAddr};

use crate::base::units::{AddressScope, Cidr, Host};
use crate::model::{Certificate, CheckKind, Failure, FailureKind, Flaw, Target, Trust};
use crate::net::position::is_nearby;
use crate::net::resolve::Resolver;
use crate::net::stream::TimedStream;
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

/// Returns whether `stream` leads to a device in a private network or in the agent's own, as the name
/// `host` promises. Outside its network, a name such as `nas.fritz.box` may resolve to a stranger.
pub fn is_local_device(host: &Host, stream: &TimedStream) -> bool {
    host.is_local() && stream.local().zip(stream.peer()).is_some_and(is_local_route)
}

fn is_local_route((local, peer): (IpAddr, IpAddr)) -> bool {
    // Routes are known only on Linux, but everywhere, the IPv6 addresses of a LAN share 64 bits.
    let shares_prefix = local.to_canonical().is_ipv6() && Cidr::new(local, 64).contains(peer);
    !AddressScope::is_public(peer) || shares_prefix || is_nearby(local, peer)
}

/// What depends on the certificate of one connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stakes {
    pub is_website: bool,
    pub sends_credentials: bool,
}

impl Stakes {
    /// Returns the stakes of the first connection to `target`, which has reached `connected`.
    pub fn of(resolver: &Resolver, target: &Target, connected: Option<&SocketAddr>) -> Stakes {
        Stakes {
            is_website: is_website(resolver, target, connected),
            sends_credentials: target.sends_credentials(),
        }
    }

    /// Returns the rules for the server named `host`, to which `stream` is connected.
    pub fn rules_for(self, host: &Host, stream: &TimedStream) -> DefaultRules {
        DefaultRules {
            is_website: self.is_website,
            risks_credentials: self.sends_credentials && !is_local_device(host, stream),
            may_lack_roots: CaStore::WithSystem.may_lack_public_roots(),
        }
    }
}

/// The rules for the certificate of one server.
#[derive(Debug, Clone, Copy)]
pub struct DefaultRules {
    is_website: bool,
    /// Whether credentials will be sent to a server that is no local device.
    risks_credentials: bool,
    /// Whether an unknown CA may be a public one that this host lacks.
    may_lack_roots: bool,
}

impl DefaultRules {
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
        match self.fault(certificate, is_for_host) {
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
            self.fault(certificate, is_for_host)
                .or(certificate.flaw.map(Flaw::description))
                .or(trust.filter(|trust| *trust != Trust::Trusted).map(Trust::description))
        });
        let Some(doubt) = doubt.filter(|_| self.risks_credentials) else { return Ok(()) };
        let remedies = remedies("cert=warn sends them", trust);
        let text =
            format!("no credentials were sent, because its certificate {doubt} ({remedies})");
        Err(Failure { why: FailureKind::Unsupported, text })
    }

    /// Describes why curl would refuse the certificate, if the agent can tell that it would.
    fn fault(self, certificate: &Certificate, is_for_host: bool) -> Option<&'static str> {
        if certificate.flaw == Some(Flaw::Expired) {
            return Some(Flaw::Expired.description());
        }
        let is_excused = |trust: &Trust| self.may_lack_roots && *trust == Trust::UnknownAuthority;
        let distrust = certificate.distrust().filter(|trust| !is_excused(trust));
        let other_name = (!is_for_host).then_some(Flaw::OtherName.description());
        distrust.map(Trust::description).or(other_name)
    }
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
    use std::net::{TcpListener, TcpStream};

    use super::*;
    use crate::fleet::{KeyRule, parse_fleet};
    use crate::model::Wall;
    use crate::sys::clock;

    const TOKEN: &str = r#""script": {"preset": "https", "headers": {"X-Api-Key": "k"}}"#;

    /// Returns the rules for a target with this host and these keys, whose server is on this host.
    fn rules(host: &str, keys: &str) -> DefaultRules {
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
        let connected = target.address.literal().is_none().then_some(&addrs[0]);
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let stream = TcpStream::connect(server.local_addr().unwrap()).unwrap();
        let rules = Stakes::of(&resolver, &target, connected)
            .rules_for(&target.address.host, &TimedStream::new(stream, deadline));
        DefaultRules { may_lack_roots: false, ..rules }
    }

    /// Returns `u`, `d` or `?` for up, down or unknown.
    fn state(rules: DefaultRules, flaw: Option<Flaw>, trust: Trust, is_for_host: bool) -> char {
        let certificate = Certificate {
            until: Wall(0),
            from: None,
            issuer: String::new(),
            flaw,
            trust: Some(trust),
            redirect: None,
        };
        let verdict = rules.check_validity(&certificate, is_for_host);
        let Err(failure) = verdict.and(rules.check_identity(Some(&certificate), is_for_host))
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
            for (targets, expected) in columns.into_iter().zip(expected.chars()) {
                for (host, keys) in targets {
                    let found = state(rules(host, keys), flaw, trust, is_for_host);
                    assert_eq!(found, expected, "{flaw:?} {trust} {is_for_host}: {host} {keys}");
                }
            }
        }
    }

    #[test]
    fn a_system_that_lacks_roots_excuses_only_an_unknown_authority() {
        use Trust::*;
        for (flaw, trust, is_for_host, expected) in [
            (None, UnknownAuthority, true, "u?"),
            (None, UnknownAuthority, false, "dd"),
            (Some(Flaw::Expired), UnknownAuthority, true, "dd"),
            (None, SelfSigned, true, "dd"),
            (None, Incomplete, true, "dd"),
            (None, NotAuthority, true, "dd"),
        ] {
            let found = [r#""script": "https""#, TOKEN].map(|keys| {
                let rules = DefaultRules { may_lack_roots: true, ..rules("shop.example", keys) };
                state(rules, flaw, trust, is_for_host)
            });
            assert_eq!(String::from_iter(found), expected, "{flaw:?} {trust} {is_for_host}");
        }
    }

    #[test]
    fn a_public_address_is_local_only_in_the_agents_own_network() {
        for (local, peer, expected) in [
            ("192.168.1.5", "10.8.0.7", true),
            ("192.168.1.5", "203.0.113.7", false),
            ("::ffff:192.168.1.5", "::ffff:203.0.113.7", false),
            ("203.0.113.7", "203.0.113.7", true),
            ("2001:db8:1::5", "2001:db8:1::7", true),
            ("2001:db8:1::5", "2001:db8:1:1::7", false),
        ] {
            let ends = (local.parse().unwrap(), peer.parse().unwrap());
            assert_eq!(is_local_route(ends), expected, "{peer}");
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
            let rules = rules("inside.example.org", &format!(r#""script": {script}"#));
            assert_eq!(rules.risks_credentials, is_credential, "{script}");
            assert_eq!(rules.check_identity(None, false).is_err(), is_credential, "{script}");
        }
    }
}
