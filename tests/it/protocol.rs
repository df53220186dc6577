//! Verifies `docs/inside/protocol.md` by checking that its example lines round-trip byte for byte,
//! and by replaying its transcript and those in `tests/data/protocol` against a real agent.
//!
//! In a transcript, the test sends the `M:` lines and expects the `A:` lines. `<end>` closes the
//! connection; if the manager closed it, the next `M:` line reconnects. A `<word>` is a placeholder
//! for a value that varies between runs (see [`shape`]). Records and messages are each compared in
//! order, but their interleaving is unspecified.

use std::collections::{HashMap, VecDeque};
use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};

use tcpmon::model::Wall;
use tcpmon::model::record::Record;
use tcpmon::testing::{Hello, Message, Role, Value, content_hash, json};

use crate::support::{Peer, Running, manager, program};

const MANUAL: &str = "docs/inside/protocol.md";
const TRANSCRIPTS: &str = "tests/data/protocol/transcripts.txt";

const MESSAGES: [&str; 11] = [
    "open", "hello", "bye", "beat", "resume", "now", "epoch", "ack", "config", "applied",
    "rejected",
];
const EVENTS: [&str; 7] = ["start", "clock", "began", "ended", "skip", "gap", "summary"];

fn document(name: &str) -> String {
    let path: PathBuf = Path::new(env!("CARGO_MANIFEST_DIR")).join(name);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// The lines of each fenced block of this language, with the line number where it starts.
fn blocks<'t>(text: &'t str, language: &str) -> Vec<(usize, Vec<&'t str>)> {
    let opening = format!("```{language}");
    let mut lines = text.lines().zip(1..);
    let mut found = Vec::new();
    while let Some((_, at)) = lines.find(|(line, _)| *line == opening) {
        let block = lines.by_ref().map(|(line, _)| line);
        found.push((at, block.take_while(|line| *line != "```").collect()));
    }
    found
}

#[test]
fn every_example_is_what_the_programs_write() {
    let text = document(MANUAL);
    let mut seen = String::new();
    for (at, lines) in blocks(&text, "json") {
        for line in lines {
            assert_eq!(rewritten(line), format!("{line}\n"), "block at line {at}");
            seen += line;
        }
    }
    for name in MESSAGES {
        assert!(seen.contains(&format!("{{\"msg\":\"{name}\"")), "{name}");
    }
    for name in EVENTS {
        assert!(seen.contains(&format!("\"event\":\"{name}\"")), "{name}");
    }
}

/// Parses a line and writes it again.
fn rewritten(line: &str) -> String {
    if line.starts_with("{\"seq\":") {
        let record = Record::parse(line.as_bytes());
        let record = record.unwrap_or_else(|damage| panic!("{line}: {damage}"));
        let mut out = String::new();
        record.write(&mut out);
        return out;
    }
    let message = Message::parse(line.as_bytes());
    let message = message.unwrap_or_else(|text| panic!("{line}: {text}"));
    if let Message::Config(part) = &message {
        assert_eq!(part.revision.hash, content_hash(&part.text), "{line}");
    }
    message.line()
}

#[test]
fn an_agent_answers_as_in_the_manual() {
    let text = document(MANUAL);
    let transcripts = blocks(&text, "transcript");
    assert!(!transcripts.is_empty(), "no transcript was found");
    for (at, lines) in transcripts {
        replay(MANUAL, at, &lines);
    }
}

#[test]
fn an_agent_answers_as_in_every_transcript() {
    let text = document(TRANSCRIPTS);
    let mut at = 0;
    // The first paragraph is the file's heading.
    let paragraphs: Vec<&str> = text.split("\n\n").collect();
    assert!(paragraphs.len() > 8, "too few transcripts were found");
    for paragraph in paragraphs {
        let (comments, lines): (Vec<_>, Vec<_>) =
            paragraph.lines().partition(|line| line.starts_with('#'));
        at += comments.len();
        if !lines.is_empty() {
            replay(TRANSCRIPTS, at, &lines);
        }
        at += lines.len() + 1;
    }
}

/// Plays a transcript, which follows line `at` of `file`, against a new agent.
fn replay(file: &'static str, at: usize, lines: &[&str]) {
    let dir = tempfile::tempdir().unwrap();
    let mut command = program("tcpmon-agent");
    command.args(["--listen", "127.0.0.1:0", "--name", "attic", "--data"]);
    let mut agent = Running::start(command.arg(dir.path()));
    let target = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = target.local_addr().unwrap().port().to_string();
    let mut play = Play {
        agent: agent.listening(),
        file,
        at,
        bound: HashMap::from([("port".to_string(), port)]),
        connection: None,
    };
    for line in lines {
        play.line(line);
    }
}

/// A transcript that is being played.
struct Play {
    agent: SocketAddr,
    /// The transcript's file and its current line, for error messages.
    file: &'static str,
    at: usize,
    /// The values of the placeholders that stay the same.
    bound: HashMap<String, String>,
    connection: Option<Connection>,
}

struct Connection {
    peer: Peer,
    /// Lines that came while the test waited for the other kind.
    records: VecDeque<String>,
    messages: VecDeque<String>,
}

impl Play {
    fn line(&mut self, line: &str) {
        self.at += 1;
        match (line.split_at_checked(3), line) {
            (_, "M: <end>") => drop(self.connection.take()),
            (_, "A: <end>") => self.await_end(),
            (Some(("M: ", text)), _) if text.starts_with("{\"msg\":\"hello\"") => self.greet(text),
            (Some(("M: ", text)), _) => self.send(text),
            (Some(("A: ", text)), _) => self.expect(text),
            _ => panic!("line {}: neither M: nor A:", self.at),
        }
    }

    fn connection(&mut self) -> &mut Connection {
        self.connection.get_or_insert_with(|| {
            let peer = Peer::connect(self.agent);
            Connection::new(peer)
        })
    }

    /// Greets the agent with the hello of the transcript. The manager's name there decides which
    /// key is used.
    fn greet(&mut self, text: &str) {
        let value = json::parse(text.as_bytes()).unwrap();
        let word = |key| value.get(key).and_then(Value::str).unwrap();
        let identity = manager(if word("name") == "main" { 3 } else { 5 });
        assert_eq!(identity.id.to_string(), word("id"), "line {}", self.at);
        let hello = Hello::new(
            Role::Manager,
            identity.id,
            word("name").parse().unwrap(),
            word("instance").parse().unwrap(),
            Wall(value.get("at").and_then(Value::u64).unwrap()),
        );
        let peer = Peer::introduce_as(self.agent, None, &identity, &hello);
        self.connection = Some(Connection::new(peer));
    }

    /// Sends a manager's line with its placeholders filled in. For `<N bytes>` it sends N bytes
    /// without a newline.
    fn send(&mut self, text: &str) {
        let count = text.strip_circumfix('<', " bytes>");
        let bytes = match count {
            Some(count) => vec![b'x'; count.parse().unwrap()],
            None => format!("{}\n", self.filled(text)).into_bytes(),
        };
        // The agent may have closed the connection already. Some transcripts show just that.
        self.connection().peer.send(&bytes);
    }

    fn filled(&mut self, text: &str) -> String {
        let mut text = text.to_string();
        for (word, value) in &self.bound {
            text = text.replace(&format!("<{word}>"), value);
        }
        // A hash without a value yet is that of the configuration in this line.
        if let (Some((_, rest)), Some((_, config))) =
            (text.split_once("\"hash\":\"<"), text.split_once("\"text\":\""))
        {
            let word = rest.split('>').next().unwrap_or_default().to_string();
            let config = config.trim_end_matches("\"}").replace("\\\"", "\"");
            let hash = content_hash(&config).to_string();
            text = text.replace(&format!("<{word}>"), &hash);
            self.bound.insert(word, hash);
        }
        assert!(!text.contains('<'), "line {}: not filled: {text}", self.at);
        text
    }

    fn expect(&mut self, pattern: &str) {
        let at = self.at;
        let wants_record = pattern.starts_with("{\"seq\":");
        let wants_beat = pattern.starts_with("{\"msg\":\"beat\"");
        let line = loop {
            let line = self.connection().next(wants_record);
            let line = line.unwrap_or_else(|| panic!("line {at}: ended before {pattern}"));
            if wants_beat || !line.starts_with("{\"msg\":\"beat\"") {
                break line;
            }
        };
        if let Err(why) = fits(pattern, &line, &mut self.bound) {
            panic!("{}:{at}: {why}\nshown: {pattern}\ncame:  {line}", self.file);
        }
        if wants_record {
            Record::parse(line.as_bytes()).unwrap_or_else(|damage| panic!("{line}: {damage}"));
        }
    }

    fn await_end(&mut self) {
        let at = self.at;
        let rest = self.connection().next(false);
        assert_eq!(rest, None, "{}:{at}: expected the end", self.file);
        self.connection = None;
    }
}

impl Connection {
    fn new(peer: Peer) -> Connection {
        Connection { peer, records: VecDeque::new(), messages: VecDeque::new() }
    }

    /// The next record or the next message; `None` at the end of the connection.
    fn next(&mut self, record: bool) -> Option<String> {
        loop {
            let waiting = if record { &mut self.records } else { &mut self.messages };
            if let Some(line) = waiting.pop_front() {
                return Some(line);
            }
            let line = self.peer.line()?;
            if line.starts_with("{\"seq\":") {
                self.records.push_back(line)
            } else {
                self.messages.push_back(line)
            }
        }
    }
}

/// What a placeholder may stand for.
struct Shape {
    allowed: fn(char) -> bool,
    /// Characters, when their number is fixed.
    len: Option<usize>,
    /// Whether it has the same value throughout a transcript.
    bound: bool,
}

fn shape(word: &str) -> Option<Shape> {
    let hex = |c: char| matches!(c, '0'..='9' | 'a'..='f');
    let (allowed, len, bound): (fn(char) -> bool, _, _) = match word {
        "agent" | "epoch" | "epoch2" | "instance" | "hash" | "hash2" => (hex, Some(16), true),
        "crc" => (hex, Some(8), false),
        "key" => {
            (|c| matches!(c, 'A'..='Z' | 'a'..='z' | '0'..='9' | '+' | '/' | '='), Some(44), false)
        }
        "port" => (|c| c.is_ascii_digit(), None, true),
        "ms" | "us" | "n" => (|c| c.is_ascii_digit(), None, false),
        "time" => (|c| matches!(c, '0'..='9' | '-' | ':' | '.' | 'T' | 'Z'), None, false),
        "version" | "boot" => (|c| c != '"', None, false),
        _ => return None,
    };
    Some(Shape { allowed, len, bound })
}

/// Checks that `line` matches `pattern`, and stores the values of the bound placeholders.
fn fits(pattern: &str, line: &str, bound: &mut HashMap<String, String>) -> Result<(), String> {
    let (mut pattern, mut line) = (pattern, line);
    while let Some((literal, rest)) = pattern.split_once('<') {
        let (word, after) = rest.split_once('>').ok_or("a placeholder without `>`")?;
        let shape = shape(word).ok_or(format!("unknown placeholder <{word}>"))?;
        line = line.strip_prefix(literal).ok_or(format!("differs before <{word}>"))?;
        let end = line.find(|c| !(shape.allowed)(c)).unwrap_or(line.len());
        let (value, tail) = line.split_at(end);
        if shape.len.is_some_and(|len| len != value.len()) {
            return Err(format!("{value:?} is not a <{word}>"));
        }
        if shape.bound {
            let known = bound.entry(word.to_string()).or_insert(value.to_string());
            if known != value {
                return Err(format!("<{word}> was {known}, now {value}"));
            }
        }
        (pattern, line) = (after, tail);
    }
    if pattern == line { Ok(()) } else { Err(format!("expected {pattern:?}, found {line:?}")) }
}

#[test]
fn fits_rejects_lines_that_differ_from_the_pattern() {
    let mut bound = HashMap::new();
    let mut judge = |pattern, line| fits(pattern, line, &mut bound).is_ok();
    assert!(judge("a <epoch> b <ms>", "a 0123456789abcdef b 17"));
    assert!(judge("<epoch>", "0123456789abcdef"));
    for (pattern, line) in [
        ("<epoch>", "0123456789abcdee"),
        ("<crc>", "0123456"),
        ("a", "b"),
        ("a", "ab"),
        ("a <ms>!", "b 1!"),
        ("a <ms>!", "a 1"),
        ("<nothing>", "x"),
    ] {
        assert!(!judge(pattern, line), "{pattern} {line}");
    }
}
