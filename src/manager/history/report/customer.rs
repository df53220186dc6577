//! Reduces a report to what a customer may see.
//!
//! The command and the web server both render the customer's document from this value, so the two
//! are the same, and no renderer has to know what is private.

use std::collections::HashMap;

use super::{Audience, Report, TargetReport, sender_lines};
use crate::fleet::{CatalogueTarget, Fleet, Selection};
use crate::manager::history::sites::SiteReport;
use crate::manager::history::window::Outage;
use crate::model::maintenance::{Pattern, Span};
use crate::model::wording::Reason;
use crate::model::{Failure, Name};

/// Returns what a customer's document for `patterns` covers, or `None` if they select neither
/// groups nor targets of a single group.
pub(super) fn customer_selection(fleet: &Fleet, patterns: &[Pattern]) -> Option<Selection> {
    if !patterns.is_empty() && patterns.iter().all(Pattern::is_group) {
        return Some(fleet.select(patterns));
    }
    // A target that is selected by name may have been with another customer before.
    let group = fleet.sole_group(patterns)?;
    Some(fleet.select(patterns).within(Some(group)))
}

impl Report {
    /// Removes comments, addresses, text from servers, certificates, and all sites but the
    /// customer's own. `selection` is the one that the report was built for.
    ///
    /// Only the fields that are listed here are passed on.
    pub(super) fn for_customer(mut self, fleet: &Fleet, selection: &Selection) -> Report {
        let catalogue = fleet.catalogue();
        let period = Span { from: self.since, until: self.until };

        for target in &mut self.targets {
            target.agents.clear();
            target.all.certificate = None;
            for part in &mut target.parts {
                part.stats.certificate = None;
            }
        }
        for (_, total) in self.groups.iter_mut().chain(&mut self.tags) {
            total.certificate = None;
        }
        let targets: HashMap<&Name, &TargetReport> =
            self.targets.iter().map(|target| (&target.name, target)).collect();
        for outage in &mut self.outages {
            let known = catalogue.get(&targets[&outage.target].label);
            *outage =
                Outage { cause: in_plain_words(outage, known), ..outage.anonymous(&outage.target) };
        }
        for entry in &mut self.maintenance {
            entry.comment = None;
        }
        // An agent that serves several groups at once is at the operator's site, for all we know.
        self.sites.retain(|site| {
            catalogue.was_member(selection, &site.name, period)
                && !catalogue.is_shared(&site.name, period)
        });
        for site in &mut self.sites {
            site.retain_target_names(&|name| targets.contains_key(name));
            site.title = fleet.site_title(&site.name, &|group| {
                self.groups.iter().any(|(own, _)| own == group) || selection.has_group(group)
            });
        }

        Report {
            audience: Audience::Customer,
            sender: sender_lines(fleet),
            targets: self.targets,
            titles: self.titles,
            headings: self.headings.without_sites(),
            groups: self.groups,
            group_goals: self.group_goals,
            tags: self.tags,
            outages: self.outages,
            sites: self.sites.into_iter().map(SiteReport::without_addresses).collect(),
            maintenance: self.maintenance,
            revisions: self.revisions,
            predates_upgrade: self.predates_upgrade,
            has_deleted_time: self.has_deleted_time,
            is_approximate: self.is_approximate,
            is_pending: self.is_pending,
            is_behind: self.is_behind,
            has_lost_results: self.has_lost_results,
            ..Report::empty(self.request)
        }
    }
}

/// Returns the cause of an outage of `target` without its message, which may have addresses and text
/// from a server.
pub fn in_plain_words(outage: &Outage, target: Option<&CatalogueTarget>) -> Option<Failure> {
    let Failure { why, ref text } = *outage.cause.as_ref()?;
    let is_job = target.is_some_and(|target| !target.used_network_at(outage.from));
    let reason = if is_job { Reason::of_heartbeat(why) } else { Reason::of_probe(why, text) };
    Some(Failure { why, text: reason.for_customer().to_string() })
}
