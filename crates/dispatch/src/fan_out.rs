//! Shares the long activities of a fan-out between the workers of all nodes.
//!
//! A worker with many slots would get most of a fan-out: its stream claims again at once, and the work of its own node first. That
//! is right only for short activities. So a leader counts the long ones that each stream has just got, and holds a stream back that
//! has its share. After a pause, that stream takes the activities that are still there.

use std::sync::Arc;
use std::time::Duration;

use foldhash::HashSet;
use tokio::time::Instant;

/// An instance with this many open activities has a fan-out.
pub(crate) const FAN_OUT_MIN: usize = 4;

/// How long other streams have to take their shares. An activity that has waited this long goes to any stream, and one that a stream
/// has got this long ago no longer counts against its share.
pub(crate) const FAN_OUT_PAUSE: Duration = Duration::from_millis(50);

/// An activity that ends within this time is short: sharing it could cost more than it saves.
const SHORT_MAX: Duration = Duration::from_millis(250);

/// Maximum number of names that a stream remembers. If there are more, all of them are forgotten.
const NAMES_MAX: usize = 256;

/// The long activities of fan-outs that the streams of one task hub have lately got on this node.
#[derive(Debug, Default)]
pub(crate) struct FanOutShares(Vec<Taken>);

#[derive(Debug)]
struct Taken {
    stream: u64,
    activities: u32,
    /// When the stream got the first of them.
    since: Instant,
}

/// The share of one stream in the long activities of fan-outs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FanOutShare {
    /// Number of the streams of all nodes that share them, including this one.
    pub(crate) streams: u32,
    /// Number of those that all streams have lately got, and that this one has.
    pub(crate) taken: u32,
    pub(crate) own: u32,
}

impl FanOutShare {
    /// Returns how many of `ready` activities the stream may take, so that all streams get the same number.
    pub(crate) fn of(self, ready: usize) -> u32 {
        let ready = u32::try_from(ready).unwrap_or(u32::MAX);
        let share = ready.saturating_add(self.taken).div_ceil(self.streams);
        share.saturating_sub(self.own)
    }
}

impl FanOutShares {
    pub(crate) fn of(&mut self, stream: u64, streams: u32) -> FanOutShare {
        if !self.0.is_empty() {
            let now = Instant::now();
            self.0.retain(|it| now - it.since < FAN_OUT_PAUSE);
        }
        let own = self.0.iter().find(|it| it.stream == stream);
        FanOutShare {
            streams,
            taken: self.0.iter().map(|it| it.activities).sum(),
            own: own.map_or(0, |it| it.activities),
        }
    }

    pub(crate) fn record(&mut self, stream: u64, activities: u32) {
        match self.0.iter_mut().find(|it| it.stream == stream) {
            Some(taken) => taken.activities = taken.activities.saturating_add(activities),
            None => self.0.push(Taken {
                stream,
                activities,
                since: Instant::now(),
            }),
        }
    }
}

/// The names of the activities whose last run in a fan-out was short, on one stream. All others count as long.
#[derive(Debug, Default)]
pub(crate) struct ShortActivities(HashSet<Arc<str>>);

impl ShortActivities {
    pub(crate) fn contains(&self, name: &str) -> bool {
        self.0.contains(name)
    }

    pub(crate) fn record(&mut self, name: &Arc<str>, took: Duration) {
        if took > SHORT_MAX {
            self.0.remove(name);
        } else if !self.contains(name) {
            if self.0.len() >= NAMES_MAX {
                self.0.clear();
            }
            self.0.insert(name.clone());
        }
    }
}
