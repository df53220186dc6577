//! Pauses between failed tries to reach a peer. Each is twice as long as the one before, up to a
//! limit.

use std::time::Duration;

/// The first and the longest, before the jitter.
const FIRST: Duration = Duration::from_millis(500);
const LONGEST: Duration = Duration::from_secs(30);

/// The rest after so many failures in a row, with a jitter of a quarter either way out of `random`,
/// so that many peers do not come at once.
pub fn back_off(failures: u32, random: u64) -> Duration {
    let base = FIRST.saturating_mul(1 << failures.saturating_sub(1).min(16)).min(LONGEST);
    let jitter = (random % 1001) as u32;
    base * 3 / 4 + base / 2 * jitter / 1000
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_30_seconds_and_vary_randomly() {
        for (failures, least_ms, most_ms) in [
            (1, 375, 625),
            (2, 750, 1250),
            (3, 1500, 2500),
            (7, 22_500, 37_500),
            (40, 22_500, 37_500),
        ] {
            for random in [0, 500, 1000, 12_345_678_901] {
                let ms = back_off(failures, random).as_millis();
                assert!((least_ms..=most_ms).contains(&ms), "{failures}: {ms}");
            }
        }
        assert_ne!(back_off(5, 0), back_off(5, 1000));
    }
}
