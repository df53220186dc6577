//! Checks the tables and examples of `docs/reference` against the programs.
//!
//! Each table follows a `<!-- table: NAME -->` line. [`table`] compares it with the expected
//! content; `TCPMON_BLESS=1 cargo test --test it -- reference web` rewrites it.

use std::collections::HashMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use tcpmon::fleet::{Fleet, KeyRule, parse_fleet};
use tcpmon::testing::{
    AGENTS_MAX, AlertRule, Defaults, Entry, ExportRule, FleetAgent, FleetGroup, FleetTarget, Kind,
    Maintenance, PageSettings, ProbeModule, RawStep, TARGETS_MAX, Value, json, parse_modules,
    preset, settings,
};

fn is_blessed() -> bool {
    std::env::var_os("TCPMON_BLESS").is_some()
}

fn pages() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/reference")
}

/// Changes the page that contains `mark`, in one test at a time.
fn change(mark: &str, how: impl FnOnce(&str) -> String) {
    static ONE: Mutex<()> = Mutex::new(());
    let _one = ONE.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
    let mut paths = fs::read_dir(pages()).unwrap().map(|entry| entry.unwrap().path());
    let path = paths.find(|path| fs::read_to_string(path).unwrap().contains(mark));
    let path = path.unwrap_or_else(|| panic!("no page contains {mark:?}"));
    let text = fs::read_to_string(&path).unwrap();
    let new = how(&text);
    if new != text {
        fs::write(&path, new).unwrap();
    }
}

/// Compares the table of this name with the lines that `make` returns. `make` gets the current
/// table as a map from the first cell of each row to the last.
pub fn table(name: &str, make: impl FnOnce(&HashMap<String, String>) -> Vec<String>) {
    let mark = format!("<!-- table: {name} -->\n\n");
    change(&mark, |text| {
        let (before, rest) = text.split_once(&mark).unwrap();
        let (old, after) = rest.split_once("\n\n").unwrap();
        let rows = old.lines().filter_map(|row| {
            let cells = row.strip_circumfix("| ", " |")?;
            Some((cells.split(" | ").next()?.to_string(), cells.rsplit(" | ").next()?.to_string()))
        });
        let new = make(&rows.collect()).join("\n");
        assert!(is_blessed() || old == new, "table {name}: it is now\n{new}");
        format!("{before}{mark}{new}\n\n{after}")
    });
}

/// Passes each example of the API to `judge`: its path and its answer. If the answer is wrong,
/// `judge` returns what is wrong, and the right answer. Blessing also breaks each answer into lines.
pub fn each_answer(mut judge: impl FnMut(&str, &str) -> Option<(String, String)>) {
    const REQUEST: &str = "```http\nGET ";
    change(REQUEST, |text| {
        let mut parts = text.split(REQUEST);
        let mut new = parts.next().unwrap().to_string();
        for part in parts {
            let (path, rest) = part.split_once("\n```\n```json\n").unwrap();
            let (shown, after) = rest.split_once("\n```").unwrap();
            let judged = judge(path, shown);
            assert!(is_blessed() || judged.is_none(), "{path}: {judged:?}");
            let answer = judged.map_or(shown.to_string(), |(_, answer)| answer);
            let answer = in_lines(json::parse(answer.as_bytes()).unwrap(), "");
            assert!(is_blessed() || answer == shown, "{path}: it should be laid out as\n{answer}");
            new += &format!("```http\nGET {path}\n```\n```json\n{answer}\n```{after}");
        }
        new
    });
}

/// The width up to which the lines of a JSON example are filled.
const EXAMPLE_COLUMNS: usize = 100;

/// Formats `value` for reading, as part of a line that begins with `indent`. An object or a list
/// that is too long for one line gets an indented block, in which plain values share lines.
fn in_lines(value: Value, indent: &str) -> String {
    let inner = format!("{indent}  ");
    let mut parts = Vec::new();
    let (open, close) = match value.kind() {
        Kind::Object => {
            value.each_member(|member| {
                let key = json::quote(&member.key);
                parts.push(format!("{key}: {}", in_lines(member.value, &inner)));
            });
            ('{', '}')
        }
        Kind::Array => {
            value.each_item(|item| parts.push(in_lines(item, &inner)));
            ('[', ']')
        }
        Kind::String(text) => return json::quote(&text),
        _ => return value.brief(),
    };
    let one_line = format!("{open}{}{close}", parts.join(", "));
    if !one_line.contains('\n') && indent.len() + one_line.len() <= EXAMPLE_COLUMNS {
        return one_line;
    }

    let has_object = |text: &str| text.contains('{');
    let mut lines: Vec<String> = Vec::new();
    for part in parts {
        match lines.last_mut() {
            Some(line)
                if !has_object(line)
                    && !has_object(&part)
                    && line.len() + part.len() <= EXAMPLE_COLUMNS =>
            {
                *line += &format!(", {part}");
            }
            _ => lines.push(format!("{inner}{part}")),
        }
    }
    format!("{open}\n{}\n{indent}{close}", lines.join(",\n"))
}

/// A key with its value and its meaning.
type Setting = [String; 3];

/// The problems of a fleet file that has this text in place of `@`: places and texts.
fn problems_of(file: &str, text: &str) -> Vec<(String, String)> {
    let text = file.replace('@', text);
    let problems = if file.contains("\"modules\"") {
        parse_modules(text.as_bytes()).err()
    } else {
        parse_fleet(text.as_bytes(), KeyRule::Waived).err()
    };
    problems.unwrap_or_default().into_iter().map(|p| (p.path, p.text)).collect()
}

/// What a key's value has to be, as the error about a `wrong` value says.
fn expected(file: &str, path: &str, key: &str, wrong: &str) -> Option<String> {
    let problems = problems_of(file, &format!("{{\"{key}\":{wrong}}}"));
    let place = if path.is_empty() { key.to_string() } else { format!("{path}.{key}") };
    let text =
        problems.into_iter().find(|(at, text)| *at == place && text.starts_with("expected "))?.1;
    let text = text.strip_prefix("expected ")?;
    // An error about a secret doesn't quote the value.
    Some(text.rsplit_once(", found").map_or(text, |(text, _)| text).to_string())
}

/// Compares the table of an object's keys: what each takes, its default, and its meaning. The keys
/// of `but` are in another table.
fn keys(name: &str, file: &str, path: &str, usual: &[Setting], but: &[Setting]) {
    let missing: Vec<String> = problems_of(file, "{}").into_iter().map(|(_, text)| text).collect();
    table(name, |_| {
        let row = |[key, value, meaning]: &Setting| {
            let takes =
                ["{}", "true"].into_iter().find_map(|wrong| expected(file, path, key, wrong));
            let takes = takes.unwrap_or_default();
            let takes = match takes.split(" such as ").next().unwrap_or_default() {
                "a duration" => {
                    let range = expected(file, path, key, "\"99999d\"").unwrap();
                    format!("duration, {range}")
                }
                "a list" => {
                    let most_of_all = if key == "targets" { TARGETS_MAX } else { AGENTS_MAX };
                    let many = format!("[{}0]", "0,".repeat(most_of_all));
                    let most = expected(file, path, key, &many).unwrap();
                    format!("list, {}", most.trim_end_matches(" entries"))
                }
                "an object" => "object".to_string(),
                _ => takes.replace(" in quotes", ""),
            };
            let takes = takes.trim_start_matches("a ").trim_start_matches("an ");
            let is_missing = missing.iter().any(|text| text.starts_with(&format!("\"{key}\" is ")));
            let default = match value.as_str() {
                _ if is_missing => "required".to_string(),
                _ if key == "name" => "[derived](fleet.md#other-spellings)".to_string(),
                "-" | "{  }" => String::new(),
                // These can replace another key, so they have no default.
                _ if matches!(key.as_str(), "dials_in" | "from" | "to") => String::new(),
                value => format!("`{value}`"),
            };
            assert!(!meaning.is_empty(), "{path}.{key}: say what it means");
            format!("| `{key}` | {takes} | {default} | {meaning} |")
        };
        let head = ["| key | value | default | meaning |".to_string(), "|---|---|---|---|".into()];
        let is_here = |[key, ..]: &&Setting| but.iter().all(|[name, ..]| name != key);
        head.into_iter().chain(usual.iter().filter(is_here).map(row)).collect()
    });
}

fn usual<T: Entry>() -> Vec<Setting> {
    settings(&T::default())
}

#[test]
fn the_reference_lists_every_key_of_the_fleet_file() {
    let target = tcpmon::testing::default_target();
    let defaults =
        Defaults { settings: target.settings, urgent: target.urgent, ..Defaults::default() };
    let defaults = settings(&defaults);
    keys("file", "@", "", &usual::<Fleet>(), &[]);
    keys("agents", r#"{"agents":[@]}"#, "agents[0]", &usual::<FleetAgent>(), &[]);
    keys("defaults", r#"{"defaults":@}"#, "defaults", &defaults, &[]);
    keys("targets", r#"{"targets":[@]}"#, "targets[0]", &usual::<FleetTarget>(), &defaults);
    keys("groups", r#"{"groups":[@]}"#, "groups[0]", &usual::<FleetGroup>(), &[]);
    keys("maintenance", r#"{"maintenance":[@]}"#, "maintenance[0]", &usual::<Maintenance>(), &[]);
    keys("alerts", r#"{"alerts":[@]}"#, "alerts[0]", &usual::<AlertRule>(), &[]);
    keys("export", r#"{"export":[@]}"#, "export[0]", &usual::<ExportRule>(), &[]);
    keys("page", r#"{"page":@}"#, "page", &usual::<PageSettings>(), &[]);
    let step = r#"{"targets":[{"name":"a","address":"a:1","script":[@]}]}"#;
    keys("steps", step, "targets[0].script[0]", &usual::<RawStep>(), &[]);
    let mut of_target = usual::<FleetTarget>();
    of_target.retain(|setting| !matches!(setting[0].as_str(), "name" | "timeout"));
    let module = usual::<ProbeModule>();
    keys("modules", r#"{"modules":[@]}"#, "modules[0]", &module, &of_target);
}

/// Checks that the document names everything in a program's data directory.
pub fn names_files(dir: &Path) {
    let path = pages().join("data.md");
    let text = fs::read_to_string(&path).unwrap();
    for entry in fs::read_dir(dir).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        // Room for a file has the file's name.
        let name = name.trim_end_matches(".copy").replace(".spare", ".json");
        let is_named = text.contains(&format!("`{name}`")) || text.contains(&format!("`{name}/"));
        assert!(is_named, "{}/{name} is not in {}", dir.display(), path.display());
    }
}

/// Compares the table of metrics with what a manager answers to Prometheus.
///
/// The labels are written by hand, because a metric has no samples while its value is unknown. They
/// must include every label that a sample has.
pub fn metrics(text: &str) {
    table("metrics", |old| {
        let mut rows = vec!["| metric | type | meaning |".to_string(), "|---|---|---|".into()];
        for family in text.split("# HELP ").filter(|family| family.starts_with("tcpmon_")) {
            let mut lines = family.lines();
            let (name, help) = lines.next().unwrap().split_once(' ').unwrap();
            let (_, kind) = lines.next().unwrap().rsplit_once(' ').unwrap();
            let start = format!("`{name}{{");
            let cell = old.keys().find(|cell| cell.starts_with(&start)).cloned();
            let cell = cell.unwrap_or_else(|| format!("`{name}`"));
            let documented: Vec<&str> = cell.split(['{', ',', '}']).collect();
            // Every histogram has `le`.
            for label in lines.flat_map(label_names).filter(|label| *label != "le") {
                assert!(documented.contains(&label), "{cell} lacks the label {label}");
            }
            rows.push(format!("| {cell} | {kind} | {} |", help.trim_end_matches('.')));
        }
        rows
    });
}

/// Iterates over the names of the labels in one line of metrics.
fn label_names(sample: &str) -> impl Iterator<Item = &str> {
    sample.split(['{', ',']).filter_map(|part| Some(part.split_once("=\"")?.0))
}

#[test]
fn the_reference_lists_every_preset() {
    table("presets", |old| {
        let row = |name: &&str| format!("| `{name}` | {} |", old[&format!("`{name}`")]);
        let head = ["| preset | up when |".to_string(), "|---|---|".into()];
        head.into_iter().chain(preset::NAMES.iter().map(row)).collect()
    });
}
