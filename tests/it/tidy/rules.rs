//! Rules that apply to a single file. Each returns one complaint per violation, with its line.

use super::root;
use super::source::{Source, occurrences};

const DEV_DEPENDENCIES: [&str; 2] = ["assert_cmd", "tempfile"];

/// Macros and attributes that are banned everywhere.
const BANNED: [&str; 7] =
    ["todo!", "unimplemented!", "dbg!", "#[allow", "#![allow", "#[expect", "#![expect"];
/// Markers of unfinished work, which are banned in comments too. They are split here so that this
/// file does not contain them.
const UNFINISHED: [&str; 2] = [concat!("FIX", "ME"), concat!("XX", "X")];
/// Macros that are banned in product code, because they panic on a broken pipe.
const PRINTING: [&str; 4] = ["println!", "eprintln!", "print!", "eprint!"];

/// APIs that only some files may use, as (description, identifiers, allowed path prefixes).
const RESTRICTED_APIS: [(&str, &[&str], &[&str]); 3] = [
    ("the clock", &["Instant::now", "SystemTime::now", "thread::sleep"], &["src/sys/clock/mod.rs"]),
    (
        "sockets",
        &[
            "TcpStream::",
            "TcpListener::",
            "UdpSocket",
            "UnixStream::",
            "UnixListener::",
            "UnixDatagram",
            "ToSocketAddrs",
            "to_socket_addrs",
        ],
        // The lock of a data directory also tests its control socket.
        &[
            "src/net/",
            "src/link/",
            "src/probe/",
            "src/sys/files/lock.rs",
            "src/sys/files/run_as_owner.rs",
        ],
    ),
    (
        "files",
        &["std::fs", "fs::", "File::", "OpenOptions"],
        // A Unix socket is a file that its listener creates and protects.
        &["src/sys/files/", "src/net/control_socket.rs"],
    ),
];

/// The rules about a single file.
pub const ALL: [fn(&Source) -> Vec<String>; 9] = [
    module_header,
    banned_words,
    unfinished_work,
    printing,
    wide_atomics,
    sleeping_tests,
    ignored_tests,
    restricted_apis,
    receivers_deciding,
];

fn module_header(source: &Source) -> Vec<String> {
    let mut complaints = Vec::new();
    if !source.raw.starts_with("//! ") {
        complaints.push(source.complain(0, "has no module comment (//!)"));
    }
    let crate_root = source.path == "src/lib.rs" || source.path.starts_with("src/bin/");
    if crate_root && !source.code.contains("#![forbid(unsafe_code)]") {
        complaints.push(source.complain(0, "does not forbid unsafe code"));
    }
    complaints
}

fn banned_words(source: &Source) -> Vec<String> {
    let found = BANNED.iter().flat_map(|word| {
        occurrences(&source.code, word)
            .map(move |at| source.complain(at, &format!("{word} is banned")))
    });
    found.collect()
}

fn unfinished_work(source: &Source) -> Vec<String> {
    let found = UNFINISHED.iter().flat_map(|word| {
        occurrences(&source.raw, word).map(move |at| {
            let line = 1 + source.raw[..at].matches('\n').count();
            format!("{}:{line}: {word} marks unfinished work", source.path)
        })
    });
    found.collect()
}

fn printing(source: &Source) -> Vec<String> {
    let found = PRINTING.iter().flat_map(|word| {
        let complain = move |at| source.complain(at, &format!("{word} panics on a broken pipe"));
        occurrences(source.product(), word).map(complain)
    });
    found.collect()
}

fn wide_atomics(source: &Source) -> Vec<String> {
    let found = ["AtomicU64", "AtomicI64"].into_iter().flat_map(|word| {
        let complain = move |at| source.complain(at, &format!("32-bit MIPS has no {word}"));
        occurrences(source.product(), word).map(complain)
    });
    found.collect()
}

fn receivers_deciding(source: &Source) -> Vec<String> {
    if !source.path.starts_with("src/manager/alerts/") {
        return Vec::new();
    }
    let complain = |at| source.complain(at, "only the gate may branch on its rules");
    occurrences(source.product(), "Rule::").map(complain).collect()
}

fn sleeping_tests(source: &Source) -> Vec<String> {
    occurrences(source.tests(), "thread::sleep")
        .map(|at| source.complain_in_tests(at, "a test must not sleep"))
        .collect()
}

fn ignored_tests(source: &Source) -> Vec<String> {
    let text = r#"expected #[ignore = "make suite NAME=…"], with a suite that runs this module"#;
    occurrences(&source.code, "#[ignore")
        .filter(|at| !names_its_suite(&source.raw[*at..], &source.module()))
        .map(|at| source.complain(at, text))
        .collect()
}

/// Returns whether `attribute` names a suite that selects the ignored tests of `module`.
fn names_its_suite(attribute: &str, module: &str) -> bool {
    let Some(rest) = attribute.strip_prefix("#[ignore = \"make suite NAME=") else {
        return false;
    };
    let suite = rest.split('"').next().unwrap_or_default();
    let path = root().join(format!("tests/suites/{suite}.sh"));
    let script = std::fs::read_to_string(path).unwrap_or_default().replace("\\\n", " ");
    let filter = module.trim_start_matches("tests::it::");
    script.lines().any(|line| {
        line.contains("-ignored ")
            && line.split(' ').any(|word| word.trim_end_matches("::") == filter)
            && !line.contains(&format!("--skip {filter}"))
    })
}

fn restricted_apis(source: &Source) -> Vec<String> {
    let mut complaints = Vec::new();
    for (what, words, allowed) in RESTRICTED_APIS {
        if allowed.iter().any(|prefix| source.path.starts_with(prefix)) {
            continue;
        }
        for word in words {
            for at in occurrences(source.product(), word) {
                let text = format!("{word}: {what} only in {}", allowed.join(", "));
                complaints.push(source.complain(at, &text));
            }
        }
    }
    complaints
}

/// Returns a complaint for each dependency in `Cargo.toml` that is not allowed.
pub fn dependencies(manifest: &str) -> Vec<String> {
    let mut section = "";
    let mut complaints = Vec::new();
    for line in manifest.lines().map(str::trim) {
        if line.starts_with('[') {
            section = line.trim_matches(['[', ']']);
        }
        if line.is_empty() || line.starts_with('#') || !section.contains("dependencies") {
            continue;
        }
        let name = line.split(['=', '.', ' ']).next().unwrap_or_default();
        let fine = match section {
            "dependencies" => line.starts_with('['),
            "dev-dependencies" => line.starts_with('[') || DEV_DEPENDENCIES.contains(&name),
            _ => false,
        };
        if !fine {
            complaints.push(format!("Cargo.toml: [{section}] {line}"));
        }
    }
    complaints
}

#[test]
fn each_rule_finds_files_that_break_it() {
    let unfinished = format!("//! x\n// {}: later", UNFINISHED[0]);
    for (path, text, line) in [
        ("src/a.rs", "fn f() {}", 1),
        ("src/lib.rs", "//! x\n", 1),
        ("src/bin/a.rs", "//! x\n// #![forbid(unsafe_code)]", 1),
        ("src/a.rs", &unfinished, 2),
        ("src/a.rs", "//! x\n#[cfg(test)]\nmod tests {\ntodo!()}", 4),
        ("src/a.rs", "//! x\n#[allow(dead_code)]", 2),
        ("tests/it/a.rs", "//! x\n#[ignore]", 2),
        ("tests/it/a.rs", "//! x\n#[ignore = \"slow\"]", 2),
        ("tests/it/a.rs", "//! x\n#[ignore = \"make suite NAME=soak\"]", 2),
        ("tests/it/account/disks.rs", "//! x\n#[ignore = \"make suite NAME=torture\"]", 2),
        ("tests/it/a.rs", "//! x\n\nthread::sleep(d)", 3),
        ("src/sys/clock/mod.rs", "//! x\n#[cfg(test)]\nmod tests {\nthread::sleep(d)}", 4),
        ("src/a.rs", "//! x\nfn f() { println!(); }", 2),
        ("src/a.rs", "//! x\nfn f() { std::eprint!(); }", 2),
        ("src/a.rs", "//! x\nuse std::sync::atomic::AtomicU64;", 2),
        ("src/net/a.rs", "//! x\nlet t = Instant::now();", 2),
        ("src/agent/a.rs", "//! x\nTcpStream::connect(a)", 2),
        ("src/net/a.rs", "//! x\nuse std::fs;", 2),
        ("src/manager/alerts/a.rs", "//! x\nverdict.is_held_by(Rule::Lull)", 2),
        ("src/net/a.rs", "//! x\nlet f = File::open(p);", 2),
    ] {
        let source = Source::new(path, text);
        let complaints: Vec<_> = ALL.iter().flat_map(|rule| rule(&source)).collect();
        let [complaint] = &complaints[..] else {
            panic!("{path} {text}: {complaints:?}");
        };
        assert!(complaint.starts_with(&format!("{path}:{line}: ")), "{complaint}");
    }
    for (path, text) in [
        ("src/a.rs", "//! x todo! dbg!\nlet a = \"println!\"; // fs::read"),
        ("src/a.rs", "//! x\n#[cfg(test)]\nmod tests { use std::fs; fn f() { println!() } }"),
        ("src/a/tests.rs", "//! x\nuse std::fs; println!();"),
        ("src/sys/clock/mod.rs", "//! x\nthread::sleep(d); Instant::now();"),
        ("src/net/a.rs", "//! x\nTcpListener::bind(a); MyFile::x(); offs::y();"),
    ] {
        let source = Source::new(path, text);
        let complaints: Vec<_> = ALL.iter().flat_map(|rule| rule(&source)).collect();
        assert!(complaints.is_empty(), "{complaints:?}");
    }
}

#[test]
fn the_dependency_rule_finds_manifests_that_break_it() {
    for (manifest, allowed) in [
        ("[dependencies]\n\n# none\n[dev-dependencies]\ntempfile = \"3\"\n", true),
        ("[dependencies]\nserde = \"1\"\n", false),
        ("[dev-dependencies]\nrand = \"1\"\n", false),
        ("[dependencies.serde]\nversion = \"1\"\n", false),
        ("[build-dependencies]\ncc = \"1\"\n", false),
        ("[target.'cfg(unix)'.dependencies]\nlibc = \"1\"\n", false),
    ] {
        assert_eq!(dependencies(manifest).is_empty(), allowed, "{manifest}");
    }
}
