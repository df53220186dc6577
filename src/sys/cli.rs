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
use crate::base::text::{self, redact::redact_input};
use crate::sys::{log, terminal};

/// Maximum width of the help text, in columns.
const HELP_COLUMNS: usize = 80;
/// The column at which an option's description starts.
const HELP_INDENT: usize = 26;
/// Maximum number of bytes of an invalid value to quote in an error.
const FOUND_LEN_MAX: usize = 60;

/// The start of a list of commands. The shell completions look for it too.
const COMMANDS_HEADING: &str = "Commands";

const HELP: &str = "--help  print this text (also -h)";
const VERSION: &str = "--version  print the version (also -V)";

/// A command-line option, parsed from its line in the help text.
///
/// That line is the option's only definition. Two spaces separate the name and value placeholder
/// from the description. If the placeholder ends with `...`, the option may be repeated:
///
/// ```text
/// --listen ADDR...  where to listen; may be repeated (default: 127.0.0.1:1)
/// ```
#[derive(Debug, Clone, Copy)]
pub struct Opt {
    /// The option's name, including the leading dashes.
    pub name: &'static str,
    /// The value's placeholder, such as `ADDR`. Empty for a flag.
    pub value: &'static str,
    pub help: &'static str,
    pub is_repeatable: bool,
}

impl Opt {
    pub fn new(line: &'static str) -> Opt {
        let (head, help) = line.split_once("  ").unwrap_or((line, ""));
        let is_repeatable = head.ends_with("...");
        let head = head.trim_end_matches("...");
        let (name, value) = match head.rsplit_once(' ') {
            Some((name, value)) if !value.starts_with('-') => (name, value),
            _ => (head, ""),
        };
        Opt { name, value, help, is_repeatable }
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
    /// What the program does. Examples may follow on further lines.
    pub about: &'static str,
    /// Complete usage lines, each starting with `name`.
    pub usage: &'static [&'static str],
    /// One help line per option, in the format that `Opt` describes.
    pub opts: &'static [&'static str],
    /// Text to print after the options, or before them if it starts with `Commands`. May be empty.
    pub more: &'static str,
    /// Maximum number of positional arguments.
    pub positionals_max: usize,
}

impl Program {
    /// Returns the subcommand, such as `watch`, or an empty string for a top-level program.
    pub fn command(&self) -> &'static str {
        self.name.split_once(' ').map_or("", |(_, word)| word)
    }

    /// Returns the option called `name`, if the program has one.
    pub fn option(&self, name: &str) -> Option<Opt> {
        self.options().find(|opt| opt.name == name)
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
        self.all(name).last()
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
            let opt = self.program.option(name);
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
        let default = || self.program.option(name)?.default();
        let value = self.get(name).or_else(default).unwrap_or_default();
        f(value).map_err(|expected| invalid_value_error(name, &expected, value))
    }
}

/// Formats the error for an invalid option value.
pub fn invalid_value_error(name: &str, expected: &str, found: &str) -> String {
    let found = redact_input(found);
    format!("{name}: {expected}, found \"{}\"", text::truncate(&found, FOUND_LEN_MAX))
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
            if parsed.free.len() == program.positionals_max {
                return Err(format!("unexpected argument \"{}\"", redact_input(&arg)).into());
            }
            parsed.free.push(arg);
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
    arg.into_string().map_err(|raw| {
        format!("argument \"{}\" is not valid UTF-8", redact_input(&raw.to_string_lossy()))
    })
}

/// Parses one option and adds it to `parsed`, taking its value from after `=` or from the next
/// argument.
fn parse_option(
    arg: &str,
    rest: &mut impl Iterator<Item = String>,
    parsed: &mut Args,
) -> Result<(), String> {
    let (name, inline_value) = arg.split_once('=').unzip();
    let name = name.unwrap_or(arg);
    let Some(opt) = parsed.program.option(name) else {
        return Err(unknown_option_error(parsed.program, name));
    };
    if !opt.is_repeatable && parsed.flag(opt.name) {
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
        None => format!("unknown option {}", redact_input(name)),
    }
}

fn version(program: &Program) -> String {
    let binary = program.name.split(' ').next().unwrap_or_default();
    format!("{binary} {}\n", env!("CARGO_PKG_VERSION"))
}

/// Renders the help text, wrapped at 80 columns.
pub fn help(program: &Program) -> String {
    let mut out = wrap_lines(&format!("{}: {}", program.name, program.about)) + "\n";
    for (index, usage) in program.usage.iter().enumerate() {
        let label = if index == 0 { "usage: " } else { "       " };
        out += &text::wrap(&format!("{label}{usage}"), HELP_COLUMNS, 11);
    }
    let lists_commands = program.more.starts_with(COMMANDS_HEADING);
    if lists_commands {
        out += &format!("\n{}", wrap_lines(program.more));
    }
    out += "\noptions:\n";
    for Opt { name, value, help, .. } in program.options() {
        let mut head = format!("  {name} {value}").trim_end().to_string();
        // Put the option on its own line if it would run into the description column.
        if head.len() + 2 > HELP_INDENT {
            out += &(std::mem::take(&mut head) + "\n");
        }
        out += &text::wrap(&format!("{head:HELP_INDENT$}{help}"), HELP_COLUMNS, HELP_INDENT);
    }
    if !lists_commands && !program.more.is_empty() {
        out += &format!("\n{}", wrap_lines(program.more));
    }
    out
}

/// Wraps the free text of a help, whose indented lines keep their indentation.
fn wrap_lines(paragraph: &str) -> String {
    let mut out = String::new();
    for line in paragraph.lines() {
        out += &text::wrap(line, HELP_COLUMNS, line.len() - line.trim_start().len());
    }
    out
}

/// Writes to stdout and flushes it, ignoring errors such as a closed pipe.
pub fn print(text: &str) {
    let mut out = terminal::streams::stdout();
    let _ = out.write_all(text.as_bytes()).and_then(|()| out.flush());
}

/// Like [`print()`], for sentences, which are wrapped on a terminal.
pub fn print_message(text: &str) {
    print(&terminal::fit(text));
}

/// Exits the process if writing the output failed. A broken pipe exits with code 0.
pub fn exit_on_write_error(outcome: io::Result<()>) {
    match outcome {
        Ok(()) => {}
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => std::process::exit(0),
        Err(error) => {
            log::line(format_args!("write the output: {}", tidy_os_message(&error)));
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
    for line in text.lines() {
        terminal::print_on_stderr(&format!("{}: {}", program.name, text::escape(line)));
    }
    ExitCode::from(code)
}

#[cfg(test)]
mod tests {
    use std::path::absolute;

    use super::*;

    static PROGRAM: Program = Program {
        name: "tcpmon-test sub",
        about: "does nothing, so that this text can be checked",
        usage: &["tcpmon-test sub [--listen ADDR]... [--quiet]", "tcpmon-test sub FILE"],
        opts: &[
            "--listen ADDR...  where to listen, told at such length that the line has to be broken; \
             may be repeated (default: 127.0.0.1:1)",
            "--quiet  say nothing",
            "--a-rather-long-option PLACEHOLDER  below",
        ],
        more: "short\n  indented words that go on for long enough to be wrapped, and then keep their indentation",
        positionals_max: 1,
    };

    fn parse_words(words: &[&str]) -> Result<Args, EarlyExit> {
        parse(&PROGRAM, words.iter().map(OsString::from).collect())
    }

    fn args(words: &[&str]) -> Args {
        match parse_words(words) {
            Ok(args) => args,
            other => panic!("{words:?}: {other:?}"),
        }
    }

    fn error_of(parsed: Result<Args, EarlyExit>) -> String {
        match parsed {
            Err(EarlyExit::Usage(text)) => text,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn options_flags_and_free_arguments_are_parsed() {
        let given = args(&["--listen", "a", "x", "--listen=b=c", "--quiet"]);
        assert_eq!(given.all("--listen").collect::<Vec<_>>(), ["a", "b=c"]);
        assert_eq!(given.get("--listen"), Some("b=c"));
        assert_eq!(given.positionals(), ["x"]);
        assert!(given.flag("--quiet") && !given.flag("--a-rather-long-option"));
        assert_eq!(args(&["--", "--quiet"]).positionals(), ["--quiet"]);
        assert_eq!(args(&["-"]).positionals(), ["-"]);
        assert_eq!(args(&["--listen", "-5"]).get("--listen"), Some("-5"));
        assert_eq!(args(&["--listen="]).get("--listen"), Some(""));
        assert_eq!(args(&["--listen=--x"]).get("--listen"), Some("--x"));
    }

    #[test]
    fn paths_are_whole_for_a_process_elsewhere_and_urls_stay() {
        static PROGRAM: Program = Program {
            name: "tcpmon-test",
            about: "",
            usage: &[],
            opts: &[
                "--key FILE  a path",
                "--alert FILE|URL  a path or a URL",
                "--name NAME  a word",
            ],
            more: "",
            positionals_max: 0,
        };
        let whole = |name: &str| absolute(name).unwrap().display().to_string();
        for (word, expected) in [
            ("--key=a", format!("--key={}", whole("a"))),
            ("--alert=a.sh", format!("--alert={}", whole("a.sh"))),
            ("--alert=https://ntfy.sh/a", "--alert=https://ntfy.sh/a".to_string()),
            ("--name=a", "--name=a".to_string()),
        ] {
            let Ok(args) = parse(&PROGRAM, vec![word.into()]) else { panic!("{word}") };
            assert_eq!(args.relocate(Path::new("d"), |path| absolute(path).unwrap())[0], expected);
        }
    }

    #[test]
    fn errors_say_what_is_wrong_with_an_argument() {
        let table: &[(&[&str], &str)] = &[
            (&["--lisen", "a"], "unknown option --lisen: did you mean --listen?"),
            (&["--lisen=a"], "unknown option --lisen: did you mean --listen?"),
            (&["-quiet"], "unknown option -quiet: did you mean --quiet?"),
            (&["--hepl"], "unknown option --hepl: did you mean --help?"),
            (&["--frobnicate"], "unknown option --frobnicate"),
            (&["-x"], "unknown option -x"),
            (&["--quiet", "--quiet"], "--quiet is given twice"),
            (&["--quiet=1"], "--quiet takes no value"),
            (&["--listen"], "--listen needs a value: --listen ADDR"),
            (&["--listen", "--quiet"], "--listen needs a value: --listen ADDR"),
            (&["a", "b"], "unexpected argument \"b\""),
            (&["a", "https://h/secret"], "unexpected argument \"https://h/…\""),
        ];
        for (words, expected) in table {
            assert_eq!(error_of(parse_words(words)), *expected, "{words:?}");
        }
    }

    #[cfg(unix)]
    #[test]
    fn arguments_that_are_not_utf8_are_rejected() {
        use std::os::unix::ffi::OsStringExt;
        let raw = OsString::from_vec(b"a\xff".to_vec());
        let error = error_of(parse(&PROGRAM, vec![raw]));
        assert_eq!(error, "argument \"a\u{fffd}\" is not valid UTF-8");
    }

    #[test]
    fn values_are_parsed_or_quoted_in_the_error() {
        let given = args(&["--listen", "7"]);
        assert_eq!(
            args(&[]).value("--listen", |text| Ok(text.to_string())).unwrap(),
            "127.0.0.1:1"
        );
        let how = |text: &str| text.parse::<u8>().map_err(|_| "expected a byte".to_string());
        assert_eq!(given.parsed("--listen", how), Ok(Some(7)));
        assert_eq!(given.parsed("--quiet", how), Ok(None));
        assert_eq!(
            args(&["--listen=x"]).parsed("--listen", how),
            Err("--listen: expected a byte, found \"x\"".to_string())
        );
        let long = invalid_value_error("--x", "expected y", &"é".repeat(100));
        assert_eq!(long, format!("--x: expected y, found \"{}\"", "é".repeat(30)));
    }

    #[test]
    fn help_is_wrapped_at_eighty_columns() {
        let expected = "\
    tcpmon-test sub: does nothing, so that this text can be checked

usage: tcpmon-test sub [--listen ADDR]... [--quiet]
       tcpmon-test sub FILE

options:
  --listen ADDR           where to listen, told at such length that the line has
                          to be broken; may be repeated (default: 127.0.0.1:1)
  --quiet                 say nothing
  --a-rather-long-option PLACEHOLDER
                          below
  --help                  print this text (also -h)
  --version               print the version (also -V)

short
  indented words that go on for long enough to be wrapped, and then keep their
  indentation
";
        for words in [&["--help"][..], &["-h"], &["x", "--quiet", "--help"]] {
            match parse_words(words) {
                Err(EarlyExit::Printed(text, _)) => assert_eq!(text, expected),
                other => panic!("{other:?}"),
            }
        }
        let Err(EarlyExit::Printed(version, _)) = parse_words(&["-V"]) else {
            panic!("no version");
        };
        assert!(version.starts_with("tcpmon-test 0."), "{version}");
    }

    #[test]
    fn wrong_usage_exits_with_2_and_a_failure_with_1() {
        let code = |words: &[&str], body: fn(Args) -> Result<ExitCode, EarlyExit>| {
            let words = words.iter().map(OsString::from).collect();
            format!("{:?}", run(&PROGRAM, words, body))
        };
        let shown = |code: u8| format!("{:?}", ExitCode::from(code));
        assert_eq!(code(&[], |_| Ok(ExitCode::SUCCESS)), shown(0));
        assert_eq!(code(&[], |_| Err(Error::new("no").into())), shown(1));
        assert_eq!(code(&[], |_| Err("no".to_string().into())), shown(2));
        assert_eq!(code(&["--no"], |_| Ok(ExitCode::SUCCESS)), shown(2));
    }
}
