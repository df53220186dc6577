//! Reads the keys that together say what a target checks: its address or URL, `port` and `type`.
//!
//! A URL means what it does for `add`, and a type what it does for the importer. Where two keys
//! disagree, neither wins, because the result could check less than the user thinks.

use crate::base::secret::{split_login, split_user_info};
use crate::base::units::{HostPort, refuse_mistaken_host};
use crate::config::parse_context::{ParseContext, scalar};
use crate::config::schema::Keys;
use crate::config::script::{Exchange, TlsMode};
use crate::config::{TCP_KEYS, synonyms};
use crate::fleet::target_address::{PresetScheme, parse_written_address, preset_scheme};
use crate::model::script::preset;
use crate::model::{CheckKind, TargetAddress, Want};

const URL_EXPECTED: &str = "expected a URL with its scheme, such as \"https://example.org/health\"";

/// The value of `type`.
#[derive(Clone, Copy)]
enum Protocol {
    Tcp,
    Ping,
    Preset(PresetScheme),
}

/// The value of `address`, or of one of its spellings.
enum Location {
    /// A host without a port, as the address that pings it.
    Host(TargetAddress),
    /// An address in the canonical form.
    Address(TargetAddress),
    Url(TargetAddress, Exchange),
}

/// What a target's other keys say about its address.
struct Qualifiers {
    protocol: Option<Protocol>,
    port: Option<u16>,
    /// A key that only a TCP check can have.
    tcp_key: Option<&'static str>,
}

/// Returns the target's address, and the `script` and `tls` that its URL or type stands for.
pub(super) fn take_check(keys: &mut Keys<'_, '_>) -> Option<(TargetAddress, Exchange)> {
    let protocol = keys
        .take(&synonyms::PROTOCOL)
        .map(|(_, mut cx)| cx.string("a type such as \"tcp\"", parse_protocol));
    let mut port = None;
    keys.number(synonyms::PORT, &mut port, 1..=u16::MAX);
    let has_faulty_port = port.is_none() && keys.given_or_empty(synonyms::PORT).is_some();
    let tcp_key = TCP_KEYS.into_iter().find(|key| keys.given(key).is_some());

    let (key, mut cx) = take_location(keys)?;
    let location = cx.string("HOST:PORT in quotes", |text| parse_location(key, text))?;
    if matches!(protocol, Some(None)) || has_faulty_port {
        // That value has been reported, and any advice about the address would be a guess.
        return None;
    }
    let source = if matches!(location, Location::Url(..)) { "the URL" } else { "the type" };
    let qualifiers = Qualifiers { protocol: protocol.flatten(), port, tcp_key };
    let (address, mut exchange) =
        qualifiers.apply(key, location).map_err(|message| cx.problem(message)).ok()?;

    if exchange.http_preset().is_none() && cx.value.str().is_some_and(|url| has_password(&url)) {
        cx.problem("only HTTP checks use a password; remove it from the URL");
    }
    if !matches!(address.kind, CheckKind::Dns(_)) {
        keys.context()?.exclude_keys(&["answer"]);
    }
    if exchange.tls == Some(TlsMode::StartTls) && keys.given("tls").is_some() {
        // STARTTLS is only the default of `submission`.
        exchange.tls = None;
    }
    refuse_overlap(keys, source, &address, &exchange);
    Some((address, exchange))
}

/// Takes the member that has the address or the URL, and returns its key and value.
fn take_location<'k, 'v>(
    keys: &'k mut Keys<'_, 'v>,
) -> Option<(&'static str, ParseContext<'k, 'v>)> {
    if keys.given(synonyms::URL).is_some() {
        let message = "\"url\" gives the address too; put the host there, and remove this key";
        keys.refuse(&synonyms::ADDRESS, message);
        return keys.take(&[synonyms::URL]);
    }
    if synonyms::ADDRESS.iter().all(|key| keys.given(key).is_none()) {
        keys.problem("\"address\" is missing");
    } else {
        keys.context()?.exclude_keys(&synonyms::ADDRESS);
    }
    keys.take(&synonyms::ADDRESS)
}

fn parse_protocol(text: &str) -> Result<Protocol, String> {
    let remedy = match &*text.to_ascii_lowercase() {
        "tcp" => return Ok(Protocol::Tcp),
        "ping" | "icmp" => return Ok(Protocol::Ping),
        "udp" => "UDP can't be checked".to_string(),
        "dns" => "for a query, write only \"address\": \"dns://SERVER/NAME\"".to_string(),
        "tls" | "ssl" | "cert" | "certificate" => {
            "for a certificate, write only \"address\": \"tls://HOST:PORT\"".to_string()
        }
        "a" | "aaaa" | "cname" | "mx" | "ns" | "soa" | "txt" => {
            "a record's type goes into the address: \"dns://SERVER/NAME?type=MX\"".to_string()
        }
        "cron" => "for a job, write \"cron\": \"SCHEDULE\" in place of \"type\"".to_string(),
        "heartbeat" | "push" => {
            "for a job, write \"address\": \"heartbeat:1d\" in place of \"type\" and \"interval\""
                .to_string()
        }
        name => match preset_scheme(name) {
            Some(scheme) => return Ok(Protocol::Preset(scheme)),
            None => preset::NAMES.join(", "),
        },
    };
    Err(format!("expected \"tcp\", \"ping\" or a preset ({remedy})"))
}

fn parse_location(key: &str, text: &str) -> Result<Location, String> {
    let is_url = text.contains("://");
    if key == synonyms::URL && !is_url {
        return Err(URL_EXPECTED.to_string());
    }
    // The canonical form comes first, because `add` refuses some addresses that files may have.
    let error = match text.parse() {
        Ok(address) => return Ok(Location::Address(address)),
        Err(error) => error,
    };
    if is_url {
        let (address, exchange) = parse_written_address(text)?;
        return Ok(Location::Url(address, exchange));
    }
    refuse_mistaken_host(text)?;
    match TargetAddress::ping(text) {
        Ok(ping) => Ok(Location::Host(ping)),
        Err(_) if TargetAddress::heartbeat_period(text).is_some() => Err(error),
        Err(_) if text.contains('/') => Err(URL_EXPECTED.to_string()),
        Err(_) if key == "address" || text.contains(':') => Err(error),
        Err(_) => Err("expected a host name or an IP address".to_string()),
    }
}

/// Returns whether `url` has a password in front of its host or, as databases allow, in its query.
fn has_password(url: &str) -> bool {
    let login = split_user_info(url).and_then(|url| split_login(url.user_info));
    login.is_some() || url.split(['?', '&', ';']).any(|part| part.starts_with("password="))
}

impl Qualifiers {
    /// Returns the check of `location`, which is the value of `key`.
    fn apply(&self, key: &str, location: Location) -> Result<(TargetAddress, Exchange), String> {
        let (address, of_url) = match location {
            Location::Host(ping) => (self.complete_host(key, ping)?, None),
            // A key that needs TCP shows that the port is meant, and not a query.
            Location::Address(address)
                if address.kind.is_unnamed_query() && self.asks_for_tcp() =>
            {
                (address.endpoint.into(), None)
            }
            Location::Address(address) => (address, None),
            Location::Url(address, exchange) => (address, Some(exchange)),
        };
        self.check_port(&address)?;
        self.check_protocol(&address, of_url.as_ref())?;
        let exchange = match (of_url, self.protocol) {
            (Some(exchange), _) => exchange,
            (None, Some(Protocol::Preset(scheme))) => scheme.exchange_at(address.endpoint.port),
            (None, _) => Exchange::default(),
        };
        Ok((address, exchange))
    }

    fn asks_for_tcp(&self) -> bool {
        self.tcp_key.is_some() || matches!(self.protocol, Some(Protocol::Tcp))
    }

    /// Returns the address of a host that was written without a port.
    fn complete_host(&self, key: &str, ping: TargetAddress) -> Result<TargetAddress, String> {
        let at_port = |port| HostPort { host: ping.endpoint.host.clone(), port };
        match (self.port, self.protocol, self.tcp_key) {
            (Some(port), ..) => Ok(at_port(port).into()),
            (None, Some(Protocol::Preset(scheme)), _) => Ok(at_port(scheme.port).into()),
            (None, Some(Protocol::Ping), _) => Ok(ping),
            (None, Some(Protocol::Tcp), _) => Err("a TCP check needs a host and a \"port\"".into()),
            (None, None, Some(tcp_key)) => {
                Err(format!("\"{tcp_key}\" needs a port: write HOST:PORT, or add a \"port\""))
            }
            (None, None, None) if key != "address" => Ok(ping),
            // A forgotten port must not turn into a ping, which is up while the service is down.
            (None, None, None) => {
                // An IPv6 address may end in what was meant as its port, so it makes a bad example.
                let host = &ping.endpoint.host;
                Err(if host.is_ipv6() {
                    format!(
                        "expected HOST:PORT with an IPv6 address in brackets, or \"{ping}\", or a URL"
                    )
                } else {
                    format!(
                        "expected \"{ping}\", \"{host}:PORT\", or a URL such as \"https://{host}\""
                    )
                })
            }
        }
    }

    fn check_port(&self, address: &TargetAddress) -> Result<(), String> {
        let Some(port) = self.port else { return Ok(()) };
        if !address.kind.has_port() {
            return Err(format!("{address} has no port; remove \"port\", or write HOST:PORT"));
        }
        if address.endpoint.port != port {
            return Err(format!(
                "this means port {}, but \"port\" is {port}; write the right one after the host, and remove \"port\"",
                address.endpoint.port
            ));
        }
        Ok(())
    }

    fn check_protocol(
        &self,
        address: &TargetAddress,
        of_url: Option<&Exchange>,
    ) -> Result<(), String> {
        let agrees = match self.protocol {
            None => true,
            Some(Protocol::Tcp) => address.kind.uses_tcp(),
            Some(Protocol::Ping) if address.kind.uses_tcp() && of_url.is_none() => {
                return Err("a ping has no port; remove the port, or make the type \"tcp\"".into());
            }
            Some(Protocol::Ping) => address.kind == CheckKind::Ping,
            Some(Protocol::Preset(scheme)) => {
                address.kind.uses_tcp() && of_url.is_none_or(|exchange| scheme.describes(exchange))
            }
        };
        if agrees {
            return Ok(());
        }
        Err("the type contradicts this URL; correct one of them".to_string())
    }
}

/// Reports the keys that would replace or disable the `implied` settings, which come from `source`.
fn refuse_overlap(
    keys: &mut Keys<'_, '_>,
    source: &str,
    address: &TargetAddress,
    implied: &Exchange,
) {
    if *implied == Exchange::default() {
        return;
    }
    let turns_tls_off = keys.given("tls").is_some_and(|tls| scalar(tls) == "false");
    let sets_tls = implied.tls.is_some() || (implied.uses_tls() && turns_tls_off);
    if sets_tls {
        keys.refuse(&["tls"], &format!("{source} already sets \"tls\"; remove this key"));
    }
    if implied.script.is_some() {
        let remedy = match implied.http_preset() {
            Some(_) => "write the script's options in its place",
            None => "keep only one of the two",
        };
        keys.refuse(&["script"], &format!("{source} already sets \"script\"; {remedy}"));
    }

    let want = keys.given("want").and_then(|want| want.str()?.parse::<Want>().ok());
    if let Some(want) = want.filter(|want| *want != Want::Open) {
        keys.problem(&format!(
            "{source} requires an open port, not \"want\": \"{want}\"; replace it with \"address\": \"{address}\""
        ));
    }
}
