//! The targets and the time zone that `up` puts into the fleet file.

use std::collections::HashSet;
use std::io::{self, IsTerminal};

use super::offer::{self, Offered, PUBLIC_HOSTS};
use super::print;
use super::request::Request;
use crate::base::error::Result;
use crate::base::hint;
use crate::base::time_zone::Zone;
use crate::base::units::Host;
use crate::fleet::{Fleet, FleetAgent, KeyRule, Placements, parse_fleet};
use crate::manager::command::add::{AddOutcome, add_typed, first_results};
use crate::manager::command::editor::FleetEditor;
use crate::manager::fleet_file;
use crate::model::network_of;

/// The fleet file of a new installation.
const EXAMPLE: &str = r#"{"defaults": {"interval": "10s"},
    "targets": [{"name": "ssh", "address": "127.0.0.1:22", "script": "ssh"}]}"#;
/// The number of public networks that must fail together before their line is blamed.
const PUBLIC_HOSTS_MIN: usize = 3;

/// Returns whether `fleet` is still that of a new installation. It may have the machine's `zone`,
/// from an earlier run without targets.
pub(super) fn is_example(fleet: &Fleet, zone: Option<&Zone>) -> bool {
    let mut example = parse_fleet(EXAMPLE.as_bytes(), KeyRule::Waived).expect("it is valid");
    example.zone = fleet.zone.as_ref().and(zone).cloned();
    fleet.to_json() == example.to_json()
}

/// Adds the requested targets, and returns the outcome if there are any. A new installation gets the
/// machine's `zone`, and loses its example to them.
pub(super) fn set_up(
    fleet: &mut Fleet,
    request: &Request,
    placements: &Placements,
    zone: Option<&Zone>,
) -> Result<Option<AddOutcome>> {
    if is_example(fleet, zone) {
        // UTC is the default. `install.sh` relies on that to leave an existing file alone.
        fleet.zone = zone.filter(|zone| zone.name() != Zone::default().name()).cloned();
        if request.has_targets() {
            fleet.targets.clear();
        }
    }
    if !request.has_targets() {
        return Ok(None);
    }
    let mut outcome = add_typed(fleet, &request.targets, None)?;
    outcome.added.extend(offer::add(fleet, &request.accepted)?.into_iter().map(str::to_string));
    outcome.describe_new_targets(fleet, placements);
    Ok(Some(outcome))
}

/// Prints what the running manager monitors, and what was `added`.
pub(super) fn print_summary(editor: &FleetEditor<'_>, added: Option<&AddOutcome>) -> Result<()> {
    print(&editor.reload().unwrap_or_else(|error| format!("warning: {error}")));
    if let Some(outcome) = added {
        print(&format!("targets: {outcome}\n{}", editor.heartbeat_urls(&outcome.heartbeats)?));
        if io::stdout().is_terminal() && io::stdin().is_terminal() {
            print(&first_results(editor, outcome));
        }
    }
    print(&format!("time zone: {}", fleet_file::read(&editor.path)?.zone.unwrap_or_default()));
    Ok(())
}

/// Returns advice if the manager probes too few public hosts to recognise a failure of its own line.
pub(super) fn public_hosts_hint(fleet: &Fleet) -> Option<String> {
    let count = count_public_hosts(fleet);
    let probes_here = fleet.has_built_in_agent();
    let hosts = PUBLIC_HOSTS.iter().filter(|host| host.is_new_to(fleet));
    let words: Vec<String> = hosts.map(Offered::word).collect();
    let words = if words.is_empty() { "NAME=HOST".to_string() } else { words.join(" ") };
    (probes_here && count < PUBLIC_HOSTS_MIN).then(|| {
        format!(
            "\nTo tell failures of your internet line from those of a website, tcpmon needs {PUBLIC_HOSTS_MIN}\n\
             public hosts at different providers, and has {count}. You could let it ping these:\n  \
             {} \\\n    --set agents=local --set alerts=false\n",
            hint::manager(&format!("add {words}"))
        )
    })
}

/// Counts the public networks and host names that the manager itself probes.
fn count_public_hosts(fleet: &Fleet) -> usize {
    let mut fleet = fleet.clone();
    fleet.derive_targets();
    let built_in = FleetAgent::built_in().name;
    let mut hosts = HashSet::new();
    for target in &fleet.targets {
        if target.paused || target.kind.is_heartbeat() || !target.probed_by(&built_in) {
            continue;
        }
        if !target.address.host.is_local() {
            hosts.insert(match &target.address.host {
                Host::Ip(ip) => network_of(*ip).to_string(),
                Host::Name(name) => name.trim_end_matches('.').to_lowercase(),
            });
        }
    }
    hosts.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    const INSTALLED: &str = include_str!("../../../../docs/packaging/fleet.json");

    fn parse(text: &str) -> Fleet {
        parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap()
    }

    /// Runs [`set_up`] once for each of `runs`, and returns the zone and the targets' names.
    fn after(file: &str, zone: &Zone, runs: &[&str]) -> String {
        let mut fleet = parse(file);
        for targets in runs {
            let targets: Vec<String> = targets.split_whitespace().map(str::to_string).collect();
            let request =
                Request { targets, accepted: Vec::new(), is_shared: false, webhook: None };
            set_up(&mut fleet, &request, &Placements::default(), Some(zone)).unwrap();
        }
        let names: Vec<&str> = fleet.targets.iter().map(|target| target.name.as_str()).collect();
        format!("{} {}", fleet.zone.as_ref().map_or("-", Zone::name), names.join(" "))
    }

    #[test]
    fn only_the_example_is_replaced_and_gets_the_zone() {
        let zone = Zone::from_posix_rule("CET-1").unwrap();
        let edited = INSTALLED.replace("10s", "20s");
        let commented = INSTALLED.replacen('{', r#"{"comment": "mine","#, 1);
        for (file, runs, expected) in [
            (INSTALLED, &["nas=10.0.0.7:445"][..], "<+01>-1 nas"),
            (INSTALLED, &[""], "<+01>-1 ssh"),
            (INSTALLED, &["", "nas=10.0.0.7:445", "nas=10.0.0.7:445 tv=tv"], "<+01>-1 nas tv"),
            (INSTALLED, &["ssh=10.0.0.7:22"], "<+01>-1 ssh"),
            (&edited, &["nas=10.0.0.7:445"], "- ssh nas"),
            (&commented, &["nas=10.0.0.7:445"], "- ssh nas"),
        ] {
            assert_eq!(after(file, &zone, runs), expected, "{file} {runs:?}");
        }
        assert_eq!(after(INSTALLED, &Zone::default(), &[""]), "- ssh");
    }

    #[test]
    fn public_hosts_count_once_and_only_if_the_manager_probes_them() {
        for (targets, expected) in [
            (r#""a 192.168.1.1:1", "b nas:1", "c nas.fritz.box:1", "d heartbeat:1d""#, 0),
            (r#""a 192.0.2.1:1", "b 192.0.2.2:1", "c 198.51.100.1:1""#, 2),
            (r#""a example.org:1", "b example.org:2", "c example.net:1", "d 192.0.2.1:1""#, 3),
            (r#"{"name": "a", "address": "example.org:1", "paused": true}"#, 0),
            (r#"{"name": "a", "address": "example.org:1", "group": "mum"}"#, 0),
        ] {
            let fleet = parse(&format!(
                r#"{{"local": true, "agents": [{{"name": "pi", "dials_in": true}}],
                    "groups": [{{"name": "mum", "agents": ["pi"]}}], "targets": [{targets}]}}"#
            ));
            assert_eq!(count_public_hosts(&fleet), expected, "{targets}");
            assert_eq!(public_hosts_hint(&fleet).is_some(), expected < 3);
        }
    }
}
