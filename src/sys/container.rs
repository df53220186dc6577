//! What a program in one of tcpmon's container images knows about the host outside.
//!
//! A container can't find out its host's address, so the user gives it once, in a variable. It is
//! saved in the volume, where it outlives the container, and where the running manager finds it.

use std::env;
use std::path::PathBuf;

use crate::base::error::{Error, Result};
use crate::base::units::{Host, HostPort};
use crate::sys::files::{self, StateFile};

/// The variable with the host's address. The images define it, with an empty value.
const HOST_VARIABLE: &str = "TCPMON_HOST";
/// The variable with the invitation that an agent uses when it starts.
pub const INVITATION_VARIABLE: &str = "TCPMON_INVITATION";
/// The command that removes an agent's container with all its data.
pub const REMOVE_AGENT: &str = "docker rm -f tcpmon-agent && docker volume rm tcpmon-agent";

pub fn is_inside() -> bool {
    env::var_os(HOST_VARIABLE).is_some()
}

/// Returns the command that starts an agent in a container.
pub fn agent_command(invitation: &str) -> String {
    format!(
        "{INVITATION_VARIABLE}='{invitation}' docker compose -f docs/packaging/compose.yaml up -d agent"
    )
}

/// Returns the host's address, or `None` if it is unknown or this is not a container.
pub fn host() -> Option<Host> {
    let text = env::var(HOST_VARIABLE).ok()?;
    let saved = || host_file()?.read::<String>().ok()?;
    parse_host(&saved().unwrap_or(text))
}

/// Saves the host's address if the variable has one, and fails if that is invalid.
pub fn remember_host() -> Result<()> {
    let Some(text) = env::var(HOST_VARIABLE).ok().filter(|text| !text.is_empty()) else {
        return Ok(());
    };
    if parse_host(&text).is_none() {
        return Err(Error::new(format!(
            "{HOST_VARIABLE}: expected an address or a name without a port, such as 192.168.1.5"
        )));
    }
    let is_outdated =
        |file: &StateFile| file.read::<String>().ok().flatten().as_ref() != Some(&text);
    host_file().filter(is_outdated).map_or(Ok(()), |file| file.save(&text))
}

/// Returns a warning for output that has the container's own address instead of the host's.
pub fn unknown_host_warning() -> Option<String> {
    (is_inside() && host().is_none()).then(|| {
        format!(
            "warning: other machines can't reach this container's own address; give the host's once: \
             docker exec -e {HOST_VARIABLE}=ADDRESS tcpmon tcpmon-manager up"
        )
    })
}

/// Returns the file in the images' data directory that holds the host's address.
fn host_file() -> Option<StateFile> {
    let dir = PathBuf::from(env::var_os("STATE_DIRECTORY")?);
    files::is_dir(&dir).then(|| StateFile::new(dir.join("host.address"), "an address"))
}

fn parse_host(text: &str) -> Option<Host> {
    let with_port = || format!("{text}:1").parse::<HostPort>().ok().map(|address| address.host);
    text.parse().ok().map(Host::Ip).or_else(with_port)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_host_is_an_address_or_a_name_and_nothing_more() {
        for text in ["192.168.1.5", "fd00::5", "[fd00::5]", "nas.lan"] {
            assert!(parse_host(text).is_some(), "{text}");
        }
        for text in ["", "192.168.1.5:65430", "http://nas.lan", "192.168.1.5/24", "a b"] {
            assert_eq!(parse_host(text), None, "{text}");
        }
    }
}
