//! Tracks which targets are muted. A muted target is still probed and displayed, but raises no
//! alerts.
//!
//! A target is muted either by a maintenance window in the fleet file or by a silence, which a user
//! creates with a command. Silences are stored in `silences.json` in the data directory. Apart from
//! loading and saving that file, this module does no I/O and takes the time as an argument.
//!
//! An `--until-up` silence of a group or a wildcard mutes only its *members*: the targets and sites
//! that were failing when it began, each until it recovers.

mod lan;
pub mod titles;

use std::path::Path;
use std::slice::from_ref;
use std::time::Duration;

use crate::base::error::{Error, Result};
use crate::base::json::object_fields;
use crate::base::keyword::words;
use crate::base::sort::CompactSort;
use crate::base::text;
use crate::base::time_zone::Zone;
use crate::base::units::parse_human_duration;
use crate::fleet::{Catalogue, FORGOTTEN, Fleet, Selection};
use crate::model::alert::Subject;
use crate::model::maintenance::{
    AGENT, GROUP, Maintenance, Pattern, Span, TargetAndGroup, any_matches, selects_group,
};
use crate::model::stats::Spans;
use crate::model::{Name, TargetAddress, Wall};
use crate::sys::files::StateFile;

pub use lan::{Whereabouts, site_pattern};

/// The maximum number of stored silences. At the limit, the oldest expired one is deleted.
pub const SILENCES_MAX: usize = 1_000;
/// The maximum number of maintenance periods per target that can be excluded from uptime, enough
/// for 25 years of daily maintenance.
pub const EXCLUDED_MAX: usize = 10_000;
/// The shortest allowed silence.
const DURATION_MIN: Duration = Duration::from_secs(1);
/// The longest allowed silence.
pub const DURATION_MAX: Duration = Duration::from_hours(30 * 24);
/// The maximum length of a silence's note, in bytes.
const NOTE_LEN_MAX: usize = 200;
/// The maximum number of patterns listed in a message.
const LISTED_PATTERNS_MAX: usize = 8;

words! {
    /// The reason why a target is muted.
    #[derive(Default)]
    pub enum Cause {
        Maintenance = "maintenance",
        #[default]
        Silence = "silence",
        /// The target is not probed at all. This is never the cause of a period of silence.
        Paused = "paused",
        /// The target has `alerts=false`. Nor is this.
        AlertsOff = "alerts off",
    }
}

/// A silence or a maintenance window: one period in which some targets are muted.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MutePeriod {
    pub cause: Cause,
    /// The patterns that select the muted targets. This is never empty, and a stored silence has
    /// exactly one pattern.
    pub targets: Vec<Pattern>,
    pub from: Wall,
    pub until: Wall,
    /// Whether the silence ends as soon as all its targets are up, even before `until`.
    pub until_up: bool,
    pub note: String,
    /// Whether the silence is limited to its members once it has begun.
    has_members: bool,
    /// The members, or `None` if the silence mutes all that its pattern matches.
    members: Option<Vec<Member>>,
    /// The groups whose sites' LANs the silence covers too.
    lan_groups: Vec<Name>,
    /// Whether a silence of `agent:NAME` covers the LAN of that agent too.
    has_agents_lan: bool,
    /// The targets without a group in those LANs.
    lan_targets: Vec<Pattern>,
}

/// A target or a site that was failing when a silence began.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Member {
    /// The name of the target, or of the site's agent.
    name: Pattern,
    is_site: bool,
    recovered_at: Option<Wall>,
}

/// A request to create or lift silences.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SilenceRequest {
    /// Creates a silence for each pattern. An existing silence for the same pattern ends when the new
    /// one starts.
    Silence(NewSilence),
    /// Lifts the silences for these patterns, or all silences if `None`.
    Unsilence(Option<Vec<Pattern>>),
}

/// The silences that a user asks for.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NewSilence {
    pub targets: Vec<Pattern>,
    /// Those of the `targets` that cover all devices of their sites.
    pub whole_sites: Vec<Pattern>,
    /// `None` means immediately.
    pub from: Option<Wall>,
    pub until: Wall,
    pub until_up: bool,
    pub note: String,
    /// The zone of the times in the confirmation, which defaults to that of the targets.
    pub zone: Option<Zone>,
}

/// A view of which targets are muted, created by [`Silences::muted`].
pub struct Muted<'a> {
    now: Wall,
    /// The silences and maintenance windows that are active at `now`.
    pub active: Vec<(Cause, &'a [Pattern])>,
    /// The agents whose sites are silenced by name, or as members, at `now`.
    pub sites: Vec<Pattern>,
    /// The silences and the fleet, which are needed to determine what is muted at times other than
    /// `now`. If this is `None`, `active` is assumed to apply at all times.
    others: Option<(&'a Silences, &'a Fleet)>,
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

/// All stored silences, oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Silences {
    silences: Vec<MutePeriod>,
    /// The time of the last fleet edit whose target renames have been applied to the silences'
    /// patterns. A target that was renamed later still appears in the patterns under its old name.
    named_at: Option<Wall>,
}

object_fields!(MutePeriod: cause, targets, from, until, until_up or false, note,
    has_members or false, members,
    lan_groups or Vec::<Name>::new(), has_agents_lan or false,
    lan_targets or Vec::<Pattern>::new());
object_fields!(Member: name, is_site or false, recovered_at);
object_fields!(Silences: silences, named_at);
object_fields!(SavedSilences: others as inline, sites or Vec::new());

/// The contents of `silences.json`, as any release saved it.
#[derive(Default)]
struct SavedSilences {
    others: Silences,
    /// Where releases up to 0.12.0 kept the silences of single sites, under the bare names of their agents.
    sites: Vec<MutePeriod>,
}

impl SavedSilences {
    fn into_silences(mut self) -> Silences {
        for pattern in self.sites.iter_mut().flat_map(|silence| &mut silence.targets) {
            *pattern = Pattern::of_site(pattern.as_str());
        }
        self.others.silences.append(&mut self.sites);
        self.others
    }
}

impl Silences {
    /// Loads the silences from the data directory. A missing file means that there are none. A
    /// corrupt file is moved aside, so that a new one can be written.
    pub fn load(data: &Path) -> Result<Silences> {
        Ok(file(data).load()?.map_or_default(SavedSilences::into_silences))
    }

    /// Reads the silences without changing anything. An unusable file is logged and ignored.
    pub fn read(data: &Path) -> Silences {
        SavedSilences::into_silences(file(data).read_or_default())
    }

    pub fn save(&self, data: &Path) -> Result<()> {
        file(data).save(self)
    }

    /// Updates the silences' patterns to follow renamed targets. Also deletes the silences of
    /// targets and groups that were deleted with `remove --with-data`. Returns whether the silences
    /// need to be saved.
    pub fn apply_renames(&mut self, catalogue: &Catalogue) -> bool {
        let named_at = self.named_at.replace(catalogue.stamp()).unwrap_or_default();
        if named_at >= catalogue.stamp() || self.silences.is_empty() {
            return false;
        }
        for MutePeriod { targets: own, members, lan_targets, .. } in &mut self.silences {
            let targets = members.iter_mut().flatten().filter(|member| !member.is_site);
            let patterns = own.iter_mut().chain(lan_targets);
            for pattern in patterns.chain(targets.map(|member| &mut member.name)) {
                let Ok(name) = pattern.as_str().parse() else { continue };
                *pattern = Pattern::of_target(&catalogue.current_name(&name, named_at));
            }
        }
        self.silences.retain(|silence| !silence.is_forgotten(catalogue));
        true
    }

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

    /// Applies a request and returns a one-line confirmation.
    ///
    /// # Errors
    ///
    /// Fails if a pattern matches no target, if there is no silence to lift, or if `SILENCES_MAX`
    /// would be exceeded.
    pub fn apply(&mut self, request: &SilenceRequest, fleet: &Fleet, now: Wall) -> Result<String> {
        match request {
            SilenceRequest::Silence(request) => self.silence(request, fleet, now),
            SilenceRequest::Unsilence(patterns) => self.unsilence(patterns.as_deref(), now),
        }
    }

    /// Adds a separate silence for each pattern in `request`, and returns a message that
    /// describes them.
    ///
    /// An existing silence for the same pattern ends when the new one starts. Once there are
    /// `SILENCES_MAX` silences, the oldest one that is over is deleted, and the call fails if there
    /// is none.
    fn silence(&mut self, request: &NewSilence, fleet: &Fleet, now: Wall) -> Result<String> {
        let targets = &request.targets;
        if !fleet.targets.is_empty() {
            check_patterns(targets, fleet)?;
        }
        let new = MutePeriod {
            from: request.from.unwrap_or(now),
            until: request.until,
            until_up: request.until_up,
            note: request.note.clone(),
            ..MutePeriod::default()
        };
        for pattern in targets {
            for old in &mut self.silences {
                if old.until > new.from && old.targets[0] == *pattern {
                    old.until = new.from;
                }
            }
            if self.silences.len() == SILENCES_MAX {
                let expired = self.silences.iter().position(|old| old.is_over(now));
                let too_many = || format!("there can be at most {SILENCES_MAX} silences");
                self.silences.remove(expired.ok_or_else(too_many)?);
            }
            let has_members = request.until_up && pattern.as_str().parse::<Name>().is_err();
            let mut silence =
                MutePeriod { targets: vec![pattern.clone()], has_members, ..new.clone() };
            silence.extend_to_lans(request.whole_sites.contains(pattern), fleet);
            self.silences.push(silence);
        }

        let zone = &request.zone.clone().unwrap_or_else(|| fleet.zone_for(targets));
        let mut message = format!("silence of {}", list_patterns(targets));
        if new.from > now {
            message += &format!(" from {}", zone.local(new.from).compact());
        }
        message += &format!(" until {}", new.until_text(zone));
        if !new.note.is_empty() {
            message += &format!(": {}", new.note);
        }
        Ok(message)
    }

    /// Returns whether an `--until-up` silence is active.
    pub fn awaits_recovery(&self, now: Wall) -> bool {
        self.silences.iter().any(|silence| silence.until_up && silence.is_active(now))
    }

    /// Chooses the members of the silences that have begun, and releases those that have recovered.
    /// Returns a line for each silence that has changed and still has members.
    ///
    /// `is_failing` returns `None` for a target that has neither failed nor recovered.
    pub fn update_members(
        &mut self,
        fleet: &Fleet,
        now: Wall,
        is_failing: impl Fn(&Subject) -> Option<bool>,
    ) -> Vec<String> {
        let mut lines = Vec::new();
        for silence in self.silences.iter_mut().filter(|it| it.has_members && it.is_active(now)) {
            let before = silence.members.clone();
            let patterns = &[&silence.targets[..], &silence.lan_targets].concat();
            let members = silence
                .members
                .get_or_insert_with(|| failing_members(patterns, fleet, &is_failing));
            for member in members.iter_mut().filter(|member| member.recovered_at.is_none()) {
                if member.subject().is_none_or(|subject| is_failing(&subject) == Some(false)) {
                    member.recovered_at = Some(now);
                }
            }
            let names: Vec<Pattern> = silence.members_at(now).map(|it| it.name.clone()).collect();
            if silence.members != before && !names.is_empty() {
                let pattern = &silence.targets[0];
                lines.push(format!("silence of {pattern} covers {}", list_patterns(&names)));
            }
        }
        lines
    }

    /// Returns the target patterns of the active silences that should end now, because they have
    /// `until_up` set and all their members or targets are up.
    pub fn recovered(
        &self,
        fleet: &Fleet,
        at: Wall,
        is_up: impl Fn(&Name) -> bool,
    ) -> Vec<Pattern> {
        self.silences
            .iter()
            .filter(|silence| silence.is_active(at) && silence.until_up)
            .filter(|silence| match silence.members {
                Some(_) => silence.members_at(at).next().is_none(),
                None => all_up(&silence.targets[0], fleet, &is_up),
            })
            .map(|silence| silence.targets[0].clone())
            .collect()
    }

    /// Ends the active `--until-up` silence for `pattern`, and returns a confirmation message.
    /// Silences that have not started yet are kept.
    pub fn lift_until_up(&mut self, pattern: &Pattern, now: Wall) -> String {
        for silence in &mut self.silences {
            if silence.until_up && silence.is_active(now) && silence.targets[0] == *pattern {
                silence.until = now;
            }
        }
        format!("silence of {} is lifted", pattern.as_str())
    }

    /// Lifts the silences that `requested` selects, or all of them if it is `None`, and returns a
    /// confirmation. Fails without lifting any if a requested pattern selects no silence.
    fn unsilence(&mut self, requested: Option<&[Pattern]>, now: Wall) -> Result<String> {
        let unexpired = self.silences.iter().filter(|silence| !silence.is_over(now));
        let silenced: Vec<Pattern> =
            unexpired.flat_map(|silence| &silence.targets).cloned().collect();

        for request in requested.unwrap_or_default() {
            if !silenced.iter().any(|pattern| selects(request, pattern, &silenced)) {
                return Err(no_such_silence(request, &silenced));
            }
        }

        let mut lifted = Vec::new();
        for silence in self.silences.iter_mut().filter(|silence| !silence.is_over(now)) {
            let pattern = &silence.targets[0];
            let is_selected = |request| selects(request, pattern, &silenced);
            if requested.is_none_or(|all| all.iter().any(is_selected)) {
                lifted.push(pattern.clone());
                silence.until = now.max(silence.from);
            }
        }
        if lifted.is_empty() {
            return Ok("nothing is silenced".to_string());
        }
        Ok(format!("silence of {} is lifted", list_patterns(&lifted)))
    }
}

/// Returns whether a request to unsilence `request` should lift the silence on `pattern`.
///
/// If `request` is itself one of the `silenced` patterns, only that silence is lifted. Otherwise
/// `request` is treated as a wildcard, and lifts every silence whose pattern it matches.
fn selects(request: &Pattern, pattern: &Pattern, silenced: &[Pattern]) -> bool {
    request == pattern || (!silenced.contains(request) && request.matches(pattern.as_str()))
}

/// Builds the error for an unsilence request that matches no silence. The message names any broader
/// silences that cover the requested targets.
fn no_such_silence(request: &Pattern, silenced: &[Pattern]) -> Error {
    let wider: Vec<Pattern> =
        silenced.iter().filter(|pattern| pattern.matches(request.as_str())).cloned().collect();
    let mut message = format!("there is no silence of {request}");
    if !wider.is_empty() {
        message += &format!("; it is covered by {}", list_patterns(&wider));
    }
    Error::new(message)
}

/// Returns the failing targets and sites that `patterns` select.
fn failing_members(
    patterns: &[Pattern],
    fleet: &Fleet,
    is_failing: impl Fn(&Subject) -> Option<bool>,
) -> Vec<Member> {
    let groups = fleet.groups.iter().filter(|group| selects_group(patterns, &group.name));
    let named = patterns.iter().filter_map(Pattern::site);
    let sites = groups.flat_map(|group| &group.agents).cloned().chain(named).map(Subject::Agent);
    let targets = fleet.targets_matching(patterns).map(|it| Subject::Target(it.name.clone()));
    let mut members = Vec::new();
    for subject in sites.chain(targets).filter(|subject| is_failing(subject) == Some(true)) {
        let name = Pattern::of_target(subject.name());
        members.push(Member { name, is_site: subject.is_site(), recovered_at: None });
    }
    members
}

impl Member {
    fn subject(&self) -> Option<Subject> {
        let name = self.name.as_str().parse().ok()?;
        Some(if self.is_site { Subject::Agent(name) } else { Subject::Target(name) })
    }
}

impl MutePeriod {
    /// Returns the members that are muted at `at`.
    fn members_at(&self, at: Wall) -> impl Iterator<Item = &Member> {
        let members = self.members.iter().filter(move |_| self.is_active(at)).flatten();
        members.filter(move |member| member.recovered_at.is_none_or(|end| at < end))
    }

    /// Returns whether the period has expired, or was lifted or replaced before it started.
    fn is_over(&self, now: Wall) -> bool {
        self.until <= now.max(self.from)
    }

    /// Returns whether the silence is for a target, a group or an agent that was removed with
    /// `remove --with-data`.
    fn is_forgotten(&self, catalogue: &Catalogue) -> bool {
        self.targets.iter().any(|pattern| match pattern.as_str().strip_prefix(GROUP) {
            Some(group) => {
                group.parse().is_ok_and(|group| catalogue.has_forgotten(&group, self.from))
            }
            None => {
                pattern.as_str() == FORGOTTEN
                    || pattern
                        .site()
                        .is_some_and(|agent| catalogue.has_forgotten(&agent, self.from))
            }
        })
    }

    fn is_active(&self, at: Wall) -> bool {
        (self.from..self.until).contains(&at)
    }

    /// Formats the end of the period so that it can follow the word "until". The text is `up again`
    /// if the period lasts until the target recovers, and a local time otherwise.
    pub fn until_text(&self, zone: &Zone) -> String {
        if self.until_up { "up again".to_string() } else { zone.local(self.until).compact() }
    }
}

/// Parses the duration of a silence, which must be between one second and [`DURATION_MAX`].
pub fn parse_duration(text: &str) -> std::result::Result<Duration, String> {
    match parse_human_duration(text) {
        Ok(duration) if (DURATION_MIN..=DURATION_MAX).contains(&duration) => Ok(duration),
        _ => Err(
            "expected a duration from 1s to 30d (to silence a target for good, set alerts=false)"
                .to_string(),
        ),
    }
}

/// Checks the note of a silence, which must be one short line.
pub fn parse_note(text: &str) -> Result<String, String> {
    if text.len() > NOTE_LEN_MAX || text.contains(char::is_control) {
        return Err(format!("expected a line of at most {NOTE_LEN_MAX} bytes"));
    }
    Ok(text.to_string())
}

/// Returns whether `pattern` matches at least one target, and all matching targets are up.
pub fn all_up(pattern: &Pattern, fleet: &Fleet, is_up: impl Fn(&Name) -> bool) -> bool {
    let mut targets = fleet.targets_matching(from_ref(pattern)).peekable();
    targets.peek().is_some() && targets.all(|target| is_up(&target.name))
}

/// Formats patterns as a list for a message, abbreviated if there are many.
pub fn list_patterns(patterns: &[Pattern]) -> String {
    text::format_list(patterns, LISTED_PATTERNS_MAX)
}

/// Converts command arguments to target patterns. An argument can be a name, a pattern or an
/// address. An address selects all targets at that address.
pub fn resolve_patterns(texts: &[String], fleet: &Fleet) -> Result<Vec<Pattern>> {
    let mut patterns = Vec::new();
    for text in texts {
        let address = text.parse::<TargetAddress>();
        let at_address =
            fleet.targets.iter().filter(|target| address.as_ref() == Ok(&target.full_address()));
        let names = at_address.map(|target| target.name.as_str()).chain([&**text]);
        let resolved: Vec<Pattern> = names.filter_map(|name| name.parse().ok()).collect();
        if resolved.is_empty() {
            return Err(Error::new(fleet.no_match_message(text)));
        }
        patterns.extend(resolved);
    }
    Ok(patterns)
}

/// Like [`resolve_patterns`], for a silence, which can also be of one agent: `agent:NAME`.
pub fn resolve_silenced(texts: &[String], fleet: &Fleet) -> Result<Vec<Pattern>> {
    let mut patterns = Vec::new();
    for text in texts {
        match resolve_patterns(from_ref(text), fleet) {
            Ok(targets) => patterns.extend(targets),
            Err(error) => {
                let site = text.strip_prefix(AGENT).map(Pattern::of_site);
                patterns.push(site.filter(|pattern| pattern.site().is_some()).ok_or(error)?);
            }
        }
    }
    Ok(patterns)
}

/// Returns the part of the fleet that the command-line patterns in `texts` select. If `texts` is
/// empty, the whole fleet is selected.
pub fn select_part(texts: &[String], fleet: &Fleet) -> Result<Selection> {
    check_patterns(&resolve_patterns(texts, fleet)?, fleet)?;
    select_past(texts, fleet)
}

/// Like [`select_part`], for a query about the past. The arguments may also name targets and groups
/// that are no longer in the fleet.
pub fn select_past(texts: &[String], fleet: &Fleet) -> Result<Selection> {
    let patterns = resolve_patterns(texts, fleet)?;
    if patterns.is_empty() {
        return Ok(Selection::default());
    }
    let mut unknown = patterns.clone();
    unknown.retain(|pattern| !fleet.catalogue.matches_any(from_ref(pattern)));
    check_patterns(&unknown, fleet)?;
    Ok(fleet.select(&patterns))
}

/// Fails if one of the patterns matches nothing in the fleet.
fn check_patterns(patterns: &[Pattern], fleet: &Fleet) -> Result<()> {
    match patterns.iter().find(|pattern| !fleet.matches_any(pattern)) {
        Some(unmatched) => Err(Error::new(fleet.no_match_message(unmatched.as_str()))),
        None => Ok(()),
    }
}

fn file(data: &Path) -> StateFile {
    StateFile::new(data.join("silences.json"), "a list of silences")
}

#[cfg(test)]
mod tests {
    use super::*;

    impl<'a> Muted<'a> {
        /// These targets are muted at all times.
        pub fn always(by: Option<Cause>, targets: &'a [Pattern]) -> Muted<'a> {
            let open = by.into_iter().map(|cause| (cause, targets)).collect();
            Muted { now: Wall(0), active: open, sites: Vec::new(), others: None }
        }

        /// No target is ever muted.
        pub fn never() -> Muted<'a> {
            Muted::always(None, &[])
        }
    }
    use crate::base::units::parse_utc;
    use crate::fleet::{KeyRule, parse_fleet};

    /// 2026-11-29 is a Sunday.
    const FLEET: &str = r#"{
    "targets": [{"name":"db-1","address":"h:1"}, {"name":"web","address":"h:1"}, {"name":"nas","address":"h:1"}],
    "maintenance": [{"targets":["db*","nas"],"weekly":"Sun 02:00-04:00"},
                    {"targets":["web"],"from":"2026-11-25T02:00Z","to":"2026-11-25T02:30Z"}]}"#;

    fn fleet() -> Fleet {
        parse_fleet(FLEET.as_bytes(), KeyRule::Waived).unwrap()
    }

    fn at(text: &str) -> Wall {
        parse_utc(text).unwrap()
    }

    fn silence(targets: &[&str], until: Wall) -> SilenceRequest {
        let targets = targets.iter().map(|name| name.parse().unwrap()).collect();
        SilenceRequest::Silence(NewSilence {
            targets,
            from: None,
            until,
            until_up: false,
            note: "a \"note\"".to_string(),
            ..NewSilence::default()
        })
    }

    #[test]
    fn targets_are_muted_exactly_during_maintenance_and_silences() {
        let (fleet, mut silences) = (fleet(), Silences::default());
        let (from, until) = (at("2026-11-28T00:00Z"), at("2026-11-29T03:00Z"));
        silences.apply(&silence(&["w*", "nas"], until), &fleet, from).unwrap();
        // The silence of `w*` is ended early. Until then it still counts.
        silences
            .apply(
                &SilenceRequest::Unsilence(Some(vec!["w*".parse().unwrap()])),
                &fleet,
                at("2026-11-28T01:00Z"),
            )
            .unwrap();
        let (maintenance, silence) = (Some(Cause::Maintenance), Some(Cause::Silence));
        for (target, begins, ends, cause) in [
            ("db-1", "2026-11-22T02:00Z", "2026-11-22T04:00Z", maintenance),
            ("db-1", "2026-11-29T02:00Z", "2026-11-29T04:00Z", maintenance),
            ("web", "2026-11-25T02:00Z", "2026-11-25T02:30Z", maintenance),
            ("web", "2026-11-28T00:00Z", "2026-11-28T01:00Z", silence),
        ] {
            let (target, begins, ends) = (target.parse().unwrap(), at(begins), at(ends));
            for (at, expected) in [
                (Wall(begins.0 - 1), None),
                (begins, cause),
                (Wall(ends.0 - 1), cause),
                (ends, None),
            ] {
                // The answer is the same at that time and later.
                for now in [at, Wall(ends.0 + 1)] {
                    assert_eq!(
                        silences.muted(&fleet, now).cause((&target, None), at),
                        expected,
                        "{target} {at:?}"
                    );
                }
            }
        }
        let texts = |now| -> Vec<String> {
            let text = |e: &MutePeriod| format!("{} of {}", e.cause, list_patterns(&e.targets));
            silences.entries(&fleet, now).iter().map(text).collect()
        };
        let lifted = at("2026-11-28T01:00Z");
        assert_eq!(texts(lifted), ["silence of nas", "maintenance of db*, nas"]);
        assert_eq!(texts(until), ["maintenance of db*, nas"]);
    }

    #[test]
    fn maintenance_of_a_group_covers_its_targets_and_agents() {
        let text = r#"{"targets": [{"name":"nas","address":"h:1","group":"c7"}, "web h:1"],
        "maintenance": [{"targets":["group:c7"],"weekly":"Sun 02:00-04:00"}]}"#;
        let (fleet, silences) =
            (parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap(), Silences::default());
        let [nas, web, own, other] = ["nas", "web", "c7", "c8"].map(|name| name.parse().unwrap());
        let muted = silences.muted(&fleet, at("2026-11-29T03:00Z"));
        let cause = |name, group| muted.cause((name, group), at("2026-11-29T03:00Z"));
        assert_eq!([cause(&nas, Some(&own)), cause(&web, None)], [Some(Cause::Maintenance), None]);
        assert_eq!(cause(&web, Some(&other)), None);
        let of_groups = [&own, &other].map(|group| muted.cause_of_group(group));
        assert_eq!(of_groups, [Some(Cause::Maintenance), None]);
    }

    #[test]
    fn silence_commands_are_answered_and_silences_survive_restarts() {
        let dir = tempfile::tempdir().unwrap();
        let (fleet, now) = (fleet(), at("2026-11-25T02:00Z"));
        let hour = Wall(now.0 + 3_600_000);
        let lift = |which: &str| {
            let patterns = which.split(' ').map(|pattern| pattern.parse().unwrap());
            SilenceRequest::Unsilence(Some(patterns.collect()))
        };
        for (ask, expected) in [
            (SilenceRequest::Unsilence(None), "nothing is silenced"),
            (lift("1"), "there is no silence of 1"),
            (
                silence(&["db*", "web"], hour),
                "silence of db*, web until 2026-11-25T03:00Z: a \"note\"",
            ),
            (lift("db*"), "silence of db* is lifted"),
            (lift("db*"), "there is no silence of db*"),
            (silence(&["*"], hour), "silence of * until 2026-11-25T03:00Z: a \"note\""),
            (silence(&["web", "wb"], hour), "no target is named wb: did you mean web?"),
            (silence(&["mail*"], hour), "no target is named mail*"),
            (lift("web"), "silence of web is lifted"),
            (lift("nas"), "there is no silence of nas; it is covered by *"),
            (
                silence(&["db*", "web"], hour),
                "silence of db*, web until 2026-11-25T03:00Z: a \"note\"",
            ),
            (lift("db* nas"), "there is no silence of nas; it is covered by *"),
            (lift("web db*"), "silence of db*, web is lifted"),
            (
                silence(&["db-1", "db*", "web"], hour),
                "silence of db-1, db*, web until 2026-11-25T03:00Z: a \"note\"",
            ),
            (lift("db*"), "silence of db* is lifted"),
            (lift("d* web"), "silence of db-1, web is lifted"),
            (SilenceRequest::Unsilence(None), "silence of * is lifted"),
        ] {
            let mut silences = Silences::load(dir.path()).unwrap();
            let answer = silences.apply(&ask, &fleet, now);
            let answer = answer.unwrap_or_else(|error| error.to_string());
            assert_eq!(answer, expected);
            silences.save(dir.path()).unwrap();
            assert_eq!(Silences::load(dir.path()).unwrap(), silences);
        }
    }

    #[test]
    fn a_silence_that_is_lifted_before_it_begins_is_not_listed() {
        let (fleet, mut silences) = (Fleet::default(), Silences::default());
        let (targets, note) = (vec![Pattern::any()], String::new());
        let later = SilenceRequest::Silence(NewSilence {
            targets,
            from: Some(Wall(20)),
            until: Wall(30),
            until_up: false,
            note,
            ..NewSilence::default()
        });
        for (ask, listed) in [(later, 1), (SilenceRequest::Unsilence(None), 0)] {
            silences.apply(&ask, &fleet, Wall(10)).unwrap();
            assert_eq!(silences.entries(&fleet, Wall(11)).len(), listed, "{ask:?}");
        }
        let again = silences.apply(&SilenceRequest::Unsilence(None), &fleet, Wall(12));
        assert_eq!(again.unwrap(), "nothing is silenced");
    }

    #[test]
    fn a_recovery_leaves_a_planned_silence_in_place() {
        let (fleet, mut silences) = (fleet(), Silences::default());
        let web: Pattern = "web".parse().unwrap();
        for (from, until_up) in [(None, true), (Some(Wall(50)), false)] {
            let targets = vec![web.clone()];
            let note = String::new();
            let request = SilenceRequest::Silence(NewSilence {
                targets,
                from,
                until: Wall(90),
                until_up,
                note,
                ..NewSilence::default()
            });
            silences.apply(&request, &fleet, Wall(10)).unwrap();
        }
        silences.lift_until_up(&web, Wall(20));
        let is_muted = |at| silences.silences.iter().any(|silence| silence.is_active(Wall(at)));
        assert_eq!([15, 25, 55].map(is_muted), [true, false, true]);
    }

    #[test]
    fn silences_that_are_over_make_room_for_new_ones() {
        let (fleet, mut silences) = (Fleet::default(), Silences::default());
        let all: Vec<String> = (0..SILENCES_MAX).map(|n| format!("x{n}")).collect();
        let all: Vec<&str> = all.iter().map(String::as_str).collect();
        silences.apply(&silence(&all, Wall(20)), &fleet, Wall(10)).unwrap();
        let error = silences.apply(&silence(&["y"], Wall(20)), &fleet, Wall(19)).unwrap_err();
        assert_eq!(error.to_string(), "there can be at most 1000 silences");
        let mut planned = silence(&["y"], Wall(40));
        if let SilenceRequest::Silence(NewSilence { from, .. }) = &mut planned {
            *from = Some(Wall(30));
        }
        silences.apply(&planned, &fleet, Wall(19)).expect_err("an active silence was deleted");
        silences.apply(&silence(&["y"], Wall(30)), &fleet, Wall(20)).unwrap();
        let newest = silences.silences[SILENCES_MAX - 1].targets[0].as_str();
        assert_eq!((silences.silences.len(), newest), (SILENCES_MAX, "y"));
        let answer = silences.apply(&SilenceRequest::Unsilence(None), &fleet, Wall(19)).unwrap();
        assert!(answer.starts_with("silence of x1, x2, "), "{answer}");
    }

    #[test]
    fn a_silence_replaces_an_earlier_one_of_the_same_targets() {
        let (fleet, mut silences) = (Fleet::default(), Silences::default());
        silences.apply(&silence(&["x", "y"], Wall(90)), &fleet, Wall(10)).unwrap();
        silences.apply(&silence(&["x"], Wall(30)), &fleet, Wall(20)).unwrap();
        let ends = |name: &str| {
            let muted = |at| {
                silences.muted(&fleet, Wall(at)).cause((&name.parse().unwrap(), None), Wall(at))
            };
            (10..100).find(|at| muted(*at).is_none())
        };
        assert_eq!((ends("x"), ends("y")), (Some(30), Some(90)));
    }

    #[test]
    fn a_silence_until_up_ends_when_all_its_targets_are_up() {
        let (fleet, mut silences) = (fleet(), Silences::default());
        let ask = |pattern: &str, until_up| {
            let targets = vec![pattern.parse().unwrap()];
            SilenceRequest::Silence(NewSilence {
                targets,
                from: None,
                until: Wall(90),
                until_up,
                note: String::new(),
                ..NewSilence::default()
            })
        };
        let done = silences.apply(&ask("db*", true), &fleet, Wall(10)).unwrap();
        assert_eq!(done, "silence of db* until up again");
        for (pattern, until_up) in [("*", true), ("web", false)] {
            silences.apply(&ask(pattern, until_up), &fleet, Wall(10)).unwrap();
        }
        for (up, now, expected) in [
            (&[][..], 20, &[][..]),
            (&["web", "nas"], 20, &[]),
            (&["db-1"], 20, &["db*"]),
            (&["db-1", "web", "nas"], 20, &["db*", "*"]),
            (&["db-1", "web", "nas"], 90, &[]),
        ] {
            let is_up = |name: &Name| up.contains(&name.as_str());
            let answered = silences.recovered(&fleet, Wall(now), is_up);
            let answered: Vec<_> = answered.iter().map(Pattern::as_str).collect();
            assert_eq!(answered, expected, "{up:?} {now}");
        }
    }

    const SHOP: &str = r#"{"agents":[{"name":"pi","dials_in":true}],"groups":[{"name":"shop","agents":["pi"]}],
        "targets":[{"name":"printer","address":"h:1","group":"shop"},{"name":"till","address":"h:2","group":"shop"}]}"#;

    /// Returns what is muted at `at`, as `silences` has it at `now`.
    fn muted_in_shop(silences: &Silences, fleet: &Fleet, at: Wall, now: Wall) -> String {
        let [pi, printer, till, shop] =
            ["pi", "printer", "till", "shop"].map(|n| n.parse().unwrap());
        let site = silences.muted(fleet, at).cause_of_site(&pi, from_ref(&shop)).map(|_| &pi);
        let muted = silences.muted(fleet, now);
        let targets = [&printer, &till].into_iter();
        let targets = targets.filter(|name| muted.cause((name, Some(&shop)), at).is_some());
        site.into_iter().chain(targets).map(Name::as_str).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_groups_silence_until_up_mutes_what_was_failing_until_each_recovers() {
        let fleet = parse_fleet(SHOP.as_bytes(), KeyRule::Waived).unwrap();
        let dir = tempfile::tempdir().unwrap();
        // Each step has what is failing, and what is muted then.
        for (pattern, steps) in [
            ("group:shop", [("printer", "printer"), ("pi printer till", "printer"), ("till", "")]),
            ("*", [("pi printer", "printer"), ("printer till", "printer"), ("till", "")]),
            (
                "group:shop",
                [("pi printer till", "pi printer till"), ("till", "till"), ("pi printer", "")],
            ),
        ] {
            let mut silences = Silences::default();
            let request = SilenceRequest::Silence(NewSilence {
                targets: vec![pattern.parse().unwrap()],
                from: Some(Wall(10)),
                until: Wall(90),
                until_up: true,
                note: String::new(),
                ..NewSilence::default()
            });
            silences.apply(&request, &fleet, Wall(1)).unwrap();
            // What fails before the start doesn't matter.
            silences.update_members(&fleet, Wall(5), |_| Some(true));
            for (now, (failing, muted)) in (10..).map(Wall).zip(steps) {
                let is_failing = |it: &Subject| Some(failing.contains(it.name().as_str()));
                silences.update_members(&fleet, now, is_failing);
                silences.save(dir.path()).unwrap();
                silences = Silences::load(dir.path()).unwrap();
                assert_eq!(muted_in_shop(&silences, &fleet, now, now), muted, "{steps:?}");
                assert_eq!(silences.recovered(&fleet, now, |_| true).is_empty(), !muted.is_empty());
            }
            assert_eq!(muted_in_shop(&silences, &fleet, Wall(10), Wall(50)), steps[0].1);
        }
    }

    #[test]
    fn a_silence_of_an_earlier_release_mutes_its_whole_group() {
        let fleet = parse_fleet(SHOP.as_bytes(), KeyRule::Waived).unwrap();
        let dir = tempfile::tempdir().unwrap();
        let text = r#"{"silences":[{"cause":"silence","targets":["group:shop"],"from":1,"until":90,"until_up":true,"note":""}]}"#;
        std::fs::write(file(dir.path()).path(), text).unwrap();
        let mut silences = Silences::load(dir.path()).unwrap();
        silences.update_members(&fleet, Wall(10), |it| Some(it.name().as_str() == "printer"));
        assert_eq!(muted_in_shop(&silences, &fleet, Wall(10), Wall(10)), "pi printer till");
    }

    #[test]
    fn the_silence_of_a_site_is_read_from_either_list() {
        let dir = tempfile::tempdir().unwrap();
        let text = r#"{"silences":[],"sites":[{"cause":"silence","targets":["pi"],"from":1,"until":90,"note":""}]}"#;
        std::fs::write(file(dir.path()).path(), text).unwrap();
        let silences = Silences::load(dir.path()).unwrap();
        assert_eq!(silences.silences[0].targets, [Pattern::of_site("pi")]);
        silences.save(dir.path()).unwrap();
        assert!(!std::fs::read_to_string(file(dir.path()).path()).unwrap().contains("sites"));
        assert_eq!(Silences::read(dir.path()), silences);
    }

    #[test]
    fn a_damaged_silences_file_is_renamed() {
        let dir = tempfile::tempdir().unwrap();
        let one = r#"{"cause":"silence","targets":["a"],"from":1,"until":2,"note":""}"#;
        let fine = format!(r#"{{"silences":[{one}]}}"#);
        for (text, count) in
            [("", 0), ("{}", 0), (&fine.replace("\"a\"", "\"a b\""), 0), (&fine, 1)]
        {
            std::fs::write(file(dir.path()).path(), text).unwrap();
            assert_eq!(Silences::load(dir.path()).unwrap().silences.len(), count, "{text}");
            assert_eq!(file(dir.path()).path().exists(), count == 1, "{text}");
        }
    }

    #[test]
    fn people_name_targets_by_names_patterns_and_addresses() {
        let text = r#"{"targets": ["a [::1]:22", "b h:80", "c h:80"]}"#;
        let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
        for (text, expected) in [
            ("b", "b"),
            ("x*", "x*"),
            ("[::1]:22", "a"),
            ("h:80", "b, c"),
            ("h:81", "no target is named h:81"),
            ("d b", "no target is named d b"),
        ] {
            let found = resolve_patterns(&[text.to_string()], &fleet);
            assert_eq!(
                found.map_or_else(|e| e.to_string(), |found| list_patterns(&found)),
                expected
            );
        }
    }
}
