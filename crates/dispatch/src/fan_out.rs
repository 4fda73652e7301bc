//! Shares the long activities of a fan-out between the workers of all nodes.
//!
//! A stream takes the work of its own node first, because that needs no messages between nodes. A worker with many slots would so
//! get a whole fan-out, while the workers at other nodes stay idle. That is right only for short activities.

use std::sync::Arc;
use std::time::Duration;

use foldhash::HashSet;

/// An instance with this many open activities has a fan-out.
pub(crate) const FAN_OUT_MIN: usize = 4;

/// How long a stream claims no activities after it has left some to other nodes. It then takes those that are still there.
pub(crate) const FAN_OUT_PAUSE: Duration = Duration::from_millis(50);

/// An activity that ends within this time is short: sharing it could cost more than it saves.
const SHORT_MAX: Duration = Duration::from_millis(250);

/// Maximum number of names that a stream remembers. If there are more, all of them are forgotten.
const NAMES_MAX: usize = 256;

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
