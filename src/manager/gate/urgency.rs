//! Decides which messages wake people. Delivery only translates this into each service's priorities.

use crate::model::alert::{Condition, Subject, Urgency};

/// What a problem's urgency depends on, besides its condition.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Stakes {
    /// Whether it does as much damage as an outage: a site has lost a target that it needs or resolves
    /// no name at all, or a trusted certificate has expired while it was watched.
    pub is_like_outage: bool,
}

pub(super) fn of(_subject: &Subject, condition: Condition, stakes: Stakes) -> Urgency {
    match condition.urgency() {
        Urgency::Info => Urgency::Info,
        _ if stakes.is_like_outage => Urgency::Outage,
        urgency => urgency,
    }
}
