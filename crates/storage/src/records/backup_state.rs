//! The part of a partition's state that belongs to the continuous backup: the progress of the upload, and the seal.

use longhaul_engine::seal::Seal;
use longhaul_engine::upload::{BaseMark, UploadMark};
use longhaul_proto::storage::v1::{self as wire, seal::State, upload_mark};

use super::Corrupt;
use super::values::out_of_range;

pub(super) fn seal_to_wire(seal: Seal) -> wire::Seal {
    let (state, number) = match seal {
        Seal::Open => (State::Open, 0),
        Seal::Draining => (State::Draining, 0),
        Seal::Sealed(number) => (State::Sealed, number),
        Seal::Superseded => (State::Superseded, 0),
    };
    let state = state.into();
    wire::Seal { state, number }
}

pub(super) fn seal(wire::Seal { state, number }: wire::Seal) -> Result<Seal, Corrupt> {
    let known = State::try_from(state).map_err(|_| out_of_range("seal", state))?;
    Ok(match known {
        State::Open => Seal::Open,
        State::Draining => Seal::Draining,
        State::Sealed => Seal::Sealed(number),
        State::Superseded => Seal::Superseded,
    })
}

pub(super) fn mark_to_wire(mark: &UploadMark) -> wire::UploadMark {
    wire::UploadMark {
        destination: mark.destination,
        since: mark.since,
        index: mark.index,
        object: mark.object.clone(),
        safe_ms: mark.safe_ms,
        gap_from_ms: mark.gap_from_ms,
        follows_split: mark.follows_split,
        base: mark.base.map(|base| upload_mark::Base {
            index: base.index,
            time_ms: base.time_ms,
            bytes: base.bytes,
        }),
        log_bytes: mark.log_bytes,
    }
}

pub(super) fn mark(message: wire::UploadMark) -> UploadMark {
    UploadMark {
        destination: message.destination,
        since: message.since,
        index: message.index,
        object: message.object,
        safe_ms: message.safe_ms,
        gap_from_ms: message.gap_from_ms,
        follows_split: message.follows_split,
        base: message.base.map(|it| BaseMark {
            index: it.index,
            time_ms: it.time_ms,
            bytes: it.bytes,
        }),
        log_bytes: message.log_bytes,
    }
}
