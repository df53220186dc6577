//! The name of this host.

use std::path::Path;

use crate::model::Name;
use crate::sys::child_process;
use crate::sys::files::read_bounded;

const HOST_NAME_BYTES_MAX: usize = 4096;

/// Returns the host name from the kernel or the environment, or `fallback` if neither provides a
/// valid name.
pub fn name(fallback: &str) -> Name {
    let kernel = if cfg!(all(unix, not(target_os = "linux"))) {
        child_process::output("/usr/bin/uname", &["-n"])
    } else {
        let bytes = read_bounded(Path::new("/proc/sys/kernel/hostname"), HOST_NAME_BYTES_MAX);
        bytes.ok().and_then(|bytes| String::from_utf8(bytes).ok())
    };
    let names = kernel.into_iter().chain(
        ["HOSTNAME", "COMPUTERNAME"].into_iter().filter_map(|name| std::env::var(name).ok()),
    );
    let mut valid = names.filter_map(|name| name.trim().parse().ok());
    valid.next().unwrap_or_else(|| fallback.parse().expect("the fallback is a valid name"))
}
