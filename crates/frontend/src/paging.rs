//! Splits listings into pages, and creates the tokens with which clients request the next page.
//!
//! ```text
//!   payload of a token:  version ‖ fingerprint of the query (8) ‖ position
//!   position by time:    seconds (8) ‖ nanoseconds (4) ‖ id        by id:  id
//! ```
//!
//! [`longhaul_partition::paging`] protects a token with a MAC, which also covers the kind of listing and the task hub.
//! The fingerprint ties the token to the filters. The page size and the requested details may change from page to page.

use longhaul_engine::query::{EndedFilter, EntityQuery, InstanceFilter, Span, TimePosition};
use longhaul_partition::paging;
use longhaul_types::{HubId, InstanceId, Timestamp, limits};
use prost::Message;
use xxhash_rust::xxh3::Xxh3;

use crate::validation::rules::PAGE_TOKEN;
use crate::validation::{Row, RuleViolation};

/// Version of the token layout. A token of another version is rejected, and the client has to start again with the first
/// page.
const VERSION: u8 = 1;

/// The cluster's key for tokens.
pub(crate) type Key = [u8; 32];

/// Returns the size of a page for the requested number of items.
pub(crate) fn size(asked_for: i32) -> usize {
    match usize::try_from(asked_for) {
        Ok(0) | Err(_) => limits::PAGE_DEFAULT,
        Ok(size) => size.min(limits::PAGE_MAX),
    }
}

/// A page that is being filled. It is full when it has the requested number of items, or when another item would make
/// it larger than clients accept. It always takes the first item, however large that is.
#[derive(Debug)]
pub(crate) struct Page<M> {
    items: Vec<M>,
    size: usize,
    bytes: usize,
}

/// Whether a page took an item.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Taken {
    /// The item is on the page.
    Yes,
    /// The page is full. The item belongs on the next page.
    No,
}

/// Maximum size of the tag and length of an item in its page.
const FRAMING_BYTES_MAX: usize = 6;

impl<M: Message> Page<M> {
    /// Creates an empty page for `size` items.
    pub(crate) fn of(size: usize) -> Self {
        Self {
            items: Vec::new(),
            size,
            bytes: 0,
        }
    }

    pub(crate) fn take(&mut self, item: M) -> Taken {
        let bytes = self.bytes + item.encoded_len() + FRAMING_BYTES_MAX;
        let is_too_large = bytes > limits::PAGE_BYTES_MAX && !self.items.is_empty();
        if self.items.len() == self.size || is_too_large {
            return Taken::No;
        }
        self.bytes = bytes;
        self.items.push(item);
        Taken::Yes
    }

    pub(crate) fn into_items(self) -> Vec<M> {
        self.items
    }
}

/// The position of an item in a listing.
pub(crate) trait Position: Sized {
    fn put(&self, out: &mut Vec<u8>);
    fn take(bytes: &[u8]) -> Option<Self>;
}

impl Position for InstanceId {
    fn put(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.as_str().as_bytes());
    }

    fn take(bytes: &[u8]) -> Option<Self> {
        Self::parse_any(std::str::from_utf8(bytes).ok()?).ok()
    }
}

impl Position for TimePosition {
    fn put(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.at.seconds.to_le_bytes());
        out.extend_from_slice(&self.at.nanos.to_le_bytes());
        self.id.put(out);
    }

    fn take(bytes: &[u8]) -> Option<Self> {
        let (seconds, rest) = bytes.split_first_chunk()?;
        let (nanos, id) = rest.split_first_chunk()?;
        let at = Timestamp {
            seconds: i64::from_le_bytes(*seconds),
            nanos: u32::from_le_bytes(*nanos),
        };
        Some(Self {
            at,
            id: InstanceId::take(id)?,
        })
    }
}

/// Identifies a listing by its kind, task hub and filters. A token is only valid for the listing for which it was made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Listing {
    kind: &'static str,
    hub: HubId,
    fingerprint: u64,
}

impl Listing {
    pub(crate) fn of_instances(filter: &InstanceFilter) -> Self {
        let mut fingerprint = Fingerprint::default();
        let statuses = filter.statuses.iter().map(|status| status as u8);
        fingerprint.bytes(&statuses.collect::<Vec<_>>());
        fingerprint.span(filter.created);
        fingerprint.bytes(filter.id_prefix.as_bytes());
        fingerprint.listing("instances", filter.hub)
    }

    pub(crate) fn of_ended(filter: &EndedFilter) -> Self {
        let mut fingerprint = Fingerprint::default();
        let statuses = filter.statuses.iter().map(|status| status as u8);
        fingerprint.bytes(&statuses.collect::<Vec<_>>());
        fingerprint.span(filter.completed);
        fingerprint.listing("ended instances", filter.hub)
    }

    pub(crate) fn of_entities(query: &EntityQuery) -> Self {
        let mut fingerprint = Fingerprint::default();
        fingerprint.bytes(query.id_prefix.as_bytes());
        fingerprint.span(query.modified);
        fingerprint.bytes(&[u8::from(query.transient)]);
        fingerprint.listing("entities", query.hub)
    }

    /// Returns the token of the page after `position`.
    pub(crate) fn token(&self, position: &impl Position, key: &Key) -> String {
        let mut payload = vec![VERSION];
        payload.extend_from_slice(&self.fingerprint.to_le_bytes());
        position.put(&mut payload);
        paging::seal(self.kind, self.hub, &payload, key)
    }

    /// Returns the position after which a page begins; `None` without a token, for the first page. Some SDKs then send
    /// an empty token.
    pub(crate) fn position<P: Position>(
        &self,
        row: &'static Row,
        token: Option<&str>,
        key: &Key,
    ) -> Result<Option<P>, RuleViolation> {
        match token {
            None | Some("") => Ok(None),
            Some(token) => match self.opened(token, key) {
                Some(position) => Ok(Some(position)),
                None => Err(row.reject(&PAGE_TOKEN, "")),
            },
        }
    }

    fn opened<P: Position>(&self, token: &str, key: &Key) -> Option<P> {
        let payload = paging::open(self.kind, self.hub, token, key)?;
        let (version, rest) = payload.split_first()?;
        let (fingerprint, position) = rest.split_first_chunk()?;
        if *version != VERSION || u64::from_le_bytes(*fingerprint) != self.fingerprint {
            return None;
        }
        P::take(position)
    }
}

/// Hashes the filters of a query. Each part is preceded by its length, so that different queries never produce the same
/// bytes.
#[derive(Default)]
struct Fingerprint(Xxh3);

impl Fingerprint {
    fn bytes(&mut self, bytes: &[u8]) {
        self.0.update(&(bytes.len() as u64).to_le_bytes());
        self.0.update(bytes);
    }

    fn span(&mut self, span: Span) {
        for end in [span.from, span.to] {
            match end {
                None => self.bytes(&[]),
                Some(at) => {
                    let parts = [&at.seconds.to_le_bytes()[..], &at.nanos.to_le_bytes()[..]];
                    self.bytes(&parts.concat());
                }
            }
        }
    }

    fn listing(self, kind: &'static str, hub: HubId) -> Listing {
        Listing {
            kind,
            hub,
            fingerprint: self.0.digest(),
        }
    }
}

#[cfg(test)]
mod tests;
