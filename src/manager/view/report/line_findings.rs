//! What the provider's report concludes about a line: how often it failed, the worst periods, and how
//! the LAN did meanwhile. Text, HTML and JSON all show these findings.

use crate::base::json::Object;
use crate::base::units::{format_latency, format_spaced_length, millis};
use crate::manager::evaluate::site::{QualitySummary, Total};
use crate::manager::history::report::Report;
use crate::manager::history::site_incidents::{IncidentKind, SiteIncident};
use crate::manager::history::site_totals::{format_times, summarise, total_of};
use crate::manager::history::sites::SiteReport;
use crate::manager::view::chart_axes::format_ms;
use crate::manager::view::line::blame_lan;
use crate::model::line::{GatewayQuality, LossPlace};
use crate::model::maintenance::Span;
use crate::model::stats::{Ratio, Spans};
use crate::model::symptom::{Extent, Grade, Symptom};
use crate::model::{PathEvidence, RouterState, Wall};

const DAY_MS: u64 = 86_400_000;
/// Steady mild loss can pause for this long by chance.
const CHANCE_PAUSE_MAX_MS: u64 = 300_000;

pub(super) const METHOD: &str = "How this was measured: a device at the site times round trips to \
    public hosts, and to the site's own router. Latency is the median for the nearest public host, \
    averaged over time, and loss counts only what those hosts share. An outage is time in which the \
    internet can't be reached although the local network works. By default, it is poor \
    with a loss of about 3%, with repeated drop-outs, or with a latency above both twice the usual \
    value and that value plus 100ms. Heavy use of the line can raise its latency too. Uptime is the \
    share of the measured time in which the line worked. The site's other outages don't count.";

pub struct LineFindings<'r> {
    pub report: &'r Report,
    pub site: &'r SiteReport,
    /// When the line was down, and when it was poor.
    pub down: Total,
    pub poor: Total,
    /// The time in which the LAN or the router was down or poor.
    pub inside: Spans,
    outages: Vec<SiteIncident<'r>>,
    symptoms: Vec<SiteIncident<'r>>,
    /// The incidents that aren't known to be the line's.
    others: Vec<SiteIncident<'r>>,
}

/// The quality during one kind of time, such as while the internet was poor.
pub struct Phase {
    key: &'static str,
    label: &'static str,
    ms: u64,
    quality: QualitySummary,
}

impl Phase {
    /// Returns the label and the length, then latency and loss to the internet and to the router.
    pub fn cells(&self, format_length: fn(u64) -> String) -> [String; 6] {
        let gateway = self.quality.gateway();
        let cells = [
            Some(self.label.to_string()),
            Some(format_length(self.ms)),
            self.quality.latency().map(|latency| in_ms(latency.p50_us)),
            self.quality.loss().short_percent(),
            gateway.map(|gateway| in_ms(gateway.p50_us)),
            gateway.and_then(|gateway| gateway.loss().short_percent()),
        ];
        cells.map(|cell| cell.unwrap_or_else(|| "-".to_string()))
    }
}

impl<'r> LineFindings<'r> {
    /// Evaluates the only site of a provider's `report`.
    pub fn new(report: &'r Report) -> LineFindings<'r> {
        let site = &report.sites[0];
        let mut outages = Vec::new();
        let mut symptoms = Vec::new();
        let mut others = Vec::new();
        for incident in site.incidents(report.until) {
            match incident.kind {
                IncidentKind::Outage(outage) if outage.is_of_line() => outages.push(incident),
                IncidentKind::Degraded(how, _)
                    if how.place == LossPlace::Line && !incident.is_of_backup() =>
                {
                    symptoms.push(incident);
                }
                _ => others.push(incident),
            }
        }
        // A poor line makes name lookups fail too, so those failures aren't set apart from it.
        let poor_periods = Spans::from_iter(symptoms.iter().map(SiteIncident::span));
        others.retain(|it| it.kind != IncidentKind::Unresolved || !poor_periods.covers(it.span()));
        let inside = others.iter().filter(|incident| is_inside(incident.kind));
        LineFindings {
            report,
            site,
            down: total_of(&outages),
            poor: total_of(&symptoms),
            inside: Spans::from_iter(inside.map(SiteIncident::span)),
            outages,
            symptoms,
            others,
        }
    }

    pub fn is_measured(&self) -> bool {
        !self.site.working.is_empty() || !self.down.time.is_empty()
    }

    /// Returns the sentences that open the report, to be read out on the phone.
    pub fn summary(&self) -> String {
        if !self.is_measured() && !self.site.deleted.is_empty() {
            return "The measurements from this period were deleted.".to_string();
        }
        if !self.is_measured() {
            return "The line was not measured in this period.".to_string();
        }
        let measured = match self.report.site_uptime(self.site).known_ms {
            ms if ms < 3 * DAY_MS => format_spaced_length(ms),
            ms => format!("{} days", (ms + DAY_MS / 2) / DAY_MS),
        };
        let down = describe_total(&self.down);
        let verdict = match (down, describe_total(&self.poor)) {
            (Some(down), Some(poor)) => format!("down {down}, and poor {poor}"),
            (Some(down), None) => format!("down {down}"),
            (None, Some(poor)) => format!("poor {poor}, but never down"),
            (None, None) if self.site.quality.is_none() => "never down".to_string(),
            (None, None) => "neither down nor poor".to_string(),
        };
        let mut text = format!("In {measured} of measurements, the internet was {verdict}.");
        text.extend(self.describe_unanswered());
        if let Some(outage) = worst(&self.outages) {
            let times =
                self.describe_times(outage.from, millis(outage.length), outage.until.is_some());
            text += &format!(" The worst outage {times}.");
        }
        text.extend(self.describe_worst_poor());
        text
    }

    /// Describes the time in which nothing is known about the line, because every far end was down.
    fn describe_unanswered(&self) -> Option<String> {
        let time = &self.site.unanswered;
        let longest = time.iter().max_by_key(|span| span.length())?;
        let subject = if time.iter().count() == 1 { "That" } else { "The longest such time" };
        Some(format!(
            " For another {}, no public host answered, so the internet may have been down. {subject} began {}.",
            format_spaced_length(time.total_ms()),
            self.report.describe_moment(longest.from)
        ))
    }

    /// Describes the poor period that has the worst incident, with each symptom and grade in it.
    fn describe_worst_poor(&self) -> Option<String> {
        let began = worst(&self.symptoms)?.from;
        let period = self.poor.periods.iter().find(|period| period.contains(began))?;
        let incidents = self.symptoms.iter().filter(|incident| period.contains(incident.from));
        let ms = self.poor.time.overlap_ms(period.from, period.until);
        let mut extents = Vec::new();
        for symptom in Symptom::ALL {
            for grade in [Grade::Severe, Grade::Mild] {
                let alike = incidents.clone().filter(|incident| match incident.kind {
                    IncidentKind::Degraded(how, _) => (how.symptom, how.grade) == (symptom, grade),
                    _ => false,
                });
                let worst = alike.max_by_key(|incident| incident.harm());
                extents.extend(worst.and_then(|incident| self.describe_extent(incident, ms)));
            }
        }
        let has_ended = incidents.clone().all(|incident| incident.until.is_some());
        let times = self.describe_times(period.from, ms, has_ended);
        let mut text = format!(" The worst poor period {times}, with {}.", extents.join(" and "));
        if self.down.time.overlaps(*period) {
            text += " That length leaves out the time in which the internet was down.";
        }
        Some(text)
    }

    /// Describes the figure of `incident`, with its length if it fills only part of a period of `period_ms`.
    fn describe_extent(&self, incident: &SiteIncident<'_>, period_ms: u64) -> Option<String> {
        let IncidentKind::Degraded(how, extent) = incident.kind else { return None };
        let mut text = extent.describe().unwrap_or_else(|| how.symptom.name().to_string());
        let usual_us = self.site.quality.and_then(|quality| quality.usual_us());
        if let Some(us) = usual_us.filter(|us| extent.is_well_above(*us)) {
            text += &format!(" instead of the usual {}", format_latency(us));
        }
        let whole_ms = self.poor.time.overlap_ms(incident.from, incident.span().until);
        let seen_ms = self.poor_ms_of(incident);
        let own_ms = if whole_ms > seen_ms + CHANCE_PAUSE_MAX_MS { seen_ms } else { whole_ms };
        if own_ms < period_ms - period_ms / 20 {
            text += &format!(" (for {} of it)", format_spaced_length(own_ms));
        }
        Some(text)
    }

    fn poor_ms_of(&self, incident: &SiteIncident<'_>) -> u64 {
        let Span { from, until } = self.span_of_figure(incident);
        self.poor.time.overlap_ms(from, until)
    }

    /// Returns the time to which the figure of `incident` applies. Mild loss stays open for a while
    /// after its last sign, and what has been measured since then is not part of its figure.
    fn span_of_figure(&self, incident: &SiteIncident<'_>) -> Span {
        let whole = incident.span();
        let Some(seen_at) = incident.mild_loss_seen_at else { return whole };
        let rest = Span { from: seen_at.clamp(whole.from, whole.until), ..whole };
        let is_measured = self.report.samples.during([rest]).loss().1 > 0;
        if is_measured { Span { until: rest.from, ..whole } } else { whole }
    }

    /// Returns the quality while the internet was poor. Incidents of loss count with their own figures,
    /// because the minutes in the records begin and end at other times.
    fn quality_while_poor(&self) -> QualitySummary {
        let samples = &self.report.samples;
        let mut spans = Vec::new();
        let mut lost_ms = 0.0;
        for incident in &self.symptoms {
            if let IncidentKind::Degraded(_, Extent::Loss(loss @ Ratio(_, 1..))) = incident.kind {
                spans.push(self.span_of_figure(incident));
                lost_ms += loss.fraction() * self.poor_ms_of(incident) as f64;
            }
        }
        let quality = samples.during(self.poor.time.iter());
        if spans.is_empty() {
            return quality;
        }
        let rest = self.poor.time.clone().without(&Spans::new(spans));
        if let loss @ Ratio(_, 1..) = samples.during(rest.iter()).loss() {
            lost_ms += loss.fraction() * rest.total_ms() as f64;
        }
        quality.with_loss(Ratio(lost_ms.ceil() as u64, self.poor.ms()))
    }

    fn describe_times(&self, from: Wall, ms: u64, has_ended: bool) -> String {
        let verb = if has_ended { "lasted" } else { "had not ended after" };
        format!(
            "began {} and {verb} {}",
            self.report.describe_moment(from),
            format_spaced_length(ms)
        )
    }

    /// Returns the sentences that say how the LAN did, and what else happened at the site.
    pub fn describe_lan(&self) -> Vec<String> {
        let mut sentences = Vec::new();
        if !self.poor.time.is_empty() {
            sentences.push(self.describe_lan_while_poor());
        }
        let answered = "The LAN worked and the router answered during";
        sentences.extend(match (self.outages_with_router(), self.outages.len()) {
            (_, 0) => None,
            (0, _) => Some(
                "It is not known whether the router answered while the internet was down.".into(),
            ),
            (_, 1) => Some(format!("{answered} the outage.")),
            (count, all) if count == all => Some(format!("{answered} every outage.")),
            (count, all) => Some(format!("{answered} at least {count} of the {all} outages.")),
        });
        let (inside, rest): (Vec<_>, Vec<_>) =
            self.others.iter().partition(|it| is_inside(it.kind));
        for (label, incidents) in
            [("Faults inside the building", inside), ("Other incidents", rest)]
        {
            if !incidents.is_empty() {
                sentences.push(format!(
                    "{label}, not counted against the line: {}.",
                    summarise(&incidents, &IncidentKind::label, format_spaced_length)
                ));
            }
        }
        sentences
    }

    fn describe_lan_while_poor(&self) -> String {
        let quality = self.quality_while_poor();
        let Some(gateway) = quality.gateway() else {
            return "There are no figures for the LAN while the internet was poor.".to_string();
        };
        let subject = if blame_lan(&quality).is_some() {
            "The LAN may have added to the poor periods, because the site's own router"
        } else {
            "The poor periods arose beyond the site's own router, which"
        };
        format!(
            "{subject} answered across the LAN in {} with {} loss at those times.",
            in_ms(gateway.p50_us),
            gateway.loss().short_percent().unwrap_or_default()
        )
    }

    fn outages_with_router(&self) -> usize {
        let outages = self.site.outages.iter().filter(|outage| outage.is_of_line());
        let answered = outages.filter(|outage| match outage.router {
            Some(state) => state == RouterState::Up,
            None => outage.evidence == Some(PathEvidence::Provider),
        });
        answered.count()
    }

    /// Compares the bad times with the others. Returns nothing if there were no bad times.
    pub fn phases(&self) -> Vec<Phase> {
        if self.poor.time.is_empty() && self.inside.is_empty() {
            return Vec::new();
        }
        let rest = self.site.working.clone().without(&self.poor.time).without(&self.inside);
        let mut phases = Vec::new();
        let during = |time: &Spans| self.report.samples.during(time.iter());
        for (key, label, time, quality) in [
            (
                "while_poor",
                "While the internet was poor",
                &self.poor.time,
                self.quality_while_poor(),
            ),
            ("during_lan_faults", "During faults of the LAN", &self.inside, during(&self.inside)),
            ("otherwise", "At other times", &rest, during(&rest)),
        ] {
            if quality.latency().is_some() {
                phases.push(Phase { key, label, ms: time.total_ms(), quality });
            }
        }
        phases
    }

    /// Writes the members of the JSON object `line`.
    pub fn write(&self, o: &mut Object<'_>) {
        let quality = self.site.quality.unwrap_or_default();
        let (peak_us, peak_at) = self.report.samples.peak().unzip();
        o.str("summary", &self.summary())
            .u64("measured_ms", self.report.site_uptime(self.site).known_ms)
            .u64("unmeasured_ms", self.site.unmeasured.total_ms())
            .u64("outages", self.down.count() as u64)
            .u64("outages_with_router_up", self.outages_with_router() as u64)
            .u64("down_ms", self.down.ms())
            .u64("poor_periods", self.poor.count() as u64)
            .u64("poor_ms", self.poor.ms());
        write_quality(o, &quality);
        o.or_null("jitter_us", quality.latency().and_then(|latency| latency.jitter_us))
            .or_null("usual_us", quality.usual_us())
            .or_null("lookup_us", quality.lookup_us())
            .or_null("peak_latency_us", peak_us)
            .or_null("peak_at", peak_at);
        for (key, incidents) in [("worst_outage", &self.outages), ("worst_poor", &self.symptoms)] {
            match worst(incidents) {
                Some(incident) => {
                    o.object(key, |o| self.report.write_incident(o, self.site, incident))
                }
                None => o.or_null(key, None::<Wall>),
            };
        }
        for phase in self.phases() {
            o.object(phase.key, |o| write_quality(o.u64("duration_ms", phase.ms), &phase.quality));
        }
    }
}

pub(super) fn write_quality(o: &mut Object<'_>, quality: &QualitySummary) {
    let gateway = quality.gateway();
    o.or_null("p50_us", quality.latency().map(|latency| latency.p50_us))
        .f64("loss", quality.loss().fraction())
        .or_null("gateway_p50_us", gateway.map(|gateway| gateway.p50_us))
        .f64("gateway_loss", gateway.map_or_default(GatewayQuality::loss).fraction());
}

/// Formats a latency in the one unit that makes the LAN comparable with the line.
fn in_ms(us: u64) -> String {
    format!("{}ms", format_ms(Some(us)))
}

fn is_inside(kind: IncidentKind) -> bool {
    match kind {
        IncidentKind::Outage(outage) => outage.is_of_network() && !outage.is_of_line(),
        IncidentKind::Degraded(condition, _) => condition.place == LossPlace::Lan,
        _ => false,
    }
}

/// Returns the incident with the most [harm](SiteIncident::harm). In that ranking, every 50 ms of latency
/// counts as 1 % loss, and drop-outs count as 4.5 %.
fn worst<'i, 'r>(incidents: &'i [SiteIncident<'r>]) -> Option<&'i SiteIncident<'r>> {
    incidents.iter().max_by_key(|incident| incident.harm())
}

/// Returns words such as `3 times, for 12 min in total`, or `None` if there was no period.
fn describe_total(total: &Total) -> Option<String> {
    let length = format_spaced_length(total.ms());
    match total.count() as u64 {
        0 => None,
        1 => Some(format!("once, for {length}")),
        count => Some(format!("{}, for {length} in total", format_times(count))),
    }
}
