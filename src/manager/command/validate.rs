//! `tcpmon-manager validate`: checks a fleet file and lists every problem with its position.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use crate::base::error::Error;
use crate::base::text::encoding;
use crate::base::units::pluralize;
use crate::base::{hint, json};
use crate::config::{Problem, find_written};
use crate::fleet::{Fleet, is_json, require_interface, url_problem};
use crate::manager::command::add::is_importable;
use crate::manager::command::args::{
    CONFIG, DATA, INSECURE, data_dir, key_rule, startup_fleet_path,
};
use crate::manager::command::control_client::{TOKEN_FILE, send_request};
use crate::manager::command::list_file::List;
use crate::manager::command::tokens;
use crate::manager::fleet_file::{
    KeyFiles, absolute_path, effective_key_rule, exposure_warning, find_problems, last_path,
    list_problems, read_bytes,
};
use crate::sys::cli::{Args, EarlyExit, Program};
use crate::sys::environment;

const NO_SECRETS: &str = "--no-secrets";

pub const PROGRAM: Program = Program {
    name: "tcpmon-manager validate",
    about: "Checks a fleet file and lists every problem with its line and column.",
    usage: &[
        "tcpmon-manager validate [FILE | --config FILE] [--no-secrets] [--json] [--insecure] [--data DIR]",
    ],
    opts: &[
        CONFIG,
        "--no-secrets  don't open the key, token, password and webhook files, which a CI job \
         usually lacks",
        "--json  print the problems and warnings as a JSON document",
        INSECURE,
        DATA,
    ],
    more: "Each problem is printed to stderr as FILE:LINE:COLUMN: KEY: MESSAGE. The exit code is 1 \
           if there are any.",
    positionals_max: 1,
};

/// A fleet file that has no problems.
struct ValidFile {
    fleet: Fleet,
    warnings: Vec<String>,
}

/// Runs the `validate` command. Returns a summary of the fleet file followed by any warnings, or
/// fails with a list of its problems.
pub fn command(args: &Args) -> Result<String, EarlyExit> {
    let path = match args.positionals().first() {
        Some(_) if args.flag("--config") => {
            return Err(EarlyExit::Usage("give either FILE or --config".into()));
        }
        Some(path) => PathBuf::from(path),
        None => startup_fleet_path(args)?,
    };
    let outcome = match read_bytes(&path) {
        Ok(bytes) => check(args, &path, &bytes),
        Err(error) if args.flag("--json") => {
            Err(vec![Problem { text: error.to_string(), ..Problem::default() }])
        }
        Err(error) => return Err(error.into()),
    };
    if args.flag("--json") {
        let document = to_json(&path, &outcome);
        return match outcome {
            Ok(_) => Ok(document),
            Err(_) => Err(EarlyExit::Printed(document, ExitCode::FAILURE)),
        };
    }

    let ValidFile { fleet, warnings } = outcome.map_err(|found| explain(&path, found))?;
    let file = path.display();
    let agents = fleet.count_agents().map_or_default(|agents| format!("{agents}, "));
    let targets = pluralize(fleet.targets.len(), "target");
    let mut out = format!("{file}: ok: {agents}{targets}\n");
    for warning in warnings {
        out += &format!("warning: {warning}\n");
    }
    // A rehearsal needs the results and the file of a manager that has run.
    let has_history = data_dir(args).is_ok_and(|data| last_path(&data).is_some());
    if has_history && !fleet.alerts.is_empty() {
        let path = absolute_path(&path);
        let command = hint::command("tcpmon-manager rehearse", &[&path.to_string_lossy()]);
        out += &format!("{command} shows which alerts it would have sent\n");
    }
    Ok(out)
}

/// Lists the `problems` of the file at `path`, and says how to import it if it is a plain list.
fn explain(path: &Path, problems: Vec<Problem>) -> Error {
    let error = list_problems(path, problems);
    if List::read(path).is_none_or(|list| is_json(&list.text) || !is_importable(&list.text)) {
        return error;
    }
    let command = hint::manager("add -");
    let file = hint::quote(&path.to_string_lossy());
    Error::new(format!("{error}\nto import a list, run: {command} <{file}"))
}

fn check(args: &Args, path: &Path, bytes: &[u8]) -> Result<ValidFile, Vec<Problem>> {
    let (rule, key_files) = if args.flag(NO_SECRETS) {
        (key_rule(args), KeyFiles::Skip)
    } else {
        (effective_key_rule(path, key_rule(args)), KeyFiles::Open)
    };
    let fleet = find_problems(bytes, path, rule, key_files)?;
    let data = data_dir(args).ok();
    let mut warnings = content_warnings(&fleet, bytes, data.as_deref(), key_files);
    warnings.extend(exposure_warning(&fleet, path, data.as_deref()));
    Ok(ValidFile { fleet, warnings })
}

/// Returns the warnings about `fleet`, which was read from `bytes`.
/// `secret_files` says whether to open the files that it names.
pub(super) fn content_warnings(
    fleet: &Fleet,
    bytes: &[u8],
    data: Option<&Path>,
    secret_files: KeyFiles,
) -> Vec<String> {
    let mut warnings = Vec::from_iter(fleet.unprobed_warning());
    warnings.extend(name_warnings(fleet));
    warnings.extend(fleet.anchor_warnings());
    warnings.extend(fleet.dependency_warnings().into_values());
    warnings.extend(url_warnings(bytes));
    let effect = "is disabled if the manager has the same environment as this command";
    warnings.extend(fleet.environment_warnings(&environment::variable, effect));
    warnings.extend(fleet.alerts.iter().filter_map(|rule| rule.placeholder_warning()));
    warnings.extend(fleet.credential_warning());
    if secret_files == KeyFiles::Open {
        warnings.extend(tokens::file_warnings(fleet));
        warnings.extend(tokens::duplicate_warnings(
            fleet,
            data.and_then(running_token_file).as_deref(),
        ));
    }
    let check_warnings = fleet.targets.iter().flat_map(|target| target.check_warnings());
    warnings.extend(check_warnings.map(|warning| format!("target {warning}")));
    warnings.extend(fleet.misspelt_groups().into_values());
    warnings.extend(fleet.withheld_site_warnings());
    warnings
}

fn to_json(path: &Path, outcome: &Result<ValidFile, Vec<Problem>>) -> String {
    let problems = outcome.as_ref().err().into_iter().flatten();
    let warnings = outcome.as_ref().map_or_default(|valid| valid.warnings.clone());
    json::document(|o| {
        o.field("valid", &outcome.is_ok())
            .str("file", &path.to_string_lossy())
            .objects("problems", problems, |o, problem| {
                let has_position = problem.line > 0;
                o.or_null("line", has_position.then_some(problem.line as u64))
                    .or_null("column", has_position.then_some(problem.column as u64))
                    .or_null("key", Some(problem.path.clone()).filter(|key| !key.is_empty()))
                    .str("message", &problem.text);
            })
            .field("warnings", &warnings);
    })
}

/// Returns the `--http-token-file` of the running manager, if there is one.
fn running_token_file(data: &Path) -> Option<PathBuf> {
    let path = send_request(data, &[TOKEN_FILE]).ok()??;
    (!path.is_empty()).then(|| path.into())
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
            require_interface(&target.address.host).is_err();
        lacks_zone.then(|| format!("{name} is link-local and needs an interface: [fe80::7%eth0]"))
    })
}

/// Warns about URLs that commands would refuse. This needs the raw `file`, because parsing discards
/// their schemes and passwords.
fn url_warnings(file: &[u8]) -> Vec<String> {
    let file = encoding::decode_json(file).unwrap_or_default();
    let targets = json::parse(&file).ok().and_then(|fleet| find_written(fleet, "targets")?.array());
    let mut warnings = Vec::new();
    for (index, target) in targets.into_iter().flatten().enumerate() {
        let address = ["address", "url", "host", "ip"].into_iter().find_map(|key| target.get(key));
        let address = address.unwrap_or(target).str().unwrap_or_default();
        if let Some(problem) = url_problem(&address) {
            warnings.push(format!("targets[{index}]: {problem}"));
        }
    }
    warnings
}
