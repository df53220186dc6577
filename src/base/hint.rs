//! Builds the commands that hints tell the user to run on this host, so that they work as printed.
//!
//! Such a command needs the program's path if it isn't installed, and the options that select the
//! fleet file and the data directory. Each program registers those once, at startup. Without a
//! registration, as in the library, a command has only the plain name.

use std::cell::Cell;
use std::sync::OnceLock;

/// How the user can run one of this program's commands.
pub struct Invocation {
    /// The plain name, such as `tcpmon-manager serve`.
    pub name: &'static str,
    /// The quoted words that replace `name`.
    pub start: String,
    /// The options to append, each with its value unless it is a flag.
    pub options: Vec<(&'static str, Option<String>)>,
}

static INVOCATIONS: OnceLock<Vec<Invocation>> = OnceLock::new();

thread_local! {
    /// Whether this thread runs the menu, whose prompts accept a command without the program's
    /// name and add the options themselves.
    pub static IS_IN_MENU: Cell<bool> = const { Cell::new(false) };
}

pub fn register(invocations: Vec<Invocation>) {
    INVOCATIONS.get_or_init(|| invocations);
}

fn find(name: &str) -> Option<&'static Invocation> {
    INVOCATIONS.get()?.iter().find(|invocation| invocation.name == name)
}

/// Returns whether the command `name` needs `--data`, because a special directory is in use.
pub fn needs_data_option(name: &str) -> bool {
    find(name).is_some_and(|found| found.options.iter().any(|(option, _)| *option == "--data"))
}

/// Returns the command line that runs `name`, such as `tcpmon-manager serve`, with `arguments` and
/// with the options in use. An option in `arguments` replaces the one in use.
pub fn command(name: &str, arguments: &[&str]) -> String {
    let in_menu = name.strip_prefix("tcpmon-manager ").filter(|_| IS_IN_MENU.get());
    let invocation = find(name).filter(|_| in_menu.is_none());
    let start = in_menu.or(invocation.map(|found| found.start.as_str())).unwrap_or(name);
    let mut words = vec![start.to_string()];
    words.extend(arguments.iter().map(|word| quote(word)));
    for (option, value) in invocation.iter().flat_map(|found| &found.options) {
        if !arguments.contains(option) {
            words.push(option.to_string());
            words.extend(value.as_deref().map(quote));
        }
    }
    words.join(" ")
}

/// Like [`command`], for a command of the manager whose words contain no spaces: `invite NAME`.
pub fn manager(line: &str) -> String {
    let words: Vec<&str> = line.split(' ').collect();
    command(&format!("tcpmon-manager {}", words[0]), &words[1..])
}

/// Returns the command with which the manager's user runs the agent that is installed beside it,
/// followed by `word`.
pub fn agent(word: &str) -> String {
    let start = find("tcpmon-manager").and_then(|found| found.start.rsplit_once("tcpmon-manager"));
    let (before, after) = start.unwrap_or_default();
    format!("{before}tcpmon-agent{after} {word}")
}

/// Quotes `word` for a shell, if it needs that.
pub fn quote(word: &str) -> String {
    let is_plain = |char: char| {
        char.is_alphanumeric() || "/._-=:,@+".contains(char) || (cfg!(windows) && char == '\\')
    };
    if !word.is_empty() && word.chars().all(is_plain) {
        word.to_string()
    } else if cfg!(windows) {
        format!("\"{word}\"")
    } else {
        format!("'{}'", word.replace('\'', "'\\''"))
    }
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn a_shell_reads_a_quoted_word_unchanged() {
        for word in ["", "a b", "it's", "$HOME", "`id`", "a*", "[::1]:80", "~", "a;b&c", "\\", "#"]
        {
            let script = format!("set -- {}; printf %s \"$#:$1\"", quote(word));
            let output = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
            assert_eq!(String::from_utf8_lossy(&output.stdout), format!("1:{word}"));
        }
        assert_eq!(quote("web=127.0.0.1:80"), "web=127.0.0.1:80");
    }
}
