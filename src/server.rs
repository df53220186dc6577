//! The `tcpmon-server` program: a TCP test target that can be slow, unresponsive or down on demand.
//! It keeps no state, so it is safe to kill at any time.

use std::ffi::OsString;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use crate::base::error::{Result, tidy_os_message};
use crate::base::keyword::words;
use crate::base::units::{format_duration, format_latency, parse_duration};
use crate::model::{micros, script};
use crate::net::listen;
use crate::net::stream::TimedStream;
use crate::sys::cli::{self, Args, EarlyExit, Program};
use crate::sys::threads::{self, Pool, SMALL_STACK_BYTES, STACK_BYTES, Thread};
use crate::sys::{clock, log};

/// Maximum number of concurrent connections. Further ones wait in the kernel's accept queue.
const CONNECTIONS_MAX: usize = 1024;
/// The idle timeout of a connection.
const IDLE_TIMEOUT: Duration = Duration::from_mins(1);
const READ_LEN: usize = 4096;

pub(crate) const PROGRAM: Program = Program {
    name: "tcpmon-server",
    about: "A TCP test target that can simulate failures.",
    usage: &["tcpmon-server [OPTION]..."],
    opts: &[
        "--listen ADDR[-LASTPORT]...  address to listen on: IP:PORT, a port on loopback, or a \
         range such as 127.0.0.1:9000-9099; port 0 picks a free one; may be repeated (default: 127.0.0.1:65433)",
        "--mode MODE  how to handle connections; see below (default: echo)",
        r"--banner TEXT  text to send in banner mode; accepts the escapes \r \n \t \\ and \xHH (default: tcpmon-server ready\r\n)",
        "--delay D  wait before each response, or before closing in close mode (default: 0s)",
        "--flap UP,DOWN  alternate between listening for UP and refusing connections for DOWN, such as 30s,5s",
        "--quiet  do not log connections",
    ],
    more: "modes:\n  echo    send back all received data\n  banner  send the banner, then discard all received data\n  silent  discard all received data and never respond\n  close   close the connection immediately",
    positionals_max: 0,
};

words! {
    /// What the server does with a connection.
    enum Mode {
        Echo = "echo",
        Banner = "banner",
        Silent = "silent",
        Close = "close",
    }
}

/// The settings that apply to every connection.
struct Behaviour {
    mode: Mode,
    banner: Vec<u8>,
    /// The delay before each response.
    delay: Duration,
    is_quiet: bool,
}

/// Runs the server. `args` excludes the program name.
pub fn main(args: Vec<OsString>) -> ExitCode {
    cli::run(&PROGRAM, args, run)
}

/// Binds every `--listen` address, prints the bound addresses, and serves connections until the
/// process is killed or an error occurs.
fn run(args: Args) -> Result<ExitCode, EarlyExit> {
    let behaviour = Arc::new(Behaviour {
        mode: args.value("--mode", str::parse)?,
        banner: args.value("--banner", script::unescape)?,
        delay: args.value("--delay", parse_duration)?,
        is_quiet: args.flag("--quiet"),
    });
    let flap = args.parsed("--flap", parse_flap)?;
    let mut addresses = Vec::new();
    for text in args.all("--listen") {
        let invalid = |expected: String| cli::invalid_value_error("--listen", &expected, text);
        addresses.extend(parse_range(text).map_err(invalid)?);
    }
    if addresses.is_empty() {
        // Use the option's default value.
        addresses = args.value("--listen", parse_range)?;
    }
    let listeners = addresses.into_iter().map(listen::bind).collect::<Result<Vec<_>>>()?;
    let bound = listeners.iter().map(listen::local_addr).collect::<Result<Vec<_>>>()?;
    for addr in &bound {
        cli::print(&format!("listening on {addr}\n"));
    }
    accept(listeners, &bound, &behaviour, flap)?;
    Ok(ExitCode::SUCCESS)
}

/// Accepts connections forever. With `flap`, the listeners alternate between open and closed for
/// the given durations; established connections are unaffected.
fn accept(
    mut listeners: Vec<TcpListener>,
    bound: &[SocketAddr],
    behaviour: &Arc<Behaviour>,
    flap: Option<(Duration, Duration)>,
) -> Result<()> {
    let pool = Pool::new("connection", STACK_BYTES, CONNECTIONS_MAX);
    loop {
        let stopped = Arc::new(AtomicBool::new(false));
        let mut threads = Vec::new();
        for listener in listeners {
            let stopped = stopped.clone();
            let pool = pool.clone();
            let behaviour = behaviour.clone();
            // A port range may need a thousand of these threads.
            threads.push(threads::start("listener", SMALL_STACK_BYTES, move || {
                listen::serve_until(&stopped, &listener, &pool, move |stream, peer| {
                    serve(stream, peer, &behaviour)
                })
            })?);
        }

        // Without `--flap`, the listeners stay open forever.
        let (up, down) = flap.unwrap_or((Duration::MAX, Duration::ZERO));
        clock::sleep(up);
        for addr in bound {
            listen::stop(&stopped, *addr);
        }
        threads.into_iter().for_each(Thread::join);
        log::line(format_args!("closed for {}", format_duration(down)));
        clock::sleep(down);
        listeners = bound.iter().copied().map(listen::bind).collect::<Result<_>>()?;
        log::line(format_args!("open for {}", format_duration(up)));
    }
}

/// Parses a `--listen` value, which is an address or a port range.
fn parse_range(text: &str) -> Result<Vec<SocketAddr>, String> {
    let expected = "expected IP:PORT or IP:PORT-LASTPORT such as \"127.0.0.1:9000-9099\"";
    let (first, last) = text.rsplit_once('-').unzip();
    let first = listen::parse_address(first.unwrap_or(text)).map_err(|_| expected)?;
    let last = last.map_or(Ok(first.port()), str::parse).map_err(|_| expected)?;
    if last < first.port() {
        return Err("expected a range that starts with the lower port".to_string());
    }
    let ports = first.port()..=last;
    Ok(ports.map(|port| SocketAddr::new(first.ip(), port)).collect())
}

/// Parses a `--flap` value into the up time and the down time.
fn parse_flap(text: &str) -> Result<(Duration, Duration), String> {
    let (up, down) = text.split_once(',').ok_or("expected two durations such as \"30s,5s\"")?;
    Ok((parse_duration(up)?, parse_duration(down)?))
}

/// Serves one connection and logs how it ended.
fn serve(stream: TcpStream, peer: SocketAddr, behaviour: &Behaviour) {
    let port = stream.local_addr().map_or(0, |addr| addr.port());
    let start = clock::mono();
    let outcome = match respond(&mut TimedStream::new(stream, start), behaviour) {
        Ok(()) => "closed".to_string(),
        Err(error) => tidy_os_message(&error),
    };
    if !behaviour.is_quiet {
        let duration = format_latency(micros(clock::mono().since(start)));
        log::line(format_args!(
            "connection from {peer} on port {port}: {outcome} after {duration}"
        ));
    }
}

/// Handles a connection according to the server's mode. Returns when the client closes the
/// connection, or after the delay in `close` mode. Fails if the connection is idle for too long.
fn respond(stream: &mut TimedStream, behaviour: &Behaviour) -> io::Result<()> {
    stream.set_timeout(behaviour.delay + IDLE_TIMEOUT);
    if matches!(behaviour.mode, Mode::Banner | Mode::Close) {
        clock::sleep(behaviour.delay);
    }
    match behaviour.mode {
        Mode::Close => return Ok(()),
        Mode::Banner => stream.write_all(&behaviour.banner)?,
        Mode::Echo | Mode::Silent => {}
    }
    let mut buffer = [0; READ_LEN];
    loop {
        let len = stream.read(&mut buffer)?;
        if len == 0 {
            return Ok(());
        }
        stream.set_timeout(behaviour.delay + IDLE_TIMEOUT);
        if behaviour.mode == Mode::Echo {
            clock::sleep(behaviour.delay);
            stream.write_all(&buffer[..len])?;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn port_ranges_include_both_ends() {
        let ports = |text| {
            let ports = parse_range(text).map(|range| range.iter().map(SocketAddr::port).collect());
            ports.unwrap_or_else(|_| Vec::new())
        };
        assert_eq!(ports("127.0.0.1:9000-9002"), [9000, 9001, 9002]);
        assert_eq!(ports("[::1]:65535-65535"), [65535]);
        assert_eq!(ports("0.0.0.0:0"), [0]);
        for bad in ["localhost:1", "127.0.0.1", "127.0.0.1:1-65536", "127.0.0.1:1-x"] {
            assert!(ports(bad).is_empty(), "{bad}");
        }
    }

    #[test]
    fn reversed_port_ranges_are_rejected() {
        for reversed in ["127.0.0.1:9099-9000", "[::1]:9001-9000", "127.0.0.1:9000-0"] {
            let error = parse_range(reversed).unwrap_err();
            assert_eq!(error, "expected a range that starts with the lower port");
        }
    }
}
