//! Backward-compatible aliases for the library paths of earlier releases.
//!
//! A public module, type or function that moves or is renamed stays reachable under its old path.
//! Each `in_*` module here holds the old names for one current module, which re-exports them as
//! hidden items. The aliases are left out of unit-test builds, so any use of an old path within the
//! library fails to compile there.

/// Declares a module of an earlier release. It has all items of the module that replaced it, and
/// the listed ones also under their old names.
macro_rules! moved {
    ($module:ident => $($path:ident)::+ { $($item:ident as $old:ident),+ $(,)? }) => {
        pub mod $module {
            pub use crate::$($path)::+::{$($item as $old,)+ *};
        }
    };
}

/// Declares an `in_*` module that only has the old names of renamed items.
macro_rules! renamed {
    ($module:ident => $($path:ident)::+ { $($item:ident $(as $old:ident)?),+ $(,)? }) => {
        pub(crate) mod $module {
            pub use crate::$($path)::+::{$($item $(as $old)?),+};
        }
    };
}

pub(crate) mod in_root {
    pub use crate::base::crc32;
    pub use crate::model::{influx as export, influx, invitation};
    pub use crate::net::{delivery as deliver, tls};
    pub use crate::sys::{log, terminal as term};

    pub mod network {
        pub use crate::manager::evaluate::site::unclassified::*;
        pub use crate::probe::schedule::host_no;
    }

    moved!(alert => model::alert {
        DeliveryMethod as Way, EventKind as On, PayloadFormat as Form, TimedCondition as Fact,
    });

    moved!(bell => sys::notifier { Notifier as Bell });

    moved!(channel => net::link::channel {
        AcceptError as NoChannel, ChannelWriter as Writer, LocalEndpoint as Me,
        accept_handshake as answer, initiate_handshake as greet, shut_down as cut,
    });

    moved!(cli => sys::cli {
        EarlyExit as Fail, exit_on_write_error as written, invalid_value_error as wrong,
    });

    pub mod clock {
        pub use crate::sys::clock::*;

        moved!(steady => sys::clock::steady { STEP_SETTLE_TIME as HELD, SteadyClock as Steady });
    }

    moved!(config => model::config {
        Catalogue as Edits, Catalogue as NameHistory, RawStep as Draft, Selection as Part,
        SkipReason as Lack, default_target_name as name_of, locate_problems as problems_at,
        missing_key_message as key_needed, parse_service_list as rows,
        unknown_name_message as unknown, with_setting as changed,
    });

    moved!(crypto => base::crypto { constant_time_eq as same });

    moved!(error => base::error { tidy_os_message as plain });

    pub mod files {
        pub use crate::sys::files::{
            CONTROL_SOCKET as CONTROL, FileOperation as Deed, KeyHolder as Holder,
            check_dir_identity as check_own, command_line_with as typed, disk_quota as room_in,
            display_path as shown, handle_delegation as begin, is_executable as is_program,
            is_service_dir_inaccessible as is_service_closed, is_writable as may_change,
            list_dir as names_in, load_json as load, load_or_create_identity as own_identity,
            load_state as load_own, load_with_spare as load_surely, open_data_dir as take_dir,
            open_files_limit as files_max, random_secret as secret, read_prefix as read_start,
            read_state_file as read_own, replace_if_unchanged as save, save_json as keep,
            save_with_spare as keep_surely, service_start_command as start_service,
            still_locks as is_on, uptime_ms as up_ms, watch_data_dir as stay,
            write_process_metrics as write_process, write_unsynced as jot, *,
        };

        moved!(authorities => sys::files::ca_store {
            load_ca_certificates as authorities, trust_store_paths as places,
        });

        moved!(disk => sys::files::disk {
            FileMetadata as FileFacts, file_metadata as look_at_open, metadata as look,
        });
    }

    pub mod http {
        pub use crate::net::http::{DeliveryError as Failed, PermanentStatuses as Refusals, *};

        moved!(access => net::http::access { presents_token as shows });

        moved!(reply => net::http::reply { reason_phrase as reason });

        moved!(request => net::http::request { percent_encode as encoded });

        moved!(server => net::http::server { EventStream as Events });
    }

    pub mod journal {
        pub use crate::compat::removed::Unsynced;
        pub use crate::sys::journal::{
            InFlight as UnderWay, SegmentHeader as Base, compact as thin, read_header as base_of, *,
        };
    }

    moved!(json => base::json { read_from_str as read_text, read_member as field_of });

    pub mod key {
        pub use crate::base::crypto::base64_string as base64;
        pub use crate::model::key::{decode_secret as secret_from, id_from_public_key as id_of, *};
    }

    moved!(metrics => model::metrics { CONTENT_TYPE as KIND, tls_metrics as of_tls });

    moved!(muted => model::maintenance { TargetAndGroup as Called, any_matches as means });

    pub mod proto {
        pub use crate::net::link::protocol::{
            HANDSHAKE_TIMEOUT_S as HELLO_WITHIN_S, HostUptime as Up,
            IDLE_TIMEOUT_S as SILENCE_MAX_S, KEEPALIVE_INTERVAL_S as BEAT_EVERY_S,
            ProvenHello as Introduction, *,
        };

        moved!(flow => net::link::protocol::flow_control {
            LATE_ACK as LATE, PROMPT_ACK as SOON, SendWindow as Flow,
        });

        moved!(handshake => net::link::protocol::handshake {
            AUTHENTICATION_FAILED as UNAUTHENTIC, select_key as pick,
        });

        moved!(seal => net::link::protocol::encryption { CipherState as Direction });
    }

    moved!(record => model::record {
        GapReason as GapWhy, ReconstructedResults as Results, SeqSpan as Span,
        SkipReason as SkipWhy, TargetSummary as Sums, extract_checksum as own_checksum,
    });

    moved!(schedule => probe::schedule { FIRST_PROBE_WITHIN as FIRST_WITHIN });

    pub mod script {
        pub use crate::compat::removed::{Pattern, Place};
        pub use crate::model::script::{
            RESPONSE_BYTES_MAX as KEPT_BYTES_MAX, SCRIPT_TIMEOUT as PATIENCE, *,
        };
    }

    moved!(stats => model::stats {
        CompactLatency as Brief, Ratio as Share, RecentStats as Latest, ResultAccumulator as Counts,
        bucket_midpoint as middle_of,
    });

    pub mod talk {
        pub use crate::probe::tcp::script_runner::{
            RunnerStep as TalkStep, ScriptRunner as Talk, *,
        };

        moved!(leave => net::graceful_close { CloseStep as LeaveStep, GracefulClose as Leave });
    }

    pub mod text {
        pub use crate::base::text::{
            closest_match as nearest, escape_html as html, format_list as listed,
            needs_escaping as disturbs, sanitize_frame as tame, truncate as cut, *,
        };

        moved!(columns => base::text::table { following_table as below });

        moved!(saved => base::text::encoding {
            normalize as plain, normalize_json as json, single_value as word,
        });
    }

    moved!(threads => sys::threads { SerialQueue as Lane });

    pub mod units {
        pub use parse_human_time as parse_moment;

        pub fn parse_human_time(text: &str, now: Wall) -> Result<Wall, String> {
            crate::base::time_zone::Zone::default().parse_time(text, now)
        }

        pub use crate::base::units::{
            AddressFilter as Reach, AddressScope as Distance, civil_from_days as civil,
            days_from_civil as days_until, format_age as age_text, format_count as count_text,
            format_duration as duration_text, format_latency as latency_text,
            format_size as size_text, format_time_of_day as clock_text, format_utc as utc_text,
            host_to_ascii as dns_name, parse_human_duration as spoken_duration,
            parse_size_at_least as size_from, pluralize as counted, *,
        };
    }

    moved!(words => base::keyword { expected_one_of as expected });
}

pub(crate) mod in_agent {
    moved!(built_in => agent::embedded { EmbeddedAgent as BuiltIn });
}

renamed!(in_agent_options => agent::options { parse_flush_delay as flush_within });

pub(crate) mod in_base_text {
    /// Replaces each word for which `replacement` returns `Some`.
    ///
    /// Words may contain `.`, `_` and `-`, so that a host or target name counts as one word.
    pub fn replace_words<'r>(text: &str, replacement: impl Fn(&str) -> Option<&'r str>) -> String {
        let mut out = String::new();
        for piece in text.split_inclusive(is_word_separator) {
            let (word, separator) =
                piece.split_at(piece.rfind(is_word_separator).unwrap_or(piece.len()));
            out += replacement(word).unwrap_or(word);
            out += separator;
        }
        out
    }

    fn is_word_separator(char: char) -> bool {
        !char.is_ascii_alphanumeric() && !matches!(char, '.' | '_' | '-')
    }
}

pub(crate) mod in_manager {
    pub use crate::manager::silences as muted;

    moved!(core => manager::runtime { accept_agents as joining });

    pub mod judge {
        pub use crate::manager::board;
        pub use crate::manager::evaluate::{packet_loss as loss, suppression as suppressed, *};

        moved!(certificate => manager::evaluate::certificate {
            describe as about, latest_warning as ending_since, next_warning as next_step,
            short_status as short,
        });

        moved!(plan => manager::evaluate::layout {
            FleetLayout as Plan, IndexRange as Numbering, TargetLayout as PlannedTarget,
        });

        moved!(quorum => manager::evaluate::quorum { target_state as state_of });

        moved!(sorter => manager::evaluate::record_router {
            Emit as Each, RecordRouter as RowSorter, host_id as host_no,
        });

        moved!(verdicts => manager::evaluate::fleet_timelines {
            FleetTimelines as Verdicts, combine_rows as of_target, take_due as due,
        });
    }

    pub mod past {
        pub use crate::manager::history::*;

        moved!(report => manager::history::report {
            ProbeCounts as Counted, ReportStats as Numbers,
        });

        moved!(trends => manager::history::trends { TrendData as Summed });

        moved!(window => manager::history::window { HistoryWindow as Past });
    }

    pub mod show {
        pub use crate::manager::display::*;

        moved!(places => manager::display::locations {
            LocationColumn as Place, LocationMatrix as Places, MatrixRow as ServiceLine,
            StateClass as Class, describe_unavailable_agents as lost, failure_label as reason,
            strip_connect_prefix as cause,
        });

        moved!(view => manager::display::view { render_frame as requested });
    }
}

renamed!(in_manager_alerts => manager::alerts { dispatcher as running });

renamed!(in_manager_alerts_rehearse => manager::alerts::rehearse {
    ReceiverComparison as Compared, ReportedOutage as ToldOutage,
});

pub(crate) mod in_manager_board {
    pub use crate::manager::board::{
        AlertSource as Facts, BoardView as Look, FinishedOutage as Ended,
        MAX_CLOCK_SKEW_MS as CLOCK_OFF_MS, MAX_LISTED_NAMES as NAMED_MAX,
        MIN_DISCONNECTED_TIME as AWAY_MIN, OverallStatus as Overall,
        PARTIAL_OUTAGE_DELAY as PARTLY_AFTER, SavedAnnouncements as Announced,
        TimedCondition as Fact,
    };
    pub use crate::manager::wording::{
        describe_observers, describe_observers as seen_from, describe_slow_criteria,
        describe_slow_criteria as slowness,
    };
}

renamed!(in_manager_board_rounds => manager::board::rounds {
    MAX_ROUND_INTERVAL as EVERY, MIN_ROUND_INTERVAL as GAP,
});

renamed!(in_manager_collect => manager::collect { retention as retain });

pub(crate) mod in_manager_command {
    pub use crate::manager::command::serve as run;

    moved!(control => manager::command::control_client {
        send_request as ask, send_request_or_fail as must_ask, service_hint as or_service,
        start_command as start,
    });
}

pub(crate) mod in_manager_command_add {
    pub use crate::manager::command::add::{AddOutcome as Added, parse_typed_targets as typed};
    pub use crate::manager::command::remove::{REMOVE, remove};
}

renamed!(in_manager_command_alert => manager::command::alert { handle_test as answer });

renamed!(in_manager_command_args => manager::command::args {
    data_dir as data, existing_data_dir as used_data, running_fleet_path as in_use,
    selected_fleet_part as part, startup_fleet_path as own_fleet_path,
});

renamed!(in_manager_command_rehearse => manager::command::rehearse { rehearse_edits as changed });

renamed!(in_manager_command_status => manager::command::status {
    describe_monitoring as at_work, handle_status as answer,
});

pub(crate) mod in_manager_display_locations {
    use crate::base::time_zone::Zone;
    use crate::manager::board::{AgentStatus, TargetStatus};
    use crate::manager::display::locations::{describe_missing_agents, reason, remarks};
    use crate::model::wording::Reason;
    use crate::model::{FailureKind, Wall};

    /// Returns all notes on a target, the reason for its failure first.
    pub fn notes(
        target: &TargetStatus<'_>,
        agents: &[AgentStatus],
        now: Wall,
        zone: &Zone,
    ) -> String {
        let mut notes = Vec::from_iter(reason(target));
        notes.extend(remarks(target, agents, now, zone));
        notes.extend(describe_missing_agents(target, agents));
        notes.extend(target.muted.map(|cause| cause.to_string()));
        notes.join(", ")
    }

    /// Returns a short label for a failure kind.
    pub fn failure_label(why: FailureKind) -> &'static str {
        Reason::of_probe(why, "").category()
    }
}

pub(crate) mod in_manager_fleet_file {
    pub use crate::manager::fleet_file::{
        absolute_path as whole, attach_catalogue as remember, base_dir as base_of,
        copy_path as copy_place, last_path_file as path_place, load_copy as last,
        parse_and_check as checked, read_bytes as bytes_of, read_with_catalogue as in_force,
        save_copy as keep,
    };
    use crate::model::config::{Catalogue, Fleet};

    pub fn set_edits(fleet: &mut Fleet, catalogue: Catalogue) {
        fleet.catalogue = catalogue.into();
    }
}

renamed!(in_manager_shared => manager::shared { read_clocks as reading });

renamed!(in_manager_silences => manager::silences {
    DURATION_MAX as LASTING_MAX, MutePeriod as Muting, SilenceRequest as Ask,
    list_patterns as names, parse_duration as lasting, resolve_patterns as patterns,
    select_part as part,
});

pub(crate) mod in_manager_store {
    pub use crate::manager::store::run_log as runs;

    moved!(clocks => manager::store::clock_correction { ClocksCache as AllClocks });

    moved!(state => manager::store::agent_state {
        ClockSetting as ClockSet, Disconnection as Away,
    });
}

renamed!(in_manager_store_history => manager::store::history { read_agent_name as name_in });

renamed!(in_manager_store_invitations => manager::store::invitations {
    is_valid as is_good, load_active_fleet as fleet_in_force,
});

renamed!(in_manager_store_replay => manager::store::replay {
    segment_start as begins, uncompacted_since as whole_since,
});

renamed!(in_model => model {
    CERT_DAYS_DEFAULT as CERT_DAYS_USUAL, FailureKind as Why, MonitoredTarget as Watched,
    NameInterner as NamesSeen, ProbeSettings as Terms, SettingsInterner as TermsSeen,
    Versioned as Timed,
});

pub(crate) mod in_model_config {
    use crate::model::config::Entry;
    use crate::model::config::edit::{Setting, with_settings};

    /// Returns a copy of `item` with `key` set to a typed value. An empty value or `-` removes the
    /// key.
    pub fn with_setting<T: Entry>(item: &T, key: &str, value: &str) -> Result<T, String> {
        with_settings(item, &[Setting::new(key, if value == "-" { "" } else { value })])
    }
}

pub(crate) mod in_net {
    moved!(back_off => net::backoff { backoff_delay as back_off });

    moved!(door => net::connection_limiter { ConnectionLimiter as Door, Permit as Pass });

    moved!(line => sys::line_reader { LineEnd as Step });

    moved!(local => net::control_socket { CONTROL_REQUEST as ASK, SLOW_CONTROL_REQUEST as AWAIT });

    moved!(slots => net::connection_slots { SlotGrant as GivenSlot });
}

renamed!(in_net_dial => net::dial {
    CloseSurplus as Lose, DialResult as Dialled, failure_kind_of as why_of,
});

renamed!(in_net_listen => net::listen {
    is_local_address as is_own, outgoing_address as own_address, parse_address as address,
    socket_pair as pair,
});

renamed!(in_net_stream => net::stream { normalize_timeout as timed_out });

pub(crate) mod in_manager_evaluate {
    pub use crate::manager::evaluate::site::unclassified;
}

renamed!(in_packet_loss => model::sample { Measurement as Packets });

renamed!(in_probe => probe::tcp {
    Connection, InteractiveConnection as Call, OpenConnection as Visit, io_failure as broken,
    probe_once as once, probe_tcp as tcp,
});

/// Types that are no longer used, and are kept only for backward compatibility.
mod removed {
    /// Whether the journal writer kept or discarded the lines that it had written but not yet
    /// fsynced.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub enum Unsynced {
        Kept,
        LetGo,
    }

    /// Bytes that a check's script expects in a response. Superseded by `Expect`, which has a
    /// separate list of patterns for each [`Place`].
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

pub(crate) mod in_sys_files {
    use std::path::Path;

    use crate::base::error::Result;
    use crate::base::json::Field;
    use crate::sys::files::StateFile;
    pub use crate::sys::host::name as host_name;
    pub use crate::sys::service::start_command as service_start_command;

    pub fn read_state_file<T>(
        path: &Path,
        max: usize,
        description: &str,
        parse: impl FnOnce(&[u8]) -> Option<T>,
    ) -> Result<Option<T>> {
        let file = StateFile::new(path.into(), description).with_limit(max);
        file.load_with(|bytes| parse(bytes).ok_or_else(String::new))
    }

    pub fn load_json<T: Field>(path: &Path) -> Result<Option<T>> {
        StateFile::new(path.into(), "JSON").read()
    }

    pub fn load_state<T: Field>(path: &Path, description: &str) -> Result<Option<T>> {
        StateFile::new(path.into(), description).load()
    }

    pub fn load_with_spare<T: Field>(path: &Path, description: &str) -> Result<Option<T>> {
        StateFile::new(path.into(), description).load_with_spare()
    }

    pub fn save_json(path: &Path, value: &impl Field) -> Result<()> {
        StateFile::new(path.into(), "JSON").save(value)
    }

    pub fn save_with_spare(path: &Path, value: &impl Field) -> Result<bool> {
        StateFile::new(path.into(), "JSON").save_with_spare(value)
    }
}

impl crate::net::link::protocol::handshake::Secrets {
    /// Returns this side's `hello` message as a line, including proof that this side owns its ID.
    /// The caller must encrypt the line.
    pub fn introduce(
        &self,
        hello: &crate::net::link::protocol::Hello,
        identity: &crate::model::key::Identity,
    ) -> String {
        crate::net::link::protocol::Message::Hello(self.prove(hello, identity)).line()
    }
}

impl crate::manager::evaluate::timeline::Timeline {
    /// Returns whether the target was flapping just before the outage that started at `outage`.
    pub fn flapped_before(&self, outage: crate::model::Wall) -> bool {
        self.flapping(crate::model::Wall(outage.0.saturating_sub(1))).is_some()
    }
}

impl crate::manager::evaluate::health::Health {
    /// Returns all stored timestamps.
    #[doc(hidden)]
    pub fn timestamps_mut(&mut self) -> impl Iterator<Item = &mut crate::model::Wall> {
        self.decided.iter_mut().chain(&mut self.recent).map(|(_, at)| at)
    }
}

impl crate::manager::display::locations::LocationMatrix<'_> {
    /// Reduces the matrix to at most `max_columns` columns. The locations whose results differ most
    /// from the rest keep their own columns, and the others are merged into one.
    #[doc(hidden)]
    pub fn narrowed(mut self, max_columns: usize) -> Self {
        let mut cells = Vec::new();
        for row in &mut self.rows {
            let all = row.cells.drain(..).enumerate();
            cells.push(all.filter_map(|(column, cell)| Some((column, cell?))).collect());
        }
        self.filled(cells, max_columns)
    }
}

impl crate::probe::schedule::Schedule {
    /// Takes the pending events, such as skipped probes and the start or end of a target's probing.
    #[doc(hidden)]
    pub fn take_events(&mut self) -> Vec<crate::model::record::Body> {
        std::iter::from_fn(|| self.next_event()).collect()
    }
}

impl crate::model::config::Fleet {
    /// Returns the targets assigned to `agent`, in their resolved form.
    pub fn targets_for(&self, agent: &crate::model::Name) -> Vec<crate::model::Target> {
        self.resolve_all(self.probed_by(agent), &|_| None).collect()
    }

    /// Returns the targets that `agent` probes, in fleet file order, with their rules.
    pub fn watched_by(&self, agent: &crate::model::Name) -> Vec<crate::model::MonitoredTarget> {
        self.monitored(&Vec::from_iter(self.probed_by(agent))).collect()
    }
}

impl crate::model::config::Selection {
    /// Replaces the names of targets and agents outside this selection with "others". `is_target`
    /// returns whether a name is that of a target in the fleet.
    #[doc(hidden)]
    pub fn redact(&self, text: &str, is_target: impl Fn(&crate::model::Name) -> bool) -> String {
        let redacted = in_base_text::replace_words(text, |word| {
            let name = word.parse().ok()?;
            let is_hidden =
                !self.has_target(&name) && (is_target(&name) || self.excludes_agent(&name));
            is_hidden.then_some("others")
        });
        // Each pass halves a run of replaced names.
        redacted.replace("others, others", "others").replace("others, others", "others")
    }
}
