//! D14: the faults of D6, D9, D10 and R4 in turn, on one cluster and one node at a time.

use anyhow::Result;

use super::{
    Fault, Needs, SEVERAL, SMALL_STORAGE, d6_disk_full,
    damage::{self, When},
    damaged_file::{Harm, Kind},
    r4_forced_snapshot,
};
use crate::{
    fault_context::{FaultContext, Round},
    lab::disk::Resource,
};

pub(super) const FAULT: Fault = Fault::of_nodes("D14", "faults of disks in turn", |context| {
    Box::pin(round(context))
})
.needing(DISKS)
.configured(SMALL_STORAGE)
.tolerating(&[longhaul_client::Code::ResourceExhausted]);

const DISKS: Needs = Needs {
    disks: true,
    ..SEVERAL
};

#[derive(Debug, Clone, Copy)]
enum Turn {
    Damage(Kind, Harm, When),
    Full(Resource),
    Snapshot,
}

/// The first eight have every kind of file, of harm and of repair, because a short run gets no further.
const TURNS: [Turn; 19] = [
    Turn::Damage(Kind::Table, Harm::FlippedBit, When::Running),
    Turn::Full(Resource::Inodes),
    Turn::Damage(Kind::Blob, Harm::Missing, When::Stopped),
    Turn::Damage(Kind::Segment, Harm::FlippedBit, When::Stopped),
    Turn::Snapshot,
    Turn::Damage(Kind::Blob, Harm::FlippedBit, When::Stopped),
    Turn::Full(Resource::Bytes),
    Turn::Damage(Kind::Manifest, Harm::Truncated, When::Stopped),
    Turn::Damage(Kind::Blob, Harm::FlippedBit, When::Running),
    Turn::Damage(Kind::Table, Harm::FlippedBit, When::Stopped),
    Turn::Damage(Kind::Segment, Harm::FlippedBit, When::Running),
    Turn::Damage(Kind::Table, Harm::Truncated, When::Stopped),
    Turn::Damage(Kind::Manifest, Harm::FlippedBit, When::Running),
    Turn::Damage(Kind::Segment, Harm::Missing, When::Stopped),
    Turn::Damage(Kind::Blob, Harm::Truncated, When::Stopped),
    Turn::Damage(Kind::Manifest, Harm::FlippedBit, When::Stopped),
    Turn::Damage(Kind::Table, Harm::Missing, When::Stopped),
    Turn::Damage(Kind::Segment, Harm::Truncated, When::Stopped),
    Turn::Damage(Kind::Manifest, Harm::Missing, When::Stopped),
];

async fn round(context: &mut FaultContext) -> Result<Round> {
    match context.in_turn(&TURNS) {
        Turn::Damage(kind, harm, when) => damage::strike(context, kind, harm, when).await,
        Turn::Full(resource) => d6_disk_full::strike(context, 1, resource).await,
        Turn::Snapshot => r4_forced_snapshot::round(context).await,
    }
}
