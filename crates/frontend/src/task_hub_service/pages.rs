//! Creates the pages of the SDKs' lists, with items from all partitions.
//!
//! Each item is converted as soon as its partition has returned it, so payloads that the client has not requested take no room.

use longhaul_routing::{ListItem, ListPage, ListRequest, Listed, PartitionClient, ReadError};
use prost::Message;
use tonic::Status;

use super::TaskHubService;
use crate::paging::{Page, Taken};
use crate::status;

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

/// Returns the page after a position. `read` requests a number of items after a position from one partition, and is never asked
/// for more than `part_max`.
pub(super) async fn next_page<T, M, R>(
    service: &TaskHubService,
    (size, part_max): (usize, usize),
    after: Option<T::Position>,
    read: impl Fn(PartitionClient, Option<T::Position>, usize) -> R,
    render: impl Fn(&T) -> Result<M, Status>,
) -> Result<Rendered<M, T::Position>, Status>
where
    T: Listed,
    M: Message,
    R: Future<Output = Result<Vec<T>, ReadError>>,
{
    let render = &render;
    // Requests one item more than fits, to find out whether this is the last page.
    let request = ListRequest::exact(after, size + 1);
    let router = &service.dependencies.router;
    let found = router.list(request, |client, after, limit: usize| {
        let limit = limit.min(part_max);
        let found = read(client, after, limit);
        async move {
            let found = found.await.map_err(|it| status::of_read_error(&it))?;
            rendered(ListPage::of_query(found, limit), render)
        }
    });
    let found = found.await?;
    let (mut page, mut last, mut has_more) = (Page::of(size), None, found.next.is_some());
    for item in found.items {
        if page.take(item.value) == Taken::No {
            has_more = true;
            break;
        }
        last = Some(item.position);
    }
    Ok(Rendered {
        items: page.into_items(),
        last,
        has_more,
    })
}

fn rendered<P, T, M: Message>(
    part: ListPage<P, T>,
    render: &impl Fn(&T) -> Result<M, Status>,
) -> Result<ListPage<P, M>, Status> {
    let mut items = Vec::with_capacity(part.items.len());
    for item in part.items {
        let value = render(&item.value)?;
        items.push(ListItem {
            position: item.position,
            bytes: value.encoded_len(),
            value,
        });
    }
    Ok(ListPage {
        items,
        next: part.next,
    })
}
