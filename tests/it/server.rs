//! Tests the modes, delays, flapping and error messages of `tcpmon-server`.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use crate::support::{Running, SCRIPT_TIMEOUT, own_loopback, program, run, until};

/// How long a test waits to see that nothing comes.
const MOMENT: Duration = Duration::from_millis(100);

fn server(args: &[&str]) -> (Running, SocketAddr) {
    let mut command = program("tcpmon-server");
    command.arg(format!("--listen={}:0", own_loopback()));
    let mut running = Running::start(command.args(args));
    let addr = running.listening();
    (running, addr)
}

fn connect(addr: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(addr).unwrap();
    stream.set_read_timeout(Some(SCRIPT_TIMEOUT)).unwrap();
    stream
}

fn read(stream: &mut TcpStream, len: usize) -> Vec<u8> {
    let mut bytes = vec![0; len];
    stream.read_exact(&mut bytes).unwrap();
    bytes
}

/// Whether the server says nothing for a moment.
fn is_silent(stream: &mut TcpStream) -> bool {
    stream.set_read_timeout(Some(MOMENT)).unwrap();
    let outcome = stream.read(&mut [0; 16]);
    outcome.is_err_and(|e| matches!(e.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut))
}

/// Whether a byte sent comes back.
fn echoes(stream: &mut TcpStream) -> bool {
    let mut byte = [0];
    stream.write_all(b"x").is_ok() && matches!(stream.read(&mut byte), Ok(1)) && byte == *b"x"
}

#[test]
fn each_mode_does_what_it_says() {
    let (mut echo, addr) = server(&[]);
    let mut stream = connect(addr);
    let peer = stream.local_addr().unwrap();
    stream.write_all(b"\0\xff").unwrap();
    assert_eq!(read(&mut stream, 2), b"\0\xff");
    drop(stream);
    echo.stderr.line(&format!(" {peer} on port {}: closed after ", addr.port()));

    let (_banner, addr) = server(&["--mode=banner", r"--banner=220 \x41\n"]);
    let mut stream = connect(addr);
    assert_eq!(read(&mut stream, 6), b"220 A\n");
    stream.write_all(b"more").unwrap();
    assert!(is_silent(&mut stream));

    let (_silent, addr) = server(&["--mode=silent"]);
    let mut stream = connect(addr);
    stream.write_all(b"hello").unwrap();
    assert!(is_silent(&mut stream));

    let (_close, addr) = server(&["--mode=close"]);
    assert_eq!(connect(addr).read(&mut [0; 16]).unwrap(), 0);
}

#[test]
fn delay_comes_before_each_answer() {
    for mode in ["echo", "banner", "close"] {
        let (_server, addr) = server(&["--mode", mode, "--delay", "200ms"]);
        let began = Instant::now();
        let mut stream = connect(addr);
        if mode == "echo" {
            stream.write_all(b"x").unwrap();
        }
        let answered = stream.read(&mut [0; 16]).is_ok_and(|len| len > 0);
        assert_eq!(answered, mode != "close", "{mode}");
        assert!(began.elapsed() >= Duration::from_millis(200), "{mode}: {:?}", began.elapsed());
    }
}

#[test]
fn flapping_refuses_and_serves_in_turn() {
    let (mut server, addr) = server(&["--quiet", "--flap", "1s,1s"]);
    // A slow test may miss a phase, so it waits for each one to come round.
    let serves = || {
        until("an open port", || {
            let mut stream = TcpStream::connect(addr).ok()?;
            echoes(&mut stream).then_some(stream)
        })
    };
    let mut before = serves();
    for _ in 0..2 {
        until("a refusal", || {
            TcpStream::connect(addr).err().filter(|e| e.kind() == ErrorKind::ConnectionRefused)
        });
        serves();
    }
    assert!(echoes(&mut before), "an open connection goes on");
    assert!(server.alive());
}

#[test]
fn flapping_logs_each_change_once_it_is_in_effect() {
    let (mut closing, addr) = server(&["--flap", "1s,1h"]);
    let (mut cycling, _) = server(&["--flap", "1s,1s"]);
    closing.stderr.line(" closed for 1h");
    assert_eq!(TcpStream::connect(addr).unwrap_err().kind(), ErrorKind::ConnectionRefused);
    cycling.stderr.line(" closed for 1s");
    cycling.stderr.line(" open for 1s");
}

#[test]
fn the_server_ends_if_one_of_its_addresses_is_in_use() {
    let (_first, taken) = server(&[]);
    let mut command = program("tcpmon-server");
    command.args(["--listen=127.0.0.1:0", "--listen", &taken.to_string()]);
    let done = run(&mut command);
    let error = format!("tcpmon-server: listen on {taken}: ");
    assert!(done.code(1).stderr.starts_with(&error), "{done}");
    assert_eq!(done.stdout, "");
}

#[test]
fn wrong_arguments_exit_with_code_2() {
    for (args, expected) in [
        (&["--lisen", "x"][..], "unknown option --lisen: did you mean --listen?"),
        (&["--listen", "x"], "--listen: expected IP:PORT or IP:PORT-LASTPORT"),
        (&["--mode", "\u{1b}"], "--mode: expected \"echo\", \"banner\""),
        (&["--flap", "1s"], "--flap: expected two durations"),
        (&["x"], "unexpected argument \"x\""),
    ] {
        let done = run(program("tcpmon-server").args(args));
        done.code(2).stderr_has(&format!("tcpmon-server: {expected}"));
        assert_eq!(done.stdout, "");
        assert!(!done.stderr.contains('\u{1b}'), "{done}");
    }
}
