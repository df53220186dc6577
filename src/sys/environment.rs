//! The environment in which this program was started: its variables, and the way to run it again.

use std::env;
use std::path::{self, Path, PathBuf};

use crate::base::hint::{self, Invocation};
use crate::sys::cli::{Args, Program};
use crate::sys::{container, files};

/// Returns the value of a variable, or `None` if it is unset or not valid Unicode.
pub fn variable(name: &str) -> Option<String> {
    env::var(name).ok()
}

/// Registers how the user can run each of `programs`, for use in [hints](hint).
///
/// `role` is `manager` or `agent`. Every command keeps the data directory, and `keeps` says which
/// other options of `args` it keeps. Paths become absolute, because the user's shell may be in
/// another directory.
pub fn register_commands(
    role: &str,
    args: &Args,
    programs: impl Iterator<Item = &'static Program>,
    keeps: impl Fn(&Program, &str) -> bool,
) {
    let name = format!("tcpmon-{role}");
    let data = special_data_dir(role, args);
    // Only the installed service is told to use that service's directory, and its users need sudo.
    let is_service = data.is_none() && is_data_dir_chosen(args);
    let executable = executable(&name, is_service);
    let mut invocations = Vec::new();
    for program in programs {
        let mut options = Vec::new();
        for option in program.options() {
            let given = args.get(option.name).filter(|_| keeps(program, option.name));
            let value = match (option.value, given) {
                _ if option.name == "--data" && data.is_some() => data.clone(),
                ("DIR", _) | (_, None) => continue,
                ("", _) => None,
                ("FILE", Some(file)) => Some(absolute(file.as_ref())),
                (_, Some(value)) => Some(value.to_string()),
            };
            options.push((option.name, value));
        }
        let start = program.name.replacen(&name, &executable, 1);
        invocations.push(Invocation { name: program.name, start, options });
    }
    hint::register(invocations);
}

/// Returns the words that run this program: `name` if the shell finds this very file by that name,
/// and otherwise its path. They include `sudo` if that has started the program, or for a service.
fn executable(name: &str, is_service: bool) -> String {
    let installed = find_program(name);
    let word = match env::current_exe() {
        Ok(own) if !installed.is_some_and(|path| is_same(&path, &own)) => absolute(&own),
        _ => name.to_string(),
    };
    let by_sudo =
        is_service || variable("SUDO_COMMAND").is_some_and(|command| command.contains(name));
    format!("{}{}", if by_sudo { "sudo " } else { "" }, hint::quote(&word))
}

/// Returns the first executable file with this name in `PATH`.
pub fn find_program(name: &str) -> Option<PathBuf> {
    let file_name = format!("{name}{}", env::consts::EXE_SUFFIX);
    let dirs = env::var_os("PATH")?;
    env::split_paths(&dirs).map(|dir| dir.join(&file_name)).find(|path| files::is_executable(path))
}

/// Returns whether this process was told which data directory to use. The variable doesn't count in
/// a container, where every command has it.
fn is_data_dir_chosen(args: &Args) -> bool {
    args.flag("--data") || (variable("STATE_DIRECTORY").is_some() && !container::is_inside())
}

/// Returns the data directory, unless a command would find it without `--data`.
fn special_data_dir(role: &str, args: &Args) -> Option<String> {
    let dir =
        files::data_dir(role, args.get("--data")).ok().filter(|_| is_data_dir_chosen(args))?;
    let is_service = files::service_dir(role).is_some_and(|service| is_same(&service, &dir));
    (!is_service).then(|| absolute(&dir))
}

fn is_same(first: &Path, second: &Path) -> bool {
    first.canonicalize().is_ok_and(|first| second.canonicalize().is_ok_and(|it| it == first))
}

fn absolute(path: &Path) -> String {
    path::absolute(path).as_deref().unwrap_or(path).display().to_string()
}
