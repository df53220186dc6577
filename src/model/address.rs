//! A target's address as users write and see it: `HOST:PORT`, `ping://HOST`, `dns://SERVER/NAME`,
//! `heartbeat:PERIOD` or `heartbeat:SCHEDULE`.

use std::fmt;

use std::net::Ipv4Addr;
use std::str::FromStr;
use std::sync::Arc;

use super::cron::Cron;
use super::heartbeat::{CronHeartbeat, PERIOD};
use super::{CheckKind, DnsCheck, Heartbeat};
use crate::base::json::text_fields;
use crate::base::text::QUOTES;
use crate::base::units::{
    Host, HostPort, format_duration, parse_human_duration, refuse_mistaken_host,
};

/// The placeholder port of a ping target. ICMP has no ports, but the format doesn't allow records
/// whose address lacks one. Nothing connects to this port.
const PING_PLACEHOLDER_PORT: u16 = 7;
const DNS_PORT: u16 = 53;
/// The port of DNS over TLS, which answers no query over UDP.
const DNS_TLS_PORT: u16 = 853;

const PING_EXPECTED: &str = "expected ping://HOST without a port, such as \"ping://10.0.0.7\"";
const DNS_EXPECTED: &str = "expected dns://SERVER/NAME such as \"dns://10.0.0.2/example.org\"";

const HEARTBEAT_EXPECTED: &str = "expected heartbeat:PERIOD with a period from 5s to 366d, such as \"heartbeat:1d\", or a cron schedule such as \"heartbeat:30 2 * * 1-5\"";

/// A target's full address: an endpoint (host and port) and the kind of check to run on it.
///
/// Configurations and all user-facing output use this form. Stored records contain only the
/// endpoint.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TargetAddress {
    /// The host and port that are contacted.
    pub endpoint: HostPort,
    pub kind: CheckKind,
}

text_fields!(TargetAddress);

impl TargetAddress {
    /// Returns the address of a target. Settings of `kind` that are not part of the address syntax,
    /// such as the expected DNS answer, are dropped.
    pub fn new(endpoint: &HostPort, kind: &CheckKind) -> TargetAddress {
        let mut kind = if kind.uses_tcp() { CheckKind::Tcp } else { kind.clone() };
        match &mut kind {
            CheckKind::Dns(check) => check.answer = None,
            CheckKind::Heartbeat(heartbeat) => *heartbeat = Heartbeat::new(heartbeat.period),
            CheckKind::Cron(cron) => *cron = Arc::new(CronHeartbeat::new(cron.schedule.clone())),
            _ => {}
        }
        TargetAddress { endpoint: endpoint.clone(), kind }
    }

    /// Parses a host name or IP address without a port as the address of a ping target.
    pub fn ping(host: &str) -> Result<TargetAddress, String> {
        refuse_mistaken_host(host)?;
        let endpoint = with_port(host, PING_PLACEHOLDER_PORT).ok_or(PING_EXPECTED)?;
        Ok(TargetAddress { endpoint, kind: CheckKind::Ping })
    }

    /// Extracts the period or schedule after `heartbeat:`, without validating it. Returns `None` for
    /// any other text, including a `host:port` address whose host is named `heartbeat`.
    pub fn heartbeat_period(text: &str) -> Option<&str> {
        let (scheme, period) = text.split_once(':')?;
        let is_port = period.bytes().all(|byte| byte.is_ascii_digit());
        (scheme.eq_ignore_ascii_case("heartbeat") && !is_port).then_some(period)
    }

    fn heartbeat(period: &str) -> Result<TargetAddress, String> {
        let kind = if Cron::resembles(period) {
            CheckKind::Cron(Arc::new(CronHeartbeat::new(period.parse()?)))
        } else {
            let period = parse_human_duration(period).ok().filter(|period| PERIOD.contains(period));
            CheckKind::Heartbeat(Heartbeat::new(period.ok_or(HEARTBEAT_EXPECTED)?))
        };
        Ok(TargetAddress { endpoint: Heartbeat::endpoint(), kind })
    }

    /// Parses the part of a DNS URI (RFC 4501) that follows `dns://`.
    fn dns(text: &str) -> Result<TargetAddress, String> {
        refuse_mistaken_host(text)?;
        // A host name alone could be the server or the name to look up.
        let server = text.trim_end_matches('/');
        let at_ip = with_port(server, DNS_PORT).filter(|endpoint| endpoint.literal().is_some());
        if let Some(endpoint) = at_ip.or_else(|| server.parse().ok()) {
            if endpoint.port == DNS_TLS_PORT {
                return Ok(endpoint.into());
            }
            return Ok(TargetAddress {
                endpoint,
                kind: CheckKind::Dns(DnsCheck::unnamed().into()),
            });
        }
        let (server, question) = text.split_once('/').ok_or(DNS_EXPECTED)?;
        if question.is_empty() || question.starts_with('?') {
            return Err(DNS_EXPECTED.to_string());
        }
        let endpoint = with_port(server, DNS_PORT).or_else(|| server.parse().ok());
        let endpoint = endpoint.ok_or(DNS_EXPECTED)?;
        let check = DnsCheck::parse_question(question)?;
        Ok(TargetAddress { endpoint, kind: CheckKind::Dns(Box::new(check)) })
    }
}

/// Parses a host without a port and adds `port`. The brackets of an IPv6 address are optional.
fn with_port(host: &str, port: u16) -> Option<HostPort> {
    let ipv6 = Host::parse_ipv6(host).map(|host| HostPort { host, port });
    ipv6.or_else(|| format!("{host}:{port}").parse().ok())
}

/// Formats a host for use in a URL, where an IPv6 address needs brackets.
fn url_host(host: &Host) -> String {
    if host.is_ipv6() { format!("[{host}]") } else { host.to_string() }
}

impl From<HostPort> for TargetAddress {
    fn from(endpoint: HostPort) -> TargetAddress {
        TargetAddress { endpoint, kind: CheckKind::Tcp }
    }
}

impl FromStr for TargetAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<TargetAddress, String> {
        let text = text.trim_matches(QUOTES);
        if let Some(period) = TargetAddress::heartbeat_period(text) {
            return TargetAddress::heartbeat(period);
        }
        let (scheme, rest) = text.split_once("://").unwrap_or_default();
        match scheme.to_ascii_lowercase().as_str() {
            "ping" | "icmp" => TargetAddress::ping(rest.trim_suffix('/')),
            "dns" => TargetAddress::dns(rest),
            _ if text.parse::<Ipv4Addr>().is_ok() => {
                Err(format!("expected HOST:PORT such as \"{text}:443\", or \"ping://{text}\""))
            }
            _ => Ok(text.parse::<HostPort>()?.into()),
        }
    }
}

impl fmt::Display for TargetAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let TargetAddress { endpoint, kind } = self;
        match kind {
            CheckKind::Ping => f.pad(&format!("ping://{}", url_host(&endpoint.host))),
            CheckKind::Dns(check) if !check.is_named => f.pad(&format!("dns://{endpoint}")),
            CheckKind::Dns(check) if endpoint.port == DNS_PORT => {
                f.pad(&format!("dns://{}/{check}", url_host(&endpoint.host)))
            }
            CheckKind::Dns(check) => f.pad(&format!("dns://{endpoint}/{check}")),
            CheckKind::Heartbeat(heartbeat) => {
                f.pad(&format!("heartbeat:{}", format_duration(heartbeat.period)))
            }
            CheckKind::Cron(cron) => f.pad(&format!("heartbeat:{}", cron.schedule)),
            _ => endpoint.fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_written_in_one_form_that_parses_back() {
        for (text, written, endpoint) in [
            ("db:5432", "db:5432", "db:5432"),
            ("ping:80", "ping:80", "ping:80"),
            ("dns:53", "dns:53", "dns:53"),
            ("Heartbeat: 0,30  2 * * Mon", "heartbeat:0,30 2 * * Mon", "heartbeat.localhost:1"),
            ("heartbeat:@daily", "heartbeat:@daily", "heartbeat.localhost:1"),
            ("ping://10.0.0.7", "ping://10.0.0.7", "10.0.0.7:7"),
            ("ICMP://printer.lan/", "ping://printer.lan", "printer.lan:7"),
            ("ping://2001:db8::7", "ping://[2001:db8::7]", "[2001:db8::7]:7"),
            ("ping://bücher.example", "ping://xn--bcher-kva.example", "xn--bcher-kva.example:7"),
            ("dns://10.0.0.2/example.org", "dns://10.0.0.2/example.org", "10.0.0.2:53"),
            ("dns://ns:53/example.org.?type=a", "dns://ns/example.org", "ns:53"),
            ("dns://[::1]:5353/a?TYPE=aaaa", "dns://[::1]:5353/a?type=AAAA", "[::1]:5353"),
            ("dns://[::1]/_dmarc.a?class=IN;type=16", "dns://[::1]/_dmarc.a?type=TXT", "[::1]:53"),
            ("dns://ns/.?type=NS", "dns://ns/.?type=NS", "ns:53"),
            ("dns://ns/bücher.example", "dns://ns/xn--bcher-kva.example", "ns:53"),
        ] {
            let address: TargetAddress = text.parse().unwrap();
            assert_eq!(address.to_string(), written);
            assert_eq!(address.endpoint.to_string(), endpoint);
            assert_eq!(written.parse(), Ok(address));
        }
    }

    #[test]
    fn a_bad_address_is_refused_with_the_expected_form() {
        let long_label = format!("dns://ns/{}.org", "x".repeat(64));
        for (text, expected) in [
            ("10.0.0.7", "HOST:PORT"),
            ("heartbeat:H * * * *", "for the minute"),
            ("heartbeat:CRON_TZ=UTC 0 2 * * *", "expected a cron schedule"),
            ("ping://", "ping://HOST"),
            ("ping://10.0.0.7:80", "without a port"),
            ("ping://10.0.0.300", "ping://HOST"),
            ("ping://a b", "ping://HOST"),
            ("ping://a/b", "ping://HOST"),
            ("dns://example.org", "dns://SERVER/NAME"),
            ("dns://10.0.0.2/?type=A", "dns://SERVER/NAME"),
            ("dns:///example.org", "dns://SERVER/NAME"),
            ("dns://ns:0/example.org", "dns://SERVER/NAME"),
            ("dns://ns/a..b", "a domain name"),
            ("dns://ns/a/b", "a domain name"),
            (&long_label, "a domain name"),
            ("dns://ns/a?type=SRV", "\"A\", \"AAAA\""),
            ("dns://ns/a?type=A;type=MX", "one type"),
            ("dns://ns/a?class=CH", "?type=AAAA"),
            ("dns://ns/a?typo=A", "?type=AAAA"),
        ] {
            let error = text.parse::<TargetAddress>().unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
