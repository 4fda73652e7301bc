//! The ordinary queue of one task hub and kind.

use longhaul_engine::InstanceKey;
use longhaul_limiter::Priority;
use longhaul_types::{HubId, Timestamp};

use super::{Dispatcher, End, Entry, Queued};
use crate::backlogs::FirstWork;
use crate::fair_queue::{FairQueue, Taken};
use crate::queue_age::QueueAge;
use crate::tiers::Tier;
use crate::{Class, WorkKind};

/// The queued items of one hub and kind.
#[derive(Debug, Default)]
pub(super) struct Waiting {
    pub(super) queue: FairQueue<InstanceKey, Queued>,
    pub(super) ages: QueueAge,
    pub(super) first_work: FirstWork,
    /// Delayed items, which may be claimed by streams that have not abandoned them.
    pub(super) given_back: FairQueue<InstanceKey, Queued>,
}

impl Waiting {
    /// Takes the next item of a tier for a stream that accepts the classes for which `takes` returns true.
    pub(super) fn pop(
        &mut self,
        (tier, now): (Tier, Timestamp),
        takes: impl Fn(&Class) -> bool,
    ) -> Option<Taken<Queued>> {
        let takes =
            |class: &Class| tier.has_queued(self.first_work.is_backlog(class)) && takes(class);
        self.given_back
            .pop(now, takes)
            .or_else(|| self.queue.pop(now, takes))
    }

    /// Returns the first priority of the items of a tier that a stream may take.
    pub(super) fn first_priority(
        &self,
        tier: Tier,
        takes: impl Fn(&Class) -> bool,
    ) -> Option<Priority> {
        let takes =
            |class: &Class| tier.has_queued(self.first_work.is_backlog(class)) && takes(class);
        let first =
            [&self.given_back, &self.queue].map(|it| it.classes().find(|(class, ..)| takes(class)));
        first
            .into_iter()
            .flatten()
            .map(|(class, ..)| class.priority)
            .min()
    }
}

impl Dispatcher {
    /// Adds an entry to the ordinary queue, or to the one for items that were given back.
    pub(super) fn push(&mut self, entry: Entry) {
        let (since, end, flow) = (entry.since, entry.end, entry.item.key().clone());
        let (hub, kind) = (flow.hub, entry.item.kind());
        let (mut class, queued) = entry.into_queued();
        if end == End::Front {
            // It has had its turn, so it is not part of a backlog.
            class = class.first(false);
        }
        let waiting = self.queues.entry((hub, kind)).or_default();
        let queue = if class.is_given_back() {
            &mut waiting.given_back
        } else {
            waiting.ages.add(since.seconds);
            &mut waiting.queue
        };
        match end {
            End::Front => queue.push_front(&class, &flow, queued, since),
            End::Back => queue.push_back(&class, &flow, queued, since),
        }
        self.count_first_work(hub, kind, &class);
        self.ready.add(hub, kind, class.priority);
        self.woken.push((hub, kind, class));
    }

    /// Follows a change of the queued items of a class.
    pub(super) fn count_first_work(&mut self, hub: HubId, kind: WorkKind, class: &Class) {
        if class.is_first()
            && !class.is_given_back()
            && let Some(waiting) = self.queues.get_mut(&(hub, kind))
        {
            let size = waiting.queue.size(class);
            waiting
                .first_work
                .update((hub, kind, class), size, &self.led, &self.ready);
        }
    }

    /// Removes the queue entries of an instance whose ticket matches.
    pub(super) fn purge(
        &mut self,
        key: &InstanceKey,
        kind: WorkKind,
        matches: impl Fn(u64) -> bool,
    ) {
        if let Some(waiting) = self.queues.get_mut(&(key.hub, kind)) {
            let goes = |queued: &Queued| {
                let goes = matches(queued.ticket);
                if goes {
                    self.ready.subtract(key.hub, kind, queued.priority, 1);
                }
                goes
            };
            let removed = waiting.queue.purge(key, |queued| {
                let goes = goes(queued);
                if goes {
                    waiting.ages.remove(queued.since);
                }
                goes
            });
            waiting.given_back.purge(key, goes);
            if removed > 0 {
                for class in waiting.first_work.classes() {
                    self.count_first_work(key.hub, kind, &class);
                }
            }
        }
        if let Some(gate) = self.task_queues.gate_mut(key.hub) {
            gate.remove(key, |(of, _), ticket| *of == kind && matches(ticket));
        }
    }
}
