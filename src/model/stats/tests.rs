//! Compares histogram estimates with exact results.

use super::*;

fn histogram(values: impl IntoIterator<Item = u64>) -> Histogram {
    let mut h = Histogram::default();
    values.into_iter().for_each(|us| h.add(us));
    h
}

#[test]
fn bucket_middles_are_within_a_64th_of_each_value() {
    let mut us = 0u64;
    let mut before = 0;
    while us < u64::MAX / 3 {
        let bucket = bucket_of(us);
        assert!(bucket >= before, "{us}");
        before = bucket;
        let off = bucket_midpoint(bucket).abs_diff(us) as f64;
        assert!(off <= us as f64 / 64.0, "{us} became {}", bucket_midpoint(bucket));
        us += 1 + us / 97;
    }
    assert_eq!(bucket_of(u64::MAX), 58 * 32 + 63);
    for exact in 0..64 {
        assert_eq!(bucket_midpoint(bucket_of(exact)), exact);
    }
}

#[test]
fn quantiles_are_close_and_minimum_and_maximum_are_exact() {
    assert_eq!(Histogram::default().quantile(0.5), None);
    assert_eq!(Histogram::default().quantile(1.0), None);
    let one = histogram([777_777]);
    for q in [0.0, 0.5, 1.0, 9.0, f64::NAN] {
        assert_eq!(one.quantile(q), Some(777_777), "{q}");
    }
    // No quantile lies outside, even if all share a bucket.
    assert_eq!(histogram([600_452, 600_540, 600_600]).quantile(0.5), Some(600_452));
    let h = histogram((1..=100_000).rev());
    assert_eq!((h.count(), h.quantile(1.0)), (100_000, Some(100_000)));
    for (q, exact) in [(0.0, 1), (0.5, 50_000), (0.95, 95_000), (0.99, 99_000)] {
        let got = h.quantile(q).unwrap();
        assert!(got.abs_diff(exact) * 64 <= exact, "{q}: {got}");
    }
    assert_eq!(h.quantile(1.0), Some(100_000));
}

#[test]
fn merging_histograms_equals_adding_all_their_values() {
    let mut left = histogram([5, 900, 70_000]);
    left.merge(&histogram([900, 3, 1 << 40]));
    left.merge(&Histogram::default());
    assert_eq!(left, histogram([5, 900, 70_000, 900, 3, 1 << 40]));
    let mut empty = Histogram::default();
    empty.merge(&histogram([9]));
    assert_eq!(empty, histogram([9]));
}

#[test]
fn the_latest_results_have_percentiles_and_failures() {
    let us = |us: &[u32]| us.iter().copied().map(Some).collect::<Vec<_>>();
    for (results, p50_us, p95_us, failed) in [
        (vec![], None, None, Ratio(0, 0)),
        (vec![None, None], None, None, Ratio(2, 2)),
        (vec![None, Some(7)], Some(7), Some(7), Ratio(1, 2)),
        (us(&[30, 10, 50, 20]), Some(20), Some(50), Ratio(0, 4)),
        (us(&(1..=40).rev().collect::<Vec<_>>()), Some(20), Some(38), Ratio(0, 40)),
    ] {
        let latest = RecentStats::from_results(
            &results.iter().map(|us| NonZeroU32::new((*us)?)).collect::<Vec<_>>(),
        );
        assert_eq!(latest, RecentStats { p50_us, p95_us, failed }, "{results:?}");
    }
}

#[test]
fn only_a_whole_is_100_percent() {
    for (part, whole, text) in [
        (0, 0, "NaN None"),
        (5, 5, "1 Some(10000)"),
        (999_999_999, 1_000_000_000, "0.999999 Some(9999)"),
        (9_995, 10_000, "0.9995 Some(9995)"),
        (7, 100, "0.07 Some(700)"),
        (0, 5, "0 Some(0)"),
    ] {
        let share = Ratio(part, whole);
        assert_eq!(format!("{} {:?}", share.fraction(), share.hundredths()), text);
    }
    assert_eq!(percent(9_905), "99.05");
}

#[test]
fn brief_percentages_are_never_0_of_some_or_100_of_less() {
    for (part, whole, expected) in [
        (0, 0, None),
        (0, 7, Some("0%")),
        (1, 100_000, Some("0.1%")),
        (994, 10_000, Some("9.9%")),
        (1, 10, Some("10%")),
        (9_999, 10_000, Some("99%")),
        (5, 5, Some("100%")),
    ] {
        assert_eq!(Ratio(part, whole).short_percent().as_deref(), expected);
    }
}
