//! `tcpmon-manager validate`: checks a fleet file and lists every problem with its position.

use std::net::IpAddr;
use std::path::PathBuf;

use crate::base::json;
use crate::base::text::encoding;
use crate::base::units::{Host, pluralize};
use crate::manager::command::args::{DATA, INSECURE, data_dir, key_rule, startup_fleet_path};
use crate::manager::command::control_client::{TOKEN_FILE, send_request};
use crate::manager::command::tokens;
use crate::manager::fleet_file::check;
use crate::manager::fleet_file::read_bytes;
use crate::model::config::{Fleet, misspelled_scheme};
use crate::sys::cli::{Args, EarlyExit, Program};
use crate::sys::environment;

pub const PROGRAM: Program = Program {
    name: "tcpmon-manager validate",
    about: "Checks a fleet file and lists every problem with its line and column.",
    usage: &["tcpmon-manager validate [FILE] [--insecure] [--data DIR]"],
    opts: &[INSECURE, DATA],
    more: "Each problem is printed to stderr as FILE:LINE:COLUMN: KEY: MESSAGE. The exit code is 1 \
           if there are any.",
    free_max: 1,
};

/// Runs the `validate` command. Returns a summary of the fleet file followed by any warnings, or
/// fails with a list of its problems.
pub fn command(args: &Args) -> Result<String, EarlyExit> {
    let path = match args.positionals().first() {
        Some(path) => PathBuf::from(path),
        None => startup_fleet_path(args)?,
    };
    let fleet = check(&path, key_rule(args))?;

    let file = path.display();
    let agents = pluralize(fleet.agents.len(), "agent");
    let targets = pluralize(fleet.targets.len(), "target");
    let mut out = format!("{file}: ok: {agents}, {targets}\n");
    if let Some(warning) = fleet.unprobed_warning() {
        out += &format!("warning: {warning}\n");
    }
    let target_warnings = name_warnings(&fleet).chain(fleet.cron_zone_warnings());
    for warning in target_warnings.chain(scheme_warnings(&read_bytes(&path)?)) {
        out += &format!("warning: {warning}\n");
    }
    let credential_warnings = fleet.credential_warnings(&environment::variable);
    for warning in environment_warnings(&fleet).into_iter().chain(credential_warnings) {
        out += &format!("warning: {warning}\n");
    }
    for warning in tokens::duplicate_warnings(&fleet, running_token_file(args).as_deref()) {
        out += &format!("warning: {warning}\n");
    }
    for target in &fleet.targets {
        let Some(preset) = target.exchange.http_preset() else { continue };
        for warning in preset.literal_warnings() {
            out += &format!("warning: target {}: {warning}\n", target.name);
        }
    }
    for warning in fleet.secret_warnings() {
        out += &format!("warning: {warning}\n");
    }
    if !fleet.alerts.is_empty() {
        out += &format!("tcpmon-manager rehearse {file} shows which alerts it would have sent\n");
    }
    Ok(out)
}

/// Returns the `--http-token-file` of the running manager, if there is one.
fn running_token_file(args: &Args) -> Option<PathBuf> {
    let path = send_request(&data_dir(args).ok()?, &[TOKEN_FILE]).ok()??;
    (!path.is_empty()).then(|| path.into())
}

/// Warns about receivers and exports that a manager would disable if it ran with this process's
/// environment variables.
fn environment_warnings(fleet: &Fleet) -> Vec<String> {
    let effect = "is disabled if the manager has the same environment as this command";
    let mut warnings = Vec::new();
    for rule in &fleet.alerts {
        if let Err(problem) = rule.check_environment(&environment::variable) {
            warnings.push(format!("alert {} {effect}: {problem}", rule.name));
        }
    }
    for rule in &fleet.export {
        if let Err(problem) = rule.check_environment(&environment::variable) {
            warnings.push(format!("export {} {effect}: {problem}", rule.name));
        }
    }
    warnings
}

/// Returns warnings about targets that are valid but likely to cause trouble: those whose name
/// starts with `-`, and those with a link-local IPv6 address but no interface.
fn name_warnings(fleet: &Fleet) -> impl Iterator<Item = String> {
    fleet.targets.iter().filter_map(|target| {
        let name = &target.name;
        if name.as_str().starts_with('-') {
            return Some(format!(
                "commands take the name {name} for an option: select the target by its address, or rename it"
            ));
        }
        let lacks_zone =
            matches!(target.address.host, Host::Ip(IpAddr::V6(ip)) if ip.is_unicast_link_local());
        lacks_zone.then(|| format!("{name} is link-local and needs an interface: [fe80::7%eth0]"))
    })
}

/// Warns about misspelled URL schemes in the targets of a fleet file. This needs the raw file,
/// because parsing discards the schemes.
fn scheme_warnings(file: &[u8]) -> Vec<String> {
    let file = encoding::normalize(file);
    let targets = json::parse(&file).ok().and_then(|fleet| fleet.get("targets")?.array());
    let mut warnings = Vec::new();
    for (index, target) in targets.into_iter().flatten().enumerate() {
        let address = target.get("address").unwrap_or(target).str().unwrap_or_default();
        if let Some(problem) = misspelled_scheme(&address) {
            warnings.push(format!("targets[{index}]: {problem}"));
        }
    }
    warnings
}
