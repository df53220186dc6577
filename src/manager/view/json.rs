//! Serializes the current state as JSON. The format is shared by `status`, the API and reports.

use crate::base::json::{Members, Object, document};
use crate::manager::alerts::receiver::Receiver;
use crate::manager::board::{AgentStatus, RowStatus, Snapshot, TargetStatus};
use crate::manager::evaluate::site::CurrentLine;
use crate::manager::export::ExportRow;
use crate::manager::silences::Cause;
use crate::model::Wall;
use crate::model::line::GatewayQuality;

/// Returns the document that `status --json` prints.
pub fn status(snapshot: &Snapshot, receivers: &[Receiver], exports: &[ExportRow]) -> String {
    document(|o| {
        o.objects("targets", snapshot.targets(), |o, target| write_target(o, &target))
            .objects("agents", &snapshot.agents, write_agent)
            .objects("invited", &snapshot.invited, |o, (name, can_join)| {
                o.field("name", name).flag("expired", !can_join);
            })
            .objects("alerts", receivers, write_receiver)
            .objects("exports", exports, write_export)
            .object("fleet", |o| {
                let (since, problems) = snapshot.rejection.clone().unzip();
                o.or_null("rejected", problems).or_null("rejected_since", since);
            });
    })
}

/// Writes the fields of a target, including one entry for each agent that probes it.
pub fn write_target(o: &mut Object<'_>, target: &TargetStatus<'_>) {
    // For scripts, `alerts=false` is a permanent silence.
    let muted =
        if target.muted == Some(Cause::AlertsOff) { Some(Cause::Silence) } else { target.muted };
    o.field("name", target.name)
        .field("address", target.address)
        .field("state", &target.state)
        .or_null("since", target.since)
        .or_null("last_us", target.last_us)
        .or_null("why", target.why)
        .field("flapping", &target.flapping)
        .flag("lossy", target.is_lossy)
        .or_null("muted", muted)
        .flag("paused", target.is_paused())
        .field("partly_since", &target.partial_outage_since)
        .field("cert_until", &target.certificate.map(|certificate| certificate.until))
        .field("cert", &target.certificate.and_then(|certificate| certificate.flaw))
        .field("issuer", &target.certificate.map(|certificate| certificate.issuer.clone()))
        .field("cert_trust", &target.certificate.and_then(|certificate| certificate.trust))
        .objects("agents", &target.rows, |o, row| write_row(o, row));
}

fn write_row(o: &mut Object<'_>, row: &RowStatus) {
    let latest = row.recent_stats();
    o.field("name", &row.agent)
        .field("state", &row.state)
        .or_null("at", row.at)
        .or_null("us", row.us)
        .or_null("why", row.why)
        .or_null("p50_us", latest.p50_us)
        .or_null("p95_us", latest.p95_us)
        .f64("loss", row.loss.fraction())
        .flag("lossy", row.is_lossy)
        .field("flapping", &row.flapping);
}

/// Writes the fields of an agent.
pub fn write_agent(o: &mut Object<'_>, agent: &AgentStatus) {
    let link = agent.link.clone().unwrap_or_default();
    let trouble = if link.spool_error.is_empty() {
        link.unstored.or_else(|| agent.blindness.first().cloned())
    } else {
        Some(link.spool_error)
    };
    o.field("name", &agent.name)
        .field("connected", &link.connected)
        .flag("revoked", link.is_revoked)
        .or_null("id", link.id)
        .or_null("last_seen", link.last_seen)
        .or_null("revision", link.revision.parse::<u64>().ok())
        .field("pending", &link.pending)
        .field("to_fetch", &link.to_fetch)
        .field("held", &link.held)
        .or_null("clock_offset_ms", link.clock_offset_ms)
        .or_null("rejected", link.rejected)
        .or_null("trouble", trouble)
        .flag("guessing", agent.is_guessing)
        .or_null("uplink_down", agent.uplink_down)
        .f64("loss", agent.loss.fraction())
        .object("line", |o| write_line(o, &agent.line));
}

fn write_line(o: &mut Object<'_>, line: &CurrentLine) {
    let latency = line.quality.latency();
    let gateway = line.quality.gateway();
    o.field("state", &line.state)
        .f64("loss", line.quality.loss().fraction())
        .flag("unconfirmed", line.quality.is_unconfirmed())
        .or_null("p50_us", latency.map(|latency| latency.p50_us))
        .or_null("jitter_us", latency.and_then(|latency| latency.jitter_us))
        .or_null("provider", line.provider)
        .or_null("public_address", line.public_address)
        .or_null("backup", line.is_backup)
        .or_null("usual_us", line.usual_us)
        .or_null("gateway_p50_us", gateway.map(|gateway| gateway.p50_us))
        .f64("gateway_loss", gateway.map_or_default(GatewayQuality::loss).fraction())
        .or_null("lookup_us", line.quality.lookup_us());
    o.objects("symptoms", line.symptoms.values(), |o, period| {
        period.condition.write_members(o);
        period.extent().write(o);
        o.field("since", &period.from);
    });
}

fn write_receiver(o: &mut Object<'_>, receiver: &Receiver) {
    o.field("name", &receiver.rule.name).field("delivered", &receiver.state.delivered);
    write_deliveries(o, receiver.state.delivered_at, receiver.failure());
    if !receiver.refused_recipients().is_empty() {
        o.field("refused_recipients", &receiver.refused_recipients().to_vec());
    }
}

fn write_export(o: &mut Object<'_>, (rule, progress): &ExportRow) {
    o.field("name", &rule.name)
        .field("destination", &rule.url.origin())
        .field("delivered", &progress.delivered)
        .field("missed", &progress.missed)
        .field("refused", &progress.refused);
    write_deliveries(o, progress.delivered_at, progress.failing.as_ref());
}

/// Writes the delivery status fields that alert receivers and exports have in common.
fn write_deliveries(o: &mut Object<'_>, last: Option<Wall>, failing: Option<&(Wall, String)>) {
    o.or_null("delivered_at", last)
        .or_null("failing_since", failing.map(|(since, _)| *since))
        .or_null("failing", failing.map(|(_, reason)| reason.clone()));
}
