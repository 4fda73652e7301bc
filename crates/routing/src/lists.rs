//! Reads one page of a list from all partitions, in memory that depends neither on their number nor on the size of the items.
//!
//! ```text
//!   partition 0   a d │ f        each returns its share of the page, and the position that it has reached
//!   partition 1   b c e │        the page ends where the slowest one has stopped, so that one is asked again
//! ```
//!
//! A few partitions are read at a time, within [`crate::read_memory`]. Each reply is merged into the page as it arrives, and items
//! beyond the page's limits are dropped right away.

use std::cmp::Ordering;

use futures::{StreamExt, stream};
use longhaul_engine::InstanceView;
use longhaul_engine::query::{EntityView, TimePosition};
use longhaul_engine::search::Direction;
use longhaul_types::{InstanceId, limits};

use crate::partition_client::PartitionClient;
use crate::router::Router;
use crate::shares::share_of;

/// The request for one page of a list whose items are ordered by positions of type `P`.
#[derive(Clone, Debug)]
pub struct ListRequest<P> {
    /// The position beyond which the page begins.
    pub after: Option<P>,
    /// The order of the items.
    pub direction: Direction,
    /// Maximum number of items.
    pub limit: usize,
    /// How often a partition is asked at most. After that, the page is returned even if it has few items or none.
    pub rounds_max: usize,
}

/// A page of a list, or the part of it that one partition has returned.
#[derive(Debug, PartialEq, Eq)]
pub struct ListPage<P, T> {
    /// The items, in order.
    pub items: Vec<ListItem<P, T>>,
    /// The position beyond which the list continues; `None` at its end.
    pub next: Option<P>,
}

/// An item of a list.
#[derive(Debug, PartialEq, Eq)]
pub struct ListItem<P, T> {
    /// Its position in the list.
    pub position: P,
    /// The size with which it counts against [`limits::PAGE_BYTES_MAX`].
    pub bytes: usize,
    /// The item. It must not share memory with the rest of a reply, or it would keep all of that.
    pub value: T,
}

/// An item that the queries of a partition return.
pub trait Listed {
    /// The type by which such items are ordered.
    type Position: Ord + Clone;

    /// Returns the item's position.
    fn position(&self) -> Self::Position;

    /// Returns the size with which it counts against [`limits::SEARCH_BYTES_MAX`].
    fn bytes(&self) -> usize;
}

impl Listed for InstanceView {
    type Position = TimePosition;

    fn position(&self) -> TimePosition {
        TimePosition {
            at: self.created_at,
            id: self.key.id.clone(),
        }
    }

    fn bytes(&self) -> usize {
        self.payload_bytes()
    }
}

impl Listed for TimePosition {
    type Position = Self;

    fn position(&self) -> Self {
        self.clone()
    }

    fn bytes(&self) -> usize {
        0
    }
}

impl Listed for EntityView {
    type Position = InstanceId;

    fn position(&self) -> InstanceId {
        self.id.clone()
    }

    fn bytes(&self) -> usize {
        self.payload_bytes()
    }
}

impl<P> ListRequest<P> {
    /// Requests `limit` items in ascending order. The page has fewer only at the end of the list, or if it is full by its size.
    #[must_use]
    pub fn exact(after: Option<P>, limit: usize) -> Self {
        Self {
            after,
            direction: Direction::Forwards,
            limit,
            rounds_max: usize::MAX,
        }
    }
}

impl<P, T: Listed<Position = P>> ListPage<P, T> {
    /// Creates the page of a partition that was queried for `limit` items.
    #[must_use]
    pub fn of_query(found: Vec<T>, limit: usize) -> Self {
        let bytes: usize = found.iter().map(T::bytes).sum();
        let has_more = found.len() >= limit || bytes >= limits::SEARCH_BYTES_MAX;
        let next = found.last().filter(|_| has_more).map(T::position);
        let items = found.into_iter().map(|value| ListItem {
            position: value.position(),
            bytes: value.bytes(),
            value,
        });
        Self {
            items: items.collect(),
            next,
        }
    }
}

impl<P, T> ListPage<P, T> {
    /// Returns whether its items have reached the maximum size of a page.
    #[must_use]
    pub fn is_full_by_size(&self) -> bool {
        self.items.iter().map(|it| it.bytes).sum::<usize>() > limits::PAGE_BYTES_MAX
    }

    /// Returns the items without their positions.
    #[must_use]
    pub fn into_values(self) -> Vec<T> {
        self.items.into_iter().map(|it| it.value).collect()
    }
}

impl Router {
    /// Returns one page of a list. It ends with the item that exceeds [`limits::PAGE_BYTES_MAX`], if there is one. `read` requests
    /// a number of items beyond a position from one partition.
    ///
    /// # Errors
    /// The first one of `read`.
    pub async fn list<P, T, E, R>(
        &self,
        request: ListRequest<P>,
        read: impl Fn(PartitionClient, Option<P>, usize) -> R,
    ) -> Result<ListPage<P, T>, E>
    where
        P: Ord + Clone,
        R: Future<Output = Result<ListPage<P, T>, E>>,
    {
        let clients = self.all();
        let (_memory, at_once) = self.0.read_memory.for_list(clients.len()).await;
        let mut merge = Merge::new(&request, clients.len());
        let share = share_of(request.limit, clients.len());
        let mut wanted = vec![(request.after, share); clients.len()]
            .into_iter()
            .enumerate()
            .collect::<Vec<_>>();
        for _ in 0..request.rounds_max {
            let mut reads = Vec::with_capacity(wanted.len());
            for (partition, (after, limit)) in wanted {
                let part = read(clients[partition].clone(), after, limit);
                reads.push(async move { (partition, part.await) });
            }
            let mut parts = stream::iter(reads).buffer_unordered(at_once);
            while let Some((partition, part)) = parts.next().await {
                merge.add(partition, part?);
            }
            wanted = merge.missing();
            if wanted.is_empty() {
                break;
            }
        }
        Ok(merge.finish())
    }
}

/// The first items of those that the partitions have returned so far.
struct Merge<P, T> {
    direction: Direction,
    limit: usize,
    items: Vec<ListItem<P, T>>,
    /// The position of the last item, once later ones have been dropped.
    cut: Option<P>,
    /// For each partition, the position beyond which it may have more items.
    reached: Vec<Option<P>>,
}

fn compare<P: Ord>(direction: Direction, a: &P, b: &P) -> Ordering {
    match direction {
        Direction::Forwards => a.cmp(b),
        Direction::Backwards => b.cmp(a),
    }
}

impl<P: Ord + Clone, T> Merge<P, T> {
    fn new(request: &ListRequest<P>, partitions: usize) -> Self {
        Self {
            direction: request.direction,
            limit: request.limit,
            items: Vec::new(),
            cut: None,
            reached: vec![None; partitions],
        }
    }

    fn add(&mut self, partition: usize, part: ListPage<P, T>) {
        let direction = self.direction;
        self.reached[partition] = part.next;
        self.items.extend(part.items);
        self.items
            .sort_by(|a, b| compare(direction, &a.position, &b.position));
        let mut bytes = 0;
        let fitting = self.items.iter().take(self.limit).take_while(|item| {
            let has_room = bytes <= limits::PAGE_BYTES_MAX;
            bytes += item.bytes;
            has_room
        });
        // The first item beyond an earlier cut never fits, because the items up to that cut have filled the page.
        let fitting = fitting.count();
        if fitting < self.items.len() {
            self.items.truncate(fitting);
            self.cut = self.items.last().map(|it| it.position.clone());
        }
    }

    fn count_up_to(&self, position: &P) -> usize {
        self.items
            .partition_point(|it| compare(self.direction, &it.position, position).is_le())
    }

    /// Returns the partitions that may have further items of the page, each with its position and the number of these items.
    fn missing(&self) -> Vec<(usize, (Option<P>, usize))> {
        let reached = self.reached.iter().enumerate();
        let short = reached.filter_map(|(partition, reached)| {
            let reached = reached.as_ref()?;
            let known = self.count_up_to(reached);
            let is_complete =
                known == self.limit || (self.cut.is_some() && known == self.items.len());
            (!is_complete).then(|| (partition, (Some(reached.clone()), self.limit - known)))
        });
        short.collect()
    }

    /// Drops the items beyond the position of the slowest partition, because it may have more items before them.
    fn finish(mut self) -> ListPage<P, T> {
        let ends = self.reached.iter().chain([&self.cut]).flatten();
        let next = ends.min_by(|a, b| compare(self.direction, *a, *b)).cloned();
        if let Some(next) = &next {
            self.items.truncate(self.count_up_to(next));
        }
        ListPage {
            items: self.items,
            next,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn part(found: &[usize], next: Option<usize>) -> ListPage<usize, usize> {
        let items = found.iter().map(|it| ListItem {
            position: *it,
            bytes: 0,
            value: *it,
        });
        ListPage {
            items: items.collect(),
            next,
        }
    }

    fn merged(
        parts: Vec<ListPage<usize, usize>>,
        direction: Direction,
        limit: usize,
    ) -> Merge<usize, usize> {
        let request = ListRequest {
            direction,
            ..ListRequest::exact(None, limit)
        };
        let mut merge = Merge::new(&request, parts.len());
        for (partition, part) in parts.into_iter().enumerate() {
            merge.add(partition, part);
        }
        merge
    }

    #[test]
    fn only_partitions_that_have_stopped_within_the_page_are_asked_again() {
        let missing = |limit| {
            let parts = vec![
                part(&[9, 8], Some(8)),
                part(&[7, 2], Some(2)),
                part(&[6], None),
            ];
            merged(parts, Direction::Backwards, limit).missing()
        };
        assert_eq!(missing(4), [(0, (Some(8), 2))]);
        assert_eq!(missing(9), [(0, (Some(8), 7)), (1, (Some(2), 4))]);
        let parts = vec![part(&[1, 2], Some(2)), part(&[3, 9], Some(9))];
        let missing = merged(parts, Direction::Forwards, 3).missing();
        assert_eq!(missing, [(0, (Some(2), 1))]);
    }

    #[test]
    fn merged_pages_end_where_the_slowest_partition_stopped() {
        let page = |parts, limit| merged(parts, Direction::Backwards, limit).finish();
        let complete = || vec![part(&[9, 5], None), part(&[7], None)];
        assert_eq!(page(complete(), 9), part(&[9, 7, 5], None));
        assert_eq!(page(complete(), 3), part(&[9, 7, 5], None));
        assert_eq!(page(complete(), 2), part(&[9, 7], Some(7)));
        let stopped = vec![part(&[9, 5], Some(5)), part(&[8], Some(7))];
        assert_eq!(page(stopped, 9), part(&[9, 8], Some(7)));
        let empty = vec![part(&[], Some(4)), part(&[3], None)];
        assert_eq!(page(empty, 9), part(&[], Some(4)));
        assert_eq!(page(vec![], 9), part(&[], None));
        let parts = vec![part(&[1, 6], Some(6)), part(&[2], Some(4))];
        let forwards = merged(parts, Direction::Forwards, 9).finish();
        assert_eq!(forwards, part(&[1, 2], Some(4)));
    }

    const PARTITIONS: usize = 5;
    const ITEM_BYTES_MAX: usize = 1 << 20;

    /// Reads a page of `items`, each of which is its partition and its size. A partition returns two items at a time.
    fn page_of(
        items: &[(usize, usize)],
        after: Option<usize>,
        limit: usize,
    ) -> ListPage<usize, usize> {
        let mut merge = Merge::new(&ListRequest::exact(after, limit), PARTITIONS);
        let mut wanted = Vec::from_iter((0..PARTITIONS).map(|it| (it, (after, limit))));
        while !wanted.is_empty() {
            for (partition, (after, limit)) in wanted {
                let own = (0..items.len()).filter(|it| items[*it].0 == partition);
                let own = Vec::from_iter(own.filter(|it| Some(*it) > after));
                let found = &own[..own.len().min(limit).min(2)];
                let next = found.last().filter(|_| found.len() < own.len());
                let mut part = part(found, next.copied());
                for item in &mut part.items {
                    item.bytes = items[item.position].1;
                }
                merge.add(partition, part);
                let held: usize = merge.items.iter().map(|it| it.bytes).sum();
                assert!(held <= limits::PAGE_BYTES_MAX + ITEM_BYTES_MAX);
            }
            wanted = merge.missing();
        }
        merge.finish()
    }

    proptest! {
        #[test]
        fn pages_are_full_and_have_each_item_once(
            items in vec((0..PARTITIONS, prop_oneof![Just(0), 0..ITEM_BYTES_MAX]), 0..60),
            limit in 1_usize..30,
        ) {
            let (mut all, mut after) = (Vec::new(), None);
            loop {
                let page = page_of(&items, after, limit);
                after = page.next;
                prop_assert!(after.is_none() || page.items.len() == limit || page.is_full_by_size());
                all.extend(page.into_values());
                if after.is_none() {
                    break;
                }
            }
            prop_assert_eq!(all, Vec::from_iter(0..items.len()));
        }
    }
}
