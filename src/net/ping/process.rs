//! Starts the `ping` program, reads its output, and makes sure that it ends.

use std::io::{self, BufRead, BufReader, Read};
use std::net::IpAddr;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use super::output::{self, Output};
use super::variants::Variant;
use super::{EchoOutcome, PingError};
use crate::base::error::tidy_os_message;
use crate::net::dial::is_exhaustion;
use crate::sys::threads::{self, STACK_BYTES};
use crate::sys::{child_process, clock};

/// The maximum number of bytes that are read from each of the program's output streams.
const OUTPUT_BYTES_MAX: u64 = 4096;

/// A `ping` process. Dropping it kills and reaps the process.
pub(super) struct Process {
    child: Child,
}

impl Process {
    /// Starts the program from `PATH`. If it is not found there, tries the directory in which it is
    /// usually installed.
    pub(super) fn start(variant: &Variant, arguments: &[String]) -> Result<Process, PingError> {
        let spawned = match spawn(variant.program, arguments) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                spawn(&format!("{}{}", variant.directory, variant.program), arguments)
            }
            result => result,
        };
        let child = spawned.map_err(|error| explain_spawn_error(&error))?;
        Ok(Process { child })
    }

    /// Returns the output, or `None` if the process is still running.
    pub(super) fn poll(&mut self) -> Result<Option<Output>, PingError> {
        self.wait(Duration::ZERO)
    }

    /// Returns the output, or `None` if the process is still running after `timeout`.
    pub(super) fn wait(&mut self, timeout: Duration) -> Result<Option<Output>, PingError> {
        let status = child_process::wait(&mut self.child, clock::mono().after(timeout))
            .map_err(|error| PingError::Unusable(format!("wait for ping: {error}")))?;
        Ok(status.map(|status| Output {
            stdout: read_text(self.child.stdout.take()),
            stderr: read_text(self.child.stderr.take()),
            exit_code: status.code(),
        }))
    }

    /// Reads the output while the process is running, and stores the first outcome that it prints.
    /// The thread that does so ends with the process at the latest.
    pub(super) fn watch(
        &mut self,
        destination: IpAddr,
    ) -> Result<Arc<OnceLock<EchoOutcome>>, PingError> {
        let stdout = self.child.stdout.take().expect("stdout is piped, and is read only once");
        let cell = Arc::new(OnceLock::new());
        let shared = Arc::clone(&cell);
        let read = move || {
            let lines = BufReader::new(stdout.take(OUTPUT_BYTES_MAX)).lines();
            let outcome =
                lines.map_while(Result::ok).find_map(|line| output::parse_line(&line, destination));
            shared.get_or_init(|| outcome.unwrap_or(EchoOutcome::Lost));
        };
        match threads::start("ping-output", STACK_BYTES, read) {
            Ok(_) => Ok(cell),
            Err(error) => Err(PingError::Exhausted(error.to_string())),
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
