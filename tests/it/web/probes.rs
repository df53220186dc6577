//! Tests on-demand probes while many servers are unresponsive.

use std::io::Write;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Command;

use super::{Running, Site, fs, get, http_of, program, until};

/// Has an agent wait for so many servers that say nothing, until it ends.
fn wait_for_silent(http: SocketAddr, silent: SocketAddr, count: usize) -> Vec<TcpStream> {
    let ask = |_| {
        let mut stream = TcpStream::connect(http).unwrap();
        write!(stream, "GET /probe?module=banner&target={silent} HTTP/1.1\r\n\r\n").unwrap();
        stream
    };
    (0..count).map(ask).collect()
}

/// An agent that may have so many files and connections.
fn agent(site: &Site, name: &str, files: usize) -> (Running, SocketAddr) {
    let modules = r#"{"modules":[{"name":"banner","timeout":"2m","script":[{"expect":"x"}]}]}"#;
    fs::write(site.path("modules.json"), modules).unwrap();
    let mut command = Command::new("sh");
    command.args(["-c", &format!("ulimit -n {files} && exec \"$0\" \"$@\"")]);
    command.arg(program("tcpmon-agent").get_program()).args(["--data", name, "--modules"]);
    command.args(["modules.json", "--allow", "127.0.0.0/8", "--listen", "127.0.0.1:0"]);
    let command = command.args(["--http", "127.0.0.1:0"]).current_dir(site.path(""));
    let mut agent = Running::start(command);
    let http = http_of(&mut agent);
    (agent, http)
}

#[test]
fn a_probe_waits_for_no_others_and_is_told_if_they_are_too_many() {
    let site = Site::new(1);
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let silent = silent.local_addr().map(|at| (silent, at)).unwrap();
    let healthy = format!("/probe?target={}", site.ports[0]);
    let (_agent, http) = agent(&site, "large", 1_000);
    let _others = wait_for_silent(http, silent.1, 300);
    get(http, &healthy).status(200).has("\nprobe_success 1\n");
    let (_agent, http) = agent(&site, "small", 300);
    let mut others = wait_for_silent(http, silent.1, 100);
    let refused = until("refused", || {
        // On a busy machine, some of them may have ended.
        others.extend(wait_for_silent(http, silent.1, 1));
        Some(get(http, &healthy)).filter(|got| got.status != 200)
    });
    refused.status(503).has("too many probes in progress: not enough file descriptors");
    // Whoever watches the agent still gets an answer.
    get(http, "/metrics").status(200).has("tcpmon_build_info{program=\"tcpmon-agent\"");
}
