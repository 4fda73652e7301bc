//! Counts the open calls that wait for an instance, because a stopping node of a cluster lets them finish.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

/// The number of open waits. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct OpenWaits(Arc<AtomicUsize>);

/// One open wait. It ends when this is dropped.
#[derive(Debug)]
pub(crate) struct OpenWait(OpenWaits);

impl OpenWaits {
    /// Counts one more until the returned value is dropped.
    pub(crate) fn begin(&self) -> OpenWait {
        self.0.fetch_add(1, Ordering::Relaxed);
        OpenWait(self.clone())
    }

    /// Returns whether there is none.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.load(Ordering::Relaxed) == 0
    }
}

impl Drop for OpenWait {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_count_until_they_are_dropped() {
        let waits = OpenWaits::default();
        assert!(waits.is_empty());
        let (first, second) = (waits.begin(), waits.begin());
        drop(first);
        assert!(!waits.clone().is_empty());
        drop(second);
        assert!(waits.is_empty());
    }
}
