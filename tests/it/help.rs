//! Tests the `--help` output, and the man pages and completions generated from it.
//!
//! `docs/help/PROGRAM.txt` holds the help for a program and its commands. `TCPMON_BLESS=1 cargo
//! test --test it help` rewrites these files.

use std::fs;
use std::path::Path;
use std::process::Command;

use tcpmon::testing::Program;

use crate::support::{program, run};

/// The three programs, each with its commands.
fn all() -> [Vec<&'static Program>; 3] {
    let manager = tcpmon::testing::COMMANDS.iter().map(|(program, _)| *program).collect();
    [tcpmon::testing::SERVER_PROGRAMS.to_vec(), tcpmon::testing::AGENT_PROGRAMS.to_vec(), manager]
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// The help text of a program, or of one of its commands, such as `tcpmon-manager watch`.
fn help(name: &str) -> String {
    let mut words = name.split(' ');
    let done = run(program(words.next().unwrap()).args(words).arg("--help"));
    // Monitoring systems run `check`, and take 0 for a service that is up. Someone may type -h
    // instead of -H.
    let done = done.code(if name == "tcpmon-agent check" { 3 } else { 0 });
    let wide = done.stdout.lines().find(|l| l.chars().count() > 80);
    assert_eq!(wide, None, "{name}: wider than 80 columns");
    done.stdout.clone()
}

#[test]
fn help_texts_match_the_files_in_docs_help() {
    for programs in all() {
        let texts: Vec<String> = programs.iter().map(|program| help(program.name)).collect();
        let path = root().join(format!("docs/help/{}.txt", programs[0].name));
        if std::env::var_os("TCPMON_BLESS").is_some() {
            fs::write(&path, texts.join("\n")).unwrap();
        }
        let written = fs::read_to_string(&path).unwrap_or_default();
        assert_eq!(texts.join("\n"), written, "{}", path.display());
    }
}

#[cfg(unix)]
#[test]
fn every_option_and_command_is_in_its_manual() {
    let dir = tempfile::tempdir().unwrap();
    for section in ["man1", "man5"] {
        fs::create_dir(dir.path().join(section)).unwrap();
    }
    let script = root().join("docs/packaging/man.sh");
    run(Command::new("sh").arg(script).arg(dir.path())).code(0);
    let read = |page: String| fs::read_to_string(dir.path().join(page)).unwrap();
    for programs in all() {
        let page = read(format!("man1/{}.1", programs[0].name)).replace("\\-", "-");
        for program in &programs {
            assert!(page.contains(program.name), "{}", program.name);
            for opt in program.options() {
                assert!(page.contains(&format!(".TP\n\\fB{}", opt.name)), "{}", opt.name);
            }
        }
    }
    let page = read("man5/tcpmon-fleet.5".into());
    for key in ["down_after", "influx", "exclude"] {
        assert!(page.contains(&format!(".TP\n\\fB{key}\\fR\n")));
    }
    // A link that continues on the next line of the reference is not recognised.
    assert!(!page.contains("]("), "{page}");
}

#[test]
fn bash_completes_commands_and_options() {
    let script = "source \"$0\"
        COMP_WORDS=(\"$@\") COMP_CWORD=$(($# - 1))
        _tcpmon \"$1\"
        echo \"${COMPREPLY[*]}\"";
    for (name, typed, expected) in [
        ("tcpmon-manager", &["s"][..], "serve status set silence"),
        ("tcpmon-manager", &["serve", "--hi"], "--history-limit"),
        ("tcpmon-manager", &["validate", "fl"], ""),
        ("tcpmon-agent", &["c"], "check"),
        ("tcpmon-server", &["--m"], "--mode"),
    ] {
        let program = program(name).get_program().to_owned();
        let mut bash = Command::new("bash");
        let completion = root().join("docs/packaging/completion.bash");
        bash.args(["-c", script]).arg(completion).arg(program).args(typed);
        assert_eq!(run(&mut bash).code(0).stdout.trim_end(), expected, "{name} {typed:?}");
    }
}

#[test]
fn every_command_is_listed_before_the_options() {
    for programs in all() {
        let help = help(programs[0].name);
        let (commands, _) = help.split_once("\noptions:\n").unwrap();
        for program in &programs[1..] {
            assert!(commands.contains(&format!("\n  {} ", program.command())), "{}", program.name);
        }
    }
}

#[test]
fn the_version_option_prints_the_package_version() {
    let done = run(program("tcpmon-server").arg("--version"));
    let expected = format!("tcpmon-server {}\n", env!("CARGO_PKG_VERSION"));
    assert_eq!(done.code(0).stdout, expected);
}

#[test]
fn the_help_of_the_manager_and_the_agent_begins_with_three_examples() {
    for name in ["tcpmon-manager", "tcpmon-agent"] {
        let help = help(name);
        let (start, _) = help.split_once("\nusage: ").unwrap();
        assert_eq!(start.matches(&format!("\n  {name} ")).count(), 3, "{start}");
    }
}
