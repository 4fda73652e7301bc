//! Takes the next messages for another partition from the outbox.
//!
//! The messages for one target are a *lane*. After a split, the child's lane begins with copies of those that its parent had not
//! delivered yet. The child delivers them in the parent's name, and the target drops the copy that comes second. So a message
//! of the child never overtakes one that the same instance has sent before the split.
//!
//! ```text
//!   numbers in the child's outbox      7  8  9 │ 10 11
//!   delivered as                     P7 P8 P9 │ C1 C2
//! ```

use std::ops::RangeInclusive;

use longhaul_types::{PartitionId, limits};

use crate::Command;
use crate::footprint::message_size;
use crate::message::Message;
use crate::tables::{PartitionState, TableFault, Tables};

/// Size of the messages after which a delivery gets no further page, in bytes.
const DELIVERY_BYTES: usize = 2 << 20;

/// Number of messages that are read at a time. Each may have a payload of the maximum size.
const PAGE: usize = 8;

const _: () = assert!(limits::DELIVERY_MESSAGES_MAX.is_multiple_of(PAGE));

/// The part of a lane that an ancestor of the partition has sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Inherited {
    /// The ancestor.
    pub source: PartitionId,
    /// Number of its last message in the outbox. It stays when the message is removed, because the next part counts from here.
    pub through: u64,
}

/// Messages on their way to another partition: see [`Command::Deliver`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delivery {
    /// The partition in whose name they are sent.
    pub source: PartitionId,
    /// The partition that they are for.
    pub target: PartitionId,
    /// How often the target's range was halved, as far as the sender knows.
    pub halvings: u8,
    /// Number of the first message, as the target counts those of the source.
    pub first: u64,
    /// The messages.
    pub messages: Vec<Message>,
}

impl From<Delivery> for Command {
    fn from(
        Delivery {
            source,
            halvings,
            first,
            messages,
            ..
        }: Delivery,
    ) -> Self {
        Self::Deliver {
            source,
            halvings,
            first,
            messages,
        }
    }
}

/// The messages of a lane that have the same source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    /// The partition in whose name they are sent.
    pub source: PartitionId,
    /// Their numbers in the outbox.
    pub numbers: RangeInclusive<u64>,
}

impl Part {
    /// Returns how many of its messages have a number up to `through` in the outbox.
    #[must_use]
    pub fn count_through(&self, through: u64) -> u64 {
        through
            .min(*self.numbers.end())
            .saturating_sub(self.numbers.start() - 1)
    }

    /// Returns the number in the outbox up to which the target has everything, if it has `received` this many of the source.
    #[must_use]
    pub fn delivered(&self, received: u64) -> u64 {
        received
            .saturating_add(self.numbers.start() - 1)
            .min(*self.numbers.end())
    }
}

/// Returns the parts of a lane, oldest first. The last one is the partition's own, and has no end.
pub fn parts(state: &PartitionState, target: PartitionId) -> impl Iterator<Item = Part> {
    let own = Inherited {
        source: state.id,
        through: u64::MAX,
    };
    let inherited = state.inherited.get(&target).into_iter().flatten().copied();
    inherited
        .chain([own])
        .scan(0, |before, Inherited { source, through }| {
            let numbers = std::mem::replace(before, through) + 1..=through;
            Some(Part { source, numbers })
        })
}

/// Returns the next messages of a lane after the number `after` in the outbox, and the part to which they belong.
///
/// # Errors
/// [`TableFault`] if rows cannot be read.
pub fn next(
    tables: &mut dyn Tables,
    target: PartitionId,
    after: u64,
) -> Result<Option<(Delivery, Part)>, TableFault> {
    let rows = read(tables, target, after)?;
    let Some(&(first, _)) = rows.first() else {
        return Ok(None);
    };
    let state = tables.partition();
    let part = parts(state, target)
        .find(|it| it.numbers.contains(&first))
        .expect("the last part has no end");
    let rows = rows
        .into_iter()
        .take_while(|(number, _)| part.numbers.contains(number));
    let delivery = Delivery {
        source: part.source,
        target,
        halvings: state.map.halvings(target),
        first: part.count_through(first),
        messages: rows.map(|(_, message)| message).collect(),
    };
    Ok(Some((delivery, part)))
}

/// Reads as many messages as fit into one delivery.
fn read(
    tables: &mut dyn Tables,
    target: PartitionId,
    after: u64,
) -> Result<Vec<(u64, Message)>, TableFault> {
    let mut rows = tables.outbox(target, after, PAGE)?;
    let mut bytes = 0;
    for end in (PAGE..limits::DELIVERY_MESSAGES_MAX).step_by(PAGE) {
        let Some(page) = rows.get(end - PAGE..end) else {
            break;
        };
        bytes += page.iter().map(|(_, it)| message_size(it)).sum::<usize>();
        if bytes >= DELIVERY_BYTES {
            break;
        }
        let (last, _) = page[PAGE - 1];
        rows.extend(tables.outbox(target, last, PAGE)?);
    }
    Ok(rows)
}
