//! Tests for the Prometheus text format.

use super::*;

fn text() -> String {
    let mut out = Exposition::default();
    out.single("up gauge Whether it is.", 1.0);
    out.family("seen counter How many.");
    out.sample(&[("who", "a\"\\\n\r")], 12_345_678_901.0);
    out.sample(&[("who", "b"), ("x", "")], 0.0);
    out.family("took_seconds histogram How long.");
    out.histogram(&[("t", "x")], [(0.0005, 1), (1.0, 1), (f64::INFINITY, 1)].into_iter(), 2.5);
    out.family("late_seconds summary How late.");
    out.sum(&[], 2, 0.25);
    out.finish()
}

#[test]
fn metric_families_are_written_with_their_samples() {
    let expected = "\
# HELP up Whether it is.
# TYPE up gauge
up 1
# HELP seen_total How many.
# TYPE seen_total counter
seen_total{who=\"a\\\"\\\\\\n\u{fffd}\"} 12345678901
seen_total{who=\"b\",x=\"\"} 0
# HELP took_seconds How long.
# TYPE took_seconds histogram
took_seconds_bucket{t=\"x\",le=\"0.0005\"} 1
took_seconds_bucket{t=\"x\",le=\"1\"} 2
took_seconds_bucket{t=\"x\",le=\"+Inf\"} 3
took_seconds_sum{t=\"x\"} 2.5
took_seconds_count{t=\"x\"} 3
# HELP late_seconds How late.
# TYPE late_seconds summary
late_seconds_sum 0.25
late_seconds_count 2
";
    assert_eq!(text(), expected);
}
