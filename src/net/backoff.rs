//! Exponential backoff with jitter for reconnecting to a peer.

use std::time::Duration;

/// Delay after the first failure, before jitter.
const INITIAL_DELAY: Duration = Duration::from_millis(500);
/// Maximum delay before reconnecting, excluding jitter. It is short because any delay makes a
/// reported outage look longer.
const DELAY_MAX: Duration = Duration::from_secs(15);

/// Returns the delay before the next attempt, given the number of consecutive failures.
///
/// `random` adds a jitter of ±25%, so that peers don't all reconnect at the same moment.
pub fn backoff_delay(failures: u32, random: u64) -> Duration {
    let doublings = failures.saturating_sub(1).min(16);
    let base = INITIAL_DELAY.saturating_mul(1 << doublings).min(DELAY_MAX);
    let jitter = (random % 1001) as u32;
    base * 3 / 4 + base / 2 * jitter / 1000
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_15_seconds_and_vary_randomly() {
        for (failures, least_ms, most_ms) in [
            (1, 375, 625),
            (2, 750, 1250),
            (3, 1500, 2500),
            (7, 11_250, 18_750),
            (40, 11_250, 18_750),
        ] {
            for random in [0, 500, 1000, 12_345_678_901] {
                let ms = backoff_delay(failures, random).as_millis();
                assert!((least_ms..=most_ms).contains(&ms), "{failures}: {ms}");
            }
        }
        assert_ne!(backoff_delay(5, 0), backoff_delay(5, 1000));
    }
}
