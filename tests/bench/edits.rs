//! Measures how a year of fleet edit history affects startup time, memory use and report time.

use std::fs;

use tcpmon::base::units::{format_count, format_utc};
use tcpmon::model::Wall;
use tcpmon::sys::clock;

use crate::fake::Waiting;
use crate::manager::{age, fill, run, serve, targets};
use crate::support::Dir;
use crate::table::Table;
use crate::web::complete;

const DAY_MS: u64 = 86_400_000;
const FIGURES: [&str; 3] = ["start until the page is complete", "memory", "report"];

pub fn edits(_: &Dir, table: &mut Table) {
    for (count, goal) in [(1_000, 1.1), (100_000, 1.5)] {
        let (dir, waiting) = (Dir::new(&format!("edits-{count}")), [Waiting::new(0)]);
        let (manager, data) = serve(&dir, &waiting, &targets(count), "1h");
        fill(&dir, &waiting, &targets(count), 1_000_000, 1_000_000 / count as u64);
        drop(manager);
        age(&data);
        // In turns, and the least of each, as other programs disturb.
        let mut least = [[f64::MAX; 3]; 2];
        for _ in 0..9 {
            for (text, least) in [String::new(), year(count as u64)].iter().zip(&mut least) {
                fs::write(data.join("fleet.edits"), text).expect("write the edits");
                least
                    .iter_mut()
                    .zip(measure(&dir))
                    .for_each(|(least, now)| *least = now.min(*least));
            }
        }
        for (no, figure) in FIGURES.iter().enumerate() {
            let what = format!("{} targets, edited daily: {figure}", format_count(count as u64));
            table.at_most(&what, "x", goal, least[1][no] / least[0][no]);
        }
    }
}

/// An edit a day: of one target in a thousand, and once a week each of the defaults, a name, and maintenance.
fn year(count: u64) -> String {
    let line = |day: u64| {
        let until = clock::wall().0 - (365 - day) * DAY_MS;
        let name = |no: u64| format!("target-{}", (day + 365 * no) * 53 % count);
        let target =
            |no| format!(r#"{{"name":"{}","address":"10.0.0.7:5432","down_after":2}}"#, name(no));
        let targets: Vec<String> = (0..count / 1_000).map(target).collect();
        let [from, to] = [7_200_000, 3_600_000].map(|ms| format_utc(Wall(until - ms)));
        let more = match day % 7 {
            0 => format!(r#","defaults":{{"interval":"1h","up_after":{}}}"#, 1 + day % 2),
            1 => format!(r#","renamed":[{{"was":"old-{day}","is":"{}"}}]"#, name(0)),
            2 => format!(
                r#","maintenance":[{{"targets":["*7"],"from":"{from}","to":"{to}","exclude":true}}]"#
            ),
            _ => String::new(),
        };
        format!("{{\"until\":{until},\"targets\":[{}]{more}}}\n", targets.join(","))
    };
    (0..365).map(line).collect()
}

/// The [`FIGURES`], in seconds and KiB.
fn measure(dir: &Dir) -> [f64; 3] {
    let began = clock::mono();
    let mut manager = run(dir, &["serve", "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"]);
    manager.listening(1);
    complete(&manager);
    let (start, memory) = (clock::mono().since(began), manager.status("VmHWM"));
    drop(manager);
    let began = clock::mono();
    run(dir, &["report", "--json", "--since", "30d"]).wait();
    [start.as_secs_f64(), memory, clock::mono().since(began).as_secs_f64()]
}
