//! `tcpmon-manager keygen`: generates a master key, or derives an agent's key from it.
//!
//! Key files are readable only by their owner, and are never overwritten.

use std::path::Path;

use crate::base::error::{Error, Result};
use crate::base::text::Join;
use crate::base::{hint, text};
use crate::model::Name;
use crate::model::key::{self, Key, Rights};
use crate::sys::cli::{Args, EarlyExit, Program};
use crate::sys::files::{self, FileOperation};

/// Default name of the master key file.
const MASTER_FILE: &str = "master.key";

pub const PROGRAM: Program = Program {
    name: "tcpmon-manager keygen",
    about: "Generates a master key for the manager, or derives an agent's key from it.",
    usage: &[
        "tcpmon-manager keygen [--rights own|read] [--out FILE]",
        "tcpmon-manager keygen --agent NAME [--master FILE] [--out FILE]",
    ],
    opts: &[
        "--agent NAME  derive this agent's key from the master key",
        "--master FILE  with --agent: the master key file (default: master.key)",
        "--rights own|read  for a master key: whether its manager may configure agents, or only \
         receive results (default: own)",
        "--out FILE  the file to create, readable only by its owner; - writes to stdout (default: \
         master.key, or NAME.key)",
    ],
    more: "Copy the agent's key to its host over a secure channel, such as scp, and start \
           tcpmon-agent there with --key-file. Set \"key_file\" in the fleet file to the master \
           key, which never leaves the manager.",
    positionals_max: 0,
};

/// Writes a key file. If this process is root and another user controls the path, the write runs as
/// that user.
pub const WRITE_KEYS: FileOperation = FileOperation("@write-keys", |path, text| {
    files::write_keys(path, &key::parse_file(text)?).map(|()| None)
});

/// Runs the `keygen` command. Writes a new key file and returns instructions for using it, or
/// returns the keys themselves if `--out -` is given.
pub fn command(args: &Args) -> Result<String, EarlyExit> {
    let rights = args.parsed("--rights", str::parse::<Rights>)?;
    let agent = args.parsed("--agent", str::parse::<Name>)?;
    if agent.is_none() && args.flag("--master") {
        return Err(EarlyExit::Usage("--master requires --agent NAME".into()));
    }
    if agent.is_some() && rights.is_some() {
        let message = "--rights only applies to a master key: an agent's key inherits its rights";
        return Err(EarlyExit::Usage(message.into()));
    }

    let rights = rights.unwrap_or(Rights::Own);
    let (default_file, keys) = match &agent {
        None => (MASTER_FILE.to_string(), vec![Key::master(files::random_secret()?, rights)]),
        Some(agent) => (format!("{agent}.key"), derive_agent_keys(agent, args.get("--master"))?),
    };
    let out_path = args.get("--out").unwrap_or(&default_file);
    let contents: String = keys.iter().map(Key::line).collect();
    if out_path == "-" {
        return Ok(contents);
    }
    WRITE_KEYS.run(Path::new(out_path), contents.as_bytes())?;

    let ids = keys.iter().map(|key| key.id().to_string()).join(" and ");
    let file = text::escape(out_path);
    Ok(match agent {
        None => format!(
            "{file}: a new master key, {ids}, rights {rights}\n\
             keep it on this manager, and add it to the fleet file: \
             \"defaults\": {{ \"key_file\": \"{file}\" }}\n"
        ),
        Some(agent) => format!(
            "{file}: the key of agent {agent}, {ids}\n\
             move it to the agent's host, and run there: tcpmon-agent --key-file {}\n",
            hint::quote(&file)
        ),
    })
}

/// Derives one key for `agent` from each key in the master key file.
///
/// This supports key rotation: an agent can accept a new master key before the manager uses it.
fn derive_agent_keys(agent: &Name, master: Option<&str>) -> Result<Vec<Key>> {
    let path = Path::new(master.unwrap_or(MASTER_FILE));
    let file = path.display();
    if !path.exists() {
        let keygen = hint::command("tcpmon-manager keygen", &["--out", &file.to_string()]);
        return Err(Error::new(format!("key file {file}: no such file; run {keygen}")));
    }
    let masters = files::read_keys(path)?;
    if masters.iter().any(|key| key.agent.is_some()) {
        let message = format!("key file {file}: the key of one agent, not a master key");
        return Err(Error::new(message));
    }
    Ok(masters.iter().map(|key| key.derive_for_agent(agent)).collect())
}
