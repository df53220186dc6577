//! Names the sites from which a target is seen in some condition.

use super::style::has_one_site;
use crate::base::text::format_list;
use crate::base::units::AddressScope;
use crate::manager::board::{Board, LiveRow, MAX_LISTED_NAMES, Names};
use crate::manager::evaluate::layout::TargetNo;
use crate::model::wording::MANAGERS_SITE;

/// Says from where a target is seen as it is in `rows`, in words that follow its condition.
pub(super) fn describe_viewpoints(
    board: &Board,
    target: TargetNo,
    rows: &[&LiveRow],
    names: Names<'_>,
) -> String {
    let agents = names.sites(rows.iter().map(|row| &row.agent));
    let total = board.rows.of_target(target).len();
    match rows.len() {
        // The target's state has changed again, but that has not been announced yet.
        0 => String::new(),
        count if count < total => {
            format!(" from {} ({count} of {total})", format_list(&agents, MAX_LISTED_NAMES))
        }
        2.. => format!(" from all {total} agents"),
        _ => describe_place(board, rows[0], &agents.concat()),
    }
}

/// Returns a suffix with the `site` of the only agent that checks a target, unless that says nothing.
fn describe_place(board: &Board, row: &LiveRow, site: &str) -> String {
    let is_job = row.target.kind.is_heartbeat();
    let is_device = row.scope() == Some(AddressScope::Private);
    // A job that reports to the manager, or a server that only it checks, can be anywhere.
    let is_anywhere = row.agent.names_built_in() && !is_device;
    if has_one_site(board) || is_anywhere || site == MANAGERS_SITE {
        return String::new();
    }
    format!(" {} {site}", if is_device || is_job { "at" } else { "from" })
}
