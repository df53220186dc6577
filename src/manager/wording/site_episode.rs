//! What good news about a site adds: the totals of the episode that it closes, and any trouble that remains.

use std::collections::BTreeMap;
use std::time::Duration;

use super::site::SiteText;
use super::style::{spaced_latency, spaced_length};
use crate::manager::evaluate::site::{DegradedPeriod, SiteOutage, Total, is_of_backup};
use crate::model::alert::{Condition, Subject};
use crate::model::symptom::{Extent, LossPlace, Symptom};
use crate::model::wording::{Remark, STILL_UNSTABLE};

/// Trouble that outlasts a recovery.
pub(super) struct Remainder {
    pub place: LossPlace,
    /// The words that follow the name of that part, such as `is still poor`.
    pub state: String,
    pub remark: Option<Remark>,
}

impl SiteText<'_> {
    /// Returns the length of the period that a recovery sums up, unless that is zero.
    pub fn summed_length(&self) -> Option<Duration> {
        Some(self.summed_span().length()).filter(|length| !length.is_zero())
    }

    /// Returns the outages within the period that a recovery sums up, or none unless all are known.
    pub fn summed_outages(&self) -> Vec<SiteOutage> {
        let span = self.summed_span();
        self.outages_since(span.from).iter().filter_map(|outage| outage.within(span)).collect()
    }

    /// Returns a clause for each part that was poor in that period, with the totals that a report on it has.
    pub fn describe_poor_time(&self) -> Vec<String> {
        let span = self.summed_span();
        let history = self.history();
        if !history.reaches_back_to(span.from) {
            return Vec::new();
        }
        let mut by_part: BTreeMap<&str, Vec<DegradedPeriod>> = BTreeMap::new();
        for period in history.symptoms_besides_outages().iter().filter_map(|it| it.within(span)) {
            let place = period.condition.place;
            let is_backup = is_of_backup(place, period.span(), &history.backup);
            by_part
                .entry(if is_backup { "backup line" } else { noun(place) })
                .or_default()
                .push(period);
        }
        let working = history.working_time(span);
        let unmeasured = history.unmeasured_time(span);
        let total_of = |periods: &[DegradedPeriod]| {
            let symptoms = Vec::from_iter(periods.iter().map(|it| (it.condition.place, it.span())));
            Total::of_symptoms(&symptoms, &working, &unmeasured)
        };
        let format_total = |total: &Total| spaced_length(Duration::from_millis(total.ms()));
        let length_of = |period| format_total(&total_of(&[period]));
        let mut clauses = Vec::new();
        for (part, alike) in by_part {
            let total = total_of(&alike);
            let mut clause = format!("the {part} was poor for {}", format_total(&total));
            if let count @ 2.. = total.count() {
                clause += &format!(" in {count} periods");
            }
            let extents = Vec::from_iter(
                Symptom::ALL.iter().filter_map(|it| sum_up(&alike, *it, &length_of)),
            );
            if !extents.is_empty() {
                clause += &format!(", with {}", extents.join(" and "));
            }
            clauses.push(clause);
        }
        clauses
    }

    /// Returns what the text of an alert adds, if the change is a recovery.
    pub fn remark(&self) -> Option<Remark> {
        match self.change.was.condition {
            _ if !self.change.is.is_fine() => None,
            Condition::Trouble => self.describe_lookups().and(Some(Remark::NamesResolveAgain)),
            Condition::DegradedEarlier | Condition::BackupEarlier => None,
            _ => self.remainder()?.remark,
        }
    }

    /// Returns the worst trouble that outlasts this recovery, if any.
    pub fn remainder(&self) -> Option<Remainder> {
        let line = self.line();
        if let Some(place) = self.poor_place() {
            let mut state = "is still poor".to_string();
            state.extend(describe_extents(line.extents()).map(|figures| format!(": {figures}")));
            return Some(Remainder { place, state, remark: Some(Remark::StillPoor) });
        }

        let change = self.change;
        let is_of_outages = matches!(change.subject, Subject::Agent(_));
        // The last minutes before the end of an outage say nothing about the line now.
        let ends_outage = is_of_outages && change.was.condition != Condition::Flapping;
        let figures = describe_extents(line.noticeable_extents()).filter(|_| !ends_outage);
        let site = &self.live().site;
        let is_unstable = !is_of_outages && site.steadiness.has_problem();
        let state = if is_unstable {
            format!("is {STILL_UNSTABLE}")
        } else if line.is_backup == Some(true) {
            "is on its backup line".to_string()
        } else {
            format!(
                "still has {}",
                figures.filter(|_| !matches!(change.subject, Subject::Backup(_)))?
            )
        };
        Some(Remainder {
            place: LossPlace::Line,
            state,
            remark: is_unstable.then_some(Remark::StillUnstable),
        })
    }
}

/// Returns what a sentence calls a part of the site's path.
pub(super) fn noun(place: LossPlace) -> &'static str {
    match place {
        LossPlace::Line => "internet",
        LossPlace::Lan => "LAN",
        LossPlace::ManagerPath => "path to the manager",
    }
}

/// Returns words such as `12% loss, 300 ms latency`, or `None` if nothing was measured.
pub(super) fn describe_extents(extents: impl Iterator<Item = Extent>) -> Option<String> {
    let texts = Vec::from_iter(extents.filter_map(describe_extent));
    (!texts.is_empty()).then(|| texts.join(", "))
}

fn describe_extent(extent: Extent) -> Option<String> {
    Some(match extent {
        Extent::Loss(share) => format!("{} loss", share.short_percent()?.replace(".0%", "%")),
        Extent::DropOuts(count) => format!("{count} short drop-outs"),
        Extent::Latency { us } => format!("{} latency", spaced_latency(us)),
    })
}

/// Describes those of `periods` that have this `symptom`: the number of all drop-outs, or else the worst
/// average. If there are several, `length_of` says how long the worst one lasted.
fn sum_up(
    periods: &[DegradedPeriod],
    symptom: Symptom,
    length_of: &dyn Fn(DegradedPeriod) -> String,
) -> Option<String> {
    let mut averaged = Vec::new();
    let mut drop_outs = 0;
    for period in periods.iter().filter(|period| period.condition.symptom == symptom) {
        match period.extent() {
            Extent::DropOuts(count) => drop_outs += count,
            _ => averaged.push(*period),
        }
    }
    if drop_outs > 0 {
        return describe_extent(Extent::DropOuts(drop_outs));
    }
    let worst = *averaged.iter().max_by_key(|period| period.extent().severity())?;
    let mut text = format!("{} on average", describe_extent(worst.extent())?);
    if averaged.len() > 1 {
        text += &format!(" in the worst {}", length_of(worst));
    }
    Some(text)
}
