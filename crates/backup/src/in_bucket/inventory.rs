//! Notices that older segments have disappeared, by listing one hour of the log after the other.
//!
//! A list of a thousand names costs as much as twelve gets, so this gets through the log much sooner than a read-back. It keeps only the
//! number of the segments of each minute. Whether a lost one was needed is for a read-back to find out.

use std::collections::BTreeMap;

use longhaul_bucket::BucketError;

use super::{Millis, Source, names};

const MINUTE_MS: u64 = 60_000;

/// Number of the names that a store returns for one request.
const PAGE: usize = 1_000;

/// There is one request for so many new segments, which adds under 2 % to the cost of a cluster's requests.
const SEGMENTS_PER_REQUEST: usize = 48;

/// The segments that the bucket has to have.
#[derive(Debug, Default)]
pub struct Inventory {
    /// By minutes since 1970.
    minutes: BTreeMap<u64, Counts>,
    /// The hour that is listed next, unless it is no longer needed.
    next_hour: u64,
    /// Number of the segments since the last step, and of that step's further pages.
    added: usize,
    further_pages: usize,
}

/// The segments of a minute. A list may show one before it is added, so each number is only a lower bound.
#[derive(Debug, Default)]
struct Counts {
    added: u32,
    listed: u32,
}

/// The outcome of [`Inventory::step`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InventoryStep {
    /// No loss was found.
    NoLoss,
    /// Segments have disappeared.
    Loss,
    /// All hours were listed. This step has made no request, so that the caller can list the other objects.
    EndOfRound,
}

fn minute_of(segment: &str) -> Option<u64> {
    Some(names::time_of_segment(segment)?.0 / MINUTE_MS)
}

impl Inventory {
    /// Counts a new segment that was read in the bucket.
    pub fn add(&mut self, segment: &str) {
        if let Some(minute) = minute_of(segment) {
            self.minutes.entry(minute).or_default().added += 1;
            self.added += 1;
        }
    }

    /// Returns whether enough segments were added to pay for the next step.
    #[must_use]
    pub fn is_due(&self) -> bool {
        self.added >= SEGMENTS_PER_REQUEST * (1 + self.further_pages)
    }

    /// Lists the next hour between `from` and `now`. Earlier segments may expire. Each loss is reported once.
    ///
    /// # Errors
    /// A request has failed. The next step lists the same hour.
    pub async fn step(
        &mut self,
        source: &Source,
        from: Millis,
        now: Millis,
    ) -> Result<InventoryStep, BucketError> {
        (self.added, self.further_pages) = (0, 0);
        self.minutes = self.minutes.split_off(&(from.0 / MINUTE_MS));
        let hour = self.next_hour.max(from.0 / MINUTE_MS / 60);
        let begin = Millis(hour * 60 * MINUTE_MS);
        if begin > now {
            self.next_hour = 0;
            return Ok(InventoryStep::EndOfRound);
        }
        let objects = source.bucket.list(&names::hour(begin)).await?;
        (self.next_hour, self.further_pages) = (hour + 1, objects.len() / PAGE);
        let mut found = [0; 60];
        for minute in objects.iter().filter_map(|it| minute_of(&it.name)) {
            found[(minute % 60) as usize] += 1;
        }
        let mut step = InventoryStep::NoLoss;
        for (minute, listed) in (hour * 60..).zip(found) {
            let known = self.minutes.entry(minute).or_default();
            if listed < known.added.max(known.listed) {
                step = InventoryStep::Loss;
            }
            (known.added, known.listed) = (known.added.min(listed), listed);
        }
        Ok(step)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::super::testing::{Store, at_once, seconds};
    use super::InventoryStep::{EndOfRound, Loss, NoLoss};
    use super::*;

    /// The times of the segments: two in each of two hours. The inventory begins after the first three.
    const TIMES: [u64; 4] = [3_700, 3_800, 7_300, 7_400];

    fn name(time: u64) -> String {
        names::segment(seconds(time), 1, time)
    }

    #[test]
    fn the_loss_of_a_needed_segment_that_was_added_or_listed_is_reported_once() {
        for (lost, was_listed, expected) in [
            (3_700, true, [NoLoss, NoLoss, EndOfRound]),
            (3_800, true, [Loss, NoLoss, EndOfRound]),
            (7_300, true, [NoLoss, Loss, EndOfRound]),
            (7_300, false, [NoLoss, NoLoss, EndOfRound]),
            (7_400, false, [NoLoss, Loss, EndOfRound]),
        ] {
            let (store, mut inventory) = (Store::new(1), Inventory::default());
            for time in TIMES {
                store.put_at(time, &name(time), Bytes::new());
            }
            inventory.add(&name(7_400));
            let mut round = || {
                [(); 3].map(|()| {
                    at_once(inventory.step(&store.source, seconds(3_790), seconds(7_500)))
                })
            };
            if was_listed {
                assert_eq!(round(), [NoLoss, NoLoss, EndOfRound]);
            }
            at_once(store.source.bucket.delete(&name(lost)));
            assert_eq!(
                [round(), round()],
                [expected, [NoLoss, NoLoss, EndOfRound]],
                "{lost}"
            );
        }
    }

    #[test]
    fn each_page_of_a_list_delays_the_next_step() {
        let (store, mut inventory) = (Store::new(1), Inventory::default());
        for time in 0..2_160 {
            store.put_at(time, &name(time), Bytes::new());
        }
        at_once(inventory.step(&store.source, seconds(0), seconds(2_160)));
        let due_after = (1..1_000).find(|time| {
            inventory.add(&name(2_160 + time));
            inventory.is_due()
        });
        assert_eq!(due_after, Some(144));
    }
}
