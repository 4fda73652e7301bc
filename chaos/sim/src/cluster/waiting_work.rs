//! Asks the leaders which work waits, for the promises about idle streams.

use std::collections::BTreeSet;
use std::time::Duration;

use super::simulation::Simulation;
use crate::trace_event::{TraceEvent, Waiting};

const INTERVAL: Duration = Duration::from_millis(200);

/// The last observation.
#[derive(Default)]
pub(super) struct WaitingWork {
    next: Duration,
    work: Vec<Waiting>,
    /// Whether all partitions have a leader. Only long runs find that out.
    pub(super) has_leaders: bool,
}

impl Simulation {
    /// Records the waiting work if it has changed, and lets the invariants judge for how long it has waited.
    pub(super) fn note_waiting_work(&mut self) {
        if self.plan.long.is_none() || self.now < self.waiting.next {
            return;
        }
        let (mut work, mut has_leaders) = (vec![], true);
        // Also the new half of a split that has not ended.
        let replicas = self
            .processes()
            .flat_map(|(_, it)| it.partitions().all_hosted());
        for id in BTreeSet::from_iter(replicas.map(|it| it.id())) {
            let Some((host, backlog)) = self.world.leader(id).and_then(|leader| {
                let host = self.hosts.iter().find(|it| it.id.0 == leader.node)?;
                let partition = host.process()?.partitions().hosted(id)?;
                Some((leader.node, partition.diagnostics().backlog(None)?))
            }) else {
                has_leaders = false;
                continue;
            };
            for row in backlog {
                let waiting = Waiting {
                    host,
                    name: row.name.to_string(),
                    is_held: row.queued == 0,
                };
                let waits = row.queued > 0 || row.held.iter().any(|it| it.items > 0);
                if waits && !work.contains(&waiting) {
                    work.push(waiting);
                }
            }
        }
        if (&work, has_leaders) != (&self.waiting.work, self.waiting.has_leaders) {
            let work = work.clone();
            self.world.note(TraceEvent::Waits { work, has_leaders });
        }
        self.world.pass_time();
        self.waiting = WaitingWork {
            next: self.now + INTERVAL,
            work,
            has_leaders,
        };
    }
}
