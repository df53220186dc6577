//! Prints what a site on a recorded line would report.

use super::*;
use crate::model::alert::Subject;

/// Replays the file `TCPMON_RECORDING`, which has the milliseconds or a dash for each second, at a site
/// with three public targets, at one with none, and at one that pings three.
#[test]
#[ignore = "make suite NAME=recordings"]
fn replay_a_recording() {
    let path = std::env::var_os("TCPMON_RECORDING").expect("TCPMON_RECORDING names a file");
    let text = std::fs::read_to_string(path).unwrap();
    let pings: Vec<Option<u64>> = text.lines().map(|ms| ms.parse().ok()).collect();
    for (targets, servers, pinged) in [("3", 3, 0), ("0", 0, 0), ("ping", 0, 3)] {
        let _time = time::start(1);
        let _disk = disk::start();
        let mut site = Site::new(servers, "", "");
        for no in 1..=pinged {
            site.edit(r#""targets":["#, &format!(r#""targets":["host{no} ping://192.{no}.2.10","#));
        }
        let line = |second| pings[(pings.len() - 1).min(second as usize)];
        // A target stays lossy for much longer than a minute.
        for minute in 0..(pings.len() as u64).div_ceil(MINUTE) {
            site.run(MINUTE, &line);
            if !site.lossy_targets().is_empty() {
                println!("{targets} lossy {}", minute * MINUTE);
            }
        }
        let report = site.report();
        assert!(report.sites[0].quality.is_some(), "the line was not measured");
        for incident in report.sites[0].incidents(report.until) {
            let from = second_of(incident.from);
            println!(
                "{targets} incident {from} {} {}",
                from + incident.length.as_secs(),
                incident.describe()
            );
        }
        for period in report.sites[0].degraded.iter().filter(|period| !period.is_heavy_loss()) {
            println!("{targets} noticed {}", second_of(period.noticed_at));
        }
        for told in site.told.iter().filter(|told| told.receiver == "phone") {
            let kind = match (&told.event.subject, told.event.grades()) {
                (_, (_, Some(grade)) | (Some(grade), _)) => grade.as_str(),
                (Subject::Line(_), _) => "severe",
                (Subject::Target(_), _) => "target",
                _ => "outage",
            };
            println!("{targets} message {} {kind} {}", told.second, told.event.text);
            if matches!(told.event.subject, Subject::Agent(_)) && !told.event.is_past() {
                let state = if told.event.urgency().wakes() { "down" } else { "up" };
                println!("{targets} site {} {state}", told.second);
            }
            if ["is back to normal", "is stable again"]
                .iter()
                .any(|it| told.event.text.contains(it))
            {
                println!("{targets} clear {}", told.second);
            }
            if told.event.urgency().wakes() {
                println!("{targets} urgent {}", told.second);
            }
        }
        println!("{targets} pings {}", site.pings);
    }
}
