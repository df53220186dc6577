//! The JSON form of probe scripts and TLS settings.
//!
//! An agent always receives an explicit list of steps. The fleet file can name a preset instead, and
//! has separate keys for TLS; [`Exchange::expand`] converts one form to the other.

use super::parse_context::ParseContext;
use super::schema::{Entry, Keys, compact, line};
use crate::base::json::{Kind, quote};
use crate::base::text::nearest;
use crate::base::units::{Family, Host, HostPort, is_host};
use crate::model::Want;
use crate::model::script::preset::{NAMES, Preset};
use crate::model::script::{
    CertRule, Expect, PATTERNS_MAX, STEPS_MAX, Script, StartTls, Step, TEXT_BYTES_MAX, escape,
    unescape,
};

const CERT_EXPECTED: &str = "\"warn\", \"required\" or \"trusted\"";

/// What a probe does after connecting, as written in a fleet or modules file.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Exchange {
    pub tls: Option<Begin>,
    /// The host name for TLS and HTTP, if it differs from the host in the address.
    pub server_name: Option<String>,
    pub cert: CertRule,
    /// If `None`, the probe only connects and, if configured, performs a TLS handshake.
    pub script: Option<FleetScript>,
}

/// When the TLS handshake starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Begin {
    /// Immediately after connecting (implicit TLS).
    AtOnce,
    /// After negotiating an upgrade in plaintext (STARTTLS).
    StartTls,
}

impl Exchange {
    pub fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        let write = |begin: &Begin| match begin {
            Begin::AtOnce => "true".to_string(),
            Begin::StartTls => quote("starttls"),
        };
        keys.means("start with TLS, or upgrade with STARTTLS");
        keys.key("tls", &mut self.tls, read_tls, write);
        keys.means("the host name for TLS and HTTP; by default the one in `address`");
        keys.checked("server_name", &mut self.server_name, "a host's name in quotes", |name| {
            let expected = || "expected a host's name such as \"www.example.org\"".to_string();
            is_host(name).then(|| name.to_string()).ok_or_else(expected)
        });
        keys.means("what a bad certificate does: warn, or fail the probe; `trusted` also verifies who signed it");
        keys.text("cert", &mut self.cert, CERT_EXPECTED);
        keys.means("the reply to expect: a preset, or a list of steps");
        keys.key("script", &mut self.script, read_fleet_script, FleetScript::json);
    }

    pub fn check(&self, object: &mut ParseContext<'_, '_>) {
        if self.begins().is_none() {
            for key in ["server_name", "cert"] {
                object.problem_of(key, "it is for TLS; add \"tls\": true");
            }
        }
        let begins_tls = |steps: &[Draft]| steps.iter().any(|step| step.tls.is_some());
        let script_starts_tls =
            matches!(&self.script, Some(FleetScript::Steps(s)) if begins_tls(s));
        if self.tls.is_some() && script_starts_tls {
            object.problem_of("tls", "the script begins TLS itself; remove one of the two");
        }

        let can_upgrade =
            matches!(&self.script, Some(FleetScript::Preset(preset)) if supports_starttls(preset));
        if self.tls == Some(Begin::StartTls) && !can_upgrade && !script_starts_tls {
            let can = NAMES.into_iter().filter(|name| supports_starttls(&Preset::new(name)));
            let can = can.collect::<Vec<_>>().join(", ");
            object.problem_of("tls", &format!("\"starttls\" goes with a preset that can: {can}"));
        }
    }

    /// Returns the effective TLS mode. The `https` preset implies TLS.
    fn begins(&self) -> Option<Begin> {
        let is_https = matches!(&self.script, Some(FleetScript::Preset(p)) if p.name == "https");
        self.tls.or(is_https.then_some(Begin::AtOnce))
    }

    /// Expands the preset and the TLS settings into explicit steps for a target at `address`.
    pub fn expand(&self, address: &HostPort) -> Script {
        // Certificates rarely list IP addresses, so the name is not checked for a literal address.
        let by_name = address.literal().is_none().then(|| address.host.to_string());
        let tls = StartTls {
            host: self.server_name.clone().or(by_name).unwrap_or_default(),
            cert: self.cert,
        };
        let mut steps = match &self.script {
            None => Vec::new(),
            Some(FleetScript::Steps(steps)) => steps.iter().filter_map(Draft::step).collect(),
            Some(FleetScript::Preset(preset)) => {
                let host = self.server_name.as_deref().map_or(address.host.clone(), Host::from);
                let named = HostPort { host, port: address.port };
                match self.tls {
                    Some(Begin::StartTls) => {
                        preset.starttls(&named, tls.clone()).unwrap_or_default()
                    }
                    _ => preset.steps(&named),
                }
            }
        };
        if self.begins() == Some(Begin::AtOnce) {
            steps.insert(0, Step::Tls(tls));
        }
        Script { steps }
    }
}

fn supports_starttls(preset: &Preset) -> bool {
    preset.starttls(&HostPort::default(), StartTls::default()).is_some()
}

fn read_tls(cx: &mut ParseContext<'_, '_>) -> Option<Begin> {
    match (cx.value.bool(), cx.value.str().as_deref()) {
        (Some(is_on), _) => is_on.then_some(Begin::AtOnce),
        (_, Some("starttls")) => Some(Begin::StartTls),
        _ => {
            cx.unexpected("expected true or \"starttls\"");
            None
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FleetScript {
    Steps(Vec<Draft>),
    Preset(Box<Preset>),
}

impl FleetScript {
    pub fn json(&self) -> String {
        match self {
            FleetScript::Steps(steps) => compact(steps.iter().cloned()),
            FleetScript::Preset(preset) if **preset == Preset::new(preset.name) => {
                quote(preset.name)
            }
            FleetScript::Preset(preset) => line(&**preset),
        }
    }
}

/// The object form of a preset, which is used when the preset has parameters.
impl Entry for Preset {
    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        keys.require(&["preset"]);
        let read =
            |cx: &mut ParseContext<'_, '_>| cx.string("a preset's name in quotes", preset_name);
        keys.key("preset", &mut self.name, read, |name| quote(name));
        keys.checked("path", &mut self.path, "a path in quotes", path);
        keys.number("status", &mut self.status, 100..=599);
        keys.checked("body", &mut self.body, "a text in quotes", body);
        keys.checked("user", &mut self.user, "a user's name in quotes", user);
        keys.comment(&mut self.comment);
    }

    fn check(&self, object: &mut ParseContext<'_, '_>) {
        if !self.is_http() {
            for key in ["path", "status", "body"] {
                object.problem_of(key, "it is for the presets \"http\" and \"https\"");
            }
        }
        if !matches!(self.name, "mysql" | "postgres") {
            object.problem_of("user", "it is for the presets \"mysql\" and \"postgres\"");
        }
    }
}

fn preset_name(text: &str) -> Result<&'static str, String> {
    let known = NAMES.into_iter().find(|name| *name == text);
    known.ok_or_else(|| match nearest(text, NAMES.into_iter()) {
        Some(near) => format!("expected a preset such as \"{near}\""),
        None => format!("expected a preset ({})", NAMES.join(", ")),
    })
}

/// Validates a database user name. The limit of 80 comes from MariaDB.
fn user(text: &str) -> Result<String, String> {
    let fits = (1..=80).contains(&text.len()) && !text.contains(char::is_control);
    fits.then(|| text.to_string()).ok_or_else(|| "expected a name of 1 to 80 bytes".to_string())
}

/// Validates the path of an HTTP request.
pub fn path(text: &str) -> Result<String, String> {
    let fits = text.starts_with('/')
        && text.len() <= TEXT_BYTES_MAX / 2
        && text.bytes().all(|b| b.is_ascii_graphic());
    let expected = || "expected a path such as \"/health\", without spaces".to_string();
    fits.then(|| text.to_string()).ok_or_else(expected)
}

fn body(text: &str) -> Result<String, String> {
    bounded(text.as_bytes().to_vec()).map(|_| text.to_string())
}

fn bounded(bytes: Vec<u8>) -> Result<Vec<u8>, String> {
    let fits = (1..=TEXT_BYTES_MAX).contains(&bytes.len());
    let expected = || format!("expected 1 to {TEXT_BYTES_MAX} bytes");
    fits.then_some(bytes).ok_or_else(expected)
}

fn read_fleet_script(cx: &mut ParseContext<'_, '_>) -> Option<FleetScript> {
    if cx.value.kind() == Kind::Array {
        return read_steps(cx).map(FleetScript::Steps);
    }
    if cx.value.kind() == Kind::Object {
        return Some(FleetScript::Preset(cx.entry::<Preset>().into()));
    }
    let name = cx.string("a list of steps, or a preset's name in quotes", preset_name)?;
    Some(FleetScript::Preset(Preset::new(name).into()))
}

/// A script step as written, before its combination of keys has been validated.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Draft {
    comment: Option<String>,
    send: Option<Vec<u8>>,
    expect: Vec<Vec<u8>>,
    expect_start: Vec<Vec<u8>>,
    reject: Vec<Vec<u8>>,
    tls: Option<String>,
    cert: CertRule,
}

impl Entry for Draft {
    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        let read = |cx: &mut ParseContext<'_, '_>| cx.string("a text in quotes", text);
        keys.means("the text to send; no line end is added");
        keys.key("send", &mut self.send, read, |bytes| quote(&escape(bytes)));
        keys.means("one of these texts must arrive after the last `send`");
        texts(keys, "expect", &mut self.expect);
        keys.means("the same, but the reply must begin with it");
        texts(keys, "expect_start", &mut self.expect_start);
        keys.means("with `expect`: the probe fails at once if a line begins with this");
        texts(keys, "reject", &mut self.reject);
        keys.means("start TLS here, for this host name; `\"\"` accepts any");
        keys.checked("tls", &mut self.tls, "a host's name in quotes", host_or_none);
        keys.means("with `tls`: as in a target");
        keys.text("cert", &mut self.cert, CERT_EXPECTED);
        keys.comment(&mut self.comment);
    }

    fn check(&self, object: &mut ParseContext<'_, '_>) {
        if self.step().is_none() {
            object.problem("a step sends, expects, or begins TLS: one of the three");
        }
    }
}

impl Draft {
    /// Converts to a [`Step`], or returns `None` unless the keys describe exactly one action.
    fn step(&self) -> Option<Step> {
        let Draft { send, expect: anywhere, expect_start: start, reject, tls, cert, .. } =
            self.clone();
        match (send, tls, anywhere.is_empty() && start.is_empty()) {
            (Some(bytes), None, true) => Some(Step::Send(bytes)),
            (None, Some(host), true) => Some(Step::Tls(StartTls { host, cert })),
            (None, None, false) => Some(Step::Expect(Expect { anywhere, start, reject })),
            _ => None,
        }
    }
}

/// Visits a key whose value is either one string or a list of strings.
fn texts(keys: &mut Keys<'_, '_>, name: &'static str, slot: &mut Vec<Vec<u8>>) {
    let read = |cx: &mut ParseContext<'_, '_>| {
        if cx.value.kind() == Kind::Array {
            return cx.list(PATTERNS_MAX, |cx| cx.string("a text in quotes", text));
        }
        cx.string("a text in quotes, or a list of them", text).map(|text| vec![text])
    };
    keys.key(name, slot, read, |texts| {
        let texts: Vec<String> = texts.iter().map(|text| quote(&escape(text))).collect();
        if texts.len() == 1 { texts.concat() } else { format!("[{}]", texts.join(",")) }
    });
}

/// Validates a TLS server name. An empty name accepts a certificate for any host.
fn host_or_none(name: &str) -> Result<String, String> {
    let expected = || "expected a host's name, or nothing between the quotes".to_string();
    (name.is_empty() || is_host(name)).then(|| name.to_string()).ok_or_else(expected)
}

fn text(text: &str) -> Result<Vec<u8>, String> {
    bounded(unescape(text)?)
}

pub fn read_script(cx: &mut ParseContext<'_, '_>) -> Option<Script> {
    Some(Script { steps: read_steps(cx)?.iter().filter_map(Draft::step).collect() })
}

fn read_steps(cx: &mut ParseContext<'_, '_>) -> Option<Vec<Draft>> {
    // The limit allows one extra step for starting TLS.
    let mut begins = 0;
    let steps = cx.list(STEPS_MAX + 1, |cx| {
        let step: Draft = cx.entry();
        begins += usize::from(step.tls.is_some());
        Some(step)
    })?;
    if begins > 1 {
        cx.problem("TLS begins twice");
    }
    Some(steps)
}

/// Visits the `family` and `want` keys.
pub fn port_keys(keys: &mut Keys<'_, '_>, family: &mut Family, want: &mut Want) {
    keys.means("the IP version to connect with");
    keys.text("family", family, "\"any\", \"4\" or \"6\" in quotes");
    keys.means("what the port has to do: accept connections, refuse them, or not accept any");
    keys.text("want", want, "\"open\", \"refused\" or \"closed\"");
}

/// Reports an IP address that contradicts `family`, and TLS or a script on a port that is expected to
/// be closed.
pub fn check_port(
    address: &HostPort,
    family: Family,
    want: Want,
    object: &mut ParseContext<'_, '_>,
) {
    if address.literal().is_some_and(|addr| !family.has(addr.ip())) {
        object.problem_of("family", &format!("{} is not an IPv{family} address", address.host));
    }
    if want != Want::Open {
        for key in ["tls", "script"] {
            object.problem_of(key, &format!("it needs an open port, not \"want\": \"{want}\""));
        }
    }
}

/// Serializes a script as a JSON list of steps, which parses back to an equal script.
pub fn script_json(script: &Script) -> String {
    let draft = |step: &Step| match step.clone() {
        Step::Send(bytes) => Draft { send: Some(bytes), ..Draft::default() },
        Step::Tls(StartTls { host, cert }) => Draft { tls: Some(host), cert, ..Draft::default() },
        Step::Expect(Expect { anywhere, start, reject }) => {
            Draft { expect: anywhere, expect_start: start, reject, ..Draft::default() }
        }
    };
    compact(script.steps.iter().map(draft))
}
