//! Tracks which targets are muted. A muted target is still probed and displayed, but raises no
//! alerts.
//!
//! A target is muted either by a maintenance window in the fleet file or by a silence, which a user
//! creates with a command. Apart from [`storage`], this module does no I/O and takes the time as an argument.
//!
//! An `--until-up` silence of a group or a wildcard mutes only its *members*: the targets and sites
//! that were failing when it began, each until it recovers.

mod lan;
mod muted;
mod patterns;
mod request;
mod storage;
pub mod titles;

use self::patterns::check_patterns;
use crate::base::error::{Error, Result};
use crate::base::json::object_fields;
use crate::base::keyword::words;
use crate::base::time_zone::Zone;
use crate::fleet::{Catalogue, FORGOTTEN, Fleet};
use crate::model::alert::Subject;
use crate::model::maintenance::{GROUP, Pattern, selects_group};
use crate::model::{Name, Wall};

pub use lan::{Whereabouts, site_pattern};
pub use muted::Muted;
pub use patterns::{
    all_up, list_patterns, resolve_patterns, resolve_silenced, select_part, select_past,
};
pub use request::{DURATION_MAX, NewSilence, SilenceRequest, parse_duration, parse_note};

/// The maximum number of stored silences. At the limit, the oldest expired one is deleted.
pub const SILENCES_MAX: usize = 1_000;
/// The maximum number of maintenance periods per target that can be excluded from uptime, enough
/// for 25 years of daily maintenance.
pub const EXCLUDED_MAX: usize = 10_000;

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

impl Silences {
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

#[cfg(test)]
mod tests {
    use super::storage::file;
    use super::*;
    use std::slice::from_ref;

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
