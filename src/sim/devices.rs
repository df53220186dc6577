//! Devices that the simulated operator adds, removes, renames, swaps and moves between customers.
//!
//! A device's name doesn't identify it. Instead, each has its own address, tag and latency, so a
//! report shows whether a result was counted for the wrong device. Devices are always muted,
//! because the alert checks identify a target by its name.

use std::time::Duration;

use super::fleet::AGENTS;
use crate::base::units::HostPort;
use crate::manager::history::report::TargetReport;
use crate::model::{FailureKind, Mono, Name};
use crate::sys::clock::simulated::SeededRng;

const GROUPS: [&str; 2] = ["acme", "bolt"];
const DEVICES_MAX: usize = 8;
/// The number of names to choose from. It is small, so that names are often reused.
const NAMES: u64 = 5;
/// The port of the first device. The others have the following ones.
const FIRST_PORT: u16 = 9_000;

#[derive(Debug, Clone)]
struct Device {
    name: u64,
    was: Option<u64>,
    group: usize,
    is_listed: bool,
}

/// The devices of all customers. The default value has none, and adds nothing to a fleet file.
#[derive(Debug, Clone, Default)]
pub struct Devices {
    /// The devices by number, including removed ones.
    all: Vec<Device>,
    /// The number of each group's agent.
    agents: [usize; 2],
}

impl Devices {
    pub fn new() -> Devices {
        let device = |name| Device { name, was: None, group: name as usize % 2, is_listed: true };
        Devices { all: (0..3).map(device).collect(), agents: [0, 1] }
    }

    /// Applies a random operation, unless the fleet's state rules it out.
    pub fn edit(&mut self, dice: &mut SeededRng) {
        let listed: Vec<usize> = (0..self.all.len()).filter(|no| self.all[*no].is_listed).collect();
        let [first, second] = [(); 2].map(|()| *dice.one_of(&listed));
        let any = dice.below(self.all.len() as u64) as usize;
        let group = dice.below(GROUPS.len() as u64) as usize;
        let name = dice.below(NAMES);
        match dice.below(8) {
            0 if self.is_free(name) && self.all.len() < DEVICES_MAX => {
                self.all.push(Device { name, was: None, group, is_listed: true });
            }
            1 if listed.len() > 1 => self.all[first].is_listed = false,
            2 if self.is_free(self.all[any].name) => {
                self.all[any] = Device { was: None, is_listed: true, ..self.all[any] };
            }
            3 if self.is_free(name) => self.all[first].name = name,
            4 | 5 if first != second => {
                let names = [self.all[first].name, self.all[second].name];
                self.all[first] = Device { name: names[1], was: Some(names[0]), ..self.all[first] };
                self.all[second] =
                    Device { name: names[0], was: Some(names[1]), ..self.all[second] };
            }
            6 => self.all[first].group = group,
            7 => self.agents[group] = dice.below(AGENTS as u64) as usize,
            _ => {}
        }
    }

    fn is_free(&self, name: u64) -> bool {
        self.all.iter().all(|device| !device.is_listed || device.name != name)
    }

    /// Returns the entries for the `targets` of a fleet file.
    pub fn targets(&self) -> Vec<String> {
        let mut entries = Vec::new();
        for (no, device) in self.all.iter().enumerate().filter(|(_, device)| device.is_listed) {
            let name = device.name;
            let port = FIRST_PORT + no as u16;
            let group = GROUPS[device.group];
            let was = device.was.map_or_default(|was| format!(r#","was":"dev{was}""#));
            entries.push(format!(
                r#"{{"name":"dev{name}","address":"127.0.0.1:{port}","group":"{group}","tags":["{no}"]{was}}}"#
            ));
        }
        entries
    }

    /// Returns the entries for the `groups` of a fleet file.
    pub fn groups(&self) -> Vec<String> {
        let groups = GROUPS.iter().zip(self.agents).filter(|_| !self.all.is_empty());
        groups
            .map(|(name, agent)| format!(r#"{{"name":"{name}","agents":["agent-{agent}"]}}"#))
            .collect()
    }

    /// Returns the maintenance window that mutes the devices.
    pub fn maintenance(&self) -> Option<String> {
        let window = r#"{"targets":["dev*"],"weekly":"Mon-Sun 00:00-24:00"}"#;
        (!self.all.is_empty()).then(|| window.to_string())
    }
}

pub fn is_device(name: &Name) -> bool {
    name.as_str().starts_with("dev")
}

fn latency(no: u32) -> Duration {
    Duration::from_millis(1 << no)
}

/// Returns the outcome of probing the device at `address`. Each device is down for one minute in
/// every four.
pub fn probe(address: &HostPort, now: Mono) -> (Duration, Option<FailureKind>) {
    let no = address.port - FIRST_PORT;
    let is_down = (now.0 / 60_000_000 + u64::from(no)).is_multiple_of(4);
    (latency(no.into()), is_down.then_some(FailureKind::Refused))
}

/// Checks that all successful results in a device's report have that device's latency.
pub fn check_results(device: &TargetReport) -> Result<(), String> {
    let no = device.tags[0].as_str().parse().expect("the tag is the device's number");
    let expected_us = latency(no).as_micros() as u64;
    let extremes = [0.0, 1.0].map(|quantile| device.all.counted.latencies.quantile(quantile));
    match extremes.into_iter().flatten().find(|us| us.abs_diff(expected_us) > expected_us / 4) {
        Some(us) => Err(format!("{} is device {no}, but has a result of {us} µs", device.name)),
        None => Ok(()),
    }
}
