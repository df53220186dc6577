//! Tests for delivery to programs and webhooks.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;

use super::*;
use crate::base::json::{self, Value};
use crate::fleet::{KeyRule, parse_fleet};
use crate::net::delivery::examples::{DOWN, HOSTILE, example, message};
use crate::net::http::Retry;

/// A request that the test's server has received.
struct Request {
    head: Vec<String>,
    body: String,
}

impl Request {
    /// Reads a request. Returns `None` if the client closes without sending one.
    fn read(stream: &TcpStream) -> Option<Request> {
        let mut reader = BufReader::new(stream);
        let lines = reader.by_ref().lines().map(Result::unwrap);
        let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        let length = head.iter().find_map(|line| line.strip_prefix("Content-Length: "))?;
        let mut body = String::new();
        reader.take(length.parse().unwrap()).read_to_string(&mut body).unwrap();
        Some(Request { head, body })
    }

    fn headers(&self, name: &str) -> Vec<&str> {
        let headers = self.head.iter().filter_map(|line| line.split_once(": "));
        headers
            .filter(|header| header.0.eq_ignore_ascii_case(name))
            .map(|header| header.1)
            .collect()
    }

    fn json(&self) -> Value<'_> {
        json::parse(self.body.as_bytes()).unwrap()
    }
}

/// Parses a receiver from a JSON object.
fn rule(object: &str) -> AlertRule {
    let text = format!(r#"{{"alerts":[{object}]}}"#);
    parse_fleet(text.as_bytes(), KeyRule::Waived).expect(&text).alerts.remove(0)
}

fn environment(server: SocketAddr, name: &str) -> Option<String> {
    match name {
        "URL" => Some(format!("http://{server}/t0ken")),
        "HTTPS_PROXY" => Some("http://t0ken.invalid".to_string()),
        "NONE" => None,
        _ => Some("t0ken".to_string()),
    }
}

/// Delivers `message` to the receiver `object`, in which `SERVER` stands for a server whose status
/// codes come from `answer`. Returns the outcome and the requests.
fn post(
    object: &str,
    message: Notification,
    answer: fn(&Request) -> u16,
) -> (Result<Receipt, DeliveryError>, Vec<Request>) {
    post_with_reply(object, message, move |request| (answer(request), String::new()))
}

/// Like [`post`], but `answer` also gives the body of each reply.
fn post_with_reply(
    object: &str,
    message: Notification,
    answer: impl Fn(&Request) -> (u16, String) + Send + 'static,
) -> (Result<Receipt, DeliveryError>, Vec<Request>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let addr = listener.local_addr().unwrap();
    let server = thread::spawn(move || {
        let mut requests = Vec::new();
        for mut stream in listener.incoming().map(Result::unwrap) {
            let Some(request) = Request::read(&stream) else { break };
            let (status, body) = answer(&request);
            let reply =
                format!("HTTP/1.1 {status} X\r\nContent-Length: {}\r\n\r\n{body}", body.len());
            stream.write_all(reply.as_bytes()).unwrap();
            requests.push(request);
        }
        requests
    });
    let outcome = Delivery {
        dialer: &Dialer::new(&Resolver::default()),
        rule: &rule(&object.replace("SERVER", &addr.to_string())),
        dir: Path::new("/"),
        environment: &|name| environment(addr, name),
    }
    .run(&message.into());
    // A connection without a request stops the server.
    drop(TcpStream::connect(addr).unwrap());
    (outcome, server.join().unwrap())
}

fn receiver(keys: &str) -> String {
    format!(r#"{{"name":"ops",{keys}}}"#)
}

fn large_outage() -> Notification {
    let events: Vec<String> = (0..400).map(|n| DOWN.replace("db", &format!("t{n}"))).collect();
    message(&events.iter().map(String::as_str).collect::<Vec<_>>())
}

#[cfg(unix)]
#[test]
fn a_program_is_run() {
    for (script, expected) in [
        ("grep -q '\"target\":\"db\"'", Ok(Receipt::default())),
        ("exit 7", Err("run /bin/sh: exit status: 7".to_string())),
    ] {
        let rule = rule(&receiver(&format!(r#""run":["/bin/sh","-c",{}]"#, json::quote(script))));
        let got =
            deliver(&Dialer::new(&Resolver::default()), &rule, &example().into(), Path::new("/"));
        assert_eq!(got.map_err(|failed| failed.error.to_string()), expected);
    }
}

#[test]
fn a_webhook_gets_the_message_in_its_form() {
    for (form, path, content_type) in [
        ("json", "/ops", "application/json"),
        ("ntfy", "/", "application/json"),
        ("x {{id}}", "/ops", "text/plain; charset=utf-8"),
    ] {
        let keys = format!(r#""webhook":"http://SERVER/ops","body":"{form}""#);
        let (outcome, requests) = post(&receiver(&keys), example(), |_| 200);
        assert_eq!(outcome, Ok(Receipt::default()));
        assert_eq!(requests[0].head[0], format!("POST {path} HTTP/1.1"));
        assert_eq!(requests[0].headers("Content-Type"), [content_type]);
    }
}

#[test]
fn only_a_matrix_room_gets_a_transaction_id() {
    let room = "/_matrix/client/v3/rooms/!a:b/send/m.room.message";
    for (target, expected) in [
        (format!("{room}?access_token=t"), format!("PUT {room}/8f3a52c10e6d4b97?access_token=t")),
        (format!("/relay?to={room}"), format!("POST /relay?to={room}")),
    ] {
        let keys = format!(r#""webhook":"http://SERVER{target}""#);
        let (_, requests) = post(&receiver(&keys), example(), |_| 200);
        assert_eq!(requests[0].head[0], format!("{expected} HTTP/1.1"));
    }
}

#[test]
fn credentials_and_custom_headers_are_sent_once() {
    for (keys, name, expected) in [
        (r#""webhook":"http://me:${WORD}@SERVER/""#, "Authorization", "Basic bWU6dDBrZW4="),
        (r#""webhook":"${URL}","headers":{"X-Key":"a ${WORD}"}"#, "X-Key", "a t0ken"),
        (r#""webhook":"${URL}","headers":{"content-type":"a/b"}"#, "Content-Type", "a/b"),
    ] {
        let (_, requests) = post(&receiver(keys), example(), |_| 200);
        assert_eq!(requests[0].headers(name), [expected]);
    }
}

#[test]
fn errors_show_no_value_of_a_variable() {
    for (keys, expected) in [
        (r#""webhook":"${URL}""#, "post to http://${URL}: answered 500"),
        (r#""webhook":"${URL}""#, r#"add "proxy": "${HTTPS_PROXY}""#),
        (r#""webhook":"${URL}","headers":{"A":"${NONE}"}"#, "variable NONE is not set"),
        (r#""webhook":"${URL}","proxy":"${URL}""#, "the URL from ${URL}: expected"),
        (r#""webhook_file":"http://SERVER/t0ken""#, "is a URL instead of a path"),
    ] {
        let error = post(&receiver(keys), example(), |_| 500).0.unwrap_err().error.to_string();
        assert!(error.contains(expected), "{error}");
        assert!(!error.contains("t0ken") && !error.contains("127.0.0.1"), "{error}");
    }
}

#[test]
fn status_410_means_that_any_receiver_is_gone() {
    for form in ["json", "slack", "discord", "pagerduty", "alertmanager"] {
        let url = "http://SERVER/api/v2/alerts/v2/enqueue?routing_key=k";
        let keys = format!(r#""webhook":"{url}","body":"{form}""#);
        let (outcome, requests) = post(&receiver(&keys), example(), |_| 410);
        assert_eq!((outcome.unwrap_err().retry, requests.len()), (Retry::Hourly, 1), "{form}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_large_outage_is_shortened_or_split() {
    let limited = |request: &Request| if request.body.len() > 1_500 { 413 } else { 200 };
    for form in ["json", "slack", "discord", "teams", "ntfy", "gotify", "{{subject}} {{json}}"] {
        let keys = format!(r#""webhook":"http://SERVER/ops","body":"{form}""#);
        let (outcome, requests) = post(&receiver(&keys), large_outage(), limited);
        assert_eq!(outcome, Ok(Receipt::default()), "{form}");
        assert!(requests.last().unwrap().body.contains("t4 and 395 more down"), "{form}");
    }

    let keys = r#""webhook":"http://SERVER/api/v2/alerts","body":"alertmanager""#;
    let (outcome, mut requests) = post(&receiver(keys), large_outage(), limited);
    assert_eq!(outcome, Ok(Receipt::default()));
    requests.retain(|request| limited(request) == 200);
    let alerts: usize = requests.iter().map(|request| request.json().array().unwrap().len()).sum();
    assert_eq!(alerts, 400);
}

/// Sends a message with the reference's template for `service`, and returns the request.
fn post_with_template(service: &str, message: Notification) -> Request {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/reference/alerts.md");
    let reference = std::fs::read_to_string(path).unwrap();
    let start = reference.find(&format!(r#"{{ "name": "{service}","#)).unwrap();
    let (object, _) = reference[start..].split_once("\n```").unwrap();
    let (before, url) = object.split_once("https://").unwrap();
    let object = format!("{before}http://SERVER{}", &url[url.find('/').unwrap()..]);
    let (outcome, mut requests) = post(&object, message, |_| 200);
    assert_eq!(outcome, Ok(Receipt::default()));
    assert_eq!(requests[0].headers("Content-Type"), ["application/json"]);
    requests.remove(0)
}

#[test]
fn the_template_in_the_reference_matches_matrix() {
    for message in [example(), message(&[HOSTILE]), large_outage()] {
        let text = message.text();
        let matrix = post_with_template("matrix", message);
        assert!(matrix.head[0].starts_with("PUT /_matrix/client/v3/rooms/!"));
        assert!(matrix.head[0].ends_with("/send/m.room.message/8f3a52c10e6d4b97 HTTP/1.1"));
        assert_eq!(matrix.headers("Authorization"), ["Bearer t0ken"]);
        assert_eq!(matrix.json().field("msgtype"), Ok("m.text".to_string()));
        assert!(matrix.json().field::<String>("body").unwrap().ends_with(&text));
    }
}

#[test]
fn a_refusal_is_quoted_in_one_short_line() {
    let moved = r#"{"description":"moved","parameters":{"migrate_to_chat_id":-1005550001111}}"#;
    for (reply, expected) in [
        (moved.to_string(), format!(": {moved}")),
        ("no\r\n  such\u{1b} room\n".to_string(), r": no such\x1b room".to_string()),
        ("<html><title>Blocked</title><p>x".to_string(), ": Blocked".to_string()),
        ("<html><title>400 Bad Request</title>".to_string(), String::new()),
        ("é".repeat(3_000), format!(": {}…", "é".repeat(100))),
    ] {
        let keys = r#""webhook":"http://SERVER/bot1:k/sendMessage?chat_id=-555","body":"telegram""#;
        let (outcome, _) =
            post_with_reply(&receiver(keys), example(), move |_| (400, reply.clone()));
        let error = outcome.unwrap_err().error.to_string();
        assert!(error.contains(&format!("answered 400 Bad Request{expected}; ")), "{error}");
    }
}

#[test]
fn a_refusal_that_repeats_the_request_shows_no_secret() {
    for keys in [
        r#""webhook":"http://SERVER/s3cr","body":"ntfy""#,
        r#""webhook":"http://SERVER/v2/enqueue?routing_key=s3cr","body":"pagerduty""#,
        r#""webhook":"http://SERVER/hook/s3cr/x""#,
        r#""webhook":"http://SERVER/","headers":{"X-Key":"s3cr"}"#,
        r#""webhook":"http://SERVER/","body":"key=s3cr&text={{text}}""#,
    ] {
        let (outcome, _) = post_with_reply(&receiver(keys), example(), |request| {
            let sent = format!("{} {}", request.head.join(" "), request.body);
            let at = sent.find("s3cr").unwrap();
            (403, format!("rejected {}", &sent[at..at + 4]))
        });
        let error = outcome.unwrap_err().error.to_string();
        assert!(error.contains("rejected ***"), "{keys}: {error}");
    }
}

#[test]
fn a_teams_connector_reports_failure_behind_status_200() {
    let failure = "Webhook message delivery failed with error: Microsoft Teams endpoint returned";
    let later = Some(Retry::After(std::time::Duration::ZERO));
    for (form, reply, expected) in [
        ("teams", "1".to_string(), None),
        ("teams", "ok".to_string(), None),
        ("teams", format!("{failure} HTTP error 429 with ContextId x"), later),
        ("teams", format!("{failure} HTTP error 413"), Some(Retry::Shorter)),
        ("{{text}}", format!("{failure} nothing"), later),
    ] {
        let keys = format!(r#""webhook":"http://SERVER/webhookb2/x","body":"{form}""#);
        let (outcome, _) =
            post_with_reply(&receiver(&keys), example(), move |_| (200, reply.clone()));
        assert_eq!(outcome.err().map(|failed| failed.retry), expected, "{form}");
    }
}

#[test]
fn status_200_is_no_success_if_the_body_shows_that_the_service_lacks_the_message() {
    let login = "<!DOCTYPE html><title>Sign in</title><form></form>";
    let not_taken = Some("answered 200 OK with a web page instead of taking the request: Sign in");
    for (form, reply, expected) in [
        ("ntfy", login, not_taken),
        ("gotify", "\u{feff}\n<!-- a --><HTML lang=en><title>Sign in</title>", not_taken),
        ("discord", "<head><title>Sign in</title></head>", not_taken),
        ("ntfy", r#"{"id":"a1","event":"message","message":"found <html>"}"#, None),
        ("slack", "ok", None),
        ("slack", r#"{"ok":false,"error":"invalid_auth"}"#, Some("invalid_auth")),
        ("telegram", r#"{"ok":true,"result":{}}"#, None),
        ("teams", "", None),
        ("json", login, None),
        ("{{text}}", login, None),
        ("json", "OK", None),
        ("json", "OK (not found)", Some("answered 200 OK: OK (not found)")),
        ("{{text}}", "OK (rate limited)\n", Some("answered 200 OK: OK (rate limited)")),
    ] {
        let keys =
            format!(r#""webhook":"http://SERVER/bot1/sendMessage?chat_id=1","body":"{form}""#);
        let (outcome, _) =
            post_with_reply(&receiver(&keys), example(), move |_| (200, reply.to_string()));
        let error = outcome.err().map(|failed| failed.error.to_string());
        assert_eq!(error.is_some(), expected.is_some(), "{form} {reply}: {error:?}");
        assert!(error.iter().zip(expected).all(|(error, part)| error.contains(part)), "{error:?}");
    }
}

#[test]
fn the_alert_replaces_the_text_in_a_telegram_url() {
    let keys =
        r#""webhook":"http://SERVER/bot1/sendMessage?chat_id=1&text=Hello","body":"telegram""#;
    let (_, requests) = post(&receiver(keys), example(), |_| 200);
    assert_eq!(requests[0].head[0], "POST /bot1/sendMessage HTTP/1.1");
    assert!(!requests[0].body.contains("Hello"), "{}", requests[0].body);
}

#[test]
fn discord_is_asked_to_confirm_a_message() {
    for (query, expected) in [
        ("", "?wait=true"),
        ("?thread_id=7", "?thread_id=7&wait=true"),
        ("?wait=true", "?wait=true"),
    ] {
        let keys = format!(r#""webhook":"http://SERVER/x{query}","body":"discord""#);
        let (_, requests) = post(&receiver(&keys), example(), |_| 200);
        assert_eq!(requests[0].head[0], format!("POST /x{expected} HTTP/1.1"));
    }
}

#[test]
fn an_explicit_content_type_decides_how_a_template_is_escaped() {
    let mut message = message(&[DOWN]);
    message.events[0].text = "A&B+\"<é".to_string();
    for (content_type, template, expected) in [
        ("Application/X-WWW-Form-Urlencoded", "t={{text}}", "t=A%26B%2B%22%3C%C3%A9"),
        ("application/vnd.api+json; charset=utf-8", "'{{text}}'", r#"'A&B+\"<é'"#),
        ("text/xml", "<t>{{text}}</t>", "<t>A&amp;B+&quot;&lt;é</t>"),
        ("text/plain", "[alert] {{text}}", "[alert] A&B+\"<é"),
    ] {
        let keys = format!(
            r#""webhook":"http://SERVER/","body":"{template}","headers":{{"content-type":"{content_type}"}}"#
        );
        let (_, requests) = post(&receiver(&keys), message.clone(), |_| 200);
        assert_eq!(requests[0].body, expected);
    }
}

#[test]
fn a_link_that_the_service_rejects_is_left_out() {
    for form in ["alertmanager", "pagerduty", "teams", "ntfy", "discord", "{{url}}"] {
        let mut message = message(&[DOWN]);
        message.events[0].url = Some("http://odd/".to_string());
        let url = "http://SERVER/api/v2/alerts/v2/enqueue?routing_key=k";
        let keys = format!(r#""webhook":"{url}","body":"{form}""#);
        let refuse_link = |request: &Request| if request.body.contains("odd") { 422 } else { 200 };
        let (outcome, requests) = post(&receiver(&keys), message.clone(), refuse_link);
        assert_eq!((outcome, requests.len()), (Ok(Receipt::default()), 2), "{form}");
        // Any other failure may have delivered the message.
        assert_eq!(post(&receiver(&keys), message, |_| 504).1.len(), 1, "{form}");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_retry_goes_to_another_address() {
    for keys in [
        r#""webhook":"http://two.example:PORT/""#,
        r#""webhook":"http://elsewhere.example/","proxy":"http://two.example:PORT""#,
        r#""smtp":"smtp://two.example:PORT","from":"a@h","to":["b@h"]"#,
    ] {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let ips = ["127.0.0.1".parse().unwrap(), "127.0.0.2".parse().unwrap()];
        let resolver = Resolver::with(move |_| Ok(ips.to_vec()));
        let server = thread::spawn(move || drop(listener.accept()));
        let rule = rule(&receiver(&keys.replace("PORT", &port.to_string())));
        deliver(&Dialer::new(&resolver), &rule, &example().into(), Path::new("/")).unwrap_err();
        server.join().unwrap();
        let address = format!("two.example:{port}").parse().unwrap();
        let addrs = resolver.resolve(&address, crate::sys::clock::mono()).unwrap();
        assert_eq!(addrs[0].ip(), ips[1], "{keys}");
    }
}

#[test]
fn the_first_server_on_the_way_is_looked_up_ahead_of_need() {
    let dir = tempfile::tempdir().unwrap();
    files::write_password(&dir.path().join("url"), b"https://file.example/t0ken").unwrap();
    for (keys, expected) in [
        (r#""webhook":"https://push.example/""#, "push.example"),
        (r#""webhook_file":"url""#, "file.example"),
        (r#""webhook":"https://push.example/","proxy":"http://proxy.example:1""#, "proxy.example"),
        (r#""smtp":"smtp://mail.example","from":"a@h","to":["b@h"]"#, "mail.example"),
    ] {
        let (sender, lookups) = std::sync::mpsc::channel();
        let resolver = Resolver::with(move |host| {
            sender.send(host.to_string()).unwrap();
            Ok(Vec::new())
        });
        prefetch_server(&resolver, &rule(&receiver(keys)), dir.path(), None);
        assert_eq!(lookups.recv_timeout(Duration::from_mins(1)).unwrap(), expected);
    }
}

#[test]
fn an_address_from_before_a_restart_serves_only_the_same_server() {
    let prefetch = |resolver: &Resolver, host: &str, known| {
        let rule = rule(&receiver(&format!(r#""webhook":"https://{host}/""#)));
        prefetch_server(resolver, &rule, Path::new("."), known)
    };
    let resolve = |resolver: &Resolver, host: &str| {
        let deadline = crate::sys::clock::mono().after(Duration::from_mins(1));
        resolver.resolve(&format!("{host}:443").parse().unwrap(), deadline).ok()
    };
    let working = Resolver::with(|_| Ok(vec![[127, 0, 0, 7].into()]));
    let addrs = resolve(&working, "push.example").unwrap();
    let known = prefetch(&working, "push.example", None);
    assert_eq!(prefetch(&working, "push.example", known), None);

    for (host, expected) in [("push.example", Some(addrs)), ("other.example", None)] {
        let dead =
            Resolver::with(|_| Err(std::io::Error::other("Temporary failure in name resolution")));
        prefetch(&dead, host, known);
        assert_eq!(resolve(&dead, host), expected);
    }
}

#[test]
fn a_cached_receiver_is_reached_after_a_move_and_without_a_name_server() {
    // Nothing listens at the old address, which is in the other family.
    for (cached, answer) in [("::1", Some("127.0.0.1")), ("127.0.0.1", None)] {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let server = thread::spawn(move || {
            let mut stream = listener.accept().unwrap().0;
            Request::read(&stream).unwrap();
            stream.write_all(b"HTTP/1.1 204 X\r\n\r\n").unwrap();
        });
        let resolver = Resolver::with(move |_| match answer {
            Some(ip) => Ok(vec![ip.parse().unwrap()]),
            None => Err(std::io::Error::other("Try again")),
        });
        resolver.answer("push.example", Ok(vec![cached.parse().unwrap()]));
        let answered = crate::sys::clock::mono();
        while crate::sys::clock::mono() == answered {}
        let rule = rule(&receiver(&format!(r#""webhook":"http://push.example:{port}/""#)));
        deliver(&Dialer::new(&resolver), &rule, &example().into(), Path::new("/")).unwrap();
        server.join().unwrap();
    }
}
