//! Derives a target's name and title from free text, or from its address.
//!
//! A fleet file may leave this to the parser, and a target's history is recorded under its name. The
//! results must therefore never change.

use super::settings::to_title;
use super::target_address::default_name_for;
use crate::base::text::truncate;
use crate::model::{Name, TargetAddress};

/// Maximum length, in bytes, of a name component that is derived from free text.
const NAME_PART_MAX: usize = 50;
/// ASCII transliterations of lowercase letters. In each pair, every letter in the first string is
/// replaced by the second string.
const TRANSLITERATIONS: &[(&str, &str)] = &[
    ("äæ", "ae"),
    ("öøœ", "oe"),
    ("ü", "ue"),
    ("ß", "ss"),
    ("þ", "th"),
    ("åàáâãāăą", "a"),
    ("çčć", "c"),
    ("ďđð", "d"),
    ("èéêëēėęě", "e"),
    ("ğģ", "g"),
    ("ìíîïīįı", "i"),
    ("ķ", "k"),
    ("łľĺļ", "l"),
    ("ñńňņ", "n"),
    ("òóôõōő", "o"),
    ("řŕ", "r"),
    ("šśşș", "s"),
    ("ťţț", "t"),
    ("ùúûūůűų", "u"),
    ("ýÿ", "y"),
    ("žźż", "z"),
];
const UMLAUT_BASES: [char; 6] = ['a', 'o', 'u', 'A', 'O', 'U'];
const COMBINING_DIAERESIS: char = '\u{308}';

/// Derives a target name from `address`. A name that would start with `-` gets the prefix `ip6`, so
/// that it can't be mistaken for a command-line option.
pub fn name_after(address: &TargetAddress) -> String {
    let name = default_name_for(address);
    if name.starts_with('-') { format!("ip6{name}") } else { name }
}

/// Returns the title for a target that the user called `text`, if that can't be its name.
pub fn title(text: &str) -> Option<String> {
    Some(to_title(text)).filter(|title| !title.is_empty() && sanitize(text) != text)
}

/// Returns whether `text` has letters that can't be transliterated for use in a name, such as
/// Cyrillic or Chinese characters.
pub fn loses_letters(text: &str) -> bool {
    text.chars().any(|letter| letter.is_alphanumeric() && transliterate(letter).is_none())
}

/// Converts free text to a name: `Web shop` becomes `Web-shop`, and `Küche` becomes `Kueche`.
/// Returns an empty string if nothing recognizable is left.
pub fn sanitize(text: &str) -> String {
    if text.parse::<Name>().is_ok() {
        return text.trim_start_matches('-').to_string();
    }
    let mut name = String::new();
    for letter in text.chars() {
        match transliterate(letter) {
            // Turn a decomposed umlaut (a vowel plus a combining diaeresis, as macOS writes it)
            // into `ae`, `oe` or `ue`.
            Some(_) if letter == COMBINING_DIAERESIS && name.ends_with(UMLAUT_BASES) => {
                name.push('e')
            }
            Some(ascii) => name += &ascii,
            None if name.ends_with('-') => {}
            None => name.push('-'),
        }
    }
    if loses_letters(text) && !name.contains(|letter: char| letter.is_ascii_alphabetic()) {
        return String::new();
    }
    truncate(name.trim_matches('-'), NAME_PART_MAX).to_string()
}

/// Returns the ASCII transliteration of `letter` for use in a name, or `None` if it has none.
/// Combining accents become an empty string.
fn transliterate(letter: char) -> Option<String> {
    if letter.is_ascii_alphanumeric() || "._".contains(letter) {
        return Some(letter.to_string());
    }
    if ('\u{300}'..='\u{36f}').contains(&letter) {
        return Some(String::new());
    }
    let lowercase = letter.to_lowercase().next()?;
    if lowercase.is_ascii_alphabetic() {
        return Some(lowercase.to_ascii_uppercase().to_string());
    }
    let (_, ascii) = TRANSLITERATIONS.iter().find(|(letters, _)| letters.contains(lowercase))?;
    let (first, rest) = ascii.split_at(1);
    Some(if letter == lowercase { ascii.to_string() } else { first.to_uppercase() + rest })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn free_text_becomes_a_name_that_commands_accept() {
        for (text, name, has_lost_letters) in [
            ("Web shop", "Web-shop", false),
            ("Küche", "Kueche", false),
            ("Ku\u{308}che", "Kueche", false),
            ("Übergabe École", "Uebergabe-Ecole", false),
            ("Cafe\u{301} Noe\u{308}l", "Cafe-Noel", false),
            ("İzmir Łódź", "Izmir-Lodz", false),
            ("-nas", "nas", false),
            ("Сервер 1", "", true),
            ("打印机 HP", "HP", true),
        ] {
            assert_eq!((&*sanitize(text), loses_letters(text)), (name, has_lost_letters), "{text}");
        }
    }
}
