//! Remembers which work the workers accepted that have left, so that the restart of a worker is not taken for the lack of one.

use std::collections::VecDeque;
use std::time::Duration;

use longhaul_types::HubId;
use tokio::time::Instant;

use crate::eligibility::Work;
use crate::{Capabilities, Class, Filters, Profile, WorkKind};

/// Number of different workers that are remembered.
const REMEMBERED_MAX: usize = 256;

/// How long work with references waits for the last worker with a payload store to return. This covers the first reconnection attempts.
/// It is short because the worker may have left for good, and some applications pass references on without resolving them.
const PAYLOAD_STORE_GRACE: Duration = Duration::from_secs(15);

#[derive(Debug)]
pub(super) struct Departures {
    /// When the last worker of each kind has left, oldest first.
    left: VecDeque<(Profile, Instant)>,
    /// Any worker may have been there until this time: the start of the node, or the newest departure that is forgotten.
    known_since: Instant,
}

impl Default for Departures {
    fn default() -> Self {
        Self {
            left: VecDeque::new(),
            known_since: Instant::now(),
        }
    }
}

impl Departures {
    pub(super) fn record(&mut self, profile: Profile) {
        self.left.retain(|(it, _)| *it != profile);
        self.left.push_back((profile, Instant::now()));
        if self.left.len() > REMEMBERED_MAX
            && let Some((_, at)) = self.left.pop_front()
        {
            self.known_since = at;
        }
    }

    /// Returns whether a worker with a payload store that `fits` has left so recently that it may only be reconnecting. Other workers
    /// would pass its references to the application as if they were payloads.
    pub(super) fn awaits_payload_store(
        &self,
        hub: HubId,
        fits: impl Fn(&Option<Filters>, Capabilities) -> bool,
    ) -> bool {
        let left = self.left.iter().rev();
        let mut recent = left.take_while(|(_, at)| at.elapsed() < PAYLOAD_STORE_GRACE);
        recent.any(|(it, _)| it.hub == hub && fits(&it.filters, it.capabilities))
    }

    /// Returns the time that has at least passed since a worker left that accepted the class.
    pub(super) fn since_last(&self, hub: HubId, kind: WorkKind, class: &Class) -> Duration {
        let (mut left, work) = (self.left.iter(), Work::for_native_fit(kind, class));
        let last = left.rfind(|(it, _)| it.hub == hub && it.may_take(work));
        last.map_or(self.known_since, |(_, at)| *at).elapsed()
    }
}
