//! What a report is about, and for whom it is built. The command and the web server both start here.

use std::path::Path;
use std::slice::from_ref;
use std::sync::Arc;

use super::customer::customer_selection;
use super::{Format, Report, ReportRequest, build, provider};
use crate::base::error::{Error, Result};
use crate::config::unknown_name_message;
use crate::fleet::{Fleet, Selection};
use crate::manager::silences::{resolve_patterns, select_past};
use crate::model::Name;
use crate::model::line::LineQuality;
use crate::model::maintenance::{AGENT, Pattern};

/// The targets or the site that a report covers.
pub struct Subject {
    /// The patterns that determine the time zone and the heading. Those of a site name its group.
    pub patterns: Vec<Pattern>,
    selection: Selection,
    kind: Kind,
}

enum Kind {
    Targets,
    /// A group that asks for its own report.
    OwnGroup,
    Site(Name),
}

impl Subject {
    /// Parses the operator's arguments: patterns, or a single `agent:NAME`. A site's bare name is
    /// enough, unless a target has or had that name.
    ///
    /// # Errors
    ///
    /// Fails if an argument matches nothing, now or in the past.
    pub fn parse(texts: &[String], fleet: &Fleet) -> Result<Subject> {
        let is_known =
            |name: &Name| fleet.lists_agent(name) || fleet.catalogue.remembers_agent(name);
        let name = texts.iter().find_map(|text| {
            let known = text.parse().is_ok_and(|name| is_known(&name)).then_some(text.as_str());
            let site = known.or_else(|| fleet.find_site(text).map(Name::as_str));
            text.strip_prefix(AGENT)
                .or(site.filter(|_| select_past(from_ref(text), fleet).is_err()))
        });
        let Some(name) = name else {
            let selection = select_past(texts, fleet)?;
            let patterns = resolve_patterns(texts, fleet)?;
            return Ok(Subject { patterns, selection, kind: Kind::Targets });
        };
        if texts.len() > 1 {
            return Err(Error::new(format!(
                "{AGENT}NAME reports on one site alone, so it can't be combined with other names"
            )));
        }
        let Some(agent) = name.parse().ok().filter(is_known) else {
            let known = fleet.agents.iter().map(|agent| agent.name.as_str());
            return Err(Error::new(unknown_name_message("agent", name, known)));
        };
        let patterns = fleet.groups_of(&agent).iter().map(Pattern::of_group).collect();
        Ok(Subject { patterns, selection: Selection::default(), kind: Kind::Site(agent) })
    }

    /// Returns the subject for the holders of a group's token.
    pub fn of_group(group: &Name) -> Subject {
        let patterns = vec![Pattern::of_group(group)];
        Subject { patterns, selection: Selection::of_group(group), kind: Kind::OwnGroup }
    }

    /// Returns the selected targets, or `None` if the subject is a site.
    pub fn targets(&self) -> Option<&Selection> {
        (!matches!(self.kind, Kind::Site(_))).then_some(&self.selection)
    }

    /// Builds the report. The operator gets a customer's HTML report as the customer does, so that
    /// it can be passed on.
    ///
    /// `unfinished_minutes` returns the measurements of lines that the agents have not recorded yet.
    pub fn report(
        &self,
        data: &Path,
        fleet: &Arc<Fleet>,
        request: ReportRequest,
        format: Format,
        unfinished_minutes: impl FnOnce(&Report) -> Vec<(Name, LineQuality)>,
    ) -> Result<Report> {
        let customer = match self.kind {
            Kind::OwnGroup => Some(self.selection.clone()),
            Kind::Targets if format == Format::Html => customer_selection(fleet, &self.patterns),
            Kind::Targets | Kind::Site(_) => None,
        };
        let selection = customer.as_ref().unwrap_or(&self.selection);
        let mut report = match &self.kind {
            Kind::Site(agent) => provider::build(data, fleet, request, agent)?,
            _ => build(data, fleet, request.for_customer(fleet, &self.patterns), selection)?,
        };
        report.add_unfinished_minutes(&unfinished_minutes(&report), selection);
        if customer.is_some() {
            report = report.for_customer(fleet, selection);
        }
        if format == Format::Html {
            report.add_chart(data, fleet, selection)?;
        }
        Ok(report)
    }
}
