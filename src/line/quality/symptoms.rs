//! Runs the detectors of [heavy](super::heavy_loss) and [mild loss](super::mild_loss),
//! [drop-outs](super::drop_outs) and [high latency](super::latency), and follows what they find.
//!
//! A lost or late reply starts five minutes of *sampling*, in which the hosts are pinged in turn.

use std::time::Duration;

use super::drop_outs::{self, GAPS_WITHIN};
use super::gaps::{Gap, find_gaps};
use super::heavy_loss::{CONFIRMING_SENT_MIN, HeavyLoss, RECOVERY, Suspicion};
use super::hosts::Hosts;
use super::latency::LatencyWatch;
use super::mild_loss;
use super::ping_budget::PingBudget;
use super::samples::{
    Fate, GATEWAY, HOSTS, KEPT_FOR, MINUTE, SETTLED_AFTER, Sample, SampleLog, count_loss, of_point,
    sent_from,
};
use super::sighting::{Origin, Sighting};
use super::window::{GAP_MAX, Outliers, Window, measure_loss};
use crate::base::json::object_fields;
use crate::model::line::{LineSettings, LossPlace, LossThreshold};
use crate::model::symptom::{
    BySymptom, Grade, LineCondition, Symptom, SymptomRecord, SymptomSettings,
};
use crate::model::{Mono, millis};

/// How long sampling lasts after a lost or late reply.
const SAMPLED_FOR: Duration = Duration::from_mins(5);
/// Heavy loss has stopped once it has not been seen for this long.
const STOPPED_AFTER: Duration = Duration::from_mins(1);
/// How often the symptoms are judged, and how often heavy loss is while it may be beginning.
const JUDGEMENT_INTERVAL: Duration = Duration::from_secs(15);
const URGENT_INTERVAL: Duration = Duration::from_secs(2);
/// The shortest time over which heavy loss is measured.
const AMOUNT_SPAN_MIN: Duration = Duration::from_secs(45);
/// A shorter outage causes no alert by default, so it remains a gap.
const ANNOUNCED_OUTAGE_MIN: Duration = Duration::from_secs(30);
/// An outage is dated by the regular packets, so samples may have been lost this much earlier.
const OUTAGE_MARGIN: Duration = Duration::from_secs(15);
/// The symptoms that only sampling can find. Heavy loss takes their place.
const SAMPLED_SYMPTOMS: [Symptom; 2] = [Symptom::Loss, Symptom::DropOuts];

/// A symptom that has been found, and has not ended yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Episode {
    pub(super) condition: LineCondition,
    pub(super) sighting: Sighting,
}

object_fields!(Episode: condition as inline, sighting as inline);

impl Episode {
    pub(super) fn record(self, now: Mono) -> SymptomRecord {
        SymptomRecord {
            condition: self.condition,
            began_ms_ago: millis(now.since(self.sighting.since)),
            seen_ms_ago: millis(now.since(self.sighting.seen_at)),
            amount: self.sighting.amount,
        }
    }
}

/// The form that an episode of heavy loss has in a checkpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Degradation {
    pub since: Mono,
    pub place: LossPlace,
    pub lossy_at: Mono,
}

object_fields!(Degradation: since, place, lossy_at);

impl From<Episode> for Degradation {
    fn from(Episode { condition, sighting }: Episode) -> Degradation {
        Degradation { since: sighting.since, place: condition.place, lossy_at: sighting.seen_at }
    }
}

impl From<Degradation> for Episode {
    fn from(Degradation { since, place, lossy_at }: Degradation) -> Episode {
        let sighting = Sighting { since, seen_at: lossy_at, amount: 0 };
        Episode { condition: LineCondition::heavy_loss(place), sighting }
    }
}

#[derive(Debug, Default)]
pub(super) struct SymptomWatch {
    pub settings: SymptomSettings,
    threshold: LossThreshold,
    pub episodes: BySymptom<Episode>,
    /// For each symptom, the time before which samples belong to something that is over.
    counts_from: BySymptom<Mono>,
    /// When the latest finished episode of heavy loss was last seen.
    heavy_loss_until: Option<Mono>,
    /// Whether the line is down. A portal's replies would then make the outage look like a series of gaps.
    pub is_cut_off: bool,
    /// When all symptoms were last judged, and when heavy loss was.
    pub judged_at: Mono,
    loss_judged_at: Mono,

    pub log: SampleLog,
    pub latency: LatencyWatch,
    pub budget: PingBudget,
    pub suspicion: Option<Suspicion>,
    pub outliers: Outliers,
    /// See [`Window::spares_pings`].
    pub spares_pings: bool,
    /// Each host's losses in the last two minutes.
    pub recent_losses: [u64; GATEWAY],
    /// Whether the latest packet of each point was lost.
    is_losing: [bool; GATEWAY],

    /// When the latest packet was sent that was missed.
    missed_at: Option<Mono>,
    /// When the latest packet was sent that a host answered, and that it did in time.
    pub answered_at: Mono,
    pub prompt_at: Mono,
    /// The end of the latest outage, and of the latest announced one.
    cut_until: Mono,
    recovered_at: Mono,
    sampled_until: Mono,
    /// Earlier samples are ignored, because of an outage or a limit on pings.
    ignored_until: Mono,
}

impl SymptomWatch {
    pub fn configure(&mut self, line: LineSettings) {
        let settings = line.symptoms;
        let slow_us = self.episodes[Symptom::Latency].map_or(0, |episode| episode.sighting.amount);
        let is_still_slow = settings.latency_limit_us.is_some_and(|us| (1..slow_us).contains(&us));
        if settings.latency_limit_us != self.settings.latency_limit_us && !is_still_slow {
            // The minutes so far were judged by another limit.
            self.episodes[Symptom::Latency] = None;
            self.counts_from[Symptom::Latency] = Some(self.judged_at);
        }
        self.settings = settings;
        self.threshold = line.threshold;
    }

    /// Logs a sample. A miss beyond the gateway starts or prolongs the sampling, unless its point is an
    /// outlier, or no host has replied in time for a while.
    pub fn record(&mut self, mut sample: Sample) {
        let Sample { sent, point, .. } = sample;
        if sent < self.ignored_until {
            return;
        }
        if sample.is_lost() && sent < self.cut_until {
            sample.fate = Fate::Cut;
        }
        self.log.add(sample);
        if point == GATEWAY {
            return;
        }
        // A dead host must not cause one burst after another.
        let was_losing = std::mem::replace(&mut self.is_losing[point], sample.is_lost());
        if sample.is_lost() && !was_losing && !self.outliers[point] {
            self.budget.record_loss(sent);
        }
        if sample.is_of_host() && matches!(sample.fate, Fate::Timed(_) | Fate::Answered) {
            self.answered_at = self.answered_at.max(sent);
            if !sample.is_missed() {
                self.prompt_at = self.prompt_at.max(sent);
            }
        }
        if sample.is_missed() {
            self.missed_at = self.missed_at.max(Some(sent));
            if !self.outliers[point] && sent.since(self.prompt_at) <= GAP_MAX {
                self.sampled_until = self.sampled_until.max(sent.after(SAMPLED_FOR));
            }
        }
    }

    pub fn remove_point(&mut self, point: usize) {
        self.log.remove_point(point);
        self.outliers[point] = false;
    }

    /// Discards the samples of an outage that has ended, unless it was too short to be announced.
    pub fn discard_outage(&mut self, since: Mono, until: Mono) {
        self.log.mark_cut(since..until);
        self.cut_until = self.cut_until.max(until);
        if until.since(since) >= ANNOUNCED_OUTAGE_MIN {
            self.discard(since.before(OUTAGE_MARGIN), until);
            self.recovered_at = self.recovered_at.max(until);
        }
    }

    /// Discards the samples of a period that has just ended, including those whose fates are still unknown.
    pub fn discard(&mut self, since: Mono, until: Mono) {
        self.ignored_until = self.ignored_until.max(until);
        self.log.remove_within(since..until);
    }

    pub fn heavy_loss(&self) -> Option<Episode> {
        self.episodes[Symptom::Loss].filter(|episode| episode.condition.is_heavy_loss())
    }

    pub fn has_sampled_symptom(&self) -> bool {
        SAMPLED_SYMPTOMS.iter().any(|symptom| self.episodes[*symptom].is_some())
    }

    pub fn is_sampling(&self, at: Mono) -> bool {
        let seeks_symptoms =
            self.settings.has_defaults && (at < self.sampled_until || self.has_sampled_symptom());
        self.heavy_loss().is_none() && (seeks_symptoms || self.suspicion.is_some())
    }

    /// Returns whether heavy loss seems to have stopped. Its few pings could then miss a loss of 5 %.
    pub fn is_recovering(&self, at: Mono) -> bool {
        self.heavy_loss().is_some_and(|loss| at.since(loss.sighting.seen_at) >= STOPPED_AFTER)
    }

    /// Returns whether a packet was lost or late in the `span` before `at`, or since.
    pub fn has_missed_within(&self, span: Duration, at: Mono) -> bool {
        self.missed_at.is_some_and(|missed_at| at.since(missed_at) <= span)
    }

    /// Returns the samples whose fates are known. Without a miss, those of the longest period are enough.
    pub fn settled(&self, now: Mono) -> Vec<Sample> {
        let span =
            if self.has_missed_within(KEPT_FOR, now) { KEPT_FOR } else { RECOVERY + SETTLED_AFTER };
        self.log.during(now.before(span)..now.before(SETTLED_AFTER))
    }

    /// Begins, extends and ends episodes. Returns whether one has begun, ended or changed its grade.
    ///
    /// This is never inlined, to keep the probes' stacks small.
    #[inline(never)]
    pub fn advance(&mut self, hosts: &Hosts, now: Mono) -> bool {
        let is_due = now.since(self.judged_at) >= JUDGEMENT_INTERVAL || hosts.is_empty();
        if !is_due && now.since(self.loss_judged_at) < URGENT_INTERVAL {
            return false;
        }
        self.loss_judged_at = now;
        if !is_due && !self.may_begin_heavy_loss(now) {
            return false;
        }

        let grades = self.grades();
        let is_eventful = self.has_missed_within(KEPT_FOR, now) || self.heavy_loss().is_some();
        let samples = if is_eventful { self.settled(now) } else { Vec::new() };
        let window = Window::new(&samples);
        self.outliers = window.outliers;
        self.judge_heavy_loss(
            Window::of_lost_probes(&samples).as_ref().unwrap_or(&window),
            hosts,
            now,
        );
        if is_due || self.grades() != grades {
            self.judge_others(&window, hosts, now);
        }
        self.grades() != grades
    }

    fn grades(&self) -> BySymptom<Grade> {
        self.episodes.map(|episode| episode.condition.grade)
    }

    /// Returns whether the latest losses are worth a judgement ahead of time.
    fn may_begin_heavy_loss(&self, now: Mono) -> bool {
        if self.heavy_loss().is_some()
            || self.threshold.per_mille == 0
            || !self.has_missed_within(JUDGEMENT_INTERVAL, now)
        {
            return false;
        }
        let mut latest = self.log.during(now.before(MINUTE)..now);
        latest.retain(|sample| sample.point != GATEWAY && !self.outliers[sample.point]);
        count_loss(&latest).per_million() >= 500 * self.threshold.per_mille
    }

    /// Begins, extends or ends an episode of heavy loss, or the suspicion of one.
    fn judge_heavy_loss(&mut self, window: &Window, hosts: &Hosts, now: Mono) {
        let from =
            self.counts_from[Symptom::Loss].unwrap_or_default().max(now.before(KEPT_FOR / 2));
        let scattered = window.without_gaps(from);
        self.spares_pings = window.spares_pings;
        for point in HOSTS {
            let recent = of_point(sent_from(&scattered.hosts, now.before(2 * MINUTE)), point);
            self.recent_losses[point] = count_loss(&recent).lost;
        }
        let detector = HeavyLoss {
            window: &scattered,
            hosts,
            threshold: self.threshold.per_mille as f64 / 1000.0,
            suspected_at: self.suspicion.take().map_or(now, |suspicion| suspicion.since),
            now,
        };
        let is_sought = self.threshold.per_mille > 0 && !hosts.is_empty();

        if let Some(mut episode) = self.heavy_loss() {
            if is_sought && detector.follow(&mut episode.sighting) {
                self.set_heavy_loss(episode, window);
            } else {
                self.end_heavy_loss(episode, window);
            }
        } else if is_sought {
            match detector.detect() {
                Some((sighting, origin)) => {
                    let place = self.settled_origin(Symptom::Loss, origin).place;
                    let condition = LineCondition::heavy_loss(place);
                    self.set_heavy_loss(Episode { condition, sighting }, window);
                }
                None => self.suspicion = detector.suspect(),
            }
        }
    }

    /// Returns the origin of `symptom`, given the one that has just been `found`. The path to the manager
    /// is also blamed when the router's few pings show nothing, but that moves no ongoing episode.
    fn settled_origin(&self, symptom: Symptom, found: Origin) -> Origin {
        let is_guess = found.place == LossPlace::ManagerPath && !found.is_beyond_provider;
        match self.episodes[symptom] {
            Some(Episode { condition, .. }) if is_guess => {
                Origin { place: condition.place, ..found }
            }
            _ => found,
        }
    }

    /// Ends an `episode` of heavy loss. It continues as mild loss if enough of that remains.
    fn end_heavy_loss(&mut self, episode: Episode, window: &Window) {
        let ended_at = episode.sighting.seen_at;
        self.heavy_loss_until = Some(ended_at);
        for symptom in SAMPLED_SYMPTOMS {
            self.counts_from[symptom] = Some(ended_at);
        }
        let remainder =
            self.settings.grade(Symptom::Loss).zip(mild_loss::remainder(window, ended_at));
        self.episodes[Symptom::Loss] = remainder.map(|(grade, sighting)| Episode {
            condition: LineCondition { grade, ..episode.condition },
            sighting,
        });
    }

    /// Stores an `episode` of heavy loss, with the amount of the last minutes in which it was seen.
    fn set_heavy_loss(&mut self, mut episode: Episode, window: &Window) {
        let Sighting { since, seen_at, .. } = episode.sighting;
        // The onset is where the loss looks worst, so a short time since then overstates it.
        let from = since.clamp(seen_at.before(2 * RECOVERY), seen_at.before(AMOUNT_SPAN_MIN));
        let samples = sent_from(&window.hosts, Mono(from.0 + 1));
        let count = measure_loss(&samples[..samples.partition_point(|it| it.sent < seen_at)]);
        if count.sent >= CONFIRMING_SENT_MIN {
            episode.sighting.amount = count.per_million();
        }
        self.episodes[Symptom::Loss] = Some(episode);
        self.episodes[Symptom::DropOuts] = None;
    }

    fn judge_others(&mut self, window: &Window, hosts: &Hosts, now: Mono) {
        self.judged_at = now;
        if self.settings.grade(Symptom::Latency).is_some() {
            self.latency.advance(&self.log, hosts, self.settings, now.before(SETTLED_AFTER));
        }
        let gaps = find_gaps(&window.hosts);
        if let Some(gap) = gaps.last() {
            self.sampled_until = self.sampled_until.max(gap.last.after(GAPS_WITHIN));
        }
        for symptom in Symptom::ALL {
            if self.heavy_loss().is_some() && SAMPLED_SYMPTOMS.contains(&symptom) {
                continue;
            }
            if let Some(grade) = self.settings.grade(symptom).filter(|_| !hosts.is_empty()) {
                self.judge(symptom, grade, window, &gaps, hosts);
                self.end_if_absent(symptom, now);
            } else {
                self.episodes[symptom] = None;
            }
        }
    }

    /// Extends the episode of `symptom`, or begins one. As long as the symptom would be detected afresh,
    /// its place is updated too, because more samples show that better.
    fn judge(
        &mut self,
        symptom: Symptom,
        grade: Grade,
        window: &Window,
        gaps: &[Gap],
        hosts: &Hosts,
    ) {
        if let Some(Episode { sighting, .. }) = &mut self.episodes[symptom] {
            match symptom {
                Symptom::Loss => mild_loss::follow(window, sighting),
                Symptom::DropOuts => drop_outs::follow(window, sighting),
                Symptom::Latency => self.latency.follow(sighting),
            }
        }
        if self.is_cut_off {
            return;
        }
        let from = self.counts_from[symptom].unwrap_or_default();
        let detected = match symptom {
            Symptom::Loss => mild_loss::detect(window, hosts, from)
                .map(|(sighting, origin)| (self.continuing_heavy_loss(sighting), origin)),
            Symptom::DropOuts => drop_outs::detect(window, gaps, hosts, from),
            Symptom::Latency => self.latency.detect(from),
        };
        if let Some((new, found)) = detected {
            let Origin { place, is_beyond_provider } = self.settled_origin(symptom, found);
            let condition = LineCondition { symptom, place, is_beyond_provider, grade };
            let sighting = self.episodes[symptom].map_or(new, |episode| episode.sighting);
            self.episodes[symptom] = Some(Episode { condition, sighting });
        }
    }

    /// Moves the start of new mild loss back to the end of heavy loss, unless the pause between them
    /// would have ended any loss.
    fn continuing_heavy_loss(&self, new: Sighting) -> Sighting {
        let is_recent = |until: &Mono| new.since.since(*until) < Symptom::Loss.ends_after();
        Sighting { since: self.heavy_loss_until.filter(is_recent).unwrap_or(new.since), ..new }
    }

    /// Ends the episode of `symptom` if it has not been seen for a while. That takes replies, so an
    /// outage is no recovery.
    fn end_if_absent(&mut self, symptom: Symptom, now: Mono) {
        let Some(episode) = self.episodes[symptom] else { return };
        let absent_since = episode.sighting.seen_at.max(self.recovered_at);
        if self.answered_at.since(absent_since) >= symptom.ends_after() {
            self.episodes[symptom] = None;
            self.counts_from[symptom] = Some(now);
        }
    }
}
