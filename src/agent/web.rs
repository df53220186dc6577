//! The agent's HTTP server: probes on demand, like the TCP modules of blackbox_exporter.
//!
//! Always: addresses that are no configured targets are probed only if `--allow` permits it. Probes
//! on demand are not recorded.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use super::Agent;
use crate::clock;
use crate::config::{MODULE_DEFAULT, MODULE_TIMEOUT_MAX, ProbeModule};
use crate::error::Result;
use crate::files::{files_max, write_process};
use crate::http::access::Access;
use crate::http::reply::Reply;
use crate::http::request::{Request, method_not_allowed};
use crate::http::server::{self, Answer};
use crate::metrics::{self, Exposition, PHASES, of_tls, seconds};
use crate::model::{Sample, Target, Terms, Wall, Why};
use crate::net::resolve::Resolver;
use crate::probe::{self, Visit};
use crate::record::phase_keys;
use crate::tls;
use crate::units::{HostPort, Reach, parse_seconds};

/// Most probes at once: those of 2,000 services, of which none answers. Each takes a thread, and two of
/// the connections that this process may have.
const PROBES_MAX: usize = 2_000;
/// The timeout if neither the module nor the scraper gives one.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);
/// The probe ends this much before the scraper's timeout, as with blackbox_exporter.
const TIMEOUT_MARGIN: Duration = Duration::from_millis(500);
const TIMEOUT_HEADER: &str = "x-prometheus-scrape-timeout-seconds";

pub struct WebOptions {
    pub access: Arc<Access>,
    pub modules: Vec<ProbeModule>,
    /// Other addresses that may be probed; `None`: none.
    pub allowed: Option<Reach>,
}

struct AgentWeb {
    agent: Arc<Agent>,
    options: WebOptions,
    started: Wall,
    /// Probes under way, and most of them.
    probes: AtomicUsize,
    probes_max: usize,
}

/// Begins to answer HTTP. Returns the bound address.
pub fn start(agent: &Arc<Agent>, options: WebOptions) -> Result<SocketAddr> {
    let access = Arc::clone(&options.access);
    let (agent, started, probes) = (Arc::clone(agent), clock::wall(), AtomicUsize::new(0));
    let probes_max = files_max().map_or(PROBES_MAX, |files| PROBES_MAX.min(files as usize / 3));
    let web = AgentWeb { agent, options, started, probes, probes_max };
    server::start(&access, probes_max, move |request| answer(&web, request))
}

fn answer(web: &AgentWeb, request: &Request) -> Answer {
    if !request.only_reads() {
        return method_not_allowed().into();
    }
    if request.path == "/healthz" {
        return Reply::text(200, "ok").into();
    }
    if let Err(reply) = web.options.access.grant(request) {
        return reply.into();
    }
    match request.path.as_str() {
        // A page of another site could not read the answer, but could make the agent connect.
        "/probe" if request.may_come_from_a_page() => {
            Reply::text(403, "web pages may not start probes: use curl or Prometheus")
        }
        "/probe" => {
            let has_room = web.probes.fetch_add(1, Ordering::Relaxed) < web.probes_max;
            let busy =
                || Reply::text(503, &format!("{} other probes are under way", web.probes_max));
            let probed = if has_room { probe_asked(web, request) } else { Err(busy()) };
            web.probes.fetch_sub(1, Ordering::Relaxed);
            probed.unwrap_or_else(|refusal| refusal)
        }
        "/metrics" => {
            let mut out = Exposition::default();
            write_process(&mut out, "tcpmon-agent", web.started);
            Reply::new(metrics::KIND, out.finish())
        }
        _ => {
            Reply::text(404, "there is /probe?target=HOST:PORT&module=NAME, /metrics, and /healthz")
        }
    }
    .into()
}

/// A probe on demand. Errors: why there is none.
fn probe_asked(web: &AgentWeb, request: &Request) -> Result<Reply, Reply> {
    let bad = |text: String| Reply::text(400, &text);
    let text = request.query("target").unwrap_or_default();
    let wrong = |expected: String| bad(format!("target: {expected}, found \"{text}\""));
    let address: HostPort = text.parse().map_err(wrong)?;
    let name = request.query("module").filter(|name| !name.is_empty()).unwrap_or(MODULE_DEFAULT);
    let module = web.options.modules.iter().find(|m| m.name.as_str() == name);
    let module = module.ok_or_else(|| bad(format!("module: unknown module {name}")))?;
    let anywhere = Reach::default();
    let reach = match &web.options.allowed {
        Some(reach) => reach,
        None if web.agent.recorder.probes(&address) => &anywhere,
        None => {
            let text = format!("{address} is not a target of this agent; --allow permits others");
            return Err(Reply::text(403, &text));
        }
    };
    let target = target(module, address, timeout(module.timeout, scraper_timeout(request)?));
    // Names are looked up anew, and wait for no others.
    let resolver = Resolver::default();
    let (sample, visit) = probe::once(&resolver, reach, &target, target.retries, clock::mono())
        .map_err(|text| Reply::text(503, &text))?;
    let text = metrics_of(&sample, &target, visit.as_ref());
    if let Some(visit) = visit {
        visit.as_stranger().leave(target.timeout);
    }
    Ok(Reply::new(metrics::KIND, text))
}

fn scraper_timeout(request: &Request) -> Result<Option<Duration>, Reply> {
    let refusal = || Reply::text(400, "X-Prometheus-Scrape-Timeout-Seconds: expected seconds");
    let read = |text| parse_seconds(text).ok_or_else(refusal);
    request.header(TIMEOUT_HEADER).map(read).transpose()
}

/// The shorter timeout of the module and the scraper.
fn timeout(module: Option<Duration>, asked: Option<Duration>) -> Duration {
    let asked = asked.filter(|asked| !asked.is_zero());
    let asked = asked.map(|asked| asked.saturating_sub(TIMEOUT_MARGIN).max(asked / 2));
    let least = module.into_iter().chain(asked).min();
    least.unwrap_or(TIMEOUT_DEFAULT).min(MODULE_TIMEOUT_MAX)
}

fn target(module: &ProbeModule, address: HostPort, timeout: Duration) -> Target {
    let (family, want, script) = (module.family, module.want, module.exchange.expand(&address));
    let terms = Terms { interval: timeout, timeout, family, want, script, ..Terms::default() };
    Target::new(module.name.clone(), address, terms)
}

/// A probe's result as metrics, with the names of blackbox_exporter.
fn metrics_of(sample: &Sample, target: &Target, visit: Option<&Visit>) -> String {
    let mut out = Exposition::default();
    let addr = sample.addr.as_deref().copied().or(target.address.literal());
    let why = sample.failure.as_ref().map(|failure| failure.why);
    let (dns, is_wrong) = (sample.phases.dns.map_or(0.0, seconds), why == Some(Why::Mismatch));
    let version = addr.map_or(0.0, |addr| if addr.is_ipv4() { 4.0 } else { 6.0 });
    let wrong = "probe_failed_due_to_regex gauge Whether the reply was not the expected one.";
    for (about, value) in [
        ("probe_dns_lookup_time_seconds gauge How long the name took to be looked up.", dns),
        ("probe_duration_seconds gauge How long the probe took to complete.", seconds(sample.us)),
        (wrong, f64::from(is_wrong)),
        ("probe_ip_protocol gauge The IP version, 4 or 6; 0 without an address.", version),
        ("probe_success gauge Whether the probe succeeded.", f64::from(sample.ok())),
    ] {
        out.single(about, value);
    }
    out.family("probe_tcp_duration_seconds gauge How long each phase took; first_byte and match count from the end of connect or tls.");
    for (phase, (_, us)) in PHASES.iter().zip(phase_keys(&sample.phases)) {
        us.into_iter().for_each(|us| out.sample(&[("phase", phase)], seconds(us)));
    }
    out.family("probe_failure_reason gauge Why the probe failed: 1 for the reason.");
    for reason in Why::ALL {
        out.sample(&[("reason", reason.as_str())], f64::from(why == Some(reason)));
    }
    out.write(sample.tls.as_slice(), |_| Vec::new(), |tls| of_tls(tls));
    if let Some(labels) = visit.and_then(|visit| tls::labels(&visit.line.certificate)) {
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
        for (module, asked, expected) in [
            (None, None, 10.0),
            (Some(5.0), None, 5.0),
            (None, Some(10.0), 9.5),
            (Some(5.0), Some(10.0), 5.0),
            (Some(5.0), Some(2.0), 1.5),
            (None, Some(0.25), 0.125),
            (None, Some(0.0), 10.0),
            (None, Some(900.0), 120.0),
        ] {
            assert_eq!(timeout(module.map(s), asked.map(s)), s(expected), "{module:?} {asked:?}");
        }
    }
}
