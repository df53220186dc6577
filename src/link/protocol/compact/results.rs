//! The `results` message: consecutive successful results, as rows of numbers.

use std::collections::{HashMap, VecDeque};
use std::fmt::Write;
use std::net::SocketAddr;

use crate::base::json::{self, Field, Member, Value, read_member};
use crate::model::record::{Body, Record};
use crate::model::{Name, Phases, Sample, Wall};

pub(super) const PREFIX: &str = r#"{"msg":"results","#;

/// Maximum number of rows in a message. With the longest labels and numbers, it still fits in a
/// line.
pub(super) const ROWS_MAX: usize = 160;
/// Maximum number of labels that get a number in one session, which bounds the memory of both sides.
/// Further labels are spelled out in every row.
pub(super) const LABELS_MAX: usize = 2_000;
/// The number of values in a row before its phases: the label, the time and the duration.
const FIXED_COLUMNS: usize = 3;
const PHASE_COLUMNS: usize = 6;
/// Enough for most results, so that a line needn't grow while it is written.
const USUAL_LINE_BYTES: usize = 256;

/// A target, and the address that answered if the target has a host name.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Label {
    target: Name,
    addr: Option<SocketAddr>,
}

impl Label {
    fn parse(text: &str) -> Result<Label, String> {
        let Some((target, addr)) = text.split_once(' ') else {
            return Ok(Label { target: text.parse()?, addr: None });
        };
        let addr = addr.parse().map_err(|_| "expected IP:PORT after the target".to_string())?;
        Ok(Label { target: target.parse()?, addr: Some(addr) })
    }

    fn write(&self, out: &mut String) {
        match self.addr {
            Some(addr) => json::string(out, &format!("{} {addr}", self.target)),
            None => json::string(out, self.target.as_str()),
        }
    }
}

/// A result that has nothing but what a row can hold.
struct Row {
    seq: u64,
    at: Wall,
    label: Label,
    us: u64,
    /// The most common phases come first, because missing ones at the end are omitted.
    phases: [Option<u64>; PHASE_COLUMNS],
}

impl Row {
    /// Returns the row for `line`, if it would be restored to exactly those bytes.
    fn of(line: &[u8], scratch: &mut String) -> Option<Row> {
        let Record { seq, at, body: Body::Result(sample) } = Record::parse(line).ok()? else {
            return None;
        };
        let Phases { dns, connect, tls, first_byte, matched, close } = sample.phases;
        let row = Row {
            seq,
            at,
            label: Label { target: sample.target, addr: sample.addr.map(|addr| *addr) },
            us: sample.us,
            phases: [connect, close, dns, first_byte, matched, tls],
        };
        scratch.clear();
        row.record().write(scratch);
        (scratch.as_bytes() == line).then_some(row)
    }

    fn record(&self) -> Record {
        let [connect, close, dns, first_byte, matched, tls] = self.phases;
        let sample = Sample {
            us: self.us,
            phases: Phases { dns, connect, tls, first_byte, matched, close },
            addr: self.label.addr.map(Box::new),
            ..Sample::new(self.label.target.clone(), self.at)
        };
        Record { seq: self.seq, at: self.at, body: Body::Result(sample) }
    }
}

/// Collects results into `results` messages.
#[derive(Default)]
pub(super) struct ResultsWriter {
    numbers: HashMap<Label, u64>,
    /// The unfinished message, if `rows` is not 0.
    message: String,
    rows: usize,
    next_seq: u64,
    previous_at: Wall,
    scratch: String,
}

impl ResultsWriter {
    /// Adds `line` as a row, or returns `false` if it can't be one. Appends the previous message to
    /// `out` if the row starts a new one.
    pub fn push(&mut self, line: &[u8], out: &mut Vec<u8>) -> bool {
        let Some(row) = Row::of(line, &mut self.scratch) else {
            return false;
        };
        if self.rows == ROWS_MAX || row.seq != self.next_seq {
            self.finish(out);
        }
        if self.rows == 0 {
            // Writing to a string can't fail.
            let _ =
                write!(self.message, r#"{PREFIX}"seq":{},"at":{},"rows":[["#, row.seq, row.at.0);
            self.previous_at = row.at;
        } else {
            self.message.push_str(",[");
        }
        self.write_label(row.label);
        self.message.push(',');
        // A valid record's time is far below the largest `i64`.
        (row.at.0 as i64 - self.previous_at.0 as i64).write(&mut self.message);
        self.message.push(',');
        row.us.write(&mut self.message);
        let columns = row.phases.iter().rposition(Option::is_some).map_or(0, |last| last + 1);
        for phase in &row.phases[..columns] {
            self.message.push(',');
            match phase {
                Some(us) => us.write(&mut self.message),
                None => self.message.push_str("null"),
            }
        }
        self.message.push(']');
        self.rows += 1;
        self.next_seq = row.seq + 1;
        self.previous_at = row.at;
        true
    }

    fn write_label(&mut self, label: Label) {
        if let Some(number) = self.numbers.get(&label) {
            return number.write(&mut self.message);
        }
        label.write(&mut self.message);
        if self.numbers.len() < LABELS_MAX {
            self.numbers.insert(label, self.numbers.len() as u64);
        }
    }

    /// Appends the unfinished message to `out`, if there is one.
    pub fn finish(&mut self, out: &mut Vec<u8>) {
        if self.rows > 0 {
            out.extend_from_slice(self.message.as_bytes());
            out.extend_from_slice(b"]}\n");
            self.message.clear();
            self.rows = 0;
        }
    }
}

/// Restores records from `results` messages.
#[derive(Default)]
pub(super) struct ResultsReader {
    labels: Vec<Label>,
}

impl ResultsReader {
    /// Appends the records in `message` to `out`, without newlines.
    pub fn read(
        &mut self,
        members: &[Member<'_>],
        out: &mut VecDeque<String>,
    ) -> Result<(), String> {
        let first_seq: u64 = read_member(members, "seq")?;
        let mut at: Wall = read_member(members, "at")?;
        let rows = members.iter().rfind(|member| member.key == "rows");
        let rows = rows.and_then(|member| member.value.array()).unwrap_or_default();
        if !(1..=ROWS_MAX).contains(&rows.len()) {
            return Err(format!("expected 1 to {ROWS_MAX} rows"));
        }
        for (values, index) in rows.into_iter().zip(0..) {
            let row = self.read_row(values, first_seq.saturating_add(index), at);
            let row = row.map_err(|text| format!("row {index}: {text}"))?;
            at = row.at;
            let mut line = String::with_capacity(USUAL_LINE_BYTES);
            row.record().write(&mut line);
            out.push_back(super::without_newline(line));
        }
        Ok(())
    }

    fn read_row(&mut self, row: Value<'_>, seq: u64, previous_at: Wall) -> Result<Row, String> {
        let mut values = Vec::with_capacity(FIXED_COLUMNS + PHASE_COLUMNS);
        row.each_item(|value| values.push(value));
        let columns = values.split_first_chunk::<FIXED_COLUMNS>();
        let Some(([label, offset_ms, us], given)) =
            columns.filter(|(_, phases)| phases.len() <= PHASE_COLUMNS)
        else {
            return Err(format!(
                "expected {FIXED_COLUMNS} values and up to {PHASE_COLUMNS} phases"
            ));
        };
        let at = previous_at.0.checked_add_signed(i64::read(offset_ms)?);
        let mut phases = [None; PHASE_COLUMNS];
        for (phase, value) in phases.iter_mut().zip(given) {
            *phase = Field::read(value)?;
        }
        Ok(Row {
            seq,
            at: Wall(at.ok_or("its time is out of range")?),
            label: self.read_label(*label)?,
            us: u64::read(us)?,
            phases,
        })
    }

    fn read_label(&mut self, value: Value<'_>) -> Result<Label, String> {
        if let Some(number) = value.u64() {
            let label = usize::try_from(number).ok().and_then(|index| self.labels.get(index));
            return label.cloned().ok_or_else(|| format!("no target has the number {number}"));
        }
        let label = Label::parse(&value.str().ok_or("expected a whole number or a name")?)?;
        if self.labels.len() < LABELS_MAX {
            self.labels.push(label.clone());
        }
        Ok(label)
    }
}
