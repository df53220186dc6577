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
use crate::base::text::{capitalise, list_if_any};
use crate::base::units::pluralize;
use crate::manager::board::AgentStatus;
use crate::manager::view::line::{describe_recovery, problem_sentence, worst_first};
use crate::manager::view::locations::{self, StateClass};
use crate::manager::view::tally::Tally;
use crate::model::Name;
use crate::model::wording::{Concern, NOT_MEASURED, SILENCED, SiteProblem, Status, predicate};

/// Maximum number of targets that the headline names. Any more are counted.
const NAMED_MAX: usize = 3;
/// Maximum number of sites whose problems the banner describes.
const SITE_PROBLEMS_MAX: usize = 4;
/// Maximum number of targets without an agent that the banner names.
const UNPROBED_MAX: usize = 10;
pub const ADD_COMMAND: &str = "add NAME=HOST:PORT";

/// Adds the banner. Its headline is about the targets in the worst state, unless the problem of a
/// site matters more. The numbers of targets in the other states stand beside it.
pub fn add(page: &mut Page, table: &Table<'_>, query: &Query, total: &UptimeSummary) {
    let view = table.view;
    let site_headline = site_headline(view);
    let unprobed = view.unprobed_titles();
    let headline = if let Some(SiteHeadline { text, colour, site }) = &site_headline {
        let text = match site {
            Some(site) => site_link(view, site, "", text),
            None => filter_link(query, StateClass::Unreachable, "", text),
        };
        Headline::new(*colour, text)
    } else if !unprobed.is_empty() && !view.targets.iter().any(|it| it.overall.has_problem()) {
        let state = predicate(NOT_MEASURED, unprobed.len());
        Headline::new(StateClass::Slow, html!("{} {}", pluralize(unprobed.len(), "target"), state))
    } else if let Some(status) = leading_status(view) {
        target_headline(view, query, status)
    } else {
        let text = html!("No targets yet");
        Headline::new(StateClass::Unreachable, text)
    };

    let tally = Tally::of(view.targets.iter().map(|target| target.overall));
    let mut counts = headline.filter;
    for (status, count) in tally.counts().filter(|(status, _)| Some(*status) != headline.status) {
        let class = StateClass::of(status);
        let text = format!("{count} {}", status.complement());
        counts += filter_link(query, class, &format!("marker {class}"), text);
    }
    if tally.silenced > 0 {
        counts += filter_link(
            query,
            StateClass::Muted,
            "muted",
            format!("{} {SILENCED}", tally.silenced),
        );
    }

    let mut details = Html::default();
    if !query.has_filter() {
        let sites = site_problems(view, site_headline.as_ref());
        let mut targets = problems::describe(view, problem_targets(view), headline.only_target);
        if let Some(names) = list_if_any(unprobed, UNPROBED_MAX) {
            let class = StateClass::Unreachable;
            targets +=
                html!("<p class=\"problem marker {}\">No agent probes {} yet</p>", class, names);
        }
        details = if sites.is_empty() && targets.is_empty() {
            summary(table, total)
        } else if site_headline.is_some() {
            sites + targets
        } else {
            targets + sites
        };
        details += problems::describe_certificates(view);
    }
    let beside = ("nav aria-label=\"Show only\"", counts);
    page.add_verdict(headline.colour, headline.text, beside, rejection_notice(view) + details);
}

struct Headline<'v> {
    colour: StateClass,
    text: Html,
    /// The state whose targets the headline names or counts.
    status: Option<Status>,
    /// The target that the headline names, if there is exactly one.
    only_target: Option<&'v Name>,
    /// The link that lists those targets, unless the text is one.
    filter: Html,
}

impl Headline<'_> {
    fn new(colour: StateClass, text: Html) -> Self {
        Headline { colour, text, status: None, only_target: None, filter: Html::default() }
    }
}

/// Returns the state of the worst problem. Targets that aren't expected to be up lead only if there are
/// no others.
fn leading_status(view: &View) -> Option<Status> {
    let leader = view.targets.iter().min_by_key(|target| {
        let status = target.overall.counted_as();
        (target.rank(), status != Status::Up, status)
    });
    leader.map(|target| target.overall.counted_as())
}

/// Returns the headline about the targets that have this `status`.
fn target_headline<'v>(view: &'v View, query: &Query, status: Status) -> Headline<'v> {
    let mut targets =
        Vec::from_iter(view.targets.iter().filter(|it| it.overall.counted_as() == status));
    targets.compact_sort_by_key(|target| target.rank());
    let class = StateClass::of(status);
    let (colour, state) = match class {
        StateClass::Up if targets[0].overall.has_problem() => {
            (StateClass::Slow, "up, but not from every location")
        }
        StateClass::Unreachable => (StateClass::Slow, status.complement()),
        _ => (class, status.complement()),
    };

    let count = targets.len();
    let state = predicate(state, count);
    let is_problem = class < StateClass::Muted;
    if is_problem && count <= NAMED_MAX {
        let names = Vec::from_iter(targets.iter().map(|target| view.display_name(target)));
        let text = html!("{} {}", link_names(view, &names), state);
        let only_target = (count == 1).then(|| names[0]);
        let label = if count == 1 { "Show only this one" } else { "Show only these" };
        let filter = filter_link(query, class, &format!("marker {class}"), label);
        return Headline { colour, text, filter, status: Some(status), only_target };
    }
    let text = match view.targets.len() {
        1 => html!("The target {}", state),
        total if count == total && is_problem => {
            filter_link(query, class, "", format!("All {total} targets {state}"))
        }
        total if count == total => html!("All {} targets {}", total, state),
        _ if class == StateClass::Up => html!("{} {}", pluralize(count, "target"), state),
        total => filter_link(query, class, "", format!("{count} of {total} targets {state}")),
    };
    Headline { status: Some(status), ..Headline::new(colour, text) }
}

/// Formats links to targets as the subject of a sentence, such as `nas, tv and wiki`.
fn link_names(view: &View, names: &[&Name]) -> Html {
    let mut links = Vec::from_iter(names.iter().map(|name| target_link(view, name, "")));
    let last = links.pop().unwrap_or_default();
    Html::join([Html::join(links, ", "), last], " and ")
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
            text: problem_sentence(agent, problem),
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

/// Returns the problem of a site that leads the page. Silenced problems are considered only if there
/// are no others.
fn site_headline(view: &View) -> Option<SiteHeadline<'_>> {
    let with_alerts = site_headline_among(view, Concern::Problem);
    if with_alerts.is_some() || view.targets.iter().any(|it| it.overall.needs_attention()) {
        return with_alerts;
    }
    site_headline_among(view, Concern::QuietProblem)
}

/// Considers the problems of one `concern`. Returns that of a site if it explains why results are missing,
/// or while no target has one. An outage of the manager's own site comes first, because it hides the rest.
fn site_headline_among(view: &View, concern: Concern) -> Option<SiteHeadline<'_>> {
    if view.targets.is_empty() && !is_own_site_down(view) {
        return None;
    }
    let mut sites = worst_first(view.lines());
    sites.retain(|agent| {
        agent.is_muted == (concern == Concern::QuietProblem)
            && !agent.is_in_maintenance
            && agent.managers_outage.is_none()
    });
    let mut down = sites.iter().copied().filter(|agent| agent.outage().is_some());
    if let Some(own) = down.clone().find(|agent| agent.name.names_built_in()) {
        return SiteHeadline::of(own);
    }
    let targets = view.targets.iter().filter(|target| target.overall.concern() == concern);
    match targets.clone().map(ListedTarget::class).min().unwrap_or(StateClass::Up) {
        StateClass::Down => None,
        StateClass::Slow => SiteHeadline::of(down.next()?),
        StateClass::Unreachable => {
            let affected = targets.filter(|target| target.class() == StateClass::Unreachable);
            let affected: Vec<_> = affected.collect();
            let mut lost: Vec<&AgentStatus> =
                view.lines().iter().filter(|agent| agent.is_lost).collect();
            lost.retain(|agent| affected.iter().any(|target| view.is_probed_by(target, agent)));
            if lost.iter().any(|agent| agent.name.names_built_in()) {
                lost.retain(|agent| agent.managers_outage.is_none());
            }
            let site = if let [only] = lost[..] { Some(&only.name) } else { None };
            let is_outage = lost.iter().any(|agent| agent.outage().is_some());
            let colour = if is_outage { StateClass::Down } else { StateClass::Slow };
            match locations::describe_unavailable_agents(lost.into_iter()) {
                Some(text) => Some(SiteHeadline { text: capitalise(&text), colour, site }),
                None => SiteHeadline::of(down.next()?),
            }
        }
        StateClass::Muted | StateClass::Up => sites.into_iter().find_map(SiteHeadline::of),
    }
}

fn is_own_site_down(view: &View) -> bool {
    view.agents.iter().any(|agent| agent.name.names_built_in() && agent.outage().is_some())
}

/// Formats a line for each site that has a problem, worst first. The site in the `headline` is not
/// named again, nor are those that only an outage of the manager's site hides.
fn site_problems(view: &View, headline: Option<&SiteHeadline<'_>>) -> Html {
    let mut sites: Vec<_> = worst_first(view.lines())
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
        let recovery = describe_recovery(agent, view.now, format_elapsed_coarse);
        let mut facts = vec![Html::text(recovery.unwrap_or_else(|| facts.join(", now with ")))];
        if let (SiteProblem::Unstable(_), Some(instability)) = (problem, agent.instability) {
            let time = view.format_time(instability.last_failed_at);
            facts.push(html!("last failed at {}", time));
        }
        facts.extend(agent.describe_muting().map(Html::text));
        let facts = Html::join(facts, " · ");
        if !is_headline(agent) {
            let class = if problem.is_outage() {
                StateClass::Down
            } else if agent.is_lost {
                StateClass::Unreachable
            } else {
                StateClass::Slow
            };
            let link = site_link(view, &agent.name, "", problem_sentence(agent, problem));
            let line = Html::join([link, facts], if since.is_some() { " " } else { " · " });
            out += html!("<p class=\"problem marker {}\">{}</p>", class, line);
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
    } else {
        let whose = if total.omits_time_off {
            " of the targets that must be on"
        } else if view.lines().is_empty() {
            ""
        } else {
            // The page also has the uptime of each line.
            " of the targets"
        };
        html!("{} uptime{} in {}", format_uptime(&total.month), whose, format_window(30, table.age))
    };
    element("p", &text)
}

/// Returns the targets that have problems of their own, which no line about a site explains.
fn problem_targets(view: &View) -> Vec<&ListedTarget> {
    let mut problems: Vec<&ListedTarget> = view.targets.iter().collect();
    problems.retain(|target| target.overall.has_problem() && !has_lost_agents(view, target));
    if is_own_site_down(view) {
        // The results of other sites stop some time before their connections time out.
        problems.retain(|target| !target.overall.state.is_unmeasured());
    }
    problems
}

/// Returns whether a target has no results because all of its visible agents have no contact or no network.
fn has_lost_agents(view: &View, target: &ListedTarget) -> bool {
    let mut agents =
        view.lines().iter().filter(|agent| view.is_probed_by(target, agent)).peekable();
    target.overall.state.is_unmeasured()
        && !target.overall.is_paused()
        && agents.peek().is_some()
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
