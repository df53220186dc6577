//! The record format. A record is one line of JSON, and has the same bytes in the agent's spool
//! and in the manager's history.
//!
//! A record covers the sequence numbers `first..=seq`. Only gaps and summaries cover more than one.
//! A line begins with `{"seq":N,`, followed by `"first":N,` for a gap or summary, so the range can
//! be read without parsing the rest. The last key, `c`, is the CRC-32 of all preceding bytes.

mod digits;
mod fast_parse;
pub(crate) mod limits;
pub(crate) mod summary;

use std::borrow::Cow;

use std::net::SocketAddr;
use std::time::Duration;

use self::digits::{hex_digits, leading_u64};
use crate::base::crc32::crc32;
use crate::base::json::{
    self, Field, Member, Members, Object, Value, at_most, has_key, read_member, tagged_fields,
};
use crate::base::keyword::words;
use crate::base::text::display_as;
use crate::base::units::HostPort;
use crate::model::heartbeat::JobRun;
use crate::model::line::{LANS_MAX, LineEvidence, LineQuality};
use crate::model::{
    Failure, INTERVAL_MAX, INTERVAL_MIN, Name, NameInterner, PathState, Phases, Sample,
    TEXT_LEN_MAX, Tls, Wall, millis,
};

pub(crate) use fast_parse::peek_result;
pub(crate) use limits::*;
pub(crate) use summary::{ReconstructedResults, TargetSummary};

/// Maximum length in bytes of a record, a protocol message or a segment's header line, including
/// the newline.
pub(crate) const LINE_BYTES_MAX: usize = 64 * 1024;
/// A probe's start delay is recorded only if it is at least this many microseconds.
pub(crate) const LATE_US_MIN: u64 = 100_000;

/// Length of the checksum suffix, such as `"c":"9a0c44e1"}`.
const CHECKSUM_LEN: usize = 15;
/// Maximum uptime of a host, in milliseconds. The limit is the same as for timestamps.
pub(crate) const UP_MS_MAX: u64 = Wall::LAST.0;
const INTERVAL_MS_MAX: u128 = INTERVAL_MAX.as_millis();

/// One line of an agent's journal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// The sequence number. Numbers start at 1 and are contiguous within one run of an agent.
    pub seq: u64,
    /// When the record was written or, for a result, when the probe started.
    pub at: Wall,
    pub body: Body,
}

/// The payload of a record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Body {
    /// The result of one probe. The sample and the record have the same timestamp (`at`).
    Result(Sample),
    /// The agent started.
    Start { version: String },
    /// Relates the wall clock to the host's uptime. Other news takes this form too.
    Clock { boot: String, up_ms: u64, detail: ClockDetail },
    /// The agent began probing a target.
    Began {
        target: Name,
        /// The address as configured, before name resolution.
        address: HostPort,
        interval: Duration,
        /// Whether the agent was already probing this target before the agent restarted.
        resumed: bool,
    },
    /// The agent stopped probing a target.
    Ended {
        target: Name,
        /// The address from the matching `Began` record.
        address: HostPort,
    },
    /// Scheduled probes of a target were skipped.
    Skip { target: Name, count: u64, why: SkipReason },
    /// A placeholder for the records `first..=seq`, which no longer exist.
    Gap { first: u64, why: GapReason },
    /// Replaces the ordinary successful results `first..=seq` with statistics, to save space.
    ///
    /// Other records, such as failures, are not summarised. They split the period being compacted
    /// into several ranges, each with its own summary. The statistics for the whole period go in
    /// the first summary (or the first few, if they don't fit in one), and `of` is empty in the
    /// rest.
    Summary { first: u64, of: Vec<TargetSummary> },
}

/// The reason for a `clock` record, which its other keys show.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClockDetail {
    /// The agent started, or the clock was set.
    Set,
    /// The state of the agent's LAN or internet connection changed.
    Path(PathState),
    /// Evidence about the line, such as its quality. The record repeats the current state too.
    Line { path: PathState, evidence: LineEvidence },
    /// A caveat about a target's successful results, such as a redirect that was not followed. The
    /// caveat applies until the target's next `Note` or `Began` record, and a note with empty text
    /// clears it.
    Note { target: Name, text: String },
    /// A heartbeat's latest check-in, which is repeated like a `Note`. It is serialized as an empty
    /// `Note` with more keys.
    CheckIn { target: Name, run: JobRun },
}

// A range's `first` precedes the tag, so `write_line` and `parse_event` deal with it.
tagged_fields!(Body by "event":
    "start" => Start { version <= TEXT_LEN_MAX },
    "clock" => Clock { boot <= TEXT_LEN_MAX, up_ms <= UP_MS_MAX, detail as inline },
    "began" => Began { target, address, interval as "interval_ms" <= INTERVAL_MS_MAX, resumed or false },
    "ended" => Ended { target, address },
    "skip" => Skip { target, count <= SKIPPED_MAX, why },
    "gap" => Gap { why; first },
    "summary" => Summary { of; first },
    untagged Result
);

words! {
    /// The reason why a scheduled probe was skipped.
    pub enum SkipReason {
        /// The previous probe was still running.
        Busy = "busy",
        /// All of the agent's worker threads were busy with other probes.
        Workers = "workers",
        /// The host was suspended or paused.
        Stall = "stall",
        /// The host was out of file descriptors or memory.
        Host = "host",
    }
}

words! {
    /// The reason why a range of records no longer exists.
    pub enum GapReason {
        /// The agent deleted the records, because its on-disk queue was full or every manager it
        /// knows had already received them.
        Deleted = "deleted",
        /// The bytes on disk no longer match their checksum.
        Damaged = "damaged",
        /// The records could not be written to disk, and the in-memory queue was full.
        Disk = "disk",
        /// The records were replaced by a summary.
        Summarised = "summarised",
        /// The agent lost the records after telling a manager that it had them.
        Vanished = "vanished",
    }
}

impl Record {
    /// Returns the range of sequence numbers that this record covers.
    pub(crate) fn span(&self) -> SeqSpan {
        let first = self.body.first().unwrap_or(self.seq);
        SeqSpan { first, seq: self.seq }
    }

    /// Serializes the record and appends it to `out`, including the trailing newline.
    pub fn write(&self, out: &mut String) {
        write_line(out, self.span(), self.at, &self.body);
    }

    /// Verifies and parses a record line. The trailing newline is optional.
    pub fn parse(line: &[u8]) -> Result<Record, Damage> {
        span(line)?;
        Record::parse_unverified(line, &mut Name::from_bytes)
    }

    /// Parses a line without verifying its checksum. `names` parses the bytes of a target's name
    /// into a `Name`, which lets the caller intern it.
    pub(crate) fn parse_unverified(
        line: &[u8],
        names: &mut NameParser<'_>,
    ) -> Result<Record, Damage> {
        match fast_parse::read(line, names) {
            Some(record) => Ok(record),
            None => parse_json(line, names).map_err(|error| Damage(error.into())),
        }
    }

    /// Parses a line whose checksum has already been verified, interning target names in `seen`.
    pub fn parse_checked(line: &[u8], seen: &mut NameInterner) -> Result<Record, Damage> {
        Record::parse_unverified(line, &mut |name| seen.intern(name))
    }

    /// Returns whether the record is about a selected target or about the agent as a whole. For a
    /// summary record, also removes the statistics of unselected targets.
    pub(crate) fn retain_targets(&mut self, is_selected: impl Fn(&Name) -> bool) -> bool {
        if let Body::Summary { of: summaries, .. } = &mut self.body {
            summaries.retain(|summary| is_selected(&summary.target));
        }
        self.body.target().is_none_or(is_selected)
    }
}

impl Body {
    /// Returns the target that the record is about, if it is about exactly one.
    pub(crate) fn target(&self) -> Option<&Name> {
        match self {
            Body::Result(Sample { target, .. })
            | Body::Began { target, .. }
            | Body::Ended { target, .. }
            | Body::Skip { target, .. } => Some(target),
            _ => match self.detail()? {
                ClockDetail::Note { target, .. } | ClockDetail::CheckIn { target, .. } => {
                    Some(target)
                }
                ClockDetail::Line { evidence: LineEvidence::Trace(trace), .. } => {
                    trace.target.as_ref()
                }
                _ => None,
            },
        }
    }

    /// Returns the reason for a `clock` record, or `None` for any other record.
    pub(crate) fn detail(&self) -> Option<&ClockDetail> {
        match self {
            Body::Clock { detail, .. } => Some(detail),
            _ => None,
        }
    }

    /// Returns the first sequence number that a gap or summary record covers, or `None` for any
    /// other record.
    fn first(&self) -> Option<u64> {
        match self {
            Body::Gap { first, .. } | Body::Summary { first, .. } => Some(*first),
            _ => None,
        }
    }

    /// If this is a gap or a summary, returns why the original records were removed.
    pub(crate) fn gap_reason(&self) -> Option<GapReason> {
        match self {
            Body::Gap { why, .. } => Some(*why),
            Body::Summary { .. } => Some(GapReason::Summarised),
            _ => None,
        }
    }
}

/// The inclusive range `first..=seq` of sequence numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SeqSpan {
    pub first: u64,
    pub seq: u64,
}

impl SeqSpan {
    pub fn count(self) -> u64 {
        self.seq - self.first + 1
    }
}

/// An error that describes why a line is not a complete, intact record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Damage(pub Cow<'static, str>);

display_as!(Damage: "{}", 0);

/// Serializes a record from its parts, so that the caller does not need to own the body.
pub fn write_line(out: &mut String, span: SeqSpan, at: Wall, body: &Body) {
    let start = out.len();
    json::object(out, |o| {
        o.members(format_args!(r#""seq":{}"#, span.seq));
        o.field("first", &body.first());
        o.members(format_args!(r#""at":{}"#, at.0));
        match body {
            Body::Result(sample) => write_result(o, sample),
            event => event.write_tagged(o),
        }
    });
    add_checksum(out, start);
}

/// Writes the members of a probe result, omitting those with default values. The parser in
/// `fast_parse` relies on the order of the keys.
fn write_result(o: &mut Object<'_>, sample: &Sample) {
    // A name has no characters that need escaping.
    let target = sample.target.as_str();
    o.members(format_args!(r#""target":"{target}","ok":{},"us":{}"#, sample.ok(), sample.us));
    for (key, us) in phase_keys(&sample.phases) {
        o.field(key, &us);
    }
    if let Some(failure) = &sample.failure {
        o.str("why", failure.why.as_str()).str("text", &failure.text);
        o.field("network", &sample.network);
    }
    if sample.tries != 1 {
        o.u64("tries", u64::from(sample.tries));
    }
    if sample.late_us >= LATE_US_MIN {
        o.u64("late_us", sample.late_us);
    }
    if let Some(addr) = &sample.addr {
        o.str("addr", &addr.to_string()).u64("family", if addr.is_ipv6() { 6 } else { 4 });
    }
    o.field("slow_addr", &sample.slow_addr.as_ref().map(|addr| addr.to_string()));
    if let Some(failure) = &sample.other_server {
        o.field("other_server", &**failure);
    }
    if let Some(tls) = &sample.tls {
        o.field("tls", &**tls);
    }
}

/// Returns the JSON key and the duration in microseconds of each probe phase.
pub(crate) fn phase_keys(phases: &Phases) -> [(&'static str, Option<u64>); 6] {
    [
        ("dns_us", phases.dns),
        ("connect_us", phases.connect),
        ("tls_us", phases.tls),
        ("first_byte_us", phases.first_byte),
        ("match_us", phases.matched),
        ("close_us", phases.close),
    ]
}

/// Adds the checksum key `c` to the JSON object in `out[start..]`, and appends a newline.
pub fn add_checksum(out: &mut String, start: usize) {
    out.pop();
    out.push(',');
    let sum = crc32(&out.as_bytes()[start..]);
    out.push_str("\"c\":\"");
    out.push_str(std::str::from_utf8(&hex_digits(sum)).expect("digits are ASCII"));
    out.push_str("\"}\n");
}

/// Verifies a line's checksum without parsing the line.
pub(crate) fn verify(line: &[u8]) -> Result<(), Damage> {
    let line = line.trim_suffix(b"\n");
    let (body, end) = line.split_at(line.len().saturating_sub(CHECKSUM_LEN));
    let sum = end.strip_circumfix(b"\"c\":\"", b"\"}");
    match sum {
        None => Err(Damage("missing checksum".into())),
        Some(sum) if *sum != hex_digits(crc32(body)) => Err(Damage("checksum mismatch".into())),
        Some(_) => Ok(()),
    }
}

/// Verifies a line's checksum and reads its range of sequence numbers, without parsing the rest.
pub fn span(line: &[u8]) -> Result<SeqSpan, Damage> {
    verify(line)?;
    let damage = || Damage(Cow::Borrowed("does not start with a sequence number"));
    let rest = line.strip_prefix(b"{\"seq\":").ok_or_else(damage)?;
    let (seq, rest) = leading_u64(rest).ok_or_else(damage)?;
    let first = match rest.strip_prefix(b",\"first\":") {
        Some(rest) => leading_u64(rest).ok_or_else(damage)?.0,
        None => seq,
    };
    if first == 0 || first > seq || seq > SEQ_MAX {
        return Err(Damage(Cow::Borrowed("invalid sequence number range")));
    }
    Ok(SeqSpan { first, seq })
}

/// Returns the checksum of `line` if the line is the original record with sequence number `seq`.
/// Returns `None` for any other record, including a gap or summary that replaced the original.
pub(crate) fn checksum_of(line: &[u8], seq: u64) -> Option<String> {
    if span(line).ok()? != (SeqSpan { first: seq, seq }) {
        return None;
    }
    let is_replacement = line.starts_with(format!("{{\"seq\":{seq},\"first\":").as_bytes());
    (!is_replacement).then(|| extract_checksum(line))
}

/// Extracts the checksum from a verified line.
pub(crate) fn extract_checksum(line: &[u8]) -> String {
    String::from_utf8_lossy(&line[line.len() - CHECKSUM_LEN + 5..line.len() - 2]).into_owned()
}

type NameParser<'n> = dyn FnMut(&[u8]) -> Result<Name, String> + 'n;

/// Parses any record with the general JSON parser. Does not verify the checksum.
fn parse_json(line: &[u8], parse_name: &mut NameParser<'_>) -> Result<Record, String> {
    let record = json::parse(line).map_err(|error| error.to_string())?;
    let fields = record.object().unwrap_or_default();
    let seq = at_most("seq", read_member(&fields, "seq")?, SEQ_MAX)?;
    let at = Wall(at_most("at", read_member(&fields, "at")?, Wall::LAST.0)?);

    let body = if has_key("event")(&fields) {
        parse_event(&fields)?
    } else {
        parse_result(at, &fields, parse_name)?
    };
    if body.first().is_some_and(|first| first == 0 || first > seq) {
        return Err("invalid sequence number range".to_string());
    }
    Ok(Record { seq, at, body })
}

fn optional_address(fields: &[Member<'_>], key: &str) -> Result<Option<Box<SocketAddr>>, String> {
    let Some(text) = read_member::<Option<String>>(fields, key)? else {
        return Ok(None);
    };
    let address = text.parse().map_err(|_| format!("{key} is not a valid address"))?;
    Ok(Some(Box::new(address)))
}

/// Parses the body of a probe result that started at `at`, and checks its values against the record
/// limits. `parse_name` converts the target's name, which lets the caller intern it.
fn parse_result(
    at: Wall,
    fields: &[Member<'_>],
    parse_name: &mut NameParser<'_>,
) -> Result<Body, String> {
    let number = |key: &str, max: u64| at_most(key, read_member::<Option<u64>>(fields, key)?, max);
    let failure = if read_member(fields, "ok")? {
        None
    } else {
        let text = at_most("text", read_member(fields, "text")?, TEXT_LEN_MAX as u64)?;
        Some(Failure { why: read_member(fields, "why")?, text })
    };
    let phases = Phases {
        dns: number("dns_us", US_MAX)?,
        connect: number("connect_us", US_MAX)?,
        tls: number("tls_us", US_MAX)?,
        first_byte: number("first_byte_us", US_MAX)?,
        matched: number("match_us", US_MAX)?,
        close: number("close_us", US_MAX)?,
    };
    Ok(Body::Result(Sample {
        target: parse_name(read_member::<String>(fields, "target")?.as_bytes())?,
        at,
        us: number("us", US_MAX)?.ok_or("us is missing")?,
        phases,
        failure,
        network: read_member(fields, "network")?,
        tries: number("tries", TRIES_MAX)?.map_or(1, |n| n as u32),
        late_us: number("late_us", US_MAX)?.unwrap_or_default(),
        addr: optional_address(fields, "addr")?,
        slow_addr: optional_address(fields, "slow_addr")?,
        other_server: read_member::<Option<_>>(fields, "other_server")?.map(Box::new),
        tls: read_member::<Option<Tls>>(fields, "tls")?.map(Box::new),
    }))
}

/// Parses the body of any record other than a probe result.
fn parse_event(fields: &[Member<'_>]) -> Result<Body, String> {
    let tag: String = at_most("event", read_member(fields, "event")?, TEXT_LEN_MAX as u64)?;
    let mut body =
        Body::read_tagged(&tag, fields)?.ok_or_else(|| format!("unknown event {tag:?}"))?;
    if let Body::Gap { first, .. } | Body::Summary { first, .. } = &mut body {
        *first = read_member(fields, "first")?;
    }
    match &body {
        Body::Began { interval, .. } if *interval < INTERVAL_MIN => {
            Err(format!("interval_ms is less than {}", millis(INTERVAL_MIN)))
        }
        Body::Skip { count: 0, .. } => Err("count is 0".to_string()),
        Body::Summary { of, .. } => summary::validate(of).map(|()| body),
        _ => Ok(body),
    }
}

impl Members for ClockDetail {
    fn read_members(fields: &[Member<'_>]) -> Result<ClockDetail, String> {
        if let Some(path) = read_member(fields, "path")? {
            return Ok(match read_evidence(fields)? {
                Some(evidence) => ClockDetail::Line { path, evidence },
                None => ClockDetail::Path(path),
            });
        }
        if has_key("check_in")(fields) {
            let run = JobRun::read_members(fields)?;
            return Ok(ClockDetail::CheckIn { target: read_member(fields, "target")?, run });
        }
        if has_key("note")(fields) {
            let text = at_most("note", read_member(fields, "note")?, TEXT_LEN_MAX as u64)?;
            return Ok(ClockDetail::Note { target: read_member(fields, "target")?, text });
        }
        Ok(ClockDetail::Set)
    }

    fn write_members(&self, o: &mut Object<'_>) {
        match self {
            ClockDetail::Set => {}
            ClockDetail::Path(path) => {
                o.field("path", path);
            }
            ClockDetail::Line { path, evidence } => {
                o.field("path", path);
                match evidence {
                    LineEvidence::Quality(quality) => o.field("quality", &**quality),
                    LineEvidence::Addresses(addresses) => o.field("addresses", addresses),
                    LineEvidence::Lans(lans) => o.field("lans", lans),
                    LineEvidence::Trace(trace) => o.field("trace", trace),
                };
            }
            ClockDetail::Note { target, text } => {
                o.field("target", target).field("note", text);
            }
            ClockDetail::CheckIn { target, run } => run.write_members(o.field("target", target)),
        }
    }
}

fn read_evidence(fields: &[Member<'_>]) -> Result<Option<LineEvidence>, String> {
    if let Some(quality) = read_member::<Option<LineQuality>>(fields, "quality")? {
        at_most("lost", quality.lost, quality.sent)?;
        return Ok(Some(LineEvidence::Quality(Box::new(quality))));
    }
    if let Some(addresses) = read_member(fields, "addresses")? {
        return Ok(Some(LineEvidence::Addresses(addresses)));
    }
    if let Some(lans) = read_member(fields, "lans")? {
        return Ok(Some(LineEvidence::Lans(at_most("lans", lans, LANS_MAX as u64)?)));
    }
    Ok(read_member::<Option<_>>(fields, "trace")?.map(LineEvidence::Trace))
}

impl Members for JobRun {
    fn read_members(fields: &[Member<'_>]) -> Result<JobRun, String> {
        let at = Wall(at_most("check_in", read_member(fields, "check_in")?, Wall::LAST.0)?);
        let has_failed = read_member::<Option<bool>>(fields, "failed")?.unwrap_or_default();
        Ok(JobRun { at, has_failed })
    }

    fn write_members(&self, o: &mut Object<'_>) {
        o.str("note", "").field("check_in", &self.at);
        o.flag("failed", self.has_failed);
    }
}

/// A duration is serialized in milliseconds.
impl Field for Duration {
    fn read(value: &Value<'_>) -> Result<Duration, String> {
        u64::read(value).map(Duration::from_millis)
    }

    fn write(&self, out: &mut String) {
        millis(*self).write(out);
    }

    fn size(&self) -> u64 {
        millis(*self)
    }
}

#[cfg(test)]
mod tests;
