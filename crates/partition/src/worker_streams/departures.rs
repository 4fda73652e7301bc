//! Remembers which work the workers accepted that have left, so that the restart of a worker is not taken for the lack of one.

use std::collections::VecDeque;
use std::time::Duration;

use longhaul_types::HubId;
use tokio::time::Instant;

use crate::dispatch::{Capabilities, Class, Filters, WorkKind};

/// Number of different workers that are remembered.
const REMEMBERED_MAX: usize = 256;

/// The work that a worker accepts.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Offer {
    pub(super) hub: HubId,
    pub(super) filters: Option<Filters>,
    pub(super) capabilities: Capabilities,
}

#[derive(Debug)]
pub(super) struct Departures {
    /// The last time that each offer has ended, oldest first.
    offers: VecDeque<(Offer, Instant)>,
    /// Any worker may have been there until this time: the start of the node, or the newest departure that is forgotten.
    known_since: Instant,
}

impl Default for Departures {
    fn default() -> Self {
        Self {
            offers: VecDeque::new(),
            known_since: Instant::now(),
        }
    }
}

impl Departures {
    pub(super) fn record(&mut self, offer: Offer) {
        self.offers.retain(|(it, _)| *it != offer);
        self.offers.push_back((offer, Instant::now()));
        if self.offers.len() > REMEMBERED_MAX
            && let Some((_, left)) = self.offers.pop_front()
        {
            self.known_since = left;
        }
    }

    /// Returns the time that has at least passed since a worker left that accepted the class.
    pub(super) fn since_last(&self, hub: HubId, kind: WorkKind, class: &Class) -> Duration {
        let last = self.offers.iter().rfind(|(it, _)| {
            it.hub == hub
                && class.is_spoken_by(it.capabilities)
                && it.filters.as_ref().is_none_or(|it| it.admit(kind, class))
        });
        last.map_or(self.known_since, |(_, left)| *left).elapsed()
    }
}
