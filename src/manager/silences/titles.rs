//! Lets commands take the titles that pages and messages show, in place of names.

use super::select_part;
use crate::base::error::{Error, Result};
use crate::base::text::{escape, format_list};
use crate::fleet::Fleet;
use crate::model::maintenance::GROUP;

/// Maximum number of names that the error about a shared title lists.
const NAMED_MAX: usize = 10;

/// Replaces each of `words` that is the title of a target or a group with its name or `group:NAME`. A word
/// stays if it names a site, or if the command `accepts` it as it is.
///
/// # Errors
///
/// Fails if several have such a title.
pub fn resolve_titles(
    words: &[String],
    fleet: &Fleet,
    accepts: &dyn Fn(&[String]) -> bool,
) -> Result<Vec<String>> {
    let mut resolved = Vec::new();
    for word in words {
        let targets = fleet.targets.iter().filter(|target| target.title.as_ref() == Some(word));
        let groups = fleet.groups.iter().filter(|group| group.title.as_ref() == Some(word));
        let mut names = Vec::from_iter(targets.map(|target| target.name.to_string()));
        names.extend(groups.map(|group| format!("{GROUP}{}", group.name)));

        if names.is_empty()
            || fleet.find_site(word).is_some()
            || accepts(std::slice::from_ref(word))
        {
            resolved.push(word.clone());
        } else if names.len() == 1 {
            resolved.append(&mut names);
        } else {
            return Err(Error::new(format!(
                "the title {} is not unique: use one of the names {}",
                escape(word),
                format_list(&names, NAMED_MAX)
            )));
        }
    }
    Ok(resolved)
}

/// Like [`resolve_titles`], for a command that is about the targets of today.
pub fn resolve_current_titles(words: &[String], fleet: &Fleet) -> Result<Vec<String>> {
    resolve_titles(words, fleet, &|word| select_part(word, fleet).is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::{KeyRule, parse_fleet};

    #[test]
    fn a_title_counts_if_it_is_unique_and_no_name_matches() {
        let text = r#"{"agents": [{"name": "pi", "dials_in": true}],
            "groups": [{"name": "mum", "title": "Mum's house", "agents": ["pi"]},
                       {"name": "shop", "title": "The shop"}],
            "targets": [{"name": "media", "address": "h:1", "title": "Jellyfin", "group": "shop"},
                        {"name": "nas", "address": "h:2", "title": "media"},
                        {"name": "door", "address": "h:3", "title": "Mum's house"},
                        {"name": "tv1", "address": "h:4", "title": "TV"},
                        {"name": "tv2", "address": "h:5", "title": "TV"}]}"#;
        let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
        for (word, expected) in [
            ("Jellyfin", "media"),
            ("The shop", "group:shop"),
            ("media", "media"),
            ("Mum's house", "Mum's house"),
            ("nothing", "nothing"),
            ("TV", "the title TV is not unique: use one of the names tv1, tv2"),
        ] {
            let found = resolve_current_titles(&[word.into()], &fleet);
            assert_eq!(found.map_or_else(|error| error.to_string(), |it| it.concat()), expected);
        }
    }
}
