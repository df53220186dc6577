//! The cached state of one host name, and the classification of lookup errors.
//!
//! Addresses stay valid until a name server returns a different answer, so that probing continues
//! while lookups fail. A negative answer (no such name, or no address) applies only to the caller
//! that was waiting for it. It is reused for later callers only if a second lookup has confirmed
//! it, or if it took so long that they can't expect a newer one in time.
//!
//! A name whose lookups fail for a minute while the resolver answers other names is *broken*. Its
//! users can't reach it either, so it loses its addresses.
//!
//! This module does no I/O: the caller performs lookups and passes in the time.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use super::control::Control;
use crate::base::error::tidy_os_message;
use crate::base::sort::CompactSort;
use crate::model::{FailureKind, Mono};

/// How long an answer is used before the name is looked up again.
pub const FRESH_FOR: Duration = Duration::from_secs(20);
/// The minimum pause before a failed lookup is repeated in the background (RFC 9520, section 3.2).
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// Maximum age at which cached addresses are used immediately, with any refresh done in the
/// background. If they are older, the caller waits for a new lookup.
const RECENT_FOR: Duration = Duration::from_mins(5);
/// How long lookups must keep failing before cached addresses are considered stale. The first
/// failure can come up to [`FRESH_FOR`] after the name server goes down, so the total delay is
/// about half a minute.
const STALE_AFTER: Duration = Duration::from_secs(20);
/// How long a lookup may be pending before it counts as failing.
const HANGING_AFTER: Duration = Duration::from_secs(3);
/// A lookup that takes this long may outlast the probe that waits for it. Avahi takes five seconds
/// to report that a device is gone.
const SLOW_AFTER: Duration = Duration::from_secs(1);
/// How long the name servers must keep rejecting a short name before its addresses are dropped.
const REJECTED_FOR: Duration = Duration::from_secs(5);
/// How long a name must fail while the resolver works before it is broken. This outlasts the
/// failures that a resolver has cached during an outage of its own.
pub const BROKEN_AFTER: Duration = Duration::from_mins(1);
/// How long an answer for another name shows that the resolver works. One is due every ten seconds.
const CONTROL_VALID_FOR: Duration = Duration::from_secs(12);
/// How long to wait for the verdict on a name, which needs a lookup to end.
const SUSPECT_FOR: Duration = Duration::from_mins(3);
/// The maximum number of addresses cached for a name. It also limits the list of preferred
/// addresses, which are tried first because they have accepted connections before.
const ADDRS_MAX: usize = 32;

/// The prefix that the standard library adds to the text of `gai_strerror`.
const STD_PREFIX: &str = "failed to lookup address information: ";
/// The error messages for `EAI_NONAME` and `EAI_NODATA`. These errors are recognised by their text
/// because the standard library does not expose their codes.
const NEGATIVE_TEXTS: [(&str, &str); 8] = [
    ("name or service not known", NO_NAME), // glibc
    ("name does not resolve", NO_NAME),     // musl, FreeBSD 14
    ("hostname nor servname provided, or not known", NO_NAME), // older FreeBSD, NetBSD
    ("nodename nor servname provided, or not known", NO_NAME), // macOS
    ("name or service is not known", NO_NAME), // OpenBSD
    ("no address associated with hostname", NO_ADDRESS), // glibc, FreeBSD
    ("name has no usable address", NO_ADDRESS), // musl
    ("no address associated with name", NO_ADDRESS), // OpenBSD
];
/// The Windows error codes for a name that does not exist or has no address: `WSAHOST_NOT_FOUND`
/// and `WSANO_DATA`.
const NEGATIVE_CODES: [(i32, &str); 2] = [(11001, NO_NAME), (11004, NO_ADDRESS)];

const NO_NAME: &str = "there is no such name";
const NO_ADDRESS: &str = "the name has no address";
const ONLY_UNSPECIFIED: &str = "the name has no address, only 0.0.0.0 or ::, as if it were blocked";
const NO_ANSWER: &str = "no name server gave an answer";
const BROKEN: &str = "the name server works, but gives only errors or no reply for this name; \
    check its domain's name servers and DNSSEC";
/// The errors for a name without a dot, and for one in `.local`, that the name servers reject while
/// they answer other queries.
pub(super) const SHORT_NAME_REJECTED: &str = "the name server works, but does not know this name";
pub(super) const LOCAL_NAME_REJECTED: &str = "the name server does not serve .local names";
/// The error for a name whose device has stopped answering multicast queries.
pub(super) const NO_DEVICE: &str = "no device answers to this name any more";

/// A name server's answer.
#[derive(Debug, Clone, PartialEq, Eq)]
enum DnsAnswer {
    Addrs(Vec<IpAddr>),
    /// The name does not exist or has no address. The text states which.
    Negative(&'static str),
}

impl DnsAnswer {
    /// Interprets the result of a lookup. Fails with the reason if no name server answered.
    fn from_lookup(result: io::Result<Vec<IpAddr>>) -> Result<DnsAnswer, String> {
        let resolved = match result {
            Ok(resolved) => resolved,
            Err(error) => return interpret_error(&error).map(DnsAnswer::Negative),
        };
        if resolved.is_empty() {
            return Ok(DnsAnswer::Negative(NO_ADDRESS));
        }

        let mut addrs = Vec::new();
        for addr in resolved {
            // A connection to the unspecified address would reach this host instead.
            let is_usable = !addr.to_canonical().is_unspecified();
            if is_usable && !addrs.contains(&addr) && addrs.len() < ADDRS_MAX {
                addrs.push(addr);
            }
        }
        if addrs.is_empty() {
            return Ok(DnsAnswer::Negative(ONLY_UNSPECIFIED));
        }
        Ok(DnsAnswer::Addrs(addrs))
    }

    /// Returns whether this answer adds nothing to `previous`: either all of its addresses are in
    /// `previous`, or both answers are negative.
    fn repeats(&self, previous: &DnsAnswer) -> bool {
        match (self, previous) {
            (DnsAnswer::Addrs(addrs), DnsAnswer::Addrs(previous_addrs)) => {
                addrs.iter().all(|addr| previous_addrs.contains(addr))
            }
            (DnsAnswer::Negative(_), DnsAnswer::Negative(_)) => true,
            _ => false,
        }
    }
}

/// The cache entry of one name.
#[derive(Debug, Default)]
pub struct CachedName {
    /// The latest answer, and when it was first received. Repeats of the answer don't update the
    /// time.
    answer: Option<(DnsAnswer, Mono)>,
    /// The error from the latest lookup, if that lookup got no answer.
    failure: Option<String>,
    /// When the latest lookup finished.
    finished_at: Option<Mono>,
    /// Whether the latest lookup took [`SLOW_AFTER`] or longer.
    was_slow: bool,
    /// Whether any lookup has returned addresses.
    has_ever_resolved: bool,
    /// When the pending lookup was requested, or `None` if no lookup is queued or running.
    pending_since: Option<Mono>,
    /// When the current series of unanswered lookups began. Any answer from a name server resets
    /// this to `None`.
    pub(super) unanswered_since: Option<Mono>,
    /// Whether the name itself is to blame for those lookups.
    is_broken: bool,
    /// The addresses that have accepted connections, most recent first.
    pub preferred: Vec<SocketAddr>,
    /// The addresses that have missed their latest pings or queries, and how many.
    missed: Vec<(SocketAddr, u32)>,
}

impl CachedName {
    /// Adds an address from an earlier run. It is as old as can be, so callers first wait for a lookup.
    pub(super) fn remember(&mut self, ip: IpAddr) {
        self.answer.get_or_insert((DnsAnswer::Addrs(vec![ip]), Mono(0)));
    }

    /// Returns whether a lookup has finished at or after `since`.
    pub fn was_looked_up_since(&self, since: Mono) -> bool {
        self.finished_at.is_some_and(|at| at >= since)
    }

    /// Returns how long ago the latest lookup finished.
    pub(super) fn age(&self, now: Mono) -> Option<Duration> {
        self.finished_at.map(|at| now.since(at))
    }

    /// Returns whether a lookup is queued or running.
    pub fn is_pending(&self) -> bool {
        self.pending_since.is_some()
    }

    pub(super) fn last_lookup_failed(&self) -> bool {
        self.failure.is_some()
    }

    /// Returns whether the latest lookup has ended with an answer, which may be negative, or has
    /// shown that the name is broken.
    pub(super) fn is_answered(&self) -> bool {
        self.is_broken || (self.answer.is_some() && !self.is_unconfirmed())
    }

    pub(super) fn is_broken(&self) -> bool {
        self.is_broken
    }

    pub(super) fn has_ever_resolved(&self) -> bool {
        self.has_ever_resolved
    }

    /// Returns whether a background lookup should start now.
    pub fn needs_refresh(&self, now: Mono) -> bool {
        let pause = if self.last_lookup_failed() { RETRY_AFTER } else { FRESH_FOR };
        !self.is_pending() && self.age(now).is_none_or(|age| age >= pause)
    }

    /// Returns whether the latest DNS answer contained any addresses.
    pub fn has_addrs(&self) -> bool {
        self.address_count().is_some()
    }

    pub(super) fn address_count(&self) -> Option<usize> {
        match &self.answer {
            Some((DnsAnswer::Addrs(ips), _)) => Some(ips.len()),
            _ => None,
        }
    }

    /// Returns whether the cached addresses are recent enough to be used without waiting for a
    /// lookup.
    pub fn has_recent_addrs(&self, now: Mono) -> bool {
        self.has_addrs() && self.age(now).is_some_and(|age| age < RECENT_FOR)
    }

    /// Returns whether the latest lookup is pending or has failed, unless the name is broken.
    pub(super) fn is_unconfirmed(&self) -> bool {
        !self.is_broken && (self.is_pending() || self.last_lookup_failed())
    }

    /// Returns whether the resolver has worked ever since the lookups began to fail, so that the
    /// name will soon be either answered or broken.
    pub(super) fn is_suspect(&self, control: &Control) -> bool {
        let (Some(since), Some(answered)) = (self.unanswered_since, &control.answered) else {
            return false;
        };
        answered.start <= since.after(STALE_AFTER)
            && (since..since.after(SUSPECT_FOR)).contains(&answered.end)
    }

    /// Decides whether the name is broken, after a lookup has finished. It stays so until it gets an
    /// answer or the resolver fails too, however rarely it is looked up.
    pub(super) fn assign_blame(&mut self, control: &Control, now: Mono) {
        let (Some(since), Some(answered)) = (self.unanswered_since, &control.answered) else {
            self.is_broken = false;
            return;
        };
        let has_lasted = now.since(answered.start.max(since)) >= BROKEN_AFTER;
        if has_lasted && now.since(answered.end) <= CONTROL_VALID_FOR {
            self.is_broken = true;
            self.answer = None;
        }
    }

    /// Returns whether addresses are cached, but lookups have been failing or hanging for
    /// [`STALE_AFTER`].
    ///
    /// At least one lookup must also fail or hang after that time has elapsed. Otherwise, a single
    /// failure would make the entry stale just because no further lookup was attempted.
    pub(super) fn is_stale(&self, now: Mono) -> bool {
        let Some(since) = self.unanswered_since else { return false };
        let stale_at = since.after(STALE_AFTER);
        let still_failed = self.was_looked_up_since(stale_at);
        let waited = self.pending_since.map(|requested| now.since(requested.max(stale_at)));
        let still_hangs = waited.is_some_and(|waited| waited >= HANGING_AFTER);
        self.has_addrs() && (still_failed || still_hangs)
    }

    /// Forgets earlier lookup failures, so that only failures from `now` on can make the cached
    /// addresses stale.
    pub(super) fn disregard_failures(&mut self, now: Mono) {
        self.unanswered_since = if self.is_pending() { Some(now) } else { None };
    }

    /// Records that a lookup has been requested.
    pub fn begin_lookup(&mut self, now: Mono) {
        self.pending_since = Some(now);
        self.unanswered_since.get_or_insert(now);
    }

    /// Records the result of a lookup. If no name server answered, the previous answer is kept.
    pub fn finish_lookup(&mut self, result: io::Result<Vec<IpAddr>>, now: Mono) {
        self.was_slow = self.pending_since.take().is_some_and(|at| now.since(at) >= SLOW_AFTER);
        self.finished_at = Some(now);
        let answer = match DnsAnswer::from_lookup(result) {
            Ok(answer) if self.outweighs(&answer, now) => {
                self.failure = Some(NO_ANSWER.to_string());
                return;
            }
            Ok(answer) => answer,
            Err(failure) => {
                self.failure = Some(failure);
                return;
            }
        };

        let first_given = match &self.answer {
            Some((previous, first_given)) if answer.repeats(previous) => *first_given,
            _ => now,
        };
        self.answer = Some((answer, first_given));
        self.failure = None;
        self.unanswered_since = None;
        self.has_ever_resolved |= self.has_addrs();
    }

    /// Returns whether the cached addresses are better evidence than `answer`. That is the case if
    /// a short name has only just been rejected, or if a `.local` name has worked before.
    fn outweighs(&self, answer: &DnsAnswer, now: Mono) -> bool {
        let is_weak = match answer {
            DnsAnswer::Negative(SHORT_NAME_REJECTED) => {
                self.unanswered_since.is_none_or(|since| now.since(since) < REJECTED_FOR)
            }
            DnsAnswer::Negative(LOCAL_NAME_REJECTED) => true,
            _ => false,
        };
        is_weak && self.has_addrs()
    }

    /// Returns the cached addresses, preferred ones first.
    ///
    /// `since` is when the caller began to wait for the lookup. A "no such name" answer that
    /// arrived before `since` is ignored, unless it was slow, or is recent and was given twice.
    ///
    /// # Errors
    ///
    /// Fails if there are no addresses. The error is [`FailureKind::Dns`] if a "no such name"
    /// answer applies or the name is broken, and [`FailureKind::Local`] otherwise.
    pub fn addrs(&self, port: u16, since: Mono) -> Result<Vec<SocketAddr>, (FailureKind, String)> {
        match &self.answer {
            Some((DnsAnswer::Addrs(ips), _)) => {
                let mut addrs: Vec<SocketAddr> =
                    ips.iter().map(|ip| SocketAddr::new(*ip, port)).collect();
                let rank = |addr: &SocketAddr| self.preferred.iter().position(|it| it == addr);
                if addrs.len() > 1 {
                    addrs.compact_sort_by_key(|addr| rank(addr).unwrap_or(ADDRS_MAX));
                }
                Ok(addrs)
            }
            Some((DnsAnswer::Negative(text), first_given))
                if self.is_negative_answer_current(*first_given, since) =>
            {
                Err((FailureKind::Dns, text.to_string()))
            }
            _ if self.is_broken => Err((FailureKind::Dns, BROKEN.to_string())),
            _ => {
                Err((FailureKind::Local, self.failure.as_deref().unwrap_or(NO_ANSWER).to_string()))
            }
        }
    }

    /// Returns whether a cached "no such name" answer is recent enough for a caller that began
    /// waiting at `since`.
    ///
    /// Normally, the answer must have arrived at or after `since`. A resolver that is slower than
    /// the probe's timeout could then never report that a name no longer exists. A slow answer
    /// therefore stands until the next lookup ends or hangs, however rarely the name is needed. A
    /// quick one stands for a short while if it was given twice.
    fn is_negative_answer_current(&self, first_given: Mono, since: Mono) -> bool {
        let Some(finished_at) = self.finished_at else { return false };
        let is_repeated = finished_at > first_given && since.since(finished_at) < FRESH_FOR;
        let hangs = self.pending_since.is_some_and(|at| since.since(at) >= STALE_AFTER);
        let is_late = self.was_slow && !hangs;
        !self.last_lookup_failed() && (finished_at >= since || is_repeated || is_late)
    }

    /// Moves `addr` to the front of the preferred addresses.
    pub fn prefer(&mut self, addr: SocketAddr) {
        self.preferred.retain(|known| *known != addr);
        self.preferred.insert(0, addr);
        self.preferred.truncate(ADDRS_MAX);
    }

    pub(super) fn missed_requests(&self, addr: SocketAddr) -> u32 {
        self.missed.iter().find(|(known, _)| *known == addr).map_or(0, |(_, count)| *count)
    }

    pub(super) fn set_missed_requests(&mut self, addr: SocketAddr, count: u32) {
        self.missed.retain(|(known, _)| *known != addr);
        if count > 0 {
            self.missed.insert(0, (addr, count));
            self.missed.truncate(ADDRS_MAX);
        }
    }

    /// Returns whether a probe that started at `since` used outdated DNS data, in which case its
    /// result must be discarded.
    ///
    /// The data is outdated if the name has ceased to exist since the probe started. For a failed
    /// probe (`has_failed`), it is also outdated if the name has gained an address in that time.
    pub fn has_moved(&self, since: Mono, has_failed: bool) -> bool {
        let Some((answer, first_given)) = &self.answer else { return false };
        *first_given >= since && (has_failed || matches!(answer, DnsAnswer::Negative(_)))
    }
}

/// Returns whether `error` indicates that the name does not exist or has no address.
pub(super) fn is_negative_answer(error: &io::Error) -> bool {
    interpret_error(error).is_ok()
}

/// Interprets a lookup error. Returns `Ok` with a description if a name server gave a negative
/// answer, such as "there is no such name". Returns `Err` with the reason if no name server
/// answered.
fn interpret_error(error: &io::Error) -> Result<&'static str, String> {
    let message = error.to_string();
    let text = message.trim_prefix(STD_PREFIX);
    let by_code = NEGATIVE_CODES.iter().find(|(code, _)| error.raw_os_error() == Some(*code));
    let by_text = NEGATIVE_TEXTS.iter().find(|(known, _)| text.eq_ignore_ascii_case(known));
    let negative = by_code.map(|(_, answer)| *answer).or(by_text.map(|(_, answer)| *answer));
    let own =
        [SHORT_NAME_REJECTED, LOCAL_NAME_REJECTED, NO_DEVICE].into_iter().find(|own| *own == text);
    negative.or(own).ok_or_else(|| format!("{NO_ANSWER}: {}", tidy_os_message(&text)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000;

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    fn system(text: &str) -> io::Error {
        io::Error::other(format!("{STD_PREFIX}{text}"))
    }

    #[test]
    fn the_unspecified_address_is_no_address() {
        for (resolved, expected) in [
            (&["0.0.0.0"][..], None),
            (&["::", "0.0.0.0", "::ffff:0.0.0.0"], None),
            (&["0.0.0.0", "2001:db8::1"], Some("2001:db8::1")),
            (&["127.0.0.1"], Some("127.0.0.1")),
        ] {
            let mut entry = CachedName::default();
            entry.finish_lookup(Ok(resolved.iter().map(|text| ip(text)).collect()), Mono(0));
            let addrs = entry.addrs(80, Mono(0)).map_err(|(why, _)| why);
            let expected = expected.map(|text| vec![SocketAddr::new(ip(text), 80)]);
            assert_eq!(addrs, expected.ok_or(FailureKind::Dns), "{resolved:?}");
        }
    }

    #[test]
    fn only_what_a_name_server_has_said_counts_as_an_answer() {
        for (system_says, answer) in [
            // glibc
            ("Name or service not known", Ok(NO_NAME)),
            ("No address associated with hostname", Ok(NO_ADDRESS)),
            ("Temporary failure in name resolution", Err("temporary failure in name resolution")),
            // musl
            ("Name does not resolve", Ok(NO_NAME)),
            ("Name has no usable address", Ok(NO_ADDRESS)),
            ("Try again", Err("try again")),
            // FreeBSD and NetBSD
            ("hostname nor servname provided, or not known", Ok(NO_NAME)),
            // OpenBSD
            ("name or service is not known", Ok(NO_NAME)),
            ("no address associated with name", Ok(NO_ADDRESS)),
            // macOS
            ("nodename nor servname provided, or not known", Ok(NO_NAME)),
        ] {
            assert_eq!(
                interpret_error(&system(system_says)),
                answer.map_err(|cause| format!("{NO_ANSWER}: {cause}")),
                "{system_says}"
            );
        }
        for (code, answer) in [(11001, Some(NO_NAME)), (11002, None), (11004, Some(NO_ADDRESS))] {
            assert_eq!(interpret_error(&io::Error::from_raw_os_error(code)).ok(), answer, "{code}");
        }
    }

    #[test]
    fn addresses_hold_until_the_next_answer() {
        let mut entry = CachedName::default();
        // For a probe that failed, and for one that succeeded.
        let has_moved =
            |entry: &CachedName, since| [true, false].map(|failed| entry.has_moved(since, failed));
        let (silent, gone) = ("Try again", "Name does not resolve");
        let known = |entry: &CachedName, now| match entry.addrs(1, now) {
            Ok(addrs) => addrs.iter().map(|a| a.ip().to_string()).collect::<Vec<_>>().join(" "),
            Err((why, _)) => why.to_string(),
        };
        for (second, found, expected, moved) in [
            (1, Err(silent), "local", [false, false]),
            (2, Ok("10.0.0.1"), "10.0.0.1", [true, false]),
            (3, Err(silent), "10.0.0.1", [false, false]),
            (4, Ok("10.0.0.2"), "10.0.0.2", [true, false]),
            (5, Err(gone), "dns", [true, true]),
            (6, Err(silent), "local", [false, false]),
            (7, Err(gone), "dns", [false, false]),
            (8, Ok("10.0.0.2"), "10.0.0.2", [true, false]),
        ] {
            let now = Mono(second * SECOND);
            entry.finish_lookup(found.map(|addr| vec![ip(addr)]).map_err(system), now);
            assert_eq!(
                (&*known(&entry, now), has_moved(&entry, now)),
                (expected, moved),
                "{second}"
            );
        }
    }

    #[test]
    fn the_address_that_answered_last_comes_first() {
        let mut entry = CachedName::default();
        let addrs = ["2001:db8::1", "2001:db8::2", "10.0.0.1", "10.0.0.1"];
        entry.finish_lookup(Ok(addrs.map(ip).to_vec()), Mono(0));
        let order = |entry: &CachedName, port| {
            entry.addrs(port, Mono(0)).unwrap().iter().map(|a| a.ip()).collect::<Vec<IpAddr>>()
        };
        assert_eq!(order(&entry, 80), addrs[..3].iter().map(|a| ip(a)).collect::<Vec<_>>());
        entry.prefer("[2001:db8::2]:80".parse().unwrap());
        entry.prefer("10.0.0.1:80".parse().unwrap());
        assert_eq!(order(&entry, 80), ["10.0.0.1", "2001:db8::2", "2001:db8::1"].map(ip));
        // Another port may be open elsewhere.
        assert_eq!(order(&entry, 443)[0], ip("2001:db8::1"));
    }

    #[test]
    fn fewer_addresses_in_another_order_are_no_change() {
        let mut entry = CachedName::default();
        entry.finish_lookup(Ok(["10.0.0.1", "10.0.0.2"].map(ip).to_vec()), Mono(1));
        entry.finish_lookup(Ok(vec![ip("10.0.0.2")]), Mono(2));
        assert!(!entry.has_moved(Mono(2), true));
        entry.finish_lookup(Ok(["10.0.0.2", "10.0.0.3"].map(ip).to_vec()), Mono(3));
        assert!(entry.has_moved(Mono(3), true) && !entry.has_moved(Mono(3), false));
    }

    fn at(second: u64) -> Mono {
        Mono(second * SECOND)
    }

    /// Performs a lookup from one second to another. `answer` is an address or the system's error.
    fn look_up(entry: &mut CachedName, from: u64, until: u64, answer: &str) {
        entry.begin_lookup(at(from));
        let result = answer.parse().map(|addr| vec![addr]).map_err(|_| system(answer));
        entry.finish_lookup(result, at(until));
    }

    fn resolved_entry() -> CachedName {
        let mut entry = CachedName::default();
        look_up(&mut entry, 0, 0, "10.0.0.1");
        entry
    }

    #[test]
    fn addresses_become_stale_only_while_lookups_keep_failing() {
        let mut entry = resolved_entry();
        for (second, answer, is_stale) in [
            (20, "Try again", false),
            (39, "Try again", false),
            (40, "10.0.0.1", false),
            (60, "Try again", false),
            (80, "Try again", true),
            (81, "Try again", true),
            (82, "10.0.0.1", false),
            (102, "Try again", false),
        ] {
            look_up(&mut entry, second, second, answer);
            assert_eq!(entry.is_stale(at(second)), is_stale, "{second}");
            assert!(entry.addrs(80, at(second)).is_ok());
        }
        // One failure stays one failure, even if the next lookup starts an hour later.
        entry.begin_lookup(at(3_600));
        assert!(!entry.is_stale(at(3_601)));
    }

    #[test]
    fn a_lookup_that_never_ends_makes_addresses_stale() {
        let mut entry = resolved_entry();
        entry.begin_lookup(at(20));
        assert!(!entry.is_stale(at(42)));
        assert!(entry.is_stale(at(43)));
    }

    #[test]
    fn excused_failures_and_names_without_addresses_are_not_stale() {
        let mut resolved = resolved_entry();
        let mut unresolved = CachedName::default();
        for entry in [&mut resolved, &mut unresolved] {
            look_up(entry, 20, 50, "Try again");
        }
        assert!(resolved.is_stale(at(50)) && !unresolved.is_stale(at(50)));

        resolved.disregard_failures(at(50));
        look_up(&mut resolved, 51, 61, "Try again");
        assert!(!resolved.is_stale(at(61)));
    }

    #[test]
    fn a_failed_lookup_is_repeated_sooner_than_a_successful_one() {
        let mut entry = resolved_entry();
        assert!(!entry.needs_refresh(at(19)) && entry.needs_refresh(at(20)));
        look_up(&mut entry, 20, 20, "Try again");
        assert!(!entry.needs_refresh(at(20)) && entry.needs_refresh(at(21)));
    }

    #[test]
    fn a_quick_negative_answer_is_reused_only_if_it_was_repeated() {
        let mut entry = resolved_entry();
        look_up(&mut entry, 25, 25, "Name does not resolve");
        assert_eq!(kind(&entry, 30), FailureKind::Local);
        look_up(&mut entry, 35, 35, "Name does not resolve");
        assert_eq!(kind(&entry, 40), FailureKind::Dns);
        assert_eq!(kind(&entry, 60), FailureKind::Local);
        look_up(&mut entry, 40, 45, "Try again");
        assert_eq!(kind(&entry, 50), FailureKind::Local);
    }

    fn kind(entry: &CachedName, second: u64) -> FailureKind {
        entry.addrs(80, at(second)).unwrap_err().0
    }

    #[test]
    fn a_slow_negative_answer_stands_until_a_lookup_fails_or_hangs() {
        for interval in [10, 30, 3_600] {
            let mut entry = resolved_entry();
            look_up(&mut entry, 20, 25, "Name does not resolve");
            let next = 20 + interval;
            entry.begin_lookup(at(next));
            assert_eq!(kind(&entry, next), FailureKind::Dns, "{interval}");
            assert_eq!(kind(&entry, next + 20), FailureKind::Local, "{interval}");
            look_up(&mut entry, next, next + 10, "Try again");
            assert_eq!(kind(&entry, next + 10), FailureKind::Local, "{interval}");
        }
    }

    #[test]
    fn a_short_name_is_gone_once_it_keeps_being_rejected() {
        let mut entry = resolved_entry();
        for (second, answer, has_addrs) in [
            (20, SHORT_NAME_REJECTED, true),
            (22, "10.0.0.1", true),
            (42, SHORT_NAME_REJECTED, true),
            (46, SHORT_NAME_REJECTED, true),
            (47, SHORT_NAME_REJECTED, false),
        ] {
            look_up(&mut entry, second, second, answer);
            assert_eq!(entry.has_addrs(), has_addrs, "{second}");
        }
        assert_eq!(kind(&entry, 47), FailureKind::Dns);
    }

    #[test]
    fn a_rejected_name_without_addresses_is_gone_at_once() {
        for rejection in [SHORT_NAME_REJECTED, LOCAL_NAME_REJECTED] {
            let mut entry = CachedName::default();
            look_up(&mut entry, 0, 0, rejection);
            assert_eq!(kind(&entry, 0), FailureKind::Dns);
        }
    }

    /// Lets a name fail every ten seconds, while the resolver `works` or not. Returns its state after
    /// each lookup: `+` for an address, `x` if it is broken, and `?` if it is unknown.
    fn states_while_failing(mut entry: CachedName, works: &str) -> String {
        let mut control = Control::default();
        let mut states = String::new();
        for (second, works) in (20..).step_by(10).zip(works.chars()) {
            // A space stands for a time without lookups.
            if works != ' ' {
                control.finish(works == '+', at(second));
                look_up(&mut entry, second, second, "Try again");
                entry.assign_blame(&control, at(second));
            }
            states.push(match entry.addrs(80, at(second)) {
                Ok(_) => '+',
                Err((FailureKind::Dns, _)) => 'x',
                Err(_) => '?',
            });
        }
        states
    }

    #[test]
    fn a_name_is_broken_after_a_minute_throughout_which_the_resolver_worked() {
        for (works, expected) in [
            ("++++++++", "++++++xx"),
            ("------------", "++++++++++++"),
            ("-------+++++++", "+++++++++++++x"),
            ("+++++-+++++-++++", "++++++++++++++++"),
            ("+++      +++", "++++++++++++"),
            ("+++++++      +", "++++++xxxxxxxx"),
            // A resolver that dies is no recovery.
            ("+++++++--++", "++++++x????"),
        ] {
            assert_eq!(states_while_failing(resolved_entry(), works), expected, "{works}");
            let after_restart = states_while_failing(CachedName::default(), works);
            assert_eq!(after_restart, expected.replace('+', "?"), "{works}");
        }
    }

    #[test]
    fn a_resolver_that_has_begun_to_hang_breaks_no_name() {
        let mut control = Control::default();
        (0..=40).for_each(|second| control.finish(true, at(second)));
        let mut entry = resolved_entry();
        look_up(&mut entry, 35, 95, "Try again");
        entry.assign_blame(&control, at(95));
        assert!(entry.addrs(80, at(95)).is_ok());
    }

    #[test]
    fn only_a_name_that_fails_alone_is_suspect_and_not_for_ever() {
        for (from, until, is_suspect) in
            [(0, 10, false), (0, 30, true), (30, 90, true), (50, 90, false), (20, 200, false)]
        {
            let mut entry = resolved_entry();
            entry.begin_lookup(at(20));
            let mut control = Control::default();
            (from..=until).for_each(|second| control.finish(true, at(second)));
            assert_eq!(entry.is_suspect(&control), is_suspect, "{from} {until}");
        }
    }

    #[test]
    fn a_rejected_local_name_keeps_its_addresses() {
        let mut entry = resolved_entry();
        look_up(&mut entry, 20, 20, LOCAL_NAME_REJECTED);
        look_up(&mut entry, 60, 60, LOCAL_NAME_REJECTED);
        assert!(entry.is_stale(at(60)));
    }
}
