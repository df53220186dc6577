//! Splits a command line into options as `getopt_long` does: `-p25`, `-4v`, `--port=25`, `--por 25`.
//! It ends at the first word that is no option. Which options there are stands in the help.

use std::vec::IntoIter;

use crate::cli::Opt;

/// A word of the command line. It is never freed, as the program ends after one check.
pub type Word = &'static [u8];

/// What a command line has.
#[derive(Debug, Default)]
pub struct CommandLine {
    /// By the first of its names, in order. The value is empty for a flag.
    pub options: Vec<(&'static str, Word)>,
    /// A word that is no option, before or after them.
    pub word: Option<Word>,
}

/// Splits these words.
///
/// # Errors
/// There is no such option, or its value is missing.
pub fn split(opts: &[Opt], words: Vec<Word>) -> Result<CommandLine, String> {
    let mut given = CommandLine::default();
    let mut rest = words.into_iter();
    if rest.as_slice().first().is_some_and(|first| !first.starts_with(b"-")) {
        given.word = named(&mut rest);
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
                // Other commands of this program take it so: -p=25.
                (_, Some([b'=', value @ ..])) if !is_long => value,
                (_, Some(value)) if is_long || !value.is_empty() => value,
                _ => rest.next().ok_or_else(|| format!("{} needs a value", first(opt)))?,
            };
            given.options.push((first(opt), value));
            at = if is_long || !opt.value.is_empty() { word.len() } else { value_at };
        }
    }
    if let Some(word) = named(&mut rest) {
        given.word = Some(word);
    }
    Ok(given)
}

/// The next word. Command definitions pass empty ones at the end for what a service does not set.
fn named(rest: &mut IntoIter<Word>) -> Option<Word> {
    let is_set = rest.as_slice().iter().any(|word| !word.is_empty());
    rest.next().filter(|_| is_set)
}

/// The option here in a word, and where its value would begin: beyond the end if there can't be one.
fn find<'o>(opts: &'o [Opt], word: &[u8], at: usize) -> Result<(&'o Opt, usize), String> {
    if word[1] != b'-' {
        let name = String::from_utf8_lossy(&word[at..=at]);
        let found = opts.iter().find(|opt| first(opt)[1..] == *name);
        return found.map(|opt| (opt, at + 1)).ok_or_else(|| format!("unknown option -{name}"));
    }
    let end = word.iter().position(|byte| *byte == b'=').unwrap_or(word.len());
    let name = String::from_utf8_lossy(&word[..end]);
    let meant: Vec<&Opt> = opts.iter().filter(|opt| long(opt).starts_with(&*name)).collect();
    match (meant.iter().find(|opt| long(opt) == name), &meant[..]) {
        (Some(opt), _) | (None, [opt]) => Ok((opt, end + 1)),
        (None, []) => Err(format!("unknown option {name}")),
        _ => Err(format!("{name} is the beginning of several options")),
    }
}

/// The long name: the one after the comma, if there is one.
fn long(opt: &Opt) -> &'static str {
    opt.name.get(4..).filter(|_| !opt.name.starts_with("--")).unwrap_or(opt.name)
}

/// The first name: the short one, if there is one.
fn first(opt: &Opt) -> &'static str {
    if opt.name.starts_with("--") { opt.name } else { &opt.name[..2] }
}
