//! Verifies the guide and the READMEs by running every command in order with the real programs.
//!
//! Each host is mapped to a loopback address of its own, so the documented ports can be used unchanged.
//! JSON blocks are applied to the session's fleet file as the text describes. The guide's commands in
//! sentences and tables are run too, unless they have a placeholder.
#![cfg(target_os = "linux")]

use std::collections::HashMap;
use std::fs;
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use tcpmon::testing::{COMMANDS, Kind, Value, parse, quote};
use tempfile::TempDir;

use super::support::{Finished, Running, Sink, own_loopback, program, run};

/// Commands that need a network, root or a long time. The scripts in `tests/suites` run such ones.
const NOT_RUN: [&str; 7] = [
    "docker ",
    "TCPMON_INVITATION=",
    "make ",
    "curl ",
    "tcpmon-agent up",
    "systemctl enable --now tcpmon-agent",
    "tcpmon-agent join --no-run",
];

/// What looks like a command in the guide's prose, but only names one, or belongs to another setup.
const NOT_INSTRUCTIONS: [&str; 2] = ["add -", "remove ssh"];

/// The pages of the guide, in the order in which they are read.
const GUIDE: [&str; 5] = [
    "docs/guide.md",
    "docs/guide/alerts.md",
    "docs/guide/sites.md",
    "docs/guide/operation.md",
    "docs/guide/troubleshooting.md",
];

/// The names and addresses by which the documents refer to the manager's machine.
const OWN_HOSTS: [&str; 5] =
    ["127.0.0.1", "0.0.0.0", "192.168.1.5", "10.0.0.9", "home.example.org"];

/// Commands that run until somebody ends them, and what each prints when it works.
const LASTING: [(&str, &str); 7] = [
    ("tcpmon-manager serve", "monitoring "),
    ("tcpmon-manager watch", "\"ok\":"),
    ("tcpmon-agent join", "joined the manager at "),
    ("tcpmon-agent --allow", " connected"),
    ("tcpmon-agent --http", "http on "),
    ("tcpmon-agent --manager", " connected"),
    ("tcpmon-server", "listening on "),
];

/// Commands that fail here, with exit code and error: nothing listens on the targets' ports, the
/// agent still runs, and there is no mail server.
const FAILING: [(&str, i32, &str); 3] = [
    ("tcpmon-manager alert test mail", 1, "refused"),
    ("tcpmon-agent check", 2, "refused"),
    ("tcpmon-agent --forget", 1, "is in use by another process"),
];

fn document(name: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(name)).unwrap()
}

/// The computer of a reader who follows a document.
struct Session {
    home: TempDir,
    host: Ipv4Addr,
    /// The other hosts that have been named. A host's position decides its address.
    other_hosts: Vec<String>,
    /// The running programs by name, each with its command. Starting one again ends the first.
    running: HashMap<String, (String, Running)>,
    /// The last one that `invite` printed.
    invitation: String,
    /// A service for alerts, in place of ntfy.
    phone: Sink,
}

impl Session {
    fn new() -> Session {
        let home = tempfile::tempdir().unwrap();
        let bin = home.path().join("bin");
        fs::create_dir(&bin).unwrap();
        for dir in ["var/lib/tcpmon-manager", "var/lib/tcpmon-agent", "etc/default", "etc/tcpmon"] {
            fs::create_dir_all(home.path().join(dir)).unwrap();
        }
        for name in ["manager", "agent", "server"] {
            let command = program(&format!("tcpmon-{name}"));
            let real = command.get_program().to_string_lossy();
            let script = format!(
                "#!/bin/sh\nSTATE_DIRECTORY=$HOME/.local/state/tcpmon/{name} exec '{real}' \"$@\""
            );
            executable(&bin.join(format!("tcpmon-{name}")), &script);
        }

        let host = own_loopback();
        let phone = Sink::start((host, 0).into(), Some("200 OK"), usize::MAX);
        let mut session = Session {
            home,
            host,
            other_hosts: Vec::new(),
            running: HashMap::new(),
            invitation: String::new(),
            phone,
        };
        let nmap = session.harmless(&document("tests/suites/install/nmap.sh"));
        executable(&bin.join("nmap"), &nmap);
        executable(&bin.join("sudo"), "#!/bin/sh\nexec \"$@\"\n");
        session
    }

    fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    /// Returns the loopback address that stands for `host`.
    fn address_of(&mut self, host: &str) -> String {
        if OWN_HOSTS.contains(&host) {
            return self.host.to_string();
        }
        let position =
            self.other_hosts.iter().position(|known| known == host).unwrap_or_else(|| {
                self.other_hosts.push(host.to_string());
                self.other_hosts.len() - 1
            });
        // No test listens in this range.
        format!("127.255.0.{}", position + 1)
    }

    /// Replaces every host and network by loopback, and puts the system's files below home.
    fn harmless(&mut self, text: &str) -> String {
        let is_of_a_host = |c: char| c.is_ascii_alphanumeric() || ".-".contains(c);
        let mut harmless = String::new();
        let mut rest = text;
        while !rest.is_empty() {
            let end = rest.find(|c| !is_of_a_host(c)).unwrap_or(rest.len());
            let (word, after) = rest.split_at(end);
            let is_address = word.parse::<Ipv4Addr>().is_ok();
            let has_prefix_length = after
                .strip_prefix('/')
                .is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
            harmless += &match () {
                () if is_address && has_prefix_length => "127.0.0.0".to_string(),
                () if is_address || word.ends_with(".example.org") => self.address_of(word),
                () => word.to_string(),
            };
            let between = after.find(is_of_a_host).unwrap_or(after.len());
            harmless += &after[..between];
            rest = &after[between..];
        }
        let services = ["https://ntfy.sh", "https://hc-ping.com"];
        let phone = format!("http://{}", self.phone.addr);
        let harmless = services.iter().fold(harmless, |text, url| text.replace(url, &phone));
        let home = self.home.path().display();
        let harmless = harmless.replace("tcpmon:…", &self.invitation);
        let harmless = harmless.replace("-C /", &format!("-C {home}/"));
        let harmless = harmless.replace("cd / ", &format!("cd {home} "));
        let harmless = harmless.replace("/etc/", &format!("{home}/etc/"));
        harmless.replace("/var/lib/", &format!("{home}/var/lib/"))
    }

    fn shell(&self, command: &str) -> Command {
        let mut shell = Command::new("sh");
        let path = format!("{}:{}", self.path("bin").display(), std::env::var("PATH").unwrap());
        shell.args(["-c", command]).env("PATH", path).env("HOME", self.home.path());
        shell.current_dir(self.home.path());
        shell
    }

    /// Runs a command as it is printed. Returns false if it is one of [`NOT_RUN`].
    fn command(&mut self, line: &str) -> bool {
        let line = line.trim_prefix("sudo ");
        if NOT_RUN.iter().any(|start| line.starts_with(start)) {
            return false;
        }
        if let Some(words) = line.strip_prefix("tcpmon-manager up") {
            self.up(words);
            return true;
        }
        if line.starts_with("systemctl ") {
            self.start("tcpmon-manager serve $TCPMON_MANAGER_ARGS", "monitoring ");
            return true;
        }
        let command = self.harmless(line);
        if let Some((_, works)) = LASTING.iter().find(|(start, _)| line.starts_with(start)) {
            self.start(&command, works);
            return true;
        }
        let done = run(&mut self.shell(&command));
        match FAILING.iter().find(|(start, ..)| line.starts_with(start)) {
            Some((_, code, why)) => assert!((done.code(*code).to_string()).contains(why), "{done}"),
            None => self.printed(line, done.code(0)),
        }
        true
    }

    /// Stands in for `up`, which needs root and a service manager. The `install` suite runs the real one.
    fn up(&mut self, words: &str) {
        let (words, url) = words.split_once("--alert ").unwrap_or((words, ""));
        let targets = words.replace("--share", "");
        if !targets.trim().is_empty() {
            self.command(&format!("tcpmon-manager add {targets}"));
        }
        if !url.is_empty() {
            let name = if url.contains("ntfy") { "ntfy" } else { "webhook" };
            self.command(&format!("tcpmon-manager set alert:{name} webhook={url}"));
        }
        if !self.running.contains_key("tcpmon-manager") {
            self.command("tcpmon-manager serve --listen 0.0.0.0:65434 --http 0.0.0.0:65430");
        }
    }

    fn printed(&mut self, line: &str, done: &Finished) {
        if line.starts_with("tcpmon-manager invite") {
            self.invitation = done.stdout.split('\'').nth(1).unwrap().to_string();
        }
    }

    /// Starts a program that keeps running. The live view replaces no other program, and ends at
    /// once.
    fn start(&mut self, command: &str, works: &str) {
        let (name, words) = command.split_once(' ').unwrap();
        let is_view = words.starts_with("watch");
        if !is_view {
            self.running.remove(name);
        }
        // An agent that dials no manager would listen on the port of every agent of this machine.
        let listens =
            name == "tcpmon-agent" && words.starts_with("--") && !words.contains("--manager");
        let own = format!(" --listen {}:65432", self.host);
        let own = if listens { &own } else { "" };
        // Like the service, the manager gets the variables in its file of options.
        let options = "etc/default/tcpmon-manager";
        let variables = format!("set -a; [ ! -e {options} ] || . {options}");
        let mut shell = self.shell(&format!("exec 2>&1; {variables}; exec {command}{own}"));
        let mut running = Running::start(&mut shell);
        running.stdout.line(works);
        if !is_view {
            self.running.insert(name.to_string(), (command.to_string(), running));
        }
    }

    /// Puts these keys into the fleet file, and restarts the manager so that they are in force.
    fn edit(&mut self, keys: &str) {
        let path = self.path("fleet.json");
        let fleet = fs::read_to_string(&path).unwrap_or_else(|_| "{}".to_string());
        let keys = self.harmless(keys);
        let [old, new] = [&fleet, &keys].map(|text| parse(text.as_bytes()).expect("JSON"));
        fs::write(path, merged(old, new)).unwrap();
        run(&mut self.shell("tcpmon-manager validate fleet.json")).code(0);
        let ended = self.running.remove("tcpmon-manager").map(|(command, _)| command);
        if let Some(command) = ended {
            self.start(&command, "monitoring ");
        }
    }
}

fn executable(path: &Path, script: &str) {
    fs::write(path, script).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
}

/// `new` as JSON. An object also keeps the keys of `old`, and an entry of a list those of the old
/// entry with the same name.
fn merged(old: Value, new: Value) -> String {
    match new.kind() {
        Kind::Object => {
            let was = old.object().unwrap_or_default().into_iter();
            let kept = was.filter(|member| new.get(&member.key).is_none());
            let members = kept.chain(new.object().unwrap()).map(|member| {
                let old = old.get(&member.key).unwrap_or(member.value);
                format!("{}:{}", quote(&member.key), merged(old, member.value))
            });
            format!("{{{}}}", members.collect::<Vec<_>>().join(","))
        }
        Kind::Array => {
            let was = old.array().unwrap_or_default();
            let name = |entry: &Value| entry.field::<String>("name").ok();
            let entries = new.array().unwrap().into_iter().map(|entry| {
                let is_it = |old: &&Value| name(&entry).is_some() && name(old) == name(&entry);
                merged(was.iter().copied().find(|old| is_it(&old)).unwrap_or(entry), entry)
            });
            format!("[{}]", entries.collect::<Vec<_>>().join(","))
        }
        Kind::String(text) => quote(&text),
        _ => new.brief(),
    }
}

/// Returns the complete commands in `prose`, with the program's name where the text leaves it out.
fn commands_in_prose(prose: &str) -> Vec<String> {
    let mut commands = Vec::new();
    for span in prose.split('`').skip(1).step_by(2) {
        let Some((first, rest)) = span.split_once(' ') else { continue };
        let mut words = rest.split(|c: char| !c.is_alphanumeric());
        let has_placeholder = rest.contains('…')
            || words.any(|word| word.len() > 2 && word.chars().all(char::is_uppercase));
        if has_placeholder || NOT_INSTRUCTIONS.contains(&span) {
            continue;
        }
        if COMMANDS.iter().any(|(program, _)| program.command() == first) {
            commands.push(format!("tcpmon-manager {span}"));
        } else if first == "echo" || span.trim_start_matches("sudo ").starts_with("tcpmon-manager ")
        {
            commands.push(span.to_string());
        }
    }
    commands
}

/// Runs the commands of documents from beginning to end. Returns how many it ran.
fn follow(session: &mut Session, names: &[&str]) -> usize {
    let mut run = 0;
    for name in names {
        for (index, part) in document(name).split("\n```").enumerate() {
            if index % 2 == 0 {
                let commands = if GUIDE.contains(name) { commands_in_prose(part) } else { vec![] };
                run += commands.iter().filter(|line| session.command(line)).count();
                continue;
            }
            let (language, block) = part.split_once('\n').unwrap();
            match language {
                "json" => session.edit(block),
                "sh" if block.ends_with("\ndone") => run += usize::from(session.command(block)),
                "sh" => run += block.lines().filter(|line| session.command(line)).count(),
                _ => {}
            }
        }
    }
    run
}

#[test]
fn every_command_of_the_guide_works() {
    let mut session = Session::new();
    assert!(follow(&mut session, &GUIDE) >= 1);
    let router = run(&mut session.shell("tcpmon-manager set router"));
    assert!(!router.code(0).stdout.contains("alerts"), "the scan has changed it: {router}");
}

#[test]
fn the_month_end_routine_writes_each_customers_report_and_names_the_unfinished() {
    let guide = document("docs/guide/sites.md");
    let routine = guide.split("```").find_map(|block| block.strip_prefix("sh\nmonth=2026-11\n"));
    let routine = |month: &str| format!("month={month}\n{}", routine.unwrap());
    let session = Session::new();
    let fleet = r#"{"groups": [{"name": "bakery", "title": "The Bakery"}], "targets": ["own 127.0.0.1:1",
        {"name": "till", "address": "127.0.0.1:2", "group": "bakery"},
        {"name": "files", "address": "127.0.0.1:3", "group": "lawyer"}]}"#;
    fs::write(session.path("fleet.json"), fleet).unwrap();

    // The fleet is new, so it had no customers long ago.
    assert_eq!(run(&mut session.shell(&routine("2020-11"))).code(0).stdout, "");
    let unfinished = run(&mut session.shell(&routine("this")));
    assert_eq!(unfinished.code(0).stdout, "bakery is not final yet\nlawyer is not final yet\n");
    for (group, heading, other) in [("bakery", "The Bakery", "files"), ("lawyer", "lawyer", "till")]
    {
        let report =
            fs::read_to_string(session.path(&format!("report-this-{group}.html"))).unwrap();
        assert!(report.contains(&format!("<h1>{heading}</h1>")), "{report}");
        assert!(!report.contains(&format!(">{other}<")), "{report}");
    }
}

#[test]
fn start_scripts_wait_for_the_data_directory() {
    let session = Session::new();
    let (agent, data) = (session.path("agent"), session.path("data"));
    executable(&agent, "#!/bin/sh\n[ -d \"$2\" ] && echo \"started $*\"\n");
    // The directory is mounted while they wait.
    executable(&session.path("bin/sleep"), &format!("#!/bin/sh\nmkdir {}\n", data.display()));
    let readme = document("docs/packaging/README.md");
    let inittab = readme.lines().find_map(|line| line.strip_prefix("::respawn:")).unwrap();
    let procd = document("docs/packaging/procd")
        + "procd_open_instance() { :; }; procd_close_instance() { :; }
           procd_set_param() { [ $1 != command ] || { shift; \"$@\"; }; }; start_service";
    // Busybox's init begins a line with quotes like this.
    for script in [format!("exec {inittab}"), procd] {
        let script = script.replace("/mnt/usb/tcpmon", &data.display().to_string());
        let script = script.replace("/usr/bin/tcpmon-agent", "/bin/tcpmon-agent");
        let script = script.replace("/bin/tcpmon-agent", &agent.display().to_string());
        let started = format!("started --data {}", data.display());
        run(&mut session.shell(&script)).code(0).stdout_has(&started);
        fs::remove_dir(&data).unwrap();
    }
}

#[test]
fn an_agent_is_installed_on_another_machine() {
    let session = Session::new();
    let scripts = session.path("docs/packaging");
    fs::create_dir_all(&scripts).unwrap();
    fs::write(scripts.join("remote.sh"), document("docs/packaging/remote.sh")).unwrap();
    // In place of the programs, the archive has an installer that prints its arguments.
    let archive = "mkdir -p target/remote tcpmon-1-$1 there && echo 'echo \"installs $*\"' >tcpmon-1-$1/install.sh
        chmod 755 tcpmon-1-$1/install.sh && tar -czf target/remote/tcpmon-1-$1.tar.gz tcpmon-1-$1 && echo \"builds $2\"";
    fs::write(scripts.join("dist.sh"), archive).unwrap();
    // The other machine is a directory.
    let ssh =
        "#!/bin/sh\nmkdir -p $HOME/there && cd $HOME/there && shift $(($# - 1)) && sh -c \"$1\"\n";
    executable(&session.path("bin/ssh"), ssh);
    let remote =
        |words: &str| run(&mut session.shell(&format!("sh docs/packaging/remote.sh {words}")));
    let invitation = "tcpmon:[::1]:65434/attic/a+b/c=";
    let installs = format!("installs agent {invitation}\n");
    remote(&format!("attic agent {invitation}"))
        .code(0)
        .stdout_has("builds agent\n")
        .stdout_has(&installs);
    // Nothing of it may become a command there.
    for wrong in ["\"tcpmon:'; touch $HOME/there/x; '\"", "'tcpmon:a b'", "attic"] {
        assert!(
            remote(&format!("attic agent {wrong}"))
                .code(2)
                .to_string()
                .contains("expected the whole")
        );
    }
    remote("attic manager ''").code(0).stdout_has("builds manager\ninstalls manager\n");
    assert!(remote("'' agent").code(2).to_string().contains("name the machine"));
}

#[test]
fn an_archive_for_one_program_builds_no_other_and_spares_the_full_archive() {
    let session = Session::new();
    let source = env!("CARGO_MANIFEST_DIR");
    run(&mut session.shell(&format!("cd '{source}' && cp -r Makefile Cargo.toml docs ~"))).code(0);
    executable(&session.path("bin/rustup"), "#!/bin/sh\necho $HOME/bin/rustc\n");
    executable(&session.path("bin/rustc"), "#!/bin/sh\necho rustc 1.100.0\n");
    let cargo = r#"#!/bin/sh
        out=$CARGO_TARGET_DIR/aarch64-unknown-linux-musl/small
        for name in tcpmon-agent tcpmon-manager tcpmon-server; do
            case $* in *--bins* | *--bin=$name*) echo "compiles $name" && install -D $0 $out/$name ;; esac
        done"#;
    executable(&session.path("bin/cargo"), cargo);

    let dist = "STD=rustup sh docs/packaging/dist.sh aarch64-unknown-linux-musl";
    for (program, count) in [("", 3), ("manager", 1), ("agent", 1)] {
        let built = run(session.shell(&format!("{dist} {program}")).env_remove("MAKEFLAGS"));
        assert_eq!(built.code(0).stderr.matches("compiles").count(), count, "{built}");
    }
    for (dir, count) in [("dist", 3), ("remote", 1)] {
        let listed = run(&mut session.shell(&format!("tar -tzf target/{dir}/*.tar.gz")));
        listed.code(0).stdout_has("/bin/tcpmon-agent\n").stdout_has("/install.sh\n");
        assert_eq!(listed.stdout.matches("/bin/tcpmon-").count(), count, "{listed}");
    }
}

#[test]
fn make_says_which_rust_it_needs() {
    let session = Session::new();
    for name in ["Makefile", "Cargo.toml"] {
        fs::write(session.path(name), document(name)).unwrap();
    }
    let oldest = env!("CARGO_PKG_RUST_VERSION");
    for (cargo, is_enough) in [
        ("no-such-cargo", false),
        ("echo cargo 1.99.0", false),
        (&format!("echo cargo {oldest}.0"), true),
        ("echo cargo 1.101.0-nightly", true),
    ] {
        let done =
            run(session.shell(&format!("make build CARGO='{cargo}'")).env_remove("MAKEFLAGS"));
        if is_enough {
            done.code(0).stdout_has(" build ");
        } else {
            done.code(2).stderr_has(&format!("Rust {oldest} or newer")).stderr_has("rustup.rs");
        }
    }
}

#[test]
fn every_command_of_the_readme_works() {
    assert!(follow(&mut Session::new(), &["README.md"]) >= 2);
}

/// Appends the text of every file in `dir` and below to `text`.
fn sources(dir: &Path, text: &mut String) {
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            sources(&path, text);
        } else {
            *text += &fs::read_to_string(&path).unwrap();
        }
    }
}

#[test]
fn every_command_of_the_integrations_readme_works() {
    assert!(follow(&mut Session::new(), &["docs/integrations/README.md"]) >= 1);
}

#[test]
fn every_message_that_the_guide_explains_is_in_the_code() {
    let mut programs = String::new();
    sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"), &mut programs);
    let trouble = document("docs/guide/troubleshooting.md");
    let cells = trouble.lines().filter_map(|line| line.strip_prefix("| ")?.split_once(" | "));
    let symptoms = cells.filter_map(|(cell, _)| cell.strip_circumfix('`', '`'));
    let symptoms: Vec<&str> = symptoms.collect();
    assert!(!symptoms.is_empty());
    for symptom in symptoms {
        assert!(programs.contains(symptom), "no program prints: {symptom}");
    }
}
