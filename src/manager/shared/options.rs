//! The settings with which a manager starts.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use crate::fleet::KeyRule;
use crate::model::Name;

/// Minimum history limit in bytes. A smaller value would delete nearly everything, and most likely
/// means that the unit was left out.
pub const HISTORY_LIMIT_MIN: u64 = 1024 * 1024;
/// The default of [`ManagerOptions::flush`].
pub const FLUSH_DEFAULT: Duration = Duration::from_secs(15);
/// The default of [`ManagerOptions::remote_flush`].
pub const REMOTE_FLUSH_DEFAULT: Duration = Duration::from_mins(1);

#[derive(Debug, Clone)]
pub struct ManagerOptions {
    pub data: PathBuf,
    pub name: Name,
    /// Whether to reconfigure agents that another manager has configured.
    pub take_over: bool,
    /// Maximum time that results may wait before being fsynced. Agents keep their own copies of the
    /// results until the fsync.
    pub flush: Duration,
    /// The same for remote agents, whose own copies don't share a power cut with the manager's.
    pub remote_flush: Duration,
    /// Maximum total size of all histories, in bytes.
    pub history_limit: u64,
    /// Whether connections to other hosts must use a key.
    pub key_rule: KeyRule,
    pub listen: Option<SocketAddr>,
}
