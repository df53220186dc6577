//! What is said on a connection, as JSON. An agent gets a list of steps. In the fleet file, a
//! preset's name may stand for them, and whether they are said inside TLS is a key of its own.

use super::fields::Spot;
use super::keys::{Entry, Keys, compact, line};
use crate::json::{Kind, quote};
use crate::model::Want;
use crate::script::preset::{NAMES, Preset};
use crate::script::{
    CertRule, Expect, PATTERNS_MAX, STEPS_MAX, Script, StartTls, Step, TEXT_BYTES_MAX, escape,
    unescape,
};
use crate::text::nearest;
use crate::units::{Family, Host, HostPort, is_host};

const CERT_EXPECTED: &str = "\"warn\", \"required\" or \"trusted\"";

#[derive(Debug, Clone, PartialEq, Default)]
pub struct Exchange {
    pub tls: Option<Begin>,
    /// The host that TLS is for, if not the one of the address.
    pub server_name: Option<String>,
    pub cert: CertRule,
    /// `None`: nothing but TLS, if that.
    pub script: Option<FleetScript>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Begin {
    /// With the connection.
    AtOnce,
    /// When the server has agreed to it in clear.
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

    pub fn check(&self, object: &mut Spot<'_, '_>) {
        if self.begins().is_none() {
            for key in ["server_name", "cert"] {
                object.problem_of(key, "it is for TLS; add \"tls\": true");
            }
        }
        let begins_tls = |steps: &[Draft]| steps.iter().any(|step| step.tls.is_some());
        let has_own = matches!(&self.script, Some(FleetScript::Steps(s)) if begins_tls(s));
        if self.tls.is_some() && has_own {
            object.problem_of("tls", "the script begins TLS itself; remove one of the two");
        }
        let anywhere = HostPort::default();
        let upgrades = |preset: &Preset| preset.starttls(&anywhere, StartTls::default()).is_some();
        let does = matches!(&self.script, Some(FleetScript::Preset(preset)) if upgrades(preset));
        if self.tls == Some(Begin::StartTls) && !does && !has_own {
            let can = NAMES.into_iter().filter(|name| upgrades(&Preset::new(name)));
            let can = can.collect::<Vec<_>>().join(", ");
            object.problem_of("tls", &format!("\"starttls\" goes with a preset that can: {can}"));
        }
    }

    fn begins(&self) -> Option<Begin> {
        let is_https = matches!(&self.script, Some(FleetScript::Preset(p)) if p.name == "https");
        self.tls.or(is_https.then_some(Begin::AtOnce))
    }

    /// The steps that it stands for, towards this address.
    pub fn expand(&self, address: &HostPort) -> Script {
        // Most certificates are only for names. By its address alone, a host may have any.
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

fn read_tls(spot: &mut Spot<'_, '_>) -> Option<Begin> {
    match (spot.value.bool(), spot.value.str().as_deref()) {
        (Some(is_on), _) => is_on.then_some(Begin::AtOnce),
        (_, Some("starttls")) => Some(Begin::StartTls),
        _ => {
            spot.unexpected("expected true or \"starttls\"");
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

/// The presets that have keys of their own, beside their name.
impl Entry for Preset {
    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        keys.require(&["preset"]);
        let read = |spot: &mut Spot<'_, '_>| spot.string("a preset's name in quotes", preset_name);
        keys.key("preset", &mut self.name, read, |name| quote(name));
        keys.checked("path", &mut self.path, "a path in quotes", path);
        keys.number("status", &mut self.status, 100..=599);
        keys.checked("body", &mut self.body, "a text in quotes", body);
        keys.checked("user", &mut self.user, "a user's name in quotes", user);
        keys.comment(&mut self.comment);
    }

    fn check(&self, object: &mut Spot<'_, '_>) {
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

/// An account's name: MariaDB allows 80 characters.
fn user(text: &str) -> Result<String, String> {
    let fits = (1..=80).contains(&text.len()) && !text.contains(char::is_control);
    fits.then(|| text.to_string()).ok_or_else(|| "expected a name of 1 to 80 bytes".to_string())
}

/// A path of HTTP. Errors: what was expected.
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

fn read_fleet_script(spot: &mut Spot<'_, '_>) -> Option<FleetScript> {
    if spot.value.kind() == Kind::Array {
        return read_steps(spot).map(FleetScript::Steps);
    }
    if spot.value.kind() == Kind::Object {
        return Some(FleetScript::Preset(spot.entry::<Preset>().into()));
    }
    let name = spot.string("a list of steps, or a preset's name in quotes", preset_name)?;
    Some(FleetScript::Preset(Preset::new(name).into()))
}

/// A step as its keys say.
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
        let read = |spot: &mut Spot<'_, '_>| spot.string("a text in quotes", text);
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

    fn check(&self, object: &mut Spot<'_, '_>) {
        if self.step().is_none() {
            object.problem("a step sends, expects, or begins TLS: one of the three");
        }
    }
}

impl Draft {
    /// `None` if its keys do not fit together.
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

/// A key with one text, or a list of them.
fn texts(keys: &mut Keys<'_, '_>, name: &'static str, slot: &mut Vec<Vec<u8>>) {
    let read = |spot: &mut Spot<'_, '_>| {
        if spot.value.kind() == Kind::Array {
            return spot.list(PATTERNS_MAX, |spot| spot.string("a text in quotes", text));
        }
        spot.string("a text in quotes, or a list of them", text).map(|text| vec![text])
    };
    keys.key(name, slot, read, |texts| {
        let texts: Vec<String> = texts.iter().map(|text| quote(&escape(text))).collect();
        if texts.len() == 1 { texts.concat() } else { format!("[{}]", texts.join(",")) }
    });
}

/// The host that TLS is for; empty: any.
fn host_or_none(name: &str) -> Result<String, String> {
    let expected = || "expected a host's name, or nothing between the quotes".to_string();
    (name.is_empty() || is_host(name)).then(|| name.to_string()).ok_or_else(expected)
}

fn text(text: &str) -> Result<Vec<u8>, String> {
    bounded(unescape(text)?)
}

pub fn read_script(spot: &mut Spot<'_, '_>) -> Option<Script> {
    Some(Script { steps: read_steps(spot)?.iter().filter_map(Draft::step).collect() })
}

fn read_steps(spot: &mut Spot<'_, '_>) -> Option<Vec<Draft>> {
    // Where TLS begins is one more.
    let mut begins = 0;
    let steps = spot.list(STEPS_MAX + 1, |spot| {
        let step: Draft = spot.entry();
        begins += usize::from(step.tls.is_some());
        Some(step)
    })?;
    if begins > 1 {
        spot.problem("TLS begins twice");
    }
    Some(steps)
}

pub fn port_keys(keys: &mut Keys<'_, '_>, family: &mut Family, want: &mut Want) {
    keys.means("the IP version to connect with");
    keys.text("family", family, "\"any\", \"4\" or \"6\" in quotes");
    keys.means("what the port has to do: accept connections, refuse them, or not accept any");
    keys.text("want", want, "\"open\", \"refused\" or \"closed\"");
}

/// Reports an IP address that is of another family than is meant, and a script for a port that is to
/// be shut.
pub fn check_port(address: &HostPort, family: Family, want: Want, object: &mut Spot<'_, '_>) {
    if address.literal().is_some_and(|addr| !family.has(addr.ip())) {
        object.problem_of("family", &format!("{} is not an IPv{family} address", address.host));
    }
    if want != Want::Open {
        for key in ["tls", "script"] {
            object.problem_of(key, &format!("it needs an open port, not \"want\": \"{want}\""));
        }
    }
}

/// The JSON of a script: reading gives back an equal one.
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
