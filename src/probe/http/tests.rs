//! Tests whole probes against a scripted server.

use std::io::{BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Mutex;

use super::*;
use crate::base::units::AddressFilter;
use crate::fleet::{KeyRule, parse_fleet};
use crate::model::CheckKind;
use crate::net::http::request::{self, Request};
use crate::net::resolve::Resolver;
use crate::net::tls::tests::server;

/// Returns a target with the preset `http`. `keys` are further keys of the target, each followed by a
/// comma, and `options` are those of the preset. Only the variable `TOKEN` is set.
pub(super) fn target(address: &str, keys: &str, options: &str) -> Target {
    let comma = if options.is_empty() { "" } else { "," };
    let text = format!(
        r#"{{"targets": [{{"name": "t", "address": "{address}", {keys}
            "script": {{"preset": "http" {comma} {options}}}}}]}}"#
    );
    let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
    let environment = |name: &str| (name == "TOKEN").then(|| "hunter2".to_string());
    fleet.targets_to_send(&"local".parse().unwrap(), &environment).remove(0)
}

pub(super) fn check_of(target: &Target) -> &HttpCheck {
    let CheckKind::Http(check) = &target.kind else { panic!("expected an HTTP check") };
    check
}

/// Starts a server that calls `handle` for each connection, and returns its port.
fn serve(handle: impl Fn(TcpStream) + Send + 'static) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || listener.incoming().flatten().for_each(handle));
    port
}

fn read_request(stream: &TcpStream) -> Request {
    request::tests::read(&mut BufReader::new(stream), [127, 0, 0, 1].into()).unwrap()
}

/// Answers according to the path. `/go;to=URL` redirects, and a number is returned as the status.
fn site(mut stream: TcpStream) {
    let request = read_request(&stream);
    let moved = |to: &str| format!("HTTP/1.1 302 Found\r\nLocation: {to}\r\n\r\n");
    let response = match request.path.as_str() {
        path if path.starts_with("/go;to=") => moved(&path["/go;to=".len()..]),
        "/self" => moved("/self"),
        "/gate" if request.header("cookie") == Some("seen=1") => "HTTP/1.0 200\n\nhello".into(),
        "/gate" => moved("/gate\r\nSet-Cookie: seen=1"),
        "/echo" => moved(&format!("/500/{}", request.header("x-key").unwrap())),
        "/camera" => "HTTP/1.1 401 No\r\nWWW-Authenticate: Digest realm=\"a\"\r\n\r\n".to_string(),
        "/ssh" => "SSH-2.0-x\r\n".to_string(),
        "/h2" => "\0\0\0\x04\0\0\0\0\0".to_string(),
        "/nothing" => String::new(),
        "/cut" => "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhel".to_string(),
        path => format!("HTTP/1.1 {} Whatever\r\n\r\nhello", &path[1..4]),
    };
    stream.write_all(response.as_bytes()).unwrap();
}

/// Runs a probe on a network where `www.site.test` is at a forbidden address.
fn probe(target: &Target) -> ProbeOutcome {
    probe_with(target, &Allowance::of_test())
}

fn probe_with(target: &Target, allowance: &Allowance) -> ProbeOutcome {
    let resolver = Resolver::with(|name| match name {
        "site.test" => Ok(vec![[127, 0, 0, 1].into()]),
        "www.site.test" => Ok(vec![[127, 0, 0, 2].into()]),
        _ => Ok(Vec::new()),
    });
    let reach = AddressFilter::parse([].into_iter(), ["127.0.0.2/32"].into_iter()).unwrap();
    let due = clock::mono();
    let request = ProbeRequest {
        resolver: &resolver,
        allowance,
        heartbeats: &crate::probe::heartbeat::Inbox::new("".as_ref()),
        reach: &reach,
        target,
        retries: 0,
        due,
        is_first: false,
    };
    crate::probe::run(request).unwrap()
}

fn describe(outcome: ProbeOutcome) -> String {
    match (outcome.sample.failure, outcome.note) {
        (Some(failure), _) => format!("{}: {}", failure.why, failure.text),
        (None, Some(note)) => format!("up: {note}"),
        (None, None) => "up".to_string(),
    }
}

#[test]
fn each_response_has_its_verdict_and_reason() {
    let port = serve(site);
    let strict = r#", "status": 200"#;
    let hello = r#", "body": "hello""#;
    for (path, options, expected) in [
        ("/204", "", "up"),
        ("/302", "", "up"),
        (
            "/h2",
            "",
            "unsupported: site.test:PORT: the server speaks only HTTP/2, which this agent lacks",
        ),
        ("/401", "", "up: 401 Unauthorized, which is taken for a login"),
        (
            "/401",
            hello,
            "mismatch: 401 Unauthorized; without a login, status=401 checks that the server is alive",
        ),
        (
            "/camera",
            r#", "user": "me""#,
            "unsupported: 401 Unauthorized; Digest authentication is not supported, so remove the \
             login to check that the server is alive",
        ),
        ("/camera", r#", "status": 401"#, "up"),
        (
            "/go;to=/500/${env:TOKEN}",
            "",
            "mismatch: 500 Internal Server Error after a redirect to /500/***",
        ),
        (
            "/${env:UNSET}",
            "",
            "local: disabled by the manager: the environment variable UNSET is not set",
        ),
        ("/404", r#", "status": ["2xx", 401]"#, "mismatch: 404 Not Found, expected 2xx or 401"),
        ("/500", hello, "mismatch: 500 Internal Server Error"),
        ("/go;to=/200", hello, "up"),
        ("/go;to=/502/", "", "mismatch: 502 Bad Gateway after a redirect to /502/"),
        ("/go;to=/502/", r#", "redirects": "none""#, "up"),
        (
            "/go;to=403",
            "",
            "mismatch: 403 Forbidden after a redirect to /403; if that is normal here, set status=403",
        ),
        ("/404", "", "mismatch: 404 Not Found; if that is normal here, set status=404"),
        ("/404", hello, "mismatch: 404 Not Found"),
        ("/go;to=/401", r#", "user": "me""#, "mismatch: 401 Unauthorized after a redirect to /401"),
        (
            "/go;to=/200",
            r#", "redirects": "none", "body": "hello""#,
            "mismatch: body: \"hello\" not found in 0 bytes (the response is 302 Found)",
        ),
        (
            "/go;to=app:open",
            "",
            "up: the redirect was not followed, because it leads to another protocol",
        ),
        ("/go;to=http://:1/", "", "mismatch: 302 Found with an invalid Location"),
        (
            "/go;to=//www.site.test/",
            "",
            "up: the redirect to http://www.site.test/ was not followed, because --allow or --deny \
             forbids that address",
        ),
        ("/go;to=//www.site.test/", strict, "local: connect to www.site.test:80: "),
        (
            "/go;to=//gone.test/",
            r#", "redirects": "any""#,
            "dns: resolve gone.test: the name has no address after a redirect to http://gone.test/",
        ),
        ("/self", "", "mismatch: redirect loop at /self"),
        ("/go;to=", "", "up"),
        (
            "/go;to=//hunter2.test/",
            r#", "redirects": "any", "headers": {"X-Key": "${TOKEN}"}"#,
            "dns: resolve ***.test: the name has no address after a redirect to http://***.test/",
        ),
        ("/gate", hello, "up"),
        (
            "/echo",
            r#", "headers": {"X-Key": "${TOKEN}"}"#,
            "mismatch: 500 Internal Server Error after a redirect to /500/***",
        ),
        (
            "/200",
            r#", "headers": {"X-Key": "${UNSET}"}"#,
            "local: disabled by the manager: the environment variable UNSET is not set",
        ),
        ("/ssh", "", "mismatch: site.test:PORT: expected HTTP, got \"SSH-2.0-x\\r\\n\""),
        ("/nothing", "", "closed: site.test:PORT: closed without a response"),
        ("/cut", hello, "closed: site.test:PORT: closed in the middle of the body"),
    ] {
        let options = format!(r#""path": "{path}" {options}"#);
        let outcome = probe(&target(&format!("site.test:{port}"), "", &options));
        assert!(!outcome.sample.is_unresolved(), "{options}");
        let found = describe(outcome).replace(&format!(":{port}"), ":PORT");
        let is_prefix = expected.ends_with(' ') && found.starts_with(expected);
        assert!(found == expected || is_prefix, "{options}: {found}");
    }
}

/// Starts a server that sends `response`, and then closes or stalls. Returns its address.
fn respond(response: String, stalls: bool) -> String {
    let port = serve(move |mut stream| {
        read_request(&stream);
        if stream.write_all(response.as_bytes()).is_ok() && stalls {
            drop(stream.read(&mut [0]));
        }
    });
    format!("127.0.0.1:{port}")
}

#[test]
fn a_page_that_breaks_off_is_down() {
    let large = format!("Content-Type: text/html\r\nContent-Length: 900000\r\n\r\n{:60000}", "");
    for (rest, options, is_up) in [
        ("Content-Length: 5000\r\n\r\n<htm", "", false),
        ("Content-Length: 5000\r\n\r\n<htm", r#""body": "<h""#, false),
        ("Content-Length: 5000000\r\n\r\n<htm", "", false),
        (&large, "", false),
        (&large.replace("text/html", "image/png"), "", true),
        ("Content-Length: 5000\r\n\r\n", r#""method": "HEAD""#, true),
        ("Content-Length: 4\r\n\r\n<htm", "", true),
        ("Transfer-Encoding: chunked\r\n\r\n4\r\n<htm\r\n", "", false),
        ("Transfer-Encoding: chunked\r\n\r\n4\r\n<htm\r\n0\r\n\r\n", "", true),
        ("\r\n<htm", "", true),
        ("Server: no blank line\r\n", "", true),
    ] {
        let address = respond(format!("HTTP/1.1 200 OK\r\n{rest}"), false);
        let found = describe(probe(&target(&address, "", options)));
        let expected = if is_up { "up" } else { "closed in the middle of the body" };
        assert!(found.ends_with(expected), "{rest:.80} {options}: {found}");
    }
}

#[test]
fn a_page_that_stalls_is_down_but_a_stream_may_pause() {
    let large = format!("Content-Type: text/html\r\nContent-Length: 900000\r\n\r\n{:60000}", "");
    let cases = [
        ("", Some("headers")),
        ("Content-Length: 5000\r\n\r\n<htm", Some("body")),
        (&large, None),
        ("Transfer-Encoding: chunked\r\n\r\n4\r\n<htm\r\n", None),
        ("\r\n--frame", None),
    ];
    std::thread::scope(|scope| {
        for (rest, stalled_part) in cases {
            scope.spawn(move || {
                let address = respond(format!("HTTP/1.1 200 OK\r\n{rest}"), true);
                let sample = probe(&target(&address, r#""timeout": "3s","#, "")).sample;
                let expected = stalled_part
                    .map(|part| format!("{address}: timed out waiting 3s for the {part}"));
                assert_eq!(sample.failure.map(|failure| failure.text), expected, "{rest:.80}");
                assert!(sample.us < 3_000_000, "the wait is no latency: {rest:.80}");
            });
        }
    });
}

#[test]
fn a_link_local_address_without_its_interface_is_unknown() {
    let sample = probe(&target("[fe80::7]:80", "", "")).sample;
    assert!(sample.is_unknown() && sample.tries == 0, "{sample:?}");
}

#[test]
fn a_large_body_is_not_downloaded() {
    for framing in ["Content-Length: 1000000000", "Server: endless"] {
        let (sender, receiver) = std::sync::mpsc::channel();
        let port = serve(move |mut stream| {
            read_request(&stream);
            stream.write_all(format!("HTTP/1.1 200 OK\r\n{framing}\r\n\r\n").as_bytes()).unwrap();
            let copied = std::io::copy(&mut std::io::repeat(0).take(256 << 20), &mut stream);
            sender.send(copied.is_ok()).unwrap();
        });
        assert_eq!(describe(probe(&target(&format!("127.0.0.1:{port}"), "", ""))), "up");
        assert!(!receiver.recv().unwrap(), "{framing}");
    }
}

#[test]
fn a_large_page_on_this_host_ends_without_a_reset() {
    for framing in ["Content-Length: 1048576", "Server: unmarked"] {
        for options in ["", r#""body": "x""#] {
            let (sender, receiver) = std::sync::mpsc::channel();
            let port = serve(move |mut stream| {
                read_request(&stream);
                let head =
                    format!("HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\n{framing}\r\n\r\n");
                let sent = stream.write_all((head + &"x".repeat(1 << 20)).as_bytes());
                let ended = sent.and_then(|()| stream.read(&mut [0]));
                sender.send(ended.ok().filter(|_| stream.peer_addr().is_ok())).unwrap();
            });
            assert_eq!(describe(probe(&target(&format!("127.0.0.1:{port}"), "", options))), "up");
            assert_eq!(receiver.recv().unwrap(), Some(0), "{framing} {options}");
        }
    }
}

#[test]
fn a_redirect_to_tls_is_checked_and_records_the_handshake() {
    let requests = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&requests);
    let secure_port = serve(move |stream| {
        let mut session = server::serve(stream, &[]).unwrap();
        seen.lock().unwrap().extend(session.heard().unwrap());
        // The client may have left without a request.
        let _ = session.say(b"HTTP/1.1 503 Busy\r\n\r\n");
    });
    let options = format!(r#""path": "/go;to=https://site.test:{secure_port}/a", "user": "me""#);
    let address = format!("site.test:{}", serve(site));
    let outcome = probe(&target(&address, r#""cert": "warn","#, &options));
    assert!(outcome.sample.tls.is_some() && outcome.sample.phases.tls.is_some());
    assert!(describe(outcome).starts_with("mismatch: 503 Service Unavailable after a redirect"));
    let request = String::from_utf8(requests.lock().unwrap().clone()).unwrap();
    assert!(request.starts_with("GET /a ") && request.contains("Authorization"), "{request}");

    let by_default = describe(probe(&target(&address, "", &options)));
    assert!(
        by_default.starts_with("unsupported: ") && by_default.contains("no credentials were sent")
    );
    assert_eq!(*requests.lock().unwrap(), request.as_bytes());
}

#[test]
fn unsupported_tls_is_unknown_unless_a_plain_check_was_redirected_to_it() {
    // The server has only `TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA`, and refuses offers without it.
    let suite = [0xc0, 0x13];
    let old_port = serve(move |mut stream| {
        let mut header = [0; 5];
        stream.read_exact(&mut header).unwrap();
        let mut hello = vec![0; usize::from(u16::from_be_bytes([header[3], header[4]]))];
        stream.read_exact(&mut hello).unwrap();
        let suites = &hello[73..][..usize::from(u16::from_be_bytes([hello[71], hello[72]]))];
        let is_offered = suites.chunks(2).any(|offered| offered == suite);
        let refusal = vec![21, 3, 3, 0, 2, 2, 40];
        stream.write_all(&if is_offered { server::old_greeting(suite) } else { refusal }).unwrap();
    });

    let direct = probe(&target(&format!("site.test:{old_port}"), r#""tls": true,"#, "")).sample;
    assert!(direct.is_unknown() && direct.tls.unwrap().certificate.is_some());

    let address = format!("site.test:{}", serve(site));
    let path = format!(r#""path": "/go;to=https://site.test:{old_port}/""#);
    let outcome = probe(&target(&address, "", &path));
    let certificate = outcome.sample.tls.clone().unwrap().certificate.unwrap();
    assert_eq!(certificate.redirect, Some(format!("site.test:{old_port}")));
    let plain = describe(outcome);
    assert!(plain.starts_with("up: ") && plain.ends_with("that server's TLS"), "{plain}");
    assert!(probe(&target(&address, "", &(path + r#", "status": 200"#))).sample.is_unknown());
}

#[test]
fn a_late_demand_for_a_client_certificate_counts_as_unsupported_tls() {
    for (options, is_up) in [("", true), (r#""status": 200"#, false)] {
        let target = target("h:80", "", options);
        let check = check_of(&target);
        let mut navigation = Navigation::new(&target, check);
        navigation.redirect(302, b"https://h/", &Default::default(), clock::wall());
        let request = ProbeRequest {
            resolver: &Resolver::with(|_| Ok(Vec::new())),
            allowance: &crate::probe::allowance::Allowance::of_test(),
            heartbeats: &crate::probe::heartbeat::Inbox::new("".as_ref()),
            reach: &AddressFilter::parse([].into_iter(), [].into_iter()).unwrap(),
            target: &target,
            retries: 0,
            due: clock::mono(),
            is_first: false,
        };
        let chain = Chain::new(request, check, clock::mono(), navigation);
        let next = chain.fail(Failure { why: FailureKind::Unsupported, text: String::new() });
        assert_eq!(matches!(next, Next::Finish(Ok(Some(_)))), is_up, "{next:?}");
    }
}

#[test]
fn secrets_are_redacted_in_any_case_and_encoding() {
    let target = target("h:80", "", r#""headers": {"A": "Ab/c+d==", "B": "id:${TOKEN}"}"#);
    for (text, expected) in [
        ("/x/Ab/c%2Bd%3D%3D", "/x/***"),
        ("ab%2fc%2bd%3d%3d!", "***!"),
        ("é HUNTER2 and hunter2", "é *** and ***"),
        ("/a%20b", "/a%20b"),
    ] {
        assert_eq!(check_of(&target).redact(text), expected);
    }
}

#[test]
fn large_headers_cookies_and_urls_count_towards_the_budget_but_a_body_does_not() {
    let port = serve(|mut stream| {
        let mut head = Vec::new();
        let mut byte = [0];
        while !head.ends_with(b"\r\n\r\n") && stream.read_exact(&mut byte).is_ok() {
            head.push(byte[0]);
        }
        let head = String::from_utf8(head).unwrap();
        let filler = "x".repeat(4_000);
        let rest = match head.split(' ').nth(1).unwrap() {
            "/headers" => format!("200 OK\r\n{}\r\n", format!("X: {filler}\r\n").repeat(50)),
            "/url" => format!("302 Found\r\nLocation: /?{}\r\n\r\n", filler.repeat(25)),
            "/body" => format!("200 OK\r\nContent-Length: 200000\r\n\r\n{}", filler.repeat(50)),
            // Each redirect is small, and adds one cookie.
            "/cookies" if head.len() < 100_000 => {
                format!(
                    "302 Found\r\nLocation: /cookies\r\nSet-Cookie: c{}={filler}\r\n\r\n",
                    head.len()
                )
            }
            _ => "200 OK\r\n\r\n".to_string(),
        };
        let _ = stream.write_all(format!("HTTP/1.1 {rest}").as_bytes());
    });
    for (path, options, kib) in [
        ("/", "", 0..=0),
        ("/body", r#", "body_absent": "y""#, 0..=0),
        ("/headers", "", 500..=800),
        ("/url", "", 350..=400),
        ("/cookies", "", 350..=450),
    ] {
        let options = format!(r#""path": "{path}"{options}"#);
        let target =
            target(&format!("site.test:{port}"), r#""interval": "1m", "timeout": "1m","#, &options);
        let allowance = Allowance::of_test();
        assert_eq!(describe(probe_with(&target, &allowance)), "up", "{path}");
        assert!(kib.contains(&allowance.needed().head_kib), "{path}: {:?}", allowance.needed());
    }
}
