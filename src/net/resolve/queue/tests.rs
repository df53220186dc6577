//! Tests that lookups share the threads fairly.

use super::*;

fn start_all(queue: &mut LookupQueue) -> Vec<Ticket> {
    std::iter::from_fn(|| queue.start_next()).collect()
}

#[test]
fn hanging_domains_and_retries_leave_threads_for_other_names() {
    let mut queue = LookupQueue::new(16);
    for number in 0..1_000 {
        queue.push(&format!("host{number}.vpn.example.org"), false);
    }
    assert_eq!(start_all(&mut queue).len(), 8);

    for number in 0..1_000 {
        queue.push(&format!("www.site{number}.example"), true);
    }
    assert_eq!(start_all(&mut queue).len(), 4);

    queue.push("shop.example.org", false);
    assert_eq!(&*queue.start_next().unwrap().host, "shop.example.org");
}

#[test]
fn every_lookup_runs_once_within_the_thread_limit() {
    let mut queue = LookupQueue::new(4);
    for number in 0..100 {
        queue.push(&format!("host{number}.zone{}", number % 7), number % 5 == 0);
    }

    let mut running = VecDeque::from(start_all(&mut queue));
    let mut finished = std::collections::HashSet::new();
    while let Some(ticket) = running.pop_front() {
        queue.finish(&ticket);
        assert!(finished.insert(ticket.host));
        running.extend(start_all(&mut queue));
        assert!(running.len() <= 4);
    }
    assert_eq!(finished.len(), 100);
    assert!(queue.groups.is_empty() && queue.turns.is_empty());
}
