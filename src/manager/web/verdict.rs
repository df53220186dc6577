//! The banner of the status page, which says whether all is well, what isn't, and since when.

use super::components::{
    Table, UptimeSummary, format_elapsed_coarse, format_uptime, format_window, site_link,
    target_link,
};
use super::page::Page;
use super::query::Query;
use super::{ListedTarget, View, problems};
use crate::base::hint;
use crate::base::html::{Html, ToHtml, element, html};
use crate::base::sort::CompactSort;
use crate::base::text::capitalise;
use crate::base::units::pluralize;
use crate::manager::board::{AgentStatus, State};
use crate::manager::display::line::worst_first;
use crate::manager::display::locations::{self, StateClass};
use crate::manager::silences::Cause;
use crate::model::Name;
use crate::model::config::BUILT_IN;
use crate::model::wording::{SILENCED, Status, predicate};

/// Maximum number of targets that the headline names. Any more are counted.
const NAMED_MAX: usize = 3;
/// Maximum number of sites whose problems the banner describes.
const SITE_PROBLEMS_MAX: usize = 4;
pub const ADD_COMMAND: &str = "add NAME=HOST:PORT";

/// Adds the banner. Its headline is about the targets in the worst state, unless the problem of a
/// site matters more. The numbers of targets in the other states stand beside it.
pub fn add(page: &mut Page, table: &Table<'_>, query: &Query, total: &UptimeSummary) {
    let view = table.view;
    let mut classes = StateClass::ALL.to_vec();
    classes.retain(|class| targets_in(view, *class).next().is_some());

    let site_headline = site_headline(view);
    let headline = if let Some(SiteHeadline { text, colour, site }) = &site_headline {
        let text = match site {
            Some(site) => site_link(site, "", text),
            None => filter_link(query, StateClass::Unreachable, "", text),
        };
        Headline { colour: *colour, text, only_target: None }
    } else if classes.is_empty() {
        let text = html!("No targets yet");
        Headline { colour: StateClass::Unreachable, text, only_target: None }
    } else {
        // Muted targets are the headline only if there are no others.
        let index = classes.iter().position(|class| *class != StateClass::Muted);
        target_headline(view, query, classes.remove(index.unwrap_or_default()))
    };

    let mut counts = Html::default();
    for class in classes {
        let count = targets_in(view, class).count();
        let text = format!("{count} {}", class_label(class, targets_in(view, class)));
        counts += filter_link(query, class, &format!("marker {class}"), text);
    }

    let mut details = Html::default();
    if !query.has_filter() {
        let sites = site_problems(view, site_headline.as_ref());
        let targets = problems::describe(view, problem_targets(view), headline.only_target);
        details = if sites.is_empty() && targets.is_empty() {
            summary(table, total)
        } else if site_headline.is_some() {
            sites + targets
        } else {
            targets + sites
        };
    }
    let beside = ("nav aria-label=\"Show only\"", counts);
    page.add_verdict(headline.colour, headline.text, beside, rejection_notice(view) + details);
}

struct Headline<'v> {
    colour: StateClass,
    text: Html,
    /// The target that the headline names, if there is exactly one.
    only_target: Option<&'v Name>,
}

/// Returns the headline about the targets in the state `worst`.
fn target_headline<'v>(view: &'v View, query: &Query, worst: StateClass) -> Headline<'v> {
    let targets = Vec::from_iter(targets_in(view, worst));
    let label = class_label(worst, targets.iter().copied());
    let (colour, state) = match worst {
        StateClass::Up if targets.iter().any(|target| target.overall.is_partly_down) => {
            (StateClass::Slow, "up, but not from every location")
        }
        StateClass::Slow if targets.iter().all(|target| target.overall.flapping) => {
            (worst, Status::Unstable.as_str())
        }
        StateClass::Slow if targets.iter().any(|target| target.overall.flapping) => {
            (worst, "slow or unstable")
        }
        StateClass::Unreachable => (StateClass::Slow, label),
        _ => (worst, label),
    };

    let count = targets.len();
    let state = predicate(state, count);
    let is_problem = worst < StateClass::Muted;
    if is_problem && count <= NAMED_MAX {
        let names = Vec::from_iter(targets.iter().map(|target| view.display_name(target)));
        let text = html!("{} {}", link_names(view, &names), state);
        return Headline { colour, text, only_target: (count == 1).then(|| names[0]) };
    }
    let text = match view.targets.len() {
        1 => html!("The target {}", state),
        total if count == total => html!("All {} targets {}", total, state),
        _ if worst == StateClass::Up => html!("{} {}", pluralize(count, "target"), state),
        total => filter_link(query, worst, "", format!("{count} of {total} targets {state}")),
    };
    Headline { colour, text, only_target: None }
}

/// Formats links to targets as the subject of a sentence, such as `nas, tv and wiki`.
fn link_names(view: &View, names: &[&Name]) -> Html {
    let mut links = Vec::from_iter(names.iter().map(|name| target_link(view, name, "")));
    let last = links.pop().unwrap_or_default();
    Html::join([Html::join(links, ", "), last], " and ")
}

/// Returns the label to display for `targets`, which are all in the state class `class`.
///
/// The `Unreachable` class also covers targets that have no results. If none of `targets` is
/// actually unreachable, a more specific label is returned, such as "not measured". Likewise,
/// muted targets are described by their cause if they all have the same.
pub fn class_label<'t>(
    class: StateClass,
    targets: impl Iterator<Item = &'t ListedTarget>,
) -> &'static str {
    if class == StateClass::Muted {
        let mut labels = Vec::from_iter(targets.map(|target| match target.overall.muted {
            Some(Cause::Paused) => Status::Paused.as_str(),
            Some(Cause::Maintenance) => "in maintenance",
            _ if target.overall.has_alerts_off => class.word(),
            _ => SILENCED,
        }));
        labels.dedup();
        return if let [only] = labels[..] { only } else { class.word() };
    }
    if class != StateClass::Unreachable {
        return class.as_str();
    }
    let mut status = Status::Waiting;
    for target in targets {
        match target.overall.status() {
            Status::Unreachable => return Status::Unreachable.complement(),
            Status::Waiting => {}
            other => status = other,
        }
    }
    status.complement()
}

pub fn targets_in(view: &View, class: StateClass) -> impl Iterator<Item = &ListedTarget> {
    view.targets.iter().filter(move |target| target.class() == class)
}

/// A problem of one or more sites that is the most important thing on the page.
struct SiteHeadline<'v> {
    text: String,
    colour: StateClass,
    /// The site, if there is only one.
    site: Option<&'v Name>,
}

impl SiteHeadline<'_> {
    /// Returns the headline about the worst problem of one site, if it has any.
    fn of(agent: &AgentStatus) -> Option<SiteHeadline<'_>> {
        let (problem, _) = agent.site_problem()?;
        let colour = if problem.is_outage() { StateClass::Down } else { StateClass::Slow };
        Some(SiteHeadline {
            text: problem.sentence(agent.place()),
            colour,
            site: Some(&agent.name),
        })
    }
}

/// Formats a link that shows only the targets in `class`.
fn filter_link(query: &Query, class: StateClass, css_class: &str, text: impl ToHtml) -> Html {
    let current =
        if query.state == Some(class) { html!(" aria-current=\"true\"") } else { html!("") };
    let filter = html!("href=\"?state={}\" data-state=\"{}\"", class, class);
    html!("<a class=\"{}\" {}{}>{}</a>", css_class, filter, current, text)
}

/// Returns the problem of a site that explains why results are missing, or any that it has while no
/// target has one. An outage of the manager's own site comes before all else, because it hides the rest.
fn site_headline(view: &View) -> Option<SiteHeadline<'_>> {
    let operator = view.operator.as_ref()?;
    if let Some(own) = own_site_if_down(view) {
        return SiteHeadline::of(own);
    }
    let mut down = down_sites(view);
    match view.targets.iter().map(ListedTarget::class).min()? {
        StateClass::Down => None,
        StateClass::Slow => SiteHeadline::of(down.next()?),
        StateClass::Unreachable => {
            let affected: Vec<_> = targets_in(view, StateClass::Unreachable)
                .map(|target| operator.config(target))
                .collect();
            let mut lost: Vec<&AgentStatus> =
                view.agents.iter().filter(|agent| agent.is_lost).collect();
            lost.retain(|agent| affected.iter().any(|target| target.probed_by(&agent.name)));
            let site = if let [only] = lost[..] { Some(&only.name) } else { None };
            let is_outage = lost.iter().any(|agent| agent.outage().is_some());
            let colour = if is_outage { StateClass::Down } else { StateClass::Slow };
            match locations::describe_unavailable_agents(lost.into_iter()) {
                Some(text) => Some(SiteHeadline { text: capitalise(&text), colour, site }),
                None => SiteHeadline::of(down.next()?),
            }
        }
        StateClass::Muted | StateClass::Up => {
            let mut agents = worst_first(&view.agents);
            agents.retain(|agent| !agent.is_muted);
            agents.into_iter().find_map(SiteHeadline::of)
        }
    }
}

fn down_sites(view: &View) -> impl Iterator<Item = &AgentStatus> {
    view.agents.iter().filter(|agent| agent.outage().is_some() && !agent.is_muted)
}

fn own_site_if_down(view: &View) -> Option<&AgentStatus> {
    down_sites(view).find(|agent| agent.name.as_str() == BUILT_IN)
}

/// Formats a line for each site that has a problem, worst first. The site in the `headline` is not
/// named again, nor are those that only an outage of the manager's site hides.
fn site_problems(view: &View, headline: Option<&SiteHeadline<'_>>) -> Html {
    let mut sites: Vec<_> = worst_first(&view.agents)
        .into_iter()
        .filter(|agent| agent.managers_outage.is_none())
        .filter_map(|agent| Some((agent.site_problem()?, agent)))
        .collect();
    let is_headline = |agent: &AgentStatus| headline.is_some_and(|h| h.site == Some(&agent.name));
    sites.compact_sort_by_key(|(_, agent)| !is_headline(agent));

    let mut out = Html::default();
    for &((problem, since), agent) in sites.iter().take(SITE_PROBLEMS_MAX) {
        let elapsed = since.map(|since| format_elapsed_coarse(view.now.since(since)));
        let mut facts = Vec::from_iter(elapsed.map(|elapsed| format!("for {elapsed}")));
        facts.extend(agent.line.describe_symptoms());
        let facts = facts.join(", with ");
        if !is_headline(agent) {
            let class = if problem.is_outage() {
                StateClass::Down
            } else if agent.is_lost {
                StateClass::Unreachable
            } else {
                StateClass::Slow
            };
            let link = site_link(&agent.name, "", problem.sentence(agent.place()));
            out += html!("<p class=\"problem marker {}\">{} {}</p>", class, link, facts);
        } else if !facts.is_empty() {
            // On a phone, this follows the number of targets that are up.
            let state = if problem.is_outage() { "down " } else { "" };
            out += html!("<p class=\"headline-facts\">{}{}</p>", state, facts);
        }
    }
    if sites.len() > SITE_PROBLEMS_MAX {
        out += html!("<p>and {}</p>", pluralize(sites.len() - SITE_PROBLEMS_MAX, "more site"));
    }
    out
}

/// Formats the number of locations that are probing, such as ` from 2 of 3 locations`. Empty if
/// the view has no agents.
fn from_locations(view: &View) -> String {
    if view.agents.is_empty() {
        return String::new();
    }
    let is_working = |agent: &&AgentStatus| agent.is_connected() && agent.uplink_down.is_none();
    let working = view.agents.iter().filter(is_working).count();
    let locations = pluralize(view.agents.len(), "location");
    let share = if working < view.agents.len() { format!("{working} of ") } else { String::new() };
    format!(" from {share}{locations}")
}

/// Formats the line below the headline while nothing has a problem.
fn summary(table: &Table<'_>, total: &UptimeSummary) -> Html {
    let view = table.view;
    let text = if view.targets.is_empty() {
        // The complete command names the manager's files, which only the operator may see.
        let command = match view.operator {
            Some(_) => hint::manager(ADD_COMMAND),
            None => format!("tcpmon-manager {ADD_COMMAND}"),
        };
        html!("Add a target: <code>{}</code>", command)
    } else if table.has_short_history() {
        html!("Watching for {}{}.", format_elapsed_coarse(table.age), from_locations(view))
    } else if total.required_month.known_ms > 0
        && total.required_month.down_ms < total.month.down_ms
    {
        html!(
            "{} uptime of the targets that must be on in {}; {} including those that may be off",
            format_uptime(&total.required_month),
            format_window(30, table.age),
            format_uptime(&total.month)
        )
    } else {
        // The operator also sees the uptime of each site.
        let whose = if view.operator.is_some() { " of the targets" } else { "" };
        html!("{} uptime{} in {}", format_uptime(&total.month), whose, format_window(30, table.age))
    };
    element("p", &text)
}

/// Returns the targets that have problems of their own, which no line about a site explains.
fn problem_targets(view: &View) -> Vec<&ListedTarget> {
    let mut problems: Vec<&ListedTarget> = view.targets.iter().collect();
    problems.retain(|target| target.overall.needs_attention() && !has_lost_agents(view, target));
    if own_site_if_down(view).is_some() {
        // The results of other sites stop some time before their connections time out.
        problems.retain(|target| !matches!(target.overall.state, State::Stale | State::Unknown));
    }
    problems
}

/// Returns whether a target has no results because all of its agents have no contact or no network.
fn has_lost_agents(view: &View, target: &ListedTarget) -> bool {
    let Some(operator) = &view.operator else { return false };
    let mut agents =
        view.agents.iter().filter(|agent| operator.config(target).probed_by(&agent.name));
    matches!(target.overall.state, State::Stale | State::Unknown)
        && !target.overall.is_paused()
        && agents.all(|agent| agent.is_lost)
}

/// Tells the operator that the fleet file is rejected, if it is, with its first problem.
fn rejection_notice(view: &View) -> Html {
    let rejection = view.operator.as_ref().and_then(|operator| operator.core.rejection());
    let Some((_, problems)) = rejection else { return Html::default() };
    html!(
        "<p class=\"marker slow\">The fleet file is rejected, so the previous configuration stays active. <small>{}</small></p>",
        problems.lines().next().unwrap_or_default()
    )
}
