//! The counts and latencies of one row and day.
//!
//! The day has a full histogram. It is also divided into *slices* of at most an hour, which serve other
//! time zones, maintenance and charts. To save space, a slice with widely spread latencies joins up to
//! four buckets into one. Reading divides them again in the proportions of the day, so that the slices
//! add up to the day exactly.
//!
//! A slice ends with the hour, or earlier where an outage, excluded maintenance or a group begins or ends.

use super::packing::{Packer, Unpacker};
use crate::base::json::object_fields;
use crate::base::sort::CompactSort;
use crate::manager::history::statistics::ProbeCounts;
use crate::model::Wall;
use crate::model::maintenance::Span;
use crate::model::stats::{Histogram, Ratio, Spans, bucket_of};

const HOUR_MS: u64 = 3_600_000;
/// A slice joins buckets if it uses more than this many.
const BUCKETS_MAX: usize = 12;
/// The base-2 logarithm of the most buckets that are joined.
const COARSENESS_MAX: u64 = 2;
/// No real count is larger, and sums and products of such counts can't overflow.
const COUNT_MAX: u64 = 1 << 31;

/// Consecutive results, which are taken to be evenly spaced.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Slice {
    /// From the first result until just after the last.
    pub span: Span,
    pub counts: ProbeCounts,
}

impl Slice {
    pub fn starting_at(at: Wall) -> Slice {
        Slice { span: Span { from: at, until: at.offset_by(1) }, counts: ProbeCounts::default() }
    }

    pub fn is_in_hour_of(&self, at: Wall) -> bool {
        self.span.from.0 / HOUR_MS == at.0 / HOUR_MS
    }

    /// Estimates the results within `span`, which is a part of this slice.
    pub fn part(&self, span: Span) -> Slice {
        let all = &self.counts;
        let probes = self.count_before(span.until) - self.count_before(span.from);
        let scale = |count: u64| (count * probes + all.probes / 2) / all.probes.max(1);
        let (first, buckets) = all.latencies.buckets();
        let mut kinds = [&[all.failed(), all.untimed], buckets].concat();
        let mut drawn = Vec::new();
        draw(&mut kinds, probes, &mut drawn);
        let counts = ProbeCounts {
            probes,
            estimated: scale(all.estimated),
            outage_failures: 0,
            untimed: drawn[1],
            latencies: Histogram::from_buckets(first, &drawn[2..], all.latencies.extremes()),
            loss: Ratio(scale(all.loss.0), scale(all.loss.1)),
        };
        Slice { span, counts }
    }

    fn count_before(&self, at: Wall) -> u64 {
        let Span { from, until } = self.span;
        if at >= until {
            return self.counts.probes;
        }
        let intervals = self.counts.probes.saturating_sub(1);
        ((at.0 - from.0) * intervals).div_ceil((until.0 - from.0 - 1).max(1))
    }
}

/// Takes `count` items from the piles in `pool`, in proportion to their sizes, and appends to `drawn`
/// how many each has given.
fn draw(pool: &mut [u64], count: u64, drawn: &mut Vec<u64>) {
    let total: u64 = pool.iter().sum();
    let mut seen = 0;
    let mut taken = 0;
    for pile in pool {
        seen += *pile;
        let share = (count.min(total) * seen + total / 2) / total.max(1) - taken;
        taken += share;
        *pile -= share;
        drawn.push(share);
    }
}

/// The stored form of a row's figures.
#[derive(Debug, Clone)]
pub struct Figures {
    min_us: u64,
    total: String,
    slices: String,
}

object_fields!(Figures: min_us, total, slices);

impl Figures {
    pub fn total(&self) -> Option<Slice> {
        let packed = PackedSlice::read_all(&self.total).pop()?;
        Some(packed.with_buckets(&packed.buckets, self.min_us))
    }

    /// Returns the figures of the results within `periods`, or `None` if there are none.
    pub fn within(self, periods: &Spans) -> Option<Figures> {
        if self.slices().iter().all(|slice| periods.covers(slice.span)) {
            return Some(self);
        }
        let mut builder = FiguresBuilder::default();
        self.visit_slices(periods, &mut |slice| builder.add(slice));
        builder.finish()
    }

    /// Calls `visit` with each slice, or part of one, that lies within `periods`.
    pub fn visit_slices(&self, periods: &Spans, visit: &mut dyn FnMut(&Slice)) {
        for slice in self.slices() {
            for span in periods.within(slice.span) {
                if span == slice.span { visit(&slice) } else { visit(&slice.part(span)) }
            }
        }
    }

    /// Returns the slices, oldest first.
    pub fn slices(&self) -> Vec<Slice> {
        let Some(total) = PackedSlice::read_all(&self.total).pop() else { return Vec::new() };
        let mut pool = vec![0; total.first_bucket.into()];
        pool.extend(total.buckets);
        pool.resize(pool.len() + (1 << COARSENESS_MAX), 0);

        // The finer slices go first, because they have less choice.
        let mut all = PackedSlice::read_all(&self.slices);
        all.compact_sort_by_key(|packed| packed.coarseness);
        let mut slices = Vec::new();
        let mut buckets = Vec::new();
        for packed in all {
            buckets.clear();
            let pool = pool.get_mut(packed.first_bucket.into()..).unwrap_or_default();
            for (joined, count) in pool.chunks_mut(1 << packed.coarseness).zip(&packed.buckets) {
                draw(joined, *count, &mut buckets);
            }
            slices.push(packed.with_buckets(&buckets, self.min_us));
        }
        slices.compact_sort_by_key(|slice| slice.span);
        slices
    }
}

/// Builds [`Figures`]. It packs each slice at once, so that an agent's rows need little memory.
#[derive(Default)]
pub struct FiguresBuilder {
    total: Option<Slice>,
    slices: SliceWriter,
}

impl FiguresBuilder {
    pub fn add(&mut self, slice: &Slice) {
        let total = self.total.get_or_insert_with(|| Slice::starting_at(slice.span.from));
        total.span = total.span.hull(slice.span);
        total.counts.merge(&slice.counts);

        let coarseness = (0..COARSENESS_MAX).find(|coarseness| {
            let (_, buckets) = join_buckets(&slice.counts.latencies, *coarseness);
            buckets.iter().filter(|count| **count > 0).count() <= BUCKETS_MAX
        });
        self.slices.write(slice, coarseness.unwrap_or(COARSENESS_MAX));
    }

    /// Returns `None` if there were no results.
    pub fn finish(self) -> Option<Figures> {
        let total = self.total?;
        let mut writer = SliceWriter::default();
        writer.write(&total, 0);
        let (min_us, _) = total.counts.latencies.extremes();
        Some(Figures { min_us, total: writer.packer.finish(), slices: self.slices.packer.finish() })
    }
}

/// Joins the buckets in groups of `2^coarseness`. Returns the number of the first group, and the counts.
fn join_buckets(histogram: &Histogram, coarseness: u64) -> (u64, Vec<u64>) {
    let (first, buckets) = histogram.buckets();
    let aligned = [&vec![0; usize::from(first) % (1 << coarseness)], buckets].concat();
    let joined = aligned.chunks(1 << coarseness).map(|group| group.iter().sum());
    (u64::from(first) >> coarseness, joined.collect())
}

/// The numbers that precede a slice's buckets. Most are the same as in the previous slice.
type Head = [u64; 11];

#[derive(Default)]
struct SliceWriter {
    packer: Packer,
    head: Head,
    end: Wall,
}

impl SliceWriter {
    fn write(&mut self, Slice { span, counts }: &Slice, coarseness: u64) {
        let (first, buckets) = join_buckets(&counts.latencies, coarseness);
        let (_, max_us) = counts.latencies.extremes();
        let head: Head = [
            span.from.0.wrapping_sub(self.end.0),
            span.until.0 - span.from.0,
            counts.failed(),
            counts.untimed,
            counts.estimated,
            counts.loss.0,
            counts.loss.1,
            coarseness,
            first,
            buckets.len() as u64,
            max_us,
        ];
        self.packer.push_changes(&mut self.head, &head);
        buckets.into_iter().for_each(|count| self.packer.push(count));
        self.end = span.until;
    }
}

/// A slice whose buckets may still be joined.
struct PackedSlice {
    span: Span,
    /// The results that have no latency.
    others: ProbeCounts,
    coarseness: u64,
    first_bucket: u16,
    buckets: Vec<u64>,
    max_us: u64,
}

impl PackedSlice {
    fn read_all(text: &str) -> Vec<PackedSlice> {
        let mut numbers = Unpacker::new(text);
        let mut head = Head::default();
        let mut end = Wall(0);
        let mut all = Vec::new();
        while let Some(slice) = PackedSlice::read(&mut numbers, &mut head, end) {
            end = slice.span.until;
            all.push(slice);
        }
        all
    }

    /// Reads the slice after the one with this `head` and `end`. Returns `None` if there is no valid one.
    fn read(numbers: &mut Unpacker<'_>, head: &mut Head, end: Wall) -> Option<PackedSlice> {
        numbers.apply_changes(head)?;
        let [pause_ms, counts @ .., max_us] = *head;
        let [length_ms, failed, untimed, estimated, lost, sent, coarseness, first, len] = counts;
        let from = Wall(end.0.wrapping_add(pause_ms));
        let buckets: Vec<u64> = numbers.take(len as usize).collect();
        let sum =
            buckets.iter().chain(&counts).fold(0, |sum: u64, count| sum.saturating_add(*count));
        let is_valid = sum <= COUNT_MAX
            && from <= Wall::LAST
            && coarseness <= COARSENESS_MAX
            && (first + len) << coarseness <= bucket_of(u64::MAX).into();
        is_valid.then(|| PackedSlice {
            span: Span { from, until: Wall(from.0 + length_ms) },
            others: ProbeCounts {
                probes: failed + untimed,
                estimated,
                untimed,
                loss: Ratio(lost, sent),
                ..ProbeCounts::default()
            },
            coarseness,
            first_bucket: (first << coarseness) as u16,
            buckets,
            max_us,
        })
    }

    fn with_buckets(&self, buckets: &[u64], min_us: u64) -> Slice {
        let latencies = Histogram::from_buckets(self.first_bucket, buckets, (min_us, self.max_us));
        let probes = self.others.probes + latencies.count();
        Slice { span: self.span, counts: ProbeCounts { probes, latencies, ..self.others } }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::json::Field;
    use crate::model::stats::ResultAccumulator;
    use crate::sys::clock::simulated::SeededRng;

    /// Returns a day of results every 10 s, whose latency is multiplied by `factor` at noon.
    fn day(sigma: f64, factor: f64) -> (Vec<Slice>, Figures) {
        let mut dice = SeededRng::new(1);
        let mut builder = FiguresBuilder::default();
        let mut slices = Vec::new();
        for hour in 0..24 {
            let mut slice = Slice::starting_at(Wall(hour * HOUR_MS));
            slice.span.until.0 += HOUR_MS - 10_000;
            for _ in 0..360 {
                let normal = (0..12).map(|_| dice.below(1_000) as f64 / 1_000.0).sum::<f64>() - 6.0;
                let us = 80_000.0 * (sigma * normal).exp() * if hour < 12 { 1.0 } else { factor };
                slice.counts.add(
                    Wall(0),
                    Wall(0),
                    (!dice.once_in(500)).then_some(us as u64),
                    false,
                );
            }
            builder.add(&slice);
            slices.push(slice);
        }
        (slices, builder.finish().unwrap())
    }

    fn sum(slices: &[Slice]) -> ProbeCounts {
        let mut total = ProbeCounts::default();
        slices.iter().for_each(|slice| total.merge(&slice.counts));
        total
    }

    #[test]
    fn a_day_is_exact_and_small_and_its_parts_are_close() {
        for (sigma, factor) in
            [(0.0, 1.08), (0.02, 1.08), (0.1, 1.1), (0.2, 3.0), (0.5, 1.0), (0.5, 2.0)]
        {
            let (measured, figures) = day(sigma, factor);
            let read = figures.slices();
            assert!(figures.json().len() < 1_500, "{sigma}: {}", figures.json().len());
            assert_eq!(figures.total().unwrap().counts, sum(&measured));
            assert_eq!(sum(&read), sum(&measured));
            for hours in [0..5, 0..12, 10..24, 12..24] {
                for q in [0.5, 0.95] {
                    let [exact, found] = [&measured, &read]
                        .map(|all| sum(&all[hours.clone()]).latencies.quantile(q).unwrap());
                    assert!(exact.abs_diff(found) * 20 <= exact, "{sigma}: {found} for {exact}");
                }
            }
            let minutes = Span { from: Wall(600_000), until: Wall(1_800_000) };
            assert_eq!(read[0].part(minutes).counts.probes, 120);
        }
    }

    #[test]
    fn malformed_figures_cause_no_panic() {
        let (_, intact) = day(0.5, 1.0);
        let mut dice = SeededRng::new(2);
        for _ in 0..500 {
            let mut figures = intact.clone();
            let text = if dice.once_in(2) { &mut figures.total } else { &mut figures.slices };
            let noise = char::from(32 + dice.below(95) as u8).to_string();
            text.insert_str(dice.below(60) as usize, &noise.repeat(dice.below(14) as usize));
            for slice in figures.slices().into_iter().chain(figures.total()) {
                slice.part(slice.span).counts.quantiles();
            }
        }
    }
}
