//! The history of one target, stored as the sequence of its configurations.

use std::net::IpAddr;
use std::sync::Arc;

use super::entry::{TargetId, TargetState};
use crate::base::units::HostPort;
use crate::model::maintenance::{Span, TargetAndGroup};
use crate::model::stats::Spans;
use crate::model::{Datagram, Name, Rules, Versioned, Wall, Want};

/// A target's configuration, from the edit that introduced it until the next edit that changed it.
#[derive(Debug, Clone)]
pub(super) struct Version {
    /// The period in which the target had this configuration.
    pub span: Span,
    /// The timestamp of the fleet file edit that introduced this configuration. The timestamp also
    /// serves as the edit's ID.
    pub stamp: Wall,
    pub state: TargetState,
    /// The group under which reports list the results from this version of the target's
    /// configuration. It differs from the group in `state` if that group was later renamed, or if
    /// the target had no group at the time and joined one later.
    pub group: Option<Name>,
    pub is_forgotten: bool,
}

impl Version {
    /// Like [`Version::group`], but ignores a first group that the target got later.
    pub fn configured_group(&self) -> Option<&Name> {
        self.state.traits.group.as_ref().and(self.group.as_ref())
    }
}

/// A target that is or was in the fleet.
#[derive(Debug, Clone)]
pub struct CatalogueTarget {
    pub id: TargetId,
    /// The target's name, with a suffix if necessary to make it unique within the catalogue.
    pub label: Name,
    pub rules: Arc<Versioned<Rules>>,
    /// The target's successive configurations, oldest first. Never empty.
    pub(super) versions: Vec<Version>,
}

impl CatalogueTarget {
    pub(super) fn latest(&self) -> &Version {
        self.versions.last().expect("a target has a version")
    }

    /// Returns the target's configuration at time `at`, or its first configuration if the target
    /// didn't exist yet.
    pub(super) fn version_at(&self, at: Wall) -> &Version {
        // Most lookups are for recent times, so try the latest version before searching.
        if self.latest().span.from <= at {
            return self.latest();
        }
        let (begun, _) = self.split_at(at);
        begun.last().unwrap_or(&self.versions[0])
    }

    /// Returns each of the target's configurations, paired with the period in which it applies
    /// according to [`CatalogueTarget::version_at`]. Together, the periods cover all time.
    pub(super) fn eras(&self) -> impl Iterator<Item = (Span, &Version)> {
        self.versions.iter().enumerate().map(|(index, version)| {
            let from = if index == 0 { Wall(0) } else { version.span.from };
            let until = self.versions.get(index + 1).map_or(Wall::ONGOING, |next| next.span.from);
            (Span { from, until }, version)
        })
    }

    /// Returns whether the target is in the fleet now.
    pub fn is_listed(&self) -> bool {
        self.latest().span.is_ongoing()
    }

    /// Returns whether all of the target's history was hidden by `remove --with-data`.
    pub fn is_forgotten(&self) -> bool {
        self.versions.iter().all(|version| version.is_forgotten)
    }

    /// Returns when the target was first added. Older releases didn't record this, so a target
    /// migrated from one may have been added later than the returned time.
    pub fn added(&self) -> Wall {
        self.versions[0].span.from
    }

    /// Returns when the target was last removed, or `None` if it is in the fleet.
    pub fn removed(&self) -> Option<Wall> {
        (!self.is_listed()).then(|| self.latest().span.until)
    }

    /// Returns the periods in which the target was in the fleet, except those hidden by
    /// `remove --with-data`.
    pub fn lifetime(&self) -> Spans {
        Spans::from_iter(self.remembered().map(|version| version.span))
    }

    /// Returns the periods whose data was hidden by `remove --with-data`.
    pub fn forgotten(&self) -> Spans {
        let forgotten = self.eras().filter(|(_, version)| version.is_forgotten);
        Spans::from_iter(forgotten.map(|(era, _)| era))
    }

    fn remembered(&self) -> impl DoubleEndedIterator<Item = &Version> {
        self.versions.iter().filter(|version| !version.is_forgotten)
    }

    /// Returns the target's latest configuration, skipping those hidden by `remove --with-data`. If
    /// all are hidden, returns the latest one anyway.
    fn last_remembered(&self) -> &Version {
        self.remembered().next_back().unwrap_or(self.latest())
    }

    /// Returns the target's latest name.
    pub fn name(&self) -> &Name {
        &self.last_remembered().state.name
    }

    /// Returns the names that the target has had, oldest first and with repetitions.
    pub fn names(&self) -> impl Iterator<Item = &Name> {
        self.remembered().map(|version| &version.state.name)
    }

    /// Returns the target's last configuration while it was a member of `group`. Falls back to its
    /// latest configuration if it was never a member.
    fn last_in(&self, group: Option<&Name>) -> &Version {
        let version = self.remembered().rfind(|version| version.group.as_ref() == group);
        version.unwrap_or(self.last_remembered())
    }

    /// Returns the last name that the target had while it was in `group`.
    pub fn name_in(&self, group: Option<&Name>) -> &Name {
        &self.last_in(group).state.name
    }

    /// Returns the last title that the target had while it was in `group`.
    pub fn title_in(&self, group: Option<&Name>) -> Option<&str> {
        self.last_in(group).state.traits.title.as_deref()
    }

    /// Returns the tags that the target last had while it was in `group`, ignoring edits after
    /// `until`.
    pub fn tags_in(&self, group: Option<&Name>, until: Wall) -> &[Name] {
        &self.version_in(group, until).state.traits.tags
    }

    /// Returns the target's last configuration in `group` that was introduced by `until`, or else
    /// its first one there.
    pub(super) fn version_in(&self, group: Option<&Name>, until: Wall) -> &Version {
        let is_in_group = |it: &&Version| !it.is_forgotten && it.group.as_ref() == group;
        let (begun, later) = self.split_at(until);
        let version = begun.iter().rfind(is_in_group).or_else(|| later.iter().find(is_in_group));
        version.unwrap_or(self.last_remembered())
    }

    /// Returns the periods in which the target was paused. The last one is endless if it still is.
    pub fn paused(&self) -> Spans {
        let paused = self.versions.iter().filter(|version| version.state.traits.is_paused);
        Spans::from_iter(paused.map(|version| version.span))
    }

    /// Returns the address that was probed at the time `at`, and the expected state of its port.
    pub fn endpoint_at(&self, at: Wall) -> (&HostPort, Want) {
        let state = &self.version_at(at).state;
        (&state.address, state.traits.want)
    }

    /// Returns whether the target's check at the time `at` depended on the agent's network.
    pub fn used_network_at(&self, at: Wall) -> bool {
        !self.version_at(at).state.traits.is_heartbeat
    }

    pub fn was_pinged_at(&self, at: Wall) -> bool {
        self.version_at(at).state.traits.datagram == Some(Datagram::Ping)
    }

    /// Splits the versions into those that had begun by the time `at`, and the later ones.
    fn split_at(&self, at: Wall) -> (&[Version], &[Version]) {
        self.versions.split_at(self.versions.partition_point(|version| version.span.from <= at))
    }

    /// Iterates over the groups that the target was in while it had this name and, if one is given,
    /// this address. The search begins at the time `near`, where a match is most likely.
    pub fn groups_as(
        &self,
        name: &Name,
        address: Option<&HostPort>,
        near: Wall,
    ) -> impl Iterator<Item = Option<&Name>> {
        let (begun, later) = self.split_at(near);
        let versions = begun.iter().rev().chain(later).filter(move |version| {
            version.state.name == *name
                && address.is_none_or(|address| version.state.address == *address)
        });
        versions.map(|version| version.group.as_ref())
    }

    /// Returns whether, by the time `at`, the target has had `address` only in other groups than its
    /// own. Failures at such an address concern another customer.
    pub fn is_foreign_address(&self, address: &HostPort, at: Wall) -> bool {
        let Some(group) = self.group_at(at) else { return false };
        // Later edits don't count, because they must not change a period that has ended.
        let (begun, _) = self.split_at(at);
        let mut versions = begun.iter().rev().filter(|version| version.state.address == *address);
        versions.clone().next().is_some()
            && versions.all(|version| version.group.as_ref() != Some(group))
    }

    /// Returns when the target last moved to another group and a new address in one edit, ignoring
    /// edits after `until`.
    pub fn relocated_by(&self, until: Wall) -> Option<Wall> {
        let relocation = self.versions.array_windows().rfind(|[old, new]| {
            new.span.from <= until
                && old.group != new.group
                && self.is_foreign_address(&old.state.address, new.span.from)
        });
        relocation.map(|[_, new]| new.span.from)
    }

    /// Returns when the target's address last changed, if it ever has.
    pub fn moved_at(&self) -> Option<Wall> {
        let change = self
            .versions
            .array_windows()
            .rfind(|[old, new]| old.state.address != new.state.address);
        change.map(|[_, new]| new.span.from)
    }

    /// Returns when an edit replaced the check that the target had at the time `at`, for example with another
    /// path of a URL. An edit that was undone doesn't count, nor does one of a heartbeat, which probes nothing.
    pub fn check_replaced_after(&self, at: Wall) -> Option<Wall> {
        let check = self.version_at(at).state.traits.check;
        let edit =
            self.versions.iter().rev().take_while(|it| it.state.traits.check != check).last()?;
        (!edit.state.traits.is_heartbeat).then_some(edit.span.from)
    }

    /// Iterates over all addresses that the target has had, possibly with repeats.
    pub fn endpoints(&self) -> impl Iterator<Item = &HostPort> {
        self.versions.iter().map(|version| &version.state.address)
    }

    /// Returns the target's IP address over time, which is `None` while it has a host name.
    pub fn literal_addresses(&self) -> Versioned<Option<IpAddr>> {
        let literal = |version: &Version| version.state.address.literal().map(|addr| addr.ip());
        let mut earlier = Vec::new();
        for [old, new] in self.versions.array_windows() {
            if literal(old) != literal(new) {
                earlier.push((new.span.from, Arc::new(literal(old))));
            }
        }
        Versioned::new(literal(self.latest()), earlier)
    }

    /// Returns whether the target's agents were only trying to find it at the time `at`, so that
    /// their failures say nothing about it.
    pub fn is_on_trial_at(&self, at: Wall) -> bool {
        self.version_at(at).state.traits.is_trial
    }

    /// Returns the name and group that the fleet file gave the target at the time `at`.
    pub fn name_and_group_at(&self, at: Wall) -> TargetAndGroup<'_> {
        let state = &self.version_at(at).state;
        (&state.name, state.traits.group.as_ref())
    }

    /// Returns the group to which the target's results at time `at` are attributed.
    pub fn group_at(&self, at: Wall) -> Option<&Name> {
        self.version_at(at).group.as_ref()
    }

    /// Like [`CatalogueTarget::group_at`], but ignores a first group that the target got later.
    pub fn configured_group_at(&self, at: Wall) -> Option<&Name> {
        self.version_at(at).configured_group()
    }

    /// Returns the target's group membership over time, oldest first. Each item is a period and the
    /// group to which its results are attributed. Periods hidden by `remove --with-data` are
    /// omitted.
    pub fn groups(&self) -> Vec<(Span, Option<&Name>)> {
        let mut periods: Vec<(Span, Option<&Name>)> = Vec::new();
        for (era, version) in self.eras().filter(|(_, version)| !version.is_forgotten) {
            let group = version.group.as_ref();
            match periods.last_mut() {
                Some((last, known)) if *known == group && last.until == era.from => {
                    last.until = era.until;
                }
                _ => periods.push((era, group)),
            }
        }
        periods
    }

    /// Returns whether `next` gives a group to a target that has never had one.
    pub(super) fn is_first_group(&self, next: &Version) -> bool {
        next.group.is_some() && self.versions.iter().all(|known| known.group.is_none())
    }

    /// Ends the current version at the time `at`, unless it has ended before.
    pub(super) fn end_at(&mut self, at: Wall) {
        if let Some(last) = self.versions.last_mut() {
            last.span.until = last.span.until.min(at);
        }
    }

    /// Appends a new version of the target's configuration, and ends the current version. If the
    /// target has never been in a group and now joins one, its earlier history is attributed to
    /// that group too.
    pub(super) fn push(&mut self, version: Version) {
        self.end_at(version.span.from);
        if self.is_first_group(&version) {
            for known in &mut self.versions {
                known.group.clone_from(&version.group);
            }
        }
        self.versions.push(version);
    }
}
