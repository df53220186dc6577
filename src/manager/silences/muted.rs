//! Answers what is muted at a given time, and why.

use std::slice::from_ref;

use super::{Cause, EXCLUDED_MAX, MutePeriod, Silences};
use crate::base::sort::CompactSort;
use crate::fleet::Fleet;
use crate::model::maintenance::{
    Maintenance, Pattern, Span, TargetAndGroup, any_matches, selects_group,
};
use crate::model::stats::Spans;
use crate::model::{Name, Wall};

/// A view of which targets are muted, created by [`Silences::muted`].
pub struct Muted<'a> {
    pub(super) now: Wall,
    /// The silences and maintenance windows that are active at `now`.
    pub active: Vec<(Cause, &'a [Pattern])>,
    /// The agents whose sites are silenced by name, or as members, at `now`.
    pub sites: Vec<Pattern>,
    /// The silences and the fleet, which are needed to determine what is muted at times other than
    /// `now`. If this is `None`, `active` is assumed to apply at all times.
    pub(super) others: Option<(&'a Silences, &'a Fleet)>,
}

impl Muted<'_> {
    /// Returns why `target` is muted at time `at`, or `None` if it is not muted. If `at` equals
    /// `self.now`, this uses the precomputed `active` list.
    pub fn cause(&self, target: TargetAndGroup<'_>, at: Wall) -> Option<Cause> {
        let active = match self.others {
            Some((silences, fleet)) if at != self.now => &silences.active_at(fleet, at),
            _ => &self.active,
        };

        // If `at` is in the past, look up the name that the target had then. Maintenance windows
        // are matched against that name, whereas silences are always matched against the current
        // one.
        let historical_context = self.others.filter(|_| at != self.now);
        let catalogued = historical_context.and_then(|(_, fleet)| fleet.catalogue.listed(target.0));
        let historical = catalogued.map_or(target, |catalogued| catalogued.name_and_group_at(at));
        let found = active.iter().find(|(cause, patterns)| {
            any_matches(patterns, if *cause == Cause::Silence { target } else { historical })
        });
        found.map(|(cause, _)| *cause)
    }

    /// Returns the maintenance periods within `window` that are excluded from the target's uptime.
    pub fn excluded(&self, target: TargetAndGroup<'_>, window: Span) -> Vec<Span> {
        self.maintenance(target, window, |maintenance| maintenance.exclude)
    }

    /// Returns the target's maintenance periods within `window`, and its silences with a fixed end.
    pub fn planned_work(&self, target: TargetAndGroup<'_>, window: Span) -> Spans {
        let mut spans = self.maintenance(target, window, |_| true);
        for silence in self.others.iter().flat_map(|(silences, _)| &silences.silences) {
            let is_covered =
                any_matches(&silence.targets, target) || any_matches(&silence.lan_targets, target);
            if !silence.until_up && is_covered {
                spans.extend(window.overlap(Span { from: silence.from, until: silence.until }));
            }
        }
        Spans::new(spans)
    }

    fn maintenance(
        &self,
        target: TargetAndGroup<'_>,
        window: Span,
        is_wanted: fn(&Maintenance) -> bool,
    ) -> Vec<Span> {
        let fleet = self.others.map(|(_, fleet)| fleet).filter(|fleet| fleet.has_had_maintenance());
        let Some(catalogue) = fleet.map(Fleet::catalogue) else { return Vec::new() };
        let Some(target) = catalogue.listed(target.0) else { return Vec::new() };
        let periods = catalogue.maintenance_of(target, window, EXCLUDED_MAX);
        let wanted = periods.iter().filter(|period| is_wanted(&period.window));
        wanted.map(|period| period.span).collect()
    }

    /// Returns why `group` is currently muted, or `None` if it is not. Callers use this to mute the
    /// group's agents too, because they are at the same location as the group's targets.
    pub fn cause_of_group(&self, group: &Name) -> Option<Cause> {
        let found = self.active.iter().find(|(_, patterns)| selects_group(patterns, group));
        found.map(|(cause, _)| *cause)
    }

    /// Returns why the site of `agent`, which is in `groups`, is currently muted.
    pub fn cause_of_site(&self, agent: &Name, groups: &[Name]) -> Option<Cause> {
        let is_member = any_matches(&self.sites, (agent, None));
        let of_group = groups.iter().find_map(|group| self.cause_of_group(group));
        of_group.or(is_member.then_some(Cause::Silence))
    }
}

impl Silences {
    /// Returns a view of which targets are muted, optimized for queries about `now`.
    pub fn muted<'a>(&'a self, fleet: &'a Fleet, now: Wall) -> Muted<'a> {
        let members = self.silences.iter().flat_map(|silence| silence.members_at(now));
        let mut sites: Vec<Pattern> =
            members.filter(|member| member.is_site).map(|site| site.name.clone()).collect();
        let active = self.active_at(fleet, now);
        let named = active.iter().flat_map(|(_, patterns)| *patterns).filter_map(Pattern::site);
        sites.extend(named.map(|agent| Pattern::of_target(&agent)));
        Muted { now, active, sites, others: Some((self, fleet)) }
    }

    /// Returns the maintenance windows and silences that are active at `at`.
    fn active_at<'a>(&'a self, fleet: &'a Fleet, at: Wall) -> Vec<(Cause, &'a [Pattern])> {
        let mut active = Vec::new();
        for window in fleet.maintenance_at(at) {
            if window.next(at).is_some_and(|span| span.contains(at)) {
                active.push((Cause::Maintenance, &window.targets[..]));
            }
        }
        for silence in &self.silences {
            let is_bare_site = silence.targets[0].site().is_some() && !silence.has_agents_lan;
            let is_whole = silence.members.is_none() || is_bare_site;
            if silence.is_active(at) && is_whole {
                active.push((Cause::Silence, &silence.targets[..]));
                if !silence.lan_targets.is_empty() {
                    active.push((Cause::Silence, &silence.lan_targets[..]));
                }
            }
            let targets = silence.members_at(at).filter(|member| !member.is_site);
            active.extend(targets.map(|member| (Cause::Silence, from_ref(&member.name))));
        }
        active
    }

    /// Returns the next time after `now` at which a silence or maintenance window starts or ends.
    pub fn next_change(&self, fleet: &Fleet, now: Wall) -> Option<Wall> {
        let windows = fleet.maintenance.iter().filter_map(|window| window.next(now));
        let windows = windows.flat_map(|span| [span.from, span.until]);
        let silences = self.silences.iter().flat_map(|silence| [silence.from, silence.until]);
        windows.chain(silences).filter(|at| *at > now).min()
    }

    /// Returns all active and future silences, plus the current or next occurrence of each
    /// maintenance window, sorted by start time. A silence's pattern is followed by the targets that it
    /// covers in a LAN.
    pub fn entries(&self, fleet: &Fleet, now: Wall) -> Vec<MutePeriod> {
        let mut entries = Vec::new();
        for window in fleet.maintenance.iter() {
            let Some(Span { from, until }) = window.next(now) else { continue };
            entries.push(MutePeriod {
                cause: Cause::Maintenance,
                targets: window.targets.clone(),
                from,
                until,
                ..MutePeriod::default()
            });
        }
        for silence in self.silences.iter().filter(|silence| !silence.is_over(now)) {
            entries.push(MutePeriod {
                targets: silence.targets.iter().chain(silence.covered_in_lan()).cloned().collect(),
                from: silence.from,
                until: silence.until,
                until_up: silence.until_up,
                note: silence.note.clone(),
                ..MutePeriod::default()
            });
        }
        entries.compact_sort_by_key(|entry| (entry.from, entry.until));
        entries
    }
}
