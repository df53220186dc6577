//! Tests how configurations are adapted to agents that lack capabilities.

use super::*;
use crate::base::json;
use crate::base::units::AddressFilter;
use crate::model::config::{agent_config_json, parse_agent_config};

/// Returns the targets `web`, which has the given certificate rule, and `echo`, which sends a text
/// that looks like such a rule.
fn targets(cert: &str) -> Arc<[Target]> {
    let common = r#""address":"h:1","interval_ms":1000,"timeout_ms":500,"retries":0"#;
    let text = format!(
        r#"{{"targets":[{{"name":"web",{common},"script":[{{"tls":"h","cert":"{cert}"}}]}},
        {{"name":"echo",{common},"script":[{{"send":"\"cert\":\"trusted\""}}]}}]}}"#
    );
    parse_agent_config(text.as_bytes(), &AddressFilter::default()).unwrap().into()
}

#[test]
fn only_an_agent_that_lacks_a_capability_gets_a_downgrade() {
    for capable in [Capabilities::default(), Capabilities::of_older_agent(true)] {
        assert_eq!(
            capable.adapt(&targets("trusted")),
            (targets("trusted"), Limitations::default())
        );
    }

    let oldest = Capabilities::of_older_agent(false);
    assert_eq!(oldest.adapt(&targets("warn")), (targets("warn"), Limitations::default()));

    let (adapted, limitations) = oldest.adapt(&targets("trusted"));
    assert_eq!(agent_config_json(&adapted), agent_config_json(&targets("required")));
    assert!(limitations.describe().unwrap().contains("takes \"cert\": \"trusted\""));
    assert!(!limitations.withholds(&"web".parse().unwrap()));
    assert_eq!(limitations.describe_target(&"echo".parse().unwrap()), None);
}

#[test]
fn a_target_without_a_downgrade_is_withheld_with_the_remedy() {
    let echo = Capability {
        word: "echo",
        is_needed_by: |target| target.name.as_str() == "echo",
        downgrade: |_| None,
        caveat: None,
    };
    let (adapted, limitations) = adapt_without(&[&echo], &targets("trusted"));
    assert_eq!(adapted[..], targets("trusted")[..1]);
    assert!(limitations.withholds(&"echo".parse().unwrap()));
    assert_eq!(
        limitations.describe().unwrap(),
        "is of an earlier release, and can't check echo: upgrade tcpmon-agent there"
    );
}

#[test]
fn a_downgrade_that_loses_nothing_is_not_reported() {
    let lossless = Capability { caveat: None, ..CAPABILITIES[0] };
    let (adapted, limitations) = adapt_without(&[&lossless], &targets("trusted"));
    assert_eq!(adapted, targets("required"));
    assert_eq!(limitations.describe(), None);
}

#[test]
fn capabilities_of_later_releases_are_ignored() {
    let value = json::parse(br#"["teleport","trusted-cert"]"#).unwrap();
    assert_eq!(Capabilities::read(&value), Ok(Capabilities::of_older_agent(true)));
}
