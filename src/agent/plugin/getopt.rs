//! An option parser compatible with `getopt_long`: `-p25`, `-4v`, `--port=25` and `--por 25` all work.
//!
//! Parsing stops at the first positional argument after the options. The set of valid options is
//! taken from the help text.

use std::vec::IntoIter;

use crate::sys::cli::Opt;

/// A command-line argument. Arguments are leaked, because the process exits after one check.
pub type Word = &'static [u8];

/// A parsed command line.
#[derive(Debug, Default)]
pub struct CommandLine {
    /// The options in order, as (short name if there is one, value). A flag has an empty value.
    pub options: Vec<(&'static str, Word)>,
    /// The positional argument, which can come before or after the options.
    pub word: Option<Word>,
}

/// Splits `words` into options and a positional argument.
///
/// # Errors
///
/// Fails if an option is unknown or ambiguous, lacks its value, or has a value but takes none.
pub fn split(opts: &[Opt], words: Vec<Word>) -> Result<CommandLine, String> {
    let mut given = CommandLine::default();
    let mut rest = words.into_iter();
    if rest.as_slice().first().is_some_and(|first| !first.starts_with(b"-")) {
        given.word = next_positional(&mut rest);
    }
    while rest.as_slice().first().is_some_and(|word| word.len() > 1 && word[0] == b'-') {
        let word = rest.next().unwrap_or_default();
        if word == b"--" {
            break;
        }
        let mut at = 1;
        while at < word.len() {
            let (opt, value_at) = find(opts, word, at)?;
            let is_long = word[1] == b'-';
            let value = match (opt.value.is_empty(), word.get(value_at..)) {
                (true, Some(_)) if is_long => return Err(format!("{} takes no value", opt.name)),
                (true, _) => b"",
                // Accept `-p=25`, for consistency with the other tcpmon commands.
                (_, Some([b'=', value @ ..])) if !is_long => value,
                (_, Some(value)) if is_long || !value.is_empty() => value,
                _ => rest.next().ok_or_else(|| format!("{} needs a value", primary_name(opt)))?,
            };
            given.options.push((primary_name(opt), value));
            at = if is_long || !opt.value.is_empty() { word.len() } else { value_at };
        }
    }
    if let Some(word) = next_positional(&mut rest) {
        given.word = Some(word);
    }
    Ok(given)
}

/// Returns the next argument, unless all remaining ones are empty. Nagios command definitions pass
/// trailing empty arguments for macros that a service does not set.
fn next_positional(rest: &mut IntoIter<Word>) -> Option<Word> {
    let has_content = rest.as_slice().iter().any(|word| !word.is_empty());
    let word = rest.next();
    if has_content { word } else { None }
}

/// Looks up the option at offset `at` in `word`, and returns it with the offset of its attached
/// value. For a long option without `=`, that offset is past the end of `word`.
fn find<'o>(opts: &'o [Opt], word: &[u8], at: usize) -> Result<(&'o Opt, usize), String> {
    if word[1] != b'-' {
        let name = String::from_utf8_lossy(&word[at..=at]);
        let found = opts.iter().find(|opt| primary_name(opt)[1..] == *name);
        return found.map(|opt| (opt, at + 1)).ok_or_else(|| format!("unknown option -{name}"));
    }
    let end = word.iter().position(|byte| *byte == b'=').unwrap_or(word.len());
    let name = String::from_utf8_lossy(&word[..end]);
    let candidates: Vec<&Opt> =
        opts.iter().filter(|opt| long_name(opt).starts_with(&*name)).collect();
    match (candidates.iter().find(|opt| long_name(opt) == name), &candidates[..]) {
        (Some(opt), _) | (None, [opt]) => Ok((opt, end + 1)),
        (None, []) => Err(format!("unknown option {name}")),
        _ => Err(format!("{name} is the beginning of several options")),
    }
}

/// Returns the long name of an option, such as `--port` for `-p, --port`.
fn long_name(opt: &Opt) -> &'static str {
    opt.name.get(4..).filter(|_| !opt.name.starts_with("--")).unwrap_or(opt.name)
}

/// Returns the short name of an option if it has one, and its long name otherwise.
fn primary_name(opt: &Opt) -> &'static str {
    if opt.name.starts_with("--") { opt.name } else { &opt.name[..2] }
}
