//! The entries of the catalogue. Each is stored as one line of JSON.

use std::collections::{HashMap, HashSet};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use crate::base::crypto::sha256;
use crate::base::json::{
    self, Field, Member, Members, Object, Value, object_fields, read_member, tagged_fields,
    text_fields,
};
use crate::base::text::display_as;
use crate::base::units::{Cidr, HostPort};
use crate::fleet::Settings;
use crate::model::key::first_64_bits;
use crate::model::maintenance::{Maintenance, Span, Zone};
use crate::model::{Datagram, DownWhen, Goal, Name, TargetGoal, Wall, Want, micros};

/// The permanent identifier of a target. Users never see it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct TargetId(u64);

impl TargetId {
    /// Derives a target's ID from its original name and the timestamp of the edit that added it. A
    /// counter is not used because it would restart if the catalogue were lost, and would then give
    /// old IDs to different targets.
    pub(super) fn derive(name: &Name, stamp: Wall) -> TargetId {
        TargetId(first_64_bits(&sha256(format!("{} {name}", stamp.0).as_bytes())))
    }
}

impl FromStr for TargetId {
    type Err = String;

    fn from_str(text: &str) -> Result<TargetId, String> {
        u64::from_str_radix(text, 16).map(TargetId).map_err(|_| "expected hex digits".to_string())
    }
}

display_as!(TargetId: "{:016x}", 0);

text_fields!(TargetId, Zone);

/// One change to the fleet.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Entry {
    /// A timestamp that identifies the edit. It normally equals `clock`, but is adjusted if
    /// necessary so that timestamps strictly increase from one edit to the next.
    pub stamp: Wall,
    /// The time of the edit according to the manager's clock.
    pub clock: Wall,
    pub change: Change,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Change {
    /// Marks the point from which the catalogue records which agents probe each target. Earlier
    /// entries were migrated from an older release, and lack this information.
    Started,
    /// A target was added, changed, or re-added after being removed.
    Target(TargetId, TargetState),
    Removed(TargetId),
    /// A removed target turned out to be the same as another target, so their histories were
    /// merged.
    Merged {
        earlier: TargetId,
        into: TargetId,
    },
    Defaults(Arc<Settings>),
    /// A group's list of agents changed. Holds the group's name and the new list, which is empty if
    /// the group was removed.
    Group(Name, Vec<Name>),
    GroupRenamed {
        from: Name,
        to: Name,
    },
    /// An agent joined the fleet, or changed.
    Agent(Name, Membership),
    AgentLeft(Name),
    /// A maintenance window was added. The `u64` is the window's ID.
    Window(u64, Arc<Maintenance>),
    WindowDeleted(u64),
    /// A window's title was set or removed. The latest title applies to all its occurrences.
    WindowTitle(u64, Option<String>),
    /// The zone or the goal of a group changed, or the zone of the fleet if there is no name.
    Terms(Option<Name>, Terms),
    ForgottenTarget(TargetId),
    /// All data recorded so far for targets in this group was hidden by `remove --with-data`.
    ForgottenGroup(Name),
    /// An agent, group or receiver was removed with `remove --with-data`, so earlier events that
    /// mention its name are deleted.
    ForgottenName(Name),
}

/// An agent's settings during its time in the fleet, as recorded in the catalogue.
#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct Membership {
    pub anchors: Vec<TargetId>,
    /// Whether this is the manager's built-in agent, added implicitly rather than enabled in the
    /// fleet file. Such an agent doesn't probe the targets that are assigned to "all agents".
    pub is_implied: bool,
    pub main_line: Vec<Cidr>,
}

/// The zone and the goal that the fleet file gives a group, or the whole fleet.
#[derive(Debug, Clone, Default)]
pub(super) struct Terms {
    pub zone: Option<Zone>,
    pub goal: Option<Goal>,
    /// Whether a dependency outside a target's group can cause its downtime. This is set for the
    /// fleet, but releases up to 0.13.0 didn't record it, so the rule doesn't apply to their time.
    pub counts_dependencies: bool,
}

/// Zones are compared by name, because an update of the time zone database is not an edit.
impl PartialEq for Terms {
    fn eq(&self, other: &Terms) -> bool {
        self.goal == other.goal
            && self.counts_dependencies == other.counts_dependencies
            && self.zone.as_ref().map(Zone::name) == other.zone.as_ref().map(Zone::name)
    }
}

/// What the catalogue records about a target.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct TargetState {
    pub name: Name,
    pub address: HostPort,
    pub traits: Arc<Traits>,
}

/// The target settings that tend to be the same for many targets, such as the group and the
/// assigned agents. Targets with equal settings share one allocation.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct Traits {
    /// The target's group, as named in the fleet file at the time. A later rename of the group
    /// doesn't change this field.
    pub group: Option<Name>,
    /// The agents assigned to this target. `None` means the agents of the target's group, or all
    /// agents if the group lists none.
    pub agents: Option<Vec<Name>>,
    /// Whether the manager chose `agents`, in which case they don't identify the target.
    pub is_derived: bool,
    /// Whether the agents were only trying to find the target, so that it could not be down.
    pub is_trial: bool,
    /// The target's own settings that affect how its results are evaluated.
    pub settings: Settings,
    /// Whether the target is a heartbeat. The fleet's defaults don't apply to heartbeats.
    pub is_heartbeat: bool,
    /// Such checks have a default for `loss`. Releases up to 0.13.0 didn't record this, so that default
    /// doesn't apply to their time.
    pub datagram: Option<Datagram>,
    pub want: Want,

    /// A checksum of the check's settings, which distinguishes different checks of the same
    /// address. It is 0 for a check that only connects.
    pub check: u64,
    pub depends_on: Vec<TargetId>,
    pub tags: Vec<Name>,
    pub was: Option<Name>,
    pub title: Option<Box<str>>,
    pub goal: Option<TargetGoal>,
    pub is_paused: bool,
}

#[derive(Default)]
pub(super) struct TraitsInterner {
    known: HashSet<Arc<Traits>>,
    /// A cache of parsed target properties (group, agents, tags and so on), keyed by their JSON
    /// text.
    by_text: HashMap<Box<str>, Arc<Traits>>,
}

impl TraitsInterner {
    pub fn intern(&mut self, traits: Traits) -> Arc<Traits> {
        if let Some(known) = self.known.get(&traits) {
            return Arc::clone(known);
        }
        let traits = Arc::new(traits);
        self.known.insert(Arc::clone(&traits));
        traits
    }
}

impl Entry {
    /// Appends the entry's line, including the newline.
    pub fn write(&self, out: &mut String) {
        json::object(out, |o| {
            o.field("at", &self.stamp);
            if self.clock != self.stamp {
                o.field("clock", &self.clock);
            }
            self.change.write_tagged(o);
        });
        out.push('\n');
    }

    /// Parses one line of the catalogue file.
    ///
    /// Most lines describe a target, and end with the same group, agents and settings as an earlier
    /// line. In that case, only the start of the line is parsed and the remaining `Traits` are
    /// taken from `interner`, which is several times faster.
    pub fn parse(line: &[u8], interner: &mut TraitsInterner) -> Result<Entry, String> {
        let Some(target) = TargetLine::split(line) else {
            return Entry::parse_json(line, interner);
        };
        if let Some(traits) = interner.by_text.get(target.traits) {
            let TargetLine { stamp, id, name, address, .. } = target;
            let state = TargetState { name, address, traits: Arc::clone(traits) };
            return Ok(Entry { stamp, clock: stamp, change: Change::Target(id, state) });
        }
        let entry = Entry::parse_json(line, interner)?;
        if let Change::Target(_, state) = &entry.change {
            interner.by_text.insert(target.traits.into(), Arc::clone(&state.traits));
        }
        Ok(entry)
    }

    fn parse_json(line: &[u8], interner: &mut TraitsInterner) -> Result<Entry, String> {
        let members = json::parse_object(line).map_err(|error| error.to_string())?;
        let stamp = read_member(&members, "at")?;
        let clock = read_member::<Option<Wall>>(&members, "clock")?.unwrap_or(stamp);
        let tag: String = read_member(&members, "entry")?;
        let mut change = Change::read_tagged(&tag, &members)?.ok_or("unknown kind of entry")?;
        if let Change::Target(_, state) = &mut change {
            state.traits = interner.intern(Traits::clone(&state.traits));
        }
        Ok(Entry { stamp, clock, change })
    }
}

/// A partly parsed catalogue line that describes a target. The target's `Traits` (group, agents,
/// settings and so on) are left as JSON text.
struct TargetLine<'l> {
    stamp: Wall,
    id: TargetId,
    name: Name,
    address: HostPort,
    /// The rest of the line, unparsed. It holds the properties that many targets share, such as the
    /// group and the agents.
    traits: &'l str,
}

impl TargetLine<'_> {
    /// Splits a catalogue line into its fields. Returns `None` unless the line describes a target
    /// and has the exact format that [`Entry::write`] produces.
    fn split(line: &[u8]) -> Option<TargetLine<'_>> {
        let rest = std::str::from_utf8(line).ok()?;
        let (stamp, rest) = rest.strip_prefix(r#"{"at":"#)?.split_once(',')?;
        let (id, rest) = rest.strip_prefix(r#""entry":"target","id":""#)?.split_once('"')?;
        let (name, rest) = rest.strip_prefix(r#","name":""#)?.split_once('"')?;
        let (address, traits) = rest.strip_prefix(r#","address":""#)?.split_once('"')?;
        Some(TargetLine {
            stamp: stamp.parse().map(Wall).ok().filter(|stamp| *stamp <= Wall::LAST)?,
            id: id.parse().ok()?,
            name: name.parse().ok()?,
            address: address.parse().ok()?,
            traits,
        })
    }
}

tagged_fields!(Change by "entry":
    "started" => Started,
    "target" => Target(id, state as inline),
    "removed" => Removed(id),
    "merged" => Merged { earlier as "id", into },
    "defaults" => Defaults(settings as inline),
    "group" => Group(name, agents),
    "group renamed" => GroupRenamed { from as "name", to },
    "agent" => Agent(name, membership as inline),
    "agent left" => AgentLeft(name),
    "window" => Window(number, window as inline),
    "window deleted" => WindowDeleted(number),
    "window title" => WindowTitle(number, title),
    "terms" => Terms(group, terms as inline),
    "target forgotten" => ForgottenTarget(id),
    "group forgotten" => ForgottenGroup(name),
    "name forgotten" => ForgottenName(name),
);

// The name and address must come first, because `TargetLine` relies on that order.
object_fields!(TargetState: name, address, traits as inline);
object_fields!(Traits: group, agents, was, settings as inline, is_heartbeat as "heartbeat" or false,
    is_derived as "derived" or false, is_trial as "trial" or false, is_paused as "paused" or false,
    datagram, goal, title, want or Want::default(), check or 0, depends_on or Vec::new(),
    tags or Vec::<Name>::new());
object_fields!(Membership: anchors, main_line or Vec::new(), is_implied as "implied" or false);

object_fields!(Terms: zone, goal, counts_dependencies or false);

/// Returns the settings that affect how results are evaluated, omitting those that only affect
/// probing.
pub(super) fn rule_settings(settings: Settings) -> Settings {
    Settings { timeout: None, retries: None, retry_interval: None, ..settings }
}

/// Only the settings of [`rule_settings`] are stored.
impl Members for Settings {
    fn write_members(&self, o: &mut Object<'_>) {
        o.field("interval_us", &self.interval.map(micros))
            .field("slow_us", &self.slow.map(micros))
            .field("loss", &self.loss.map(u64::from))
            .field("down_after", &self.down_after.map(u64::from))
            .field("up_after", &self.up_after.map(u64::from))
            .field("down_when", &self.down_when)
            .field("cert_days", &self.cert_days.map(u64::from))
            .field("needs_line", &self.needs_line);
    }

    fn read_members(members: &[Member<'_>]) -> Result<Settings, String> {
        Ok(Settings {
            interval: read_duration(members, "interval_us")?,
            slow: read_duration(members, "slow_us")?,
            loss: read_count(members, "loss")?,
            down_after: read_count(members, "down_after")?,
            up_after: read_count(members, "up_after")?,
            down_when: read_member(members, "down_when")?,
            cert_days: read_count(members, "cert_days")?,
            needs_line: read_member(members, "needs_line")?,
            ..Settings::default()
        })
    }
}

fn read_duration(members: &[Member<'_>], key: &str) -> Result<Option<Duration>, String> {
    Ok(read_member::<Option<u64>>(members, key)?.map(Duration::from_micros))
}

fn read_count(members: &[Member<'_>], key: &str) -> Result<Option<u32>, String> {
    let count: Option<u64> = read_member(members, key)?;
    // Reject counts above `u16::MAX`, so that a corrupt value can't cause arithmetic overflow
    // later.
    Ok(json::at_most(key, count, u16::MAX.into())?.map(|count| count as u32))
}

impl Field for DownWhen {
    fn read(value: &Value<'_>) -> Result<DownWhen, String> {
        match value.str().as_deref() {
            Some("all") => Ok(DownWhen::All),
            Some("majority") => Ok(DownWhen::Majority),
            Some("any") => Ok(DownWhen::Any),
            _ => Ok(DownWhen::AtLeast(u32::try_from(u64::read(value)?).unwrap_or(u32::MAX))),
        }
    }

    fn write(&self, out: &mut String) {
        match self {
            DownWhen::All | DownWhen::Never => json::string(out, "all"),
            DownWhen::Majority => json::string(out, "majority"),
            DownWhen::Any => json::string(out, "any"),
            DownWhen::AtLeast(count) => u64::from(*count).write(out),
        }
    }
}

impl Members for Maintenance {
    fn write_members(&self, o: &mut Object<'_>) {
        o.field("targets", &self.targets);
        match self.weekly {
            Some(weekly) => o.str("weekly", &weekly.to_string()),
            None => o.field("from", &self.span.from).field("to", &self.span.until),
        };
        o.field("zone", &self.zone).field("exclude", &self.exclude);
    }

    /// If the window's time zone is a name rather than a POSIX rule, the caller must still load the
    /// zone's rules.
    fn read_members(members: &[Member<'_>]) -> Result<Maintenance, String> {
        let mut window = Maintenance {
            targets: read_member(members, "targets")?,
            zone: read_member(members, "zone")?,
            exclude: read_member(members, "exclude")?,
            ..Maintenance::default()
        };
        match read_member::<Option<String>>(members, "weekly")? {
            Some(weekly) => window.weekly = Some(weekly.parse()?),
            None => {
                window.span =
                    Span { from: read_member(members, "from")?, until: read_member(members, "to")? }
            }
        }
        if let Some(zone) = &window.zone {
            // Validate the zone's name, because it becomes part of a path.
            Zone::check(zone)?;
            window.clock = Zone::from_posix_rule(zone);
        }
        Ok(window)
    }
}
