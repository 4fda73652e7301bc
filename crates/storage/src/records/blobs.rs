//! Encoding of the tombstones of blobs, and of their changes.

use longhaul_engine::blobs::{BlobChange, Disposition, Sharer, Tombstone};
use longhaul_proto::storage::v1 as wire;
use wire::command::blobs::{self as b, Change};

use super::Corrupt;
use super::values::{instance_id, instance_id_to_wire, out_of_range, text, text_to_wire};

/// Converts a tombstone into its message.
#[must_use]
pub fn tombstone_to_wire(tombstone: &Tombstone) -> wire::Tombstone {
    let sharer = |it: &Sharer| wire::tombstone::Sharer {
        id: instance_id_to_wire(&it.id),
        sent: it.sent,
    };
    wire::Tombstone {
        reference: text_to_wire(&tombstone.reference),
        sharers: tombstone.sharers.iter().map(sharer).collect(),
        attempts: tombstone.attempts,
    }
}

/// Converts a message into a tombstone.
///
/// # Errors
/// [`Corrupt`] says what is wrong with it.
pub fn tombstone(tombstone: wire::Tombstone) -> Result<Tombstone, Corrupt> {
    let sharers = tombstone.sharers.into_iter().map(|it| {
        Ok(Sharer {
            id: instance_id(&it.id)?,
            sent: it.sent,
        })
    });
    Ok(Tombstone {
        reference: text(&tombstone.reference, "reference of a blob")?,
        sharers: sharers.collect::<Result<_, Corrupt>>()?,
        attempts: tombstone.attempts,
    })
}

pub(super) fn change_to_wire(change: &BlobChange) -> Change {
    let outcome = |(number, disposition): &(u64, Disposition)| b::Outcome {
        number: *number,
        disposition: i32::from(match disposition {
            Disposition::Done => b::Disposition::Done,
            Disposition::Retry => b::Disposition::Retry,
            Disposition::Quarantined => b::Disposition::Quarantined,
            Disposition::Unshared => b::Disposition::Unshared,
        }),
    };
    match change {
        BlobChange::Enable(enabled) => Change::Enable(*enabled),
        BlobChange::Keep(reference) => Change::Keep(text_to_wire(reference)),
        BlobChange::Resolve(outcomes) => Change::Resolve(b::Resolve {
            outcomes: outcomes.iter().map(outcome).collect(),
        }),
        BlobChange::Forget => Change::Forget(true),
    }
}

pub(super) fn change(change: Change) -> Result<BlobChange, Corrupt> {
    let outcome = |it: b::Outcome| match b::Disposition::try_from(it.disposition) {
        Ok(b::Disposition::Done) => Ok((it.number, Disposition::Done)),
        Ok(b::Disposition::Retry) => Ok((it.number, Disposition::Retry)),
        Ok(b::Disposition::Quarantined) => Ok((it.number, Disposition::Quarantined)),
        Ok(b::Disposition::Unshared) => Ok((it.number, Disposition::Unshared)),
        Err(_) => Err(out_of_range("disposition", it.disposition)),
    };
    Ok(match change {
        Change::Enable(enabled) => BlobChange::Enable(enabled),
        Change::Keep(reference) => BlobChange::Keep(text(&reference, "reference of a blob")?),
        Change::Resolve(resolve) => BlobChange::Resolve(
            resolve
                .outcomes
                .into_iter()
                .map(outcome)
                .collect::<Result<_, _>>()?,
        ),
        Change::Forget(_) => BlobChange::Forget,
    })
}
