//! `tcpmon-manager silence` and `unsilence`. Both are forwarded to the running manager.

use std::collections::{BTreeMap, BTreeSet};
use std::slice::from_ref;

use crate::base::error::{Error, Result};
use crate::base::json;
use crate::base::text::{Join, escape, table};
use crate::base::time_zone::Zone;
use crate::base::units::parse_utc;
use crate::config::PATTERNS_MAX;
use crate::fleet::{Fleet, FleetTarget};
use crate::manager::command::args::{DATA, JSON};
use crate::manager::command::site_status::site_name;
use crate::manager::command::zone::{ZONE, command_zone};
use crate::manager::runtime::Core;
use crate::manager::silences::titles::{resolve_current_titles, resolve_titles};
use crate::manager::silences::{
    Cause, DURATION_MAX, MutePeriod, NewSilence, SilenceRequest, list_patterns, parse_duration,
    parse_note, resolve_silenced, select_part, site_pattern,
};
use crate::model::maintenance::{Pattern, any_matches, selects_group};
use crate::model::{Name, Wall};
use crate::sys::cli::{Args, Program};

pub const SILENCE: Program = Program {
    name: "tcpmon-manager silence",
    about: "Silences alerts for some targets temporarily. The targets are still probed and shown.",
    usage: &[
        "tcpmon-manager silence PATTERN|SITE... [--from WHEN] [--for DURATION] [--until-up] [--note TEXT] [--json] [--zone ZONE] [--data DIR]",
        "tcpmon-manager silence [--json] [--zone ZONE] [--data DIR]",
    ],
    opts: &[
        "--from WHEN  start time, such as 22:00, or in UTC 2026-12-01T22:00Z (default: now)",
        "--for DURATION  how long the silence lasts, at most 30d (default: 1h)",
        "--until-up  silence only what is failing now, each until it is up again; without --for, for \
         at most 30d",
        "--note TEXT  the reason for the silence",
        ZONE,
        JSON,
        DATA,
    ],
    more: "A PATTERN is a target's name (* matches any characters), its address or unique title, \
           group:NAME, which includes the group's agents, or agent:NAME for a site without its \
           devices. The name of a SITE covers its internet, its agent and its devices, which \
           status SITE lists. So does a group with one agent and no targets. Quote wildcards in the \
           shell: \"db*\". A new silence replaces an existing one with the same PATTERN. Without a PATTERN, the \
           command lists what is silenced.",
    positionals_max: PATTERNS_MAX,
};

pub const UNSILENCE: Program = Program {
    name: "tcpmon-manager unsilence",
    about: "Lifts silences before they expire.",
    usage: &["tcpmon-manager unsilence PATTERN|SITE...|--all [--json] [--data DIR]"],
    opts: &[
        "--all  lift every silence",
        "--json  print what is still silenced as a JSON document",
        DATA,
    ],
    more: "Give the same PATTERN or SITE that you gave to silence, or one that matches several of them.\n\
           To end a maintenance window, run maintenance PATTERN none.",
    positionals_max: PATTERNS_MAX,
};

/// Runs the `silence` command inside the running manager. Without patterns, it lists the current
/// and upcoming silences and maintenance windows instead of adding a silence.
pub fn silence(core: &Core, args: &Args) -> Result<String> {
    let fleet = core.fleet();
    let zone = command_zone(args, &fleet)?;
    if args.positionals().is_empty() {
        let entries = core.mute_periods(core.now());
        return Ok(if args.flag("--json") {
            json::document(|object| _ = object.field("muted", &entries))
        } else {
            format_table(&entries, &zone)
        });
    }

    let words = resolve_current_titles(args.positionals(), &fleet)?;
    refuse_bare_duration(&words, &fleet)?;
    let NewSilence { targets, whole_sites, .. } = resolve_covered(&words, &fleet)?;
    let until_up = args.flag("--until-up");
    let duration = if until_up && !args.flag("--for") {
        DURATION_MAX
    } else {
        args.value("--for", parse_duration)?
    };
    let note = args.parsed("--note", parse_note)?.unwrap_or_default();
    let now = core.now();
    let from = args.parsed("--from", |text| parse_start(text, now, &zone))?;
    let until = from.unwrap_or(now).after(duration);

    let hint =
        unmuted_sites_hint(&targets, &fleet) + &unmuted_devices_hint(&targets, &whole_sites, core);
    let new = NewSilence { targets, whole_sites, from, until, until_up, note, zone: Some(zone) };
    let before = core.mute_periods(now);
    let confirmation = core.mute(&SilenceRequest::Silence(new), "")?;
    core.apply_silences();
    Ok(render_change(core, args, &before, confirmation + &hint))
}

/// Returns a request with only the patterns that the arguments of `silence` stand for.
fn resolve_covered(words: &[String], fleet: &Fleet) -> Result<NewSilence> {
    let mut covered = NewSilence::default();
    for word in words {
        match named_site(word, fleet) {
            Some(agent) => {
                let pattern = site_pattern(fleet, agent);
                covered.targets.push(pattern.clone());
                covered.whole_sites.push(pattern);
            }
            None => covered.targets.extend(resolve_silenced(from_ref(word), fleet)?),
        }
    }
    Ok(covered)
}

/// Returns the patterns that the arguments of `unsilence` stand for. A site may have been silenced
/// through its group or its agent, so its name stands for whichever of them is in `muted`.
fn resolve_lifted(words: &[String], fleet: &Fleet, muted: &[MutePeriod]) -> Result<Vec<Pattern>> {
    let is_silenced = |pattern: &Pattern| {
        muted.iter().any(|entry| entry.cause == Cause::Silence && entry.targets[0] == *pattern)
    };
    // A silence can outlast the target whose name it has.
    let has_own_silence = |word: &String| word.parse().is_ok_and(|pattern| is_silenced(&pattern));
    let accepts = |word: &[String]| has_own_silence(&word[0]) || select_part(word, fleet).is_ok();
    let mut patterns = Vec::new();
    for word in &resolve_titles(words, fleet, &accepts)? {
        let Some(agent) = named_site(word, fleet).filter(|_| !has_own_silence(word)) else {
            patterns.extend(resolve_silenced(from_ref(word), fleet)?);
            continue;
        };
        let candidates = [site_pattern(fleet, agent), Pattern::of_site(agent)];
        if !candidates.iter().any(is_silenced) {
            return Err(Error::new(format!("there is no silence of the site {}", escape(word))));
        }
        patterns.extend(candidates.into_iter().filter(is_silenced));
    }
    Ok(patterns)
}

/// Returns the agent of the site that `word` names, unless that is the name or address of a target.
fn named_site<'f>(word: &str, fleet: &'f Fleet) -> Option<&'f Name> {
    let is_named = |target: &FleetTarget| {
        target.name.as_str() == word || target.full_address().to_string() == word
    };
    fleet.find_site(word).filter(|_| !fleet.targets.iter().any(is_named))
}

/// Fails if the last of `words` is a duration that lacks its `--for`, rather than a target.
fn refuse_bare_duration(words: &[String], fleet: &Fleet) -> Result<()> {
    let [_, .., last] = words else { return Ok(()) };
    if parse_duration(last).is_ok() && fleet.targets.iter().all(|it| it.name.as_str() != last) {
        return Err(Error::new(format!(
            "no target is named {last}; for a duration, write --for {last}"
        )));
    }
    Ok(())
}

/// Returns the line that says how to mute the sites too, if `*` may suggest that they are muted.
fn unmuted_sites_hint(patterns: &[Pattern], fleet: &Fleet) -> String {
    if !patterns.contains(&Pattern::any()) {
        return String::new();
    }
    let mut missing = BTreeSet::new();
    for agent in fleet.all_agents().filter(|agent| !agent.is_implied) {
        if !fleet.selects_site(patterns, &agent.name) {
            let site = Pattern::of_site(&agent.name);
            let has_no_group = fleet.groups_of(&agent.name).is_empty();
            missing.insert(if has_no_group { site.to_string() } else { "'group:*'".to_string() });
        }
    }
    if missing.is_empty() {
        return String::new();
    }
    let missing = missing.iter().join(" ");
    format!("\n'*' leaves out the sites and their lines; to include them, add {missing}")
}

/// Returns a line for each site whose group is silenced without all of its devices. That happens if
/// the group has targets of its own.
fn unmuted_devices_hint(patterns: &[Pattern], whole_sites: &[Pattern], core: &Core) -> String {
    let fleet = core.fleet();
    let devices = core.board().devices(&fleet);
    let used_groups = BTreeSet::from_iter(fleet.used_groups());
    let mut missing: BTreeMap<&Name, Vec<Pattern>> = BTreeMap::new();
    for target in fleet.targets.iter().filter(|it| !any_matches(patterns, it.name_and_group())) {
        let Some(agent) = devices.site_of(&target.name) else { continue };
        let Some(group) = fleet.own_group(agent) else { continue };
        let is_whole_site = whole_sites.contains(&Pattern::of_group(group));
        if used_groups.contains(group) && selects_group(patterns, group) && !is_whole_site {
            missing.entry(agent).or_default().push(Pattern::of_target(&target.name));
        }
    }
    let mut out = String::new();
    for (agent, targets) in missing {
        let names = list_patterns(&targets);
        out += &format!("\nthis leaves out the site's devices that have no group: {names}");
        if let Some(site) = site_name(&fleet, agent) {
            out += &format!("; to include them, silence {site} instead");
        }
    }
    out
}

/// Returns the `confirmation` of a change, or with `--json` what is muted now, as opposed to `before`.
fn render_change(core: &Core, args: &Args, before: &[MutePeriod], confirmation: String) -> String {
    if !args.flag("--json") {
        return confirmation + "\n";
    }
    let after = core.mute_periods(core.now());
    let is_unchanged = before.len() == after.len() && after.iter().all(|new| before.contains(new));
    json::document(|o| _ = o.field("changed", &!is_unchanged).field("muted", &after))
}

/// Handles `unsilence` in the running manager.
pub fn unsilence(core: &Core, args: &Args) -> Result<String> {
    let before = core.mute_periods(core.now());
    let selection = match (args.positionals(), args.flag("--all")) {
        ([], true) => None,
        (texts @ [_, ..], false) => Some(resolve_lifted(texts, &core.fleet(), &before)?),
        _ => return Err(Error::new("expected PATTERN or --all")),
    };
    let confirmation = core.mute(&SilenceRequest::Unsilence(selection), "")?;
    core.apply_silences();
    Ok(render_change(core, args, &before, confirmation))
}

/// Parses `--from`: either a full timestamp, or a time of day that means its next occurrence.
fn parse_start(text: &str, now: Wall, zone: &Zone) -> Result<Wall, String> {
    let today = zone.local(now).date();
    // Find the first date on which this time of day is still in the future. Try the dates around
    // today too: the time may have passed today, or it may be given in another zone, such as UTC,
    // where the date is different.
    for date in [today.previous(), today, today.next(), today.next().next()] {
        let at = zone.parse_timestamp(&format!("{date} {text:0>5}"));
        if let Some(at) = at.filter(|at| *at > now) {
            return Ok(at);
        }
    }
    if *zone == Zone::default() {
        // If no time zone is configured, require an explicit `Z` or offset. We would otherwise read
        // the time as UTC, although the user may mean local time.
        return parse_utc(text);
    }
    zone.parse_timestamp(text).ok_or_else(|| format!("expected {}", zone.describe_timestamp()))
}

fn format_table(entries: &[MutePeriod], zone: &Zone) -> String {
    if entries.is_empty() {
        return "Nothing is silenced, and no maintenance is planned.\n".to_string();
    }
    let mut rows = Vec::new();
    for entry in entries {
        rows.push([
            list_patterns(&entry.targets),
            entry.cause.as_str().to_string(),
            zone.local(entry.from).compact(),
            entry.until_text(zone),
            entry.note.clone(),
        ]);
    }
    table::table(["TARGETS", "MUTED BY", "FROM", "UNTIL", "NOTE"], &rows)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::{KeyRule, parse_fleet};

    #[test]
    fn a_silence_of_all_targets_says_which_sites_it_leaves_out() {
        let site =
            r#""agents":[{"name":"pi","dials_in":true}],"groups":[{"name":"mum","agents":["pi"]}]"#;
        for (local, patterns, ending) in [
            (false, "*", "add 'group:*'"),
            (false, "* group:mum", ""),
            (true, "* group:*", "add agent:local"),
            (true, "db*", ""),
        ] {
            let text = format!(r#"{{"local":{local},{site}}}"#);
            let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
            let patterns: Vec<Pattern> =
                patterns.split(' ').map(|it| it.parse().unwrap()).collect();
            let hint = unmuted_sites_hint(&patterns, &fleet);
            assert!(hint.ends_with(ending) && hint.is_empty() == ending.is_empty(), "{hint}");
        }
    }

    #[test]
    fn a_time_of_day_means_its_next_occurrence_in_the_zone() {
        let berlin: Zone = "CET-1CEST,M3.5.0,M10.5.0/3".parse().unwrap();
        let now = parse_utc("2026-10-24T21:30Z").unwrap();
        for (text, expected) in [
            ("23:45", "2026-10-24T21:45Z"),
            // The clocks go back during this night.
            ("8:00", "2026-10-25T07:00Z"),
            ("22:00Z", "2026-10-24T22:00Z"),
            ("2026-12-01 22:00", "2026-12-01T21:00Z"),
        ] {
            assert_eq!(parse_start(text, now, &berlin), parse_utc(expected), "{text}");
        }
        assert!(parse_start("2026-12-01 22:00", now, &Zone::default()).is_err());
    }
}
