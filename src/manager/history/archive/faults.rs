//! Stores the faults that excuse an agent's targets, cuts them at the end of a day, and joins them again.

use std::time::Duration;

use crate::base::json::{self, Field, Value, object_fields};
use crate::base::sort::CompactSort;
use crate::base::units::{AddressScope, Cidr, millis};
use crate::manager::evaluate::behind_line::{Cut, Lans, NetworkFaults};
use crate::manager::evaluate::suppression::Suppression;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;

object_fields!(NetworkFaults: cuts or Vec::new(), lan or Vec::new(), interruptions or Spans::default(),
    doubts or Vec::new(), power_cuts or Spans::default(), lans);
object_fields!(Suppression: last_answer, span);

impl Field for Cut {
    fn read(value: &Value<'_>) -> Result<Cut, String> {
        let hidden_max_ms: Option<u64> = value.field("hidden_max_ms")?;
        let hidden_max = hidden_max_ms.map_or(Duration::MAX, Duration::from_millis);
        // Days that 0.8 archived only show whether a cut began with the LAN or the host.
        let is_power_cut: Option<bool> = value.field("is_power_cut")?;
        let is_power_cut = is_power_cut.unwrap_or(!hidden_max.is_zero());
        Ok(Cut { span: value.field("span")?, lans: value.field("lans")?, hidden_max, is_power_cut })
    }

    fn write(&self, out: &mut String) {
        let hidden_max_ms = (self.hidden_max < Duration::MAX).then(|| millis(self.hidden_max));
        json::object(out, |o| {
            o.field("span", &self.span)
                .field("lans", &self.lans)
                .field("hidden_max_ms", &hidden_max_ms)
                .field("is_power_cut", &self.is_power_cut);
        });
    }
}

impl Field for Lans {
    fn read(value: &Value<'_>) -> Result<Lans, String> {
        Field::read(value).map(Lans::Attached).or_else(|_| Field::read(value).map(Lans::Around))
    }

    /// Leaves out the site's public addresses, which excuse no target.
    fn write(&self, out: &mut String) {
        match self {
            Lans::Attached(networks) => {
                let private = networks.iter().filter(|it| !AddressScope::is_public(it.address()));
                Vec::from_iter(private.copied()).write(out);
            }
            Lans::Around(address) if AddressScope::is_public(*address) => {
                Cidr::typical_subnet(*address).address().write(out);
            }
            Lans::Around(address) => address.write(out),
        }
    }
}

impl NetworkFaults {
    /// Adds the parts of `other` that lie within `periods`, and joins the faults that touch.
    pub fn add_within(&mut self, other: &NetworkFaults, periods: &Spans) {
        let NetworkFaults { cuts, lan, interruptions, doubts, power_cuts, lans } = other;
        for cut in cuts {
            self.cuts.extend(periods.within(cut.span).map(|span| Cut { span, ..cut.clone() }));
        }
        self.cuts.compact_sort_by_key(|cut| cut.span);
        self.cuts.dedup_by(|next, previous| {
            let is_joined = absorb(&mut previous.span, next.span);
            if is_joined {
                previous.is_power_cut |= next.is_power_cut;
                previous.lans = next.lans.take().or(previous.lans.take());
            }
            is_joined
        });

        self.lan.extend(lan.iter().flat_map(|fault| parts(*fault, periods)));
        self.lan.compact_sort_by_key(|fault| fault.span);
        self.lan.dedup_by(|next, previous| absorb(&mut previous.span, next.span));

        for (family, doubt) in doubts {
            self.doubts.extend(parts(*doubt, periods).map(|part| (*family, part)));
        }
        self.doubts.compact_sort_by_key(|(_, doubt)| doubt.span);
        self.doubts.dedup_by(|next, previous| {
            next.0 == previous.0 && absorb(&mut previous.1.span, next.1.span)
        });

        interruptions.intersection(periods).iter().for_each(|span| self.interruptions.insert(span));
        power_cuts.intersection(periods).iter().for_each(|span| self.power_cuts.insert(span));
        self.lans = lans.clone().or(self.lans.take());
    }
}

fn parts(fault: Suppression, periods: &Spans) -> impl Iterator<Item = Suppression> {
    periods.within(fault.span).map(move |span| Suppression { span, ..fault })
}

/// Extends `span` by the `next` one if they touch, and returns whether they do.
fn absorb(span: &mut Span, next: Span) -> bool {
    let touches = next.from <= span.until;
    if touches {
        *span = span.hull(next);
    }
    touches
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::units::Family;
    use crate::model::Wall;

    /// Returns a fault of each kind, at a site whose agent has the address 10.0.0.`host`.
    fn faults(from: u64, until: u64, family: Family, host: u8) -> NetworkFaults {
        let span = Span { from: Wall(from), until: Wall(until) };
        let fault = Suppression { last_answer: span.from, span };
        let lans = Some(Lans::Around([10, 0, 0, host].into()));
        NetworkFaults {
            cuts: vec![Cut {
                span,
                lans: lans.clone(),
                hidden_max: Duration::MAX,
                is_power_cut: false,
            }],
            lan: vec![fault],
            interruptions: Spans::new(vec![span]),
            doubts: vec![(family, fault)],
            power_cuts: Spans::new(vec![span]),
            lans,
        }
    }

    #[test]
    fn a_fault_across_midnight_is_joined_and_has_the_later_lans() {
        let mut joined = faults(10, 20, Family::V4, 1);
        let day = Spans::new(vec![Span { from: Wall(20), until: Wall(30) }]);
        joined.add_within(&faults(5, 35, Family::V4, 2), &day);
        assert_eq!(joined, faults(10, 30, Family::V4, 2));
    }

    #[test]
    fn separate_faults_and_doubts_about_different_families_stay_apart() {
        let always = Spans::new(vec![Span::ALL]);
        for (from, family, counts) in [(21, Family::V4, [2, 2, 2]), (20, Family::V6, [1, 1, 2])] {
            let mut all = faults(10, 20, Family::V4, 1);
            all.add_within(&faults(from, 30, family, 2), &always);
            assert_eq!([all.cuts.len(), all.lan.len(), all.doubts.len()], counts);
            assert_eq!(all.cuts.last().unwrap().lans, all.lans);
        }
    }
}
