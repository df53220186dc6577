//! The `alerts` and `export` sections of a fleet file.
//!
//! Only the settings are validated here, not whether a program exists or a server is reachable.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::base::json::quote;
use crate::base::secret::{HIDDEN, Template, Written, split_user_info};
use crate::base::units::HttpUrl;
use crate::config::parse_context::ParseContext;
use crate::config::schema::{Entry, Keys, spaced_list};
use crate::config::{METHOD_KEYS, PATTERNS_MAX, TARGETS_EXPECTED};
use crate::model::Name;
use crate::model::alert::{
    AlertRule, DEFAULT_EVENTS, DeliveryMethod, EventKind, MailSettings, Mailbox, PayloadFormat,
    ProxyUrl, QuietHours, RECIPIENTS_MAX, SmtpUrl, UrlTemplate,
};
use crate::model::influx::ExportRule;
use crate::model::maintenance::Pattern;
use crate::model::script::CertRule;

/// Maximum length of the `run` list, which holds a program and its arguments.
const RUN_ARGS_MAX: usize = 64;
const TIMEOUT: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_mins(10);
const REPEAT: RangeInclusive<Duration> = Duration::from_mins(1)..=Duration::from_hours(7 * 24);
const GROUP_WAIT: RangeInclusive<Duration> = Duration::ZERO..=Duration::from_mins(10);

const PROXY_DESCRIPTION: &str = "the HTTP proxy to connect through: `http://HOST:PORT`";
/// The keys that have no meaning without `smtp`.
const MAIL_KEYS: [&str; 5] = ["password", "password_file", "from", "to", "cert"];

/// The fleet file's keys that together specify a [`DeliveryMethod`].
#[derive(Default)]
struct MethodKeys {
    run: Option<Vec<String>>,
    webhook: Option<UrlTemplate<HttpUrl>>,
    webhook_file: Option<String>,
    body: Option<PayloadFormat>,
    smtp: Option<UrlTemplate<SmtpUrl>>,
    password: Option<Template>,
    password_file: Option<String>,
    from: Option<Mailbox>,
    to: Option<Vec<Mailbox>>,
    cert: Option<CertRule>,
}

impl MethodKeys {
    fn new(method: DeliveryMethod) -> MethodKeys {
        let empty = MethodKeys::default();
        match method {
            DeliveryMethod::Run(command) => MethodKeys { run: Some(command), ..empty },
            DeliveryMethod::Webhook { url, body } => {
                MethodKeys { webhook: Some(url), body: Some(body), ..empty }
            }
            DeliveryMethod::WebhookFile { file, body } => {
                MethodKeys { webhook_file: Some(file), body: Some(body), ..empty }
            }
            DeliveryMethod::Mail(mail) => MethodKeys {
                smtp: Some(mail.server),
                password: mail.password,
                password_file: mail.password_file,
                from: Some(mail.from),
                to: Some(mail.to),
                cert: mail.cert,
                ..empty
            },
        }
    }

    /// Replaces a program's arguments and a message's template, which may contain a token.
    fn hide_opaque_text(&mut self) {
        if let Some(program) = self.run.iter_mut().flatten().next() {
            *program = Written::Program(program).shown();
        }
        if let Some(command) = self.run.as_mut().filter(|command| command.len() > 1) {
            command.splice(1.., [HIDDEN.to_string()]);
        }
        if let Some(body) = self.body.as_mut().filter(|body| body.custom_template().is_some()) {
            *body = PayloadFormat::Template(HIDDEN.to_string());
        }
    }

    /// Parses or serializes the keys of all delivery methods.
    fn visit(&mut self, keys: &mut Keys<'_, '_>) {
        if keys.hides_secrets() {
            self.hide_opaque_text();
        }
        keys.describe("the program to run, and its arguments");
        keys.key("run", &mut self.run, read_command, |words| {
            spaced_list(words.iter().map(|word| quote(word)))
        });
        keys.describe("the URL to post messages to, instead of `run`");
        keys.url::<HttpUrl>("webhook", &mut self.webhook);
        keys.describe("a private file that contains the URL, instead of `webhook`");
        keys.path("webhook_file", &mut self.webhook_file);
        keys.describe("the format of a webhook's body; by default the URL decides");
        keys.text::<PayloadFormat>("body", &mut self.body, "a format or a template in quotes");
        keys.describe("the mail server, instead of `run`: see E-mail below");
        keys.url::<SmtpUrl>("smtp", &mut self.smtp);
        keys.describe("the password of the user in `smtp`");
        keys.password("password", &mut self.password);
        keys.describe("a private file with the password, instead of `password`");
        keys.path("password_file", &mut self.password_file);
        let mailbox_expected = "an e-mail address in quotes";
        keys.describe("the sender of e-mails");
        keys.text::<Mailbox>("from", &mut self.from, mailbox_expected);
        keys.describe("the recipients of e-mails");
        keys.string_list::<Mailbox>("to", &mut self.to, RECIPIENTS_MAX, mailbox_expected);
        keys.describe("how to check the mail server's certificate: `warn` accepts any");
        keys.text::<CertRule>("cert", &mut self.cert, "\"warn\", \"required\" or \"trusted\"");
    }

    /// Builds the delivery method from the keys. Conflicting or missing keys are not an error here,
    /// because they are reported when the receiver is validated.
    fn into_method(self) -> DeliveryMethod {
        if let Some(url) = self.webhook {
            return DeliveryMethod::Webhook { url, body: self.body.unwrap_or_default() };
        }
        if let Some(file) = self.webhook_file {
            return DeliveryMethod::WebhookFile { file, body: self.body.unwrap_or_default() };
        }
        let Some(server) = self.smtp else {
            return DeliveryMethod::Run(self.run.unwrap_or_default());
        };
        DeliveryMethod::Mail(Box::new(MailSettings {
            server,
            password: self.password,
            password_file: self.password_file,
            from: self.from.unwrap_or_default(),
            to: self.to.unwrap_or_default(),
            cert: self.cert,
        }))
    }
}

/// Reads a program and its arguments. A single string is refused, because no shell would split it.
fn read_command(cx: &mut ParseContext<'_, '_>) -> Option<Vec<String>> {
    if cx.value.str().is_some() {
        cx.problem("expected a list such as [\"PROGRAM\", \"ARGUMENT\"]");
        return None;
    }
    cx.list(RUN_ARGS_MAX, |word| word.string("text in quotes", |text| Ok(text.to_string())))
}

impl Default for AlertRule {
    fn default() -> AlertRule {
        AlertRule {
            comment: None,
            name: Name::default(),
            on: DEFAULT_EVENTS.to_vec(),
            is_on_given: false,
            infers_format: false,
            targets: vec![Pattern::any()],
            method: DeliveryMethod::Run(Vec::new()),
            headers: Vec::new(),
            proxy: None,
            timeout: Duration::from_secs(30),
            repeat: None,
            group_wait: Duration::from_secs(30),
            quiet: None,
        }
    }
}

impl Entry for AlertRule {
    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        keys.require(&["name"]);
        keys.describe("the receiver's name");
        keys.name(&mut self.name);
        self.is_on_given |= keys.given("on").is_some();
        if self.is_on_given {
            keys.always(&["on"]);
        }
        keys.describe("the events to send. Without this key, the receiver is also told when a site loses a shared target");
        keys.string_list("on", &mut self.on, EventKind::ALL.len(), "an event in quotes");
        keys.describe("the targets to alert on: names or patterns");
        keys.string_list("targets", &mut self.targets, PATTERNS_MAX, TARGETS_EXPECTED);

        let mut method = MethodKeys::new(self.method.clone());
        // An inferred format is displayed, but not saved.
        method.body.take_if(|_| self.infers_format && !keys.hides_secrets());
        method.visit(keys);
        self.infers_format = method.body.is_none();
        self.method = method.into_method();
        keys.describe("additional headers for a webhook");
        keys.headers(&mut self.headers);
        keys.describe(PROXY_DESCRIPTION);
        keys.url::<ProxyUrl>("proxy", &mut self.proxy);

        keys.describe("time limit of a delivery");
        keys.duration("timeout", &mut self.timeout, TIMEOUT);
        keys.describe("time between reminders while a problem lasts, and between `alive` messages");
        keys.duration("repeat", &mut self.repeat, REPEAT);
        keys.describe(
            "time to collect changes into one message; an outage that ends sooner is usually not reported",
        );
        keys.duration("group_wait", &mut self.group_wait, GROUP_WAIT);
        keys.describe("daily hours in which messages are held; `alive` messages are still sent, and incidents are still closed");
        keys.text::<QuietHours>("quiet", &mut self.quiet, "times such as \"22:00-07:00\"");
        keys.comment(&mut self.comment);
    }

    fn check(&self, object: &mut ParseContext<'_, '_>) {
        check_method_keys(object);
        match &self.method {
            DeliveryMethod::Webhook { url, body } => {
                if let Some(Err(message)) = url.literal().map(|endpoint| body.check(&endpoint.url))
                {
                    object.problem_at_key("webhook", &message);
                }
            }
            DeliveryMethod::Mail(mail) => check_mail(mail, object),
            DeliveryMethod::Run(_) | DeliveryMethod::WebhookFile { .. } => {}
        }

        let opens_incidents =
            self.on.contains(&EventKind::Down) || self.on.contains(&EventKind::Slow);
        if opens_incidents && !self.on.contains(&EventKind::Up) && self.has_incidents() {
            object
                .problem_at_key("on", "\"up\" is missing: without it, incidents are never closed");
        }
        if self.on.contains(&EventKind::Alive) && self.reminder().is_none() {
            object.problem_at_key(
                "on",
                "\"alive\" requires \"repeat\", which sets how often it is sent",
            );
        }
        if self.on.contains(&EventKind::Alive) && self.format() == Some(&PayloadFormat::PagerDuty) {
            object.problem_at_key("on", "\"alive\" would open an incident that never ends");
        }

        if matches!(&self.method, DeliveryMethod::Run(command) if has_unescaped_backslash(command))
        {
            object.problem_at_key("run", "write each backslash twice: C:\\\\tools\\\\notify.exe");
        }
    }
}

/// Checks that a receiver has one delivery method, and no keys that belong to another.
fn check_method_keys(object: &mut ParseContext<'_, '_>) {
    let mut methods = METHOD_KEYS.to_vec();
    methods.retain(|key| object.given(key).is_some());
    let [method] = methods[..] else {
        object.problem(
            "an alert needs exactly one of \"run\", \"webhook\", \"webhook_file\" and \"smtp\"",
        );
        return;
    };

    for other in METHOD_KEYS.into_iter().filter(|key| *key != method) {
        object.exclude_keys(&[other]);
    }
    if method == "smtp" {
        object.refuse_keys(&["body"], "this key only applies to a webhook");
    } else {
        object.refuse_keys(&MAIL_KEYS, "this key only applies to e-mail, with \"smtp\"");
    }
    if matches!(method, "run" | "smtp") {
        object.refuse_keys(&["headers"], "this key only applies to a webhook");
    }
    if method == "run" {
        object.refuse_keys(&["proxy"], "this key only applies to a webhook or to e-mail");
    }
}

/// Reports an e-mail receiver's missing sender or recipients, and an incomplete or ambiguous login.
/// A login in a URL that contains environment variables is not checked.
fn check_mail(mail: &MailSettings, object: &mut ParseContext<'_, '_>) {
    for key in ["from", "to"] {
        if object.given(key).is_none() {
            object.problem(format!("e-mail needs \"{key}\""));
        }
    }
    if object.given("to").and_then(|to| to.array()).is_some_and(|to| to.is_empty()) {
        object.problem_at_key("to", "expected at least one e-mail address");
    }

    if mail.password.is_some() && mail.password_file.is_some() {
        object.problem("give only one of \"password\" and \"password_file\"");
        return;
    }
    // Skip the login check if the password is invalid, to avoid reporting the same problem twice.
    let is_password_invalid = mail.password.is_none() && object.given("password").is_some();
    let Some(endpoint) = mail.server.literal().filter(|_| !is_password_invalid) else { return };
    if let Err(message) = mail.check_login(endpoint.credentials.as_ref()) {
        object.problem_at_key("smtp", &message);
    }
}

/// Detects Windows paths whose backslashes were not escaped. JSON decodes the `\t` and `\n` in
/// `C:\tools\notify.exe` as control characters.
///
/// Any control character in the program's path indicates this mistake. Arguments may legitimately
/// contain control characters, so they are only checked directly after a drive letter.
fn has_unescaped_backslash(command: &[String]) -> bool {
    if command.first().is_some_and(|program| program.contains(char::is_control)) {
        return true;
    }
    command.iter().any(|argument| {
        let after_letter = argument.strip_prefix(|c: char| c.is_ascii_alphabetic());
        let path = after_letter.and_then(|rest| rest.strip_prefix(':'));
        path.is_some_and(|path| path.starts_with(char::is_control))
    })
}

const EXPORT_TIMEOUT: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_mins(5);
const SINCE: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_hours(3660 * 24);

impl Default for ExportRule {
    fn default() -> ExportRule {
        ExportRule {
            comment: None,
            name: Name::default(),
            url: "http://blank/".parse().expect("the placeholder URL is valid"),
            proxy: None,
            token_file: None,
            targets: vec![Pattern::any()],
            since: None,
            timeout: Duration::from_secs(10),
        }
    }
}

impl Entry for ExportRule {
    const EXAMPLE: Option<&str> =
        Some(r#"{ "name": "NAME", "influx": "http://HOST:8086/write?db=NAME" }"#);

    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        keys.require(&["name", "influx"]);
        keys.describe("the export's name");
        keys.name(&mut self.name);
        keys.describe("a URL that accepts the InfluxDB line protocol");
        keys.export_url::<HttpUrl>("influx", &mut self.url);
        keys.describe("a file that contains the database's token");
        keys.path("token_file", &mut self.token_file);
        keys.describe(PROXY_DESCRIPTION);
        keys.url::<ProxyUrl>("proxy", &mut self.proxy);
        keys.describe("the targets to export: names or patterns");
        keys.string_list("targets", &mut self.targets, PATTERNS_MAX, TARGETS_EXPECTED);
        keys.describe("how far back a new export begins; by default, now");
        keys.duration("since", &mut self.since, SINCE);
        keys.describe("time limit of a delivery");
        keys.duration("timeout", &mut self.timeout, EXPORT_TIMEOUT);
        keys.comment(&mut self.comment);
    }

    fn check(&self, object: &mut ParseContext<'_, '_>) {
        if split_user_info(self.url.source()).is_some() {
            object.problem_at_key("token_file", "give either a token or a user in the URL");
        }
    }
}
