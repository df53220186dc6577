//! Gives the [`Total`] of each kind of incident at sites, for all formats of a report.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::site_incidents::{IncidentKind, SiteIncident};
use crate::base::sort::CompactSort;
use crate::base::units::format_count;
use crate::manager::evaluate::site::Total;
use crate::model::symptom::Symptom;

/// Names a kind of incident for some reader.
type LabelOf<'f> = &'f dyn Fn(IncidentKind) -> &'static str;

/// Sums up `incidents` of one site.
pub fn total_of(incidents: &[SiteIncident<'_>]) -> Total {
    let Some(first) = incidents.first() else { return Total::default() };
    let symptoms = Vec::from_iter(incidents.iter().filter_map(|incident| match incident.kind {
        IncidentKind::Degraded(condition, _) => Some((condition.place, incident.span())),
        _ => None,
    }));
    let mut total = Total::of_symptoms(&symptoms, &first.site.working, &first.site.unmeasured);
    for incident in incidents.iter().filter(|incident| incident.symptom().is_none()) {
        for part in incident.parts() {
            total.add(part);
        }
    }
    total
}

/// Groups `incidents` by their labels. Symptoms of the backup line have a label of their own, because they
/// don't count against the main one.
fn group_by_label<'s>(
    incidents: &[SiteIncident<'s>],
    label_of: LabelOf<'_>,
) -> BTreeMap<&'static str, Vec<SiteIncident<'s>>> {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for incident in incidents {
        let label =
            if incident.is_of_backup() { "backup line poor" } else { label_of(incident.kind) };
        groups.entry(label).or_default().push(*incident);
    }
    groups
}

/// Gives the number and total length of each kind of incident, the most frequent first, as in
/// `internet down 3 times (4m10s)`. The `incidents` must be grouped by site.
pub fn describe_totals(
    incidents: &[SiteIncident<'_>],
    label_of: LabelOf<'_>,
    format_length: fn(u64) -> String,
) -> Vec<String> {
    let mut parts = Vec::new();
    for (label, alike) in group_by_label(incidents, label_of) {
        let totals =
            Vec::from_iter(alike.chunk_by(|a, b| a.site.name == b.site.name).map(total_of));
        let count: usize = totals.iter().map(Total::count).sum();
        let mut details = format_length(totals.iter().map(Total::ms).sum());
        let symptoms = Symptom::ALL
            .into_iter()
            .filter(|symptom| alike.iter().any(|it| it.symptom() == Some(*symptom)));
        let names: Vec<&str> = symptoms.map(Symptom::name).collect();
        if names.len() > 1 {
            details += &format!(", with {}", names.join(" and "));
        }
        parts.push((count, format!("{label} {} ({details})", format_times(count as u64))));
    }
    parts.compact_sort_by_key(|(count, _)| Reverse(*count));
    parts.into_iter().map(|(_, text)| text).collect()
}

/// Joins the result of [`describe_totals`], as in `internet down 3 times (4m10s); host off once (2m)`.
pub fn summarise(
    incidents: &[SiteIncident<'_>],
    label_of: LabelOf<'_>,
    format_length: fn(u64) -> String,
) -> String {
    describe_totals(incidents, label_of, format_length).join("; ")
}

/// Formats a count as `once` or `3 times`.
pub fn format_times(count: u64) -> String {
    if count == 1 { "once".to_string() } else { format!("{} times", format_count(count)) }
}
