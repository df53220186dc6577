//! Entry point of `tcpmon-manager`.
#![forbid(unsafe_code)]

fn main() -> std::process::ExitCode {
    tcpmon::manager::main(std::env::args_os().skip(1).collect())
}
