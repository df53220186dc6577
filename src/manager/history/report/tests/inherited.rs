//! Downtime that a target with a goal inherits from a dependency outside its group.

use super::*;

/// The period in which a target fails, in seconds before now.
type Fails = (u64, u64);

const NEVER: Fails = (0, 0);
const CUT: Fails = (600, 300);
const GOAL: &str = r#"{"name":"acme","goal":99.9}"#;

/// Returns a fleet in which `printer` depends on `cpe` and `share`, and `cpe` on `router`. The
/// first two are in the group `acme`.
fn chain(group: &str, cpe_keys: &str, router_keys: &str, interval_s: u64) -> Fleet {
    let text = format!(
        r#"{{"agents":[{{"name":"attic","address":"h:1"}}], "defaults":{{"interval":"{interval_s}s"}},
        "groups":[{group}], "targets":[
            {{"name":"cpe","address":"w:80","group":"acme","depends_on":["router"]{cpe_keys}}},
            {{"name":"printer","address":"w:80","group":"acme","depends_on":["cpe","share"]}},
            {{"name":"router","address":"w:80"{router_keys}}}, "share w:80"]}}"#
    );
    let mut fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
    fleet.update_catalogue(ago(5_000 * S));
    fleet
}

/// Reports on results that are `step_s` apart. The `failures` are in the order of the fleet's targets.
fn report(fleet: &Fleet, failures: [Fails; 4], step_s: u64) -> Report {
    let data = tempfile::tempdir().unwrap();
    let mut h = history(data.path(), 7, "attic");
    for left in (1..=1_500 / step_s).rev().map(|count| count * step_s) {
        for (target, (from, to)) in fleet.targets.iter().zip(failures) {
            let at = ago(left * S);
            h.put(at, result(target.name.as_str(), at, left > from || left <= to));
        }
    }
    run(data.path(), fleet, SINCE, NOW).unwrap()
}

/// Returns the seconds for which `cpe` and `printer` were down.
fn down_s(fleet: &Fleet, failures: [Fails; 4]) -> [u64; 2] {
    let report = report(fleet, failures, 10);
    [0, 1].map(|index| report.targets[index].all.time.down_ms / S)
}

/// Returns `after` as an edit of `before`, made so many seconds ago.
fn edited(before: &Fleet, mut after: Fleet, left_s: u64) -> Fleet {
    after.catalogue = before.catalogue.updated(&after, ago(left_s * S));
    after
}

#[test]
fn a_failure_behind_the_providers_router_is_an_outage_that_misses_the_goal() {
    // After a failure, the probes of a long interval are 30 s apart.
    for (interval_s, step_s) in [(10, 10), (300, 30)] {
        let report =
            report(&chain(GOAL, "", "", interval_s), [(600, 240), NEVER, CUT, NEVER], step_s);
        let cpe = &report.targets[0];
        assert_eq!((cpe.all.time.down_ms, cpe.all.time.unobserved_ms), (360 * S, 0));
        let verdict = report.assess(cpe.rows().next().unwrap()).unwrap().verdict;
        assert_ne!(verdict, goal::Verdict::Met);

        let outages = Vec::from_iter(report.outages.iter().filter(|it| it.target == cpe.name));
        let [outage] = outages[..] else { panic!("{outages:?}") };
        assert_eq!((outage.ms, outage.unreachable_ms), (360 * S, 0));
        assert!(outage.cause.is_some() && outage.agents.len() == 1, "{outage:?}");
    }
}

#[test]
fn only_a_target_with_a_goal_inherits_downtime_and_only_from_outside_its_group() {
    let no_goal = r#"{"name":"acme"}"#;
    for (group, cpe_keys, router_keys, expected) in [
        (GOAL, "", "", [300, 300]),
        (GOAL, "", r#","group":"core""#, [300, 300]),
        (GOAL, "", r#","group":"acme""#, [0, 0]),
        (GOAL, r#","goal":false"#, "", [0, 300]),
        (no_goal, "", "", [0, 0]),
        (no_goal, r#","goal":99"#, "", [300, 0]),
    ] {
        let fleet = chain(group, cpe_keys, router_keys, 10);
        assert_eq!(
            down_s(&fleet, [CUT, CUT, CUT, NEVER]),
            expected,
            "{group} {cpe_keys} {router_keys}"
        );
    }
}

#[test]
fn each_moment_goes_to_the_dependency_that_caused_it() {
    for (what, failures, expected) in [
        ("only the group's own", [CUT, CUT, NEVER, NEVER], [300, 0]),
        ("nothing but the router", [NEVER, NEVER, CUT, NEVER], [0, 0]),
        ("each starts later", [(600, 200), (600, 100), CUT, NEVER], [400, 500]),
        ("the router during an own outage", [(900, 100), (900, 100), CUT, NEVER], [800, 300]),
        ("a share that isn't needed", [CUT, CUT, NEVER, (1_200, 0)], [300, 0]),
        ("both at once", [(900, 100), (900, 100), NEVER, CUT], [800, 300]),
    ] {
        assert_eq!(down_s(&chain(GOAL, "", "", 10), failures), expected, "{what}");
    }
}

#[test]
fn a_dependencys_excluded_maintenance_is_no_downtime_and_a_later_entry_is_a_revision() {
    for (exclude, (from, to), expected) in
        [(true, (700, 200), 0), (true, (700, 400), 160), (false, (700, 200), 360)]
    {
        let before = chain(GOAL, "", "", 10);
        let mut fleet = before.clone();
        let span = Span { from: ago(from * S), until: ago(to * S) };
        let targets = vec!["router".parse().unwrap()];
        fleet.maintenance.push(Maintenance { targets, span, exclude, ..Maintenance::default() });
        let fleet = edited(&before, fleet, 50);
        assert_eq!(down_s(&fleet, [(600, 240), (600, 240), CUT, NEVER]), [expected; 2]);

        let period = Span { from: SINCE, until: ago(100 * S) };
        let acme = Selection::of_group(&"acme".parse().unwrap());
        let revised = fleet.catalogue.revisions(period, &acme).into_values().flatten();
        assert_eq!(Vec::from_iter(revised.map(Name::as_str)), ["cpe", "printer"]);
    }
}

#[test]
fn neither_the_upgrade_nor_an_edit_changes_earlier_downtime() {
    let current = || chain(GOAL, "", "", 10);
    let mut released = current();
    let text = released.catalogue.to_text().replace(r#","counts_dependencies":true"#, "");
    let (catalogue, _) = Catalogue::parse([None, None, Some(text.into())], NOW, |_| None);
    released.catalogue = Arc::new(catalogue);
    let without_goal = || chain(r#"{"name":"acme"}"#, "", "", 10);
    let own_router = || chain(GOAL, "", r#","group":"acme""#, 10);
    for (what, before, after, expected) in [
        ("upgrade", released, current(), 100),
        ("first goal", without_goal(), current(), 100),
        ("no goal any more", current(), without_goal(), 200),
        ("the router joins the group", current(), own_router(), 200),
        ("the router leaves it", own_router(), current(), 100),
    ] {
        let fleet = edited(&before, after, 400);
        assert_eq!(down_s(&fleet, [CUT, CUT, CUT, NEVER]), [expected; 2], "{what}");
    }
}
