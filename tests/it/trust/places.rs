//! Tests that idle or slow unauthenticated connections can't lock out agents, managers or browsers.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use super::{INTERVAL, LISTEN, dialled, dials_in};
use crate::support::{Site, Stream, get, is_long, until};

/// More than there are places for connections of agents and managers.
const STRANGERS: usize = 80;
/// More than there are places for HTTP.
const VISITORS: usize = 360;
/// Longest wait for eight answers over HTTP while strangers hold all places. On an idle machine they
/// take 8 s. If each waited until a stranger has to leave, it would be longer than this. The
/// time depends on the machine, so only the `torture` suite checks it.
const ANSWERS_WITHIN: Duration = Duration::from_mins(1);

/// Connections that each say the same and then wait. When one is closed, another takes its place.
struct Crowd {
    is_over: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl Crowd {
    /// Returns once all have connected.
    fn gather(addr: SocketAddr, count: usize, says: &'static str) -> Crowd {
        let is_over = Arc::new(AtomicBool::new(false));
        let connect = move || {
            let mut stream = TcpStream::connect(addr).ok()?;
            stream.set_read_timeout(Some(Duration::from_millis(100))).unwrap();
            stream.write_all(says.as_bytes()).ok().map(|()| stream)
        };
        let stay = |_| {
            let (over, mut stream) = (Arc::clone(&is_over), connect());
            std::thread::spawn(move || {
                while !over.load(Ordering::SeqCst) {
                    let read = stream.as_mut().map(|stream| stream.read(&mut [0; 64]));
                    let is_open = match read {
                        Some(Ok(count)) => count > 0,
                        Some(Err(error)) => error.kind() == std::io::ErrorKind::WouldBlock,
                        None => false,
                    };
                    if !is_open {
                        stream = connect();
                    }
                }
            })
        };
        let threads = (0..count).map(stay).collect();
        Crowd { is_over, threads }
    }
}

impl Drop for Crowd {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::SeqCst);
        self.threads.drain(..).for_each(|thread| drop(thread.join()));
    }
}

/// All come from one address, as behind a NAT.
#[test]
fn idle_strangers_keep_neither_agent_nor_manager_out() {
    let site = Site::new(1);
    site.keygen(&[]);
    site.keygen(&["--agent", "attic"]);
    site.keygen(&["--agent", "porch"]);
    let mut attic = site.agent_with("attic", &[&LISTEN[..], &["--key-file", "attic.key"]].concat());
    let at = attic.listening();
    let defaults = format!(r#"{INTERVAL},"key_file":"master.key""#);
    site.fleet_of(&[dialled("attic", at, None), dials_in("porch", None)], &defaults, 1);
    let _before_the_manager = Crowd::gather(at, STRANGERS, "");
    let mut manager = site.serve(&LISTEN);
    let to = manager.listening();
    let _before_the_agent = Crowd::gather(to, STRANGERS, "{");
    let _porch =
        site.agent_with("porch", &["--key-file", "porch.key", "--manager", &to.to_string()]);
    site.grows("attic", 2);
    site.grows("porch", 2);
}

#[test]
fn idle_visitors_keep_no_browser_out_and_close_no_open_page() {
    let site = Site::new(1);
    let http = ["--http", "127.0.0.1:0"];
    let mut attic = site.agent_with("attic", &[&LISTEN[..], &http].concat());
    site.fleet(&[("attic", attic.listening())], 1, "200ms");
    let mut manager = site.serve(&http);
    let [of_agent, of_manager] = [&mut attic, &mut manager].map(|program| {
        let line = program.stdout.line("http on ");
        line.strip_prefix("http on ").unwrap().parse().unwrap()
    });
    until("an answer", || (get(of_manager, "/healthz").status == 200).then_some(()));
    let mut page = Stream::open(of_manager, "/?live");
    page.event("t0");
    for (addr, says) in [(of_agent, ""), (of_manager, "GET / HTTP/1.1\r\n")] {
        let _crowd = Crowd::gather(addr, VISITORS, says);
        let began = Instant::now();
        for _ in 0..8 {
            get(addr, "/healthz").status(200);
        }
        assert!(!is_long() || began.elapsed() < ANSWERS_WITHIN, "{:?}", began.elapsed());
    }
    page.event("");
}
