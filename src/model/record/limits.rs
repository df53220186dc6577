//! Limits on the numbers and strings in records and messages. Peers are untrusted even when they
//! are authenticated, and these limits prevent arithmetic overflow and long-running loops.

use std::time::Duration;

/// Maximum sequence number. At 1,000 records per second, reaching it takes over 8,000 years.
/// Thousands of such numbers can be added without overflowing a `u64`.
pub const SEQ_MAX: u64 = 1 << 48;
/// Maximum duration of a probe phase in microseconds: one year. Timeouts are at most a week, but
/// the host may be suspended during a probe.
pub const US_MAX: u64 = 366 * 86_400 * 1_000_000;
/// Maximum number of connection attempts in one probe. This is enough for the maximum number of
/// retries on as many addresses as fit in a DNS response.
pub const TRIES_MAX: u64 = 65_535;
/// Maximum number of skipped probes in one record. This is enough for 13 years at the shortest
/// interval.
pub const SKIPPED_MAX: u64 = u32::MAX as u64;
/// Maximum number of targets in one summary, which keeps the line well below the length limit.
pub const SUMMARY_TARGETS_MAX: usize = 100;
/// Maximum time between the first and the last result of a target in one summary.
pub const SUMMARY_SPAN_MAX: Duration = Duration::from_mins(30);
/// Maximum number of results in one summary record. Readers expand every summarised result, so the
/// limit bounds their work per record. Further results go into another summary.
pub const SUMMARY_RESULTS_MAX: u64 = 2_000;
