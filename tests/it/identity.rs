//! Tests that no command changes the report of a finished period, except `remove --with-data`.

use std::fs;
use std::net::SocketAddr;

use tcpmon::sys::clock;
use tcpmon::testing::{Value, json, timestamp};

use super::support::{Finished, Running, Site, long, run, until};

const GROUPS: [&str; 3] = ["acme", "bolt", "core"];
/// The number of devices that are in the fleet during the recorded period.
const RECORDED: usize = 6;
/// The number of addresses for devices that are added later.
const SPARE_PORTS: usize = 8;
/// The number of names that devices choose from. It is small, so that names are often reused.
const NAMES: usize = 10;

/// A physical device. Its tag identifies it in reports, whatever it is called.
struct Device {
    name: String,
    was: Option<String>,
    address: SocketAddr,
    group: usize,
    is_listed: bool,
}

/// A manager with one agent per group, and one spare agent.
struct Provider {
    site: Site,
    /// The server for every second recorded device, which has an outage.
    flaky: Site,
    agents: Vec<(Running, SocketAddr)>,
    /// The index in `agents` for each group.
    group_agents: [usize; 3],
    devices: Vec<Device>,
    maintenance: Vec<String>,
    interval: &'static str,
    manager: Option<Running>,
    /// The `--since` and `--until` of the recorded period.
    period: [String; 2],
    random: u64,
}

fn now() -> String {
    format!("{}Z", &timestamp(clock::wall())[..19])
}

impl Provider {
    /// Starts the programs, and records a period in which half of the devices have an outage.
    fn record(seed: u64) -> Provider {
        let site = Site::new(RECORDED + SPARE_PORTS);
        let flaky = Site::new(RECORDED);
        let agents = (0..4).map(|index| site.agent(&format!("pi{index}"), "127.0.0.1:0")).collect();
        let mut devices = Vec::new();
        for index in 0..RECORDED {
            let server = if index % 2 == 0 { &flaky } else { &site };
            devices.push(Device {
                name: format!("dev{index}"),
                was: None,
                address: server.ports[index],
                group: index / 2,
                is_listed: true,
            });
        }
        let mut provider = Provider {
            site,
            flaky,
            agents,
            group_agents: [0, 1, 2],
            devices,
            maintenance: Vec::new(),
            interval: "500ms",
            manager: None,
            period: [now(), String::new()],
            random: seed,
        };
        provider.write_fleet();
        provider.start_manager();
        provider.await_state("up", RECORDED);
        provider.flaky.server.kill();
        provider.await_state("down", RECORDED / 2);
        provider.flaky.server_again();
        provider.await_state("up", RECORDED);
        provider.finish_period();
        provider
    }

    /// Ends the period at the next full second, and waits until its results have been stored.
    fn finish_period(&mut self) {
        let second = now();
        self.period[1] = until("the next second", || Some(now()).filter(|now| *now != second));
        for agent in self.group_agents {
            until("later results", || {
                let later = self.command(&["export", "--since", &self.period[1]]).stdout;
                let count = later.matches(&format!(r#""agent":"pi{agent}""#)).count();
                (count >= 12).then_some(())
            });
        }
    }

    fn start_manager(&mut self) {
        self.stop_manager();
        self.manager = Some(self.site.serve(&["--flush", "0"]));
        until("the manager", || {
            self.site.reading(&["status", "--json"]).contains("pi").then_some(())
        });
    }

    fn stop_manager(&mut self) {
        if let Some(mut manager) = self.manager.take() {
            manager.kill();
        }
    }

    fn await_state(&self, state: &str, count: usize) {
        until(&format!("{count} targets that are {state}"), || {
            let status = self.site.reading(&["status", "--json"]);
            let targets = json::parse(status.as_bytes()).ok()?.get("targets")?.array()?;
            let states = targets.iter().filter_map(|target| target.get("state")?.str());
            (states.filter(|found| found == state).count() == count).then_some(())
        });
    }

    fn write_fleet(&self) {
        let mut agents = Vec::new();
        let mut groups = Vec::new();
        for (group, agent) in GROUPS.iter().zip(self.group_agents) {
            agents.push(format!(r#"{{"name":"pi{agent}","address":"{}"}}"#, self.agents[agent].1));
            groups.push(format!(r#"{{"name":"{group}","agents":["pi{agent}"]}}"#));
        }
        let mut targets = Vec::new();
        for (index, device) in
            self.devices.iter().enumerate().filter(|(_, device)| device.is_listed)
        {
            let Device { name, address, .. } = device;
            let group = GROUPS[device.group];
            let was = device.was.as_ref().map_or_default(|was| format!(r#","was":"{was}""#));
            targets.push(format!(
                r#"{{"name":"{name}","address":"{address}","group":"{group}","tags":["tag{index}"]{was}}}"#
            ));
        }
        let [agents, groups, targets, maintenance] =
            [&agents, &groups, &targets, &self.maintenance].map(|entries| entries.join(","));
        let interval = self.interval;
        let text = format!(
            r#"{{"defaults":{{"interval":"{interval}"}},"agents":[{agents}],"groups":[{groups}],
                "targets":[{targets}],"maintenance":[{maintenance}]}}"#
        );
        fs::write(self.site.path("fleet.new"), text).unwrap();
        fs::rename(self.site.path("fleet.new"), self.site.path("fleet.json")).unwrap();
    }

    /// Writes the fleet file, and has the manager load it at once.
    fn edit(&self) {
        self.write_fleet();
        self.add(self.devices.iter().find(|device| device.is_listed).unwrap());
    }

    fn add(&self, device: &Device) {
        let target = format!("{}={}", device.name, device.address);
        self.command(&["add", &target, "--group", GROUPS[device.group]]).code(0);
    }

    fn command(&self, words: &[&str]) -> Finished {
        if words[0] != "export" {
            return run(&mut self.site.reading_command(words));
        }
        let mut command = super::support::program("tcpmon-manager");
        run(command.args(words).arg("--data").arg(self.site.path("manager")))
    }

    /// Returns the figures of the recorded period, without anything that depends on names.
    fn figures(&self, pattern: &str) -> Vec<String> {
        let [since, until] = &self.period;
        let report =
            self.command(&["report", pattern, "--json", "--since", since, "--until", until]);
        let report = json::parse(report.code(0).stdout.as_bytes()).unwrap();
        let mut lines = Vec::new();
        for (list, ignored) in [("targets", "name"), ("groups", ""), ("outages", "target")] {
            for entry in report.get(list).and_then(Value::array).unwrap_or_default() {
                lines.push(format!("{list} {}", describe(entry, &[ignored, "removed"])));
            }
        }
        lines.sort();
        lines
    }

    /// Returns the figures for the whole fleet, followed by those for each group.
    fn all_figures(&self) -> Vec<Vec<String>> {
        let groups = GROUPS.iter().map(|group| format!("group:{group}"));
        ["*".to_string()].into_iter().chain(groups).map(|pattern| self.figures(&pattern)).collect()
    }

    fn below(&mut self, limit: usize) -> usize {
        self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.random >> 33) as usize % limit
    }

    fn is_in_use(&self, name: &str) -> bool {
        self.devices.iter().any(|device| device.is_listed && device.name == name)
    }

    /// Applies a random operation and returns its name, or `None` if it is not possible.
    fn operate(&mut self) -> Option<&'static str> {
        let listed: Vec<usize> =
            (0..self.devices.len()).filter(|index| self.devices[*index].is_listed).collect();
        let [first, second] = [(); 2].map(|()| listed[self.below(listed.len())]);
        let any = self.below(self.devices.len());
        let group = self.below(GROUPS.len());
        let name = format!("dev{}", self.below(NAMES));
        let operation = match self.below(9) {
            0 if !self.is_in_use(&name) => {
                let mut spare = self.site.ports[RECORDED..].iter().copied();
                let address = spare.find(|port| {
                    listed.iter().all(|index| self.devices[*index].address != *port)
                })?;
                self.devices.push(Device { name, was: None, address, group, is_listed: true });
                self.add(self.devices.last()?);
                return Some("add");
            }
            1 if listed.len() > 2 => {
                self.devices[first].is_listed = false;
                self.command(&["remove", &self.devices[first].name]).code(0);
                "remove"
            }
            2 if !self.is_in_use(&self.devices[any].name) => {
                let address = self.devices[any].address;
                if listed.iter().any(|index| self.devices[*index].address == address) {
                    return None;
                }
                self.devices[any].is_listed = true;
                self.devices[any].was = None;
                "re-add"
            }
            3 if !self.is_in_use(&name) => {
                self.devices[first].name = name;
                "rename"
            }
            4 if first != second => {
                let names = [first, second].map(|index| self.devices[index].name.clone());
                for (index, [was, name]) in [(first, [0, 1]), (second, [1, 0])] {
                    self.devices[index].was = Some(names[was].clone());
                    self.devices[index].name.clone_from(&names[name]);
                }
                "swap"
            }
            5 => {
                self.devices[first].group = group;
                "move"
            }
            6 => {
                self.group_agents[group] =
                    (0..4).find(|agent| !self.group_agents.contains(agent))?;
                "replace an agent"
            }
            7 => {
                let year = 2090 + self.maintenance.len();
                self.maintenance.push(format!(
                    r#"{{"targets":["group:{}"],"from":"{year}-01-01T08:00Z","to":"{year}-01-01T10:00Z","exclude":true}}"#,
                    GROUPS[group]
                ));
                "future maintenance"
            }
            8 => {
                self.start_manager();
                return Some("restart");
            }
            _ => return None,
        };
        self.edit();
        Some(operation)
    }
}

/// Formats a JSON value without the `ignored` keys at its top level.
fn describe(value: Value<'_>, ignored: &[&str]) -> String {
    if let Some(items) = value.array() {
        return items.into_iter().map(|item| describe(item, &[])).collect::<Vec<_>>().join(",");
    }
    let Some(members) = value.object() else { return value.brief() };
    let kept = members.iter().filter(|member| !ignored.contains(&&*member.key));
    kept.map(|member| format!("{}=({}) ", member.key, describe(member.value, &[]))).collect()
}

#[test]
#[ignore = "make suite NAME=programs"]
fn no_operation_changes_a_finished_period() {
    let seed = std::env::var("TCPMON_SEED").map_or(1, |seed| seed.parse().unwrap());
    let mut provider = Provider::record(seed);
    let expected = provider.all_figures();
    for group in &expected[1..] {
        let targets: Vec<_> = group.iter().filter(|line| line.starts_with("targets")).collect();
        assert_eq!(targets.len(), 2, "{group:#?}");
        assert!(targets.iter().any(|line| line.contains("outages=(1)")), "{group:#?}");
    }

    // Every report reads the later results too, and a slow machine gives them more time to pile up.
    provider.interval = "20s";
    provider.edit();
    let mut done = Vec::new();
    while done.len() < long(1_000, 200) {
        let Some(operation) = provider.operate() else { continue };
        done.push(operation);
        assert_eq!(provider.all_figures(), expected, "seed {seed}, after {done:?}");
    }
}

#[test]
fn forgetting_a_group_keeps_the_time_in_other_groups() {
    let mut provider = Provider::record(1);
    let [acme, core] = ["group:acme", "group:core"].map(|group| provider.figures(group));
    // One device moves into the group that is forgotten, and another one out of it.
    provider.devices[0].group = 1;
    provider.devices[2].group = 2;
    provider.edit();
    for pattern in ["group:bolt", "dev3", "dev4"] {
        provider.command(&["silence", pattern, "--for", "1h"]).code(0);
    }

    provider.stop_manager();
    let before = fs::read(provider.site.path("fleet.json")).unwrap();
    provider
        .command(&["remove", "group:bolt", "--with-data"])
        .code(1)
        .stderr_has("nothing was removed");
    assert_eq!(fs::read(provider.site.path("fleet.json")).unwrap(), before);

    provider.start_manager();
    provider
        .command(&["remove", "group:bolt", "--with-data"])
        .code(0)
        .stdout_has("dev0, dev3 removed")
        .stdout_has("hidden from reports, pages and exports: the results of dev0 (only")
        .stdout_has("dev2 (only its time in the group), dev3\n")
        .stdout_has("stays on disk:");
    assert_eq!(provider.figures("group:acme"), acme);
    assert_eq!(provider.figures("group:core"), core);
    let period = ["export", "--since", &provider.period[0], "--until", &provider.period[1]];
    let export = provider.command(&period).stdout;
    let shown = ["dev0", "dev2", "dev3", "pi1"].map(|name| export.contains(name));
    assert_eq!(shown, [true, false, false, false]);
    let silences = fs::read_to_string(provider.site.path("manager/silences.json")).unwrap();
    assert_eq!(["bolt", "dev3", "dev4"].map(|name| silences.contains(name)), [false, false, true]);

    // A target that was removed earlier can still be forgotten, even for a reader without a fleet file.
    provider.command(&["remove", "dev1"]).code(0);
    provider
        .command(&["remove", "dev1", "--with-data"])
        .code(0)
        .stdout_has("the data of dev1 is forgotten");
    provider
        .command(&["remove", "dev1", "--with-data"])
        .code(1)
        .stderr_has("no target is named dev1");
    provider.stop_manager();
    for file in ["fleet.json", "manager/fleet", "manager/fleet.copy"] {
        fs::remove_file(provider.site.path(file)).unwrap();
    }
    let export = provider.command(&["export"]).stdout;
    assert_eq!(["dev1", "dev4"].map(|name| export.contains(name)), [false, true]);
}
