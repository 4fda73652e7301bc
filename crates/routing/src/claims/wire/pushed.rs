//! Encodes items that a leader pushes to a stream, and their return.

use longhaul_dispatch::{EncodedItem, WorkKind};
use longhaul_proto::routing::v1 as proto;
use longhaul_types::HubId;

use super::{Malformed, item_from_wire, item_to_wire, kind_of};

/// Items of one kind that were leased to a stream on its credit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::claims) struct Pushed {
    pub(in crate::claims) stream: u64,
    pub(in crate::claims) hub: HubId,
    pub(in crate::claims) kind: WorkKind,
    pub(in crate::claims) items: Vec<EncodedItem>,
    /// Number of items that were leased but cannot be sent.
    pub(in crate::claims) unsent: u32,
}

/// Pushed items that a stream has not taken.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::claims) struct Returned {
    pub(in crate::claims) stream: u64,
    pub(in crate::claims) kind: WorkKind,
    pub(in crate::claims) tokens: Vec<String>,
}

impl From<Pushed> for proto::Pushed {
    fn from(pushed: Pushed) -> Self {
        Self {
            stream: pushed.stream,
            hub_id: pushed.hub.0,
            kind: pushed.kind as u32,
            items: pushed.items.into_iter().map(item_to_wire).collect(),
            unsent: pushed.unsent,
        }
    }
}

impl TryFrom<proto::Pushed> for Pushed {
    type Error = Malformed;

    fn try_from(pushed: proto::Pushed) -> Result<Self, Malformed> {
        if pushed.items.iter().any(|item| item.kind != pushed.kind) {
            return Err(Malformed::Value("the kind of an item"));
        }
        let hub = HubId(pushed.hub_id);
        let items = pushed.items.into_iter().map(|it| item_from_wire(it, hub));
        Ok(Self {
            stream: pushed.stream,
            hub,
            kind: kind_of(pushed.kind)?,
            items: items.collect::<Result<_, _>>()?,
            unsent: pushed.unsent,
        })
    }
}

impl From<Returned> for proto::Returned {
    fn from(returned: Returned) -> Self {
        Self {
            stream: returned.stream,
            kind: returned.kind as u32,
            completion_tokens: returned.tokens,
        }
    }
}

impl TryFrom<proto::Returned> for Returned {
    type Error = Malformed;

    fn try_from(returned: proto::Returned) -> Result<Self, Malformed> {
        Ok(Self {
            stream: returned.stream,
            kind: kind_of(returned.kind)?,
            tokens: returned.completion_tokens,
        })
    }
}
