//! The parameters of a page request. They are all in the URL, so that any view can be shared as a
//! link.

use super::time_range::ChartRange;
use super::{ListedTarget, View};
use crate::base::html::{Html, ToHtml, html};
use crate::manager::view::locations::StateClass;
use crate::model::stats::charts::Series;
use crate::net::http::request::{Request, percent_encode};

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
    /// Lower-case text to search for in names, addresses, groups and tags.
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
        let range = request.query("range");
        let by_day = request.query("by") == Some(Series::Days.as_str());
        let page = request.query("page").and_then(|text| text.parse().ok());
        Query {
            topic,
            range: ChartRange::all().find(|known| Some(known.as_str()) == range),
            search: request.query("q").unwrap_or_default().trim().to_lowercase(),
            state: request.query("state").and_then(StateClass::from_word),
            by: if by_day { Series::Days } else { Series::Hours },
            page: page.unwrap_or(1).max(1),
            held_rows: request.query("live").unwrap_or_default().to_string(),
        }
    }

    /// Returns an HTML link to page number `page` that keeps the current filters. `by` selects the
    /// period that each uptime bar covers, and `text` is the link text.
    pub fn link(&self, page: usize, by: Series, text: impl ToHtml) -> Html {
        let is_current = page == self.page && by == self.by;
        let current = if is_current { html!(" aria-current=\"true\"") } else { html!("") };
        let search = percent_encode(&self.search);
        let state = self.state.map_or("", StateClass::as_str);
        let query = format!("by={by}&page={page}&state={state}&q={search}");
        html!("<a href=\"?{}\"{}>{}</a>", query, current, text)
    }

    pub fn has_filter(&self) -> bool {
        self.state.is_some() || !self.search.is_empty()
    }

    /// Returns whether a target passes the state filter and the text search.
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
        let mut names = [view.display_name(target)].into_iter().chain(labels);
        names.any(|name| self.matches_text(name.as_str()))
            || self.matches_text(view.title_of(view.display_name(target)))
            || view.section_title(&target.section).is_some_and(|title| self.matches_text(&title))
            || view.address(target).is_some_and(|address| self.matches_text(&address))
    }

    fn matches_text(&self, text: &str) -> bool {
        text.to_lowercase().contains(&self.search)
    }
}
