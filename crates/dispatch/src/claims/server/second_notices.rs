//! Sends a notice of work in a task queue a second time, if its node does not claim.
//!
//! Other work waits for the [repetition after a second](crate::WorkerStreams::repeat_wake_ups). A permit expires before that, and
//! the claim that follows may need a further notice for the next one.

use std::sync::Weak;

use longhaul_limiter::PERMIT_LIFETIME;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use super::subscription::Subscription;
use crate::claims::messages::Notice;

/// Maximum number of notices that wait. Further ones are left to the repetition after a second.
const WAITING_MAX: usize = 4096;

/// See the [module](self).
pub(super) struct SecondNotices(mpsc::Sender<Sent>);

struct Sent {
    at: Instant,
    subscription: Weak<Subscription>,
    notice: Notice,
}

impl SecondNotices {
    /// Also returns the future that sends them.
    pub(super) fn new() -> (Self, impl Future<Output = ()>) {
        let (sender, mut all) = mpsc::channel::<Sent>(WAITING_MAX);
        let sending = async move {
            while let Some(sent) = all.recv().await {
                // That leaves most of the permit's time to the claim.
                sleep_until(sent.at + PERMIT_LIFETIME / 3).await;
                if let Some(subscription) = sent.subscription.upgrade() {
                    subscription.send_again(sent.notice);
                }
            }
        };
        (Self(sender), sending)
    }

    /// Records a notice that is sent now.
    pub(super) fn add(&self, subscription: Weak<Subscription>, notice: Notice) {
        // Fails if too many wait, or while the node stops.
        let _ = self.0.try_send(Sent {
            at: Instant::now(),
            subscription,
            notice,
        });
    }
}
