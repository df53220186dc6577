//! Hosts and `HOST:PORT` addresses.
//!
//! Parsing checks only the syntax: a parsed address can be passed to a resolver or connected to,
//! but need not exist.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::str::FromStr;

use super::{HOST_LEN_MAX, host_to_ascii};
use crate::base::json::text_fields;
use crate::base::keyword::words;
use crate::base::text::QUOTES;

text_fields!(HostPort);

/// A host name or IP address with a port from 1 to 65535.
///
/// The text form is `HOST:PORT`, with an IPv6 address in brackets: `[::1]:80`. A name consists of
/// dot-separated labels of letters, digits, `-` and `_`, and is stored in its ASCII (Punycode)
/// form. If the last label is numeric, the host must be a valid IPv4 address, because resolvers
/// would interpret it as one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HostPort {
    pub host: Host,
    /// The port, which is never 0.
    pub port: u16,
}

/// The default is a placeholder for use until the real address has been parsed.
impl Default for HostPort {
    fn default() -> HostPort {
        HostPort { host: "blank".into(), port: 1 }
    }
}

/// An IP address or a host name. An IPv6 address is displayed without brackets.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Host {
    Ip(IpAddr),
    Name(Box<str>),
}

impl From<&str> for Host {
    fn from(text: &str) -> Host {
        text.parse().map_or_else(|_| Host::Name(text.into()), Host::Ip)
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Host::Ip(ip) => write!(f, "{ip}"),
            Host::Name(name) => f.write_str(name),
        }
    }
}

impl HostPort {
    /// Returns the socket address if the host is an IP address, which needs no name resolution.
    pub fn literal(&self) -> Option<SocketAddr> {
        let Host::Ip(ip) = self.host else { return None };
        Some(SocketAddr::new(ip, self.port))
    }

    /// Returns whether the host is a loopback address, `localhost` or a subdomain of `localhost`
    /// (RFC 6761, section 6.3).
    ///
    /// A non-conforming resolver may still resolve such a name to another address.
    pub fn is_loopback(&self) -> bool {
        let name = match &self.host {
            Host::Ip(ip) => return ip.to_canonical().is_loopback(),
            Host::Name(name) => name.strip_suffix('.').unwrap_or(name),
        };
        let last = name.rsplit('.').next();
        last.is_some_and(|label| label.eq_ignore_ascii_case("localhost"))
    }
}

words! {
    /// The IP address family to use when a name resolves to several addresses.
    #[derive(Default)]
    pub enum Family {
        #[default]
        Any = "any",
        V4 = "4",
        V6 = "6",
    }
}

impl Family {
    pub fn includes(self, ip: IpAddr) -> bool {
        match self {
            Family::Any => true,
            Family::V4 => ip.is_ipv4(),
            Family::V6 => ip.is_ipv6(),
        }
    }
}

const ADDRESS_EXPECTED: &str = "expected HOST:PORT such as \"10.0.0.7:443\"";

impl FromStr for HostPort {
    type Err = String;

    fn from_str(text: &str) -> Result<HostPort, String> {
        let text = text.trim_matches(QUOTES);
        let (host, port) = text.rsplit_once(':').ok_or(ADDRESS_EXPECTED)?;
        if port.is_empty() || !port.bytes().all(|b| b.is_ascii_digit()) {
            return Err(ADDRESS_EXPECTED.into());
        }
        let port = match port.parse() {
            Ok(number) if !port.starts_with('0') => number,
            _ => return Err("expected HOST:PORT with a port from 1 to 65535".into()),
        };
        let in_brackets = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
        let host = match in_brackets.map(str::parse::<Ipv6Addr>) {
            Some(Ok(ip)) => Host::Ip(ip.into()),
            None if is_host(&host_to_ascii(host)) => (&*host_to_ascii(host)).into(),
            None if host.parse::<Ipv6Addr>().is_ok() => {
                return Err("expected HOST:PORT with an IPv6 address in brackets".into());
            }
            _ => return Err(ADDRESS_EXPECTED.into()),
        };
        Ok(HostPort { host, port })
    }
}

/// Returns whether `host` is a valid ASCII host name or IPv4 address.
pub fn is_host(host: &str) -> bool {
    let has_valid_bytes =
        host.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'-' | b'_'));
    let labels = host.strip_suffix('.').unwrap_or(host);
    if host.len() > HOST_LEN_MAX || !has_valid_bytes || labels.split('.').any(str::is_empty) {
        return false;
    }
    let last_label = labels.rsplit('.').next().unwrap_or(labels);
    let looks_numeric = last_label.bytes().all(|b| b.is_ascii_digit());
    !looks_numeric || host.parse::<Ipv4Addr>().is_ok()
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let HostPort { host, port } = self;
        match host {
            Host::Ip(IpAddr::V6(ip)) => f.pad(&format!("[{ip}]:{port}")),
            _ => f.pad(&format!("{host}:{port}")),
        }
    }
}

#[cfg(test)]
mod tests;
