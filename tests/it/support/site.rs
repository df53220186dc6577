//! A fixture for end-to-end tests: a directory, a server to probe, agents, a manager, their keys,
//! and access to the stored data.

use std::collections::HashMap;
use std::fs;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use super::{Finished, Running, own_loopback, program, run, until};

/// A test's temporary directory and the server that provides its targets.
pub struct Site {
    dir: TempDir,
    pub server: Running,
    pub ports: Vec<SocketAddr>,
}

impl Site {
    /// Starts a server that listens on the given number of ports.
    pub fn new(listeners: usize) -> Site {
        let dir = tempfile::tempdir().unwrap();
        let own = SocketAddr::from((own_loopback(), 0));
        let mut server = server(&vec![own; listeners]);
        let ports = (0..listeners).map(|_| server.listening()).collect();
        Site { dir, server, ports }
    }

    /// Starts the server again on the same ports.
    pub fn server_again(&mut self) {
        self.server = server(&self.ports);
        for _ in &self.ports {
            self.server.listening();
        }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Starts agent `name` on `listen`. Returns it and its address.
    pub fn agent(&self, name: &str, listen: &str) -> (Running, SocketAddr) {
        let mut command = program("tcpmon-agent");
        command.args(["--listen", listen, "--name", name, "--data"]).arg(self.path(name));
        let mut agent = Running::start(&mut command);
        let addr = agent.listening();
        (agent, addr)
    }

    /// Starts agent `name` on a port that no other test can take while the agent is stopped.
    pub fn restartable_agent(&self, name: &str) -> (Running, SocketAddr) {
        self.agent(name, &format!("{}:0", own_loopback()))
    }

    /// Starts an agent whose spool is so small that it rotates segments every few seconds.
    pub fn agent_of_little_room(&self, name: &str, listen: &str) -> (Running, SocketAddr) {
        self.agent_of_room("1MiB", name, listen)
    }

    /// Starts an agent with the given spool size. Each segment is an eighth of that size.
    pub fn agent_of_room(&self, room: &str, name: &str, listen: &str) -> (Running, SocketAddr) {
        let args = ["--listen", listen, "--name", name, "--spool-limit", room];
        let mut agent = self.agent_with(name, &args);
        let addr = agent.listening();
        (agent, addr)
    }

    pub fn manager(&self, words: &[&str]) -> Command {
        let mut command = program("tcpmon-manager");
        command.args(words).args(["--name", "main"]);
        self.common(command)
    }

    fn common(&self, mut command: Command) -> Command {
        command.arg("--config").arg(self.path("fleet.json"));
        command.arg("--data").arg(self.path("manager"));
        command
    }

    pub fn reading(&self, words: &[&str]) -> String {
        run(&mut self.reading_command(words)).stdout
    }

    /// Repeats a command until its output contains `text`, and returns that output.
    ///
    /// The board, the history and the log are updated by different threads, so a change in one of
    /// them does not mean that the others have it yet.
    #[track_caller]
    pub fn reading_until(&self, words: &[&str], text: &str) -> String {
        until(text, || Some(self.reading(words)).filter(|output| output.contains(text)))
    }

    /// Builds a `tcpmon-manager` command other than `serve`, with the options that it needs.
    pub fn reading_command(&self, words: &[&str]) -> Command {
        let mut command = program("tcpmon-manager");
        command.args(words);
        // These take no fleet file: the data directory is enough.
        let asks = ["status", "silence", "unsilence", "watch", "audit", "reload", "invite"]
            .contains(&words[0]);
        if asks {
            command.arg("--data").arg(self.path("manager"));
            command
        } else {
            self.common(command)
        }
    }

    /// Writes a fleet file with these agents and `targets` targets at `interval`.
    pub fn fleet(&self, agents: &[(&str, SocketAddr)], targets: usize, interval: &str) {
        let agents: Vec<String> = agents
            .iter()
            .map(|(name, addr)| format!(r#"{{"name":"{name}","address":"{addr}"}}"#))
            .collect();
        let interval = format!(r#""interval":"{interval}""#);
        self.fleet_of(&agents, &interval, targets);
    }

    /// Writes a fleet file with these agents, each a JSON object, these defaults, and `targets`
    /// targets.
    pub fn fleet_of(&self, agents: &[String], defaults: &str, targets: usize) {
        let targets = (0..targets).map(|n| {
            let addr = self.ports[n % self.ports.len()];
            format!(r#"{{"name":"t{n}","address":"{addr}"}}"#)
        });
        let text = format!(
            r#"{{"agents":[{}],"defaults":{{{defaults}}},"targets":[{}]}}"#,
            agents.join(","),
            targets.collect::<Vec<_>>().join(",")
        );
        self.write_fleet(&text);
    }

    /// Replaces the fleet file atomically, so that a running manager never reads half of it.
    pub fn write_fleet(&self, text: &str) {
        fs::write(self.path("fleet.new"), text).unwrap();
        fs::rename(self.path("fleet.new"), self.path("fleet.json")).unwrap();
    }

    /// Starts an agent in this directory, with its data in `data`. File names in `args` are
    /// relative to the directory.
    pub fn agent_with(&self, data: &str, args: &[&str]) -> Running {
        let mut command = program("tcpmon-agent");
        command.args(["--data", data]).args(args);
        Running::start(command.current_dir(self.dir.path()))
    }

    /// Starts `tcpmon-manager serve` with these further arguments.
    pub fn serve(&self, args: &[&str]) -> Running {
        Running::start(self.manager(&["serve"]).args(args))
    }

    /// Makes a key in this directory.
    pub fn keygen(&self, args: &[&str]) -> Finished {
        let mut command = program("tcpmon-manager");
        command.arg("keygen").args(args);
        let done = run(command.current_dir(self.dir.path()));
        done.code(0);
        done
    }

    /// Atomically replaces a key file with the keys from the given files, in order.
    pub fn rekey(&self, file: &str, from: &[&str]) {
        let keys = from.iter().map(|name| fs::read_to_string(self.path(name)));
        let keys: String = keys.map(Result::unwrap).collect();
        let new = self.path("rekeyed");
        fs::copy(self.path(file), &new).unwrap();
        fs::write(&new, keys).unwrap();
        fs::rename(new, self.path(file)).unwrap();
    }

    /// Asserts that no secret from this directory's key files appears in program output or in other
    /// files.
    #[track_caller]
    pub fn keeps_secrets(&self, programs: &mut [&mut Running]) {
        let (mut secrets, mut others) = (Vec::new(), Vec::new());
        for path in files_in(self.dir.path()) {
            let text = fs::read(&path).unwrap_or_default();
            let text = String::from_utf8_lossy(&text).into_owned();
            let keys = text.lines().filter(|line| line.starts_with("tcpmon-key "));
            let before = secrets.len();
            secrets.extend(keys.map(secret_of));
            if secrets.len() == before {
                others.push(text);
            }
        }
        assert!(!secrets.is_empty(), "no key file here");
        for program in programs {
            others.extend([program.stdout.seen(), program.stderr.seen()]);
        }
        for secret in secrets {
            let is_shown = others.iter().any(|text| text.contains(&secret));
            assert!(!is_shown, "a secret was shown");
        }
    }

    /// Every record line in the manager's history, by the agent's name.
    pub fn stored(&self) -> HashMap<String, Vec<String>> {
        let mut stored: HashMap<String, Vec<String>> = HashMap::new();
        let Ok(histories) = fs::read_dir(self.path("manager/history")) else {
            return stored;
        };
        for history in histories.map(|h| h.unwrap().path()) {
            let Ok(name) = fs::read_to_string(history.join("agent")) else {
                continue;
            };
            let lines = stored.entry(name.trim().to_string()).or_default();
            for segment in segments(&history) {
                let text = fs::read_to_string(segment).unwrap_or_default();
                // The manager may be in the middle of writing the last line.
                let whole = text.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n'));
                lines.extend(whole.filter(|l| l.starts_with("{\"seq\"")).map(str::to_string));
            }
        }
        stored
    }

    pub fn results(&self, agent: &str) -> usize {
        self.stored()
            .get(agent)
            .map_or(0, |lines| lines.iter().filter(|l| l.contains("\"ok\":")).count())
    }

    /// Waits until `more` further results of the agent are stored.
    pub fn grows(&self, agent: &str, more: usize) {
        let goal = self.results(agent) + more;
        until(&format!("{goal} results of {agent}"), || {
            (self.results(agent) >= goal).then_some(())
        });
    }

    /// Returns the output of `audit --json` for a manager's data directory.
    pub fn audit_of(&self, manager: &str) -> String {
        let mut command = program("tcpmon-manager");
        command.args(["audit", "--json"]);
        run(command.arg("--data").arg(self.path(manager))).stdout
    }

    /// Waits until `audit` reports no problems and no pending records, and returns its output.
    pub fn audited(&self) -> String {
        until("a clean audit", || {
            let audit = self.reading(&["audit", "--json"]);
            let clean = audit.contains("\"ok\":true") && !has_more_than_zero(&audit, "to_fetch");
            clean.then_some(audit)
        })
    }
}

/// The segments in a directory, oldest first.
pub fn segments(dir: &Path) -> Vec<PathBuf> {
    let found = fs::read_dir(dir).into_iter().flatten();
    let mut found: Vec<PathBuf> = found
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|end| end == "jsonl"))
        .collect();
    found.sort();
    found
}

fn server(at: &[SocketAddr]) -> Running {
    let mut command = program("tcpmon-server");
    for addr in at {
        command.args(["--listen", &addr.to_string()]);
    }
    Running::start(&mut command)
}

/// Whether any `"key":N` in the text has an N other than 0.
pub fn has_more_than_zero(text: &str, key: &str) -> bool {
    let key = format!("\"{key}\":");
    text.split(&key).skip(1).any(|rest| !rest.starts_with('0'))
}

/// The secret on a line of a key file.
pub fn secret_of(line: &str) -> String {
    line.rsplit(' ').next().unwrap_or_default().to_string()
}

/// Copies a directory with all files in it, except sockets.
pub fn copy_dir(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let kind = entry.file_type().unwrap();
        let to = to.join(entry.file_name());
        if kind.is_dir() {
            copy_dir(&entry.path(), &to);
        } else if kind.is_file()
            && let Err(error) = fs::copy(entry.path(), to)
        {
            // A running program renames its temporary files.
            assert_eq!(error.kind(), ErrorKind::NotFound, "{}", entry.path().display());
        }
    }
}

/// Every file below a directory, except sockets.
pub fn files_in(dir: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir).unwrap().map(Result::unwrap) {
        // A file that is deleted meanwhile is skipped.
        match entry.file_type() {
            Ok(kind) if kind.is_dir() => files.extend(files_in(&entry.path())),
            Ok(kind) if kind.is_file() => files.push(entry.path()),
            _ => {}
        }
    }
    files
}
