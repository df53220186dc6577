//! The listener for agents that the user has opened from the menu, instead of with `--listen`.
//!
//! Its address is saved in the data directory, so that the agents find the manager again after a
//! restart, with or without the menu.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

use crate::base::error::Result;
use crate::base::text::encoding;
use crate::fleet::KeyRule;
use crate::manager::runtime::{Core, accept_agents};
use crate::manager::shared::ManagerOptions;
use crate::net::listen;
use crate::sys::files::StateFile;

/// The address that the menu offers, which is also that of the installed service.
pub(super) const OFFERED: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 65434);

pub(super) fn file(data: &Path) -> StateFile {
    StateFile::new(data.join("listen.address"), "an address")
}

/// Accepts agents on `address`, now and at later starts.
pub(super) fn open(core: &Arc<Core>, address: SocketAddr) -> Result<()> {
    let bound = accept_agents::start(core, address)?;
    file(core.data()).save_bytes(format!("{bound}\n").as_bytes())
}

/// Returns the address on which a manager with these options accepts agents, if any.
pub(super) fn address(options: &ManagerOptions) -> Result<Option<SocketAddr>> {
    // The user has only agreed to links with keys.
    if options.listen.is_some() || options.key_rule == KeyRule::Waived {
        return Ok(options.listen);
    }
    file(&options.data).load_with(|bytes| listen::parse_address(&encoding::single_value(bytes)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_opened_address_is_used_again_unless_the_options_say_otherwise() {
        let dir = tempfile::tempdir().unwrap();
        let options = || ManagerOptions::of_test(dir.path());
        let core = Core::assemble(options(), None).unwrap();
        let occupant = listen::bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let other = occupant.local_addr().unwrap();
        assert!(open(&core, other).is_err());
        assert_eq!(address(&options()).unwrap(), None);

        open(&core, "127.0.0.1:0".parse().unwrap()).unwrap();
        let opened = *core.listens_on.get().unwrap();
        for (listen, key_rule, expected) in [
            (None, KeyRule::Required, Some(opened)),
            (Some(other), KeyRule::Required, Some(other)),
            (None, KeyRule::Waived, None),
        ] {
            let options = ManagerOptions { listen, key_rule, ..options() };
            assert_eq!(address(&options).unwrap(), expected);
        }
    }
}
