//! What can be wrong with a line that works, and the words for it.

use super::line::LossPlace;
use super::stats::Ratio;
use crate::base::keyword::words;

words! {
    /// The way in which a line is degraded.
    pub(crate) enum Symptom {
        Loss = "loss",
    }
}

impl Symptom {
    /// Returns the symptom's name at the start of a line.
    pub fn title(self) -> &'static str {
        match self {
            Symptom::Loss => "Packet loss",
        }
    }

    /// Says what the symptom does to packets, as the start of a sentence that goes on to say where.
    pub fn effect(self) -> &'static str {
        match self {
            Symptom::Loss => "the packets are lost",
        }
    }
}

/// What is wrong with a degraded line, and where.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LineCondition {
    pub symptom: Symptom,
    pub place: LossPlace,
}

impl LineCondition {
    /// Returns the condition of a line whose loss has reached `line_loss`.
    pub fn heavy_loss(place: LossPlace) -> LineCondition {
        LineCondition { symptom: Symptom::Loss, place }
    }
}

/// How strong a symptom is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extent {
    Loss(Ratio),
}

impl Extent {
    /// Returns words such as `12% packet loss`, or `None` if nothing was measured.
    pub fn describe(self) -> Option<String> {
        match self {
            Extent::Loss(share) => Some(format!("{} packet loss", share.short_percent()?)),
        }
    }

    /// Returns the share of lost packets, which is empty for other symptoms.
    pub fn loss(self) -> Ratio {
        match self {
            Extent::Loss(share) => share,
        }
    }
}
