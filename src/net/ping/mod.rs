//! Sends ICMP echo requests by running the system's `ping`, because the standard library has no
//! ICMP sockets.
//!
//! Each invocation sends one echo request. The destination is passed as an IP address, never as a
//! host name, so no text from a configuration reaches the command line.

mod output;
mod variants;

use std::io::{self, Read};
use std::net::IpAddr;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::base::error::tidy_os_message;
use crate::net::dial::is_exhaustion;
use crate::sys::{child_process, clock};
use output::Output;
use variants::Variant;

/// The maximum number of `ping` processes at once. Each takes two file descriptors in this process.
const RUNNING_MAX: usize = 1024;
/// The maximum number of bytes that are read from each of the program's output streams.
const OUTPUT_BYTES_MAX: u64 = 4096;

/// How long [`echo`] waits beyond the timeout for the program to exit by itself.
const EXIT_GRACE: Duration = Duration::from_secs(1);

static RUNNING: AtomicUsize = AtomicUsize::new(0);

/// One echo request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct EchoRequest {
    /// The destination. The caller must already have checked that the agent's `--allow` option
    /// permits it.
    pub(crate) addr: IpAddr,
    /// How long to wait for a reply. Some implementations of `ping` round it up to whole seconds,
    /// or ignore it.
    pub(crate) timeout: Duration,
    /// The number of hops after which routers discard the request, or `None` for the system's
    /// default.
    pub(crate) ttl: Option<u8>,
}

/// The outcome of an echo request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum EchoOutcome {
    /// The destination replied. Contains the round-trip time that `ping` printed.
    Reply(Duration),
    /// The request's TTL expired at the router with this address. BusyBox's `ping` reports such
    /// requests as lost instead.
    TimeExceeded(IpAddr),
    /// This host or a router could not deliver the request, for the given reason.
    Unreachable {
        reason: String,
        /// The sender of the ICMP error, if there was one.
        router: Option<IpAddr>,
    },
    Lost,
}

/// The reason why an echo request could not be sent. It reveals nothing about the destination.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum PingError {
    /// The program is missing, lacks permission or behaves unexpectedly. The text includes a remedy.
    Unusable(String),
    /// This host is out of processes, file descriptors or memory.
    Exhausted(String),
}

/// Sends one echo request and waits for its outcome. This may block for up to one second beyond the
/// request's timeout.
pub(crate) fn echo(request: EchoRequest) -> Result<EchoOutcome, PingError> {
    let mut ping = Ping::start(request)?;
    // Wait beyond the timeout for `ping` to exit. On the BSDs it prints an ICMP error immediately,
    // but its output can be read only after it has exited.
    let deadline = clock::mono().after(request.timeout + EXIT_GRACE);
    let _ = child_process::wait(&mut ping.child, deadline);
    ping.poll().unwrap_or(Ok(EchoOutcome::Lost))
}

/// A running `ping`. Dropping it kills and reaps the process.
pub(crate) struct Ping {
    child: Child,
    addr: IpAddr,
    variant: &'static Variant,
}

impl Ping {
    /// Spawns the `ping` program without waiting for a reply.
    pub(crate) fn start(request: EchoRequest) -> Result<Ping, PingError> {
        Ping::start_on(0, request)
    }

    /// Like [`Ping::start`], for a link-local destination on the interface with the index `scope_id`.
    /// Zero selects no interface.
    pub(crate) fn start_on(scope_id: u32, request: EchoRequest) -> Result<Ping, PingError> {
        if RUNNING.load(Ordering::Relaxed) >= RUNNING_MAX {
            return Err(PingError::Exhausted(format!("{RUNNING_MAX} pings are already running")));
        }
        let request = EchoRequest { addr: request.addr.to_canonical(), ..request };
        let variant = Variant::of(std::env::consts::OS, request.addr);
        let mut arguments = variant.arguments(request);
        if let (Some(destination), 1..) = (arguments.last_mut(), scope_id) {
            *destination += &format!("%{scope_id}");
        }
        let child = spawn(variant, &arguments).map_err(|error| explain_spawn_error(&error))?;
        RUNNING.fetch_add(1, Ordering::Relaxed);
        Ok(Ping { child, addr: request.addr, variant })
    }

    /// Returns the outcome, or `None` if the program is still waiting for a reply.
    pub(crate) fn poll(&mut self) -> Option<Result<EchoOutcome, PingError>> {
        match self.child.try_wait() {
            Ok(status) => Some(self.read_outcome(status?)),
            Err(error) => Some(Err(PingError::Unusable(format!("wait for ping: {error}")))),
        }
    }

    fn read_outcome(&mut self, status: ExitStatus) -> Result<EchoOutcome, PingError> {
        let stdout = read_text(self.child.stdout.take());
        let stderr = read_text(self.child.stderr.take());
        let output = Output { stdout: &stdout, stderr: &stderr, exit_code: status.code() };
        (self.variant.parse)(output, self.addr).map_err(PingError::Unusable)
    }
}

impl Drop for Ping {
    fn drop(&mut self) {
        // Ignore errors, because the process may already have exited and been reaped.
        let _ = self.child.kill();
        let _ = self.child.wait();
        RUNNING.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Starts the ping program from `PATH`. If it is not found there, tries the directory in which it
/// is usually installed.
fn spawn(variant: &Variant, arguments: &[String]) -> io::Result<Child> {
    match spawn_at(variant.program, arguments) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            spawn_at(&format!("{}{}", variant.directory, variant.program), arguments)
        }
        result => result,
    }
}

fn spawn_at(path: &str, arguments: &[String]) -> io::Result<Child> {
    let mut command = Command::new(path);
    // Force the C locale, because other locales translate the output and change the decimal
    // separator.
    command.args(arguments).env("LC_ALL", "C");
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()
}

fn explain_spawn_error(error: &io::Error) -> PingError {
    let cause = tidy_os_message(&error.to_string());
    if is_exhaustion(error) {
        return PingError::Exhausted(format!("cannot start ping: {cause}"));
    }
    PingError::Unusable(match error.kind() {
        io::ErrorKind::NotFound => {
            "the ping program was not found; install it (iputils-ping on Debian) or add it to PATH"
                .to_string()
        }
        // Suggest `CAP_NET_RAW`. `ping` often has this file capability, and Linux refuses to start
        // it if the capability is missing from the service's or container's bounding set.
        _ => format!(
            "cannot start ping: {cause}; install a ping that this user may run, and allow \
             CAP_NET_RAW in the service or container"
        ),
    })
}

fn read_text(stream: Option<impl Read>) -> String {
    let mut bytes = Vec::new();
    if let Some(stream) = stream {
        // Ignore a read error, because the parser reports incomplete output.
        let _ = stream.take(OUTPUT_BYTES_MAX).read_to_end(&mut bytes);
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests;
