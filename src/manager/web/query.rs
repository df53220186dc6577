//! The parameters of a page request. They are all in the URL, so that any view can be shared as a
//! link.

use super::{Listed, View};
use crate::manager::display::locations::{Class, class};
use crate::model::config::FleetTarget;
use crate::model::stats::charts::Series;
use crate::net::http::request::{Request, encoded};

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Query {
    /// The target to show, or `None` for the status page.
    pub target: Option<String>,
    /// The time range of the target's chart, or `None` to choose one automatically.
    pub range: Option<Series>,
    /// Lower-case text to search for in names, addresses, groups and tags.
    pub search: String,
    pub state: Option<Class>,
    pub by: Series,
    /// The page number, starting at 1.
    pub page: usize,
}

impl Query {
    /// Parses a request's parameters. Invalid values fall back to their defaults.
    pub fn read(request: &Request) -> Query {
        let given = |name| request.query(name).unwrap_or_default();
        let target = request.path.strip_prefix("/target");
        Query {
            target: target.map(|name| name.trim_start_matches('/').to_string()),
            range: Series::CHARTS.into_iter().find(|range| range.as_str() == given("range")),
            search: given("q").to_lowercase(),
            state: Class::from_word(given("state")),
            by: if given("by") == Series::Days.as_str() { Series::Days } else { Series::Hours },
            page: given("page").parse().unwrap_or(1).max(1),
        }
    }

    /// Returns a link with the same filters, but the given page and bar resolution.
    pub fn link(&self, page: usize, by: Series, text: &str) -> String {
        let is_this = (page, by) == (self.page, self.by);
        let current = if is_this { " aria-current=\"true\"" } else { "" };
        let (search, state) = (encoded(&self.search), self.state.map_or("", Class::as_str));
        format!(
            "<a href=\"?by={by}&amp;page={page}&amp;state={state}&amp;q={search}\"{current}>{text}</a>"
        )
    }

    pub fn filters(&self) -> bool {
        self.state.is_some() || !self.search.is_empty()
    }

    pub fn matches(&self, view: &View, listed: &Listed) -> bool {
        let found = |text: &str| text.to_lowercase().contains(&self.search);
        let is_found = |target: &FleetTarget| {
            let mut names =
                [view.name(listed)].into_iter().chain(&target.group).chain(&target.tags);
            names.any(|name| found(name.as_str()))
                || (!view.is_public() && found(&target.address.to_string()))
        };
        self.state.is_none_or(|state| state == class(&listed.1))
            && (self.search.is_empty() || is_found(view.of(listed)))
    }
}
