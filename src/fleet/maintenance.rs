//! The `maintenance` section of a fleet file: weekly or one-off windows in which targets are muted.

use super::settings::title_key;
use super::zones::ZONE_EXPECTED;
use crate::base::json::{Value, quote};
use crate::base::units::{format_utc, parse_utc};
use crate::config::parse_context::ParseContext;
use crate::config::schema::{Entry, Keys};
use crate::config::unknown_keys::WINDOW_EXAMPLE;
use crate::config::{PATTERNS_MAX, TARGETS_EXPECTED};
use crate::model::Wall;
use crate::model::maintenance::{Maintenance, Span, Weekly, Zone};

impl Default for Maintenance {
    fn default() -> Maintenance {
        Maintenance {
            comment: None,
            targets: Vec::new(),
            weekly: None,
            span: Span::ALL,
            is_utc: false,
            zone: None,
            clock: None,
            exclude: false,
            title: None,
        }
    }
}

impl Entry for Maintenance {
    const EXAMPLE: Option<&str> = Some(WINDOW_EXAMPLE);

    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        keys.require(&["targets"]);
        keys.describe("the targets to silence: names or patterns");
        keys.string_list("targets", &mut self.targets, PATTERNS_MAX, TARGETS_EXPECTED);

        let mut from = self.weekly.is_none().then_some(self.span.from);
        let mut until = self.weekly.is_none().then_some(self.span.until);
        keys.describe("a weekly window; a range of days also works: `\"Mon-Fri 22:00-06:00\"`");
        let weekly_expected = "days and times such as \"Sun 02:00-04:00\"";
        keys.text::<Weekly>("weekly", &mut self.weekly, weekly_expected);
        keys.describe("the time zone of the window; by default the zone of its targets' groups if they agree, and otherwise the fleet's");
        keys.validated_string("zone", &mut self.zone, ZONE_EXPECTED, Zone::check);
        self.clock = self.zone.as_deref().and_then(Zone::from_posix_rule);

        let has_offset = ["from", "to"].iter().any(|key| keys.given(key).is_some_and(has_offset));
        self.is_utc |= has_offset && keys.given("zone").is_none();
        let is_local = !self.is_utc;
        keys.describe("the start of a one-off window, instead of `weekly`");
        keys.key("from", &mut from, |cx| read_time(cx, is_local), |at| write_time(*at, is_local));
        keys.describe("the end of a one-off window");
        keys.key("to", &mut until, |cx| read_time(cx, is_local), |at| write_time(*at, is_local));
        if let (None, Some(from), Some(until)) = (self.weekly, from, until) {
            self.span = Span { from, until };
        }

        keys.describe("whether reports exclude this time");
        keys.flag("exclude", &mut self.exclude);
        keys.describe("what the work is called in reports, including those for customers");
        title_key(keys, &mut self.title);
        keys.comment(&mut self.comment);
    }

    fn check(&self, object: &mut ParseContext<'_, '_>) {
        let [has_weekly, has_from, has_to] =
            ["weekly", "from", "to"].map(|key| object.given(key).is_some());
        let is_weekly = has_weekly && !has_from && !has_to;
        let is_one_off = !has_weekly && has_from && has_to;
        if !is_weekly && !is_one_off {
            object.problem(format!(
                "expected either \"weekly\", or \"from\" and \"to\", as in {WINDOW_EXAMPLE}"
            ));
        }
        if self.span.until <= self.span.from {
            object.problem_at_key("to", "expected a time after \"from\"");
        }
    }
}

const DATE_LEN: usize = "YYYY-MM-DD".len();

/// Returns whether `value` is a time with a `Z` or an offset.
fn has_offset(value: Value<'_>) -> bool {
    value.str().is_some_and(|text| text.len() > DATE_LEN && parse_utc(&text).is_ok())
}

/// Reads a timestamp. If `is_local`, it must have no `Z` suffix, and is stored as if it were UTC;
/// the window's time zone is applied when the window is evaluated.
fn read_time(cx: &mut ParseContext<'_, '_>, is_local: bool) -> Option<Wall> {
    cx.string("a time such as \"2026-12-01T22:00\"", |text| {
        if !is_local {
            return parse_utc(text);
        }
        // Reuse the UTC parser for local times. It requires a trailing `Z`, unless the text is only
        // a date.
        let suffix = if text.len() > DATE_LEN { "Z" } else { "" };
        parse_utc(&format!("{text}{suffix}"))
            .map_err(|_| "expected a local time such as \"2026-12-01T22:00\"".to_string())
    })
}

fn write_time(at: Wall, is_local: bool) -> String {
    let text = format_utc(at);
    quote(if is_local { text.trim_end_matches('Z') } else { &text })
}
