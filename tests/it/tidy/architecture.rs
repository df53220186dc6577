//! Rules about the source tree as a whole: layers, dependency cycles and the placement of modules.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::source::{Source, occurrences};
use super::{assert_no_complaints, sources};

/// The submodules of a module in dependency order. Each may use only those before it.
struct Layers {
    /// The path of the parent module with a trailing `::`, or empty for the crate root.
    parent: &'static str,
    order: &'static [&'static str],
}

const LAYERS: [Layers; 2] = [
    Layers {
        parent: "",
        order: &[
            "base", "model", "config", "fleet", "sys", "net", "link", "probe", "line", "server",
            "agent", "manager",
        ],
    },
    Layers {
        parent: "manager::",
        order: &[
            "evaluate",
            "silences",
            "fleet_file",
            "gate",
            "board",
            "wording",
            "store",
            "shared",
            "collect",
            "alerts",
            "export",
            "runtime",
            "history",
            "view",
            "command",
        ],
    },
];

/// Dependencies that the layers would allow, but that the design rules out.
struct Restriction {
    modules: &'static [&'static str],
    must_not_use: &'static [&'static str],
    reason: &'static str,
}

const RESTRICTIONS: [Restriction; 5] = [
    Restriction {
        modules: &["sys", "net", "link", "probe", "line", "server", "agent"],
        must_not_use: &["fleet"],
        reason: "only the manager knows the fleet file",
    },
    Restriction {
        modules: &["agent", "manager"],
        must_not_use: &["server"],
        reason: "the test server is a separate program",
    },
    Restriction {
        modules: &[
            "net::tls",
            "net::graceful_close",
            "link::protocol",
            "line::path",
            "probe::schedule",
            "probe::tcp::script_runner",
            "manager::evaluate",
            "manager::gate",
        ],
        must_not_use: &["sys", "net::dial", "net::listen", "net::stream"],
        reason: "pure logic takes the time and its input as arguments",
    },
    Restriction {
        modules: &[
            "probe",
            "line",
            "agent::link",
            "agent::prober",
            "agent::recorder",
            "agent::spool",
        ],
        must_not_use: &["agent::plugin", "agent::http", "net::delivery", "model::metrics"],
        reason: "measuring and storing a result does not depend on optional features",
    },
    Restriction {
        modules: &[
            "manager::history::past_outages",
            "manager::history::pruning",
            "manager::history::report",
            "manager::history::trends",
            "manager::history::year",
            "manager::view",
        ],
        must_not_use: &[
            "manager::history::archive",
            "manager::history::window::reading",
            "manager::store::archive",
            "manager::store::inventory",
            "manager::store::replay",
        ],
        reason: "only history::window knows which stored form answers for a period",
    },
];

/// Returns whether `path` is `module` or lies inside it.
fn is_within(path: &str, module: &str) -> bool {
    path.strip_prefix(module).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
}

/// Returns the library files that contain product code.
fn library(sources: &[Source]) -> impl Iterator<Item = &Source> {
    sources.iter().filter(|source| {
        source.path.starts_with("src/")
            && !source.path.starts_with("src/bin/")
            && !source.product().is_empty()
    })
}

impl Layers {
    /// Returns the name of the submodule that contains `path`.
    fn submodule<'p>(&self, path: &'p str) -> Option<&'p str> {
        let name = path.strip_prefix(self.parent)?.split("::").next()?;
        if name.is_empty() { None } else { Some(name) }
    }

    fn position(&self, name: &str) -> Option<usize> {
        self.order.iter().position(|listed| *listed == name)
    }

    fn check(&self, source: &Source) -> Vec<String> {
        let module = source.module();
        let Some(own) = self.submodule(&module) else {
            return Vec::new();
        };
        let Some(own_position) = self.position(own) else {
            return vec![source.complain(0, &format!("{own} is not assigned to a layer"))];
        };

        let mut complaints = Vec::new();
        for (offset, path) in source.dependencies() {
            let Some(used) = self.submodule(&path) else { continue };
            if self.position(used).is_none_or(|position| position > own_position) {
                complaints.push(source.complain(offset, &format!("{own} must not use {used}")));
            }
        }
        complaints
    }
}

impl Restriction {
    fn check(&self, source: &Source) -> Vec<String> {
        let own = source.module();
        if !self.modules.iter().any(|module| is_within(&own, module)) {
            return Vec::new();
        }

        let mut complaints = Vec::new();
        for (offset, path) in source.dependencies() {
            if self.must_not_use.iter().any(|module| is_within(&path, module)) {
                let text = format!("must not use {path}: {}", self.reason);
                complaints.push(source.complain(offset, &text));
            }
        }
        complaints
    }
}

fn layer_violations(sources: &[Source]) -> Vec<String> {
    let mut complaints = Vec::new();
    for source in library(sources) {
        complaints.extend(LAYERS.iter().flat_map(|layers| layers.check(source)));
        complaints.extend(RESTRICTIONS.iter().flat_map(|restriction| restriction.check(source)));
    }
    complaints
}

/// Returns the two sibling modules that contain `first` and `second`, or `None` if one path
/// contains the other.
fn siblings(first: &str, second: &str) -> Option<(String, String)> {
    let mut parent = String::new();
    for (left, right) in first.split("::").zip(second.split("::")) {
        if left != right {
            return Some((format!("{parent}{left}"), format!("{parent}{right}")));
        }
        parent = format!("{parent}{left}::");
    }
    None
}

/// Returns the dependencies between sibling modules that are on a cycle or between two cycles. A
/// module and its own submodules may use each other.
fn cycles(sources: &[Source]) -> Vec<String> {
    let mut edges: BTreeMap<(String, String), &str> = BTreeMap::new();
    for source in library(sources) {
        for (_, path) in source.dependencies() {
            if let Some(edge) = siblings(&source.module(), &path) {
                edges.entry(edge).or_insert(&source.path);
            }
        }
    }

    // Repeatedly remove the edges that nothing leads to or that lead nowhere.
    loop {
        let users: BTreeSet<String> = edges.keys().map(|(from, _)| from.clone()).collect();
        let used: BTreeSet<String> = edges.keys().map(|(_, to)| to.clone()).collect();
        let count = edges.len();
        edges.retain(|(from, to), _| used.contains(from) && users.contains(to));
        if edges.len() == count {
            break;
        }
    }
    edges.iter().map(|((from, to), file)| format!("{file}: cycle: {from} uses {to}")).collect()
}

/// Returns the files `name.rs` that have a folder `name/` next to them.
fn duplicate_modules(sources: &[Source]) -> Vec<String> {
    let mut complaints = Vec::new();
    for source in sources.iter().filter(|source| source.path.starts_with("src/")) {
        let folder = format!("{}/", source.path.trim_end_matches(".rs"));
        if sources.iter().any(|other| other.path.starts_with(&folder)) {
            complaints.push(format!("{}: should be {folder}mod.rs", source.path));
        }
    }
    complaints
}

fn is_identifier_char(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// Returns the names of the `pub` items in `code`, except for those that exist only in tests.
fn public_names(code: &str) -> Vec<&str> {
    const KEYWORDS: [&str; 7] =
        ["const fn ", "fn ", "const ", "struct ", "enum ", "trait ", "type "];
    let mut names = Vec::new();
    for offset in occurrences(code, "pub ") {
        if code[..offset].trim_end().ends_with("#[cfg(test)]") {
            continue;
        }
        let item = &code[offset + "pub ".len()..];
        if let Some(rest) = KEYWORDS.iter().find_map(|keyword| item.strip_prefix(keyword)) {
            names.extend(rest.split(|c| !is_identifier_char(c)).next());
        }
    }
    names
}

/// Returns the public items that no product code uses. The compiler only warns about private ones.
fn unused_public_items(sources: &[Source]) -> Vec<String> {
    let mut counts: HashMap<&str, usize> = HashMap::new();
    for source in sources {
        for word in source.product().split(|c| !is_identifier_char(c)) {
            *counts.entry(word).or_default() += 1;
        }
    }

    let mut complaints = Vec::new();
    for source in library(sources) {
        for name in public_names(source.product()) {
            if counts[name] == 1 {
                complaints.push(format!("{}: no product code uses {name}", source.path));
            }
        }
    }
    complaints
}

fn tree(files: &[(&str, &str)]) -> Vec<Source> {
    files.iter().map(|(path, text)| Source::new(path, text)).collect()
}

#[test]
fn modules_use_only_lower_layers() {
    assert_no_complaints(&layer_violations(sources()));
}

#[test]
fn sibling_modules_form_no_cycle() {
    assert_no_complaints(&cycles(sources()));
}

#[test]
fn a_module_is_either_a_file_or_a_folder() {
    assert_no_complaints(&duplicate_modules(sources()));
}

#[test]
fn every_public_item_is_used() {
    assert_no_complaints(&unused_public_items(sources()));
}

#[test]
fn the_layer_rule_detects_violations() {
    for (path, text, allowed) in [
        ("src/model/a.rs", "use crate::base::json;", true),
        ("src/net/a/mod.rs", "use crate::{net::b, sys::{clock, log}};", true),
        ("src/manager/board/a.rs", "use crate::agent; use crate::manager::evaluate;", true),
        ("src/lib.rs", "use crate::manager;", true),
        ("src/base/a.rs", "#[cfg(test)]\nmod tests { use crate::sim; }", true),
        ("src/base/a.rs", "use crate::model::Name;", false),
        ("src/sys/a.rs", "fn f() { crate::net::dial::g() }", false),
        ("src/net/a.rs", "use crate::{base, probe};", false),
        ("src/net/mod.rs", "use super::probe;", false),
        ("src/agent/a.rs", "use crate::manager;", false),
        ("src/agent/a.rs", "use crate::server;", false),
        ("src/server.rs", "use crate::agent;", false),
        ("src/agent/a.rs", "use crate::clock;", false),
        ("src/config/a.rs", "use crate::fleet::Fleet;", false),
        ("src/agent/a.rs", "use crate::fleet::Fleet;", false),
        ("src/net/a.rs", "use crate::link::channel;", false),
        ("src/probe/a.rs", "use crate::line::path;", false),
        ("src/manager/history/a.rs", "use crate::manager::view::line;", false),
        ("src/utilities.rs", "fn f() {}", false),
        ("src/manager/board/mod.rs", "use super::view;", false),
        ("src/net/tls/a.rs", "use crate::sys::clock;", false),
        ("src/agent/spool/mod.rs", "use super::http;", false),
        ("src/manager/history/year.rs", "use super::window::HistoryWindow;", true),
        ("src/manager/history/year.rs", "use super::archive::day::ArchivedDay;", false),
    ] {
        let complaints = layer_violations(&tree(&[(path, text)]));
        assert_eq!(complaints.is_empty(), allowed, "{path}: {text}: {complaints:?}");
    }
}

#[test]
fn the_cycle_rule_detects_violations() {
    let first = ("src/net/a/inner.rs", "use crate::net::b::B; use super::A;");
    let parent = ("src/net/a/mod.rs", "use self::inner::Inner;");
    let second = ("src/net/b.rs", "use super::c::C;");
    let closing = ("src/net/c.rs", "use super::a::A;");
    assert_eq!(cycles(&tree(&[first, parent, second])), [""; 0]);
    assert_eq!(cycles(&tree(&[first, parent, second, closing])).len(), 3);
}

#[test]
fn the_placement_rule_detects_violations() {
    let tests = ("src/net/a/tests.rs", "");
    assert_eq!(duplicate_modules(&tree(&[("src/net/a/mod.rs", ""), tests])), [""; 0]);
    assert_eq!(duplicate_modules(&tree(&[("src/net/a.rs", ""), tests])).len(), 1);
}

#[test]
fn the_unused_item_rule_detects_violations() {
    let items = "#[cfg(test)]\npub fn helper() {}\npub const fn used() {}\npub struct Unused;";
    let complaints = unused_public_items(&tree(&[("src/a.rs", items), ("src/b.rs", "used()")]));
    assert_eq!(complaints, ["src/a.rs: no product code uses Unused"]);
}
