//! Describes a target's packet loss, in its own warning and in the messages about the outages that it causes.

use crate::fleet::Selection;
use crate::manager::board::{Board, LiveRow};
use crate::manager::evaluate::layout::TargetNo;
use crate::manager::evaluate::packet_loss::highest_loss;
use crate::model::alert::{Change, Condition};
use crate::model::{Datagram, Wall};

/// Describes the highest loss of those `rows` that `audience` may read, as in
/// `31% packet loss (14 of the last 45 pings)`.
pub(super) fn describe_loss(rows: &[&LiveRow], audience: &Selection) -> Option<String> {
    let readable = rows.iter().filter(|row| audience.has_agent(&row.agent));
    let loss = highest_loss(readable.map(|row| row.current().loss().share()));
    let packets = match rows.first()?.target.kind.datagram() {
        Some(Datagram::Ping) => "pings",
        Some(Datagram::Dns) => "queries",
        None => "connections",
    };
    let percent = loss.short_percent().filter(|_| loss.0 > 0)?;
    Some(format!("{percent} packet loss ({} of the last {} {packets})", loss.0, loss.1))
}

/// Returns when the loss of `target`, which has been lossy `since` that time, began for `audience`.
pub(super) fn loss_start(
    board: &Board,
    target: TargetNo,
    since: Wall,
    audience: &Selection,
) -> Wall {
    let live = &board.targets[target];
    let began_at = live.loss.began_at.map_or(since, |at| at.min(since));
    audience.visible_since(&board.catalogue, &live.name, began_at, Wall::LAST)
}

/// Returns what an alert about a `change` of `target` adds about its loss.
pub(super) fn loss_details(
    board: &Board,
    target: TargetNo,
    change: &Change,
    audience: &Selection,
) -> Vec<String> {
    let mut details = Vec::new();
    if change.is.condition == Condition::Lossy {
        if board.targets[target].loss.damper.is_chronic {
            details.push("it keeps coming back, so the all-clear waits for three good days".into());
        }
    } else if matches!(change.is.condition, Condition::Down | Condition::Flapping)
        || change.was.condition == Condition::Down
    {
        let lossy = board.rows.views_of(target).filter(|row| row.current().loss().is_raised());
        let loss = describe_loss(&Vec::from_iter(lossy), audience);
        details.extend(loss.map(|loss| format!("while it responded, it had {loss}")));
    }
    details
}
