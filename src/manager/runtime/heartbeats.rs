//! The manager's handling of heartbeat checks. The manager issues their URLs, and forwards the
//! check-ins that arrive at its `--http` address to its built-in agent.

use std::path::Path;
use std::time::Duration;

use super::{Core, lock};
use crate::agent::heartbeat_route::HeartbeatRoute;
use crate::base::error::Result;
use crate::base::hint;
use crate::fleet::{Fleet, FleetAgent, FleetTarget};
use crate::manager::fleet_file::absolute_path;
use crate::manager::store::heartbeat_secrets::HeartbeatSecrets;
use crate::model::heartbeat::{PATH_PREFIX, SecretHash, format_secret};
use crate::model::{Name, Target};
use crate::net::http::reply::Reply;
use crate::net::http::request::Request;
use crate::net::listen;
use crate::sys::{clock, container, environment};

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
    /// Assigns a URL secret to each heartbeat check in `fleet`. See [`HeartbeatSecrets::for_fleet`].
    pub(super) fn assign_heartbeat_secrets(&self, fleet: &Fleet, path: Option<&Path>) {
        let mut current = lock(&self.heartbeat_secrets);
        let secrets = current.secrets.for_fleet(fleet, path, || self.generate_heartbeat_secret());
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
        if !current.is_saved {
            let saved = current.secrets.save(self.data());
            current.is_saved = saved.is_ok();
            self.report_if_failed(saved);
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
    pub fn answer_heartbeat(&self, request: &Request) -> Reply {
        if self.is_for_paused_heartbeat(request) {
            // An error would make the job fail, if it ends with its check-in.
            return Reply::text(200, "ignored: this heartbeat is paused");
        }
        // Wait until the built-in agent has its configuration, because a job may check in right
        // after the manager starts or the target is added.
        if let Some(link) = self.link_named(&FleetAgent::built_in().name) {
            link.wait_until_configured(clock::mono().after(CONFIGURED_WITHIN));
        }
        self.heartbeat_route().map_or_else(HeartbeatRoute::not_found, |route| route.answer(request))
    }

    fn is_for_paused_heartbeat(&self, request: &Request) -> bool {
        // Compare hashes, so that the time taken reveals nothing about a secret.
        let hash = SecretHash::of(request.check_in_path().0);
        let fleet = self.fleet();
        let current = lock(&self.heartbeat_secrets);
        let paused = fleet.targets.iter().filter(|target| target.paused);
        let mut secrets = paused.filter_map(|target| current.secrets.get(&target.name));
        secrets.any(|secret| SecretHash::of(secret) == hash)
    }

    #[cfg(test)]
    pub fn heartbeat_secret(&self, name: &Name) -> Option<String> {
        lock(&self.heartbeat_secrets).secrets.get(name).map(str::to_string)
    }

    /// Returns a message that gives a heartbeat check's URL, or explains why it has none. Returns
    /// `None` if the fleet has no such check.
    pub fn describe_heartbeat_url(&self, name: &Name) -> Option<String> {
        let secret = lock(&self.heartbeat_secrets).secrets.get(name)?.to_string();
        let fleet = self.fleet();
        let target = fleet.target(name)?;
        let path = format!("{PATH_PREFIX}{secret}");
        Some(match fleet.all_agents().find(|agent| target.probed_by(&agent.name)) {
            Some(agent) if !agent.is_built_in() => {
                self.describe_agent_url(name, &path, &agent.name)
            }
            _ => self.describe_manager_url(name, &path, fleet.page.link_to(&path[1..])),
        })
    }

    /// Shows how the job of the heartbeat `name` checks in with this manager, or explains why it
    /// can't yet. `page_url` is the URL of `path` below the fleet's `page.url`.
    fn describe_manager_url(&self, name: &Name, path: &str, page_url: Option<String>) -> String {
        let Some(address) = self.http_address() else {
            return self.describe_missing_url(name);
        };
        let url = format!("http://{}{path}", listen::advertised_host(address));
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
            None => {
                container::unknown_host_warning().map_or_default(|warning| format!("\n{warning}"))
            }
        };
        format!("{name}: end the job with {CURL} {url}/$?{alternative}")
    }

    /// Says how to get a URL for the heartbeat `name` while this manager serves no HTTP.
    fn describe_missing_url(&self, name: &Name) -> String {
        let Some(path) = self.fleet_path().filter(|_| hint::IS_IN_MENU.get()) else {
            return format!("{name} has no URL yet: restart the manager with {SHARED_HTTP}");
        };
        let path = absolute_path(&path);
        let options = ["--http", LOCAL_HTTP, "--config", &path.to_string_lossy()];
        let command = hint::command("tcpmon-manager", &options);
        format!("{name} has no URL yet: exit, and run: {command}\nthen type: status {name}")
    }

    /// Like [`Core::describe_manager_url`], for a job that checks in with `agent`.
    fn describe_agent_url(&self, name: &Name, path: &str, agent: &Name) -> String {
        let state = self.link_named(agent).map_or_default(|link| link.shown());
        match state.http.map(listen::advertised_address) {
            Some(address) => format!("{name}: end the job with {CURL} http://{address}{path}/$?"),
            None if state.connected => format!(
                "{name} has no URL yet: restart agent {agent} with {SHARED_HTTP}, or run sudo tcpmon-agent up --share there"
            ),
            // The agent has not connected since the manager started, so it may or may not serve
            // HTTP.
            None => format!(
                "{name}: end the job with {CURL} http://ADDRESS{path}/$? \
                 (ADDRESS is the --http of agent {agent}, with which there is no contact)"
            ),
        }
    }
}

/// The options with which a program accepts check-ins from other hosts.
const SHARED_HTTP: &str = "--http 0.0.0.0:65430 --http-token-file FILE";
/// An address for check-ins from this host, which needs no token.
const LOCAL_HTTP: &str = "127.0.0.1:65430";

/// The command for a check-in, which outlasts a restart of the receiver.
const CURL: &str = "curl -fsS --retry 5 --retry-connrefused";
