//! An option parser compatible with `getopt_long`: `-p25`, `-4v`, `--port=25` and `--por 25` all
//! work.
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
    /// The options in order, as (name, value) pairs. The name is the short form if there is one. A
    /// flag has an empty value.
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
    let mut parsed = CommandLine::default();
    let mut rest = words.into_iter();
    if rest.as_slice().first().is_some_and(|first| !first.starts_with(b"-")) {
        parsed.word = next_positional(&mut rest);
    }
    while let Some(&word @ [b'-', _, ..]) = rest.as_slice().first() {
        rest.next();
        if word == b"--" {
            break;
        }
        if word.starts_with(b"--") {
            parsed.options.push(parse_long(opts, word, &mut rest)?);
        } else {
            parse_short(opts, &word[1..], &mut rest, &mut parsed)?;
        }
    }
    parsed.word = next_positional(&mut rest).or(parsed.word);
    Ok(parsed)
}

/// Returns the next argument, unless all remaining ones are empty. Nagios command definitions pass
/// trailing empty arguments for macros that a service does not set.
fn next_positional(rest: &mut IntoIter<Word>) -> Option<Word> {
    let has_content = rest.as_slice().iter().any(|word| !word.is_empty());
    let word = rest.next();
    if has_content { word } else { None }
}

/// Parses `--name`, `--name=value` or `--name value`.
fn parse_long(
    opts: &[Opt],
    word: Word,
    rest: &mut IntoIter<Word>,
) -> Result<(&'static str, Word), String> {
    let (name, attached) = match word.iter().position(|byte| *byte == b'=') {
        Some(equals) => (&word[..equals], Some(&word[equals + 1..])),
        None => (word, None),
    };
    let opt = find_long(opts, &String::from_utf8_lossy(name))?;
    let is_flag = opt.value.is_empty();
    let value = match attached {
        Some(_) if is_flag => return Err(format!("{} takes no value", opt.name)),
        Some(value) => value,
        None if is_flag => b"",
        None => next_value(opt, rest)?,
    };
    Ok((primary_name(opt), value))
}

/// Parses a cluster of short options such as `4vp25` into `parsed`. An option that takes a value
/// consumes the rest of the cluster or, if that is empty, the next argument.
fn parse_short(
    opts: &[Opt],
    cluster: Word,
    rest: &mut IntoIter<Word>,
    parsed: &mut CommandLine,
) -> Result<(), String> {
    for index in 0..cluster.len() {
        let letter = String::from_utf8_lossy(&cluster[index..=index]);
        let Some(opt) = opts.iter().find(|opt| primary_name(opt)[1..] == *letter) else {
            return Err(format!("unknown option -{letter}"));
        };
        if opt.value.is_empty() {
            parsed.options.push((primary_name(opt), b""));
            continue;
        }
        let value = match &cluster[index + 1..] {
            [] => next_value(opt, rest)?,
            // Accept `-p=25`, for consistency with the other tcpmon commands.
            [b'=', value @ ..] => value,
            value => value,
        };
        parsed.options.push((primary_name(opt), value));
        break;
    }
    Ok(())
}

fn next_value(opt: &Opt, rest: &mut IntoIter<Word>) -> Result<Word, String> {
    rest.next().ok_or_else(|| format!("{} needs a value", primary_name(opt)))
}

/// Looks up a long option by its full name or an unambiguous prefix.
fn find_long<'o>(opts: &'o [Opt], name: &str) -> Result<&'o Opt, String> {
    if let Some(exact) = opts.iter().find(|opt| long_name(opt) == name) {
        return Ok(exact);
    }
    let candidates: Vec<&Opt> =
        opts.iter().filter(|opt| long_name(opt).starts_with(name)).collect();
    match candidates[..] {
        [opt] => Ok(opt),
        [] => Err(format!("unknown option {name}")),
        _ => Err(format!("option {name} is ambiguous")),
    }
}

/// Returns the long name of an option, such as `--port` for `-p, --port`.
fn long_name(opt: &Opt) -> &'static str {
    if opt.name.starts_with("--") {
        return opt.name;
    }
    opt.name.get(4..).unwrap_or(opt.name)
}

/// Returns the short name of an option if it has one, and its long name otherwise.
fn primary_name(opt: &Opt) -> &'static str {
    if opt.name.starts_with("--") { opt.name } else { &opt.name[..2] }
}
