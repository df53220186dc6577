//! Serves `/report`, and the JSON form of the same report for the API.
//!
//! Reports are never public. A client with a group's access token gets the report for that group,
//! without the details that are also hidden on the group's status page.

use std::str::FromStr;

use super::api::{bad_request, requested_patterns, requested_window, selected_part};
use super::page::{hash_source, with_policy};
use super::{Result, View, Web};
use crate::base::html::{Html, element, html};
use crate::base::time_zone::Zone;
use crate::manager::history::report::{self, Format, Report, ReportRequest, SINCE_DEFAULT};
use crate::model::config::Selection;
use crate::model::maintenance::{GROUP, Pattern};
use crate::net::http::access::{self, Grant};
use crate::net::http::reply::{HTML, JSON, Reply, TEXT};
use crate::net::http::request::{Request, percent_encode};

const CSV: &str = "text/csv; charset=utf-8";

/// Handles `/report`. By default, the report covers the previous calendar month.
///
/// Times are shown in the fleet's time zone, unless the report covers a single group that has its
/// own time zone.
pub fn page(web: &Web, view: &View, request: &Request) -> Result {
    let (patterns, selection) = match &view.grant {
        Grant::Public => return access::login(&view.grant),
        Grant::Everything => {
            (requested_patterns(&view.names, request)?, selected_part(&view.names, request)?)
        }
        Grant::Group(group) => {
            let own_pattern = format!("{GROUP}{group}");
            if request.query("target").is_some_and(|target| target != own_pattern) {
                return Err(Reply::text(403, "target: this token covers only its own group"));
            }
            (own_pattern.parse().into_iter().collect(), Selection::of_group(group))
        }
    };
    let format = keyword(request, "format")?.unwrap_or(Format::Html);
    let lists_outages = match (request.query("outages"), format) {
        (None | Some("false"), _) => false,
        (Some("true"), Format::Csv) => true,
        _ => return Err(bad_request("outages", "expected true, together with format=csv")),
    };

    let zone = web.core.fleet().zone_for(&patterns);
    let period = requested_period(view, request, &zone)?;
    let mut report = build(web, request, period, &patterns, &selection)?;
    if view.is_public() {
        report = report.without_private_details();
    }

    Ok(match format {
        Format::Html => html_reply(report.html(navigation(&report, request))),
        Format::Text => Reply::new(TEXT, report.text()),
        Format::Json => Reply::new(JSON, report.json()),
        Format::Csv if lists_outages => download(&report, "outages", report.outages_csv()),
        Format::Csv => download(&report, "report", report.render(format)),
    })
}

/// Handles `/api/v1/report`, which returns the same document as `tcpmon-manager report --json`.
pub fn api(web: &Web, view: &View, request: &Request) -> Result {
    let patterns = requested_patterns(&view.names, request)?;
    let selection = selected_part(&view.names, request)?;
    let zone = view.names.fleet.zone_for(&patterns);
    let period = if request.query("month").is_some() {
        requested_period(view, request, &zone)?
    } else {
        let window = requested_window(view, request, SINCE_DEFAULT, &Zone::default())?;
        ReportRequest::new(window, view.now, zone)
    };
    Ok(Reply::new(JSON, build(web, request, period, &patterns, &selection)?.json()))
}

/// Builds the report for `period`. `selection` holds the targets that `patterns` select.
fn build(
    web: &Web,
    request: &Request,
    period: ReportRequest,
    patterns: &[Pattern],
    selection: &Selection,
) -> Result<Report> {
    let fleet = web.core.fleet();
    let mut report_request = period.for_customer(&fleet, patterns);
    if let Some(rule) = keyword(request, "unobserved")? {
        report_request.unobserved = rule;
    }
    let _guard = web.reading.lock().expect("the history lock is not poisoned");
    Ok(report::build(web.core.data(), &fleet, report_request, selection)?)
}

/// Returns a report request for the period given by `month`, or by `since` and `until`.
fn requested_period(view: &View, request: &Request, zone: &Zone) -> Result<ReportRequest> {
    let has_bounds = request.query("since").is_some() || request.query("until").is_some();
    match request.query("month") {
        Some(_) if has_bounds => {
            Err(bad_request("month", "expected either this, or since and until"))
        }
        None if has_bounds => {
            let window = requested_window(view, request, SINCE_DEFAULT, zone)?;
            Ok(ReportRequest::new(window, view.now, zone.clone()))
        }
        month => ReportRequest::for_month(month.unwrap_or("last"), view.now, zone)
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
        hash_source(report::STYLE)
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
    links += link(request, &period, "format=csv", "Targets as CSV");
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
