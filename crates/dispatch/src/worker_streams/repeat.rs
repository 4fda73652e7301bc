//! Repeats the wake-ups for work that stays queued.
//!
//! A stream or a node is woken once for new work. That is not enough if it may not take the work at that moment, because the reason
//! can end in another partition, without any new work. So while work stays queued, streams here are woken again, and other nodes
//! get another notice every second. No rounds run while no stream could claim anything.

use std::collections::BTreeMap;
use std::time::Duration;

use foldhash::HashSet;
use longhaul_types::{HubId, PartitionId};

use super::WorkerStreams;
use crate::eligibility::Work;
use crate::{Claimable, Class, Extensions, Profile, StreamState, WorkKind};

/// Pause between two rounds. Work counts when it is queued in two of them in a row.
const ROUND: Duration = Duration::from_millis(500);

/// The classes that were queued in a round.
type Queued = HashSet<(PartitionId, HubId, WorkKind, Class)>;

/// A class of work that stays queued.
pub(crate) struct WaitingWork {
    kind: WorkKind,
    pub(crate) class: Class,
    /// Whether some stream accepts it and can replay its histories.
    has_native: bool,
    /// Whether such a stream also has the extensions that it needs.
    has_best_fit: bool,
}

impl WaitingWork {
    /// Returns whether streams of a profile get it, unless one of them is rejected.
    pub(crate) fn suits(&self, profile: &Profile) -> bool {
        self.passes(|work| profile.may_take(work))
    }

    /// Returns whether a stream gets it now.
    pub(crate) fn is_for(&self, stream: &StreamState) -> bool {
        self.passes(|work| work.check(stream).is_ok())
    }

    fn passes(&self, check: impl FnOnce(Work<'_>) -> bool) -> bool {
        check(Work {
            kind: self.kind,
            class: &self.class,
            has_worker: &|_, needed| match needed {
                Extensions::NONE => self.has_native,
                _ => self.has_best_fit,
            },
        })
    }
}

impl WorkerStreams {
    /// Repeats the wake-ups for work that stays queued. The future does not keep the streams alive, and must be run once per node.
    pub fn repeat_wake_ups(&self) -> impl Future<Output = ()> + use<> {
        let (new_work, worker_streams) = (self.0.new_work.clone(), self.downgrade());
        async move {
            let mut queued = Queued::default();
            loop {
                if queued.is_empty() {
                    new_work.notified().await;
                }
                tokio::time::sleep(ROUND).await;
                let Some(worker_streams) = worker_streams.upgrade() else {
                    return;
                };
                queued = worker_streams.run_round(&queued);
            }
        }
    }

    /// Wakes for the work that was also queued in the round before. Returns the work that is queued now.
    fn run_round(&self, before: &Queued) -> Queued {
        let mut queued = Queued::default();
        // Sorted, so that a simulation wakes the streams in the same order in every run.
        let mut waiting: BTreeMap<(HubId, WorkKind), Vec<WaitingWork>> = BTreeMap::new();
        let partitions = self.partitions();
        let with_work = partitions
            .iter()
            .filter(|it| WorkKind::ALL.into_iter().any(|kind| it.has_ready(kind)));
        for partition in with_work {
            for (hub, kind, class, _) in partition
                .read(|it| Claimable(it).classes())
                .unwrap_or_default()
            {
                let of_kind = waiting.entry((hub, kind)).or_default();
                let entry = (partition.id(), hub, kind, class.clone());
                if before.contains(&entry) {
                    let needed = Extensions::needed_for(kind, &class);
                    let has_native = self.has_native(hub, kind, &class);
                    of_kind.push(WaitingWork {
                        kind,
                        has_native,
                        has_best_fit: has_native
                            && (needed == Extensions::NONE
                                || self.has_worker(hub, kind, &class, needed)),
                        class,
                    });
                }
                queued.insert(entry);
            }
        }
        let by_hub = self.0.by_hub.read();
        for ((hub, kind), work) in waiting {
            let Some(of_hub) = by_hub.get(&hub) else {
                continue;
            };
            for stream in &of_hub.streams {
                if work.iter().any(|it| it.is_for(stream)) {
                    stream.waker.wake();
                }
            }
            for subscription in &of_hub.subscriptions {
                subscription.repeat_notice(kind, &work);
            }
        }
        queued
    }
}
