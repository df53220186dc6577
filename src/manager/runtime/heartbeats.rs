//! The manager's handling of heartbeat checks. The manager issues their URLs, and forwards the
//! check-ins that arrive at its `--http` address to its built-in agent.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use super::{Core, lock};
use crate::agent::heartbeat_route::HeartbeatRoute;
use crate::base::error::Result;
use crate::manager::store::heartbeat_secrets::HeartbeatSecrets;
use crate::model::config::{Fleet, FleetAgent, FleetTarget};
use crate::model::heartbeat::{PATH_PREFIX, SecretHash, format_secret};
use crate::model::{Name, Target};
use crate::net::http::reply::Reply;
use crate::net::http::request::Request;
use crate::net::listen;
use crate::sys::clock;
use crate::sys::container;
use crate::sys::environment;

/// How long a check-in request waits for the built-in agent to start or to apply a new
/// configuration.
const CONFIGURED_WITHIN: Duration = Duration::from_secs(5);

/// The secrets in the check-in URLs of the current fleet's heartbeat checks.
pub(super) struct CurrentSecrets {
    secrets: HeartbeatSecrets,
    is_saved: bool,
}

impl CurrentSecrets {
    pub fn load(data: &Path) -> Result<CurrentSecrets> {
        Ok(CurrentSecrets { secrets: HeartbeatSecrets::load(data)?, is_saved: true })
    }
}

impl Core {
    /// Assigns a URL secret to each heartbeat check in `fleet`, and revokes the secrets of all
    /// other targets.
    pub(super) fn assign_heartbeat_secrets(&self, fleet: &Fleet) {
        let mut current = lock(&self.heartbeat_secrets);
        let secrets = current.secrets.for_fleet(fleet, || self.generate_heartbeat_secret());
        if secrets != current.secrets {
            *current = CurrentSecrets { secrets, is_saved: false };
        }
        drop(current);
        self.save_heartbeat_secrets();
    }

    fn generate_heartbeat_secret(&self) -> String {
        // This string must be unique, but may be predictable, because deriving the secret from it
        // requires the manager's private key.
        let unique = format!("heartbeat {} {}", self.now().0, clock::random());
        format_secret(&self.identity.derive(&unique))
    }

    /// Saves the secrets of the check-in URLs if they have changed. If saving fails, the next
    /// housekeeping round retries it.
    pub(super) fn save_heartbeat_secrets(&self) {
        let mut current = lock(&self.heartbeat_secrets);
        if current.is_saved {
            return;
        }
        match current.secrets.save(self.data()) {
            Ok(()) => current.is_saved = true,
            Err(error) => self.report_failure(error.to_string()),
        }
    }

    /// Returns the targets to send to an agent: those of its `entries` that are not paused, with their
    /// variables expanded. Heartbeat checks include the hashes of their URL secrets.
    pub(super) fn configuration_of(&self, fleet: &Fleet, entries: &[&FleetTarget]) -> Vec<Target> {
        let active = entries.iter().copied().filter(|target| !target.paused);
        let mut targets: Vec<Target> = fleet.resolve_all(active, &environment::variable).collect();
        lock(&self.heartbeat_secrets).secrets.add_hashes(&mut targets);
        targets
    }

    /// Handles a job's check-in, which is an HTTP request to the URL of a heartbeat check.
    pub(crate) fn answer_heartbeat(&self, request: &Request) -> Reply {
        if self.is_for_paused_heartbeat(request) {
            // An error would make the job fail, if it ends with its check-in.
            return Reply::text(200, "ignored: this heartbeat is paused");
        }
        // Wait until the built-in agent has its configuration, because a job may check in right
        // after the manager starts or the target is added.
        if let Some(link) = self.link_named(&FleetAgent::built_in().name) {
            link.wait_until_configured(clock::mono().after(CONFIGURED_WITHIN));
        }
        match self.heartbeat_route() {
            Some(route) => route.answer(request),
            None => HeartbeatRoute::not_found(),
        }
    }

    fn is_for_paused_heartbeat(&self, request: &Request) -> bool {
        // Compare hashes, so that the time taken reveals nothing about a secret.
        let hash = SecretHash::of(HeartbeatRoute::split_path(request).0);
        let fleet = self.fleet();
        let current = lock(&self.heartbeat_secrets);
        let paused = fleet.targets.iter().filter(|target| target.paused);
        let mut secrets = paused.filter_map(|target| current.secrets.get(&target.name));
        secrets.any(|secret| SecretHash::of(secret) == hash)
    }

    #[cfg(test)]
    pub(crate) fn heartbeat_secret(&self, name: &Name) -> Option<String> {
        lock(&self.heartbeat_secrets).secrets.get(name).map(str::to_string)
    }

    /// Returns a message that gives a heartbeat check's URL, or explains why it has none. Returns
    /// `None` if the fleet has no such check.
    pub(crate) fn describe_heartbeat_url(&self, name: &Name) -> Option<String> {
        let secret = lock(&self.heartbeat_secrets).secrets.get(name)?.to_string();
        let fleet = self.fleet();
        let target = fleet.target(name)?;
        let mut agents = fleet.agents.iter().chain(&fleet.invited);
        let receiver = match agents.find(|agent| target.probed_by(&agent.name)) {
            Some(agent) if !agent.is_built_in() => self.agent_receiver(&agent.name, name),
            _ => Receiver::Manager(self.http_address()),
        };
        let path = format!("{PATH_PREFIX}{secret}");
        Some(describe_url(name, &path, &receiver, fleet.page.link_to(&path[1..])))
    }

    fn agent_receiver(&self, agent: &Name, target: &Name) -> Receiver {
        let state = self.link_named(agent).map(|link| link.shown()).unwrap_or_default();
        let name = agent.clone();
        if state.limitations.is_some_and(|limitations| limitations.withholds(target)) {
            return Receiver::OlderAgent(name);
        }
        match state.http {
            Some(address) => Receiver::Agent(name, Some(address)),
            None if state.connected => Receiver::Agent(name, None),
            None => Receiver::DisconnectedAgent(name),
        }
    }
}

/// The options with which a program accepts check-ins from other hosts.
const SHARED_HTTP: &str = "--http 0.0.0.0:65430 --http-token-file FILE";

/// The command for a check-in, which outlasts a restart of the receiver.
const CURL: &str = "curl -fsS --retry 5 --retry-connrefused";

/// The process that receives a job's check-ins, with its `--http` address if it has one.
enum Receiver {
    Manager(Option<SocketAddr>),
    Agent(Name, Option<SocketAddr>),
    /// An agent whose version is too old to support heartbeat checks.
    OlderAgent(Name),
    /// An agent that has not connected since the manager started, so it is unknown whether it
    /// serves HTTP.
    DisconnectedAgent(Name),
}

/// Returns a message that shows how a job calls the URL of the heartbeat check `name`, or that
/// explains what to do if `receiver` can't accept check-ins yet. `page_url` is the URL of `path`
/// below the fleet's `page.url`.
fn describe_url(name: &Name, path: &str, receiver: &Receiver, page_url: Option<String>) -> String {
    match receiver {
        Receiver::Manager(Some(address)) => {
            let url = format!("http://{}{path}", listen::advertised_host(*address));
            let alternative = match page_url.filter(|page_url| *page_url != url) {
                Some(page_url) => {
                    format!("\nor, through the page's address, with {CURL} {page_url}/$?")
                }
                None if address.ip().is_loopback() && container::is_inside() => {
                    "\nfor a job on another host, run tcpmon-manager up --share".to_string()
                }
                None if address.ip().is_loopback() => format!(
                    "\nfor a job on another host, run sudo tcpmon-manager up --share, or restart the manager with --http 0.0.0.0:{} --http-token-file FILE",
                    address.port()
                ),
                None => container::unknown_host_warning()
                    .map_or(String::new(), |warning| format!("\n{warning}")),
            };
            format!("{name}: end the job with {CURL} {url}/$?{alternative}")
        }
        Receiver::Agent(_, Some(address)) => {
            let address = listen::advertised_address(*address);
            format!("{name}: end the job with {CURL} http://{address}{path}/$?")
        }
        Receiver::Manager(None) => {
            format!("{name} has no URL yet: restart the manager with {SHARED_HTTP}")
        }
        Receiver::Agent(agent, None) => {
            format!(
                "{name} has no URL yet: restart agent {agent} with {SHARED_HTTP}, or run sudo tcpmon-agent up --share there"
            )
        }
        Receiver::OlderAgent(agent) => {
            format!("{name} has no URL yet: upgrade agent {agent}, and give it {SHARED_HTTP}")
        }
        Receiver::DisconnectedAgent(agent) => format!(
            "{name}: end the job with {CURL} http://ADDRESS{path}/$? \
             (ADDRESS is the --http of agent {agent}, with which there is no contact)"
        ),
    }
}
