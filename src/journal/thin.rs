//! Makes a segment smaller: plain results become summaries, everything else stays.
//!
//! A result is plain if the target answered at the first try and on time. One that says something about
//! TLS is not plain. Plain results with consecutive numbers become one summary line. The figures for up
//! to half an hour are together in the first of these lines. So failures in between cost little more than
//! their own lines, and all other records keep their numbers. After two failures in a row, or a pause, a
//! target's figures begin anew: results within a summary are evenly spaced, and the first has its own time,
//! at which an outage ends.

use std::collections::{HashMap, HashSet};
use std::path::Path;

use super::index::{Segment, UnderWay};
use super::segment::{Base, Item, Scanner, gap_line};
use crate::error::{Context, Result};
use crate::files::{self, disk};
use crate::log;
use crate::model::{Name, Sample, Wall};
use crate::record::{self, Body, GapWhy, Record, SUMMED_MAX, SUMS_MAX, SUMS_WITHIN, SeqSpan, Sums};

/// A pause between two results that is this many times the usual one is a gap.
const PAUSE_FACTOR: u64 = 3;
/// It is only worth it if the result is below this part of the segment.
const WORTH: (u64, u64) = (3, 4);

/// The segment's new text; `None` if it is not worth it, or if the segment can't be read. Records that are
/// being sent stay as they are, and no summary covers numbers on both sides of them. So each manager has all
/// of a summary or nothing. After so many `singles` of a target within half an hour, failures that are alone,
/// its figures begin anew, too: so their ends stay, but that takes room. Readers keep 16 figures in order.
pub fn thin(segment: &Segment, under_way: &[UnderWay], singles: u32) -> Option<String> {
    let text = summarised(segment, under_way, singles).inspect_err(|error| {
        log::line(format_args!("summarise {}: {error}", segment.path.display()));
    });
    let bytes_max = segment.bytes.saturating_mul(WORTH.0) / WORTH.1;
    text.ok().filter(|text| (text.len() as u64) < bytes_max)
}

/// Replaces a segment by its summary. On a full disk, it is written over the segment: until it is complete, the
/// rest of the old text follows it, and all numbers are there.
pub fn shrink(path: &Path, text: &str) -> Result<()> {
    match files::replace(path, text.as_bytes()) {
        Err(error) if error.is_of_full_disk() => {
            let shorten = |file: disk::File| file.set_len(text.len() as u64);
            let shrunk = disk::overwrite(path, text.as_bytes()).and_then(shorten);
            shrunk.context(|| format!("write {}", path.display()))
        }
        done => done,
    }
}

fn summarised(segment: &Segment, under_way: &[UnderWay], singles: u32) -> Result<String> {
    let mut scanner = Scanner::open(&segment.path, segment.base.last + 1)?;
    let mut thinner = Thinner::new(&Base { thinned: true, ..segment.base }, under_way, singles);
    loop {
        match scanner.item()? {
            Item::Line(span, line) => thinner.take(span, line),
            Item::Hole(span) => {
                let gap = gap_line(span, Wall(0), GapWhy::Damaged);
                thinner.take(span, gap.trim_end().as_bytes());
            }
            Item::End => break,
        }
    }
    thinner.flush();
    Ok(thinner.out)
}

/// The same for lines in memory: the text of a segment that begins after `base`.
pub fn summary(base: &Base, lines: &[u8], under_way: &[UnderWay]) -> String {
    let mut thinner = Thinner::new(base, under_way, 0);
    for line in lines.split(|byte| *byte == b'\n') {
        record::span(line).into_iter().for_each(|span| thinner.take(span, line));
    }
    thinner.flush();
    thinner.out
}

struct Thinner<'u> {
    out: String,
    under_way: &'u [UnderWay],
    /// The last number that was taken.
    before: u64,
    singles: u32,
    /// Targets whose last result is a failure.
    failing: HashSet<Name>,
    window: Window,
}

/// Results that are summarised together, and the lines in between.
#[derive(Default)]
struct Window {
    from: Wall,
    kept: Vec<Piece>,
    rows: Vec<(Name, Vec<(Wall, u64)>)>,
    /// Where in `rows` the results go that are still to come.
    places: HashMap<Name, usize>,
    /// How often figures began anew after a failure.
    anew: HashMap<Name, u32>,
}

enum Piece {
    /// A line as it is.
    Line(String),
    Plain(SeqSpan),
}

impl<'u> Thinner<'u> {
    fn new(base: &Base, under_way: &'u [UnderWay], singles: u32) -> Thinner<'u> {
        let (out, before) = (base.line(), base.last);
        let (failing, window) = (HashSet::new(), Window::default());
        Thinner { out, under_way, before, singles, failing, window }
    }

    fn take(&mut self, span: SeqSpan, line: &[u8]) {
        if self.under_way.iter().any(|part| part.begins_or_ends_after(self.before)) {
            self.flush();
        }
        self.before = span.seq;
        let stays = self.under_way.iter().any(|part| part.contains(span.seq));
        let kept = |line| Piece::Line(String::from_utf8_lossy(line).into_owned());
        match Record::parse(line) {
            Ok(Record { body: Body::Result(sample), .. }) => {
                self.note_failure(&sample);
                if is_plain(&sample) && !stays {
                    self.plain(span.seq, &sample);
                } else {
                    self.window.kept.push(kept(line));
                }
            }
            Ok(record) => {
                match record.body {
                    Body::Began { target, .. } | Body::Ended { target, .. } => {
                        self.window.places.remove(&target);
                    }
                    Body::Start { .. } => self.window.places.clear(),
                    // What follows is timed by another clock.
                    Body::Clock { .. } => self.flush(),
                    _ => {}
                }
                self.window.kept.push(kept(line));
            }
            Err(_) => self.window.kept.push(kept(line)),
        }
    }

    /// After a failure, the target's figures may begin anew.
    fn note_failure(&mut self, sample: &Sample) {
        if sample.ok() {
            self.failing.remove(&sample.target);
            return;
        }
        let is_second = !self.failing.insert(sample.target.clone());
        let anew = self.window.anew.entry(sample.target.clone()).or_default();
        let begins_anew = is_second || *anew < self.singles;
        if begins_anew && self.window.places.remove(&sample.target).is_some() {
            *anew += 1;
        }
    }

    fn plain(&mut self, seq: u64, sample: &Sample) {
        let goes_on =
            sample.at >= self.window.from && sample.at < self.window.from.after(SUMS_WITHIN);
        if !goes_on && !self.window.rows.is_empty() {
            self.flush();
        }
        let window = &mut self.window;
        if window.rows.is_empty() {
            window.from = sample.at;
        }
        match window.kept.last_mut() {
            Some(Piece::Plain(span)) => span.seq = seq,
            _ => window.kept.push(Piece::Plain(SeqSpan { first: seq, seq })),
        }
        let target = &sample.target;
        let place = window.places.get(target).copied();
        let begins_anew = |results: &[(Wall, u64)]| {
            results.len() as u64 == SUMMED_MAX || is_after_pause(results, sample.at)
        };
        if place.is_some_and(|place| begins_anew(&window.rows[place].1)) {
            window.places.remove(target);
        }
        let place = *window.places.entry(target.clone()).or_insert_with(|| {
            window.rows.push((target.clone(), Vec::new()));
            window.rows.len() - 1
        });
        window.rows[place].1.push((sample.at, sample.us));
    }

    /// Writes the window, and begins another.
    fn flush(&mut self) {
        let window = std::mem::take(&mut self.window);
        let sums = window.rows.into_iter().map(|(target, mut results)| {
            // The wall clock may have been set back by less than a window.
            results.sort_by_key(|result| result.0);
            Sums::of(target, &results)
        });
        let sums: Vec<Sums> = sums.collect();
        let mut lots = lots(&sums).into_iter();
        for piece in &window.kept {
            match piece {
                Piece::Line(line) => {
                    self.out.push_str(line);
                    self.out.push('\n');
                }
                Piece::Plain(span) => {
                    let mut span = *span;
                    // There are at least as many numbers as targets, so all figures find a line.
                    while lots.len() > 1 && span.first < span.seq {
                        let one = SeqSpan { first: span.first, seq: span.first };
                        span.first += 1;
                        self.summary(one, window.from, lots.next());
                    }
                    self.summary(span, window.from, lots.next());
                }
            }
        }
    }

    fn summary(&mut self, span: SeqSpan, at: Wall, of: Option<&[Sums]>) {
        let of = of.unwrap_or_default().to_vec();
        record::write_line(&mut self.out, span, at, &Body::Summary { first: span.first, of });
    }
}

fn is_plain(sample: &Sample) -> bool {
    let is_usual = sample.tries == 1 && sample.late_us == 0;
    sample.ok() && is_usual && !sample.is_resent() && sample.tls.is_none()
}

/// Figures in groups that fit in a line.
fn lots(mut rest: &[Sums]) -> Vec<&[Sums]> {
    let mut lots = Vec::new();
    while !rest.is_empty() {
        let mut results = 0;
        let fits = rest.iter().take(SUMS_MAX).take_while(|sums| {
            results += sums.count;
            results <= SUMMED_MAX
        });
        let (lot, more) = rest.split_at(fits.count());
        lots.push(lot);
        rest = more;
    }
    lots
}

/// Whether the next result comes after a pause.
fn is_after_pause(results: &[(Wall, u64)], next: Wall) -> bool {
    let (Some(first), Some(last)) = (results.first(), results.last()) else {
        return false;
    };
    let rests = results.len() as u64 - 1;
    let all_ms = last.0.0.saturating_sub(first.0.0);
    let rest_ms = next.0.saturating_sub(last.0.0);
    rests > 0 && rest_ms.saturating_mul(rests) > PAUSE_FACTOR.saturating_mul(all_ms)
}

#[cfg(test)]
mod tests;
