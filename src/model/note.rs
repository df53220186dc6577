//! The text of a [`ClockDetail::Note`](super::record::ClockDetail::Note), which qualifies a target's successful results.

use super::TEXT_LEN_MAX;
use crate::base::text::truncate;

/// Records have no field for this, so these words are part of their format, and must never change.
const OWN_ADDRESS: &str = "reached at the agent's own address";
const SEPARATOR: &str = "; ";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Note<'t> {
    /// Whether the probes never leave the agent's host.
    pub is_own_address: bool,
    /// What to show to people, such as a redirect that was not followed. It may be empty.
    pub caveat: &'t str,
}

impl Note<'_> {
    pub fn decode(text: &str) -> Note<'_> {
        let rest = text.strip_prefix(OWN_ADDRESS).map(|rest| rest.trim_start_matches(SEPARATOR));
        Note { is_own_address: rest.is_some(), caveat: rest.unwrap_or(text) }
    }

    /// Returns the text, or `None` if there is nothing to record.
    pub fn encode(self) -> Option<String> {
        let text = match (self.is_own_address, self.caveat) {
            (false, "") => return None,
            (false, caveat) => caveat,
            (true, "") => OWN_ADDRESS,
            (true, caveat) => &[OWN_ADDRESS, SEPARATOR, caveat].concat(),
        };
        Some(truncate(text, TEXT_LEN_MAX).to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_note_has_a_fixed_form() {
        for (is_own_address, caveat, text) in [
            (false, "", None),
            (false, "moved", Some("moved")),
            (true, "", Some("reached at the agent's own address")),
            (true, "moved", Some("reached at the agent's own address; moved")),
        ] {
            let note = Note { is_own_address, caveat };
            assert_eq!(note.encode().as_deref(), text);
            assert_eq!(Note::decode(text.unwrap_or_default()), note);
        }
    }
}
