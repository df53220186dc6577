//! Resolves the names, patterns and addresses by which people select targets.

use std::slice::from_ref;

use crate::base::error::{Error, Result};
use crate::base::text;
use crate::fleet::{Fleet, Selection};
use crate::model::maintenance::{AGENT, Pattern};
use crate::model::{Name, TargetAddress};

/// The maximum number of patterns listed in a message.
const LISTED_PATTERNS_MAX: usize = 8;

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
pub(super) fn check_patterns(patterns: &[Pattern], fleet: &Fleet) -> Result<()> {
    match patterns.iter().find(|pattern| !fleet.matches_any(pattern)) {
        Some(unmatched) => Err(Error::new(fleet.no_match_message(unmatched.as_str()))),
        None => Ok(()),
    }
}
