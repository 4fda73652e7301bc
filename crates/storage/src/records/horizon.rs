//! The horizon of a partition.

use longhaul_engine::horizon::{Horizon, Setback};
use longhaul_proto::storage::v1 as wire;

use super::Corrupt;
use super::values::{optional_timestamp, timestamp, timestamp_to_wire};

/// Encodes a horizon. Returns `None` if no export has advanced it.
#[must_use]
pub fn horizon_to_wire(horizon: &Horizon) -> Option<wire::Horizon> {
    let setbacks = horizon.setbacks.iter().map(|it| wire::horizon::Setback {
        era: it.era,
        to: Some(timestamp_to_wire(it.to)),
    });
    Some(wire::Horizon {
        closed: Some(timestamp_to_wire(horizon.closed?)),
        era: horizon.era,
        setbacks: setbacks.collect(),
    })
}

/// Decodes a horizon.
///
/// # Errors
/// [`Corrupt`] if a time is missing or invalid.
pub fn horizon_from_wire(message: Option<wire::Horizon>) -> Result<Horizon, Corrupt> {
    let message = message.unwrap_or_default();
    let setbacks = message.setbacks.into_iter().map(|it| {
        let to = timestamp(it.to, "setback")?;
        Ok(Setback { era: it.era, to })
    });
    Ok(Horizon {
        closed: optional_timestamp(message.closed, "horizon")?,
        era: message.era,
        setbacks: setbacks.collect::<Result<_, Corrupt>>()?,
    })
}
