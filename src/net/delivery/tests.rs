//! Tests for delivery to programs and webhooks.

use super::*;
use crate::model::alert::{EventKind, PayloadFormat};
use crate::net::delivery::examples::example;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::time::Duration;

fn delivered(way: DeliveryMethod) -> Result<(), DeliveryError> {
    let rule = AlertRule {
        comment: None,
        name: "ops".parse().unwrap(),
        on: EventKind::ALL.to_vec(),
        targets: vec!["*".parse().unwrap()],
        way,
        timeout: Duration::from_secs(20),
        repeat: None,
        group_wait: Duration::ZERO,
    };
    deliver(&Resolver::default(), &rule, &example(), Path::new("/"))
}

#[cfg(unix)]
#[test]
fn a_program_is_run() {
    for (script, expected) in [
        ("grep -q '\"target\":\"db\"'", Ok(())),
        ("exit 7", Err("run /bin/sh: exit status: 7".to_string())),
    ] {
        let argv = ["/bin/sh", "-c", script].map(str::to_string);
        let got = delivered(DeliveryMethod::Run(argv.into()));
        assert_eq!(got.map_err(|failed| failed.error.to_string()), expected);
    }
}

#[test]
fn a_webhook_gets_the_message_in_its_form() {
    for (form, path, content_type) in [
        (PayloadFormat::Json, "/ops", "application/json"),
        (PayloadFormat::Ntfy, "/", "application/json"),
        (PayloadFormat::Template("x".to_string()), "/ops", "text/plain; charset=utf-8"),
    ] {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/ops", listener.local_addr().unwrap());
        let server = std::thread::spawn(move || {
            let (stream, _) = listener.accept().unwrap();
            let lines = BufReader::new(&stream).lines().map(|line| line.unwrap());
            let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            (&stream).write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();
            head
        });
        let url = url.parse().unwrap();
        delivered(DeliveryMethod::Webhook { url, body: form }).unwrap();
        let head = server.join().unwrap();
        assert_eq!(head[0], format!("POST {path} HTTP/1.1"));
        assert!(head.contains(&format!("Content-Type: {content_type}")), "{head:?}");
    }
}
