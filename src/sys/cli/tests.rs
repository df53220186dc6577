//! Tests of argument parsing, usage errors and the layout of the help text.

use std::path::absolute;

use super::*;

static PROGRAM: Program = Program {
    name: "tcpmon-test sub",
    about: "does nothing, so that this text can be checked",
    usage: &["tcpmon-test sub [--listen ADDR]... [--quiet]", "tcpmon-test sub FILE"],
    opts: &[
        "--listen ADDR  where to listen, told at such length that the line has to be broken; \
         may be repeated (default: 127.0.0.1:1)",
        "--quiet  say nothing",
        "--a-rather-long-option PLACEHOLDER  below",
    ],
    more: "short\n  indented words that go on for long enough to be wrapped, and then keep their indentation",
    free_max: 1,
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
        opts: &["--key FILE  a path", "--alert FILE|URL  a path or a URL", "--name NAME  a word"],
        more: "",
        free_max: 0,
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
    assert_eq!(args(&[]).value("--listen", |text| Ok(text.to_string())).unwrap(), "127.0.0.1:1");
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
