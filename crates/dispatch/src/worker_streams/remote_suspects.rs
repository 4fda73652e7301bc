//! Counts the lost activities that a stream has from other nodes among its [suspects](crate::lease::suspicion).
//!
//! Each leader knows only the items that its own node has given to a stream. So the stream checks every item of another node, and
//! returns one that may not run beside those that it has.

use std::time::Duration;

use tokio::time::Instant;

use crate::lease::suspicion::Suspicion;
use crate::{EncodedItem, StreamLeases, StreamState, Tokens, WorkKind};

/// For how long they count at most, because the end of a lease is not reported after its link was lost.
const COUNTED_MAX: Duration = Duration::from_secs(15 * 60);

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct RemoteSuspects {
    /// Numbers of their leases, of which some may have ended.
    leases: Vec<u64>,
    /// The suspicion with which all of them together count, and until when. A last delivery is the only one.
    counted: Option<(Suspicion, Instant)>,
}

impl RemoteSuspects {
    /// Counts an item, unless the stream may not take it. Returns whether it may.
    pub(super) fn admit(&mut self, stream: &StreamState, item: &EncodedItem) -> bool {
        if !item.suspicion.is_lost() {
            return true;
        }
        if !stream.suspects.admit(WorkKind::Activity, item.suspicion) {
            return false;
        }
        let until = Instant::now() + COUNTED_MAX;
        stream.suspects.add(WorkKind::Activity, item.suspicion);
        if let Some((before, _)) = self.counted.replace((item.suspicion, until)) {
            stream.suspects.remove(WorkKind::Activity, before);
        }
        self.leases
            .extend(Tokens::named_lease(&item.token).map(|it| it.number));
        true
    }

    /// Stops counting them if all have ended.
    pub(super) fn update(&mut self, stream: &StreamState, leases: &StreamLeases) {
        let Some((suspicion, until)) = self.counted else {
            return;
        };
        while self.leases.pop_if(|it| !leases.has(*it)).is_some() {}
        let is_idle = stream.leased()[WorkKind::Activity as usize] == 0;
        if self.leases.is_empty() || is_idle || until <= Instant::now() {
            stream.suspects.remove(WorkKind::Activity, suspicion);
            *self = Self::default();
        }
    }
}
