//! Wraps messages between words, without breaking the commands that they suggest.

use std::ops::Range;

use super::wrap_words;

/// The names of the programs that messages suggest, each with what follows it in a command.
const PROGRAMS: [&str; 10] = [
    "tcpmon-manager ",
    "tcpmon-manager' ",
    "tcpmon-agent ",
    "tcpmon-agent' ",
    ".exe ",
    ".exe\" ",
    "curl ",
    "chmod ",
    "chgrp ",
    "make run-",
];
/// The words that lead from a sentence to a command of one of those programs.
const LEAD_INS: [&str; 3] = [": ", " run ", " with "];
/// The words after which any other command follows, such as one for the menu.
const INSTRUCTIONS: [&str; 8] =
    ["run: ", "type: ", "shell: ", "menu: ", "instead: ", "too: ", "restore it: ", "this edit: "];
/// The words with which a sentence continues after a command.
const CONTINUATIONS: [&str; 5] = ["; ", ", ", " (", " on ", " then "];
const INDENT: usize = 2;

/// Wraps each line of `text` that is wider than `columns`, but keeps commands whole so that they can
/// be pasted.
pub fn wrap_sentences(text: &str, columns: usize) -> String {
    let mut out = String::new();
    for mut rest in text.lines() {
        let mut words = Vec::new();
        while let Some(command) = find_command(rest) {
            words.extend(rest[..command.start].split_inclusive(' '));
            words.push(&rest[command.clone()]);
            rest = &rest[command.end..];
        }
        words.extend(rest.split_inclusive(' '));
        out += &wrap_words(words.into_iter(), columns, INDENT);
    }
    out
}

/// Returns the position of the first command in `line`, including the space after it.
fn find_command(line: &str) -> Option<Range<usize>> {
    // Errors begin with the name of the command that has failed.
    let label = line.find(": ").filter(|_| line.starts_with("tcpmon-"));
    let from = label.unwrap_or(0);
    let program = PROGRAMS.iter().filter_map(|name| Some(from + line[from..].find(name)?)).min();
    let instructed = INSTRUCTIONS.iter().filter_map(|it| Some(line.find(it)? + it.len())).min();
    let inside = program.into_iter().chain(instructed).min()?;

    let lead_ins = LEAD_INS.iter().filter_map(|it| Some(line[..inside].rfind(it)? + it.len()));
    let start = lead_ins.max().unwrap_or(0);
    Some(start..inside + command_len(&line[inside..]))
}

/// Returns the length of the command with which `text` begins. Quoted text doesn't end it.
fn command_len(text: &str) -> usize {
    let mut is_quoted = false;
    for (at, char) in text.char_indices() {
        is_quoted ^= char == '\'' || char == '"';
        if !is_quoted && CONTINUATIONS.iter().any(|words| text[at..].starts_with(words)) {
            return if char == ' ' { at + 1 } else { at + 2 };
        }
    }
    text.len()
}
