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
/// The name of the token file that `--share` creates in the data directory.
pub const TOKEN_FILE: &str = "page.token";
/// The number of random bytes in a new token, which people type on their phones.
const TOKEN_BYTES: usize = 12;

/// A service, and the options that it is going to run with.
pub struct ServicePlan<'a> {
    service: &'a Service,
    pub data: PathBuf,
    options: String,
    /// Whether the options differ from the service's present ones.
    is_changed: bool,
    is_shared: bool,
    was_active: bool,
}

impl<'a> ServicePlan<'a> {
    /// Plans to run `service` with its present options and, if `is_shared`, with an HTTP server that
    /// other hosts can reach. `program` defines the valid options, and `defaults` are the ones that
    /// apply until the user sets others. Changes nothing.
    ///
    /// # Errors
    ///
    /// Fails if an option is unknown, if a port is taken, or if sharing would widen an address that
    /// the user has chosen.
    pub fn new(
        service: &'a Service,
        program: &Program,
        defaults: &str,
        is_shared: bool,
    ) -> Result<ServicePlan<'a>> {
        let file = service.options_file.display();
        let own_options = service.own_options(defaults);
        let present = own_options.as_deref().unwrap_or(defaults);
        for word in present.split_ascii_whitespace().filter(|word| word.starts_with("--")) {
            let name = word.split('=').next().unwrap_or(word);
            if program.option(name).is_none() {
                return Err(format!("unknown option {name}: correct it in {file}").into());
            }
        }

        let default_data = format!("/var/lib/{}", service.name);
        let data = PathBuf::from(option_value(present, "--data").unwrap_or(&default_data));
        let mut options = present.to_string();
        if is_shared {
            options = shared_options(present, own_options.is_some(), &data)
                .map_err(|reason| format!("{reason}: remove or change it in {file}"))?;
        }
        let is_changed = options != present;
        let was_active = service.is_active();
        let plan = ServicePlan { service, data, options, is_changed, is_shared, was_active };
        plan.check_ports(if was_active { present } else { "" })?;
        Ok(plan)
    }

    /// Fails if another program has a port that the service needs. `running` are the options of the
    /// running service, whose ports are its own.
    fn check_ports(&self, running: &str) -> Result<()> {
        for name in ["--listen", "--http"] {
            let Some(address) = address_option(&self.options, name) else { continue };
            let is_own = address_option(running, name).is_some();
            if !is_own && TcpListener::bind(address).is_err_and(|error| error.kind() == AddrInUse) {
                return Err(Error::new(format!(
                    "port {} is in use: stop the program that has it, or choose another port for \
                     {name} with this line in {}:\n  {}='{}'",
                    address.port(),
                    self.service.options_file.display(),
                    self.service.variable,
                    self.options.trim_start()
                )));
            }
        }
        Ok(())
    }

    pub fn has_option(&self, name: &str) -> bool {
        self.options.split_ascii_whitespace().any(|word| word == name)
    }

    pub fn http_address(&self) -> Option<SocketAddr> {
        address_option(&self.options, "--http")
    }

    pub fn token_file(&self) -> Option<&Path> {
        option_value(&self.options, "--http-token-file").map(Path::new)
    }

    /// Enables the service, and prints that it is running once `is_ready` returns true. A service
    /// that is ready, and has the installed program and the planned options, is left alone.
    pub fn carry_out(&self, is_ready: &dyn Fn() -> bool) -> Result<()> {
        let name = self.service.name;
        if !self.was_active && is_ready() && !self.service.is_active() {
            let data = self.data.display();
            return Err(format!("{name} is running in a terminal, on {data}: stop it first").into());
        }
        if self.is_shared && self.token_file() == Some(&self.data.join(TOKEN_FILE)) {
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

fn address_option(options: &str, name: &str) -> Option<SocketAddr> {
    super::listen::parse_address(option_value(options, name)?).ok()
}

/// Returns `options` with an HTTP server that other hosts can reach, and with a token. Fails if the
/// user has chosen them (`are_own`), and has limited the server to this host.
fn shared_options(options: &str, are_own: bool, data: &Path) -> Result<String, String> {
    let mut shared = options.to_string();
    match address_option(options, "--http") {
        Some(address) if !address.ip().is_loopback() => {}
        Some(address) if are_own => {
            return Err(format!("--share won't widen --http {address}, which you have set"));
        }
        Some(address) => shared = shared.replace(&address.to_string(), SHARED_ADDRESS),
        None => shared += &format!(" --http {SHARED_ADDRESS}"),
    }
    if option_value(options, "--http-token-file").is_none() {
        shared += &format!(" --http-token-file {}/{TOKEN_FILE}", data.display());
    }
    Ok(shared)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sharing_adds_what_is_missing_and_widens_only_the_default_address() {
        let token = " --http-token-file /d/page.token";
        for (options, are_own, expected) in [
            ("--http 127.0.0.1:65430", false, Some(format!("--http 0.0.0.0:65430{token}"))),
            ("--take-over", true, Some(format!("--take-over --http 0.0.0.0:65430{token}"))),
            (
                "--http=[::]:80 --http-public",
                true,
                Some(format!("--http=[::]:80 --http-public{token}")),
            ),
            (
                "--http 10.0.0.5:80 --http-token-file t",
                true,
                Some("--http 10.0.0.5:80 --http-token-file t".into()),
            ),
            ("--http 127.0.0.1:65430", true, None),
            ("--http=[::1]:80 --http-token-file t", true, None),
        ] {
            assert_eq!(shared_options(options, are_own, "/d".as_ref()).ok(), expected, "{options}");
        }
    }
}
