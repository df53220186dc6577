//! Warns where a check with a secret reaches, or is kept from, the agents in groups.

use std::collections::BTreeMap;

use super::describe::{HOW_TO_CHOOSE, NAMED_MAX};
use super::{Placements, Roster, Rule};
use crate::base::secret::Secrecy;
use crate::base::text::format_list;
use crate::fleet::{Fleet, FleetTarget};

impl Fleet {
    /// Returns the warnings of [`Fleet::exposure_warnings`] for all targets, after one about the
    /// checks that a secret keeps from agents.
    pub(crate) fn secret_warnings(&self) -> Vec<String> {
        let roster = Roster::of(self);
        let withheld = self.targets.iter().filter(|target| {
            target.probers().is_none()
                && roster.rules(target, None).any(|(_, rule)| rule == Rule::Secret)
        });
        let names: Vec<&str> = withheld.map(|target| target.name.as_str()).collect();
        let mut warnings = Vec::new();
        if !names.is_empty() {
            warnings.push(format!(
                "{}: a header, body or query parameter may be secret, so the check isn't given to \
                 agents in groups that don't have it yet; {HOW_TO_CHOOSE}",
                format_list(&names, NAMED_MAX)
            ));
        }
        warnings.extend(self.exposure_warnings(&self.targets, None));
        warnings
    }

    /// Returns warnings about the `targets` that give a secret or a possible secret to agents in
    /// groups without naming them. Without `placements`, every address is treated as public.
    pub(crate) fn exposure_warnings<'t>(
        &self,
        targets: impl IntoIterator<Item = &'t FleetTarget>,
        placements: Option<&Placements>,
    ) -> Vec<String> {
        let roster = Roster::of(self);
        let mut names: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        for target in targets.into_iter().filter(|target| target.probers().is_none()) {
            let what = match target.exchange.secrecy() {
                Secrecy::None => continue,
                Secrecy::Possible => "get the query or \"send\" step, which may contain a secret",
                Secrecy::Secret | Secrecy::Credential => "have the check's secret",
            };
            let rules = roster.rules(target, placements.and_then(|known| known.of(target)));
            let exposed = rules.filter(|(candidate, rule)| candidate.is_grouped && rule.assigns());
            let agents: Vec<&str> = exposed.map(|(it, _)| it.agent.name.as_str()).collect();
            if !agents.is_empty() {
                let problem =
                    format!("agents in groups ({}) {what}", format_list(&agents, NAMED_MAX));
                names.entry(problem).or_default().push(target.name.as_str());
            }
        }
        let lines = names.iter().map(|(problem, names)| {
            format!("{}: {problem}; {HOW_TO_CHOOSE}", format_list(names, NAMED_MAX))
        });
        lines.collect()
    }
}
