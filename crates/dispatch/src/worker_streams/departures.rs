//! Remembers which work the workers accepted that have left, so that the restart of a worker is not taken for the lack of one.

use std::collections::VecDeque;
use std::time::Duration;

use longhaul_types::HubId;
use tokio::time::Instant;

use crate::eligibility::Work;
use crate::{Class, Profile, WorkKind};

/// Number of different workers that are remembered.
const REMEMBERED_MAX: usize = 256;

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

    /// Returns the time that has at least passed since a worker left that accepted the class.
    pub(super) fn since_last(&self, hub: HubId, kind: WorkKind, class: &Class) -> Duration {
        let (mut left, work) = (self.left.iter(), Work::for_native_fit(kind, class));
        let last = left.rfind(|(it, _)| it.hub == hub && it.may_take(work));
        last.map_or(self.known_since, |(_, at)| *at).elapsed()
    }
}
