//! Asks before another fleet file takes the place of one that the user may still rely on.

use std::collections::HashMap;
use std::io;
use std::path::Path;

use super::{Console, Menu};
use crate::base::text::format_list;
use crate::fleet::Fleet;
use crate::manager::board::MAX_LISTED_NAMES;

impl Menu<'_> {
    /// Returns whether to switch to `next`, the fleet at `path`. A script isn't asked.
    pub(super) fn confirm_switch(
        &self,
        console: &mut Console<'_>,
        path: &Path,
        next: &Fleet,
    ) -> io::Result<bool> {
        let Some(core) = self.core.filter(|_| self.confirms && !self.is_in_use(path)) else {
            return Ok(true);
        };
        let consequences = describe_consequences(&core.fleet(), next);
        if consequences.is_empty() {
            return Ok(true);
        }
        let current = self.fleet_path();
        console.print_line(&format!(
            "While {} is loaded instead of {}:",
            path.display(),
            current.display()
        ))?;
        console.print_lines(consequences)?;
        let is_confirmed = console.confirm("Load it anyway?")?;
        if !is_confirmed {
            console.print_line(&format!("{} stays in use.", current.display()))?;
        }
        Ok(is_confirmed)
    }
}

/// Returns a line for each way in which replacing `current` with `next` could do harm.
fn describe_consequences(current: &Fleet, next: &Fleet) -> Vec<String> {
    let mut receivers: Vec<&str> = current.alerts.iter().map(|rule| rule.name.as_str()).collect();
    receivers.retain(|name| !next.alerts.iter().any(|rule| rule.name.as_str() == *name));

    let namesakes: HashMap<_, _> = next.targets.iter().map(|it| (&it.name, it)).collect();
    let mut heartbeats = Vec::new();
    for target in &current.targets {
        let namesake = namesakes.get(&target.name);
        if target.kind.is_heartbeat() && !namesake.is_some_and(|it| it.kind.is_heartbeat()) {
            heartbeats.push(target.name.as_str());
        }
    }

    let mut lines = Vec::new();
    for (consequence, names) in [
        ("these receivers get no alerts", receivers),
        ("these heartbeats stop, but keep their URLs for later", heartbeats),
    ] {
        if !names.is_empty() {
            lines.push(format!("  {consequence}: {}", format_list(&names, MAX_LISTED_NAMES)));
        }
    }
    lines
}
