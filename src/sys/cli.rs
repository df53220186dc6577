//! Command-line parsing, help text and exit codes.
//!
//! Each program declares one table of options, which drives parsing, help and error messages.
//! Values remain strings until a caller converts them with [`Args::parsed`].
//!
//! A usage error exits with code 2 and names the option, and any other failure exits with code 1. A
//! broken pipe never causes a panic.

use std::ffi::OsString;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use crate::base::error::{Error, tidy_os_message};
use crate::base::text;
use crate::sys::log;

/// Maximum width of the help text, in columns.
const HELP_COLUMNS: usize = 80;
/// The column at which an option's description starts.
const HELP_INDENT: usize = 26;
/// Maximum number of bytes of an invalid value to quote in an error.
const FOUND_LEN_MAX: usize = 60;

const HELP: &str = "--help  print this text (also -h)";
const VERSION: &str = "--version  print the version (also -V)";

/// A command-line option, parsed from its line in the help text.
///
/// That line is the option's only definition. Two spaces separate the name and value placeholder
/// from the description:
///
/// ```text
/// --listen ADDR  where to listen; may be repeated (default: 127.0.0.1:1)
/// ```
#[derive(Debug, Clone, Copy)]
pub struct Opt {
    /// The option's name, including the leading dashes.
    pub name: &'static str,
    /// The value's placeholder, such as `ADDR`. Empty for a flag.
    pub value: &'static str,
    pub help: &'static str,
}

impl Opt {
    pub fn new(line: &'static str) -> Opt {
        let (head, help) = line.split_once("  ").unwrap_or((line, ""));
        let (name, value) = match head.rsplit_once(' ') {
            Some((name, value)) if !value.starts_with('-') => (name, value),
            _ => (head, ""),
        };
        Opt { name, value, help }
    }

    /// Returns the default value stated in the description, if any.
    fn default(&self) -> Option<&'static str> {
        self.help.rsplit_once("(default: ")?.1.strip_suffix(')')
    }
}

/// The command-line definition of a program or subcommand.
#[derive(Debug, Clone, Copy)]
pub struct Program {
    /// The name that prefixes the help and error messages, such as `tcpmon-manager watch`.
    pub name: &'static str,
    pub about: &'static str,
    /// Complete usage lines, each starting with `name`.
    pub usage: &'static [&'static str],
    /// One help line per option, in the format that [`Opt`] describes.
    pub opts: &'static [&'static str],
    /// Text to print after the options. May be empty.
    pub more: &'static str,
    /// Maximum number of positional arguments.
    pub free_max: usize,
}

impl Program {
    /// Returns the subcommand, such as `watch`, or an empty string for a top-level program.
    pub fn command(&self) -> &'static str {
        self.name.split_once(' ').map_or("", |(_, word)| word)
    }

    /// Returns the program's options, followed by `--help` and `--version`.
    pub fn options(&self) -> impl Iterator<Item = Opt> {
        self.opts.iter().chain(&[HELP, VERSION]).map(|line| Opt::new(line))
    }
}

/// The reason why a program exits early.
#[derive(Debug)]
pub enum EarlyExit {
    /// A usage error, which exits with code 2.
    Usage(String),
    /// A runtime failure, which exits with code 1.
    Failed(Error),
    /// Text to print on stdout before exiting with the given code, such as the help or a list of
    /// validation problems.
    Printed(String, ExitCode),
}

impl From<Error> for EarlyExit {
    fn from(error: Error) -> EarlyExit {
        EarlyExit::Failed(error)
    }
}

/// Treats a `String` error, such as one from [`Args::parsed`], as a usage error.
impl From<String> for EarlyExit {
    fn from(text: String) -> EarlyExit {
        EarlyExit::Usage(text)
    }
}

/// A parsed command line.
#[derive(Debug)]
pub struct Args {
    pub program: &'static Program,
    pub words: Vec<String>,
    given: Vec<(&'static str, String)>,
    free: Vec<String>,
}

impl Args {
    /// Returns the option's value, or its last value if it was repeated.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.given.iter().rev().find(|(n, _)| *n == name).map(|(_, value)| value.as_str())
    }

    /// Returns all values of a repeatable option, in order.
    pub fn all(&self, name: &str) -> impl Iterator<Item = &str> {
        self.given.iter().filter(move |(n, _)| *n == name).map(|(_, value)| value.as_str())
    }

    pub fn flag(&self, name: &str) -> bool {
        self.get(name).is_some()
    }

    /// Rebuilds this command line for a process that runs in another directory.
    ///
    /// `translate` maps each file argument to the path that the other process must use, and `data`
    /// replaces the value of `--data`.
    pub fn relocate(&self, data: &Path, translate: impl Fn(&Path) -> PathBuf) -> Vec<String> {
        let mut words = Vec::new();
        if !self.program.command().is_empty() {
            words.push(self.program.command().to_string());
        }
        for (name, value) in self.given.iter().filter(|(name, _)| *name != "--data") {
            let opt = self.program.options().find(|opt| opt.name == *name);
            let placeholder = opt.map_or("", |opt| opt.value);
            if placeholder.is_empty() {
                words.push(name.to_string());
            } else if placeholder.starts_with("FILE") && !value.contains("://") {
                words.push(format!("{name}={}", translate(value.as_ref()).display()));
            } else {
                words.push(format!("{name}={value}"));
            }
        }
        words.push(format!("--data={}", data.display()));
        words.push("--".to_string());
        words.extend(self.free.iter().cloned());
        words
    }

    /// Returns the positional arguments.
    pub fn positionals(&self) -> &[String] {
        &self.free
    }

    /// Converts the option's value with `parse`. Returns `None` if the option was not given.
    ///
    /// # Errors
    ///
    /// Wraps the error from `parse` with the option and its value: `--spool-limit: expected a size
    /// such as "64MiB", found "x"`.
    pub fn parsed<T>(
        &self,
        name: &str,
        parse: impl Fn(&str) -> Result<T, String>,
    ) -> Result<Option<T>, String> {
        let Some(value) = self.get(name) else {
            return Ok(None);
        };
        parse(value).map(Some).map_err(|expected| invalid_value_error(name, &expected, value))
    }

    /// Like [`Args::parsed`], but falls back to the default stated in the help text.
    pub fn value<T>(&self, name: &str, f: impl Fn(&str) -> Result<T, String>) -> Result<T, String> {
        let default = || self.program.options().find(|opt| opt.name == name)?.default();
        let value = self.get(name).or_else(default).unwrap_or_default();
        f(value).map_err(|expected| invalid_value_error(name, &expected, value))
    }
}

/// Formats the error for an invalid option value.
pub fn invalid_value_error(name: &str, expected: &str, found: &str) -> String {
    format!("{name}: {expected}, found \"{}\"", text::truncate(found, FOUND_LEN_MAX))
}

/// Parses `args`, which must not include the program name.
///
/// # Errors
///
/// Returns [`EarlyExit::Usage`] for the first invalid argument, and [`EarlyExit::Printed`] if the help or
/// version was requested.
pub fn parse(program: &'static Program, args: Vec<OsString>) -> Result<Args, EarlyExit> {
    let words = args.into_iter().map(into_utf8).collect::<Result<_, _>>()?;
    let mut parsed = Args { program, words, given: Vec::new(), free: Vec::new() };
    let mut args = parsed.words.clone().into_iter();
    let mut options_ended = false;
    while let Some(arg) = args.next() {
        if options_ended || arg == "-" || !arg.starts_with('-') {
            parsed.free.push(arg);
            if parsed.free.len() > program.free_max {
                let last = parsed.free.last().map_or("", String::as_str);
                let shown = text::redact_url(last).unwrap_or_else(|| last.to_string());
                return Err(format!("unexpected argument \"{shown}\"").into());
            }
            continue;
        }
        match arg.as_str() {
            "--" => options_ended = true,
            "--help" | "-h" => return Err(EarlyExit::Printed(help(program), ExitCode::SUCCESS)),
            "--version" | "-V" => {
                return Err(EarlyExit::Printed(version(program), ExitCode::SUCCESS));
            }
            _ => parse_option(&arg, &mut args, &mut parsed)?,
        }
    }
    Ok(parsed)
}

fn into_utf8(arg: OsString) -> Result<String, String> {
    arg.into_string()
        .map_err(|raw| format!("argument \"{}\" is not valid UTF-8", raw.to_string_lossy()))
}

/// Parses one option and adds it to `parsed`, taking its value from after `=` or from the next
/// argument. An option can be given twice only if its help text says "may be repeated".
fn parse_option(
    arg: &str,
    rest: &mut impl Iterator<Item = String>,
    parsed: &mut Args,
) -> Result<(), String> {
    let (name, inline_value) = match arg.split_once('=') {
        Some((name, value)) => (name, Some(value)),
        None => (arg, None),
    };
    let Some(opt) = parsed.program.options().find(|opt| opt.name == name) else {
        return Err(unknown_option_error(parsed.program, name));
    };
    if !opt.help.contains("may be repeated") && parsed.flag(opt.name) {
        return Err(format!("{name} is given twice"));
    }
    let value = match (opt.value.is_empty(), inline_value) {
        (true, Some(_)) => return Err(format!("{name} takes no value")),
        (true, None) => String::new(),
        (false, Some(value)) => value.to_string(),
        (false, None) => next_value(&opt, rest)?,
    };
    parsed.given.push((opt.name, value));
    Ok(())
}

/// Takes the next argument as the option's value.
///
/// An argument that looks like an option probably means that the value was forgotten, so such
/// values require the `--option=value` form.
fn next_value(opt: &Opt, rest: &mut impl Iterator<Item = String>) -> Result<String, String> {
    match rest.next() {
        Some(value) if !value.starts_with("--") => Ok(value),
        _ => Err(format!("{0} needs a value: {0} {1}", opt.name, opt.value)),
    }
}

fn unknown_option_error(program: &Program, name: &str) -> String {
    match text::closest_match(name, program.options().map(|opt| opt.name)) {
        Some(option) => format!("unknown option {name}: did you mean {option}?"),
        None => format!("unknown option {name}"),
    }
}

fn version(program: &Program) -> String {
    let binary = program.name.split(' ').next().unwrap_or_default();
    format!("{binary} {}\n", env!("CARGO_PKG_VERSION"))
}

/// Renders the help text, wrapped at 80 columns.
pub fn help(program: &Program) -> String {
    let mut out = wrap(&format!("{}: {}", program.name, program.about), 0) + "\n";
    for (index, usage) in program.usage.iter().enumerate() {
        let label = if index == 0 { "usage: " } else { "       " };
        out += &wrap(&format!("{label}{usage}"), 11);
    }
    out += "\noptions:\n";
    for Opt { name, value, help } in program.options() {
        let mut head = format!("  {name} {value}").trim_end().to_string();
        // Put the option on its own line if it would run into the description column.
        if head.len() + 2 > HELP_INDENT {
            out += &(std::mem::take(&mut head) + "\n");
        }
        out += &wrap(&format!("{head:HELP_INDENT$}{help}"), HELP_INDENT);
    }
    out += if program.more.is_empty() { "" } else { "\n" };
    for line in program.more.lines() {
        out += &wrap(line, line.len() - line.trim_start().len());
    }
    out
}

/// Wraps a line at [`HELP_COLUMNS`], indenting continuation lines by `indent` spaces.
fn wrap(whole: &str, indent: usize) -> String {
    let mut out = String::new();
    let mut line = String::new();
    for word in whole.split_inclusive(' ') {
        let width = text::width(&line) + text::width(word.trim_end());
        if width > HELP_COLUMNS && !line.trim().is_empty() {
            out += &(line.trim_end().to_string() + "\n");
            line = " ".repeat(indent);
        }
        line += word;
    }
    out + line.trim_end() + "\n"
}

/// Writes to stdout and flushes it, ignoring errors such as a closed pipe.
pub fn print(text: &str) {
    let mut out = std::io::stdout().lock();
    let _ = out.write_all(text.as_bytes()).and_then(|()| out.flush());
}

/// Exits the process if writing the output failed. A broken pipe exits with code 0.
pub fn exit_on_write_error(outcome: io::Result<()>) {
    match outcome {
        Ok(()) => {}
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => std::process::exit(0),
        Err(error) => {
            log::line(format_args!("write the output: {}", tidy_os_message(&error.to_string())));
            std::process::exit(1);
        }
    }
}

/// Parses the arguments, runs `body` and returns the exit code.
///
/// The help and version go to stdout. Errors go to stderr, with the program's name before each
/// line.
pub fn run(
    program: &'static Program,
    args: Vec<OsString>,
    body: impl FnOnce(Args) -> Result<ExitCode, EarlyExit>,
) -> ExitCode {
    let (text, code) = match parse(program, args).and_then(body) {
        Ok(code) => return code,
        Err(EarlyExit::Printed(text, code)) => {
            print(&text);
            return code;
        }
        Err(EarlyExit::Usage(text)) => (format!("{text}\nsee {} --help", program.name), 2),
        Err(EarlyExit::Failed(error)) => (error.to_string(), 1),
    };
    let lines: String =
        text.lines().map(|line| format!("{}: {}\n", program.name, text::escape(line))).collect();
    let _ = std::io::stderr().lock().write_all(lines.as_bytes());
    ExitCode::from(code)
}

#[cfg(test)]
mod tests;
