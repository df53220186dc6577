//! What stands in `defaults` and in a target alike: how it is probed and how its results
//! become its state. One struct and one table for both, and the defaults themselves. Also the settings of the page.

use std::time::Duration;

use crate::config::fields::Spot;
use crate::config::keys::{Entry, Keys};
use crate::config::{
    AGENTS_MAX, CERT_DAYS, INTERVAL, PATTERNS_MAX, RESULTS, RETRIES, SLOW, TARGETS_EXPECTED,
    TIMEOUT,
};
use crate::json::quote;
use crate::model::DownWhen;
use crate::muted::Pattern;

/// `None` where nothing is said. What each means stands with its key.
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
}

impl Settings {
    pub(super) fn probing(&mut self, keys: &mut Keys<'_, '_>) {
        keys.means("time from one probe to the next");
        keys.duration("interval", &mut self.interval, INTERVAL);
        keys.means("time limit of a probe with all its tries; at most the interval");
        keys.duration("timeout", &mut self.timeout, TIMEOUT);
        keys.means("further tries within a probe");
        keys.number("retries", &mut self.retries, RETRIES);
    }

    pub(super) fn judging(&mut self, keys: &mut Keys<'_, '_>) {
        keys.means("an answer that takes longer is slow");
        keys.duration("slow", &mut self.slow, SLOW);
        keys.means("packet loss that makes a target slow: in so many percent of connections");
        keys.number("loss", &mut self.loss, 1..=100);
        keys.means("failures in a row until a target is down");
        keys.number("down_after", &mut self.down_after, RESULTS);
        keys.means("answers in a row until it is up again");
        keys.number("up_after", &mut self.up_after, RESULTS);
        keys.means("the interval after a changed result; by default a quarter of `interval`");
        keys.duration("retry_interval", &mut self.retry_interval, INTERVAL);
        keys.means("how many agents must see it down. Agents without results do not count");
        keys.key("down_when", &mut self.down_when, read_down_when, write_down_when);
        keys.means("days of notice before a certificate ends; usually at most a quarter of its life; `0`: none");
        keys.number("cert_days", &mut self.cert_days, CERT_DAYS);
    }

    pub fn or(self, usual: Settings) -> Settings {
        Settings {
            interval: self.interval.or(usual.interval),
            timeout: self.timeout.or(usual.timeout),
            retries: self.retries.or(usual.retries),
            slow: self.slow.or(usual.slow),
            loss: self.loss.or(usual.loss),
            down_after: self.down_after.or(usual.down_after),
            up_after: self.up_after.or(usual.up_after),
            retry_interval: self.retry_interval.or(usual.retry_interval),
            down_when: self.down_when.or(usual.down_when),
            cert_days: self.cert_days.or(usual.cert_days),
        }
    }
}

/// What holds for targets, and for the links to agents, that do not say otherwise.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Defaults {
    pub comment: Option<String>,
    pub settings: Settings,
    pub key_file: Option<String>,
}

impl Entry for Defaults {
    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        self.settings.probing(keys);
        self.settings.judging(keys);
        keys.means("the key file of agents that name none");
        keys.path("key_file", &mut self.key_file);
        keys.comment(&mut self.comment);
    }
}

/// Longest title and note, in bytes.
const TITLE_LEN_MAX: usize = 100;
const NOTE_LEN_MAX: usize = 500;

/// How the status page presents itself, and what of it is not for everyone.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PageSettings {
    pub comment: Option<String>,
    /// `None`: the program's name.
    pub title: Option<String>,
    pub note: String,
    pub hide: Vec<Pattern>,
}

impl Entry for PageSettings {
    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        let expected = "a text in quotes";
        keys.means("the page's title");
        keys.checked("title", &mut self.title, expected, |text| line(text, TITLE_LEN_MAX));
        keys.means("a line below it");
        keys.checked("note", &mut self.note, expected, |text| line(text, NOTE_LEN_MAX));
        keys.means("targets that the public page does not show");
        keys.texts("hide", &mut self.hide, PATTERNS_MAX, TARGETS_EXPECTED);
        keys.comment(&mut self.comment);
    }
}

fn line(text: &str, len_max: usize) -> Result<String, String> {
    let fits = text.len() <= len_max && !text.contains(char::is_control);
    fits.then(|| text.to_string())
        .ok_or_else(|| format!("expected one line of at most {len_max} bytes"))
}

const WORDS: [(&str, DownWhen); 3] =
    [("all", DownWhen::All), ("majority", DownWhen::Majority), ("any", DownWhen::Any)];

fn read_down_when(spot: &mut Spot<'_, '_>) -> Option<DownWhen> {
    let value = spot.value;
    let word = WORDS.iter().find(|(word, _)| value.str().as_deref() == Some(word));
    let count = value.u64().filter(|count| (1..=AGENTS_MAX as u64).contains(count));
    let found = word.map(|(_, rule)| *rule).or(count.map(|n| DownWhen::AtLeast(n as u32)));
    spot.or_report(found.ok_or("expected \"all\", \"majority\", \"any\" or a number of agents"))
}

fn write_down_when(value: &DownWhen) -> String {
    match value {
        DownWhen::AtLeast(count) => count.to_string(),
        _ => quote(WORDS.iter().find(|(_, rule)| rule == value).map_or("", |(word, _)| word)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::keys::{changed, settings};

    #[test]
    fn a_targets_own_settings_override_the_defaults() {
        let values = ["5s", "1s", "7", "2s", "9", "4", "5", "9s", "all", "30"];
        let keys = settings(&Defaults::default()).into_iter().map(|[key, ..]| key);
        let mut whole = Defaults::default();
        for (key, value) in keys.zip(values) {
            let one = changed(&Defaults::default(), &key, value).unwrap().settings;
            assert_ne!(one, Settings::default(), "{key}");
            assert_eq!(one.or(Settings::default()), one, "{key}");
            whole = changed(&whole, &key, value).unwrap();
            assert_eq!(whole.settings.or(one), whole.settings);
        }
        assert_eq!(Settings::default().or(whole.settings), whole.settings);
    }
}
