//! Tests a listener's connection limit, shutdown and error handling.

use std::io::{Read, Write};
use std::sync::mpsc;
use std::thread;

use super::*;

/// How long a test waits before it fails.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(10);

fn echoed(mut stream: &TcpStream, byte: u8) -> bool {
    let mut answer = [0];
    stream.write_all(&[byte]).unwrap();
    stream.read_exact(&mut answer).unwrap();
    answer == [byte]
}

/// With a limit of two, the third connection is served when one of the others has ended. A stop
/// closes only the listener.
#[test]
fn excess_connections_wait_and_a_stop_keeps_open_ones() {
    let listener = bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let addr = local_addr(&listener).unwrap();
    let is_over = Arc::new(AtomicBool::new(false));
    let (sender, served) = mpsc::channel();
    let over = Arc::clone(&is_over);
    let accepting = thread::spawn(move || {
        let pool = Pool::new("test", STACK_BYTES, 2);
        serve_until(&over, &listener, &pool, move |mut stream, peer| {
            sender.send(peer).unwrap();
            let mut byte = [0];
            while stream.read(&mut byte).unwrap_or(0) == 1 {
                let _ = stream.write_all(&byte);
            }
        });
    });
    let mut streams: Vec<_> = (0..3).map(|_| TcpStream::connect(addr).unwrap()).collect();
    let first_two = [0, 1].map(|_| served.recv_timeout(SCRIPT_TIMEOUT).unwrap());
    let third = streams.iter().position(|s| !first_two.contains(&s.local_addr().unwrap())).unwrap();
    assert!(served.try_recv().is_err());
    let third = streams.remove(third);
    assert!(echoed(&streams[0], b'x'));
    drop(streams.remove(0));
    assert_eq!(served.recv_timeout(SCRIPT_TIMEOUT).unwrap(), third.local_addr().unwrap());
    drop(streams);
    stop(&is_over, addr);
    accepting.join().unwrap();
    let refused = TcpStream::connect(addr).unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::ConnectionRefused);
    assert!(echoed(&third, b'y'));
}

#[test]
fn handlers_have_enough_stack_for_the_deepest_json() {
    let half = crate::base::json::DEPTH_MAX / 2 - 1;
    let (open, close) = ("[{\"a\":".repeat(half), "}]".repeat(half));
    let line = format!("{{\"type\":\"hello\",\"x\":{open}1{close}}}");
    let (sender, results) = mpsc::channel();
    let job = move || {
        let parsed = crate::base::json::parse(line.as_bytes()).is_ok();
        let message = crate::net::link::protocol::Message::parse(line.as_bytes()).is_ok();
        let config =
            crate::model::config::parse_agent_config(line.as_bytes(), &Default::default()).is_ok();
        sender.send((parsed, message, config)).unwrap();
    };
    Pool::new("test", STACK_BYTES, 1).run(job).unwrap();
    assert_eq!(results.recv().unwrap(), (true, false, false));
}

#[test]
fn listen_addresses_are_checked_and_named_in_errors() {
    assert!(parse_address("[::1]:0").is_ok());
    for bad in ["", "localhost:1", "127.0.0.1", ":1", "127.0.0.1:65536"] {
        assert!(parse_address(bad).unwrap_err().starts_with("expected IP:PORT"));
    }
    let held = bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let addr = local_addr(&held).unwrap();
    let error = bind(addr).unwrap_err().to_string();
    assert!(error.starts_with(&format!("listen on {addr}: ")), "{error}");
    for (bound, at) in [("0.0.0.0:7", "127.0.0.1:7"), ("[::]:7", "[::1]:7")] {
        assert_eq!(reachable(bound.parse().unwrap()), at.parse().unwrap());
    }
}
