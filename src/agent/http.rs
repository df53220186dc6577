//! The agent's HTTP server, which receives check-ins from monitored jobs and runs probes on demand
//! like `blackbox_exporter`.
//!
//! An address that is not a configured target is only probed if `--allow` permits it. The results
//! of on-demand probes are not recorded.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use super::Agent;
use super::heartbeat_route::HeartbeatRoute;
use crate::base::error::Result;
use crate::base::units::{AddressFilter, parse_seconds};
use crate::config::{Exchange, MODULE_DEFAULT, MODULE_TIMEOUT_MAX, ProbeModule};
use crate::model::budget::{Cost, Resource};
use crate::model::metrics::{self, Exposition, PHASES, seconds, tls_metrics};
use crate::model::record::phase_keys;
use crate::model::{FailureKind, ProbeSettings, Sample, Target, TargetAddress, Wall, Want};
use crate::net::http::access::Access;
use crate::net::http::reply::Reply;
use crate::net::http::request::{Request, method_not_allowed};
use crate::net::http::server::{self, Answer};
use crate::net::resolve::Resolver;
use crate::net::tls;
use crate::probe::allowance::Allowance;
use crate::probe::tcp::OpenConnection;
use crate::probe::{ProbeRequest, probe_once};
use crate::sys::files::write_process_metrics;
use crate::sys::{budget, clock, environment};

/// The probe timeout if neither the probe module nor the Prometheus scrape request specifies one.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);
/// A probe ends this long before the Prometheus scrape would time out, as in `blackbox_exporter`.
const TIMEOUT_MARGIN: Duration = Duration::from_millis(500);
const TIMEOUT_HEADER: &str = "x-prometheus-scrape-timeout-seconds";

pub struct WebOptions {
    pub access: Arc<Access>,
    pub modules: Vec<ProbeModule>,
    /// The addresses that HTTP clients may ask the agent to probe (`--allow`). If `None`, they may
    /// only ask for the agent's configured targets.
    pub allowed: Option<AddressFilter>,
}

struct AgentWeb {
    agent: Arc<Agent>,
    options: WebOptions,
    started: Wall,
}

/// Starts the HTTP server and returns the address that it is bound to.
pub fn start(agent: &Arc<Agent>, options: WebOptions) -> Result<SocketAddr> {
    let access = Arc::clone(&options.access);
    let web = AgentWeb { agent: Arc::clone(agent), options, started: clock::wall() };
    // Allow a connection for each probe that fits. Each uses two descriptors and a thread.
    let capacity = budget::ledger().capacity();
    let probes_max = (capacity.of(Resource::Descriptors) / 2).min(capacity.of(Resource::Tasks));
    server::start(&access, probes_max as usize, move |request| answer(&web, request))
}

/// Routes an HTTP request. Heartbeat check-ins and `/healthz` are exempt from access control.
fn answer(web: &AgentWeb, request: &Request) -> Answer {
    if request.is_check_in() {
        return HeartbeatRoute(Arc::clone(&web.agent.prober)).answer(request).into();
    }
    if !request.is_read_only() {
        return method_not_allowed().into();
    }
    if request.path == "/healthz" {
        return Reply::text(200, "ok").into();
    }
    if let Err(reply) = web.options.access.grant(request) {
        return reply.into();
    }
    match request.path.as_str() {
        // Refuse requests from web pages. A cross-site page can't read the response, but it could
        // still make the agent connect to an address.
        "/probe" if request.may_come_from_a_page() => {
            Reply::text(403, "web pages may not start probes: use curl or Prometheus")
        }
        "/probe" => handle_probe(web, request).unwrap_or_else(|refusal| refusal),
        "/metrics" => {
            let mut out = Exposition::default();
            write_process_metrics(&mut out, "tcpmon-agent", web.started);
            Reply::new(metrics::CONTENT_TYPE, out.finish())
        }
        _ => Reply::text(
            404,
            "not found; try /probe?target=HOST:PORT&module=NAME, /metrics or /healthz",
        ),
    }
    .into()
}

/// Runs the probe that `request` describes and returns its metrics. If the probe can't be run, the
/// error is the response to send instead.
fn handle_probe(web: &AgentWeb, request: &Request) -> Result<Reply, Reply> {
    let text = request.query("target").unwrap_or_default();
    let address: TargetAddress = text.parse().map_err(|expected: String| {
        Reply::text(400, &format!("target: {expected}, found \"{text}\""))
    })?;
    let name = request.query("module").filter(|name| !name.is_empty()).unwrap_or(MODULE_DEFAULT);
    let Some(module) = web.options.modules.iter().find(|module| module.name.as_str() == name)
    else {
        return Err(Reply::text(400, &format!("module: unknown module {name}")));
    };

    let needs_tcp = module.want != Want::Open || module.exchange != Exchange::default();
    if needs_tcp && !address.kind.uses_tcp() {
        let text = format!("module: {name} only applies to a TCP address (HOST:PORT)");
        return Err(Reply::text(400, &text));
    }

    let reach = match &web.options.allowed {
        Some(reach) => reach,
        None if web.agent.recorder.has_target_at(&address) => &web.agent.prober.reach,
        None => {
            let text = format!("{address} is not a target of this agent; --allow permits others");
            return Err(Reply::text(403, &text));
        }
    };
    let target = target(module, address, timeout(module.timeout, scraper_timeout(request)?));
    // Use a fresh resolver, so that the probe neither gets cached addresses nor queues behind other
    // lookups.
    let resolver = Resolver::default();
    // Count the client's connection too.
    let allowance = Allowance::on_demand(&target, &resolver, Cost::DESCRIPTOR)
        .map_err(|lacking| Reply::text(503, &format!("too many probes in progress: {lacking}")))?;
    let request = ProbeRequest {
        allowance: &allowance,
        resolver: &resolver,
        heartbeats: &web.agent.prober.heartbeats,
        reach,
        target: &target,
        retries: target.retries,
        due: clock::mono(),
        is_first: true,
    };
    let (sample, connection) = probe_once(request).map_err(|text| Reply::text(503, &text))?;
    let text = format_metrics(&sample, &target, connection.as_ref());
    if let Some(connection) = connection {
        connection.allow_greeting().close(target.timeout);
    }
    Ok(Reply::new(metrics::CONTENT_TYPE, text))
}

fn scraper_timeout(request: &Request) -> Result<Option<Duration>, Reply> {
    let invalid = || Reply::text(400, "X-Prometheus-Scrape-Timeout-Seconds: expected seconds");
    request.header(TIMEOUT_HEADER).map(|text| parse_seconds(text).ok_or_else(invalid)).transpose()
}

/// Returns the shorter of the probe module's configured timeout and the Prometheus scrape timeout.
/// The scrape timeout is first reduced to leave time for sending the response.
fn timeout(module: Option<Duration>, scraper: Option<Duration>) -> Duration {
    let scraper = scraper.filter(|scraper| !scraper.is_zero());
    let scraper = scraper.map(|scraper| scraper.saturating_sub(TIMEOUT_MARGIN).max(scraper / 2));
    let shortest = module.into_iter().chain(scraper).min();
    shortest.unwrap_or(TIMEOUT_DEFAULT).min(MODULE_TIMEOUT_MAX)
}

fn target(module: &ProbeModule, address: TargetAddress, timeout: Duration) -> Target {
    let mut settings = ProbeSettings {
        kind: address.kind,
        interval: timeout,
        timeout,
        family: module.family,
        want: module.want,
        ..ProbeSettings::default()
    };
    // Allow references to this process's environment, because the modules file is trusted local
    // configuration.
    module.exchange.apply_to(&mut settings, &address.endpoint, &environment::variable);
    Target::new(module.name.clone(), address.endpoint, settings)
}

/// Formats a probe's result as Prometheus metrics, using the same names as `blackbox_exporter`.
fn format_metrics(sample: &Sample, target: &Target, connection: Option<&OpenConnection>) -> String {
    let mut out = Exposition::default();
    let failure_kind = sample.failure_kind();
    let dns = sample.phases.dns.map_or(0.0, seconds);
    let is_mismatch = failure_kind == Some(FailureKind::Mismatch);
    let ip_version =
        sample.probed_ip(target).map_or(0.0, |ip| if ip.is_ipv4() { 4.0 } else { 6.0 });
    let mismatch_help =
        "probe_failed_due_to_regex gauge Whether the response did not match the script.";
    for (description, value) in [
        ("probe_dns_lookup_time_seconds gauge How long the DNS lookup took.", dns),
        ("probe_duration_seconds gauge How long the probe took to complete.", seconds(sample.us)),
        (mismatch_help, f64::from(is_mismatch)),
        ("probe_ip_protocol gauge The IP version, 4 or 6; 0 without an address.", ip_version),
        ("probe_success gauge Whether the probe succeeded.", f64::from(sample.ok())),
    ] {
        out.single(description, value);
    }
    out.family("probe_tcp_duration_seconds gauge How long each phase took; first_byte and match count from the end of connect or tls.");
    for (phase, (_, us)) in PHASES.iter().zip(phase_keys(&sample.phases)) {
        if let Some(us) = us {
            out.sample(&[("phase", phase)], seconds(us));
        }
    }
    out.family("probe_failure_reason gauge Why the probe failed: 1 for the reason.");
    for reason in FailureKind::ALL {
        out.sample(&[("reason", reason.as_str())], f64::from(failure_kind == Some(reason)));
    }
    out.write(sample.tls.as_slice(), |_| Vec::new(), |tls| tls_metrics(tls));
    if let Some(labels) =
        connection.and_then(|connection| tls::labels(&connection.connection.certificate))
    {
        out.family("probe_ssl_last_chain_info gauge The server's own certificate.");
        out.sample(&labels.each_ref().map(|(name, value)| (*name, &**value)), 1.0);
    }
    out.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shorter_timeout_is_used_and_leaves_time_to_answer() {
        let s = Duration::from_secs_f64;
        for (module, scraper, expected) in [
            (None, None, 10.0),
            (Some(5.0), None, 5.0),
            (None, Some(10.0), 9.5),
            (Some(5.0), Some(10.0), 5.0),
            (Some(5.0), Some(2.0), 1.5),
            (None, Some(0.25), 0.125),
            (None, Some(0.0), 10.0),
            (None, Some(900.0), 120.0),
        ] {
            assert_eq!(
                timeout(module.map(s), scraper.map(s)),
                s(expected),
                "{module:?} {scraper:?}"
            );
        }
    }
}
