//! What the tests of the programs and the benchmarks need from the library. None of it is stable.

use crate::fleet::Fleet;

pub use crate::base::json::{Kind, Value, parse, quote};
pub use crate::base::units::{format_count, timestamp};
pub use crate::config::schema::Entry;
pub use crate::config::script::RawStep;
pub use crate::config::{
    AGENTS_MAX, ProbeModule, TARGETS_MAX, agent_config_json, parse_modules, settings,
};
pub use crate::fleet::agents::FleetAgent;
pub use crate::fleet::groups::FleetGroup;
pub use crate::fleet::settings::{Defaults, PageSettings};
pub use crate::fleet::targets::FleetTarget;
pub use crate::link::channel::{Channel, ChannelWriter, LocalEndpoint};
pub use crate::link::protocol::encryption::sealed_len;
pub use crate::link::protocol::handshake::{Opening, Secrets, Side, read_opening};
pub use crate::link::protocol::{
    EpochRange, Hello, LINE_BYTES_MAX, Message, Offer, Role, Status, TargetNow, content_hash,
};
pub use crate::manager::board::{Board, Perspective, State};
pub use crate::manager::command::COMMANDS;
pub use crate::manager::command::control_client::{FRAME, send_request};
pub use crate::manager::fleet_file::read as read_fleet_file;
pub use crate::manager::shared::{ManagerOptions, Shared};
pub use crate::manager::silences::Silences;
pub use crate::model::alert::AlertRule;
pub use crate::model::id::{ContentHash, Revision};
pub use crate::model::influx::ExportRule;
pub use crate::model::invitation::Invitation;
pub use crate::model::key::{Identity, Key, parse_file};
pub use crate::model::maintenance::Maintenance;
pub use crate::model::name::NameInterner;
pub use crate::model::record::limits::SEQ_MAX;
pub use crate::model::record::summary::TargetSummary;
pub use crate::model::record::{GapReason, SeqSpan, SkipReason};
pub use crate::model::script::preset::{Preset, mysql_login, mysql_packet};
pub use crate::model::script::{Expect, Script, Step};
pub use crate::sys::cli::Program;
pub use crate::sys::journal::append::Appender;
pub use crate::sys::journal::index::{Depth, Index, list_segments};

pub const AGENT_PROGRAMS: &[&Program] = crate::agent::PROGRAMS;
pub const SERVER_PROGRAMS: &[&Program] = &[&crate::server::PROGRAM];

/// Returns a target with all defaults filled in.
pub fn default_target() -> FleetTarget {
    Fleet::default().in_force(&FleetTarget::default())
}

/// Returns the targets of `fleet` as they are written.
pub fn entries_of(fleet: &Fleet) -> &[FleetTarget] {
    &fleet.targets
}

pub mod channel {
    pub use crate::link::channel::{accept_handshake, dial};
}

pub mod files {
    pub use crate::sys::files::remove;
}

pub mod json {
    pub use crate::base::json::{Member, parse, quote};
}

pub mod preset {
    pub use crate::model::script::preset::NAMES;
}
