//! Creates pages with items from all partitions. Each partition returns its next items in order, a few at a time, and
//! the results are merged.
//!
//! ```text
//!   partition 0   a d │ f        the smallest item is taken first;
//!   partition 1   b c e │        when a feed is empty, it is filled before the next item is taken
//! ```
//!
//! Each item is converted when it is taken. Even if the stored items are large, only few of them are in memory at the
//! same time.

use std::collections::VecDeque;

use futures::future::try_join_all;
use longhaul_engine::InstanceView;
use longhaul_engine::query::{EntityView, TimePosition};
use longhaul_routing::{PartitionClient, ReadError, share_of};
use longhaul_types::limits;
use prost::Message;
use tonic::Status;

use super::TaskHubService;
use crate::paging::{Page, Taken};
use crate::status;

/// An item of a listing with pages.
pub(super) trait Listed: Sized {
    /// The item's position in the listing.
    type Position: Ord + Clone;

    fn position(&self) -> Self::Position;

    /// Returns the size of its payloads in bytes.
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
    type Position = longhaul_types::InstanceId;

    fn position(&self) -> Self::Position {
        self.id.clone()
    }

    fn bytes(&self) -> usize {
        self.payload_bytes()
    }
}

/// A page with the items for the response.
pub(super) struct Rendered<M, P> {
    pub(super) items: Vec<M>,
    /// Position of the last item; `None` if there are no items.
    pub(super) last: Option<P>,
    /// Whether more items follow.
    pub(super) has_more: bool,
}

impl<M, P> Rendered<M, P> {
    /// Returns the items, and the position after which the next page begins; `None` if this is the last page.
    pub(super) fn next(self) -> (Vec<M>, Option<P>) {
        (self.items, self.last.filter(|_| self.has_more))
    }
}

/// Returns the page after a position. `read` requests a number of items after a position from one partition.
pub(super) async fn next_page<T, M, R>(
    service: &TaskHubService,
    size: usize,
    after: Option<T::Position>,
    read: impl Fn(PartitionClient, Option<T::Position>, usize) -> R,
    render: impl Fn(&T) -> Result<M, Status>,
) -> Result<Rendered<M, T::Position>, Status>
where
    T: Listed,
    M: Message,
    R: Future<Output = Result<Vec<T>, ReadError>>,
{
    let homes = service.dependencies.router.all().into_iter();
    let mut feeds: Vec<Feed<T>> = homes
        .map(|client| Feed::new(client, after.clone()))
        .collect();
    let mut page = Page::of(size);
    let mut last = None;
    loop {
        // Requests one item more than fits, to find out whether this is the last page.
        let share = share_of(size + 1 - page.len(), feeds.len());
        let hungry = feeds.iter_mut().filter(|feed| feed.is_hungry());
        try_join_all(hungry.map(|feed| feed.fill(share, &read)))
            .await
            .map_err(|error| status::of_read_error(&error))?;
        while feeds.iter().all(|feed| !feed.is_hungry()) {
            let least = feeds
                .iter_mut()
                .filter(|feed| !feed.items.is_empty())
                .min_by_key(|feed| feed.items.front().map(T::position));
            let Some(item) = least.and_then(|feed| feed.items.pop_front()) else {
                return Ok(Rendered {
                    items: page.into_items(),
                    last,
                    has_more: false,
                });
            };
            match page.take(render(&item)?) {
                Taken::Yes => last = Some(item.position()),
                Taken::No => {
                    return Ok(Rendered {
                        items: page.into_items(),
                        last,
                        has_more: true,
                    });
                }
            }
        }
    }
}

/// The items of one partition that are not on the page yet.
struct Feed<T: Listed> {
    client: PartitionClient,
    items: VecDeque<T>,
    /// Position of the last item that the partition has returned.
    after: Option<T::Position>,
    has_more: bool,
}

impl<T: Listed> Feed<T> {
    fn new(client: PartitionClient, after: Option<T::Position>) -> Self {
        Self {
            client,
            items: VecDeque::new(),
            after,
            has_more: true,
        }
    }

    fn is_hungry(&self) -> bool {
        self.items.is_empty() && self.has_more
    }

    async fn fill<R>(
        &mut self,
        limit: usize,
        read: impl Fn(PartitionClient, Option<T::Position>, usize) -> R,
    ) -> Result<(), ReadError>
    where
        R: Future<Output = Result<Vec<T>, ReadError>>,
    {
        let found = read(self.client.clone(), self.after.clone(), limit).await?;
        let bytes: usize = found.iter().map(T::bytes).sum();
        self.has_more = found.len() >= limit || bytes >= limits::SEARCH_BYTES_MAX;
        if let Some(last) = found.last() {
            self.after = Some(last.position());
        }
        self.items = found.into();
        Ok(())
    }
}
