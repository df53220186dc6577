//! The `same` message: a keepalive that has only the values that change all the time.

use std::sync::Arc;

use crate::base::json::{self, Value};
use crate::link::protocol::{Message, Status};
use crate::model::line::{LineLatency, LineQuality};

pub(super) const PREFIX: &str = r#"{"msg":"same","#;

/// Returns the `same` message for the keepalive `line`, or `None` if that differs from `previous`
/// in a way that the message can't express.
pub(super) fn shorten(line: &[u8], previous: &Status) -> Option<String> {
    let Ok(Message::Beat { at, status: Some(status) }) = Message::parse(line) else {
        return None;
    };
    let last = status.epochs.last()?.last;
    let short = json::document(|o| {
        o.str("msg", "same").field("at", &at).u64("last", last);
        o.field("up_ms", &status.up.map(|up| up.up_ms));
        if let Some(quality) = status.line.and_then(|line| line.quality) {
            o.field("quality", &quality_row(&quality));
            o.flag("unconfirmed", quality.unconfirmed);
        }
    });
    let restored = restore(&json::parse(short.as_bytes()).ok()?, previous).ok()?;
    (restored.as_bytes() == line).then_some(short)
}

/// Returns the keepalive that the `same` message `short` stands for, with its newline.
pub(super) fn restore(short: &Value<'_>, previous: &Status) -> Result<String, String> {
    let mut status = previous.clone();
    if let Some(current) = status.epochs.last_mut() {
        current.last = short.field("last")?;
    }
    if let Some(up) = &mut status.up {
        up.up_ms = short.field("up_ms")?;
    }
    if let Some(quality) =
        status.line.as_mut().and_then(|line| Arc::make_mut(line).quality.as_mut())
    {
        read_quality_row(&short.field::<Vec<u64>>("quality")?, quality)?;
        quality.unconfirmed = short.field_or_default("unconfirmed")?;
    }
    Ok(Message::Beat { at: short.field("at")?, status: Some(Box::new(status)) }.line())
}

fn quality_row(quality: &LineQuality) -> Vec<u64> {
    let mut row = vec![quality.ms, quality.sent, quality.lost];
    if let Some(LineLatency { min_us, p25_us, p50_us, p75_us, max_us, jitter_us }) = quality.latency
    {
        row.extend([min_us, p25_us, p50_us, p75_us, max_us]);
        row.extend(jitter_us);
    }
    row
}

fn read_quality_row(row: &[u64], quality: &mut LineQuality) -> Result<(), String> {
    let wrong_length = || "quality: expected 3, 8 or 9 numbers".to_string();
    let (&[ms, sent, lost], latency) = row.split_first_chunk().ok_or_else(wrong_length)?;
    let latency = match *latency {
        [] => None,
        [min_us, p25_us, p50_us, p75_us, max_us, ref jitter @ ..] if jitter.len() <= 1 => {
            let jitter_us = jitter.first().copied();
            Some(LineLatency { min_us, p25_us, p50_us, p75_us, max_us, jitter_us })
        }
        _ => return Err(wrong_length()),
    };
    *quality = LineQuality { ms, sent, lost, latency, ..*quality };
    Ok(())
}
