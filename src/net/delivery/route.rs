//! Connections from the manager to an alert receiver or a database, either direct or through a
//! proxy.
//!
//! A proxy is used only if the fleet file specifies one. Proxy environment variables are used only
//! for hints in error messages, so setting one can't reroute deliveries that already work.

use std::time::Duration;

use crate::base::secret::Environment;
use crate::base::units::HostPort;
use crate::model::alert::{ProxyUrl, UrlTemplate};
use crate::net::connection::Connection;
use crate::net::http::proxy::Proxy;
use crate::net::http::{DeliveryError, Dialer, Post, Retry};
use crate::sys::clock;

const PROXY_VARIABLES: [&str; 4] = ["HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy"];

/// Connects to servers, either directly or through the proxy that is configured for an alert
/// receiver or an export.
pub struct Route<'a> {
    dialer: &'a Dialer<'a>,
    environment: Environment<'a>,
    proxy: Option<(Proxy, &'a UrlTemplate<ProxyUrl>)>,
}

impl<'a> Route<'a> {
    /// Creates a route through `proxy`, or a direct route if there is none.
    ///
    /// # Errors
    ///
    /// Fails if the proxy's URL refers to an environment variable that is missing or invalid.
    pub fn new(
        dialer: &'a Dialer<'a>,
        proxy: Option<&'a UrlTemplate<ProxyUrl>>,
        environment: Environment<'a>,
    ) -> Result<Route<'a>, String> {
        let proxy = match proxy {
            Some(url) => Some((Proxy::new(&url.resolve(environment)?), url)),
            None => None,
        };
        Ok(Route { dialer, environment, proxy })
    }

    pub(super) fn is_proxied(&self) -> bool {
        self.proxy.is_some()
    }

    /// Sends an HTTP request.
    pub fn post(&self, post: Post<'_>) -> Result<(), DeliveryError> {
        let outcome = match &self.proxy {
            Some((proxy, _)) => proxy.post(self.dialer, post),
            None => post.send(self.dialer),
        };
        outcome.map_err(|failed| match failed.retry {
            // These errors come from the server itself, so the direct connection works. Don't add
            // the hint about configuring a proxy.
            Retry::Shorter | Retry::SkipMessage | Retry::Hourly if !self.is_proxied() => failed,
            _ => failed.reworded(|message| self.explain(message)),
        })
    }

    /// Opens a connection to `server`, with a deadline that is `timeout` from now.
    pub(super) fn connect(
        &self,
        server: &HostPort,
        timeout: Duration,
    ) -> Result<Connection, String> {
        let outcome = match &self.proxy {
            Some((proxy, url)) => proxy
                .open_tunnel(self.dialer, server, timeout)
                .map_err(|error| format!("through proxy {}: {error}", url.origin())),
            None => self
                .dialer
                .connect(server, clock::mono().after(timeout))
                .map_err(|error| format!("{error}; check the host, the port and the firewall")),
        };
        outcome.map_err(|error| self.explain(&error))
    }

    /// Rewrites a connection error for display. If the proxy's URL came from an environment
    /// variable, the URL is hidden. If the environment specifies a proxy but none is configured, a
    /// hint about the `proxy` setting is added.
    fn explain(&self, message: &str) -> String {
        if let Some((_, url)) = &self.proxy {
            return url.conceal(message, self.environment);
        }
        for name in PROXY_VARIABLES {
            if (self.environment)(name).is_some_and(|value| !value.is_empty()) {
                return format!(
                    "{message}; {name} is set but not used: to use it, add \"proxy\": \"${{{name}}}\""
                );
            }
        }
        message.to_string()
    }
}
