//! Tests reports on a target whose own agent kept reaching it during an outage.

use super::*;
use crate::base::json;
use crate::manager::board::{RowMemory, SavedRows};

fn hours_down(data: &Data, period: Span) -> u64 {
    let text = data.report(period, &Selection::default()).render(Format::Json);
    let report = json::parse(text.as_bytes()).unwrap();
    let targets = report.get("targets").unwrap().array().unwrap();
    let web = targets.iter().find(|it| it.field("name") == Ok(name("web"))).expect(&text);
    (web.field::<u64>("down_ms").expect(&text) + HOUR / 2) / HOUR
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn the_outage_is_in_every_period_and_outlasts_the_records() {
    let data = Data::new(&World::with_unplugged_host(), None);
    let id = data.fleet.catalogue.get(&name("web")).unwrap().id;
    let memory = RowMemory { id, reached_at: Some(Wall(START)), ..RowMemory::default() };
    let state = AgentState {
        id: Some(AGENTS[0].1),
        rows: SavedRows { memories: vec![memory], ..SavedRows::default() },
        ..AgentState::default()
    };
    fs::create_dir_all(data.path().join("agents")).unwrap();
    state.save(data.path(), &name("attic")).unwrap();

    let downtimes = || [hours(0, 102), hours(24, 48)].map(|period| hours_down(&data, period));
    assert_eq!(downtimes(), [30, 24]);
    data.summarise();
    assert_eq!(downtimes(), [30, 24]);
    data.archive();
    data.delete_records(hours(0, 90).until);
    assert_eq!(downtimes(), [30, 24]);
}
