//! The JSON form of probe scripts and TLS settings.
//!
//! An agent always receives an explicit list of steps. The fleet file can name a preset instead,
//! and has separate keys for TLS; [`Exchange::expand`] converts these to steps. An HTTP preset is
//! the exception: it becomes an [`HttpCheck`], and its script contains at most a TLS handshake.

use std::net::IpAddr;
use std::sync::Arc;

use super::HTTP_KEYS;
use super::http::{self, check_server_name};
use super::parse_context::{ParseContext, scalar};
use super::schema::{Entry, Keys, redacted_members, spaced_object, to_compact_json, to_json_line};
use crate::base::json::{Kind, quote};
use crate::base::secret::{Environment, Secrecy, Written, hide_sent};
use crate::base::text::{Join, closest_match};
use crate::base::units::{Family, HostPort, is_host};
use crate::model::http::HttpCheck;
use crate::model::script::preset::{MAIL_NAMES, NAMES, Preset, is_preset_data};
use crate::model::script::{
    CertRule, Expect, PATTERNS_MAX, STEPS_MAX, Script, StartTls, Step, escape, unescape,
};
use crate::model::{CheckKind, ProbeSettings, Want};

pub const CERT_EXPECTED: &str = "\"warn\", \"required\" or \"trusted\"";
const HOST_EXPECTED: &str = "a host name in quotes";
/// Maximum length of a database user name. The limit comes from MariaDB.
const DATABASE_USER_BYTES_MAX: usize = 80;

/// What a probe does after connecting, as written in a fleet or modules file.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Exchange {
    pub tls: Option<TlsMode>,
    /// The host name for TLS and HTTP, if it differs from the host in the address.
    pub server_name: Option<String>,
    pub cert: Option<CertRule>,
    /// The script to run after connecting. If this is `None`, the probe only connects and, if
    /// configured, performs a TLS handshake.
    pub script: Option<FleetScript>,
    /// Whether the connection starts with TLS without `tls`, because of the target's other keys.
    pub is_tls_implied: bool,
    /// Whether those keys make a mail preset use STARTTLS if the server offers it.
    pub tries_starttls: bool,
    /// Why the URL that the fleet file has for this check can't work. It disables the check.
    pub url_mistake: Option<String>,
}

/// When the TLS handshake starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TlsMode {
    /// Immediately after connecting (implicit TLS).
    Implicit,
    /// The handshake starts after an upgrade has been negotiated in plaintext (STARTTLS).
    StartTls,
}

impl Exchange {
    /// Parses or serializes the keys `tls`, `server_name`, `cert` and `script`.
    pub fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        keys.describe("start with TLS, or upgrade with STARTTLS");
        keys.key("tls", &mut self.tls, read_tls, write_tls);
        keys.describe("the host name for TLS and HTTP; by default the one in `address`");
        let server_name = &mut self.server_name;
        keys.validated_string("server_name", server_name, HOST_EXPECTED, check_server_name);
        keys.describe("the effect of a bad certificate: `warn` only warns, `required` fails the probe, and `trusted` also verifies the issuer");
        keys.text::<CertRule>("cert", &mut self.cert, CERT_EXPECTED);
        keys.describe("the reply to expect: a preset, or a list of steps");
        let write =
            if keys.hides_secrets() { FleetScript::redacted_json } else { FleetScript::json };
        keys.key("script", &mut self.script, read_fleet_script, write);
    }

    /// Reports TLS settings that contradict each other or the script.
    pub fn check(&self, object: &mut ParseContext<'_, '_>) {
        if self.tls_mode().is_none() && self.http_preset().is_none() {
            let message = "this key requires TLS; add \"tls\": true";
            object.refuse_keys(&["server_name", "cert"], message);
        }
        if self.uses_tls() || self.script.is_some() {
            object.exclude_keys(&["want"]);
        }

        let script_starts_tls = match &self.script {
            Some(FleetScript::Steps(steps)) => steps.iter().any(|step| step.tls.is_some()),
            _ => false,
        };
        if self.tls.is_some() && script_starts_tls {
            object.problem_at_key("tls", "the script also starts TLS; remove one of the two");
        }

        let can_upgrade =
            matches!(&self.script, Some(FleetScript::Preset(preset)) if supports_starttls(preset));
        if self.tls == Some(TlsMode::StartTls) && !can_upgrade && !script_starts_tls {
            let presets = NAMES.into_iter().filter(|name| supports_starttls(&Preset::new(name)));
            let message =
                format!("\"starttls\" requires one of these presets: {}", presets.join(", "));
            object.problem_at_key("tls", &message);
        }
    }

    /// Returns the effective TLS mode. The `https` preset implies TLS.
    fn tls_mode(&self) -> Option<TlsMode> {
        let is_https = self.http_preset().is_some_and(|preset| preset.name == "https");
        self.tls.or((is_https || self.is_tls_implied).then_some(TlsMode::Implicit))
    }

    pub fn uses_tls(&self) -> bool {
        self.tls_mode().is_some()
    }

    /// Returns the preset if it is `http` or `https`.
    pub fn http_preset(&self) -> Option<&Preset> {
        match &self.script {
            Some(FleetScript::Preset(preset)) if preset.is_http() => Some(preset),
            _ => None,
        }
    }

    pub fn has_mail_preset(&self) -> bool {
        matches!(&self.script, Some(FleetScript::Preset(it)) if MAIL_NAMES.contains(&it.name))
    }

    /// Returns what a probe sends that may be secret, as it is written in the fleet file.
    pub fn written_values(&self) -> Vec<Written<'_>> {
        match &self.script {
            None => Vec::new(),
            Some(FleetScript::Preset(preset)) => preset.written_values(),
            Some(FleetScript::Steps(steps)) => {
                let sent = steps.iter().filter_map(|step| step.send.as_deref());
                sent.filter(|bytes| !is_preset_data(bytes)).map(Written::Send).collect()
            }
        }
    }

    /// Returns the highest secrecy of anything that a probe sends.
    pub fn secrecy(&self) -> Secrecy {
        self.written_values().into_iter().map(Written::secrecy_expanded).max().unwrap_or_default()
    }

    /// Returns the HTTP check with its variables expanded, if the preset is `http` or `https`.
    pub fn http_check(&self, environment: Environment<'_>) -> Option<HttpCheck> {
        Some(self.http_preset()?.to_http_check(self.server_name.clone(), environment))
    }

    /// Sets the script in `settings` for a target at `address`. For an HTTP preset, also sets the
    /// kind of check.
    pub fn apply_to(
        &self,
        settings: &mut ProbeSettings,
        address: &HostPort,
        environment: Environment<'_>,
    ) {
        if self.url_mistake.is_some() {
            // Only an HTTP check can tell its agent that it is disabled.
            let check = HttpCheck { disabled: self.url_mistake.clone(), ..HttpCheck::default() };
            settings.kind = CheckKind::Http(Arc::new(check));
            return;
        }
        let Some(check) = self.http_check(environment) else {
            settings.script = self.expand(address);
            settings.has_client_defaults = settings.script.has_tls() || self.tries_starttls;
            return;
        };
        if self.uses_tls() {
            let mut tls = self.start_tls(address);
            // An IP address names no site, so the server would show its default certificate.
            let site = check.site_in_header().filter(|site| is_host(site));
            if let Some(site) =
                site.filter(|it| tls.host.is_empty() && it.parse::<IpAddr>().is_err())
            {
                tls.host = site.to_string();
            }
            settings.script.steps = vec![Step::Tls(tls)];
        } else {
            settings.redirect_cert = self.cert;
        }
        settings.kind = CheckKind::Http(Arc::new(check));
        settings.has_client_defaults = true;
    }

    fn start_tls(&self, address: &HostPort) -> StartTls {
        let host = self.server_name.clone().unwrap_or(StartTls::for_address(address).host);
        StartTls { host, cert: self.cert }
    }

    /// Expands the preset and the TLS settings into explicit steps for a target at `address`.
    pub fn expand(&self, address: &HostPort) -> Script {
        let tls = self.start_tls(address);

        let mut steps = match &self.script {
            None => Vec::new(),
            Some(FleetScript::Steps(steps)) => steps.iter().filter_map(RawStep::step).collect(),
            Some(FleetScript::Preset(preset)) if self.tls == Some(TlsMode::StartTls) => {
                preset.starttls(tls.clone()).unwrap_or_default()
            }
            Some(FleetScript::Preset(preset)) => preset.steps(),
        };
        if self.tls_mode() == Some(TlsMode::Implicit) {
            steps.insert(0, Step::Tls(tls));
        }
        Script { steps }
    }
}

fn supports_starttls(preset: &Preset) -> bool {
    preset.starttls(StartTls::default()).is_some()
}

fn read_tls(cx: &mut ParseContext<'_, '_>) -> Option<TlsMode> {
    match &*scalar(cx.value) {
        "true" => Some(TlsMode::Implicit),
        "false" => None,
        "starttls" => Some(TlsMode::StartTls),
        _ => cx.or_report(Err("expected true or \"starttls\"")),
    }
}

pub fn write_tls(begin: &TlsMode) -> String {
    match begin {
        TlsMode::Implicit => "true".to_string(),
        TlsMode::StartTls => quote("starttls"),
    }
}

/// The value of the `script` key: explicit steps or a preset.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FleetScript {
    Steps(Vec<RawStep>),
    Preset(Box<Preset>),
}

impl FleetScript {
    /// Serializes the script. A preset without parameters is written as just its name.
    pub fn json(&self) -> String {
        match self {
            FleetScript::Steps(steps) => to_compact_json(steps.iter().cloned()),
            FleetScript::Preset(preset) if **preset == Preset::new(preset.name) => {
                quote(preset.name)
            }
            FleetScript::Preset(preset) => to_json_line(&**preset),
        }
    }

    /// Like [`FleetScript::json`], but for display: secrets are redacted.
    fn redacted_json(&self) -> String {
        match self {
            FleetScript::Preset(preset) if **preset == Preset::new(preset.name) => self.json(),
            FleetScript::Preset(preset) => {
                let path = preset.path.as_deref().map(|path| Written::Path(path).shown());
                spaced_object(redacted_members(&Preset { path, ..Preset::clone(preset) }))
            }
            FleetScript::Steps(steps) => to_compact_json(steps.iter().map(|step| {
                let hide = |sent: &[u8]| {
                    if is_preset_data(sent) { sent.to_vec() } else { hide_sent(sent) }
                };
                RawStep { send: step.send.as_deref().map(hide), ..step.clone() }
            })),
        }
    }
}

/// The object form of a preset, which is used when the preset has parameters.
impl Entry for Preset {
    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        keys.require(&["preset"]);
        keys.key(
            "preset",
            &mut self.name,
            |cx| cx.string("a preset name in quotes", parse_preset_name),
            |name| quote(name),
        );
        http::preset_keys(keys, self);
        http::login_keys(keys, self);
        keys.comment(&mut self.comment);
    }

    fn check(&self, object: &mut ParseContext<'_, '_>) {
        if self.is_http() {
            return http::check_preset(self, object);
        }
        let message = "this key only applies to the presets \"http\" and \"https\"";
        object.refuse_keys(&HTTP_KEYS, message);
        if !matches!(self.name, "mysql" | "postgres") {
            let presets = "\"http\", \"https\", \"mysql\" and \"postgres\"";
            object
                .refuse_keys(&["user"], &format!("this key only applies to the presets {presets}"));
        } else if self.user.as_ref().is_some_and(|user| user.len() > DATABASE_USER_BYTES_MAX) {
            let expected = format!("expected a name of 1 to {DATABASE_USER_BYTES_MAX} bytes");
            object.problem_at_key("user", &expected);
        }
    }
}

fn parse_preset_name(text: &str) -> Result<&'static str, String> {
    if let Some(name) = NAMES.into_iter().find(|name| name.eq_ignore_ascii_case(text)) {
        return Ok(name);
    }
    match closest_match(text, NAMES.into_iter()) {
        Some(similar) => Err(format!("expected a preset such as \"{similar}\"")),
        None => Err(format!("expected a preset ({})", NAMES.join(", "))),
    }
}

fn read_fleet_script(cx: &mut ParseContext<'_, '_>) -> Option<FleetScript> {
    if cx.value.kind() == Kind::Array {
        return read_steps(cx).map(FleetScript::Steps);
    }
    if cx.value.kind() == Kind::Object {
        return Some(FleetScript::Preset(cx.entry::<Preset>().into()));
    }
    let name = cx.string("a list of steps, or a preset name in quotes", parse_preset_name)?;
    Some(FleetScript::Preset(Preset::new(name).into()))
}

/// A script step as written, before its combination of keys has been validated.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RawStep {
    comment: Option<String>,
    send: Option<Vec<u8>>,
    expect: Vec<Vec<u8>>,
    expect_start: Vec<Vec<u8>>,
    reject: Vec<Vec<u8>>,
    tls: Option<String>,
    cert: Option<CertRule>,
}

impl Entry for RawStep {
    const EXAMPLE: Option<&str> = Some(r#"{ "expect": "TEXT" }"#);

    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        keys.describe("the text to send; no line ending is added");
        keys.key("send", &mut self.send, |cx| cx.secret(parse_text), |bytes| quote(&escape(bytes)));
        keys.describe("one of these texts must arrive after the last `send`");
        visit_patterns(keys, "expect", &mut self.expect);
        keys.describe("like `expect`, but the reply must start with the text");
        visit_patterns(keys, "expect_start", &mut self.expect_start);
        keys.describe("with `expect`: the probe fails immediately if a line starts with this text");
        visit_patterns(keys, "reject", &mut self.reject);
        keys.describe(
            "start TLS here, for this host name; `\"\"` accepts a certificate for any name",
        );
        let read = |cx: &mut ParseContext<'_, '_>| cx.string(HOST_EXPECTED, check_optional_host);
        keys.key_or_empty::<String, _>("tls", &mut self.tls, read, |host| quote(host));
        keys.describe("with `tls`: as in a target");
        keys.text::<CertRule>("cert", &mut self.cert, CERT_EXPECTED);
        keys.comment(&mut self.comment);
    }

    fn check(&self, object: &mut ParseContext<'_, '_>) {
        if self.step().is_none() {
            object.problem("a step must do exactly one thing: send, expect or start TLS");
        }
    }
}

impl RawStep {
    /// Converts to a [`Step`], or returns `None` unless the keys describe exactly one action.
    fn step(&self) -> Option<Step> {
        let expects = !self.expect.is_empty() || !self.expect_start.is_empty();
        match (&self.send, &self.tls, expects) {
            (Some(bytes), None, false) => Some(Step::Send(bytes.clone())),
            (None, Some(host), false) => {
                Some(Step::Tls(StartTls { host: host.clone(), cert: self.cert }))
            }
            (None, None, true) => Some(Step::Expect(Expect {
                anywhere: self.expect.clone(),
                start: self.expect_start.clone(),
                reject: self.reject.clone(),
            })),
            _ => None,
        }
    }

    fn from_step(step: &Step) -> RawStep {
        match step.clone() {
            Step::Send(bytes) => RawStep { send: Some(bytes), ..RawStep::default() },
            Step::Tls(StartTls { host, cert }) => {
                RawStep { tls: Some(host), cert, ..RawStep::default() }
            }
            Step::Expect(Expect { anywhere, start, reject }) => {
                RawStep { expect: anywhere, expect_start: start, reject, ..RawStep::default() }
            }
        }
    }
}

/// Parses or serializes a configuration key whose value is either one string or a list of strings.
fn visit_patterns(keys: &mut Keys<'_, '_>, name: &'static str, slot: &mut Vec<Vec<u8>>) {
    keys.key(name, slot, read_patterns, |patterns| write_patterns(patterns));
}

fn read_patterns(cx: &mut ParseContext<'_, '_>) -> Option<Vec<Vec<u8>>> {
    if cx.value.kind() == Kind::Array {
        return cx.list(PATTERNS_MAX, |cx| cx.string("text in quotes", parse_text));
    }
    let pattern = cx.string("text in quotes, or a list of texts", parse_text)?;
    Some(vec![pattern])
}

fn write_patterns(patterns: &[Vec<u8>]) -> String {
    let quoted: Vec<String> = patterns.iter().map(|pattern| quote(&escape(pattern))).collect();
    if quoted.len() == 1 { quoted.concat() } else { format!("[{}]", quoted.join(",")) }
}

/// Validates a TLS server name. An empty name accepts a certificate for any host.
fn check_optional_host(name: &str) -> Result<String, String> {
    if !name.is_empty() && !is_host(name) {
        return Err("expected a host name or an empty string".to_string());
    }
    Ok(name.to_string())
}

/// Decodes the escape sequences in the text of a `send` or `expect` step, and checks the text's
/// length.
fn parse_text(text: &str) -> Result<Vec<u8>, String> {
    let bytes = unescape(text)?;
    http::check_length(&bytes)?;
    Ok(bytes)
}

/// Reads a script in the form that agents receive: a list of steps.
pub fn read_script(cx: &mut ParseContext<'_, '_>) -> Option<Script> {
    let drafts = read_steps(cx)?;
    Some(Script { steps: drafts.iter().filter_map(RawStep::step).collect() })
}

fn read_steps(cx: &mut ParseContext<'_, '_>) -> Option<Vec<RawStep>> {
    let mut tls_steps = 0;
    // Add one to the limit to make room for the step that starts TLS.
    let steps = cx.list(STEPS_MAX + 1, |cx| {
        let step: RawStep = cx.entry();
        tls_steps += usize::from(step.tls.is_some());
        Some(step)
    })?;
    if tls_steps > 1 {
        cx.problem("the script starts TLS twice");
    }
    Some(steps)
}

/// Parses or serializes the keys `family` (the IP version) and `want` (the expected state of the
/// port).
pub fn port_keys(keys: &mut Keys<'_, '_>, family: &mut Family, want: &mut Want) {
    keys.describe("the IP version to connect with");
    keys.scalar("family", family);
    keys.describe(
        "the expected behaviour of the port: accept connections, refuse them, or not accept any",
    );
    keys.scalar("want", want);
}

/// Reports two configuration errors: an IP address that contradicts `family`, and the use of TLS or
/// a script on a port that is expected to be closed.
pub fn check_port(
    address: &HostPort,
    family: Family,
    want: Want,
    object: &mut ParseContext<'_, '_>,
) {
    if address.literal().is_some_and(|addr| !family.includes(addr.ip())) {
        object.problem_at_key("family", &format!("{} is not an IPv{family} address", address.host));
    }
    if want != Want::Open {
        let message = format!("this key requires an open port, not \"want\": \"{want}\"");
        object.refuse_keys(&["tls", "script"], &message);
    }
}

/// Serializes a script as a JSON list of steps, which parses back to an equal script.
pub fn script_json(script: &Script) -> String {
    to_compact_json(script.steps.iter().map(RawStep::from_step))
}

#[cfg(test)]
mod tests {
    use crate::config::settings;
    use crate::fleet::{KeyRule, parse_fleet};
    use crate::model::script::Step;

    #[test]
    fn the_former_defaults_are_saved_if_they_are_set() {
        let text = r#"{"targets": [{"name": "t", "address": "h:80", "cert": "warn",
            "script": {"preset": "http", "redirects": "same-host"}}]}"#;
        let saved = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap().to_json();
        assert!(saved.contains("\"warn\"") && saved.contains("\"same-host\""), "{saved}");
    }

    /// Describes when the agent starts TLS for `target`, and for which name.
    fn handshake(target: &str) -> String {
        let text = format!(r#"{{"defaults": {{"cert_days": 7}}, "targets": [{{{target}}}]}}"#);
        let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
        assert_eq!(parse_fleet(fleet.to_json().as_bytes(), KeyRule::Waived).unwrap(), fleet);
        let target = fleet.targets().next().unwrap();
        let steps = target.script.steps.iter().enumerate();
        let mut handshakes = steps.filter_map(|(index, step)| match step {
            Step::Tls(tls) if index == 0 => Some(format!("tls {}", tls.host)),
            Step::Tls(tls) => Some(format!("starttls {}", tls.host)),
            _ => None,
        });
        let otherwise = if target.may_use_tls() { "if offered" } else { "never" };
        handshakes.next().unwrap_or(otherwise.to_string())
    }

    #[test]
    fn a_mail_check_starts_tls_as_its_scheme_and_its_own_keys_say() {
        for (target, expected) in [
            (r#""address": "submission://h""#, "starttls h"),
            (r#""address": "h", "type": "submission""#, "starttls h"),
            (r#""address": "submission://h", "tls": "starttls""#, "starttls h"),
            (r#""address": "submission://h:465", "tls": true"#, "tls h"),
            (r#""address": "submission://h", "tls": false"#, "never"),
            (r#""address": "submission://h", "tls": false, "cert_days": 30"#, "never"),
            (r#""address": "smtp://h""#, "never"),
            (r#""address": "smtp://h", "cert_days": 0"#, "never"),
            (r#""address": "smtp://h", "cert_days": 30"#, "if offered"),
            (r#""address": "h:110", "script": "pop3", "cert_days": 30"#, "if offered"),
            (r#""address": "imap://h", "cert_days": 30, "tls": false"#, "never"),
            (r#""address": "ssh://h", "cert_days": 30"#, "never"),
        ] {
            assert_eq!(handshake(target), expected, "{target}");
        }
    }

    #[test]
    fn a_host_header_names_the_site_at_an_ip_address() {
        for (keys, header, expected) in [
            (r#""address": "https://10.0.0.7""#, "shop.test:8443", "tls shop.test"),
            (r#""address": "https://10.0.0.7", "server_name": "lb""#, "shop.test", "tls lb"),
            (r#""address": "https://10.0.0.7""#, "10.0.0.8", "tls "),
            (r#""address": "https://10.0.0.7""#, "no name", "tls "),
            (r#""address": "https://origin.test""#, "shop.test", "tls origin.test"),
        ] {
            let target = format!(r#"{keys}, "headers": {{"host": "{header}"}}"#);
            assert_eq!(handshake(&target), expected, "{target}");
        }
    }

    #[test]
    fn queries_and_sent_text_are_hidden_in_settings_and_errors() {
        for (script, expected) in [
            (r#"{"preset": "http", "path": "/a?id=k3y7&k3y7"}"#, "/a?id=***&***"),
            (r#"[{"send": "AUTH k3y7\r\n"}]"#, r"AUTH ***\r\n"),
            (r#"[{"send": "AUTH k3y7\\q"}]"#, "after a backslash"),
            (r#"{"preset": "http", "path": "a?id=k3y7"}"#, "a?…"),
        ] {
            let text = format!(
                r#"{{"targets": [{{"name": "t", "address": "h:1", "script": {script}}}]}}"#
            );
            let shown = match parse_fleet(text.as_bytes(), KeyRule::Waived) {
                Ok(fleet) => settings(&fleet.targets[0]).concat().concat(),
                Err(problems) => problems.iter().map(ToString::to_string).collect(),
            };
            assert!(shown.contains(expected) && !shown.contains("k3y7"), "{shown}");
        }
    }
}
