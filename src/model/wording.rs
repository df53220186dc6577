//! The words for states and reasons, shared by the terminal, the pages, messages and reports.
//!
//! Whoever has the evidence picks a value of one of these types, and a display only chooses which
//! of its forms fits. A display never infers a meaning from the absence of other explanations.

use std::fmt;

use super::heartbeat::JobRun;
use super::line::LossPlace;
use super::{CheckKind, Failure, FailureDetail, FailureKind};
use crate::base::keyword::words;
use crate::base::text::{capitalise, format_list};
use crate::base::units::format_spaced_length;

/// Maximum number of locations that a [`Diagnosis`] lists by name.
const LOCATIONS_LISTED_MAX: usize = 2;

/// The state of anything that has no results.
pub const NOT_MEASURED: &str = "not measured";
/// The state of a site whose agent is not connected.
pub const NO_CONTACT: &str = "no contact";
pub const INTERNET_DOWN: &str = "internet down";
pub const LAN_DOWN: &str = "LAN down";
/// Stands for either of the two where the evidence doesn't say which.
pub const INTERNET_OR_LAN_DOWN: &str = "internet or LAN down";
/// The cause of an outage in which the agent's host was off.
pub const POWER_CUT_OR_REBOOT: &str = "power cut or reboot";
pub const POOR: &str = "poor";
/// What good news adds while short outages continue.
pub const STILL_UNSTABLE: &str = "still unstable";
pub const BROKEN_SERVER: &str = "one of its servers has been failing";
pub const NAMES_RESOLVE_AGAIN: &str = "name resolution works again";
pub const SILENCED: &str = "silenced";
/// Describes the targets that are silenced, off, paused or in maintenance.
pub const WITHOUT_ALERTS: &str = "without alerts";
/// The heading of the targets that are neither in a group nor devices of a site.
pub const OTHER_TARGETS: &str = "Other targets";
/// What people read for the site of the built-in agent, unless its group names it.
pub const MANAGERS_SITE: &str = "the manager's site";

/// Returns a site's title for the start of a sentence or a label. A name keeps its case.
pub fn leading_site(title: &str) -> &str {
    if title == MANAGERS_SITE { "The manager's site" } else { title }
}

words! {
    /// A target's state as people are told it, with the words for tables in the terminal.
    pub enum Status {
        Down = "down",
        /// The latest check has failed, but too few have to give the target a state.
        Failing = "failing",
        /// The target fails while one of its dependencies, or its site's internet or LAN, is down.
        Unreachable = "unreachable",
        Slow = "slow",
        /// The target responds, but loses too many packets.
        Lossy = "lossy",
        /// The target responds now, but keeps going down.
        Unstable = "unstable",
        /// There is no result that is recent and conclusive.
        NotMeasured = "not measured",
        /// A heartbeat has not had its first check-in.
        Waiting = "waiting",
        /// The target is down, which its `alerts=false` allows.
        Off = "off",
        Maintenance = "in maintenance",
        Paused = "paused",
        Up = "up",
    }
}

impl Status {
    /// Returns the label that stands alone on a page.
    pub fn label(self) -> String {
        capitalise(self.as_str())
    }

    /// Returns the words that follow a number of targets, or the verb of [`predicate`].
    pub fn complement(self) -> &'static str {
        match self {
            Status::Waiting => "waiting for a first heartbeat",
            _ => self.as_str(),
        }
    }
}

/// How much a target's state matters to the user, from most to least.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Concern {
    Problem,
    /// A problem about which no alert is sent.
    QuietProblem,
    /// The target is up, or isn't expected to be.
    Nothing,
}

/// Returns what follows the subject in a sentence about `count` targets, such as `are down`.
pub fn predicate(complement: &str, count: usize) -> String {
    let verb = if count == 1 { "is" } else { "are" };
    format!("{verb} {complement}")
}

/// Formats the length of an outage by the clock. That consists of its downtime, and any time in which a
/// dependency was down too or there were no results.
pub fn describe_outage_length(down_ms: u64, unreachable_ms: u64, unmeasured_ms: u64) -> String {
    let mut text = format_spaced_length(down_ms + unreachable_ms + unmeasured_ms);
    text.extend(describe_outage_gaps(unreachable_ms, unmeasured_ms).map(|it| format!(" ({it})")));
    text
}

/// Describes the parts of an outage that are no downtime, as in `not measured for 40 s of that`.
pub fn describe_outage_gaps(unreachable_ms: u64, unmeasured_ms: u64) -> Option<String> {
    let mut gaps = Vec::new();
    for (state, ms) in [(Status::Unreachable, unreachable_ms), (Status::NotMeasured, unmeasured_ms)]
    {
        gaps.extend((ms > 0).then(|| format!("{state} for {}", format_spaced_length(ms))));
    }
    (!gaps.is_empty()).then(|| gaps.join(" and ") + " of that")
}

/// Why a check failed. It holds no text from a server, so its words are safe for any audience.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    Refused,
    NoResponse,
    NoRoute,
    Closed,
    Dns,
    HttpStatus(u16),
    BadCertificate,
    WrongResponse,
    /// The agent could not attempt the probe.
    NotProbed,
    Unsupported,
    /// A job did not check in on time.
    Overdue,
    JobFailed,
    /// A job's check-in could not have been received.
    NotListening,
}

impl Reason {
    /// Classifies a failure of a check of this `kind`. `text` is the failure's message.
    pub fn new(kind: &CheckKind, why: FailureKind, text: &str) -> Reason {
        if kind.is_heartbeat() { Reason::of_heartbeat(why) } else { Reason::of_probe(why, text) }
    }

    pub fn of_probe(why: FailureKind, text: &str) -> Reason {
        match why {
            FailureKind::Refused => Reason::Refused,
            FailureKind::Timeout => Reason::NoResponse,
            FailureKind::Unreachable => Reason::NoRoute,
            FailureKind::Reset | FailureKind::Closed => Reason::Closed,
            FailureKind::Dns => Reason::Dns,
            FailureKind::Mismatch => match FailureDetail::decode(why, text) {
                Some(FailureDetail::HttpStatus(status)) => Reason::HttpStatus(status),
                Some(FailureDetail::Certificate) => Reason::BadCertificate,
                _ => Reason::WrongResponse,
            },
            FailureKind::Local => Reason::NotProbed,
            FailureKind::Unsupported => Reason::Unsupported,
        }
    }

    pub fn of_heartbeat(why: FailureKind) -> Reason {
        match why {
            FailureKind::Timeout => Reason::Overdue,
            FailureKind::Mismatch => Reason::JobFailed,
            _ => Reason::NotListening,
        }
    }

    /// Returns the name of the kind of reason, which is the same for every HTTP status.
    pub fn category(self) -> &'static str {
        match self {
            Reason::Refused => "refused",
            Reason::NoResponse => "no answer",
            Reason::NoRoute => "no route",
            Reason::Closed => "hung up",
            Reason::Dns => "DNS error",
            Reason::HttpStatus(_) | Reason::WrongResponse => "wrong answer",
            Reason::BadCertificate => "certificate",
            Reason::NotProbed => "can't probe",
            Reason::Unsupported => "unsupported",
            Reason::Overdue => "overdue",
            Reason::JobFailed => "job failed",
            Reason::NotListening => "not listening",
        }
    }

    /// Returns the operator's short form, which fits into a table cell.
    pub fn label(self) -> String {
        match self {
            Reason::HttpStatus(status) => status.to_string(),
            _ => self.category().to_string(),
        }
    }

    /// Returns a failure of a probe without its agent's words, which may describe that agent's network.
    pub fn without_details(why: FailureKind, text: &str) -> Failure {
        Failure { why, text: Reason::of_probe(why, text).label() }
    }

    /// Returns the reason for a reader who doesn't run the network.
    pub fn for_customer(self) -> &'static str {
        match self {
            Reason::Refused => "refused connections",
            Reason::NoResponse => "did not respond",
            Reason::NoRoute => "could not be reached",
            Reason::Closed => "dropped connections",
            Reason::Dns => "its name could not be looked up",
            Reason::BadCertificate => "had an invalid certificate",
            Reason::HttpStatus(400..) => "responded with an error",
            Reason::HttpStatus(_) | Reason::WrongResponse => "did not respond as expected",
            Reason::NotProbed | Reason::Unsupported | Reason::NotListening => {
                "could not be checked"
            }
            Reason::Overdue => "the job did not run",
            Reason::JobFailed => "the job failed",
        }
    }
}

/// What the states of a target at its locations say about where its problem lies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Diagnosis<'a> {
    /// The target depends on these, which are down.
    DependencyDown(Vec<&'a str>),
    /// The target depends on these, of which one has only just failed or recovered.
    DependsOn(Vec<&'a str>),
    /// The target is down now, and keeps coming back.
    Unstable,
    /// Each of several locations sees this state.
    Everywhere(Status),
    /// These locations see this state, and the others don't.
    From(Status, Vec<&'a str>),
    /// Most locations see a problem, but not these.
    UpOnlyFrom(Vec<&'a str>),
}

impl fmt::Display for Diagnosis<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |names: &[&str]| format_list(names, LOCATIONS_LISTED_MAX);
        match self {
            Diagnosis::DependencyDown(names) => {
                write!(f, "{} {}", list(names), predicate(Status::Down.as_str(), names.len()))
            }
            Diagnosis::DependsOn(names) => write!(f, "depends on {}", list(names)),
            Diagnosis::Unstable => f.write_str(Status::Unstable.as_str()),
            Diagnosis::Everywhere(status) => write!(f, "{status} everywhere"),
            Diagnosis::From(status, names) => write!(f, "{status} from {}", list(names)),
            Diagnosis::UpOnlyFrom(names) => write!(f, "up only from {}", list(names)),
        }
    }
}

/// What an event's text adds to good news, and its subject line must not leave out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Remark {
    StillPoor,
    StillUnstable,
    NamesResolveAgain,
}

words! {
    /// What is wrong, for the conditions that can have several causes: an agent in trouble, a
    /// certificate that needs attention, locations that disagree, and packet loss outside the line.
    pub enum Problem {
        Spool = "spool",
        History = "history",
        Rejected = "rejected",
        Unresolved = "unresolved",
        Outdated = "outdated",
        Cloned = "cloned",
        CertificateExpiring = "certificate_expiring",
        CertificateExpired = "certificate_expired",
        CertificateInvalid = "certificate_invalid",
        CertificateDiffers = "certificate_differs",
        LossyLan = "lan",
        LossyPath = "manager_path",
    }
}

impl Problem {
    /// Returns the words that follow the name of the agent or target.
    pub(crate) fn describe(self) -> &'static str {
        match self {
            Problem::Spool => "cannot store results",
            Problem::History => "results are not stored by the manager",
            Problem::Rejected => "rejected its configuration",
            Problem::Unresolved => "cannot resolve names",
            Problem::Outdated => "needs an upgrade",
            Problem::Cloned => "runs on two machines",
            Problem::CertificateExpiring => "certificate expires soon",
            Problem::CertificateExpired => "certificate has expired",
            Problem::CertificateInvalid => "certificate is invalid",
            Problem::CertificateDiffers => "certificate differs between locations",
            Problem::LossyLan => LossPlace::Lan.label(),
            Problem::LossyPath => LossPlace::ManagerPath.label(),
        }
    }
}

words! {
    /// Why an alert is closed although nobody has measured a recovery.
    pub enum Closure {
        Paused = "paused",
        AlertsOff = "alerts_off",
        /// The agents that saw the problem are absent, or no longer count.
        Unconfirmed = "unconfirmed",
        /// An edit has removed the check that found the problem.
        Unwatched = "unwatched",
    }
}

impl Closure {
    /// Returns the words that follow the name of the target or site.
    pub fn describe(self) -> &'static str {
        match self {
            Closure::Paused => "paused",
            Closure::AlertsOff => "alerts turned off",
            Closure::Unconfirmed => "alert closed, state unconfirmed",
            Closure::Unwatched => "alert closed after an edit",
        }
    }
}

words! {
    /// The part of a site that failed in an outage, if that is known.
    pub enum FailedPart {
        Host = "host",
        Agent = "agent",
        Lan = "lan",
        Router = "router",
        Line = "line",
    }
}

/// What is wrong with a site, ordered from worst to least.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum SiteProblem {
    /// The agent is disconnected.
    NoContact,
    /// The agent is refused, because its release is too old.
    Outdated,
    LanDown,
    InternetDown,
    NoNameServer,
    Poor(LossPlace),
    OnBackup,
    /// The site can't reach a target that others reach.
    LostTarget,
    /// The site works now, but keeps going down. It has the part that all those outages blame, if any.
    Unstable(Option<FailedPart>),
}

impl SiteProblem {
    /// Returns whether the agent is connected, and has found its site to be down.
    pub fn is_outage(self) -> bool {
        matches!(self, SiteProblem::LanDown | SiteProblem::InternetDown)
    }

    /// Says, within a sentence, that `site` has this problem. `None` is the manager's site, if there is no other.
    pub fn clause(self, site: Option<&str>) -> String {
        let name = site.unwrap_or(MANAGERS_SITE);
        match self {
            SiteProblem::NoContact => format!("{NO_CONTACT} with {name}"),
            SiteProblem::Outdated => format!("the agent at {name} needs an upgrade"),
            SiteProblem::LanDown => describe_part(LossPlace::Lan, site, "down"),
            SiteProblem::InternetDown => describe_part(LossPlace::Line, site, "down"),
            SiteProblem::NoNameServer if site.is_none() => "names cannot be resolved".to_string(),
            SiteProblem::NoNameServer => format!("names cannot be resolved at {name}"),
            SiteProblem::Unstable(part) => {
                let at = site.map_or_default(|site| format!(" at {site}"));
                let subject = match part {
                    Some(FailedPart::Line) => format!("internet{at}"),
                    Some(FailedPart::Lan) => format!("the LAN{at}"),
                    Some(FailedPart::Router) => format!("the router{at}"),
                    _ => site.unwrap_or("monitoring").to_string(),
                };
                format!("{subject} works now, but is {}", Status::Unstable)
            }
            SiteProblem::Poor(place) => describe_part(place, site, POOR),
            SiteProblem::OnBackup => describe_part(LossPlace::Line, site, "on its backup line"),
            SiteProblem::LostTarget => format!("a shared target is unreachable from {name}"),
        }
    }

    /// Returns the [`SiteProblem::clause`] as a sentence without a full stop.
    pub fn sentence(self, site: Option<&str>) -> String {
        let clause = self.clause(site);
        // A name keeps its case.
        match site.and_then(|site| Some((site, clause.strip_prefix(site)?.strip_prefix(' ')?))) {
            Some((site, rest)) => format!("{} {rest}", leading_site(site)),
            None => capitalise(&clause),
        }
    }
}

/// Says in which `state` a part of a site's network is, as in `internet at Home is down`.
pub fn describe_part(part: LossPlace, site: Option<&str>, state: &str) -> String {
    let at = site.map_or_default(|site| format!(" at {site}"));
    match part {
        LossPlace::Line => format!("internet{at} is {state}"),
        LossPlace::Lan => format!("the LAN{at} is {state}"),
        LossPlace::ManagerPath => {
            format!("the {} is {state}", part.describe(site.unwrap_or(MANAGERS_SITE)))
        }
    }
}

words! {
    /// The result of one run of a heartbeat's job.
    pub enum RunResult {
        Succeeded = "succeeded",
        Failed = "failed",
        /// The job did not check in on time.
        Missed = "missed",
    }
}

impl RunResult {
    pub fn of(run: JobRun) -> RunResult {
        if run.has_failed { RunResult::Failed } else { RunResult::Succeeded }
    }
}

/// Fails if `text`, which is meant for people, has a word that another has replaced.
#[track_caller]
#[cfg(test)]
pub fn assert_plain(text: &str) {
    if let Some(word) = tests::find_retired(text) {
        panic!("\"{word}\" is a retired word:\n{text}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The words that only logs, JSON, metrics and the headings of columns still have.
    const RETIRED: &[&str] = &[
        "away",
        "cut off",
        "degraded",
        "disconnected",
        "flapping",
        "host off",
        "intermittent",
        "line down",
        "line is down",
        "line was down",
        "lost its network",
        "lost their network",
        "its network is down",
        "own network is down",
        "mute",
        "muted",
        "mutes",
        "no data",
        "no network",
        "no reply",
        "not ok",
        "offline",
        "stale",
        "unknown",
        "unobserved",
        "uplink",
    ];

    /// Returns a retired word that `text` has. Options and keys, such as `--unobserved`, don't count.
    pub(super) fn find_retired(text: &str) -> Option<&'static str> {
        let text = text.to_lowercase();
        let words = text.split(|it: char| !it.is_alphanumeric() && !matches!(it, '-' | '_'));
        let spaced = format!(" {} ", Vec::from_iter(words.filter(|it| !it.is_empty())).join(" "));
        RETIRED.iter().copied().find(|word| spaced.contains(&format!(" {word} ")))
    }

    #[test]
    fn retired_words_are_found_in_any_case_but_not_inside_others() {
        for (text, expected) in [
            ("nas: No\n  data.", Some("no data")),
            ("(muted)", Some("muted")),
            ("--unobserved, uplink_down and takeaway", None),
        ] {
            assert_eq!(find_retired(text), expected, "{text}");
        }
    }

    #[test]
    fn a_reason_takes_nothing_but_an_http_status_from_the_message() {
        for (text, label, for_customer) in [
            ("502 Bad Gateway after a redirect to /app/", "502", "responded with an error"),
            ("599, expected 200", "599", "responded with an error"),
            ("shop:443 returned 404 Not Found", "404", "responded with an error"),
            ("200, expected 401", "200", "did not respond as expected"),
            ("192.0.2.7:25: got \"554 no\"", "wrong answer", "did not respond as expected"),
            ("json: code is 500, expected 0", "wrong answer", "did not respond as expected"),
            ("+50 more", "wrong answer", "did not respond as expected"),
        ] {
            let reason = Reason::of_probe(FailureKind::Mismatch, text);
            assert_eq!((&*reason.label(), reason.for_customer()), (label, for_customer), "{text}");
        }
    }

    #[test]
    fn an_unstable_site_blames_only_the_part_that_failed() {
        for (part, site, subject) in [
            (Some(FailedPart::Line), Some("Home"), "Internet at Home"),
            (Some(FailedPart::Router), Some("Home"), "The router at Home"),
            (None, Some("mum"), "mum"),
            (None, Some(MANAGERS_SITE), "The manager's site"),
            (None, None, "Monitoring"),
        ] {
            let sentence = SiteProblem::Unstable(part).sentence(site);
            assert_eq!(sentence, format!("{subject} works now, but is unstable"));
        }
    }

    #[test]
    fn a_timeout_means_something_else_for_a_heartbeat() {
        let job = CheckKind::Cron(Default::default());
        let reasons =
            [CheckKind::Ping, job].map(|kind| Reason::new(&kind, FailureKind::Timeout, ""));
        assert_eq!(reasons.map(Reason::for_customer), ["did not respond", "the job did not run"]);
    }
}
