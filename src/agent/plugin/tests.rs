//! Tests of argument parsing, response matching and plugin output.

use super::*;
use crate::base::units::Family;
use crate::model::{Certificate, Failure, Flaw, Tls};

const NOW: Wall = Wall(1_700_000_000_000);
const DAY: Duration = Duration::from_hours(24);

/// Parses a space-separated command line, in which `_` stands for a space within an argument.
fn read(plugin: &str, line: &str) -> Result<Check, String> {
    let words = line.split(' ').map(|word| word.replace('_', " ").into()).collect();
    match arguments::read(plugin, words)? {
        Invocation::Check(check) => Ok(*check),
        Invocation::Print(text) => Err(text),
    }
}

fn check(line: &str) -> Result<Check, String> {
    read("tcp", line)
}

/// Returns the result of a probe that took 250 ms, with a certificate that expires in `days` days.
fn probe_result(failure: Option<FailureKind>, days: u32) -> CheckResult {
    let until = NOW.after(DAY * days);
    let certificate = Some(Certificate {
        until,
        from: None,
        issuer: String::new(),
        flaw: None,
        trust: None,
        redirect: None,
    });
    CheckResult {
        took: Duration::from_millis(250),
        tls: Some(Tls { version: String::new(), cipher: String::new(), certificate }),
        slow: None,
        failure: failure.map(|why| Failure { why, text: "got \"a|b\"".to_string() }),
        steps: String::new(),
    }
}

#[test]
fn each_result_becomes_a_plugin_line_with_its_state() {
    let fine = "0.250 second response time on ::1 port 25";
    for (line, failure, expected) in [
        ("", None, format!("TCP OK - {fine}|time=0.250000s;;;0.000000;10.000000")),
        (
            "-w 0.2 -c 1 -t 3",
            None,
            format!("TCP WARNING - {fine}|time=0.250000s;0.200000;1.000000;0.000000;3.000000"),
        ),
        ("-w 0.1 -c 0.2", None, format!("TCP CRITICAL - {fine}|")),
        ("-D 9", None, format!("TCP OK - {fine}, its certificate ends in 10 days|")),
        ("-D 10,5", None, format!("TCP WARNING - {fine}, its certificate ends in 10 days|")),
        ("-D 10,5 -c 0", None, format!("TCP WARNING - {fine}, its")),
        ("-D 30,14 -w 0.1", None, format!("TCP CRITICAL - {fine}, its")),
        ("-D 5,30", None, format!("TCP OK - {fine}, its")),
        ("", Some(FailureKind::Refused), "TCP CRITICAL - got \"a/b\"\n".to_string()),
        ("-r ok", Some(FailureKind::Refused), "TCP OK - got \"a/b\"\n".to_string()),
        ("-r ok", Some(FailureKind::Timeout), "TCP CRITICAL - got \"a/b\"\n".to_string()),
        ("", Some(FailureKind::Mismatch), "TCP WARNING - got \"a/b\"|time=0.25".to_string()),
        ("-M crit -E", Some(FailureKind::Mismatch), "TCP CRITICAL - got".to_string()),
        ("-M ok -w 0", Some(FailureKind::Mismatch), "TCP OK - got".to_string()),
        ("-M ok -c 0", Some(FailureKind::Mismatch), "TCP CRITICAL - got".to_string()),
        ("", Some(FailureKind::Unsupported), "TCP UNKNOWN - got".to_string()),
    ] {
        let check = check(format!("-H ::1 -p 25 {line}").trim_end()).unwrap();
        let (output, state) = report(&check, &probe_result(failure, 10), NOW);
        assert!(output.starts_with(&expected), "{line}: {output}");
        assert!(output.contains(state.as_str()));
    }
}

#[test]
fn command_lines_are_read_as_check_tcp_reads_them() {
    let shown = |check: Check| {
        let text = |text: Option<&[u8]>| text.map(|text| String::from_utf8(text.to_vec()).unwrap());
        let texts: Vec<_> = check.wanted.texts.clone();
        let (send, quit) = (text(check.send), text(check.quit));
        format!(
            "{} {} {:?} {:?} {:?} {:?}",
            check.host,
            check.port,
            check.warning,
            send,
            text(Some(&texts.join(&b'|'))),
            quit
        )
    };
    for (line, expected) in [
        ("-p25 -w_5", r#"127.0.0.1 25 Some(5s) None Some("") None"#),
        ("-p _25 -wt 1:5 -H a -H b", r#"b 25 Some(1s) None Some("") None"#),
        ("h --port=25 --warning x", r#"h 25 Some(0ns) None Some("") None"#),
        ("-4p 25 h", r#"h 25 None None Some("") None"#),
        ("-H h -p 25  -w 5", r#"h 25 None None Some("") None"#),
        ("-p 25  ", r#"127.0.0.1 25 None None Some("") None"#),
        ("-p 25 -- h", r#"h 25 None None Some("") None"#),
        (r"-E -s a\n\u -E -q b\r -p 1", r#"127.0.0.1 1 None Some("a\nu") Some("") Some("b\r")"#),
        (r"-s a\n\u\x41 -q b -p 1", r#"127.0.0.1 1 None Some("a\n\\uA") Some("") Some("b\r\n")"#),
        (r"-e a -e --b -s -p -p=1", r#"127.0.0.1 1 None Some("-p") Some("a|--b") None"#),
        ("-H h", r#"h 0 None None Some("") None"#),
    ] {
        assert_eq!(check(line).map(shown), Ok(expected.to_string()), "{line}");
    }
    let check = check("-p 443 --sni n -6 -4 -Aj --maxb 9 -d 2 -r critical -M warning").unwrap();
    assert_eq!((check.tls, check.family), (Some("n"), Family::V4));
    assert_eq!((check.bytes_max, check.delay.as_secs()), (9, 2));
    assert!(check.wanted.all && check.is_jailed);
}

#[test]
fn a_link_has_the_port_texts_and_tls_of_its_service() {
    for (plugin, line, expected) in [
        ("ftp", "-H h", r#"FTP 21 None ["220"]"#),
        ("pop3", "-H h -p 1", r#"POP3 1 None ["+OK"]"#),
        ("simap", "-H h", r#"SIMAP 993 Some("h") ["* OK"]"#),
        ("simap", "-H h -e a", r#"SIMAP 993 Some("h") ["a"]"#),
        ("nntps", "-H h -e a", r#"NNTPS 563 Some("h") ["200", "201", "a"]"#),
    ] {
        let check = read(plugin, line).unwrap();
        let texts = check.wanted.texts.iter().map(|text| String::from_utf8_lossy(text));
        let texts: Vec<_> = texts.collect();
        let found = format!("{} {} {:?} {texts:?}", check.service, check.port, check.tls);
        assert_eq!(found, expected, "{plugin} {line}");
    }
    assert_eq!(read("udp", "-H h").unwrap_err(), "unknown plugin check_udp");
}

#[test]
fn an_answer_is_judged_as_soon_as_it_can_be() {
    for (plugin, line, heard, expected) in [
        ("tcp", "-e a -e b", "xb", Some(true)),
        ("tcp", "-e a -e b -A", "xb", None),
        ("tcp", "-e a -e b -A", "bxa", Some(true)),
        ("tcp", r"-e a\tb", "a\tb", Some(true)),
        ("tcp", r"-e a\tb", r"a\tb", Some(true)),
        ("tcp", "-e a", "220", None),
        ("ftp", "", "22", None),
        ("ftp", "", "220 hi", Some(true)),
        ("ftp", "", "421 220", Some(false)),
        ("nntp", "", "201", Some(true)),
    ] {
        let check = read(plugin, format!("-p 1 {line}").trim_end()).unwrap();
        assert_eq!(check.wanted.evaluate(heard.as_bytes()), expected, "{plugin} {line}: {heard}");
    }
}

#[test]
fn a_wrong_command_line_is_rejected_with_the_reason() {
    for (line, expected) in [
        ("", "-p PORT is missing"),
        ("-p 0", "-p: expected a positive integer"),
        ("-p 1 -t nan", "-t: expected seconds"),
        ("-p 1 -t 10:ok", "-t: expected seconds"),
        ("-p 1 -r x", "-r: expected ok, warn or crit"),
        ("-p 1 -D x", "-D: expected DAYS"),
        ("-p 1 -x", "unknown option -x"),
        ("-p 1 --nothing", "unknown option --nothing"),
        ("--warn 5", "option --warn is ambiguous"),
        ("--ssl=1", "-S, --ssl takes no value"),
        ("-p", "-p needs a value"),
        ("-4h", "tcpmon-agent check: "),
    ] {
        let error = check(line).err().unwrap();
        assert!(error.starts_with(expected), "{line}: {error}");
    }
}

#[test]
fn an_expired_certificate_is_critical_and_reported_as_expired() {
    let mut probe_result = probe_result(None, 0);
    let certificate = probe_result.tls.as_mut().and_then(|tls| tls.certificate.as_mut()).unwrap();
    (certificate.until, certificate.flaw) = (NOW.before(DAY), Some(Flaw::Expired));
    let (state, text) = check_expiry(&check("-p 1 -D 30").unwrap(), probe_result.tls.as_ref(), NOW);
    assert_eq!((state.as_str(), &*text), ("CRITICAL", ", its certificate has expired"));
}
