//! The job that builds the leader's state when leadership begins and the partition is prepared, and drops it when leadership ends.

use std::future::pending;
use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_dispatch::HostedPartition;
use longhaul_replication::{Group, Leadership};
use tokio::sync::{Notify, watch};

use crate::checkpoint::Checkpoints;
use crate::core::SharedMut;
use crate::leader::Notifications;
use crate::{preparation, takeover};

/// The job that follows the elections of a replica's group.
pub(crate) struct LeadershipJob {
    pub(crate) shared: SharedMut,
    pub(crate) group: Group,
    /// Begins the index of a partition that has none.
    pub(crate) checkpoints: Arc<Checkpoints>,
    /// Takes over the leases of earlier leaders.
    pub(crate) hosted: Box<dyn HostedPartition>,
    /// Updated after the job has followed a change of leaders.
    pub(crate) tell: watch::Sender<Leadership>,
    /// Notified when the leader's state was replaced within its term.
    pub(crate) replaced: Arc<Notify>,
}

impl LeadershipJob {
    /// Runs until the group stops or the storage fails.
    pub(crate) async fn run(self) {
        let shared = &self.shared;
        let offer_withheld = || takeover::offer_withheld(shared, &*self.hosted).boxed();
        let mut leadership = self.group.leadership();
        // Ends when the leases of earlier leaders are known.
        let mut taking_over: BoxFuture<'_, ()> = pending().boxed();
        loop {
            let mut now = *leadership.borrow_and_update();
            let mut preparing: BoxFuture<'_, ()> = pending().boxed();
            let mut notifications = Notifications::default();
            let outcome = {
                let mut core = shared.lock();
                if let Some(over) = core
                    .leader
                    .take_if(|it| !now.is_leader || it.term != now.term)
                {
                    taking_over = pending().boxed();
                    shared.end_leadership(over);
                }
                if !now.is_leader || core.leader.is_some() {
                    Ok(())
                } else if preparation::is_complete(&core.tables) {
                    taking_over = offer_withheld();
                    let earlier = shared.earlier_leases();
                    shared.begin_leadership(&mut core, now.term, earlier, &mut notifications)
                } else {
                    preparing =
                        preparation::run(shared, &self.group, &self.checkpoints, now.term).boxed();
                    // Callers wait as they do during an election.
                    (now.leader, now.is_leader) = (None, false);
                    Ok(())
                }
            };
            if let Err(fault) = outcome {
                shared.report(fault);
                return;
            }
            shared.wake(notifications);
            if now.is_leader && !self.tell.borrow().is_leader {
                tracing::debug!(partition = %shared.id, term = now.term, "leading");
            }
            self.tell
                .send_if_modified(|told| std::mem::replace(told, now) != now);
            loop {
                tokio::select! {
                    biased;
                    () = self.replaced.notified() => taking_over = offer_withheld(),
                    changed = leadership.changed() => match changed {
                        Ok(()) => break,
                        Err(_) => return,
                    },
                    () = &mut preparing => break,
                    () = &mut taking_over => taking_over = pending().boxed(),
                }
            }
        }
    }
}
