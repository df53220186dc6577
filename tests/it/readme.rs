//! Checks that the menu, the fleet file and the live view in the README's tryout are real.
//!
//! [`guide`](super::guide) runs the README's commands, and the suite `menu` follows the tryout on
//! terminals.

use std::fs;
use std::net::SocketAddr;

use tcpmon::testing::{FRAME, send_request};

use super::support::{Running, Site, own_loopback, program, run, until};

const README: &str = include_str!("../../README.md");

/// The escape sequences with which a frame begins, and with which each of its lines ends.
const CURSOR_HOME: &str = "\x1b[H";
const ERASE_REST_OF_LINE: &str = "\x1b[K";

/// Returns the README's code block that contains `text`, without its fences.
fn block_with(text: &str) -> &'static str {
    let mut blocks = README.split("\n```").skip(1).step_by(2);
    let block = blocks.find(|block| block.contains(text));
    let block = block.unwrap_or_else(|| panic!("the README has no block with {text:?}"));
    block.split_once('\n').unwrap().1
}

/// Returns whether `word` is a time or a duration, which differs from run to run. A count is not.
fn is_measurement(word: &str) -> bool {
    word.starts_with(|c: char| c.is_ascii_digit()) && word.parse::<u32>().is_err()
}

/// Returns the words of each line of `screen`, with a placeholder for each measurement.
fn without_measurements(screen: &str) -> Vec<Vec<&str>> {
    let mut lines = Vec::new();
    for line in screen.lines() {
        let words = line.split_whitespace();
        lines.push(words.map(|word| if is_measurement(word) { "#" } else { word }).collect());
    }
    lines
}

fn shows_state(frame: &str, target: &str, state: &str) -> bool {
    without_measurements(frame).iter().any(|words| words.starts_with(&[target, state]))
}

#[test]
fn the_menu_opens_as_shown() {
    let site = Site::new(0);
    let menu = run(&mut site.manager(&[]));
    menu.code(0).stdout_has(block_with("menu>"));
}

#[test]
fn the_file_gives_the_live_view_that_is_shown() {
    let site = Site::new(1);
    // This host may have no `ping`.
    let ping = site.path("ping");
    fs::write(&ping, "#!/bin/sh\necho '64 bytes from 127.0.0.1: seq=0 ttl=64 time=0.05 ms'")
        .unwrap();
    fs::set_permissions(&ping, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    let mut command = program("tcpmon-agent");
    command
        .args(["--listen", "127.0.0.1:0", "--name", "laptop", "--data"])
        .arg(site.path("laptop"));
    let mut agent = Running::start(command.env("PATH", site.path("")));
    let address = agent.listening();
    let closed = SocketAddr::from((own_loopback(), 9));
    // The menu adds this key when it finds an agent on the default port, which a test can't use.
    let agents = format!(r#"{{ "agents": [ {{ "name": "laptop", "address": "{address}" }} ],"#);
    let fleet = block_with(r#""targets""#)
        .replace("127.0.0.1:9", &closed.to_string())
        .replace("127.0.0.1:65433", &site.ports[0].to_string())
        .replacen('{', &agents, 1);
    site.write_fleet(&fleet);
    let _manager = site.serve(&[]);

    let frame = until("the states of all targets", || {
        let frame = send_request(&site.path("manager"), &[FRAME, "0", "80", "24", ""]).unwrap()?;
        let frame = frame.replace(CURSOR_HOME, "").replace(ERASE_REST_OF_LINE, "");
        let states = [("web", "up"), ("shop", "down"), ("self", "up")];
        let is_decided = states.iter().all(|(target, state)| shows_state(&frame, target, state));
        is_decided.then_some(frame)
    });
    // The README leaves out the events and the footer at the bottom of the screen.
    let shown = without_measurements(block_with("TARGET "));
    assert_eq!(without_measurements(&frame)[..shown.len()], shown, "{frame}");
}
