//! Command-line options of `check`, which are interpreted the same way as by `check_tcp`.
//!
//! As extensions, escape sequences also work without `-E`, and the timeout can be fractional.

use std::ffi::OsString;
use std::time::Duration;

use super::extra_opts;
use super::getopt::{self, CommandLine, Word};
use crate::base::keyword::words;
use crate::base::text::hex;
use crate::base::units::{Family, host_to_ascii, parse_seconds};
use crate::sys::cli::{self, EarlyExit, Opt, Program, invalid_value_error};

pub const PROGRAM: Program = Program {
    name: "tcpmon-agent check",
    about: "Probes a TCP port once, with the options and exit codes of monitoring-plugins' check_tcp.",
    usage: &["tcpmon-agent check -H HOST -p PORT [OPTION]..."],
    opts: &[
        "-H, --hostname HOST  name, IP address or Unix socket to connect to (default: 127.0.0.1)",
        "-p, --port PORT  port to connect to",
        "-4, --use-ipv4  connect over IPv4 only",
        "-6, --use-ipv6  connect over IPv6 only",
        "-w, --warning SECONDS  warning if the probe takes longer than this, such as 0.2",
        "-c, --critical SECONDS  critical if the probe takes longer than this",
        "-t, --timeout SECONDS  give up and report critical after this long (default: 10)",
        r"-s, --send TEXT  send this after connecting; \r \n \t \\ and \xHH are escape sequences",
        "-e, --expect TEXT  expect this text in the response; may be repeated, and then any one must match",
        "-A, --all  require all -e texts to match",
        r"-q, --quit TEXT  send this before closing, followed by \r\n",
        r"-E, --escape  do not append \r\n to a later -q",
        "-r, --refuse STATE  state if the connection is refused: ok, warn or crit (default: crit)",
        "-M, --mismatch STATE  state if the response does not match: ok, warn or crit (default: warn)",
        "-m, --maxbytes BYTES  stop reading after this many bytes",
        "-d, --delay SECONDS  wait between sending and reading",
        "-j, --jail  do not print the server's response",
        "-S, --ssl  use TLS, without verifying the certificate's issuer",
        "--sni NAME  send this TLS server name instead of HOST; implies -S",
        "-D, --certificate DAYS[,DAYS]  warning if the certificate expires within the first number of \
         days, critical within the second; implies -S",
        "-v, --verbose  also print each step, with its time and the data sent or received",
        "--extra-opts [SECTION][@FILE]  read more options from an INI file",
    ],
    more: "exit codes:\n  0  ok\n  1  warning\n  2  critical\n  3  unknown: invalid arguments, unsupported TLS, --help or --version\n\n\
           When run through a link named check_tcp, it acts as that plugin. The same goes for check_ftp, check_pop, check_smtp, \
           check_imap, check_simap, check_spop, check_ssmtp, check_nntp, check_nntps, check_jabber and check_clamd.",
    positionals_max: 0,
};

/// Options that are accepted but not shown in the help: the short forms of `--help` and
/// `--version`, and the options that `check_tcp` ignores.
const IGNORED: [&str; 6] = [
    "-C, --critical-codes CODE",
    "-W, --warning-codes CODE",
    "--protocol NAME",
    "--output-format NAME",
    "-h",
    "-V",
];

words! {
    /// The result of a check. The discriminant is the exit code.
    pub enum PluginState {
        Ok = "OK",
        Warning = "WARNING",
        Critical = "CRITICAL",
        Unknown = "UNKNOWN",
    }
}

/// Default settings for each protocol, one per line. The `|`-separated fields are: name, port, `s`
/// for TLS, expected response prefixes, quit command and initial request. The first line whose name
/// is a prefix of the plugin's name applies.
const SERVICES: &str = r"FTP|21||220|QUIT\r\n|
POP|110||+OK|QUIT\r\n|
SMTP|25||220|QUIT\r\n|
IMAP|143||* OK|a1 LOGOUT\r\n|
SIMAP|993|s|* OK|a1 LOGOUT\r\n|
SPOP|995|s|+OK|QUIT\r\n|
SSMTP|465|s|220|QUIT\r\n|
NNTPS|563|s|200,201|QUIT\r\n|
NNTP|119||200,201|QUIT\r\n|
JABBER|5222||<?xml version='1.0'|</stream:stream>\n|<stream:stream to='host' xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams'>\n
CLAMD|3310||PONG||PING
TCP|0||||";

/// The settings of a check.
#[derive(Debug)]
pub struct Check {
    /// The service name that the plugin prints at the start of its output, such as `TCP`.
    pub service: String,
    /// A host name, an IP address, or the absolute path of a Unix socket.
    pub host: &'static str,
    /// The port, or 0 if none was given. As in `check_tcp`, it is only validated when connecting.
    pub port: u32,
    pub family: Family,
    pub timeout: Duration,
    pub warning: Option<Duration>,
    pub critical: Option<Duration>,
    pub refused: PluginState,
    pub mismatch: PluginState,
    /// The server name for the TLS handshake, or `None` if TLS is not used. An empty string means
    /// TLS without a server name, as on a Unix socket.
    pub tls: Option<&'static str>,
    /// The warning and critical thresholds for the number of days until the certificate expires.
    pub days: Option<(u64, u64)>,
    pub send: Option<Word>,
    pub wanted: Expectation,
    pub quit: Option<Word>,
    /// Stop reading after this many bytes. 0 means no limit.
    pub bytes_max: usize,
    pub delay: Duration,
    /// Whether to omit the server's response from the output (`-j`, `--jail`).
    pub is_jailed: bool,
    pub is_verbose: bool,
}

/// The strings that the response must contain.
#[derive(Debug, Default)]
pub struct Expectation {
    /// The expected strings, as the user wrote them. Each may match either literally or after its
    /// escape sequences are decoded.
    pub texts: Vec<Word>,
    /// Whether a match must be at the start of the response.
    pub at_start: bool,
    /// Whether the response must match all of the expected strings. If `false`, one match is
    /// enough.
    pub all: bool,
}

impl Expectation {
    /// Adds `text` to the strings expected in the response. From then on, the strings may match
    /// anywhere in the response, not only at its start.
    ///
    /// If the list holds only the protocol's single default string, `text` replaces that string.
    fn add(&mut self, text: Word) {
        if self.at_start && self.texts.len() < 2 {
            self.texts.clear();
        }
        self.at_start = false;
        self.texts.push(text);
    }

    /// Returns whether `response` matches, or `None` if that depends on data not yet received.
    pub fn evaluate(&self, response: &[u8]) -> Option<bool> {
        let occurs = |text: &[u8]| self.occurs(text, response);
        let is_met = |text: &&Word| occurs(text) || occurs(&unescape(text, false));
        let matched = self.texts.iter().filter(is_met).count();
        if matched == self.texts.len() || (matched > 0 && !self.all) {
            return Some(true);
        }

        let is_partial_match = self.texts.iter().any(|it| !occurs(it) && it.starts_with(response));
        if self.at_start && !is_partial_match { Some(false) } else { None }
    }

    fn occurs(&self, text: &[u8], response: &[u8]) -> bool {
        response.starts_with(text)
            || (!self.at_start && response.windows(text.len()).any(|window| window == text))
    }
}

/// The action that a command line requests.
#[derive(Debug)]
pub enum Invocation {
    Check(Box<Check>),
    /// Print this help or version text.
    Print(String),
}

/// Parses the arguments of the plugin `check_{name}`.
///
/// # Errors
///
/// Fails if there is no such plugin or the arguments are invalid.
pub fn read(name: &str, words: Vec<OsString>) -> Result<Invocation, String> {
    let plugin = format!("check_{name}");
    let name = name.to_ascii_uppercase();
    let service = find_service(&name).ok_or_else(|| format!("unknown plugin {plugin}"))?;
    if name == "TCP" && words.iter().all(|word| word.is_empty()) {
        return Err("-p PORT is missing".to_string());
    }

    let mut words: Vec<Word> =
        words.into_iter().map(|word| &*word.into_encoded_bytes().leak()).collect();
    for word in &mut words {
        // Accept `-to`, `-wt` and `-ct` as legacy spellings of `-t`, `-w` and `-c`.
        if matches!(*word, b"-to" | b"-wt" | b"-ct") {
            *word = &word[..2];
        }
    }
    let words = extra_opts::expand(words, &plugin)?;
    let mut opts: Vec<Opt> = PROGRAM.options().collect();
    opts.extend(IGNORED.iter().map(|line| Opt::new(line)));
    let command_line = getopt::split(&opts, words)?;

    let mut names = command_line.options.iter().map(|(name, _)| *name);
    if let Some(info_option) = names.find(|name| ["-h", "--help", "-V", "--version"].contains(name))
        && let Err(EarlyExit::Printed(text, _)) = cli::parse(&PROGRAM, vec![info_option.into()])
    {
        return Ok(Invocation::Print(text));
    }

    let mut check = default_check(service, name);
    check.apply_options(command_line)?;
    Ok(Invocation::Check(Box::new(check)))
}

/// Looks up a plugin's default settings in [`SERVICES`]. `name` must be in uppercase.
///
/// Returns the first line whose protocol name is a prefix of `name`. The exception is `TCP`, which
/// must match exactly.
fn find_service(name: &str) -> Option<&'static str> {
    SERVICES.lines().find(|line| match line.split('|').next() {
        Some("TCP") => name == "TCP",
        Some(prefix) => name.starts_with(prefix),
        None => false,
    })
}

/// Decodes the escape sequences in a field of [`SERVICES`]. Returns `None` if the field is empty.
fn decode_field(field: &str) -> Option<Word> {
    (!field.is_empty()).then(|| &*unescape(field.as_bytes(), true).leak())
}

/// Creates a check with a service's default settings. `service` is the service's `|`-separated
/// entry in [`SERVICES`].
fn default_check(service: &str, name: String) -> Check {
    let mut fields = service.split('|');
    let [_, port, tls, expect, quit, send] =
        std::array::from_fn(|_| fields.next().unwrap_or_default());
    let texts = expect.split(',').filter_map(decode_field);
    Check {
        is_jailed: name == "JABBER",
        service: name,
        host: "127.0.0.1",
        port: port.parse().unwrap_or(0),
        family: Family::Any,
        timeout: Duration::from_secs(10),
        warning: None,
        critical: None,
        refused: PluginState::Critical,
        mismatch: PluginState::Warning,
        tls: (!tls.is_empty()).then_some(""),
        days: None,
        send: decode_field(send),
        wanted: Expectation { texts: texts.collect(), at_start: true, all: false },
        quit: decode_field(quit),
        bytes_max: 0,
        delay: Duration::ZERO,
        is_verbose: false,
    }
}

impl Check {
    /// Applies the options in order. The order matters because `-E`, which enables backslash
    /// escapes, only affects the options after it.
    fn apply_options(&mut self, command_line: CommandLine) -> Result<(), String> {
        let mut host = command_line.word;
        let mut sni = None;
        let mut is_escaped = false;
        for (name, value) in command_line.options {
            let text = std::str::from_utf8(value).unwrap_or_default();
            match name {
                "-H" => host = Some(value),
                "-p" => self.port = parse_value(name, text, parse_positive)?,
                "-4" => self.family = Family::V4,
                "-6" => self.family = Family::V6,
                "-w" => self.warning = Some(parse_leading_seconds(text)),
                "-c" => self.critical = Some(parse_leading_seconds(text)),
                "-t" => self.timeout = parse_value(name, text, parse_timeout)?,
                "-s" => self.send = Some(unescape(value, is_escaped).leak()),
                "-e" => self.wanted.add(value),
                "-A" => self.wanted.all = true,
                "-q" => {
                    let end: &[u8] = if is_escaped { b"" } else { b"\r\n" };
                    self.quit = Some([&unescape(value, is_escaped), end].concat().leak());
                }
                "-E" => is_escaped = true,
                "-r" => self.refused = parse_value(name, text, parse_state)?,
                "-M" => self.mismatch = parse_value(name, text, parse_state)?,
                "-m" => self.bytes_max = parse_value(name, text, parse_positive)? as usize,
                "-d" => {
                    self.delay =
                        Duration::from_secs(parse_value(name, text, parse_positive)?.into())
                }
                "-j" => self.is_jailed = true,
                "-S" => self.tls = Some(""),
                "--sni" => sni = Some(text),
                "-D" => self.days = Some(parse_value(name, text, parse_days)?),
                "-v" => self.is_verbose = true,
                _ => {}
            }
        }
        if let Some(host) = host {
            let host = std::str::from_utf8(host).unwrap_or_default();
            self.host = host_to_ascii(host).into_owned().leak();
        }
        if self.tls.is_some() || sni.is_some() || self.days.is_some() {
            let default_name = if self.host.starts_with('/') { "" } else { self.host };
            self.tls = Some(sni.unwrap_or(default_name));
        }
        Ok(())
    }
}

/// Parses an option's value, adding the option's name and the value to any error.
fn parse_value<T>(
    name: &str,
    text: &str,
    parse: fn(&str) -> Result<T, &'static str>,
) -> Result<T, String> {
    parse(text).map_err(|expected| invalid_value_error(name, expected, text))
}

/// Parses a non-negative integer as `check_tcp` does: surrounding spaces are ignored, and an empty
/// string is 0.
fn parse_integer(text: &str) -> Option<u32> {
    let text = text.trim_matches(' ');
    let number: i32 = if text.is_empty() { 0 } else { text.parse().ok()? };
    u32::try_from(number).ok()
}

fn parse_positive(text: &str) -> Result<u32, &'static str> {
    parse_integer(text).filter(|number| *number > 0).ok_or("expected a positive integer")
}

fn parse_timeout(text: &str) -> Result<Duration, &'static str> {
    let seconds = parse_integer(text).map(|seconds| Duration::from_secs(seconds.into()));
    let time = seconds.or_else(|| parse_seconds(text)).filter(|time| !time.is_zero());
    time.ok_or("expected seconds such as 10")
}

/// Parses the longest numeric prefix of `text` as seconds, like `strtod`, or returns zero if there
/// is none. For a range such as `1:5`, only the first number counts.
fn parse_leading_seconds(text: &str) -> Duration {
    let text = text.trim_start();
    (1..=text.len()).rev().find_map(|end| parse_seconds(text.get(..end)?)).unwrap_or_default()
}

fn parse_state(text: &str) -> Result<PluginState, &'static str> {
    let states =
        [("ok", PluginState::Ok), ("warn", PluginState::Warning), ("crit", PluginState::Critical)];
    let found = states.into_iter().find(|(prefix, _)| text.starts_with(prefix));
    found.map(|(_, state)| state).ok_or("expected ok, warn or crit")
}

fn parse_days(text: &str) -> Result<(u64, u64), &'static str> {
    let (warning, critical) = text.split_once(',').unwrap_or((text, "0"));
    let days = |text| parse_integer(text).map(u64::from);
    days(warning).zip(days(critical)).ok_or("expected DAYS or DAYS,DAYS such as 30,7")
}

/// Decodes `\r`, `\n`, `\t`, `\\` and `\xHH`. A backslash before any other character is dropped if
/// `is_escaped` is set, and kept otherwise. `is_escaped` corresponds to the `-E` option of
/// `check_tcp`.
fn unescape(text: &[u8], is_escaped: bool) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text;
    loop {
        let (byte, len) = match (rest, parse_hex_escape(rest)) {
            ([], _) => return bytes,
            (_, Some(byte)) => (byte, 4),
            ([b'\\', b'r', ..], _) => (b'\r', 2),
            ([b'\\', b'n', ..], _) => (b'\n', 2),
            ([b'\\', b't', ..], _) => (b'\t', 2),
            ([b'\\', b'\\', ..], _) => (b'\\', 2),
            ([b'\\', other, ..], _) if is_escaped => (*other, 2),
            ([byte, ..], _) => (*byte, 1),
        };
        bytes.push(byte);
        rest = &rest[len..];
    }
}

/// Decodes a `\xHH` sequence at the start of `text`.
fn parse_hex_escape(text: &[u8]) -> Option<u8> {
    let [b'\\', b'x', high, low, ..] = *text else {
        return None;
    };
    hex::decode_pair(high, low)
}
