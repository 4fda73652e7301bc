//! Encodes items that a leader pushes to a stream, and their return.

use longhaul_dispatch::claims::{Pushed, Returned};
use longhaul_proto::routing::v1 as proto;
use longhaul_types::HubId;

use super::{Malformed, item_from_wire, item_to_wire, kind_of};

pub(super) fn to_wire(pushed: Pushed) -> proto::Pushed {
    proto::Pushed {
        stream: pushed.stream,
        hub_id: pushed.hub.0,
        kind: pushed.kind as u32,
        items: pushed.items.into_iter().map(item_to_wire).collect(),
        unsent: pushed.unsent,
    }
}

pub(super) fn from_wire(pushed: proto::Pushed) -> Result<Pushed, Malformed> {
    if pushed.items.iter().any(|item| item.kind != pushed.kind) {
        return Err(Malformed::Value("the kind of an item"));
    }
    let hub = HubId(pushed.hub_id);
    let items = pushed.items.into_iter().map(|it| item_from_wire(it, hub));
    Ok(Pushed {
        stream: pushed.stream,
        hub,
        kind: kind_of(pushed.kind)?,
        items: items.collect::<Result<_, _>>()?,
        unsent: pushed.unsent,
    })
}

pub(super) fn returned_to_wire(returned: Returned) -> proto::Returned {
    proto::Returned {
        stream: returned.stream,
        kind: returned.kind as u32,
        completion_tokens: returned.tokens,
    }
}

pub(super) fn returned_from_wire(returned: proto::Returned) -> Result<Returned, Malformed> {
    Ok(Returned {
        stream: returned.stream,
        kind: kind_of(returned.kind)?,
        tokens: returned.completion_tokens,
    })
}
