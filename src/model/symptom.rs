//! What can be wrong with a line that works, and the words for it.
//!
//! A new symptom needs a variant here and a detector in `probe::quality`. Records, alerts, pages and
//! reports carry any [`LineCondition`].

use std::ops::{Index, IndexMut};
use std::time::Duration;

use super::stats::Ratio;
use crate::base::json::{Field, Object, Value, object, object_fields};
use crate::base::keyword::words;
use crate::base::units::format_latency;

/// The unit of a share of lost packets.
pub const PER_MILLION: u64 = 1_000_000;
/// The greatest number in a record, which leaves room for arithmetic.
const NUMBER_MAX: u64 = 1 << 40;

/// Returns the latency above which a line with this usual one is slow: twice as much, and 100 ms more.
pub fn slow_above_us(usual_us: u64) -> u64 {
    usual_us + usual_us.max(100_000)
}

words! {
    /// The way in which a line is degraded.
    pub enum Symptom {
        Loss = "loss",
        /// Gaps of a few seconds, in which nothing gets through in time.
        DropOuts = "drop_outs",
        Latency = "latency",
    }
}

impl Symptom {
    /// Returns the symptom's name within a sentence.
    pub fn name(self) -> &'static str {
        match self {
            Symptom::Loss => "packet loss",
            Symptom::DropOuts => "drop-outs",
            Symptom::Latency => "high latency",
        }
    }

    /// Returns the symptom's name at the start of a line.
    pub fn title(self) -> &'static str {
        match self {
            Symptom::Loss => "Packet loss",
            Symptom::DropOuts => "Drop-outs",
            Symptom::Latency => "High latency",
        }
    }

    /// Says what the symptom does, as the start of a sentence that goes on to say where.
    pub fn effect(self) -> &'static str {
        match self {
            Symptom::Loss => "the packets are lost",
            Symptom::DropOuts => "the connection drops",
            Symptom::Latency => "the delay arises",
        }
    }

    /// Returns how long the symptom must be absent to have ended.
    pub fn ends_after(self) -> Duration {
        match self {
            Symptom::Loss | Symptom::DropOuts => Duration::from_mins(10),
            Symptom::Latency => Duration::from_mins(5),
        }
    }
}

words! {
    /// The part of the path that is degraded.
    #[derive(Default)]
    pub enum LossPlace {
        #[default]
        Line = "line",
        /// The gateway shares the symptom.
        Lan = "lan",
        /// Only the manager can be measured, and no router shares its symptom.
        ManagerPath = "manager",
    }
}

impl LossPlace {
    /// Names this part of a site's path without an article, as in `LAN of branch`.
    pub fn describe(self, site: &str) -> String {
        match self {
            LossPlace::Line => format!("line of {site}"),
            LossPlace::Lan => format!("LAN of {site}"),
            LossPlace::ManagerPath => format!("path from {site} to the manager"),
        }
    }

    /// Returns a few words that say that this part is degraded.
    pub fn label(self) -> &'static str {
        match self {
            LossPlace::Line => "internet poor",
            LossPlace::Lan => "LAN poor",
            LossPlace::ManagerPath => "path to the manager poor",
        }
    }
}

words! {
    /// How a symptom is announced.
    pub enum Grade {
        /// The loss has reached `line_loss`, or the latency `line_latency`. Each period is announced.
        Severe = "severe",
        /// One of the default rules has found it. Its messages are damped, and page nobody.
        Mild = "mild",
    }
}

/// What is wrong with a degraded line, and where.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LineCondition {
    pub symptom: Symptom,
    pub place: LossPlace,
    /// Whether the provider's first router is known not to share the symptom.
    pub is_beyond_provider: bool,
    pub grade: Grade,
}

object_fields!(LineCondition: symptom, place, is_beyond_provider as "beyond_provider" or false, grade);

impl LineCondition {
    /// Returns the condition of a line whose loss has reached `line_loss`.
    pub fn heavy_loss(place: LossPlace) -> LineCondition {
        LineCondition {
            symptom: Symptom::Loss,
            place,
            is_beyond_provider: false,
            grade: Grade::Severe,
        }
    }

    pub fn is_heavy_loss(self) -> bool {
        self.symptom == Symptom::Loss && self.grade == Grade::Severe
    }

    /// Returns a clause that says where the symptom arises, if more is known than its place.
    pub fn describe_origin(self) -> Option<String> {
        let effect = self.symptom.effect();
        if self.place == LossPlace::Lan {
            Some(format!("{effect} between the agent and its router"))
        } else if self.is_beyond_provider {
            Some(format!("{effect} beyond the provider's first router"))
        } else if self.place == LossPlace::Line && self.symptom == Symptom::Latency {
            Some("heavy use of the line, such as an upload, can cause this too".to_string())
        } else {
            None
        }
    }
}

/// How strong a symptom is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Extent {
    Loss(Ratio),
    DropOuts(u64),
    Latency { us: u64 },
}

impl Extent {
    /// Returns words such as `12% packet loss`, or `None` if nothing was measured.
    pub fn describe(self) -> Option<String> {
        Some(match self {
            Extent::Loss(share) => format!("{} packet loss", share.short_percent()?),
            Extent::DropOuts(count) => format!("{count} drop-outs of a few seconds"),
            Extent::Latency { us } => format!("{} latency", format_latency(us)),
        })
    }

    /// Returns whether this is a latency that is worth comparing with the usual one. That may have been
    /// learned while the line was already slow.
    pub fn is_well_above(self, usual_us: u64) -> bool {
        matches!(self, Extent::Latency { us } if us > usual_us + usual_us / 2)
    }

    /// Returns a rough measure for ranking different symptoms, which is about 100 where they begin.
    pub fn severity(self) -> u64 {
        match self {
            Extent::Loss(share) => share.hundredths().unwrap_or_default() / 3,
            // Their number grows with time, and says little about any moment.
            Extent::DropOuts(_) => 150,
            Extent::Latency { us } => us / 1500,
        }
    }

    /// Writes the members that reports have for it. `loss` is null for other symptoms.
    pub fn write(self, o: &mut Object<'_>) {
        match self {
            Extent::Loss(share) => o.f64("loss", share.fraction()),
            Extent::DropOuts(count) => o.or_null("loss", None::<u64>).u64("drop_outs", count),
            Extent::Latency { us } => o.or_null("loss", None::<u64>).u64("latency_us", us),
        };
    }
}

/// An ongoing symptom in an agent's record. Its times count back from that of the record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SymptomRecord {
    pub condition: LineCondition,
    pub began_ms_ago: u64,
    pub seen_ms_ago: u64,
    /// The extent since the symptom began: lost packets per million, drop-outs, or microseconds.
    pub amount: u64,
}

object_fields!(SymptomRecord: condition as inline, began_ms_ago <= NUMBER_MAX,
    seen_ms_ago <= NUMBER_MAX, amount <= NUMBER_MAX);

/// Which symptoms an agent looks for, apart from loss that reaches its threshold. By default it looks
/// for none, as a manager before 0.7 expects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct SymptomSettings {
    /// Whether the default rules apply wherever no limit replaces them.
    pub has_defaults: bool,
    /// Whether `line_loss` is set.
    pub has_loss_limit: bool,
    /// The value of `line_latency`, where zero means never.
    pub latency_limit_us: Option<u64>,
    /// Whether the site is on its backup line, whose latency must not become the usual one.
    pub is_backup: bool,
}

object_fields!(SymptomSettings: has_defaults or false, has_loss_limit or false,
    latency_limit_us <= NUMBER_MAX, is_backup or false);

impl SymptomSettings {
    /// Returns the grade that `symptom` would have, or `None` if it is turned off.
    pub fn grade(self, symptom: Symptom) -> Option<Grade> {
        match (symptom, self.latency_limit_us) {
            (Symptom::Loss, _) if self.has_loss_limit => None,
            (Symptom::Latency, Some(0)) => None,
            (Symptom::Latency, Some(_)) => Some(Grade::Severe),
            _ => self.has_defaults.then_some(Grade::Mild),
        }
    }
}

/// At most one value for each symptom. In JSON it is an object, whose unknown keys are ignored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BySymptom<T>([Option<T>; Symptom::ALL.len()]);

impl<T> BySymptom<T> {
    pub fn values(&self) -> impl Iterator<Item = &T> {
        self.0.iter().flatten()
    }

    pub fn is_empty(&self) -> bool {
        self.values().next().is_none()
    }

    pub fn map<U>(self, convert: impl Fn(T) -> U) -> BySymptom<U> {
        BySymptom(self.0.map(|value| value.map(&convert)))
    }
}

impl<T> Default for BySymptom<T> {
    fn default() -> BySymptom<T> {
        BySymptom(Default::default())
    }
}

impl<T> Index<Symptom> for BySymptom<T> {
    type Output = Option<T>;

    fn index(&self, symptom: Symptom) -> &Option<T> {
        &self.0[symptom as usize]
    }
}

impl<T> IndexMut<Symptom> for BySymptom<T> {
    fn index_mut(&mut self, symptom: Symptom) -> &mut Option<T> {
        &mut self.0[symptom as usize]
    }
}

impl<T: Field> Field for BySymptom<T> {
    fn read(value: &Value<'_>) -> Result<BySymptom<T>, String> {
        let mut values = BySymptom::default();
        for symptom in Symptom::ALL {
            values[symptom] = value.field(symptom.as_str())?;
        }
        Ok(values)
    }

    fn write(&self, out: &mut String) {
        object(out, |o| {
            for symptom in Symptom::ALL {
                o.field(symptom.as_str(), &self[symptom]);
            }
        });
    }
}
