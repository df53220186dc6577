//! The `tcpmon-server` program: a TCP server to monitor, which can be slow, silent or down. It has no
//! state that a kill could damage.

use std::ffi::OsString;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use crate::cli::{self, Args, Fail, Program};
use crate::clock;
use crate::error::{Result, plain};
use crate::log;
use crate::model::micros;
use crate::net::listen;
use crate::net::stream::TimedStream;
use crate::script;
use crate::threads::{self, Pool, STACK_BYTES, Thread};
use crate::units::{duration_text, latency_text, parse_duration};
use crate::words::words;

/// Most connections that are served at once. Others wait in the kernel.
const CONNECTIONS_MAX: usize = 1024;
/// A connection without traffic is closed after this time.
const IDLE_MAX: Duration = Duration::from_secs(60);
const READ_LEN: usize = 4096;
/// Stack of a thread that only accepts; a range makes a thousand of them.
const LISTENER_STACK_BYTES: usize = 64 * 1024;

/// The program, for manuals and completions.
pub const PROGRAMS: &[&Program] = &[&PROGRAM];

const PROGRAM: Program = Program {
    name: "tcpmon-server",
    about: "A TCP server to monitor, for trying out how failures look.",
    usage: &["tcpmon-server [OPTION]..."],
    opts: &[
        "--listen ADDR[-LASTPORT]  where to listen: IP:PORT, or a range such as \
         127.0.0.1:9000-9099; port 0 picks a free one; may be repeated (default: 127.0.0.1:65433)",
        "--mode MODE  what to do with a connection, see below (default: echo)",
        r"--banner TEXT  what mode banner says; \r \n \t \\ and \xHH stand for bytes (default: tcpmon-server ready\r\n)",
        "--delay D  wait before each answer (mode close: before closing) (default: 0s)",
        "--flap UP,DOWN  listen for UP, refuse connections for DOWN, and so on, such as 30s,5s",
        "--quiet  do not log connections",
    ],
    more: "modes:\n  echo    send back what comes\n  banner  send a line at once, then read and ignore what comes\n  silent  read and ignore what comes\n  close   close at once",
    free_max: 0,
};

words! {
    /// What the server does with a connection.
    pub enum Mode {
        Echo = "echo",
        Banner = "banner",
        Silent = "silent",
        Close = "close",
    }
}

/// How every connection is treated.
struct Behaviour {
    mode: Mode,
    banner: Vec<u8>,
    /// Waited before each answer.
    delay: Duration,
    is_quiet: bool,
}

/// Runs the program with its arguments (without its own name).
pub fn main(args: Vec<OsString>) -> ExitCode {
    cli::run(&PROGRAM, args, run)
}

fn run(args: Args) -> Result<ExitCode, Fail> {
    let plan = Arc::new(Behaviour {
        mode: args.value("--mode", str::parse)?,
        banner: args.value("--banner", script::unescape)?,
        delay: args.value("--delay", parse_duration)?,
        is_quiet: args.flag("--quiet"),
    });
    let flap = args.parsed("--flap", flap)?;
    let mut addresses = Vec::new();
    for text in args.all("--listen") {
        addresses.extend(range(text).map_err(|expected| cli::wrong("--listen", &expected, text))?);
    }
    if addresses.is_empty() {
        addresses = args.value("--listen", range)?;
    }
    let listeners = addresses.into_iter().map(listen::bind).collect::<Result<Vec<_>>>()?;
    let bound = listeners.iter().map(listen::local_addr).collect::<Result<Vec<_>>>()?;
    bound.iter().for_each(|addr| cli::print(&format!("listening on {addr}\n")));
    accept(listeners, &bound, &plan, flap)?;
    Ok(ExitCode::SUCCESS)
}

/// Accepts connections for as long as the process lives. With `flap`, the listeners are closed and
/// opened in turn, and connections go on.
fn accept(
    mut listeners: Vec<TcpListener>,
    bound: &[SocketAddr],
    plan: &Arc<Behaviour>,
    flap: Option<(Duration, Duration)>,
) -> Result<()> {
    let pool = Pool::new("connection", STACK_BYTES, CONNECTIONS_MAX);
    loop {
        let is_over = Arc::new(AtomicBool::new(false));
        let start = |listener| {
            let (is_over, pool, plan) = (is_over.clone(), pool.clone(), plan.clone());
            let handler = move |stream, peer| serve(stream, peer, &plan);
            let work = move || listen::serve_until(&is_over, &listener, &pool, handler);
            threads::start("listener", LISTENER_STACK_BYTES, work)
        };
        let threads = listeners.into_iter().map(start).collect::<Result<Vec<_>>>()?;
        let (up, down) = flap.unwrap_or((Duration::MAX, Duration::ZERO));
        clock::sleep(up);
        bound.iter().for_each(|addr| listen::stop(&is_over, *addr));
        threads.into_iter().for_each(Thread::join);
        log::line(format_args!("closed for {}", duration_text(down)));
        clock::sleep(down);
        listeners = bound.iter().copied().map(listen::bind).collect::<Result<_>>()?;
        log::line(format_args!("open for {}", duration_text(up)));
    }
}

/// The addresses of one `--listen`.
fn range(text: &str) -> Result<Vec<SocketAddr>, String> {
    let (first, last) = match text.rsplit_once('-') {
        Some((first, last)) => (first, last.parse::<u16>().ok()),
        None => (text, Some(0)),
    };
    let (first, last) = first.parse::<SocketAddr>().ok().zip(last).ok_or_else(|| {
        "expected IP:PORT or IP:PORT-LASTPORT such as \"127.0.0.1:9000-9099\"".to_string()
    })?;
    let ports = first.port()..=last.max(first.port());
    Ok(ports.map(|port| SocketAddr::new(first.ip(), port)).collect())
}

fn flap(text: &str) -> Result<(Duration, Duration), String> {
    let (up, down) = text.split_once(',').ok_or("expected two durations such as \"30s,5s\"")?;
    Ok((parse_duration(up)?, parse_duration(down)?))
}

/// Serves one connection until it ends, and logs it.
fn serve(stream: TcpStream, peer: SocketAddr, plan: &Behaviour) {
    let port = stream.local_addr().map_or(0, |addr| addr.port());
    let began = clock::mono();
    let ended = match talk(&mut TimedStream::new(stream, began), plan) {
        Ok(()) => "closed".to_string(),
        Err(error) => plain(&error.to_string()),
    };
    if !plan.is_quiet {
        let lasted = latency_text(micros(clock::mono().since(began)));
        log::line(format_args!("{peer} on port {port}: {ended} after {lasted}"));
    }
}

fn talk(stream: &mut TimedStream, plan: &Behaviour) -> io::Result<()> {
    stream.deadline = clock::mono().after(plan.delay + IDLE_MAX);
    if matches!(plan.mode, Mode::Banner | Mode::Close) {
        clock::sleep(plan.delay);
    }
    match plan.mode {
        Mode::Close => return Ok(()),
        Mode::Banner => stream.write_all(&plan.banner)?,
        Mode::Echo | Mode::Silent => {}
    }
    let mut buffer = [0; READ_LEN];
    loop {
        let len = stream.read(&mut buffer)?;
        if len == 0 {
            return Ok(());
        }
        stream.deadline = clock::mono().after(plan.delay + IDLE_MAX);
        if plan.mode == Mode::Echo {
            clock::sleep(plan.delay);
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
            let ports = range(text).map(|range| range.iter().map(SocketAddr::port).collect());
            ports.unwrap_or_else(|_| Vec::new())
        };
        assert_eq!(ports("127.0.0.1:9000-9002"), [9000, 9001, 9002]);
        assert_eq!(ports("[::1]:65535-65535"), [65535]);
        assert_eq!(ports("0.0.0.0:0"), [0]);
        for bad in ["localhost:1", "127.0.0.1", "127.0.0.1:1-65536", "127.0.0.1:1-x"] {
            assert!(ports(bad).is_empty(), "{bad}");
        }
    }
}
