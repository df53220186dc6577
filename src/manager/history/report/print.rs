//! A report as a text for people and as JSON.

use std::time::Duration;

use super::{Numbers, Report, TargetReport};
use crate::base::json::{Object, document};
use crate::base::text::table::below;
use crate::base::units::{count_text, counted, duration_text, latency_text, timestamp};
use crate::manager::board::PARTLY_AFTER;
use crate::manager::display::locations::cause;
use crate::manager::evaluate::certificate::short;
use crate::manager::history::window::Outage;
use crate::model::stats::{Share, percent};
use crate::model::{Name, Wall, millis};

impl Report {
    pub fn json(&self) -> String {
        document(|o| {
            o.field("since", &self.since)
                .field("until", &self.until)
                .objects("targets", &self.targets, write_target)
                .objects("groups", &self.groups, |o, (name, sum)| write_numbers(o, name, sum))
                .objects("tags", &self.tags, |o, (name, sum)| write_numbers(o, name, sum));
        })
    }

    pub fn text(&self) -> String {
        let moment = |at: Wall| timestamp(at)[..19].replace('T', " ");
        let (window, until) = (window_text(self.until.since(self.since)), moment(self.until));
        let mut out = format!("Last {window} until {until} UTC\n");
        if self.targets.is_empty() {
            return out + "\nThe fleet has no targets.\n";
        }
        let rows = |of: &[(Name, Numbers)]| of.iter().map(|(name, sum)| row(name, sum)).collect();
        let targets = self.targets.iter().map(|t| row(&t.name, &t.all)).collect();
        let all = [("TARGET", targets), ("GROUP", rows(&self.groups)), ("TAG", rows(&self.tags))];
        out.extend(all.map(|(title, rows)| table_of(title, rows)));
        let is_up = |t: &TargetReport| t.all.uptime.down_ms == 0;
        out += &self.parts("FAILED PROBES", |t| is_up(t).then(|| t.all.counted.failed()));
        out += &self.parts("PACKET LOSS", |t| Some(t.all.counted.loss));
        let apart = |t: &&TargetReport| {
            let worst = t.agents.iter().map(|(_, numbers)| numbers.uptime.down_ms).max();
            worst > Some(t.all.uptime.down_ms + millis(PARTLY_AFTER))
        };
        let places = self.targets.iter().filter(apart).flat_map(|t| {
            t.agents.iter().map(|(agent, Numbers { uptime, .. })| {
                let longest = uptime.longest_ms().map_or("-".to_string(), length_text);
                let part = in_percent(uptime.share().hundredths());
                [t.name.to_string(), agent.to_string(), part, longest]
            })
        });
        let outage = |outage: &Outage| {
            let goes_on = if outage.until.is_none() { ", goes on" } else { "" };
            let (from, lasted) = (moment(outage.from), length_text(outage.ms) + goes_on);
            let cause = outage.cause.as_ref().map(|failure| cause(&failure.text));
            [outage.target.to_string(), from, lasted, cause.unwrap_or_default()]
        };
        let outages = self.outages.iter().map(outage).collect();
        out += &below(["OUTAGE", "BEGAN (UTC)", "LASTED", "WHY"], outages);
        out += &below(["PARTLY UP", "AGENT", "UPTIME", "LONGEST"], places.collect());
        let left = |t: &TargetReport| {
            Some([t.name.to_string(), short(t.all.certificate.as_ref()?, self.until)])
        };
        out += &below(["CERTIFICATE", "LEFT"], self.targets.iter().filter_map(left).collect());
        for (agent, from) in &self.deleted {
            let from = moment(*from);
            out += &format!("\nRecords of {agent} from before {from} UTC were deleted.\n");
        }
        let estimated = self.targets.iter().map(|target| target.all.counted.estimated).sum::<u64>();
        if estimated > 0 {
            out += "\nEstimated times of probes, as the agent's host had no clock: ";
            out += &(count_text(estimated) + "\n");
        }
        out
    }

    /// The targets of which some probes were so, and how many. A single one shows.
    fn parts(&self, title: &str, of: impl Fn(&TargetReport) -> Option<Share>) -> String {
        let row = |t: &TargetReport| {
            let Share(count, all) = of(t).filter(|part| part.0 > 0)?;
            let part = in_percent(Share(all - count, all).missing());
            Some([t.name.to_string(), count_text(count), part])
        };
        below([title, "COUNT", "PART"], self.targets.iter().filter_map(row).collect())
    }
}

fn write_target(o: &mut Object<'_>, target: &TargetReport) {
    write_numbers(o, &target.name, &target.all);
    let tags = Some(target.tags.clone()).filter(|tags| !tags.is_empty());
    o.field("group", &target.group).field("tags", &tags);
    o.objects("agents", &target.agents, |o, (agent, numbers)| write_numbers(o, agent, numbers));
}

fn write_numbers(o: &mut Object<'_>, name: &Name, numbers: &Numbers) {
    let Numbers { counted, uptime, certificate, .. } = numbers;
    let [p50, p95, p99, max] = counted.quantiles();
    o.field("name", name)
        .u64("probes", counted.probes)
        .u64("ok", counted.latencies.count())
        .f64("uptime", uptime.share().fraction())
        .f64("observed", numbers.observed().fraction())
        .f64("loss", counted.loss.fraction())
        .or_null("p50_us", p50)
        .or_null("p95_us", p95)
        .or_null("p99_us", p99)
        .or_null("max_us", max)
        .u64("outages", uptime.outages.len() as u64)
        .or_null("longest_outage_ms", uptime.longest_ms())
        .or_null("mttr_ms", uptime.mttr_ms())
        .field("cert_until", &certificate.as_ref().map(|certificate| certificate.until))
        .field("estimated", &Some(counted.estimated).filter(|probes| *probes > 0));
}

fn table_of(first: &str, rows: Vec<[String; 11]>) -> String {
    let titles = [
        first, "PROBES", "UPTIME", "OBSERVED", "OUTAGES", "LONGEST", "MTTR", "P50", "P95", "P99",
        "MAX",
    ];
    below(titles, rows)
}

fn row(name: &Name, numbers: &Numbers) -> [String; 11] {
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_string());
    let Numbers { counted, uptime, .. } = numbers;
    let [p50, p95, p99, max] = counted.quantiles().map(|us| or_dash(us.map(latency_text)));
    let length = |ms: Option<u64>| or_dash(ms.map(length_text));
    [
        name.to_string(),
        count_text(counted.probes),
        in_percent(uptime.share().hundredths()),
        in_percent(numbers.observed().hundredths()),
        count_text(uptime.outages.len() as u64),
        length(uptime.longest_ms()),
        length(uptime.mttr_ms()),
        p50,
        p95,
        p99,
        max,
    ]
}

/// A window as people say it: `24 hours`, `7 days`, rounded.
fn window_text(window: Duration) -> String {
    let round = |unit: u64| ((window.as_secs() + unit / 2) / unit) as usize;
    match window.as_secs() {
        0..7_200 => counted(round(60), "minute"),
        7_200..259_200 => counted(round(3_600), "hour"),
        _ => counted(round(86_400), "day"),
    }
}

/// A length of time in its two largest units or so: what is smaller is cut off.
fn length_text(ms: u64) -> String {
    let [second, minute, hour, day] = [1_000, 60_000, 3_600_000, 86_400_000];
    let units = [(day, hour), (hour, minute), (second, second)];
    let unit = units.iter().find(|(from, _)| ms >= *from).map_or(1, |(_, unit)| *unit);
    duration_text(Duration::from_millis(ms / unit * unit))
}

fn in_percent(hundredths: Option<u64>) -> String {
    hundredths.map_or("-".to_string(), |part| format!("{} %", percent(part)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::history::report::Counted;
    use crate::manager::history::uptime::{DownSpan, Uptime};
    use crate::model::Wall;

    #[test]
    fn durations_have_at_most_two_units() {
        for (ms, text) in [
            (0, "0s"),
            (850, "850ms"),
            (42_999, "42s"),
            (3_599_000, "59m59s"),
            (3_600_000 + 59_000, "1h"),
            (86_399_999, "23h59m"),
            (31 * 86_400_000 + 3_700_000, "31d1h"),
        ] {
            assert_eq!(length_text(ms), text);
        }
    }

    #[test]
    fn a_table_of_ordinary_names_fits_a_hundred_columns() {
        let outage = DownSpan { from: Wall(0), until: Some(Wall(1)), ms: 86_399_000 };
        let outages = vec![outage; 1_000];
        let uptime = Uptime { known_ms: 1, outages, ..Uptime::default() };
        let counted = Counted { probes: 604_800, ..Counted::default() };
        let mut numbers = Numbers { counted, uptime, scheduled_ms: 1, ..Numbers::default() };
        numbers.counted.latencies.add(123_456);
        let name = "printer-basement".parse().unwrap();
        let text = table_of("TARGET", vec![row(&name, &numbers)]);
        let widest = text.lines().map(str::len).max();
        assert!(widest <= Some(100), "{widest:?}\n{text}");
    }
}
