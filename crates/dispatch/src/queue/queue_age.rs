//! Tracks for how many seconds the oldest of many items has waited.
//!
//! Items are counted by the second since which they have waited. Adding or removing one hardly costs more if there are
//! many.

use std::collections::BTreeMap;

/// Numbers of items by the second since which they have waited. Each second has at least one.
#[derive(Debug, Default)]
pub(crate) struct QueueAge(BTreeMap<i64, usize>);

impl QueueAge {
    /// Adds an item.
    pub(crate) fn add(&mut self, second: i64) {
        *self.0.entry(second).or_default() += 1;
    }

    /// Removes an item that was added with this second.
    pub(crate) fn remove(&mut self, second: i64) {
        if let Some(count) = self.0.get_mut(&second) {
            *count -= 1;
            if *count == 0 {
                self.0.remove(&second);
            }
        }
    }

    /// Returns the second since which the oldest item has waited.
    pub(crate) fn oldest(&self) -> Option<i64> {
        self.0.first_key_value().map(|(second, _)| *second)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_is_the_first_that_is_left() {
        let mut ages = QueueAge::default();
        assert_eq!(ages.oldest(), None);
        for second in [5, 5, 7, 6, 9] {
            ages.add(second);
        }
        for (gone, oldest) in [
            (7, Some(5)),
            (5, Some(5)),
            (5, Some(6)),
            (6, Some(9)),
            (9, None),
        ] {
            ages.remove(gone);
            assert_eq!(ages.oldest(), oldest, "after one of {gone}");
        }
        ages.remove(9);
        ages.add(3);
        assert_eq!(ages.oldest(), Some(3));
    }
}
