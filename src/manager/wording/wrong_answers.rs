//! Describes a target that is unstable because of wrong answers.

use super::viewpoints::describe_viewpoints;
use crate::base::text::with_cause;
use crate::manager::board::{Board, LiveRow, Names};
use crate::manager::evaluate::layout::TargetNo;
use crate::model::alert::Condition;
use crate::model::wording::Reason;
use crate::model::{Failure, Wall};

/// Returns the warning about `target`, which the reader calls `name`, or `None` if it gives no wrong answers.
pub(super) fn describe_wrong_answers(
    board: &Board,
    target: TargetNo,
    name: &str,
    names: Names<'_>,
    now: Wall,
) -> Option<String> {
    // Chance decides which agent gets enough of them first, so naming only that one would blame its site.
    let mut rows: Vec<&LiveRow> = board.rows.views_of(target).collect();
    rows.retain(|row| row.wrong_answers(now).is_some() || row.has_recent_wrong_answer());
    let episodes = rows
        .iter()
        .filter_map(|row| Some((names.audience.has_agent(&row.agent), row.wrong_answers(now)?)));
    let (is_readable, episode) =
        episodes.max_by_key(|(is_readable, it)| (*is_readable, it.seen_at))?;
    let Failure { why, text } = &episode.failure;
    let error = if is_readable { text } else { &Reason::without_details(*why, text).text };
    let word = names.word(Condition::Flapping);
    let observers = describe_viewpoints(board, target, &rows, names);
    Some(with_cause(&format!("{name} {word}{observers}: {}", episode.describe_share(now)), error))
}
