//! Entry point of `tcpmon-server`.
#![forbid(unsafe_code)]

fn main() -> std::process::ExitCode {
    tcpmon::server::main(std::env::args_os().skip(1).collect())
}
