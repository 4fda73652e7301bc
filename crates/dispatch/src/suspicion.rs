//! Separates a work item that ends its worker from those that were merely running beside it.
//!
//! All items of a lost stream are lost together. The more often that happens to an item, the fewer other such items a stream
//! gets at the same time. So the sound ones soon run without the guilty one, and only that is parked. Items that were never
//! lost are not affected.

/// How often in a row an item was lost with its stream, as far as it makes a difference.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Suspicion(u8);

impl Suspicion {
    /// Sum of the weights of one kind of item that a stream may have.
    const CAPACITY: u32 = 16;
    /// Weights by the number of losses: one loss is usual, then 16 items may run together, then 4, then each runs alone.
    const WEIGHTS: [u32; 5] = [0, 0, 1, 4, Self::CAPACITY];

    /// Returns the suspicion after one more loss.
    pub(crate) fn raised(self) -> Self {
        Self((self.0 + 1).min(Self::WEIGHTS.len() as u8 - 1))
    }

    pub(crate) fn weight(self) -> u32 {
        Self::WEIGHTS[usize::from(self.0)]
    }

    /// Returns whether a stream whose items have this weight together may take the item.
    pub(crate) fn fits_beside(self, weight: u32) -> bool {
        self.weight() == 0 || weight + self.weight() <= Self::CAPACITY
    }
}
