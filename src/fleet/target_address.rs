//! Parsing of target addresses as users write them: `HOST:PORT`, or a URL, whose scheme and path
//! also determine the kind of check and the script.

use std::net::IpAddr;

use crate::base::secret::{split_login, split_user_info};
use crate::base::text::http::split_authority;
use crate::base::text::{closest_match, truncate};
use crate::base::units::{
    Host, HostPort, encode_non_ascii, host_to_ascii, percent_encode, refuse_mistaken_host,
};
use crate::config::http::{check_path, set_login};
use crate::config::script::{Exchange, FleetScript, TlsMode};
use crate::model::script::preset::Preset;
use crate::model::{CheckKind, NAME_LEN_MAX, TargetAddress};

/// The error for a line that is not recognizable as a target.
pub const EXPECTED: &str = "expected NAME=HOST:PORT such as \"nas=10.0.0.7:443\"";

const UNENCODED_PASSWORD: &str = "expected %2F, %3F and %23 for /, ? and # in a password";

/// A URL scheme with a well-known port.
struct Scheme {
    name: &'static str,
    /// The name of the built-in script that checks this protocol. If `None`, the probe only
    /// connects.
    preset: Option<&'static str>,
    port: u16,
    /// The port of the scheme's TLS variant, if it has one. That variant's name ends in an extra
    /// `s`, as in `imaps`.
    tls_port: Option<u16>,
}

const SCHEMES: &[Scheme] = &[
    Scheme { name: "https", preset: Some("https"), port: 443, tls_port: None },
    Scheme { name: "http", preset: Some("http"), port: 80, tls_port: None },
    Scheme { name: "ws", preset: None, port: 80, tls_port: Some(443) },
    Scheme { name: "ssh", preset: Some("ssh"), port: 22, tls_port: None },
    Scheme { name: "sftp", preset: Some("ssh"), port: 22, tls_port: None },
    Scheme { name: "smtp", preset: Some("smtp"), port: 25, tls_port: Some(465) },
    Scheme { name: "submission", preset: Some("smtp"), port: 587, tls_port: None },
    Scheme { name: "imap", preset: Some("imap"), port: 143, tls_port: Some(993) },
    Scheme { name: "pop3", preset: Some("pop3"), port: 110, tls_port: Some(995) },
    Scheme { name: "ftp", preset: Some("ftp"), port: 21, tls_port: Some(990) },
    Scheme { name: "redis", preset: Some("redis"), port: 6379, tls_port: Some(6379) },
    Scheme { name: "mysql", preset: Some("mysql"), port: 3306, tls_port: None },
    Scheme { name: "mariadb", preset: Some("mysql"), port: 3306, tls_port: None },
    Scheme { name: "postgres", preset: Some("postgres"), port: 5432, tls_port: None },
    Scheme { name: "postgresql", preset: Some("postgres"), port: 5432, tls_port: None },
    Scheme { name: "ldap", preset: None, port: 389, tls_port: Some(636) },
    Scheme { name: "mqtt", preset: None, port: 1883, tls_port: Some(8883) },
    Scheme { name: "amqp", preset: None, port: 5672, tls_port: Some(5671) },
    Scheme { name: "mongodb", preset: None, port: 27017, tls_port: None },
    Scheme { name: "rdp", preset: None, port: 3389, tls_port: None },
    Scheme { name: "vnc", preset: None, port: 5900, tls_port: None },
    Scheme { name: "rtsp", preset: None, port: 554, tls_port: None },
    Scheme { name: "smb", preset: None, port: 445, tls_port: None },
    Scheme { name: "ipp", preset: None, port: 631, tls_port: None },
];

/// The ports without a scheme of their own that start with TLS: DNS, SIP, syslog, IRC, and the usual
/// ones of web servers, Kubernetes and Proxmox.
const OTHER_TLS_PORTS: [u16; 8] = [853, 5061, 6514, 6697, 8443, 9443, 6443, 8006];

/// Returns whether servers at `port` usually expect a TLS handshake first.
pub(super) fn starts_with_tls(port: u16) -> bool {
    let is_tls_port = |scheme: &Scheme| scheme.tls_port == Some(port) && scheme.port != port;
    SCHEMES.iter().any(is_tls_port) || OTHER_TLS_PORTS.contains(&port)
}

/// The URL schemes that name a kind of check or a transport, rather than an application protocol.
const CHECK_SCHEMES: [&str; 5] = ["tcp", "tls", "ping", "icmp", "dns"];
/// Schemes of real protocols that resemble a supported scheme, and must not be reported as
/// misspellings.
const SIMILAR_SCHEMES: [&str; 16] = [
    "tcp4", "tcp6", "tcps", "ssl", "scp", "rsh", "mssql", "pgsql", "lmtp", "rtsps", "rtmps",
    "nntps", "xmpps", "ipps", "tds", "stomp",
];
/// Schemes of services that normally listen only on UDP, but whose hosts may have TCP ports too.
const UDP_SCHEMES: &str = "snmp snmptrap ntp sntp tftp syslog dhcp radius coap coaps rtp mdns ssdp \
    ipmi statsd netflow sflow ipsec l2tp";

/// The ports at which those services are reached over TCP after all: those for administration, and
/// for DHCP failover, RadSec, NTS, IPFIX, StatsD's console and SNMP over TLS.
const TCP_PORTS: [u16; 15] =
    [22, 23, 80, 443, 445, 3389, 8080, 8443, 647, 2083, 4460, 4740, 8126, 10161, 10162];

/// Well-known ports of UDP-only services, such as NTP, SNMP and WireGuard.
pub const UDP_PORTS: [u16; 9] = [67, 69, 123, 137, 161, 162, 500, 4500, 51820];

/// Tells the user what to write in place of a UDP service.
pub const SCHEMES_HINT: &str = "instead of a UDP service, check its host with ping://HOST, \
    or a TCP port with tcp://HOST:PORT; the other schemes are dns, tls, http, https, ssh, smtp, imap, \
    pop3, ftp, redis, mysql and postgres";

/// Returns whether the service that `scheme` names uses UDP at `port`, or by default.
pub(super) fn needs_udp(scheme: &str, port: Option<u16>) -> bool {
    match (scheme.to_ascii_lowercase().as_str(), port) {
        ("udp" | "udp4" | "udp6" | "dtls" | "quic" | "wg" | "wireguard", _) => true,
        // Besides 601 and 6514, log servers accept TCP at many ports of their own choice.
        ("syslog", Some(port)) => port == 514,
        (_, Some(port)) if TCP_PORTS.contains(&port) => false,
        (scheme, _) => UDP_SCHEMES.split(' ').any(|known| known == scheme),
    }
}

/// Returns the scheme of the first URL in `text`, in lowercase.
fn scheme_in(text: &str) -> Option<String> {
    let (before, _) = text.split_once("://")?;
    Some(before.rsplit(|c: char| !c.is_ascii_alphanumeric()).next()?.to_ascii_lowercase())
}

/// Returns whether `text` contains the URL of a UDP service.
pub fn has_udp_scheme(text: &str) -> bool {
    let (_, rest) = text.split_once("://").unwrap_or_default();
    let authority = rest.split(['/', '?', '#', ' ', '\t']).next().unwrap_or_default();
    let after_brackets = authority.rsplit(']').next().unwrap_or_default();
    let (_, port) = after_brackets.rsplit_once(':').unwrap_or_default();
    let port = port.split(|c: char| !c.is_ascii_digit()).next().unwrap_or_default();
    scheme_in(text).is_some_and(|scheme| needs_udp(&scheme, port.parse().ok()))
}

/// Returns the scheme of the URL in `text` if it names a protocol that no check speaks.
pub fn unspoken_scheme(text: &str) -> Option<String> {
    let scheme = scheme_in(text)?;
    let is_spoken = scheme_defaults(&scheme).preset.is_some() || CHECK_SCHEMES.contains(&&*scheme);
    (!is_spoken).then_some(scheme)
}

/// Returns a message if `text` contains a URL whose scheme looks misspelled, or is that of a UDP
/// service. That could otherwise go unnoticed, because the parser treats an unknown scheme as a
/// plain TCP check.
fn scheme_problem(text: &str) -> Option<String> {
    let scheme = unspoken_scheme(text)?;
    if has_udp_scheme(text) {
        return Some(format!("{scheme}:// needs UDP, which can't be checked; {SCHEMES_HINT}"));
    }
    let is_real = SIMILAR_SCHEMES.contains(&&*scheme) || needs_udp(&scheme, None);
    if is_real || scheme_defaults(&scheme).port.is_some() {
        return None;
    }
    let supported = SCHEMES.iter().map(|scheme| scheme.name).chain(CHECK_SCHEMES);
    let similar = closest_match(&scheme, supported)?;
    Some(format!(
        "{scheme}:// would only check that the port is open: did you mean {similar}://? If not, write HOST:PORT"
    ))
}

/// Returns a message if `text` contains a URL that is valid, but can't lead to the service that it
/// means. A fleet file with such a URL still loads, so that its other targets are monitored.
pub(super) fn url_mistake(text: &str) -> Option<String> {
    url_problem(text).filter(|_| has_password_as_port(text) || has_udp_scheme(text))
}

/// Returns a message if `text` contains a URL that is valid, but wouldn't check what it is meant to.
pub fn url_problem(text: &str) -> Option<String> {
    if has_password_as_port(text) {
        return Some(UNENCODED_PASSWORD.to_string());
    }
    scheme_problem(text)
}

/// Returns whether `text` contains a URL such as `postgres://shop:1984?winter@db`, in which a user and
/// the start of a password pass for the host and the port. An `@` is harmless in the path of an HTTP
/// URL, and in the value of a parameter.
fn has_password_as_port(text: &str) -> bool {
    let (_, rest) = text.split_once("://").unwrap_or_default();
    let Some((login, _)) = rest.split(' ').next().and_then(|rest| rest.split_once('@')) else {
        return false;
    };
    let (authority, tail) = split_authority(login);
    let is_http = matches!(scheme_in(text).as_deref(), Some("http" | "https" | "ws" | "wss"));
    let is_in_value = tail.split_once('?').is_some_and(|(_, query)| query.contains('='));
    let is_harmless = tail.is_empty() || is_in_value || (is_http && tail.starts_with('/'));
    authority.contains(':') && !authority.starts_with('[') && !is_harmless
}

/// The probe settings that a URL scheme implies.
#[derive(Default)]
struct SchemeDefaults {
    preset: Option<&'static str>,
    port: Option<u16>,
    /// When to start TLS. This is not needed for `https`, whose built-in script starts TLS itself.
    tls: Option<TlsMode>,
}

/// Looks up a lowercase scheme. An unknown scheme implies a plain TCP probe and no default port.
fn scheme_defaults(name: &str) -> SchemeDefaults {
    if name == "tls" {
        return SchemeDefaults { preset: None, port: Some(443), tls: Some(TlsMode::Implicit) };
    }
    for scheme in SCHEMES {
        let preset = scheme.preset;
        if name == scheme.name {
            // Mail clients refuse to submit without STARTTLS (RFC 8314, section 3.3).
            let tls = (name == "submission").then_some(TlsMode::StartTls);
            return SchemeDefaults { preset, port: Some(scheme.port), tls };
        }
        if scheme.tls_port.is_some() && name.strip_suffix('s') == Some(scheme.name) {
            return SchemeDefaults { preset, port: scheme.tls_port, tls: Some(TlsMode::Implicit) };
        }
    }
    SchemeDefaults::default()
}

/// A protocol for which there is a preset, as named by the type of a target or a row.
#[derive(Clone, Copy)]
pub(super) struct PresetScheme {
    preset: &'static str,
    pub port: u16,
    tls: Option<TlsMode>,
}

/// Looks up a protocol such as `HTTPS` or `imaps`. Returns `None` if there is no preset for it.
pub(super) fn preset_scheme(name: &str) -> Option<PresetScheme> {
    let SchemeDefaults { preset, port, tls } = scheme_defaults(&name.to_ascii_lowercase());
    Some(PresetScheme { preset: preset?, port: port?, tls })
}

impl PresetScheme {
    pub fn is_usual_port(self, port: &str) -> bool {
        port.parse() == Ok(self.port)
    }

    /// Returns whether `exchange` checks this protocol or its TLS variant.
    pub fn describes(self, exchange: &Exchange) -> bool {
        let Some(FleetScript::Preset(preset)) = &exchange.script else { return false };
        let is_same = preset.name == self.preset || (self.preset == "http" && preset.is_http());
        is_same && (exchange.uses_tls() || self.tls != Some(TlsMode::Implicit))
    }

    /// Returns the check for this protocol at `port`. People also write `HTTP` or `IMAP` for the
    /// TLS variant, so that is used on its well-known port.
    pub fn exchange_at(self, port: u16) -> Exchange {
        let secure = preset_scheme(&format!("{}s", self.preset));
        let scheme =
            secure.filter(|secure| secure.port == port && port != self.port).unwrap_or(self);
        Exchange {
            tls: scheme.tls,
            script: Some(FleetScript::Preset(Preset::new(scheme.preset).into())),
            ..Exchange::default()
        }
    }
}

/// Parses `HOST:PORT` or a URL. Returns the address, and the TLS settings and script that the URL
/// implies.
pub fn parse_address(text: &str) -> Result<(TargetAddress, Exchange), String> {
    let Some((scheme, rest)) = text.split_once("://") else {
        return Ok((text.parse()?, Exchange::default()));
    };
    // Reject a list of targets. Commas, semicolons and pipes are legal in a URL, so treat them as
    // separators only if another address follows.
    let mut later_parts = rest.split([',', ';', '|']).skip(1);
    if later_parts.any(|part| part.contains("://") || part.parse::<HostPort>().is_ok()) {
        return Err("expected one target, not several".to_string());
    }
    let scheme = scheme.to_ascii_lowercase();
    if matches!(scheme.as_str(), "ping" | "icmp" | "dns") {
        return Ok((text.parse()?, Exchange::default()));
    }
    let (endpoint, exchange) = parse_url(&scheme, rest)?;
    Ok((endpoint.into(), exchange))
}

/// Parses an address or a URL that a user typed. Unlike [`parse_address`], it refuses
/// addresses that are valid but unlikely to check what the user means.
pub fn parse_typed_address(text: &str) -> Result<(TargetAddress, Exchange), String> {
    url_problem(text).map_or_else(|| parse_written_address(text), Err)
}

/// Like [`parse_typed_address`], for a fleet file. If a password passes for a port, the check is
/// disabled.
pub(super) fn parse_written_address(text: &str) -> Result<(TargetAddress, Exchange), String> {
    if let Some(message) = scheme_problem(text) {
        return Err(message);
    }
    let (address, exchange) = parse_address(&protect_passwords(text))?;
    require_interface(&address.endpoint.host)?;
    Ok((address, Exchange { url_mistake: url_mistake(text), ..exchange }))
}

/// Fails for a link-local address without its interface, because no probe could reach it.
pub fn require_interface(host: &Host) -> Result<(), String> {
    if matches!(host, Host::Ip(IpAddr::V6(ip)) if ip.is_unicast_link_local()) {
        return Err("expected a link-local address with its interface, such as [fe80::7%eth0]:22"
            .to_string());
    }
    Ok(())
}

/// Parses a host and a port that are given separately. If `host` is itself `HOST:PORT` or a URL,
/// the two ports must agree.
pub fn parse_host_and_port(host: &str, port: &str) -> Result<(TargetAddress, Exchange), String> {
    // Ignore a trailing `.0`, because spreadsheets may export the number 443 as `443.0`.
    let Ok(port @ 1..) = port.trim_end_matches(".0").parse::<u16>() else {
        return Err(format!("expected a port from 1 to 65535, not {port}"));
    };
    match parse_address(host) {
        Ok((address, exchange)) if address.endpoint.port == port => Ok((address, exchange)),
        Ok((address, _)) if !address.kind.has_port() => {
            Err(format!("expected no port after {address}"))
        }
        Ok((address, _)) => {
            Err(format!("expected one port, not {} and {port}", address.endpoint.port))
        }
        Err(_) if host.contains("://") => Err(format!("expected the port {port} inside the URL")),
        Err(error) if refuse_mistaken_host(host).is_err() => Err(error),
        Err(_) => Ok((
            HostPort { host: (&*host_to_ascii(host)).into(), port }.into(),
            Exchange::default(),
        )),
    }
}

/// Parses a URL that has been split at `://`. The fragment is ignored. Credentials are ignored too,
/// except in an HTTP URL.
fn parse_url(scheme: &str, rest: &str) -> Result<(HostPort, Exchange), String> {
    let (authority, path) = split_authority(rest);
    let (user_info, host) = authority.rsplit_once('@').unwrap_or(("", authority));
    // Reject a password that contains an unescaped `@` and, after it, a `?` or `#`. In
    // `user:p@ss#word@host`, for example, `ss` would be mistaken for the host.
    let is_password_cut = user_info.contains(':') && !path.starts_with('/') && path.contains('@');
    if is_password_cut {
        return Err(UNENCODED_PASSWORD.to_string());
    }
    refuse_mistaken_host(host)?;
    let path = path.split('#').next().unwrap_or_default();
    let defaults = scheme_defaults(scheme);

    // Look for a port only after the closing bracket, because an IPv6 address contains colons too.
    let after_brackets = host.rsplit_once(']').map_or(host, |(_, after)| after);
    let host_and_port = if after_brackets.contains(':') {
        host.to_string()
    } else if let Some(port) = defaults.port {
        format!("{host}:{port}")
    } else {
        return Err(format!("expected a port: {scheme}://{host}:PORT"));
    };
    let address = match host_and_port.parse() {
        Err(_) if user_info.is_empty() && rest.contains('@') => {
            return Err(UNENCODED_PASSWORD.to_string());
        }
        parsed => parsed?,
    };

    let mut exchange = Exchange { tls: defaults.tls, ..Exchange::default() };
    if let Some(name) = defaults.preset {
        let mut preset = Preset::new(name);
        if preset.is_http() && !matches!(path, "" | "/") {
            preset.path = Some(check_path(&encode_path(path))?);
        }
        if preset.is_http() && !user_info.is_empty() {
            set_login(&mut preset, user_info)?;
        }
        exchange.script = Some(FleetScript::Preset(preset.into()));
    }
    Ok((address, exchange))
}

/// Converts a URL's path and query to an HTTP request target, percent-encoding every byte that is
/// not visible ASCII.
fn encode_path(path: &str) -> String {
    let slash = if path.starts_with('?') { "/" } else { "" };
    format!("{slash}{}", encode_non_ascii(path.as_bytes()))
}

/// Percent-encodes the punctuation in URL passwords, so that the target list parser does not
/// mistake it for separators or markup.
pub(super) fn protect_passwords(text: &str) -> String {
    if !text.contains('@') {
        return text.to_string();
    }
    let mut protected = String::new();
    for word in text.split_inclusive(char::is_whitespace) {
        protected += protect_password(word).as_deref().unwrap_or(word);
    }
    protected
}

/// Percent-encodes the password of the URL in `word`. Returns `None` if `word` doesn't appear to
/// contain a URL with a password.
fn protect_password(word: &str) -> Option<String> {
    const SEPARATORS: [char; 3] = [',', ';', '|'];
    let url = split_user_info(word)?;
    let (user, password) = split_login(url.user_info)?;
    // In a CSV line such as `https://host:8443,admin@example.org`, the text before the `@` looks
    // like `user:password`. Don't treat it as a password if it starts with a port number.
    let is_port = password.split(SEPARATORS).next()?.trim_matches('"').parse::<u16>().is_ok();
    if user.contains(SEPARATORS) || is_port {
        return None;
    }

    let mut protected = format!("{}{user}:", url.before);
    for character in password.chars() {
        // Leave these characters unencoded, to preserve existing percent escapes and `${VAR}`
        // references.
        if "%${}".contains(character) {
            protected.push(character);
        } else {
            protected += &percent_encode(&character.to_string());
        }
    }
    Some(format!("{protected}@{}", url.after))
}

/// Returns the default name for a target at `address`, such as `10.0.0.7-443`.
pub fn default_target_name(address: &HostPort) -> String {
    format!("{}-{}", address.host, address.port).replace([':', '%'], "-")
}

/// Returns the default name for a target of any kind, such as `10.0.0.7-443` or `10.0.0.7-ping`.
pub fn default_name_for(address: &TargetAddress) -> String {
    let suffix = match address.kind {
        CheckKind::Ping => "ping",
        CheckKind::Dns(_) if !address.kind.is_unnamed_query() => "dns",
        CheckKind::Heartbeat(_) | CheckKind::Cron(_) => {
            let name = address.to_string().replace('*', "x").replace('@', "");
            return truncate(&name, NAME_LEN_MAX).replace([':', ' ', ',', '/'], "-");
        }
        _ => return default_target_name(&address.endpoint),
    };
    format!("{}-{suffix}", address.endpoint.host).replace([':', '%'], "-")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::{Fleet, FleetTarget, KeyRule, parse_fleet};

    const ZEROS: &str = "expected an IP address without leading zeros";
    const NAME: &str = "expected a name of 1 to 128 letters, digits, '.', '_' or '-'";

    #[test]
    fn a_url_that_is_marked_as_udp_is_rejected() {
        for text in ["log syslog://h:5514/udp", "| snmp | snmp://h:1161 (UDP) |"] {
            let fleet = format!(r#"{{"targets":["{text}"]}}"#);
            let problems = parse_fleet(fleet.as_bytes(), KeyRule::Waived).unwrap_err();
            assert!(problems[0].to_string().contains("uses UDP"), "{}", problems[0]);
        }
    }

    #[test]
    fn a_url_that_cannot_work_disables_its_check() {
        for (target, remedy) in [
            (r#""a snmp://h:161""#, Some("ping://HOST")),
            (r#""a postgres://shop:1984?winter@db""#, Some("%3F")),
            (r#"{"url": "https://ann:1984?winter@nas"}"#, Some("%3F")),
            (r#""a snmp://h:10161""#, None),
            (r#""a htps://h:443""#, None),
        ] {
            let fleet = parse_fleet(format!("[{target}]").as_bytes(), KeyRule::Waived).unwrap();
            let reason = match &fleet.targets().next().unwrap().kind {
                CheckKind::Http(check) => check.disabled.clone(),
                _ => None,
            };
            assert_eq!(reason.is_some(), remedy.is_some(), "{target}");
            assert!(reason.unwrap_or_default().contains(remedy.unwrap_or("")), "{target}");
        }
    }

    #[test]
    fn a_url_is_never_cut_short() {
        for (text, path) in [
            ("w http://h/wiki/Rust_(language)", "/wiki/Rust_(language)"),
            ("w (http://h/wiki/Rust_(language))", "/wiki/Rust_(language)"),
            ("w (http://h/wiki)", "/wiki"),
            ("3cx http://h/health?of=db,cache", "/health?of=db,cache"),
            ("_web http://h/health?of=db,cache", "/health?of=db,cache"),
        ] {
            let fleet = format!(r#"{{"targets":["{text}"]}}"#);
            let fleet = parse_fleet(fleet.as_bytes(), KeyRule::Waived).unwrap().to_json();
            assert!(fleet.contains(&format!("{path}\"")), "{fleet}");
        }
    }

    #[test]
    fn targets_are_read_as_people_write_them() {
        for (text, expected) in [
            ("nas=10.0.0.7:445", "nas 10.0.0.7:445"),
            ("nas 10.0.0.7:445", "nas 10.0.0.7:445"),
            (" nas \t 10.0.0.7:445 ", "nas 10.0.0.7:445"),
            ("nas 10.0.0.7 445", "nas 10.0.0.7:445"),
            ("nas= 10.0.0.7 445", "nas 10.0.0.7:445"),
            ("www.example.org:443", "www.example.org-443 www.example.org:443"),
            ("www.example.org 443", "www.example.org-443 www.example.org:443"),
            ("[2001:db8::7]:22", "2001-db8--7-22 [2001:db8::7]:22"),
            ("[fe80::7%eth0]:22", "fe80--7-eth0-22 [fe80::7%eth0]:22"),
            ("a=ping://fe80::7%eth0", "a ping://[fe80::7%eth0]"),
            ("a=http://[fe80::7%25eth0]/", "a [fe80::7%eth0]:80"),
            ("2001:db8::7 22", "2001-db8--7-22 [2001:db8::7]:22"),
            ("nas\t\t10.0.0.7:445", "nas 10.0.0.7:445"),
            ("nas=\t10.0.0.7:445", "nas 10.0.0.7:445"),
            ("1.0 h:80", "1.0 h:80"),
            ("nas tcp://10.0.0.7 445", "expected the port 445 inside the URL"),
            ("web http://h/udp/x", "web h:80"),
            ("10.0.0.7;nas;445", "nas 10.0.0.7:445"),
            ("10.0.0.7 nas.lan nas", EXPECTED),
            ("10.0.0.7 10.0.0.7:445", "10.0.0.7 10.0.0.7:445"),
            ("nas: 10.0.0.7:445,", "nas 10.0.0.7:445"),
            ("\"nas 10.0.0.7:445\",\u{200b}", "nas 10.0.0.7:445"),
            (";h;80", "h-80 h:80"),
            ("'nas' '10.0.0.7:445'", "nas 10.0.0.7:445"),
            ("Table 1,,", EXPECTED),
            ("nas;https://h/a;;", "nas h:443"),
            ("nas\t\t445", "it has no usable IP address or host name"),
            ("10.0.0.7\t\t445", "10.0.0.7-445 10.0.0.7:445"),
            ("https://a/x,https://b/y", "expected one target, not several"),
            ("https://a/x;h:80", "expected one target, not several"),
            ("https://a/x?next=https://b/y,z", "a-443 a:443"),
            ("nas;https://h;8443", "expected one port, not 443 and 8443"),
            ("nas;10.0.0.7;8.443", "it has unclear ports"),
            ("nas;10.0.0.7;445;;", "nas 10.0.0.7:445"),
            ("nas,10.0.0.7:445", "nas 10.0.0.7:445"),
            ("\"nas\",\"10.0.0.7\",\"445\"", "nas 10.0.0.7:445"),
            ("nas\t10.0.0.7\t445", "nas 10.0.0.7:445"),
            ("tcp://10.0.0.7:445", "10.0.0.7-445 10.0.0.7:445"),
            ("https://www.example.org/health?a=b#top", "www.example.org-443 www.example.org:443"),
            ("nas", EXPECTED),
            ("nas:10.0.0.7:445", "expected HOST:PORT such as \"10.0.0.7:443\""),
            ("", EXPECTED),
            ("my nas=10.0.0.7:445", NAME),
            ("my nas 10.0.0.7:445", EXPECTED),
            ("a;b;c;d;5", "a d:5"),
            ("::1:80", "expected HOST:PORT with an IPv6 address in brackets"),
            ("nas=10.0.0.07:445", ZEROS),
            ("nas=http://010.0.0.7/", ZEROS),
            ("nas=ping://10.0.0.007", ZEROS),
            ("nas=dns://10.0.0.07/a.org", ZEROS),
            ("nas;10.0.0.07;445", "it has an IP address with leading zeros; remove them"),
            ("nas=01.02.03.org:1", "nas 01.02.03.org:1"),
            ("vpn=h:51820", "vpn h:51820"),
            ("nas=h:0", "expected HOST:PORT with a port from 1 to 65535"),
            ("n/s=h:1", NAME),
            ("=h:1", "h-1 h:1"),
            ("printer=ping://10.0.0.7", "printer ping://10.0.0.7"),
            ("ping://[::1]", "--1-ping ping://[::1]"),
            ("ping=10.0.0.7:80", "ping 10.0.0.7:80"),
            ("printer=10.0.0.7", "it has no port; to ping it, write ping://10.0.0.7"),
            ("printer 10.0.0.7 ping", "it has no port; to ping it, write ping://10.0.0.7"),
            ("printer ping://10.0.0.7 80", "expected no port after ping://10.0.0.7"),
            ("udp dns://ns/udp?class=IN;type=MX", "udp dns://ns/udp?type=MX"),
            ("dns://ns:5353/example.org", "ns-dns dns://ns:5353/example.org"),
            ("dns://ns:53", "ns-53 dns://ns:53"),
            ("dns://ns:53/", "ns-53 dns://ns:53"),
            ("https://me:a/b@h", "expected %2F, %3F and %23 for /, ? and # in a password"),
            ("a=http://me:p@ss#1@h/", UNENCODED_PASSWORD),
            ("a=http://me:p@ss@h/@user", "a h:80"),
            ("gopher://h", "expected a port: gopher://h:PORT"),
            ("bücher=https://bücher.example/", NAME),
            ("b=https://bücher.example/", "b xn--bcher-kva.example:443"),
        ] {
            let read =
                text.parse::<FleetTarget>().map(|t| format!("{} {}", t.name, t.full_address()));
            assert_eq!(read.unwrap_or_else(|problem| problem), expected, "{text}");
        }
    }

    #[test]
    fn only_misspelled_schemes_are_reported() {
        for (scheme, meant) in
            [("htps", "https"), ("HTTSP", "https"), ("htp", "http"), ("pign", "ping")]
        {
            let message = scheme_problem(&format!("a={scheme}://h:1")).unwrap();
            assert!(message.contains(&format!("did you mean {meant}://")), "{message}");
        }
        for scheme in
            ["https", "imaps", "tcp", "smb", "rtsp", "vnc", "mssql", "telnet", "nfs", "wss"]
        {
            assert_eq!(scheme_problem(&format!("a {scheme}://h:1")), None, "{scheme}");
        }
    }

    #[test]
    fn the_scheme_of_a_url_chooses_port_and_script() {
        for (text, expected) in [
            (
                "https://h/health",
                r#""address":"h:443","script":{"preset":"https","path":"/health"}"#,
            ),
            ("https://h/", r#""address":"h:443","script":"https""#),
            ("https://h/a,", r#""script":{"preset":"https","path":"/a,"}"#),
            ("http://h:8080?x", r#""address":"h:8080","script":{"preset":"http","path":"/?x"}"#),
            ("postgres://me:secret@db/x", r#""address":"db:5432","script":"postgres""#),
            ("w=https://me:a%40b@h", r#""script":{"preset":"https","user":"me","password":"a@b"}"#),
            ("http://me:${PW}@h/", r#""user":"me","password":"${PW}"}"#),
            ("http://me:a=b,h:1;(9%|*@@h", r#""password":"a=b,h:1;(9%|*@"}"#),
            ("http://me:%24%7Bx@h", r#""password":"$${x"}"#),
            ("http://token@h", r#""script":{"preset":"http","user":"token"}"#),
            ("imaps://mx", r#""address":"mx:993","tls":true,"script":"imap""#),
            ("LDAPS://[::1]", r#""address":"[::1]:636","tls":true"#),
        ] {
            let targets = vec![text.parse().unwrap()];
            let json = Fleet { targets, ..Fleet::default() }.to_json();
            let json =
                json.replace(": ", ":").replace(", ", ",").replace("{ ", "{").replace(" }", "}");
            assert!(json.contains(expected), "{text}: {json}");
        }
    }
}
