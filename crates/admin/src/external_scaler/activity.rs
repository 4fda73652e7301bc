//! Reports when there is work for workers, and when there is none any more.
//!
//! ```text
//!   idle ── work arrives: the leader of its partition reports it at once ──► active
//!     ▲                                                                        │
//!     └──────── no work for 10 to 20 s: checked every 2 s ─────────────────────┘
//! ```
//!
//! So an idle task hub causes no requests between the nodes.

use std::time::Duration;

use futures::{Stream, stream};
use longhaul_types::HubId;

use super::service::Loads;
use super::trigger::Trigger;

/// How often it is checked whether there is still work. KEDA waits for minutes before it removes the last worker.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Returns whether there have to be workers: now, and again whenever it changes. Does not end.
pub(super) fn changes(loads: Loads, hub: HubId, trigger: Trigger) -> impl Stream<Item = bool> {
    let activity = Activity {
        loads,
        hub,
        trigger,
        reported: None,
    };
    stream::unfold(activity, |mut activity| async move {
        let changed = activity.change().await;
        Some((changed, activity))
    })
}

struct Activity {
    loads: Loads,
    hub: HubId,
    trigger: Trigger,
    /// `None` at first.
    reported: Option<bool>,
}

impl Activity {
    async fn change(&mut self) -> bool {
        loop {
            let is_active = match self.reported {
                None => self.check().await,
                Some(true) => {
                    tokio::time::sleep(CHECK_INTERVAL).await;
                    self.check().await
                }
                Some(false) => self.activation().await,
            };
            if self.reported.replace(is_active) != Some(is_active) {
                return is_active;
            }
        }
    }

    /// Returns whether there have to be workers now. Waits until all partitions respond, because KEDA would open the stream again
    /// only after a long pause if it ended with an error.
    async fn check(&self) -> bool {
        loop {
            if let Some(load) = self.loads.now(self.hub, &self.trigger.work).await {
                return self.trigger.is_active(&load);
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    /// Waits for work. Returns whether there have to be workers for it.
    async fn activation(&self) -> bool {
        let Trigger {
            work,
            activation_age,
            ..
        } = &self.trigger;
        self.loads.work.arrival(self.hub, work).await;
        if activation_age.is_zero() {
            return true;
        }
        // Workers that are there already may take the work before it is old enough.
        tokio::time::sleep((*activation_age).min(CHECK_INTERVAL)).await;
        self.check().await
    }
}
