//! Wakes one stream for each work item that becomes ready, in rotation.
//!
//! The stream may not come for the item, for example because its client does not read the connection. A [`Reminder`] then
//! wakes further ones.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use longhaul_types::HubId;
use tokio::sync::Notify;

use super::{HubStreams, WorkerStreams};
use crate::eligibility::Work;
use crate::{Class, Extensions, WorkKind};

/// How long woken streams have to take an item before further ones are woken.
const REMIND_AFTER: Duration = Duration::from_millis(10);

/// Wakes further streams while work is not taken, twice as many in each round. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct Reminder(Arc<Notify>);

impl Reminder {
    /// Records that some, but not all, of the streams that wait were woken.
    pub fn arm(&self) {
        self.0.notify_one();
    }

    /// Calls `wake` after each [`Reminder::arm`], until it reports that it has left no stream waiting. Its argument is the
    /// number of streams to wake for each item. Never returns.
    pub async fn run(&self, mut wake: impl FnMut(usize) -> bool) {
        loop {
            self.0.notified().await;
            let mut factor = 1_usize;
            loop {
                tokio::time::sleep(REMIND_AFTER).await;
                if !wake(factor) {
                    break;
                }
                factor = factor.saturating_mul(2);
            }
        }
    }
}

/// The index in a list at which the next search begins.
#[derive(Default)]
pub(super) struct Rotation(AtomicUsize);

impl Rotation {
    /// Calls `wake` until it has returned true `count` times. Returns whether it has stopped before the end of the list.
    fn wake<T>(&self, list: &[T], mut count: usize, wake: impl Fn(&T) -> bool) -> bool {
        let first = self.0.load(Ordering::Relaxed);
        for index in (first..first + list.len()).map(|it| it % list.len()) {
            if count == 0 {
                return true;
            }
            if wake(&list[index]) {
                self.0.store(index + 1, Ordering::Relaxed);
                count -= 1;
            }
        }
        false
    }
}

impl HubStreams {
    fn wake_streams(&self, kind: WorkKind, class: &Class, items: usize) -> bool {
        let more = self.next_stream[kind as usize].wake(&self.streams, items, |stream| {
            stream.can_take(kind, class) && stream.wake_if_looking()
        });
        let prefers_some =
            || class.dialect.is_some() || Extensions::needed_for(kind, class) != Extensions::NONE;
        if !more && prefers_some() {
            // Streams that are a poor fit get the item if there are no others.
            let work = Work::for_any_fit(kind, class);
            for stream in &self.streams {
                if work.check(stream).is_ok() && !stream.can_take(kind, class) {
                    stream.wake_if_looking();
                }
            }
        }
        more
    }
}

impl WorkerStreams {
    /// Wakes a stream that waits for work for each of these items. Returns whether further streams may be waiting.
    ///
    /// Other nodes are notified only if no stream here is about to take the items. Otherwise they would poll in vain, or take
    /// work away from the node that has it.
    pub fn wake_for(&self, hub: HubId, kind: WorkKind, class: &Class, items: usize) -> bool {
        self.0.new_work.notify_one();
        let by_hub = self.0.by_hub.read();
        let Some(of_hub) = by_hub.get(&hub) else {
            return false;
        };
        for awaited in &of_hub.awaited {
            awaited.notify_of(kind, class);
        }
        let more_here = of_hub.wake_streams(kind, class, items);
        if of_hub.subscriptions.is_empty() {
            return more_here;
        }
        let mut streams = of_hub.streams.iter();
        if !self.is_draining() && streams.any(|it| it.is_about_to_take(kind, class)) {
            self.0.kept_here.notify_one();
            return more_here;
        }
        let next = &of_hub.next_subscription[kind as usize];
        next.wake(&of_hub.subscriptions, items, |it| it.wake(kind, class)) || more_here
    }
}
