//! The hosts that `up` offers to ping, as evidence for the manager's own line.
//!
//! The offer is part of the question about targets. A question of its own would make a script that
//! has three answers wait forever, or accept third parties with an answer that meant something else.

use std::net::{IpAddr, Ipv4Addr};

use crate::base::error::Result;
use crate::base::units::Host;
use crate::fleet::edit::Setting;
use crate::fleet::{BUILT_IN, Fleet};
use crate::manager::command::add::add_typed;
use crate::manager::command::menu::parse_yes_or_no;

/// A host to ping.
#[derive(Clone, Copy)]
pub(super) struct Offered {
    name: &'static str,
    ip: IpAddr,
}

const ROUTER: &str = "router";

/// Name servers in three independent networks, which answer pings from nearby in most countries.
pub(super) const PUBLIC_HOSTS: [Offered; 3] = [
    Offered { name: "cloudflare", ip: IpAddr::V4(Ipv4Addr::new(1, 1, 1, 1)) },
    Offered { name: "google", ip: IpAddr::V4(Ipv4Addr::new(8, 8, 8, 8)) },
    Offered { name: "quad9", ip: IpAddr::V4(Ipv4Addr::new(9, 9, 9, 9)) },
];

impl Offered {
    /// Returns the target as `add` takes it.
    pub(super) fn word(&self) -> String {
        format!("{}={}", self.name, self.ip)
    }

    /// Returns whether `fleet` has neither this name nor this host.
    pub(super) fn is_new_to(&self, fleet: &Fleet) -> bool {
        let host = Host::Ip(self.ip);
        fleet.targets.iter().all(|it| it.name.as_str() != self.name && it.address.host != host)
    }
}

pub(super) fn hosts(gateway: Option<IpAddr>) -> Vec<Offered> {
    gateway.map(|ip| Offered { name: ROUTER, ip }).into_iter().chain(PUBLIC_HOSTS).collect()
}

pub(super) fn describe(hosts: &[Offered]) -> String {
    let words: Vec<String> = hosts.iter().map(Offered::word).collect();
    format!(
        "To watch your internet line, this machine can keep pinging these hosts:\n  {}\n\
         You then get alerts about the line, but not about the three public hosts.\n\
         To accept, type yes, followed by any devices of your own.",
        words.join(" ")
    )
}

/// Takes a yes or no from either end of `answer`. Returns whether it accepts the offer, and the rest.
pub(super) fn split_answer(answer: &str) -> (bool, &str) {
    let first = answer.split_once([' ', ',']).unwrap_or((answer, ""));
    let (before, last) = answer.rsplit_once(' ').unwrap_or(("", answer));
    for (word, rest) in [first, (last, before)] {
        if let Ok(is_accepted) = parse_yes_or_no(word) {
            return (is_accepted, rest.trim());
        }
    }
    (false, answer)
}

/// Adds those of `hosts` that the user hasn't named already, and returns their names.
pub(super) fn add(fleet: &mut Fleet, hosts: &[Offered]) -> Result<Vec<&'static str>> {
    let mut names = Vec::new();
    for host in hosts {
        if !host.is_new_to(fleet) {
            continue;
        }
        let mut settings = vec![Setting::new("agents", BUILT_IN)];
        if host.name != ROUTER {
            settings.push(Setting::new("alerts", "false"));
        }
        add_typed(fleet, &[host.word()], None)?;
        fleet.set_added_targets(1, &[], &settings)?;
        names.push(host.name);
    }
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::{KeyRule, parse_fleet};

    #[test]
    fn only_a_yes_accepts() {
        for (answer, expected) in [
            ("y", (true, "")),
            ("Yes, a=h:1 b=h:2", (true, "a=h:1 b=h:2")),
            ("a=h:1 yes", (true, "a=h:1")),
            ("no a=h:1", (false, "a=h:1")),
            ("", (false, "")),
            ("yes=h:1 y=yes", (false, "yes=h:1 y=yes")),
        ] {
            assert_eq!(split_answer(answer), expected, "{answer}");
        }
    }

    #[test]
    fn only_the_manager_pings_the_hosts_and_the_users_own_stay_as_typed() {
        for (typed, expected, quiet) in [
            ("nas=10.0.0.7:445", "router cloudflare google quad9", 3),
            ("box=10.0.0.1 google=example.org:443", "cloudflare quad9", 2),
        ] {
            let mut fleet = Fleet::default();
            add_typed(&mut fleet, &[typed.to_string()], None).unwrap();
            let names = add(&mut fleet, &hosts("10.0.0.1".parse().ok())).unwrap();
            assert_eq!(names.join(" "), expected);
            let text = fleet.to_json();
            assert_eq!(text.matches(r#""agents": ["local"]"#).count(), names.len(), "{text}");
            assert_eq!(text.matches(r#""alerts": false"#).count(), quiet, "{text}");
            parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
        }
    }
}
