//! Pauses the outbox during backups.

use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::watch;
use tokio::time::Instant;

/// Pauses the outbox, and counts its deliveries in progress.
pub(crate) struct OutboxPause {
    held_until: watch::Sender<Option<Instant>>,
    /// Number of deliveries in progress. A delivery is counted before it reads `held_until`. So a backup that first
    /// sets `held_until` and then reads this number misses no delivery.
    under_way: AtomicUsize,
}

/// Counts a delivery as in progress until it is dropped: from before it is sent until its outcome is known.
pub(super) struct UnderWay<'a>(&'a OutboxPause);

impl OutboxPause {
    pub(crate) fn new() -> Self {
        Self {
            held_until: watch::Sender::new(None),
            under_way: AtomicUsize::new(0),
        }
    }

    /// Pauses the outbox until this time, which replaces the time of an earlier call.
    pub(crate) fn hold_until(&self, until: Instant) {
        self.held_until.send_replace(Some(until));
    }

    /// Returns the number of deliveries that have begun and not ended.
    pub(crate) fn under_way(&self) -> usize {
        self.under_way.load(Ordering::SeqCst)
    }

    /// Takes over the pause of another outbox.
    pub(crate) fn hold_like(&self, other: &Self) {
        self.held_until.send_replace(*other.held_until.borrow());
    }

    /// Waits until the outbox is not paused, and begins a delivery.
    pub(super) async fn begin(&self) -> UnderWay<'_> {
        loop {
            self.under_way.fetch_add(1, Ordering::SeqCst);
            let under_way = UnderWay(self);
            let held = *self.held_until.borrow();
            let Some(until) = held.filter(|until| *until > Instant::now()) else {
                return under_way;
            };
            drop(under_way);
            let mut hold = self.held_until.subscribe();
            if *hold.borrow_and_update() != held {
                continue;
            }
            tokio::select! {
                () = tokio::time::sleep_until(until) => {}
                _ = hold.changed() => {}
            }
        }
    }
}

impl Drop for UnderWay<'_> {
    fn drop(&mut self) {
        self.0.under_way.fetch_sub(1, Ordering::SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::FutureExt;

    use super::*;

    fn hold(outbox_pause: &OutboxPause, time: Duration) {
        outbox_pause
            .held_until
            .send_replace(Some(Instant::now() + time));
    }

    fn under_way(outbox_pause: &OutboxPause) -> usize {
        outbox_pause.under_way.load(Ordering::SeqCst)
    }

    #[tokio::test(start_paused = true)]
    async fn nothing_begins_while_it_is_held() {
        let outbox_pause = OutboxPause::new();
        let first = outbox_pause
            .begin()
            .now_or_never()
            .expect("nothing holds it");
        assert_eq!(under_way(&outbox_pause), 1);
        hold(&outbox_pause, Duration::from_secs(5));
        drop(first);
        let began = Instant::now();
        let mut second = Box::pin(outbox_pause.begin());
        assert!(second.as_mut().now_or_never().is_none());
        assert_eq!(under_way(&outbox_pause), 0);
        let _second = second.await;
        assert!(began.elapsed() >= Duration::from_secs(5));
        assert_eq!(under_way(&outbox_pause), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_hold_is_prolonged_and_ended() {
        let outbox_pause = OutboxPause::new();
        hold(&outbox_pause, Duration::from_secs(1));
        let began = Instant::now();
        let mut held = Box::pin(outbox_pause.begin());
        assert!(held.as_mut().now_or_never().is_none());
        hold(&outbox_pause, Duration::from_secs(60));
        let soon = tokio::time::timeout(Duration::from_secs(2), held.as_mut()).await;
        assert!(soon.is_err());
        hold(&outbox_pause, Duration::ZERO);
        held.await;
        assert!(began.elapsed() < Duration::from_secs(3));
    }
}
