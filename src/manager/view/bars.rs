//! The SVG paths of the uptime bars on the status page and in the report.

use std::collections::BTreeMap;
use std::fmt::Display;

use crate::base::html::{Html, html};

/// Draws bars `pitch` pixels apart, beginning at `x`. Each bar is given by its CSS class, and `None`
/// leaves a gap. The bars of one class are one dashed path, with a dash for each bar. The style sheet
/// has the dash pattern for each pitch.
pub fn draw_bars(bars: &[Option<impl Ord + Display>], mut x: usize, pitch: usize) -> Html {
    let mut paths = BTreeMap::<_, String>::new();
    for run in bars.chunk_by(|a, b| a == b) {
        let width = run.len() * pitch;
        if let Some(class) = &run[0] {
            *paths.entry(class).or_default() += &format!("M{x} 10h{width}");
        }
        x += width;
    }
    paths.iter().map(|(class, data)| html!("<path class=\"{}\" d=\"{}\"/>", class, data)).collect()
}
