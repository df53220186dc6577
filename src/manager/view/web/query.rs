//! The parameters of a page request. They are all in the URL, so that any view can be shared as a
//! link.

use super::ranking::Ranking;
use super::{ListedTarget, View};
use crate::base::html::{Html, ToHtml, html};
use crate::base::keyword::words;
use crate::manager::view::locations::StateClass;
use crate::model::Name;
use crate::model::stats::charts::Series;
use crate::net::http::request::{Request, percent_encode};

words! {
    /// A period that ends now.
    pub enum ChartRange {
        Hour = "1h",
        Day = "24h",
        Week = "7d",
        Month = "30d",
        Year = "1y",
    }
}

/// What a page is about.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Topic {
    Fleet,
    Target(String),
    /// The site of the agent with this name.
    Site(String),
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Query {
    pub topic: Topic,
    /// The time range of the chart, or `None` to choose one automatically.
    pub range: Option<ChartRange>,
    /// The start and the end of the chart's period as the user has typed them. They replace the range.
    pub since: Option<String>,
    pub until: Option<String>,
    /// The only agent in a target's chart.
    pub agent: Option<String>,
    /// Whether the list of outages or incidents is shown whole.
    pub lists_all: bool,
    /// The figure by which targets are listed across groups, worst first.
    pub sort: Option<Ranking>,
    /// Lower-case words to search for in names, addresses, groups and tags.
    pub search: String,
    /// Show only the targets whose state is in this category.
    pub state: Option<StateClass>,
    /// The period that one uptime bar represents.
    pub by: Series,
    /// The page number, starting at 1.
    pub page: usize,
    /// The comma-separated IDs of the rows that an open page still shows because the user is on them.
    pub held_rows: String,
}

impl Query {
    /// Parses a request's parameters. Invalid values fall back to their defaults.
    pub fn from_request(request: &Request) -> Query {
        let topic = if let Some(name) = request.path.strip_prefix("/target/") {
            Topic::Target(name.trim_start_matches('/').to_string())
        } else if let Some(name) = request.path.strip_prefix("/site/") {
            Topic::Site(name.to_string())
        } else {
            Topic::Fleet
        };
        let text = |name| request.query(name).map(str::to_string);
        let by_day = request.query("by") == Some(Series::Days.as_str());
        let page = request.query("page").and_then(|text| text.parse().ok());
        Query {
            topic,
            range: request.query("range").and_then(ChartRange::from_word),
            since: text("since"),
            until: text("until"),
            agent: text("agent"),
            lists_all: request.query("all") == Some("true"),
            sort: request.query("sort").and_then(Ranking::from_word),
            search: request.query("q").unwrap_or_default().trim().to_lowercase(),
            state: request.query("state").and_then(StateClass::from_word),
            by: if by_day { Series::Days } else { Series::Hours },
            page: page.unwrap_or(1).max(1),
            held_rows: request.query("live").unwrap_or_default().to_string(),
        }
    }

    /// Returns the address of the status page for this query.
    pub fn href(&self) -> String {
        let Query { by, page, .. } = self;
        let state = self.state.map_or("", StateClass::as_str);
        let sort = self.sort.map_or_default(|sort| format!("&sort={sort}"));
        format!("?by={by}&page={page}&state={state}&q={}{sort}", percent_encode(&self.search))
    }

    /// Formats a link from this status page to the one for the query that `change` makes of it.
    pub fn link(&self, text: impl ToHtml, change: impl FnOnce(&mut Query)) -> Html {
        let mut other = Query { page: 1, ..self.clone() };
        change(&mut other);
        let is_current = other == *self;
        let current = if is_current { html!(" aria-current=\"true\"") } else { html!("") };
        html!("<a href=\"{}\"{}>{}</a>", other.href(), current, text)
    }

    pub fn has_filter(&self) -> bool {
        self.state.is_some() || !self.search.is_empty()
    }

    /// Returns whether a target passes the state filter and has every word of the search.
    pub fn matches(&self, view: &View, target: &ListedTarget) -> bool {
        let is_silenced_match =
            self.state == Some(StateClass::Muted) && target.overall.is_silenced();
        if self.state.is_some_and(|state| state != target.class()) && !is_silenced_match {
            return false;
        }
        if self.search.is_empty() {
            return true;
        }

        let labels = view.group(target).into_iter().chain(view.tags(target));
        let names = [view.display_name(target)].into_iter().chain(labels).map(Name::to_string);
        let others = [view.section_title(&target.section), view.address(target)];
        let mut texts = Vec::from_iter(names.chain(others.into_iter().flatten()));
        texts.push(view.title_of_listed(target).to_string());
        let text = texts.join("\n").to_lowercase();
        self.search.split_whitespace().all(|word| text.contains(word))
    }
}
