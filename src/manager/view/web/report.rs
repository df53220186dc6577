//! Serves `/report`, and the JSON form of the same report for the API.
//!
//! Reports are never public. A client with a group's access token gets the customer's report
//! for that group.

use std::str::FromStr;

use super::api::requested_window;
use super::page::{hash_source, with_policy};
use super::view::Selected;
use super::{Result, View, bad_request};
use crate::base::html::{Html, element, html};
use crate::base::time_zone::Zone;
use crate::manager::history::report::{Format, Report, ReportRequest, SINCE_DEFAULT};
use crate::manager::view::report::STYLE;

use crate::net::http::reply::{HTML, JSON, Reply, TEXT};
use crate::net::http::request::{Request, percent_encode};

const CSV: &str = "text/csv; charset=utf-8";

/// Handles `/report`. By default, the report covers the previous calendar month.
///
/// Times are shown in the fleet's time zone, unless the report covers a single group that has its
/// own time zone.
pub fn page(view: &View, request: &Request) -> Result {
    let selected = view.select(request.query("target"))?;
    let format = keyword(request, "format")?.unwrap_or(Format::Html);
    let lists_outages = match (request.query("outages"), format) {
        (None | Some("false"), _) => false,
        (Some("true"), Format::Csv) => true,
        _ => return Err(bad_request("outages", "expected true, together with format=csv")),
    };

    let period = requested_period(view, request, &selected)?;
    let report = view.report(with_unobserved_rule(period, request)?, &selected, format)?;

    Ok(match format {
        Format::Html => html_reply(report.html(navigation(&report, request))),
        Format::Text => Reply::new(TEXT, report.text(usize::MAX)),
        Format::Json => Reply::new(JSON, report.json()),
        Format::Csv if lists_outages => download(&report, "outages", report.outages_csv()),
        Format::Csv => download(&report, "report", report.render(format)),
    })
}

/// Handles `/api/v1/report`, which returns the same document as `tcpmon-manager report --json`.
pub fn api(view: &View, request: &Request) -> Result {
    let selected = view.select(request.query("target"))?;
    let period = if request.query("month").is_some() {
        requested_period(view, request, &selected)?
    } else {
        let window = requested_window(view, request, SINCE_DEFAULT, &Zone::default())?;
        ReportRequest::new(window, view.now, selected.zone.clone())
    };
    let report = view.report(with_unobserved_rule(period, request)?, &selected, Format::Json)?;
    Ok(Reply::new(JSON, report.json()))
}

/// Adds the request's rule for unobserved time to `period`.
fn with_unobserved_rule(period: ReportRequest, request: &Request) -> Result<ReportRequest> {
    Ok(ReportRequest { unobserved: keyword(request, "unobserved")?.unwrap_or_default(), ..period })
}

/// Returns a report request for the period given by `month`, or by `since` and `until`.
fn requested_period(view: &View, request: &Request, selected: &Selected) -> Result<ReportRequest> {
    let zone = &selected.zone;
    let has_bounds = request.query("since").is_some() || request.query("until").is_some();
    match request.query("month") {
        Some(_) if has_bounds => {
            Err(bad_request("month", "expected either this, or since and until"))
        }
        None if has_bounds => {
            let window = requested_window(view, request, SINCE_DEFAULT, zone)?;
            Ok(ReportRequest::new(window, view.now, zone.clone()))
        }
        month => view
            .month(month.unwrap_or("last"), selected)
            .map_err(|expected| bad_request("month", &expected)),
    }
}

/// Parses a query parameter whose value is a keyword. Returns `None` if it is absent.
fn keyword<T: FromStr<Err = String>>(request: &Request, name: &str) -> Result<Option<T>> {
    let parsed = request.query(name).map(str::parse).transpose();
    parsed.map_err(|expected: String| bad_request(name, &expected))
}

fn html_reply(html: String) -> Reply {
    let policy = format!(
        "default-src 'none'; style-src {}; img-src data:; base-uri 'none'; frame-ancestors 'none'",
        hash_source(STYLE)
    );
    with_policy(Reply::new(HTML, html), &policy)
}

/// Returns a CSV download. The file name includes the period, followed by `-not-final` if the
/// report is not final yet.
fn download(report: &Report, kind: &str, csv: String) -> Reply {
    let period = match report.request.month {
        Some(month) => month.to_string(),
        None => report.request.zone.local(report.since).date().to_string(),
    };
    let suffix = if report.is_final() { "" } else { "-not-final" };
    let disposition = format!("attachment; filename=\"{kind}-{period}{suffix}.csv\"");
    Reply::new(CSV, csv).with_header("Content-Disposition", disposition)
}

/// Formats the links to the status page, to the adjacent months, and to the CSV files.
fn navigation(report: &Report, request: &Request) -> Html {
    let ReportRequest { zone, now, .. } = &report.request;
    let current = zone.local(*now).date().month();
    let months = match report.request.month {
        Some(month) => [month.previous(), month.next()],
        None => [current.previous(), current],
    };

    let mut links = html!("<a href=\"./\">Status page</a>");
    for month in months.into_iter().filter(|month| *month <= current) {
        links += link(request, &[], &format!("month={month}"), &month.in_words());
    }
    links += html!("<span></span>");
    let period = ["month", "since", "until"];
    if !report.is_for_provider() {
        links += link(request, &period, "format=csv", "Targets as CSV");
    }
    links += link(request, &period, "format=csv&outages=true", "Outages as CSV");
    element("nav", links)
}

/// Formats a link to another report on the same targets. The link's query string is `query`, plus
/// the parameters named in `kept`, which are copied from `request`.
fn link(request: &Request, kept: &[&str], query: &str, text: &str) -> Html {
    let mut query = query.to_string();
    for name in kept.iter().chain(&["target", "unobserved"]) {
        if let Some(value) = request.query(name) {
            query += &format!("&{name}={}", percent_encode(value));
        }
    }
    html!("<a href=\"?{}\">{}</a>", query, text)
}
