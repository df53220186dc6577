//! A user's request to begin or end a silence, and the limits on its values.

use std::time::Duration;

use crate::base::error::Result;
use crate::base::time_zone::Zone;
use crate::base::units::parse_human_duration;
use crate::model::Wall;
use crate::model::maintenance::Pattern;

/// The shortest allowed silence.
const DURATION_MIN: Duration = Duration::from_secs(1);
/// The longest allowed silence.
pub const DURATION_MAX: Duration = Duration::from_hours(30 * 24);
/// The maximum length of a silence's note, in bytes.
const NOTE_LEN_MAX: usize = 200;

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
