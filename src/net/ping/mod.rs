//! Sends ICMP echo requests by running the system's `ping`, because the standard library has no
//! ICMP sockets.
//!
//! Each invocation sends one echo request. The destination is passed as an IP address, never as a
//! host name, so no text from a configuration reaches the command line.

mod installed;
mod output;
mod process;
mod variants;

use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crate::model::Mono;
use crate::sys::{child_process, clock};
pub(crate) use installed::check_ttl_support;
use process::Process;
use variants::Variant;

/// How long to wait beyond the timeout for the program to exit by itself. On the BSDs it prints an
/// ICMP error immediately, but its output can be read only after it has exited.
const EXIT_GRACE: Duration = Duration::from_secs(1);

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
    /// The request's TTL expired at the router with this address. Some implementations of `ping`
    /// report such requests as lost instead; see [`check_ttl_support`].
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
pub(crate) enum PingError {
    /// The program is missing, lacks permission or behaves unexpectedly. The text includes a remedy.
    Unusable(String),
    /// This host is out of processes, file descriptors or memory.
    Exhausted(String),
}

/// Sends one echo request and waits for its outcome. This may block for up to one second beyond the
/// request's timeout.
pub(crate) fn echo(request: EchoRequest) -> Result<EchoOutcome, PingError> {
    let started = clock::mono();
    let mut ping = Ping::start(request)?;
    loop {
        clock::sleep(child_process::poll_interval(clock::mono().since(started)));
        if let Some(outcome) = ping.poll() {
            return outcome;
        }
    }
}

/// An echo request that is waiting for its outcome. Dropping it kills and reaps the process.
pub(crate) struct Ping {
    request: EchoRequest,
    scope_id: u32,
    deadline: Mono,
    variant: &'static Variant,
    process: Process,
    /// The outcome of a request that is being repeated after an ICMP redirect.
    repeated: Option<Arc<OnceLock<EchoOutcome>>>,
}

impl Ping {
    /// Spawns the `ping` program without waiting for a reply.
    pub(crate) fn start(request: EchoRequest) -> Result<Ping, PingError> {
        Ping::start_on(0, request)
    }

    /// Like [`Ping::start`], for a link-local destination on the interface with the index `scope_id`.
    /// Zero selects no interface.
    pub(crate) fn start_on(scope_id: u32, request: EchoRequest) -> Result<Ping, PingError> {
        let request = EchoRequest { addr: request.addr.to_canonical(), ..request };
        let deadline = clock::mono().after(request.timeout);
        let variant = Variant::of(installed::last_known(), request.addr);
        let process = Process::start(variant, &variant.arguments(request, scope_id))?;
        Ok(Ping { request, scope_id, deadline, variant, process, repeated: None })
    }

    /// Returns the outcome, or `None` if the request is still waiting for a reply. There is an
    /// outcome one second after the request's timeout at the latest.
    pub(crate) fn poll(&mut self) -> Option<Result<EchoOutcome, PingError>> {
        let is_overdue = clock::mono() >= self.deadline.after(EXIT_GRACE);
        match self.advance() {
            Ok(None) if is_overdue => Some(Ok(EchoOutcome::Lost)),
            result => result.transpose(),
        }
    }

    fn advance(&mut self) -> Result<Option<EchoOutcome>, PingError> {
        if let Some(outcome) = &self.repeated {
            return Ok(outcome.get().cloned());
        }
        let Some(output) = self.process.poll()? else { return Ok(None) };
        match (self.variant.parse)(&output, self.request.addr) {
            Ok(EchoOutcome::Lost) if self.ended_early(&output.stdout) => self.repeat()?,
            Ok(outcome) => return Ok(Some(outcome)),
            Err(text) => {
                // The program may have rejected its options, because it isn't the one we assumed.
                let variant = Variant::of(installed::identify()?, self.request.addr);
                if std::ptr::eq(variant, self.variant) {
                    return Err(PingError::Unusable(text));
                }
                let arguments = variant.arguments(self.remaining_request(), self.scope_id);
                self.process = Process::start(variant, &arguments)?;
                self.variant = variant;
            }
        }
        Ok(None)
    }

    /// Returns whether the program took an ICMP redirect for the answer to its only request, and
    /// exited while the reply could still arrive.
    fn ended_early(&self, stdout: &str) -> bool {
        self.variant.counts_redirects
            && output::has_icmp_message(stdout)
            && clock::mono() < self.deadline
    }

    /// Sends the request again, with options that keep the program running after a redirect. The
    /// first request doesn't count, since nobody was listening for its reply.
    fn repeat(&mut self) -> Result<(), PingError> {
        let arguments = self.variant.lasting_arguments(self.remaining_request(), self.scope_id);
        self.process = Process::start(self.variant, &arguments)?;
        self.repeated = Some(self.process.watch(self.request.addr)?);
        Ok(())
    }

    fn remaining_request(&self) -> EchoRequest {
        EchoRequest { timeout: self.deadline.since(clock::mono()), ..self.request }
    }
}

#[cfg(test)]
mod tests;
