//! Measures for how long a stream has had a free slot, and whether its client reads it.
//!
//! A stream only counts its polls and items, and the check compares the counts from time to time. If a stream has got fewer items since
//! the last sample than it had free slots then, it was never full in between.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::task::Poll;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::{Claimed, WorkKind};

/// Minimum time between two samples. Several nodes may ask, and any stream gets few items in a short time.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// A stream that gets this many items between two samples is not idle, because the server or the network may be its limit.
const BUSY_ITEMS: u32 = 16;

/// An item from another node counts once more for each of these, so that one full response shows a busy stream.
const BYTES_PER_ITEM: usize = 64 << 10;

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Idleness {
    polls: AtomicU32,
    /// By kind.
    items: [AtomicU32; 3],
    has_found_nothing: AtomicBool,
    /// By kind.
    samples: Mutex<[Option<Sample>; 3]>,
    /// The number of polls, and the time of a wake-up that no further one has followed.
    unread: Mutex<Option<(u32, Instant)>>,
}

/// The state of a stream that has a free slot.
#[derive(Clone, Copy, Debug)]
struct Sample {
    at: Instant,
    free: u32,
    items: u32,
    idle_since: Instant,
}

impl Idleness {
    /// Counts a poll of the stream, and its item.
    pub(crate) fn count(&self, polled: &Poll<Option<Claimed>>) {
        self.has_found_nothing
            .store(polled.is_pending(), Ordering::Relaxed);
        self.polls.fetch_add(1, Ordering::Relaxed);
        if let Poll::Ready(Some(claimed)) = polled {
            let bytes = match claimed {
                Claimed::Encoded(item) => item.bytes.len(),
                _ => 0,
            };
            let items = u32::try_from(1 + bytes / BYTES_PER_ITEM).unwrap_or(BUSY_ITEMS);
            self.items[claimed.kind() as usize].fetch_add(items, Ordering::Relaxed);
        }
    }

    pub(super) fn polls(&self) -> u32 {
        self.polls.load(Ordering::Relaxed)
    }

    /// Returns whether the last poll has returned no item.
    pub(super) fn has_found_nothing(&self) -> bool {
        self.has_found_nothing.load(Ordering::Relaxed)
    }

    /// Returns for how long the stream, which has `free` slots now, is known to have had one.
    pub(super) fn sample(&self, kind: WorkKind, free: u32, now: Instant) -> Duration {
        let new = Sample {
            at: now,
            free,
            items: self.items[kind as usize].load(Ordering::Relaxed),
            idle_since: now,
        };
        let kept = &mut self.samples.lock()[kind as usize];
        let sample = kept.map_or(new, |old| old.followed_by(new));
        *kept = Some(sample);
        now.saturating_duration_since(sample.idle_since)
    }

    /// Records that a wake-up after this number of polls has had no effect.
    pub(super) fn set_unread(&self, polls: u32, since: Instant) {
        *self.unread.lock() = Some((polls, since));
    }

    /// Returns for how long the client is known not to have read the stream.
    pub(crate) fn unread_for(&self, now: Instant) -> Option<Duration> {
        let (polls, since) = (*self.unread.lock())?;
        (polls == self.polls()).then(|| now.saturating_duration_since(since))
    }
}

impl Sample {
    /// Returns the sample to keep.
    fn followed_by(self, new: Self) -> Self {
        if new.items.wrapping_sub(self.items) >= self.free.min(BUSY_ITEMS) {
            new
        } else if new.at < self.at + SAMPLE_INTERVAL {
            self
        } else {
            Self {
                idle_since: self.idle_since,
                ..new
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use longhaul_engine::InstanceKey;
    use longhaul_types::{HubId, InstanceId};

    use super::*;
    use crate::EncodedItem;

    fn item(kind: WorkKind, bytes: usize) -> Poll<Option<Claimed>> {
        Poll::Ready(Some(Claimed::Encoded(EncodedItem {
            kind,
            token: String::new(),
            suspicion: Default::default(),
            key: InstanceKey::new(HubId(1), InstanceId::trusted("a")),
            bytes: vec![0; bytes].into(),
        })))
    }

    #[test]
    fn a_stream_is_idle_while_it_gets_few_items_and_cannot_have_been_full() {
        use WorkKind::{Activity, Entity};
        // The free slots, the items that arrive before each of 40 samples in 4 s, and whether the stream was idle all the time.
        for (free, (every, kind, bytes), is_idle) in [
            (1, (1, Entity, 0), true),
            (1, (30, Activity, 0), false),
            (2, (30, Activity, 0), true),
            (100, (1, Activity, 0), true),
            (10, (1, Activity, 0), false),
            (100, (1, Activity, BYTES_PER_ITEM), false),
            (10_000, (30, Activity, 1 << 20), false),
        ] {
            let (idleness, start) = (Idleness::default(), Instant::now());
            let mut idle_for = idleness.sample(Activity, free, start);
            for step in 1..=40 {
                if step % every == 0 {
                    idleness.count(&item(kind, bytes));
                }
                idle_for = idleness.sample(Activity, free, start + SAMPLE_INTERVAL / 10 * step);
            }
            let expected = 4 * SAMPLE_INTERVAL;
            assert_eq!(idle_for == expected, is_idle, "{free} {every} {bytes}");
        }
    }
}
