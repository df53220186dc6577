//! The `/beat/SECRET` route, at which monitored jobs check in. An agent serves the route on its own
//! `--http` address, and a manager serves it for its built-in agent.
//!
//! The secret is the only credential, so the route is exempt from the status page's access control.
//! The path suffixes are compatible with the Healthchecks service, and the queries with Uptime Kuma,
//! Gatus, Sentry and Cronitor.

use std::sync::Arc;

use super::heartbeat_body::reported_failure;
use super::prober::Prober;
use crate::base::text::is_digits;
use crate::base::text::redact::{Redactor, redact_message};
use crate::config::quoted;
use crate::model::heartbeat::SecretHash;
use crate::net::http::reply::Reply;
use crate::net::http::request::{Method, Request, Upload};
use crate::probe::heartbeat::CheckIn;

/// Lowercase parts of the `User-Agent` with which chat services and crawlers fetch a link that
/// somebody has posted. A general word such as `bot` would also match real jobs.
const PREVIEW_FETCHERS: [&str; 28] = [
    "applebot",
    "bingbot",
    "bingpreview",
    "bluesky cardyb",
    "discordbot",
    "embedly",
    "facebookexternalhit",
    "google-pagerenderer",
    "googlebot",
    "iframely",
    "kakaotalk-scrap",
    "linkedinbot",
    "mastodon/",
    "mattermost-bot",
    "microsoftpreview",
    "redditbot",
    "rocket.chat",
    "skypeuripreview",
    "slack-imgproxy",
    "slackbot",
    "snap url preview",
    "synapse (bot",
    "telegrambot",
    "twitterbot",
    "viber",
    "vkshare",
    "whatsapp/",
    "zulipurlpreview",
];
/// The headers with which browsers mark a request that the user has not asked for yet.
const PURPOSE_HEADERS: [&str; 4] = ["sec-purpose", "purpose", "x-purpose", "x-moz"];
const RESULT_PARAMETERS: &str = "state status success";
/// The words with which those parameters report a success.
const SUCCESS_WORDS: &str = "200 active alive complete completed done end ended fine finish finished good \
    green healthy ok okay online pass passed passing succeed succeeded success successful \
    successfully true up y yes";
/// The words that may accompany them. Any other word could negate the success.
const NEUTRAL_WORDS: &str = "all backup check is job script sync task was";
const START_VALUES: &str =
    "begin in-progress in_progress inprogress run running start started starting";
/// The values that plainly report a failure, so that the reason needs no advice.
const FAILURE_VALUES: [&str; 7] = ["down", "error", "fail", "failed", "failure", "false", "no"];
/// Maximum number of characters of a job's `msg` that become part of the failure's reason.
const MESSAGE_CHARS_MAX: usize = 200;

/// A handle that lets an HTTP server pass check-ins from monitored jobs to an agent.
pub struct HeartbeatRoute(pub(super) Arc<Prober>);

impl HeartbeatRoute {
    /// Passes a job's check-in to the agent, and returns the HTTP response once the heartbeat's
    /// state has been saved.
    pub fn answer(&self, request: &Request) -> Reply {
        if request.method == Method::Delete {
            return Reply::text(405, "only GET, HEAD, POST and PUT are allowed here")
                .with_header("Allow", "GET, HEAD, POST, PUT");
        }
        let (secret, suffix) = request.check_in_path();
        let check_in = parse_check_in(suffix, request);
        // Verify the secret even if the request is no check-in, so that an unknown secret always
        // gets a 404. `CheckIn::Start` changes no state.
        let due = check_in.as_ref().ok().filter(|check_in| is_due(check_in, suffix, request));
        if !self.0.receive_heartbeat(secret, due.map_or(CheckIn::Start, CheckIn::clone)) {
            return HeartbeatRoute::not_found();
        }
        self.0.heartbeats.wait_until_saved(SecretHash::of(secret));
        check_in.err().unwrap_or_else(|| Reply::text(200, "OK"))
    }

    /// Returns the response to a request whose URL contains an unknown secret.
    pub fn not_found() -> Reply {
        Reply::text(404, "no heartbeat has this URL; tcpmon-manager status NAME prints the URL")
    }
}

/// Returns whether `check_in` counts at this stage of its request. A job that streams its output has
/// succeeded only at the end, but a failure in its URL counts at once.
fn is_due(check_in: &CheckIn, suffix: &str, request: &Request) -> bool {
    let needs_body = *check_in == CheckIn::Success || !url_has_result(suffix, request);
    request.upload.is_none_or(|upload| (upload == Upload::Ended) == needs_body)
}

/// Returns whether the path or the query says how the job went, so that the body doesn't matter.
fn url_has_result(suffix: &str, request: &Request) -> bool {
    let mut parameters = request.query.iter().filter(|(_, value)| !value.trim().is_empty());
    !suffix.is_empty()
        || parameters.any(|(name, _)| is_one_of(RESULT_PARAMETERS, &name.to_ascii_lowercase()))
}

/// Returns what a request reports, or the response to send if it is no check-in. `suffix` is the
/// part of its path after the secret.
fn parse_check_in(suffix: &str, request: &Request) -> Result<CheckIn, Reply> {
    if is_preview(request) {
        return Err(Reply::text(200, "ignored: a link preview or prefetch is not a check-in"));
    }
    let check_in = match parse_suffix(suffix) {
        Some(CheckIn::Success) if url_has_result(suffix, request) => parse_query(request),
        Some(CheckIn::Success) => match reported_failure(&request.body) {
            Some(word) => CheckIn::Status(format!("status={}", quoted(word))),
            None => CheckIn::Success,
        },
        Some(check_in) => check_in,
        None => {
            return Err(Reply::text(400, "expected an exit code, fail or start after the secret"));
        }
    };
    Ok(with_message(check_in, request))
}

/// Adds the request's `msg` to a failure, as one line without recognisable secrets.
fn with_message(check_in: CheckIn, request: &Request) -> CheckIn {
    let failure = match &check_in {
        CheckIn::Start | CheckIn::Success => return check_in,
        CheckIn::Failure(Some(code)) => format!("exit code {code}"),
        CheckIn::Failure(None) => "a failure".to_string(),
        CheckIn::Status(status) => status.clone(),
    };
    let mut messages = request.query.iter().filter(|(name, _)| name.eq_ignore_ascii_case("msg"));
    let Some((_, message)) = messages.rfind(|(_, text)| !text.trim().is_empty()) else {
        return check_in;
    };
    let mut redactor = Redactor::default();
    redactor.add(request.check_in_path().0);
    let mut message = redact_message(&redactor.redact(message));
    if let Some((end, _)) = message.char_indices().nth(MESSAGE_CHARS_MAX) {
        message.replace_range(end.., "…");
    }
    CheckIn::Status(format!("{failure}: \"{message}\""))
}

fn is_preview(request: &Request) -> bool {
    let header = |name| request.header(name).unwrap_or_default().to_ascii_lowercase();
    let user_agent = header("user-agent");
    let is_speculative = |purpose: String| purpose.contains("prefetch") || purpose == "preview";
    PREVIEW_FETCHERS.iter().any(|fetcher| user_agent.contains(fetcher))
        || PURPOSE_HEADERS.into_iter().map(header).any(is_speculative)
}

/// Returns what the query reports. If its parameters disagree, a failure counts before a start, and
/// a start before a success.
fn parse_query(request: &Request) -> CheckIn {
    let mut check_in = CheckIn::Success;
    for (name, value) in &request.query {
        let name = name.to_ascii_lowercase();
        let word = value.trim().to_ascii_lowercase();
        if !is_one_of(RESULT_PARAMETERS, &name) || is_success(&name, &word) {
            continue;
        }
        if !is_one_of(START_VALUES, &word) {
            let mut status = format!("{name}={}", quoted(value));
            if !FAILURE_VALUES.contains(&word.as_str()) {
                status += &format!("; if that means success, send {name}=ok instead");
            }
            return CheckIn::Status(status);
        }
        check_in = CheckIn::Start;
    }
    check_in
}

/// Returns whether the lowercase `value` of the parameter `name` reports a success. It may be a
/// phrase such as `backup completed successfully`.
fn is_success(name: &str, value: &str) -> bool {
    let words = value.split([' ', '_', '-']).filter(|word| !is_one_of(NEUTRAL_WORDS, word));
    match (name, value.as_bytes()) {
        (_, b"") | ("status", b"0" | [b'2', b'0'..=b'9', b'0'..=b'9']) | ("success", b"1") => true,
        _ => words.clone().count() > 0 && words.clone().all(|word| is_one_of(SUCCESS_WORDS, word)),
    }
}

fn is_one_of(words: &str, word: &str) -> bool {
    words.split(' ').any(|known| known == word)
}

/// Parses the part of the path that follows the secret and its slash.
fn parse_suffix(suffix: &str) -> Option<CheckIn> {
    match suffix.trim_suffix('/') {
        "" => Some(CheckIn::Success),
        "start" => Some(CheckIn::Start),
        "fail" => Some(CheckIn::Failure(None)),
        number => parse_exit_code(number),
    }
}

/// Parses an exit code, which may be negative on Windows.
fn parse_exit_code(text: &str) -> Option<CheckIn> {
    if !is_digits(text.trim_prefix('-')) {
        return None;
    }
    match text.parse() {
        Ok(0) => Some(CheckIn::Success),
        code => Some(CheckIn::Failure(code.ok())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns what a request reports, or the status of the response if it is no check-in.
    fn report(suffix: &str, query: &str, header: &str) -> Result<CheckIn, u16> {
        let head = format!("GET /beat/secret/{suffix}?{query} HTTP/1.1\r\n{header}\r\n\r\n");
        let request = crate::net::http::request::tests::parse(head.as_bytes()).unwrap();
        parse_check_in(suffix, &request).map_err(|reply| reply.status)
    }

    #[test]
    fn a_query_can_turn_a_success_into_a_failure() {
        let failure = |name, value| CheckIn::Status(format!("{name}=\"{value}\""));
        let unknown = |name, value| {
            let remedy = format!("if that means success, send {name}=ok instead");
            CheckIn::Status(format!("{name}=\"{value}\"; {remedy}"))
        };
        for (suffix, query, expected) in [
            ("", "status=&state=Complete&success=1&result=error", CheckIn::Success),
            ("", "status=0&status=204&state=DONE", CheckIn::Success),
            ("", "status=ok&state=run", CheckIn::Start),
            ("", "status=In_Progress", CheckIn::Start),
            ("", "state=run&status=error", failure("status", "error")),
            ("", "state=fail", failure("state", "fail")),
            ("", "status=Succeeded&state=successful&success=yes", CheckIn::Success),
            ("", "status=finished&status=passed&state=healthy&state=alive", CheckIn::Success),
            ("", "status=200+OK&state=COMPLETED_SUCCESSFULLY", CheckIn::Success),
            ("", "status=finished&success=no", failure("success", "no")),
            ("", "status=Backup+completed+successfully&state=job_ok", CheckIn::Success),
            ("", "status=started&state=running&status=in-progress", CheckIn::Start),
            ("", "status=backup", unknown("status", "backup")),
            ("", "status=backup+not+done", unknown("status", "backup not done")),
            ("", "status=not+ok", unknown("status", "not ok")),
            ("", "status=unhealthy", unknown("status", "unhealthy")),
            ("", "state=done-with-errors", unknown("state", "done-with-errors")),
            ("", "status=-", unknown("status", "-")),
            ("", "status=1", unknown("status", "1")),
            ("", "status=2", unknown("status", "2")),
            ("", "status=2000", unknown("status", "2000")),
            ("", "success=0", unknown("success", "0")),
            ("", "status=up&msg=OK&ping=", CheckIn::Success),
            ("", "success=true&error=status%3Ddown", CheckIn::Success),
            ("", "note=disk+93%&msg=+&status=down", failure("status", "down")),
            ("", "status=up&status=DOWN", failure("status", "DOWN")),
            ("0", "success=False", failure("success", "False")),
            ("3", "status=up", CheckIn::Failure(Some(3))),
            ("3", "status=down", CheckIn::Failure(Some(3))),
            ("start", "status=down", CheckIn::Start),
        ] {
            assert_eq!(report(suffix, query, "Host: a"), Ok(expected), "{suffix}?{query}");
        }
    }

    #[test]
    fn a_failure_keeps_its_message_without_secrets() {
        let long = format!("msg={}", "ä".repeat(201));
        let disk = "DISK CRITICAL - free space: /var 3 MB (1% inode=9%);";
        for (suffix, query, failure, message) in [
            ("", "status=down&msg=volume2 is full", "status=\"down\"", "volume2 is full"),
            ("2", &format!("msg={disk}"), "exit code 2", disk),
            ("fail", "MSG=one%0D%0Atwo+%FF", "a failure", "one two \u{fffd}"),
            ("fail", &long, "a failure", &("ä".repeat(200) + "…")),
            ("1", "msg=no+/beat/secret", "exit code 1", "no /beat/***"),
            ("1", "msg=ftp://me:pw@nas/a+is+gone", "exit code 1", "ftp://…@nas/… is gone"),
            ("1", "msg=bad+password=a+b", "exit code 1", "bad password=…"),
        ] {
            let expected = CheckIn::Status(format!("{failure}: \"{message}\""));
            assert_eq!(report(suffix, query, "Host: a"), Ok(expected));
        }
        assert_eq!(report("start", "msg=hello", "Host: a"), Ok(CheckIn::Start));
    }

    #[test]
    fn previews_and_prefetches_are_ignored_but_jobs_and_people_are_not() {
        for header in [
            "User-Agent: Slackbot-LinkExpanding 1.0 (+https://api.slack.com/robots)",
            "User-Agent: Mozilla/5.0 (Windows NT 6.1; WOW64) SkypeUriPreview Preview/0.5",
            "User-Agent: WhatsApp/2",
            "Sec-Purpose: prefetch;prerender",
            "X-Purpose: preview",
            "X-Moz: prefetch",
        ] {
            for suffix in ["", "fail", "$"] {
                assert_eq!(report(suffix, "", header), Err(200), "{header}");
            }
        }
        for name in [
            "curl/8.5.0",
            "certbot-hook/1",
            "Mozilla/5.0 (Windows NT; Windows NT 10.0; en-US) WindowsPowerShell/5.1",
            "Mozilla/5.0 (X11; Linux x86_64; rv:128.0) Gecko/20100101 Firefox/128.0",
        ] {
            assert_eq!(report("", "", &format!("User-Agent: {name}")), Ok(CheckIn::Success));
        }
    }

    #[test]
    fn the_suffix_says_how_the_job_ended() {
        let failure = |code| Some(CheckIn::Failure(code));
        for (suffix, expected) in [
            ("", Some(CheckIn::Success)),
            ("0", Some(CheckIn::Success)),
            ("00/", Some(CheckIn::Success)),
            ("start", Some(CheckIn::Start)),
            ("fail", failure(None)),
            ("1", failure(Some(1))),
            ("256", failure(Some(256))),
            ("-1073741819", failure(Some(-1_073_741_819))),
            ("99999999999999999999", failure(None)),
            ("$?", None),
            ("-", None),
            ("+0", None),
            ("False", None),
            ("failed", None),
            ("0/1", None),
        ] {
            assert_eq!(parse_suffix(suffix), expected, "{suffix}");
        }
    }

    fn post(suffix: &str, query: &str, body: &str) -> Request {
        let length = body.len();
        let text = format!(
            "POST /beat/a/{suffix}?{query} HTTP/1.1\r\nContent-Length: {length}\r\n\r\n{body}"
        );
        crate::net::http::request::tests::read(&mut text.as_bytes(), [127, 0, 0, 1].into()).unwrap()
    }

    #[test]
    fn the_body_counts_only_if_the_url_says_nothing_and_is_never_quoted() {
        let failure = CheckIn::Status("status=\"down\"".to_string());
        for (suffix, query, expected) in [
            ("", "", failure.clone()),
            ("", "host=nas&status=", failure),
            ("", "State=ok", CheckIn::Success),
            ("0", "", CheckIn::Success),
            ("start", "", CheckIn::Start),
        ] {
            let request = post(suffix, query, "status=DOWN&msg=private");
            assert_eq!(parse_check_in(suffix, &request).ok(), Some(expected), "{suffix}?{query}");
        }
    }

    #[test]
    fn a_stream_counts_at_its_end_unless_its_url_reports_a_failure() {
        for (suffix, body, expected) in [
            ("", "log", [true, false, true]),
            ("0", "log", [true, false, true]),
            ("", "status=down", [true, false, true]),
            ("fail", "log", [true, true, false]),
        ] {
            let mut request = post(suffix, "", body);
            let check_in = parse_check_in(suffix, &request).unwrap();
            let found = [None, Some(Upload::Begun), Some(Upload::Ended)].map(|stage| {
                request.upload = stage;
                is_due(&check_in, suffix, &request)
            });
            assert_eq!(found, expected, "{suffix} {body}");
        }
    }
}
