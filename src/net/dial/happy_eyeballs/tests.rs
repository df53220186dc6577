//! Tests which address wins a race. 127.0.0.2 never responds, 127.0.0.3 responds late, and
//! 127.0.0.4 refuses the connection.

use std::net::TcpListener;
use std::thread;

use super::*;

static LOST: (Mutex<Vec<SocketAddr>>, Condvar) = (Mutex::new(Vec::new()), Condvar::new());

fn connect(addr: &SocketAddr, left: Duration) -> io::Result<TcpStream> {
    match addr.ip().to_string().as_str() {
        "127.0.0.2" => {
            thread::park_timeout(left);
            return Err(io::ErrorKind::TimedOut.into());
        }
        "127.0.0.3" => thread::park_timeout(left / 2),
        "127.0.0.4" => return Err(io::ErrorKind::ConnectionRefused.into()),
        _ => {}
    }
    TcpStream::connect_timeout(addr, left)
}

fn lose(_: TcpStream, addr: SocketAddr, _: Duration) {
    LOST.0.lock().unwrap().push(addr);
    LOST.1.notify_all();
}

#[test]
fn the_first_answer_wins_and_later_ones_are_left_properly() {
    let listener = TcpListener::bind("0.0.0.0:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    for (hosts, winner, tries, slow) in [
        (&[1, 2][..], Some(1), 1, None),
        (&[4, 1], Some(1), 2, None),
        (&[2, 4, 1], Some(1), 3, Some(2)),
        (&[3, 1], Some(1), 2, Some(3)),
        (&[2, 2, 2, 2, 3], Some(3), 5, Some(2)),
        (&[2, 4], None, 2, None),
    ] {
        let addr = |host: &u8| SocketAddr::from(([127, 0, 0, *host], port));
        let addrs: Vec<SocketAddr> = hosts.iter().map(addr).collect();
        let deadline = clock::mono().after(Duration::from_secs(1));
        let outcome = race(&addrs, deadline, connect, lose);
        let won = outcome.attempt.result.is_ok().then_some(outcome.attempt.addr);
        let expected = (winner.as_ref().map(addr), tries, slow.as_ref().map(addr));
        let slow = outcome.slow.map(|(addr, _)| addr);
        assert_eq!((won, outcome.tries, slow), expected, "{hosts:?}");
        if winner.is_none() {
            let error = outcome.attempt.result.unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused, "it says more than silence");
        }
    }
    let late = SocketAddr::from(([127, 0, 0, 3], port));
    let lost = LOST.0.lock().unwrap();
    let waited = LOST.1.wait_timeout_while(lost, Duration::from_secs(20), |l| !l.contains(&late));
    assert!(!waited.unwrap().1.timed_out());
}

#[test]
fn the_most_informative_failure_is_reported_in_any_order() {
    use io::ErrorKind::{ConnectionRefused, Other, OutOfMemory, TimedOut};
    let addrs = [1, 2].map(|host| SocketAddr::from(([127, 0, 0, host], 1)));
    for (weaker, stronger) in
        [(Other, TimedOut), (TimedOut, ConnectionRefused), (ConnectionRefused, OutOfMemory)]
    {
        for kinds in [[weaker, stronger], [stronger, weaker]] {
            let attempts = addrs.iter().zip(kinds).map(|(addr, kind)| Attempt {
                addr: *addr,
                took: Duration::ZERO,
                result: Err(kind.into()),
            });
            let outcome = choose_outcome(&addrs, attempts.collect(), Duration::ZERO, lose);
            assert_eq!(outcome.attempt.result.unwrap_err().kind(), stronger, "{kinds:?}");
        }
    }
}
