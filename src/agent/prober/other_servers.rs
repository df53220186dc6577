//! Runs a check at another address of its name, to notice a broken server.
//!
//! The schedule decides when. Such a try runs on the worker that has just recorded a probe's result, while
//! other workers take the next probes.

use std::net::IpAddr;
use std::time::Duration;

use super::{Prober, lock};
use crate::base::units::{AddressFilter, AddressScope};
use crate::model::budget::{Class, Cost};
use crate::model::{Failure, FailureKind, Name, Sample, Target};
use crate::net::listen::is_routed_to_self;
use crate::probe::allowance::Allowance;
use crate::probe::schedule::{Demand, Job};
use crate::probe::{ProbeRequest, complete_message, probe_once};
use crate::sys::budget::Permit;
use crate::sys::clock;

/// The pause between a probe and a try, which is also limited to a quarter of the interval. Both addresses
/// may lead to one server, and nginx answers 503 to a client that exceeds its rate limit.
const PAUSE: Duration = Duration::from_secs(2);

impl Prober {
    /// Adds any wrong answer of the previous try to `sample`. If a try is due, returns the probe's address.
    #[inline(never)]
    pub(super) fn follow_tries(&self, job: &Job, sample: &mut Sample) -> Option<IpAddr> {
        let usual = sample.addr.as_ref().filter(|_| job.target.has_exchange())?.ip();
        let schedule = &mut lock(&self.pool).schedule;
        let is_due = schedule.other_servers(job)?.follow(sample);
        (is_due && schedule.has_room_for_try(job, clock::mono())).then_some(usual)
    }

    /// Tries an address besides the `usual` one. Returns `None` if there is none, or no room in the budget.
    #[inline(never)]
    pub(super) fn try_other_server(&self, job: &Job, usual: IpAddr) -> Option<()> {
        let target = &job.target;
        let scope = |ip| AddressScope::classify(ip, is_routed_to_self);
        let mut candidates =
            Vec::from_iter(self.resolver.cached(&target.address)?.iter().map(|addr| addr.ip()));
        // Something else often answers at the public address of a device in the LAN.
        candidates.retain(|&ip| {
            ip != usual
                && target.family.includes(ip)
                && self.reach.denial_reason(ip).is_none()
                && scope(ip) == scope(usual)
        });
        let cost = Cost::THREAD.plus(Cost::DESCRIPTOR).plus(Cost::EXCHANGE);
        let allowance =
            Allowance::new(Permit::take(Class::Draining, cost).ok()?, Demand::default());
        let ip =
            lock(&self.pool).schedule.other_servers(job)?.begin(&candidates, target.interval)?;

        clock::sleep(PAUSE.min(target.interval / 4));
        let request = ProbeRequest {
            // This keeps redirects on the same server, and the resolver from preferring its address.
            reach: &AddressFilter::only(ip),
            // Under the target's own name, this server's ciphers would be remembered for the usual one.
            target: &Target { name: Name::default(), ..Target::clone(target) },
            retries: 0,
            ..self.request(job, &allowance)
        };
        let failure = find_wrong_answer(request, ip.is_ipv4() == usual.is_ipv4());
        lock(&self.pool).schedule.other_servers(job)?.finish(failure);
        Some(())
    }
}

/// Runs a try, and returns its failure if the server is to blame.
fn find_wrong_answer(request: ProbeRequest<'_>, is_same_family: bool) -> Option<Failure> {
    let (mut sample, connection) = probe_once(request).ok()?;
    // If a connection fails, clients fall back to another address too.
    let connection = connection?;
    let is_excused = connection.is_other_site || sample.is_unknown() || sample.is_rate_limited();
    connection.close(request.target.interval);
    // This site's own IPv6 may be what stalls, and so may a lossy path.
    let is_path_sound = is_same_family && !sample.is_syn_retransmitted();
    complete_message(&mut sample, request);
    sample.failure.filter(|it| !is_excused && (it.why == FailureKind::Mismatch || is_path_sound))
}

// Only Linux has 127.0.0.2 by default.
#[cfg(target_os = "linux")]
#[cfg(test)]
mod tests {
    use std::io::{BufReader, Read, Write};
    use std::net::{TcpListener, TcpStream};

    use super::*;
    use crate::agent::prober::tests::recorder;
    use crate::fleet::{KeyRule, parse_fleet};
    use crate::model::Mono;
    use crate::model::record::SkipReason;
    use crate::net::http::request;
    use crate::net::resolve::Resolver;
    use crate::probe;

    /// Answers 200 at 127.0.0.1. Elsewhere, the path is a status, or a host to redirect to.
    fn answer(mut stream: TcpStream) {
        let addr = stream.local_addr().unwrap();
        let request = request::tests::read(&mut BufReader::new(&stream), addr.ip()).unwrap();
        let head = match &request.path[1..] {
            _ if addr.ip() == IpAddr::from([127, 0, 0, 1]) => "200 OK".to_string(),
            "hang" => return drop(stream.read(&mut [0])),
            "closed" => "302 Found\r\nLocation: http://localhost:1/".to_string(),
            host if host.parse::<u16>().is_err() => {
                format!("302 Found\r\nLocation: http://{host}:{}/500", addr.port())
            }
            status => format!("{status} Oops"),
        };
        let _ = write!(stream, "HTTP/1.1 {head}\r\nContent-Length: 0\r\n\r\n");
    }

    /// Probes `path` at a name with the addresses 127.0.0.1 and `other`, tries the latter, and returns the
    /// wrong answer that the next probe records.
    fn wrong_answer(path: &str, other: &str, denied: &[&str]) -> Option<String> {
        let usual = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = usual.local_addr().unwrap().port();
        for listener in [usual, TcpListener::bind(("127.0.0.2", port)).unwrap()] {
            std::thread::spawn(move || listener.incoming().flatten().for_each(answer));
        }
        let text = format!(
            r#"{{"targets": [{{"name": "shop", "address": "localhost:{port}", "interval": "1s",
                "script": {{"preset": "http", "path": "/{path}", "redirects": "any"}}}}]}}"#
        );
        let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
        let ips = vec![[127, 0, 0, 1].into(), other.parse().unwrap()];
        let resolver = Resolver::with(move |_| Ok(ips.clone()));
        let reach = AddressFilter::parse([].into_iter(), denied.iter().copied()).unwrap();
        let dir = tempfile::tempdir().unwrap();
        let prober = Prober::start(resolver, reach, recorder(dir.path())).unwrap();
        // The probe is taken under the same lock, so no worker ever sees it.
        let job = {
            let schedule = &mut lock(&prober.pool).schedule;
            schedule.replace(vec![fleet.resolved(&fleet.targets[0])], false, Mono(0));
            schedule.take_due(schedule.next_at().unwrap(), SkipReason::Stall).unwrap()
        };

        let allowance = Allowance::of_test();
        let only_usual = AddressFilter::only([127, 0, 0, 1].into());
        let request = ProbeRequest { reach: &only_usual, ..prober.request(&job, &allowance) };
        let mut sample = probe::run(request).unwrap().sample;
        let usual = prober.follow_tries(&job, &mut sample).unwrap();
        prober.try_other_server(&job, usual);
        assert_eq!(prober.resolver.cached(&job.target.address).unwrap()[0].ip(), usual);
        prober.follow_tries(&job, &mut sample);
        Some(sample.other_server?.text.replace(&port.to_string(), "PORT"))
    }

    #[test]
    fn only_a_failure_of_the_other_server_itself_is_a_wrong_answer() {
        for (path, expected) in [
            ("200", None),
            ("500", Some("500 Internal Server Error")),
            ("429", None),
            ("hang", Some("localhost:PORT: timed out waiting 1s for the response")),
            ("closed", None),
            ("localhost", Some("500 Internal Server Error after a redirect to /500")),
            ("login.test", None),
        ] {
            let expected = expected.map(|text| format!("{text} (probed at 127.0.0.2)"));
            assert_eq!(wrong_answer(path, "127.0.0.2", &[]), expected, "{path}");
        }
    }

    #[test]
    fn an_address_that_refuses_or_is_denied_gives_no_wrong_answer() {
        assert_eq!(wrong_answer("500", "127.0.0.3", &[]), None);
        assert_eq!(wrong_answer("500", "127.0.0.2", &["127.0.0.2"]), None);
    }
}
