//! The load of a task hub, by which autoscalers choose the number of workers.

/// Numbers of work items of one task hub, by [`WorkKind`](crate::WorkKind).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Load {
    /// Ready, but not leased.
    pub pending: [u64; 3],
    /// Leased.
    pub active: [u64; 3],
    /// For how many seconds the oldest pending item has waited. Starts from zero when the partition's leader changes.
    pub oldest_secs: [u64; 3],
}

impl Load {
    /// Adds the load of another part of the hub.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        let both = |a: [u64; 3], b: [u64; 3], join: fn(u64, u64) -> u64| {
            std::array::from_fn(|kind| join(a[kind], b[kind]))
        };
        Self {
            pending: both(self.pending, other.pending, u64::saturating_add),
            active: both(self.active, other.active, u64::saturating_add),
            oldest_secs: both(self.oldest_secs, other.oldest_secs, u64::max),
        }
    }
}
