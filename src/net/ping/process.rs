//! Starts `ping` or `traceroute`, reads its output as it arrives, and makes sure that it ends.

use std::io::{self, Read};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use super::output::{Output, Status};
use super::{DELAY_MAX, PingError};
use crate::base::error::tidy_os_message;
use crate::model::Mono;
use crate::net::dial::is_exhaustion;
use crate::sys::{child_process, clock};

/// The maximum number of bytes that are read from each of the program's output streams.
const OUTPUT_BYTES_MAX: usize = 4096;

/// A running program. Dropping it kills and reaps the process.
pub(super) struct Process {
    child: Child,
    started: Mono,
    stdout: Vec<u8>,
    stderr: Vec<u8>,
}

impl Process {
    /// Starts a program from `PATH`. If it is not found there, tries `directory`, in which it is
    /// usually installed.
    pub(super) fn start(
        program: &str,
        directory: &str,
        arguments: &[String],
    ) -> Result<Process, PingError> {
        let spawned = match spawn(program, arguments) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                spawn(&format!("{directory}{program}"), arguments)
            }
            result => result,
        };
        let child = spawned.map_err(explain_spawn_error)?;
        let mut process =
            Process { child, started: clock::mono(), stdout: Vec::new(), stderr: Vec::new() };
        let Child { stdout, stderr, .. } = &mut process.child;
        let result = set_nonblocking(stdout).and_then(|()| set_nonblocking(stderr));
        result.map_err(explain_spawn_error)?;
        Ok(process)
    }

    /// Returns what the program has printed so far, without waiting. Fails if it is still running long
    /// after the `timeout` that it was given.
    pub(super) fn poll(&mut self, timeout: Duration) -> Result<Output, PingError> {
        let elapsed = clock::mono().since(self.started);
        let status = match self.child.try_wait() {
            Ok(None) if elapsed > timeout + DELAY_MAX => {
                return Err(PingError::Exhausted("this host is too busy to run ping".to_string()));
            }
            Ok(None) => Status::Running,
            Ok(Some(status)) => status.code().map_or(Status::Killed, Status::Exited),
            Err(error) => return Err(PingError::Unusable(format!("wait for ping: {error}"))),
        };
        // Reading a pipe on Windows blocks until the program exits, but its `ping` never lingers.
        if cfg!(unix) || status != Status::Running {
            read_available(self.child.stdout.as_mut(), &mut self.stdout);
            read_available(self.child.stderr.as_mut(), &mut self.stderr);
        }
        Ok(Output {
            stdout: complete_text(&self.stdout, status),
            stderr: complete_text(&self.stderr, status),
            status,
            elapsed,
        })
    }

    /// Returns the output once the program has exited, which it should do within `timeout`.
    pub(super) fn wait(mut self, timeout: Duration) -> Result<Output, PingError> {
        loop {
            let output = self.poll(timeout)?;
            if output.status != Status::Running {
                return Ok(output);
            }
            clock::sleep(child_process::poll_interval(output.elapsed));
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Ignore errors, because the process may already have exited and been reaped.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn spawn(path: &str, arguments: &[String]) -> io::Result<Child> {
    let mut command = command(path);
    // Force the C locale, because other locales translate the output and change the decimal
    // separator.
    command.args(arguments).env("LC_ALL", "C");
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()
}

/// Looks for `program` in `PATH` beforehand, which is much cheaper than the C library's attempt to
/// execute it in each directory.
#[cfg(unix)]
fn command(program: &str) -> Command {
    use std::os::unix::process::CommandExt;

    let path = crate::sys::environment::find_program(program);
    let mut command = Command::new(path.unwrap_or_else(|| program.into()));
    command.arg0(program);
    command
}

#[cfg(not(unix))]
fn command(program: &str) -> Command {
    Command::new(program)
}

/// Makes reads from a pipe return at once, which saves a thread for each. The standard library
/// offers this only for sockets, but the system call works on any descriptor.
#[cfg(unix)]
fn set_nonblocking<P>(pipe: &mut Option<P>) -> io::Result<()>
where
    P: From<std::os::fd::OwnedFd> + Into<std::os::fd::OwnedFd>,
{
    if let Some(descriptor) = pipe.take() {
        let socket = std::os::unix::net::UnixStream::from(descriptor.into());
        socket.set_nonblocking(true)?;
        *pipe = Some(P::from(socket.into()));
    }
    Ok(())
}

#[cfg(not(unix))]
fn set_nonblocking<P>(_: &mut Option<P>) -> io::Result<()> {
    Ok(())
}

fn read_available(pipe: Option<&mut impl Read>, bytes: &mut Vec<u8>) {
    if let Some(pipe) = pipe {
        let pipe: &mut dyn Read = pipe;
        // An error normally means that there is nothing more for now. What was read is kept.
        let _ = pipe.take((OUTPUT_BYTES_MAX - bytes.len()) as u64).read_to_end(bytes);
    }
}

/// Decodes a stream, without the line that a running program has only begun.
fn complete_text(bytes: &[u8], status: Status) -> String {
    let len = match status {
        Status::Running => bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1),
        _ => bytes.len(),
    };
    String::from_utf8_lossy(&bytes[..len]).into_owned()
}

fn explain_spawn_error(error: io::Error) -> PingError {
    let cause = tidy_os_message(&error);
    if is_exhaustion(&error) {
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
