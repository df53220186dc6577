//! Describes a target that is unstable because of wrong answers.

use super::viewpoints::describe_viewpoints;
use crate::base::text::with_cause;
use crate::manager::board::{Board, LiveRow, Names};
use crate::manager::evaluate::layout::TargetNo;
use crate::model::wording::{BROKEN_SERVER, Reason, Status};
use crate::model::{Failure, Wall};

/// Returns the warning about `target`, which the reader calls `name`, or `None` if it gives no wrong answers.
pub(super) fn describe_wrong_answers(
    board: &Board,
    target: TargetNo,
    name: &str,
    names: Names<'_>,
    now: Wall,
) -> Option<String> {
    let mut rows: Vec<&LiveRow> = board.rows.views_of(target).collect();
    let word = Status::Unstable.complement();
    let is_readable = |row: &LiveRow| names.audience.has_agent(&row.agent);
    let steadiness = &board.targets[target].steadiness;
    if steadiness.broken_server.is_some() && steadiness.notice.open_since.is_none() {
        // The fault lies with an address, so no site is named. After a restart, no row may have the error yet.
        let servers =
            rows.iter().filter_map(|row| Some((is_readable(row), row.failing_server(now)?)));
        let error = servers
            .max_by_key(|(is_readable, it)| (*is_readable, it.is_broken, it.seen_at))
            .map(|(is_readable, it)| describe_error(&it.failure, is_readable));
        return Some(with_cause(
            &format!("{name} {word}: {BROKEN_SERVER}"),
            &error.unwrap_or_default(),
        ));
    }

    // Chance decides which agent gets enough of them first, so naming only that one would blame its site.
    rows.retain(|row| row.wrong_answers(now).is_some() || row.has_recent_wrong_answer());
    let episodes = rows.iter().filter_map(|row| Some((is_readable(row), row.wrong_answers(now)?)));
    let (is_readable, episode) =
        episodes.max_by_key(|(is_readable, it)| (*is_readable, it.seen_at))?;
    let error = describe_error(&episode.failure, is_readable);
    let observers = describe_viewpoints(board, target, &rows, names);
    Some(with_cause(&format!("{name} {word}{observers}: {}", episode.describe_share(now)), &error))
}

fn describe_error(Failure { why, text }: &Failure, is_readable: bool) -> String {
    if is_readable { text.clone() } else { Reason::without_details(*why, text).text }
}
