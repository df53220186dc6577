//! The choice of a chart's time range on the pages of targets and sites.

use std::time::Duration;

use super::page::Page;
use super::status_page::HOUR;
use super::time_range::ChartRange;
use crate::base::html::{Html, html};
use crate::model::stats::charts::Series;

/// Chooses a chart's default time range. This is normally the last day, but if the history is short
/// or a problem began recently, it is the last hour, which shows more detail.
pub fn default_range(age: Duration, has_recent_problem: bool) -> ChartRange {
    let is_new = age < 4 * HOUR || has_recent_problem;
    ChartRange::Recent(if is_new { Series::LastHour } else { Series::LastDay })
}

/// Adds a `chart` of the time `range` to the page, under a title and the links to the other ranges.
pub fn add_chart(page: &mut Page, title: &str, chart: Html, range: ChartRange, age: Duration) {
    let links = range_links(range, age);
    let caption = html!("<h2>{}</h2><nav aria-label=\"Range\">{}</nav>", title, links);
    page.add_live_element("chart", "card", "figure", &[("figcaption", caption), ("div", chart)]);
}

/// Formats the links that switch a chart's time range, from the shortest range up to the first one
/// that covers the whole history, which is `age` long. Returns nothing if there would be only one.
fn range_links(selected: ChartRange, age: Duration) -> Html {
    let mut links = Vec::new();
    for range in ChartRange::all() {
        let current = if range == selected { html!(" aria-current=\"page\"") } else { html!("") };
        links.push(html!(
            "<a href=\"?range={}\"{}>{}</a>",
            range.as_str(),
            current,
            range.as_str()
        ));

        let (bucket_ms, bucket_count) = range.size();
        if Duration::from_millis(bucket_ms * bucket_count as u64) >= age {
            break;
        }
    }
    if links.len() > 1 { links.into_iter().collect() } else { Html::default() }
}
