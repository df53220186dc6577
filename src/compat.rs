//! Library paths of earlier releases.
//!
//! A public module, type or function that moves or is renamed stays reachable under its old path.
//! Each `in_*` module here holds the old names for one current module, which re-exports them as
//! hidden items. None of this exists in unit-test builds, so the library cannot use an old path.

pub(crate) mod in_root {
    pub use crate::base::{crc32, crypto, error, json, keyword as words, units};
    pub use crate::model::{
        alert, config, influx as export, influx, invitation, key, maintenance as muted, metrics,
        stats,
    };
    pub use crate::net::{delivery as deliver, http, tls};
    pub use crate::probe::{network_state as network, schedule};
    pub use crate::sys::{cli, clock, log, terminal as term, threads};

    pub mod bell {
        pub use crate::sys::notifier::Notifier as Bell;
        pub use crate::sys::notifier::*;
    }

    pub mod channel {
        pub use crate::net::link::channel::ChannelWriter as Writer;
        pub use crate::net::link::channel::*;
    }

    pub mod files {
        pub use crate::sys::files::ca_store as authorities;
        pub use crate::sys::files::*;
    }

    pub mod journal {
        pub use crate::compat::removed::Unsynced;
        pub use crate::sys::journal::*;
    }

    pub mod proto {
        pub use crate::net::link::protocol::*;
        pub use crate::net::link::protocol::{encryption as seal, flow_control as flow};
    }

    pub mod record {
        pub use crate::model::record::*;
        pub use crate::model::record::{
            GapReason as GapWhy, SeqSpan as Span, SkipReason as SkipWhy,
        };
    }

    pub mod script {
        pub use crate::compat::removed::{Pattern, Place};
        pub use crate::model::script::SCRIPT_TIMEOUT as PATIENCE;
        pub use crate::model::script::*;
    }

    pub mod talk {
        pub use crate::probe::tcp::script_runner::*;
        pub use crate::probe::tcp::script_runner::{RunnerStep as TalkStep, ScriptRunner as Talk};

        pub mod leave {
            pub use crate::net::graceful_close::*;
            pub use crate::net::graceful_close::{CloseStep as LeaveStep, GracefulClose as Leave};
        }
    }

    pub mod text {
        pub use crate::base::text::*;
        pub use crate::base::text::{encoding as saved, table as columns};
    }
}

pub(crate) mod in_agent {
    pub use crate::agent::embedded as built_in;
}

pub(crate) mod in_manager {
    pub use crate::manager::{history as past, silences as muted};

    pub mod core {
        pub use crate::manager::runtime::accept_agents as joining;
        pub use crate::manager::runtime::*;
    }

    pub mod judge {
        pub use crate::manager::board;
        pub use crate::manager::evaluate::*;
        pub use crate::manager::evaluate::{
            fleet_timelines as verdicts, layout as plan, packet_loss as loss,
            record_router as sorter, suppression as suppressed,
        };
    }

    pub mod show {
        pub use crate::manager::display::locations as places;
        pub use crate::manager::display::*;
    }
}

pub(crate) mod in_manager_alerts {
    pub use crate::manager::alerts::dispatcher as running;
}

pub(crate) mod in_manager_collect {
    pub use crate::manager::collect::retention as retain;
}

pub(crate) mod in_manager_command {
    pub use crate::manager::command::{control_client as control, serve as run};
}

pub(crate) mod in_manager_store {
    pub use crate::manager::store::{
        agent_state as state, clock_correction as clocks, run_log as runs,
    };
}

pub(crate) mod in_model {
    pub use crate::model::{
        FailureKind as Why, ProbeSettings as Terms, SettingsInterner as TermsSeen,
    };
}

pub(crate) mod in_net {
    pub use crate::net::{backoff as back_off, connection_slots as slots, control_socket as local};

    pub mod door {
        pub use crate::net::connection_limiter::ConnectionLimiter as Door;
        pub use crate::net::connection_limiter::*;
    }

    pub mod line {
        pub use crate::sys::line_reader::LineEnd as Step;
        pub use crate::sys::line_reader::*;
    }
}

pub(crate) mod in_probe {
    pub use crate::probe::tcp::{Call, Connection, OpenConnection as Visit, broken, once, tcp};
}

/// Types that no current interface uses.
mod removed {
    /// What an appender did with lines that were written but not yet synced.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub enum Unsynced {
        Kept,
        LetGo,
    }

    /// Bytes that a script expects. `Expect` now has one list for each [`Place`].
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Pattern {
        pub bytes: Vec<u8>,
        pub place: Place,
    }

    /// Where a [`Pattern`] must occur in a response.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub enum Place {
        Anywhere,
        Start,
    }
}
