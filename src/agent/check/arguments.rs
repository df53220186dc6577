//! The options of `check`: those of check_tcp, understood as it understands them. What it does not
//! take, such as escapes without `-E` and parts of seconds, works here, too.

use std::ffi::OsString;
use std::time::Duration;

use super::extra;
use super::getopt::{self, CommandLine, Word};
use crate::cli::{self, Fail, Opt, Program, wrong};
use crate::units::{Family, dns_name, parse_seconds};
use crate::words::words;

pub const PROGRAM: Program = Program {
    name: "tcpmon-agent check",
    about: "Probes a TCP port once, now, with the options and the exit codes of monitoring-plugins' check_tcp.",
    usage: &["tcpmon-agent check -H HOST -p PORT [OPTION]..."],
    opts: &[
        "-H, --hostname HOST  name, IP address or Unix socket to connect to (default: 127.0.0.1)",
        "-p, --port PORT  port to connect to",
        "-4, --use-ipv4  connect over IPv4 only",
        "-6, --use-ipv6  connect over IPv6 only",
        "-w, --warning SECONDS  warning when the probe takes longer, such as 0.2",
        "-c, --critical SECONDS  critical when the probe takes longer",
        "-t, --timeout SECONDS  timeout, which is critical (default: 10)",
        r"-s, --send TEXT  send this once connected; \r \n \t \\ and \xHH stand for bytes",
        "-e, --expect TEXT  expect this text in the answer; may be repeated, then any will do",
        "-A, --all  expect all these texts",
        r"-q, --quit TEXT  send this at the end, with \r\n after it",
        r"-E, --escape  add no \r\n to a -q that follows",
        "-r, --refuse STATE  when the connection is refused: ok, warn or crit (default: crit)",
        "-M, --mismatch STATE  when the answer is another text: ok, warn or crit (default: warn)",
        "-m, --maxbytes BYTES  read no more once so many have come",
        "-d, --delay SECONDS  wait between sending and reading",
        "-j, --jail  do not print what the server says",
        "-S, --ssl  use TLS, whoever signed the certificate",
        "--sni NAME  send this server name in TLS, not HOST; implies -S",
        "-D, --certificate DAYS[,DAYS]  warning when the certificate ends within the first number of \
         days, critical within the second; implies -S",
        "-v, --verbose  also print each step: when, and what was sent and heard",
        "--extra-opts [SECTION][@FILE]  read more options from an INI file",
    ],
    more: "exit codes:\n  0  ok\n  1  warning\n  2  critical\n  3  unknown: a wrong command line, unsupported TLS, --help or --version\n\n\
           Called through a link named check_tcp, it is that plugin. So it is check_ftp, check_pop, check_smtp, check_imap, \
           check_simap, check_spop, check_ssmtp, check_nntp, check_nntps, check_jabber and check_clamd.",
    free_max: 0,
};

/// What check_tcp takes and ignores, and short names of help and version.
const IGNORED: [&str; 6] = [
    "-C, --critical-codes CODE",
    "-W, --warning-codes CODE",
    "--protocol NAME",
    "--output-format NAME",
    "-h",
    "-V",
];

words! {
    /// How a check ends, in the order of its exit codes.
    pub enum PluginState {
        Ok = "OK",
        Warning = "WARNING",
        Critical = "CRITICAL",
        Unknown = "UNKNOWN",
    }
}

/// The protocols, by how a plugin's name begins after `check_`: the port, `s` for TLS, how an answer
/// begins, what to say at the end, and at first.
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

/// What the command line asks for.
#[derive(Debug)]
pub struct Check {
    /// Such as `TCP`.
    pub service: String,
    /// It begins with `/` if it is a Unix socket.
    pub host: &'static str,
    /// 0 if none was given.
    pub port: u32,
    pub family: Family,
    pub timeout: Duration,
    pub warning: Option<Duration>,
    pub critical: Option<Duration>,
    pub refused: PluginState,
    pub mismatch: PluginState,
    /// The server name, if TLS is to be used.
    pub tls: Option<&'static str>,
    /// With so many days left, or fewer, a certificate is a warning; and critical.
    pub days: Option<(u64, u64)>,
    pub send: Option<Word>,
    pub wanted: Wanted,
    pub quit: Option<Word>,
    /// 0: any number.
    pub bytes_max: usize,
    pub delay: Duration,
    pub is_jailed: bool,
    pub is_verbose: bool,
}

/// What an answer has to have.
#[derive(Debug, Default)]
pub struct Wanted {
    /// Each as it was written. Without its escapes it will do, too.
    pub texts: Vec<Word>,
    /// At its beginning, not anywhere.
    pub at_start: bool,
    /// All of them, not any.
    pub all: bool,
}

impl Wanted {
    /// Adds a text that may be anywhere. It replaces the one of the service.
    fn add(&mut self, text: Word) {
        if self.at_start && self.texts.len() < 2 {
            self.texts.clear();
        }
        self.at_start = false;
        self.texts.push(text);
    }

    /// Whether this has it; `None` if it may once more has come.
    pub fn judge(&self, heard: &[u8]) -> Option<bool> {
        let has = |text: &[u8]| {
            heard.starts_with(text)
                || !self.at_start && heard.windows(text.len()).any(|part| part == text)
        };
        let found =
            self.texts.iter().filter(|text| has(text) || has(&unescape(text, false))).count();
        let begun = |text: &Word| !has(text) && text.starts_with(heard);
        match () {
            () if found == self.texts.len() || found > 0 && !self.all => Some(true),
            () if self.at_start && !self.texts.iter().any(begun) => Some(false),
            () => None,
        }
    }
}

/// What a command line asks for.
#[derive(Debug)]
pub enum Invocation {
    Check(Box<Check>),
    /// The help or the version.
    Print(String),
}

/// Reads the words after the program's name, for the plugin `check_` and `name`.
///
/// # Errors
/// What is wrong with them.
pub fn read(name: &str, words: Vec<OsString>) -> Result<Invocation, String> {
    let plugin = format!("check_{name}");
    let name = name.to_ascii_uppercase();
    let is_it = |line: &&str| line.split('|').next().is_some_and(|begin| name.starts_with(begin));
    let service =
        SERVICES.lines().find(is_it).filter(|line| !line.starts_with("TCP") || name == "TCP");
    let service = service.ok_or_else(|| format!("there is no {plugin}"))?;
    if name == "TCP" && words.iter().all(|word| word.is_empty()) {
        return Err("-p PORT is missing".to_string());
    }
    let mut words: Vec<Word> =
        words.into_iter().map(|word| &*word.into_encoded_bytes().leak()).collect();
    for word in &mut words {
        // Old names.
        if matches!(*word, b"-to" | b"-wt" | b"-ct") {
            *word = &word[..2];
        }
    }
    let words = extra::expand(words, &plugin)?;
    let mut opts: Vec<Opt> = PROGRAM.options().collect();
    opts.extend(IGNORED.iter().map(|line| Opt::new(line)));
    let given = getopt::split(&opts, words)?;
    let mut names = given.options.iter().map(|(name, _)| *name);
    if let Some(print) = names.find(|name| ["-h", "--help", "-V", "--version"].contains(name)) {
        if let Err(Fail::Printed(text, _)) = cli::parse(&PROGRAM, vec![print.into()]) {
            return Ok(Invocation::Print(text));
        }
    }
    let mut check = usual(service, name);
    check.take(given)?;
    Ok(Invocation::Check(Box::new(check)))
}

fn usual(service: &str, name: String) -> Check {
    let mut fields = service.split('|').skip(1);
    let mut next = || fields.next().unwrap_or_default();
    let (port, tls, expect, quit, send) = (next(), next(), next(), next(), next());
    let text = |text: &str| -> Option<Word> {
        (!text.is_empty()).then(|| &*unescape(text.as_bytes(), true).leak())
    };
    let texts = expect.split(',').filter_map(text);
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
        send: text(send),
        wanted: Wanted { texts: texts.collect(), at_start: true, all: false },
        quit: text(quit),
        bytes_max: 0,
        delay: Duration::ZERO,
        is_verbose: false,
    }
}

impl Check {
    fn take(&mut self, given: CommandLine) -> Result<(), String> {
        let (mut host, mut sni, mut is_escaped) = (given.word, None, false);
        for (name, value) in given.options {
            let text = std::str::from_utf8(value).unwrap_or_default();
            match name {
                "-H" => host = Some(value),
                "-p" => self.port = parsed(name, text, positive)?,
                "-4" => self.family = Family::V4,
                "-6" => self.family = Family::V6,
                "-w" => self.warning = Some(leading(text)),
                "-c" => self.critical = Some(leading(text)),
                "-t" => self.timeout = parsed(name, text, timeout)?,
                "-s" => self.send = Some(unescape(value, is_escaped).leak()),
                "-e" => self.wanted.add(value),
                "-A" => self.wanted.all = true,
                "-q" => {
                    let end: &[u8] = if is_escaped { b"" } else { b"\r\n" };
                    self.quit = Some([&unescape(value, is_escaped), end].concat().leak());
                }
                "-E" => is_escaped = true,
                "-r" => self.refused = parsed(name, text, state)?,
                "-M" => self.mismatch = parsed(name, text, state)?,
                "-m" => self.bytes_max = parsed(name, text, positive)? as usize,
                "-d" => self.delay = Duration::from_secs(parsed(name, text, positive)?.into()),
                "-j" => self.is_jailed = true,
                "-S" => self.tls = Some(""),
                "--sni" => sni = Some(text),
                "-D" => self.days = Some(parsed(name, text, days)?),
                "-v" => self.is_verbose = true,
                _ => {}
            }
        }
        if let Some(host) = host {
            let host = std::str::from_utf8(host).unwrap_or_default();
            self.host = dns_name(host).into_owned().leak();
        }
        if self.tls.is_some() || sni.is_some() || self.days.is_some() {
            let name = Some(self.host).filter(|host| !host.starts_with('/'));
            self.tls = sni.or(name).or(Some(""));
        }
        Ok(())
    }
}

/// The value of an option. Errors name it, and what was expected.
fn parsed<T>(
    name: &str,
    text: &str,
    how: fn(&str) -> Result<T, &'static str>,
) -> Result<T, String> {
    how(text).map_err(|expected| wrong(name, expected, text))
}

/// A whole number as C reads it: spaces may stand around it.
fn whole(text: &str) -> Option<u32> {
    let text = text.trim_matches(' ');
    let number: i32 = if text.is_empty() { 0 } else { text.parse().ok()? };
    u32::try_from(number).ok()
}

fn positive(text: &str) -> Result<u32, &'static str> {
    whole(text).filter(|number| *number > 0).ok_or("expected a whole number from 1 on")
}

fn timeout(text: &str) -> Result<Duration, &'static str> {
    let whole = whole(text).map(|seconds| Duration::from_secs(seconds.into()));
    let time = whole.or_else(|| parse_seconds(text)).filter(|time| !time.is_zero());
    time.ok_or("expected seconds such as 10")
}

/// The seconds with which a text begins, or 0: of a range, only that counts.
fn leading(text: &str) -> Duration {
    let text = text.trim_start();
    (1..=text.len()).rev().find_map(|end| parse_seconds(text.get(..end)?)).unwrap_or_default()
}

fn state(text: &str) -> Result<PluginState, &'static str> {
    let states =
        [("ok", PluginState::Ok), ("warn", PluginState::Warning), ("crit", PluginState::Critical)];
    let found = states.into_iter().find(|(begin, _)| text.starts_with(begin));
    found.map(|(_, state)| state).ok_or("expected ok, warn or crit")
}

fn days(text: &str) -> Result<(u64, u64), &'static str> {
    let (warning, critical) = text.split_once(',').unwrap_or((text, "0"));
    let both = whole(warning).zip(whole(critical));
    both.map(|(a, b)| (a.into(), b.into())).ok_or("expected DAYS or DAYS,DAYS such as 30,7")
}

/// Decodes `\r`, `\n`, `\t`, `\\` and `\xHH`. Of any other escape the backslash goes only with `-E`.
fn unescape(text: &[u8], is_escaped: bool) -> Vec<u8> {
    let hex = |at: usize| char::from(*text.get(at)?).to_digit(16).map(|digit| digit as u8);
    let (mut bytes, mut at) = (Vec::with_capacity(text.len()), 0);
    while let Some(byte) = text.get(at) {
        let (next, len) = match (byte, text.get(at + 1)) {
            (b'\\', Some(b'r')) => (b'\r', 2),
            (b'\\', Some(b'n')) => (b'\n', 2),
            (b'\\', Some(b't')) => (b'\t', 2),
            (b'\\', Some(b'\\')) => (b'\\', 2),
            (b'\\', Some(b'x')) if hex(at + 2).and(hex(at + 3)).is_some() => {
                (hex(at + 2).unwrap_or(0) << 4 | hex(at + 3).unwrap_or(0), 4)
            }
            (b'\\', Some(other)) if is_escaped => (*other, 2),
            _ => (*byte, 1),
        };
        bytes.push(next);
        at += len;
    }
    bytes
}
