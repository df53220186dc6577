//! The kinds of check that a target can have.

/// What a probe of a target does.
///
/// A variant holds the settings that only its kind needs. Only the configuration and
/// `probe::run` match on it. All other code handles results, which look the same for every kind, or
/// asks one of the methods here.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum CheckKind {
    /// Connects to a port, and runs the target's script if it has one.
    #[default]
    Tcp,
}

impl CheckKind {
    /// Returns whether every probe opens a TCP connection to the target's address.
    ///
    /// Only then do the connection rate limits of firewalls apply, and only then does a slow connect
    /// indicate a lost packet.
    pub(crate) fn uses_tcp(&self) -> bool {
        match self {
            CheckKind::Tcp => true,
        }
    }
}
