//! Sends ICMP echo requests by running the system's `ping`, because the standard library has no
//! ICMP sockets.
//!
//! Each invocation sends one echo request. The destination is passed as an IP address, never as a
//! host name, so no text from a configuration reaches the command line. The program is stopped as
//! soon as it has printed the answer, because some implementations linger after an ICMP error.
//!
//! On a busy host, the program may take longer to start than the request's timeout. A request is
//! therefore lost only if the program says so, or if the timeout has passed since its first output.
//! iputils and BusyBox buffer that until they exit, which they do after whole seconds.

mod installed;
mod output;
mod process;
mod routers;
mod variants;

use std::net::IpAddr;
use std::time::Duration;

use crate::model::Mono;
use crate::sys::{child_process, clock};
use output::Status;
use process::Process;
pub use routers::find_router;
use variants::Variant;

/// How long a program may run beyond its timeout before this host counts as overloaded. Some versions
/// of `ping6` add ten seconds by themselves.
const DELAY_MAX: Duration = Duration::from_secs(15);

/// One echo request.
#[derive(Debug, Clone, Copy)]
pub struct EchoRequest {
    /// The destination. The caller must already have checked that the agent's `--allow` option
    /// permits it.
    pub addr: IpAddr,
    /// How long to wait for a reply. Some implementations of `ping` round it up to whole seconds,
    /// or ignore it.
    pub timeout: Duration,
    /// The number of hops after which routers discard the request, or `None` for the system's
    /// default.
    pub ttl: Option<u8>,
}

/// The outcome of an echo request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EchoOutcome {
    /// The destination replied. Contains the round-trip time that `ping` printed or, if the reply
    /// was too damaged for that, the time until it was read.
    Reply(Duration),
    /// The request's TTL expired at the router with this address. Some implementations of `ping`
    /// report such requests as lost instead; see [`find_router`].
    TimeExceeded(IpAddr),
    /// This host or a router could not deliver the request, or another host answered it.
    Unreachable {
        reason: String,
        /// The sender of the ICMP error, if there was one.
        router: Option<IpAddr>,
    },
    Lost,
}

/// The reason why an echo request could not be sent. It reveals nothing about the destination.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PingError {
    /// The program is missing, lacks permission or behaves unexpectedly. The text includes a remedy.
    Unusable(String),
    /// This host is out of processes, file descriptors or memory, or too busy to run the program.
    Exhausted(String),
}

/// Sends one echo request and waits for its outcome. This may block for up to [`DELAY_MAX`] beyond
/// the request's timeout.
pub fn echo(request: EchoRequest) -> Result<EchoOutcome, PingError> {
    let started = clock::mono();
    let mut ping = Ping::start(request, 0)?;
    loop {
        clock::sleep(child_process::poll_interval(clock::mono().since(started)));
        if let Some(outcome) = ping.poll() {
            return outcome;
        }
    }
}

/// An echo request that is waiting for its outcome. Dropping it kills and reaps the process.
pub struct Ping {
    request: EchoRequest,
    scope_id: u32,
    /// When the timeout ends, once a program has shown that it is running.
    deadline: Option<Mono>,
    variant: &'static Variant,
    process: Process,
    /// Whether the request has been repeated after an ICMP redirect.
    is_repeated: bool,
}

impl Ping {
    /// Spawns the `ping` program without waiting for a reply.
    ///
    /// `scope_id` selects the interface for a link-local IPv6 address, and is otherwise 0.
    pub fn start(request: EchoRequest, scope_id: u32) -> Result<Ping, PingError> {
        let request = EchoRequest { addr: request.addr.to_canonical(), ..request };
        let variant = Variant::of(installed::last_known(), request.addr);
        let process = variant.start(&variant.arguments(request, scope_id))?;
        Ok(Ping { request, scope_id, deadline: None, variant, process, is_repeated: false })
    }

    /// Returns the outcome, or `None` if the request is still waiting for a reply.
    pub fn poll(&mut self) -> Option<Result<EchoOutcome, PingError>> {
        self.advance().transpose()
    }

    fn advance(&mut self) -> Result<Option<EchoOutcome>, PingError> {
        // Read the clock first, so that a reply isn't missed if this thread is held up in between.
        let is_overdue = self.deadline.is_some_and(|deadline| clock::mono() >= deadline);
        let output = self.process.poll(self.request.timeout)?;
        if !output.stdout.is_empty() {
            self.deadline.get_or_insert(clock::mono().after(self.request.timeout));
        }
        match (self.variant.parse)(&output, self.request.addr) {
            Ok(EchoOutcome::Lost) if is_overdue => return Ok(Some(EchoOutcome::Lost)),
            Ok(EchoOutcome::Lost) if output.status == Status::Running => {}
            Ok(EchoOutcome::Lost) if self.ended_early(&output.stdout) => {
                self.repeat(output.elapsed)?
            }
            Ok(outcome) => return Ok(Some(outcome)),
            Err(text) => {
                // The program may have rejected its options, because it isn't the one we assumed.
                let variant = Variant::of(installed::identify()?, self.request.addr);
                if std::ptr::eq(variant, self.variant) {
                    return Err(PingError::Unusable(text));
                }
                let arguments = variant.arguments(self.request, self.scope_id);
                self.process = variant.start(&arguments)?;
                self.variant = variant;
                self.deadline = None;
            }
        }
        Ok(None)
    }

    /// Returns whether the program took an ICMP redirect for the answer to its only request, and
    /// exited while the reply could still arrive.
    fn ended_early(&self, stdout: &str) -> bool {
        self.variant.counts_redirects && !self.is_repeated && output::has_icmp_message(stdout)
    }

    /// Sends the request again, with options that keep the program running after a redirect. The
    /// first request doesn't count, since nobody was listening for its reply. It `took` about as long as
    /// the program needs to start.
    fn repeat(&mut self, took: Duration) -> Result<(), PingError> {
        let arguments = self.variant.lasting_arguments(self.request, self.scope_id);
        self.process = self.variant.start(&arguments)?;
        self.deadline = Some(clock::mono().after(took + self.request.timeout));
        self.is_repeated = true;
        Ok(())
    }
}

#[cfg(test)]
mod tests;
