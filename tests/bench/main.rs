//! Runs the benchmarks in `docs/inside/benchmarks.md` on loopback and prints each result next to
//! its reference. Arguments select benchmarks: `make bench ARGS='paced flat'`.

mod agent;
mod compare;
mod costs;
mod edits;
mod fake;
mod http;
mod instructions;
mod kinds;
mod load;
mod manager;
mod parts;
mod scale;
mod support;
mod table;
mod tcp;
mod traffic;
mod web;
mod years;

use support::Dir;
use table::Table;

type Measure = fn(&Dir, &mut Table);

const PARTS: &[(&str, Measure)] = &[
    ("tcp", tcp::tcp),
    ("whole", tcp::whole),
    ("http", http::http),
    ("dns", kinds::dns),
    ("ping", kinds::ping),
    ("traffic", traffic::traffic),
    ("paced", agent::paced),
    ("dark", agent::dark),
    ("bodies", agent::bodies),
    ("flat", agent::flat),
    ("growth", agent::growth),
    ("parts", parts::parts),
    ("backlog", manager::backlog),
    ("latency", manager::latency),
    ("many", manager::many),
    ("sizes", manager::sizes),
    ("judge", manager::judge),
    ("history", manager::history),
    ("month", manager::month),
    ("years", years::years),
    ("card", years::card),
    ("edits", edits::edits),
    ("costs", costs::costs),
    ("copies", costs::copies),
    ("scale", scale::scale),
    ("embedded", tcp::embedded),
    ("rehearse", manager::rehearse),
    ("web", web::web),
    ("instructions", instructions::instructions),
];

fn main() {
    load::be_what_is_asked();
    kinds::measure_pings_if_asked();
    http::measure_if_asked();
    // `cargo test --all-targets` starts this, too, and must not take so long.
    if !std::env::args().any(|arg| arg == "--bench") {
        return;
    }
    let named: Vec<String> = std::env::args().skip(1).filter(|a| !a.starts_with("--")).collect();
    if let Some(unknown) = named.iter().find(|name| PARTS.iter().all(|part| part.0 != **name)) {
        let names = PARTS.iter().map(|part| part.0).collect::<Vec<_>>().join(", ");
        eprintln!("no part {unknown:?}: there are {names}");
        std::process::exit(2);
    }
    let mut table = Table::default();
    for &(name, measure) in PARTS {
        if named.is_empty() || named.iter().any(|wanted| wanted == name) {
            eprintln!("{name}:");
            measure(&Dir::new(name), &mut table);
        }
    }
    if !table.print() {
        std::process::exit(1);
    }
}
