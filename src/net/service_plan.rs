//! The part of `up` that the manager and the agent share: it works out the options that the service
//! needs, checks them before anything changes, and then brings the service up with them.

use std::io::ErrorKind::AddrInUse;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};

use super::control_socket;
use crate::base::error::{Error, Result};
use crate::base::text::hex;
use crate::sys::cli::{self, Program};
use crate::sys::files::{self, STORE_SECRET};
use crate::sys::service::{Service, option_value};

/// The `--http` address of a shared service, unless the user has chosen another.
const SHARED_ADDRESS: &str = "0.0.0.0:65430";
/// The name of the page's token file in the data directory.
pub const TOKEN_FILE: &str = "page.token";
/// The number of random bytes in a new token, which people type on their phones.
const TOKEN_BYTES: usize = 12;

/// A service, and the options that it is going to run with.
pub struct ServicePlan<'a> {
    service: &'a Service,
    pub data: PathBuf,
    options: String,
    defaults: &'a str,
    /// Whether the options differ from the service's present ones.
    is_changed: bool,
    was_active: bool,
}

impl<'a> ServicePlan<'a> {
    /// Plans to run `service` with its present options and, if `is_shared`, with an HTTP server that
    /// other hosts can reach. `program` defines the valid options, and `defaults` are the ports that
    /// the service has unless its options move them. Changes nothing.
    ///
    /// # Errors
    ///
    /// Fails if an option is unknown, if a port is taken, or if sharing would widen an address that
    /// the user has chosen.
    pub fn new(
        service: &'a Service,
        program: &Program,
        defaults: &'a str,
        is_shared: bool,
    ) -> Result<ServicePlan<'a>> {
        let file = service.options_file.display();
        let present = &service.own_options(defaults).unwrap_or_default();
        for word in present.split_ascii_whitespace().filter(|word| word.starts_with("--")) {
            let name = word.split('=').next().unwrap_or(word);
            if program.option(name).is_none() {
                return Err(format!("unknown option {name}: correct it in {file}").into());
            }
        }

        let default_data = format!("/var/lib/{}", service.name);
        let data = PathBuf::from(option_value(present, "--data").unwrap_or(&default_data));
        let mut options = present.clone();
        if is_shared {
            options = shared_options(present, defaults, &data)
                .map_err(|reason| format!("{reason}: remove or change it in {file}"))?;
        }
        let is_changed = options != *present;
        let was_active = service.is_active();
        let plan = ServicePlan { service, data, options, defaults, is_changed, was_active };
        plan.check_ports(present)?;
        Ok(plan)
    }

    /// Fails if another program has a port that the service needs. While the service
    /// runs, the ports of its `present` options are its own.
    fn check_ports(&self, present: &str) -> Result<()> {
        for name in ["--listen", "--http"] {
            let Some(address) = address_option(&self.options, self.defaults, name) else {
                continue;
            };
            let is_own = self.was_active && address_option(present, self.defaults, name).is_some();
            if !is_own && TcpListener::bind(address).is_err_and(|error| error.kind() == AddrInUse) {
                return Err(Error::new(format!(
                    "port {} is in use: stop the program that has it, or choose another port in \
                     {}, as in:\n  {}='{name} {}:PORT'",
                    address.port(),
                    self.service.options_file.display(),
                    self.service.variable,
                    address.ip()
                )));
            }
        }
        Ok(())
    }

    pub fn has_option(&self, name: &str) -> bool {
        self.options.split_ascii_whitespace().any(|word| word == name)
    }

    pub fn http_address(&self) -> Option<SocketAddr> {
        address_option(&self.options, self.defaults, "--http")
    }

    pub fn token_file(&self) -> Option<PathBuf> {
        let given = option_value(&self.options, "--http-token-file").map(PathBuf::from);
        given.or_else(|| has_default_token(self.defaults).then(|| self.data.join(TOKEN_FILE)))
    }

    /// Enables the service, and prints that it is running once `is_ready` returns true. A service
    /// that is ready, and has the installed program and the planned options, is left alone.
    pub fn carry_out(&self, is_ready: &dyn Fn() -> bool) -> Result<()> {
        let name = self.service.name;
        if !self.was_active && is_ready() && !self.service.is_active() {
            let data = self.data.display();
            return Err(format!("{name} is running in a terminal, on {data}: stop it first").into());
        }
        if self.token_file() == Some(self.data.join(TOKEN_FILE)) {
            create_token(&self.data)?;
        }

        let has_new_unit = self.service.load_changed_unit()?;
        self.service.enable()?;
        let started = if self.is_changed {
            self.service.restart_with(&self.options, is_ready)
        } else if !has_new_unit && is_ready() && control_socket::runs_current_program(&self.data) {
            Ok(())
        } else {
            self.service.restart(is_ready)
        };
        if let Err(error) = started {
            return Err(Error::new(format!(
                "{error}\ncorrect the cause, and run this command again; the options are in {}, \
                 and {} shows the log",
                self.service.options_file.display(),
                self.service.log_command()
            )));
        }
        cli::print(&format!("{name} is running, and starts at boot\n"));
        Ok(())
    }
}

/// Creates the page's token in the directory `data`, unless there is one.
pub fn create_token(data: &Path) -> Result<()> {
    // The service takes over a directory that it doesn't own yet when it starts.
    files::ensure_dir(data)?;
    STORE_SECRET.run(&data.join(TOKEN_FILE), new_token()?.as_bytes()).map(drop)
}

/// Returns a random password for a page.
pub fn new_token() -> Result<String> {
    Ok(hex::encode(&files::random_secret()?[..TOKEN_BYTES]))
}

fn address_option(options: &str, defaults: &str, name: &str) -> Option<SocketAddr> {
    let value = option_value(options, name).or_else(|| option_value(defaults, name))?;
    super::listen::parse_address(value).ok()
}

/// Returns whether a service with these `defaults` has a token that its options needn't name.
fn has_default_token(defaults: &str) -> bool {
    option_value(defaults, "--http").is_some()
}

/// Returns `options` with an HTTP server that other hosts can reach, and with a token. Fails if they
/// limit the server to this host.
fn shared_options(options: &str, defaults: &str, data: &Path) -> Result<String, String> {
    let mut shared = options.to_string();
    match address_option(options, "", "--http") {
        Some(address) if address.ip().is_loopback() => {
            return Err(format!("--share won't widen --http {address}, which you have set"));
        }
        Some(_) => {}
        None => shared += &format!(" --http {SHARED_ADDRESS}"),
    }
    if !has_default_token(defaults) && option_value(options, "--http-token-file").is_none() {
        shared += &format!(" --http-token-file {}/{TOKEN_FILE}", data.display());
    }
    Ok(shared)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sharing_adds_what_is_missing_and_widens_only_the_default_address() {
        let manager = "--http 127.0.0.1:65430";
        let token = " --http-token-file /d/page.token";
        for (options, defaults, added) in [
            ("", manager, Some(" --http 0.0.0.0:65430")),
            ("--take-over", manager, Some(" --http 0.0.0.0:65430")),
            ("--http=[::]:80 --http-public", manager, Some("")),
            ("--http 127.0.0.1:65430", manager, None),
            ("", "", Some(&format!(" --http 0.0.0.0:65430{token}"))),
            ("--http=[::]:80", "", Some(token)),
            ("--http 10.0.0.5:80 --http-token-file t", "", Some("")),
            ("--http=[::1]:80 --http-token-file t", "", None),
        ] {
            let expected = added.map(|added| format!("{options}{added}"));
            assert_eq!(shared_options(options, defaults, "/d".as_ref()).ok(), expected);
        }
    }
}
