//! The name of this host.

use crate::model::Name;
use crate::sys::files::read_text;
use crate::sys::{child_process, environment};

/// Returns the host name from the kernel or the environment, or `fallback` if neither provides a
/// valid name.
pub fn name(fallback: &str) -> Name {
    let kernel = if cfg!(all(unix, not(target_os = "linux"))) {
        child_process::output("/usr/bin/uname", &["-n"])
    } else {
        Some(read_text("/proc/sys/kernel/hostname".as_ref()))
    };
    let names = kernel
        .into_iter()
        .chain(["HOSTNAME", "COMPUTERNAME"].into_iter().filter_map(environment::variable));
    let mut valid = names.filter_map(|name| name.trim().parse().ok());
    valid.next().unwrap_or_else(|| fallback.parse().expect("the fallback is a valid name"))
}
