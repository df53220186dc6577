//! The `defaults` and `page` sections of a fleet file, and the settings that a target can inherit
//! from `defaults`.

use std::ops::RangeInclusive;
use std::time::Duration;

use super::Fleet;
use crate::base::json::{Field, quote};
use crate::base::text::needs_escaping;
use crate::base::units::{HttpUrl, parse_human_duration};
use crate::config::parse_context::{ParseContext, scalar};
use crate::config::schema::{Entry, Keys};
use crate::config::{
    AGENTS_MAX, CERT_DAYS, INTERVAL, PATTERNS_MAX, RESULTS, RETRIES, SLOW, TARGETS_EXPECTED,
    TIMEOUT, TIMEOUT_MIN, integer_in_range,
};
use crate::model::DownWhen;
use crate::model::maintenance::Pattern;

/// The intervals that can be written without a unit. A larger number is probably in milliseconds.
pub(super) const PLAIN_INTERVALS: RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_hours(1);
/// The same for timeouts.
const PLAIN_TIMEOUTS: RangeInclusive<Duration> = TIMEOUT_MIN..=Duration::from_mins(1);

/// Settings that can appear both in `defaults` and in a target. A field is `None` if its key is
/// absent. The fields are documented in the methods that parse them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Settings {
    pub interval: Option<Duration>,
    pub timeout: Option<Duration>,
    pub retries: Option<u32>,
    pub slow: Option<Duration>,
    pub loss: Option<u32>,
    pub down_after: Option<u32>,
    pub up_after: Option<u32>,
    pub retry_interval: Option<Duration>,
    pub down_when: Option<DownWhen>,
    pub cert_days: Option<u32>,
    /// This key is not available in `defaults`.
    pub needs_line: Option<bool>,
}

impl Settings {
    /// Parses or serializes the keys that control how a target is probed.
    pub(super) fn visit_probe_keys(&mut self, keys: &mut Keys<'_, '_>) {
        keys.describe("time between probes");
        keys.duration_or_seconds("interval", &mut self.interval, INTERVAL, PLAIN_INTERVALS);
        keys.describe("time limit of a probe, including retries; at most the interval. With a URL, a script or `tls`, the default is 9s, of which at most 3s may be spent connecting");
        keys.duration_or_seconds("timeout", &mut self.timeout, TIMEOUT, PLAIN_TIMEOUTS);
        keys.describe("extra attempts to connect, ping or query DNS; HTTP errors aren't retried, so raise `down_after` to tolerate them");
        keys.number("retries", &mut self.retries, RETRIES);
    }

    /// Parses or serializes the keys that control how results determine a target's state.
    pub(super) fn visit_rule_keys(&mut self, keys: &mut Keys<'_, '_>) {
        keys.describe("the latency above which a response is slow");
        keys.duration("slow", &mut self.slow, SLOW);
        keys.describe("packet loss that makes a target lossy: a percentage, by default 10 for ping and DNS. `0` turns the warning off");
        keys.key_or_empty("loss", &mut self.loss, read_percentage, u32::to_string);
        keys.describe("consecutive failures before a target is down");
        keys.key_or_empty("down_after", &mut self.down_after, read_down_after, u32::to_string);
        keys.describe("consecutive successes before it is up again");
        keys.number("up_after", &mut self.up_after, RESULTS);
        keys.describe(
            "the interval while confirming a state change; by default a quarter of `interval`",
        );
        keys.duration_or_seconds(
            "retry_interval",
            &mut self.retry_interval,
            INTERVAL,
            PLAIN_INTERVALS,
        );
        keys.describe(
            "how many agents must see the target down; this also applies to slow and lossy, and agents without results do not count",
        );
        keys.key("down_when", &mut self.down_when, read_down_when, DownWhen::json);
        keys.describe("days of warning before a certificate expires; the default is shortened to a fifth of a short-lived certificate's lifetime. `0` turns the warning off");
        keys.number("cert_days", &mut self.cert_days, CERT_DAYS);
    }

    /// Fills in unset fields from `fallback`.
    pub fn or(self, fallback: Settings) -> Settings {
        Settings {
            interval: self.interval.or(fallback.interval),
            timeout: self.timeout.or(fallback.timeout),
            retries: self.retries.or(fallback.retries),
            slow: self.slow.or(fallback.slow),
            loss: self.loss.or(fallback.loss),
            down_after: self.down_after.or(fallback.down_after),
            up_after: self.up_after.or(fallback.up_after),
            retry_interval: self.retry_interval.or(fallback.retry_interval),
            down_when: self.down_when.or(fallback.down_when),
            cert_days: self.cert_days.or(fallback.cert_days),
            needs_line: self.needs_line.or(fallback.needs_line),
        }
    }
}

/// The `defaults` section: fallback values for targets and agents.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Defaults {
    pub comment: Option<String>,
    pub settings: Settings,
    pub key_file: Option<String>,
    pub urgent: Option<bool>,
    pub outage_after: Option<Duration>,
}

impl Entry for Defaults {
    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        self.settings.visit_probe_keys(keys);
        self.settings.visit_rule_keys(keys);
        keys.describe("the key file for agents without their own");
        keys.path("key_file", &mut self.key_file);
        urgent_key(keys, &mut self.urgent);
        outage_after_key(keys, &mut self.outage_after);
        keys.comment(&mut self.comment);
    }
}

/// Parses or serializes the `urgent` of a target, an agent or `defaults`.
pub(super) fn urgent_key(keys: &mut Keys<'_, '_>, slot: &mut Option<bool>) {
    keys.describe("whether outages are urgent; `false` sends them with a warning's priority");
    keys.flag("urgent", slot);
}

const OUTAGE_AFTER_MAX: Duration = Duration::from_hours(7 * 24);

/// Parses or serializes the `outage_after` of a target, an agent or `defaults`.
pub(super) fn outage_after_key(keys: &mut Keys<'_, '_>, slot: &mut Option<Duration>) {
    keys.describe("the downtime from which an outage is announced");
    keys.duration("outage_after", slot, Duration::ZERO..=OUTAGE_AFTER_MAX);
}

/// Maximum length of the status page's title, in bytes.
pub(super) const TITLE_LEN_MAX: usize = 100;
/// Maximum length of the note below the title, in bytes.
const NOTE_LEN_MAX: usize = 500;
/// Maximum length of the title of a target or a maintenance window. It counts characters, so that
/// all scripts have the same limit.
const TITLE_CHARS_MAX: usize = 100;

/// The `page` section of the fleet file, which sets the status page's heading and the targets to
/// hide from the public.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PageSettings {
    pub comment: Option<String>,
    /// The page title. Defaults to the program's name.
    pub title: Option<String>,
    pub note: String,
    /// `None` stands for the default, which `Fleet::hidden_patterns` supplies.
    pub hide: Option<Vec<Pattern>>,
    /// The address at which people open the status page, for links in alerts. It has no query.
    pub url: Option<HttpUrl>,
}

impl PageSettings {
    /// Returns the address of the page at the relative `path`, or `None` without a `url`.
    pub fn link_to(&self, path: &str) -> Option<String> {
        Some(format!("{}/{path}", self.url.as_ref()?.to_link().trim_end_matches('/')))
    }
}

impl Fleet {
    /// Returns the patterns of the targets that the public page doesn't show.
    pub(crate) fn hidden_patterns(&self) -> Vec<Pattern> {
        self.page.hide.clone().unwrap_or_else(|| {
            let with_token = self.groups.iter().filter(|group| group.token_file.is_some());
            with_token.map(|group| Pattern::of_group(&group.name)).collect()
        })
    }
}

impl Entry for PageSettings {
    const EXAMPLE: Option<&str> = Some(r#"{ "title": "TEXT" }"#);

    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        let expected = "text in quotes";
        keys.describe("the page's title");
        keys.validated_string("title", &mut self.title, expected, |text| {
            check_single_line(text, TITLE_LEN_MAX)
        });
        keys.describe("a line of text below the title");
        keys.validated_string("note", &mut self.note, expected, |text| {
            check_single_line(text, NOTE_LEN_MAX)
        });
        keys.describe(
            "targets that the public page does not show; by default the groups that have a token",
        );
        keys.string_list::<Pattern>("hide", &mut self.hide, PATTERNS_MAX, TARGETS_EXPECTED);
        keys.describe("the address at which people open the page; alerts then link to it");
        keys.key("url", &mut self.url, read_page_url, |url| quote(&url.to_string()));
        keys.comment(&mut self.comment);
    }
}

fn read_page_url(cx: &mut ParseContext<'_, '_>) -> Option<HttpUrl> {
    cx.string("a URL in quotes", |text| {
        let url: HttpUrl = text.parse()?;
        if url.target.contains('?') {
            // Paths are appended to the URL, and a token in it would be sent to every receiver.
            return Err("expected a URL without a query".to_string());
        }
        Ok(url)
    })
}

/// Shortens and cleans `text`, so that it is a valid title.
pub(super) fn to_title(text: &str) -> String {
    let visible = text.chars().map(|char| if needs_escaping(char) { ' ' } else { char });
    visible.take(TITLE_CHARS_MAX).collect::<String>().trim().to_string()
}

/// Parses or serializes the `title` of a target or a maintenance window.
pub(super) fn title_key(keys: &mut Keys<'_, '_>, slot: &mut Option<String>) {
    keys.validated_string("title", slot, "text in quotes", |text| {
        let is_one_line = !text.trim().is_empty() && !text.contains(needs_escaping);
        if !is_one_line || text.chars().count() > TITLE_CHARS_MAX {
            return Err(format!("expected one line of 1 to {TITLE_CHARS_MAX} visible characters"));
        }
        Ok(text.to_string())
    });
}

pub(super) fn check_single_line(text: &str, len_max: usize) -> Result<String, String> {
    if text.len() > len_max || text.contains(char::is_control) {
        return Err(format!("expected one line of at most {len_max} bytes"));
    }
    Ok(text.to_string())
}

fn read_down_after(cx: &mut ParseContext<'_, '_>) -> Option<u32> {
    let text = scalar(cx.value);
    let count = text.parse().ok();
    if count.is_none() && parse_human_duration(&text).is_ok() {
        cx.problem("this is a number of failures; write a time as \"outage_after\"");
        return None;
    }
    cx.or_report(integer_in_range(count, RESULTS))
}

fn read_down_when(cx: &mut ParseContext<'_, '_>) -> Option<DownWhen> {
    let quorum = match &*scalar(cx.value) {
        "all" => Some(DownWhen::All),
        "majority" => Some(DownWhen::Majority),
        "any" => Some(DownWhen::Any),
        count => {
            integer_in_range(count.parse().ok(), 1..=AGENTS_MAX as u32).ok().map(DownWhen::AtLeast)
        }
    };
    cx.or_report(quorum.ok_or("expected \"all\", \"majority\", \"any\" or a number of agents"))
}

fn read_percentage(cx: &mut ParseContext<'_, '_>) -> Option<u32> {
    let number = scalar(cx.value).trim_end_matches(['%', ' ']).parse().ok();
    cx.or_report(integer_in_range(number, 0..=100))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::schema::settings;
    use crate::fleet::edit::{Setting, with_settings};

    #[test]
    fn a_time_in_down_after_points_to_outage_after() {
        for (value, is_time) in [("10m", true), ("2 hours", true), ("0", false), ("often", false)] {
            let setting = [Setting::new("down_after", value)];
            let error = with_settings(&Defaults::default(), &setting).unwrap_err();
            assert_eq!(error.contains("outage_after"), is_time, "{error}");
        }
    }

    #[test]
    fn a_targets_own_settings_override_the_defaults() {
        let values = ["5s", "1s", "7", "2s", "9", "4", "5", "9s", "all", "30"];
        let keys = settings(&Defaults::default()).into_iter().map(|[key, ..]| key);
        let mut whole = Defaults::default();
        for (key, value) in keys.zip(values) {
            let setting = [Setting::new(&key, value)];
            let one = with_settings(&Defaults::default(), &setting).unwrap().settings;
            assert_ne!(one, Settings::default(), "{key}");
            assert_eq!(one.or(Settings::default()), one, "{key}");
            whole = with_settings(&whole, &setting).unwrap();
            assert_eq!(whole.settings.or(one), whole.settings);
        }
        assert_eq!(Settings::default().or(whole.settings), whole.settings);
    }
}
