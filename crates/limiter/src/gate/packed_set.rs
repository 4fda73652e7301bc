//! A sorted set of short byte strings that needs no allocation for each of them.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::ops::Range;

/// A page is split when it exceeds this size.
const PAGE_BYTES_MAX: usize = 2_048;

/// Estimated size of a page's key and of its entry in the map.
const PAGE_OVERHEAD_BYTES: usize = 110;

/// Marks a value whose length follows in eight bytes. The length of a shorter value takes one byte.
const LONG: u8 = u8::MAX;

#[derive(Debug, Default)]
pub(super) struct PackedSet {
    /// The pages by their lower bounds. Each holds sorted values with their lengths, and none is empty.
    pages: BTreeMap<Box<[u8]>, Vec<u8>>,
    /// The total length of the pages.
    bytes: usize,
}

impl PackedSet {
    /// Adds a value, unless it is already present.
    pub(super) fn insert(&mut self, value: &[u8]) {
        if self.page_mut(value).is_none() {
            self.pages.insert(Box::default(), Vec::new());
        }
        let page = self.page_mut(value).expect("the lowest bound is empty");
        let Err(at) = find(page, value) else {
            return;
        };
        let length = match u8::try_from(value.len()) {
            Ok(length) if length < LONG => vec![length],
            _ => [&[LONG][..], &(value.len() as u64).to_le_bytes()].concat(),
        };
        *page = [&page[..at], &length, value, &page[at..]].concat();
        if let Some((bound, upper)) = split(page) {
            self.pages.insert(bound, upper);
        }
        self.bytes += length.len() + value.len();
    }

    /// Removes a value, if it is present.
    pub(super) fn remove(&mut self, value: &[u8]) {
        let mut pages = self
            .pages
            .range_mut::<[u8], _>((Unbounded, Included(value)));
        let Some((bound, page)) = pages.next_back() else {
            return;
        };
        let Ok(span) = find(page, value) else {
            return;
        };
        self.bytes -= span.len();
        *page = [&page[..span.start], &page[span.end..]].concat();
        match pages.next_back() {
            Some((_, previous)) if previous.len() + page.len() <= PAGE_BYTES_MAX / 2 => {
                *previous = [&previous[..], page].concat();
            }
            _ if page.is_empty() => {}
            _ => return,
        }
        let bound = bound.clone();
        self.pages.remove(&bound);
    }

    /// Returns the values that are not less than `first`, in order.
    pub(super) fn starting_at(&self, first: Vec<u8>) -> impl Iterator<Item = &[u8]> {
        let first = &first[..];
        let mut earlier = self.pages.range::<[u8], _>((Unbounded, Included(first)));
        let rest_of_page = earlier.next_back().map(|(_, page)| {
            let at = find(page, first).map_or_else(|at| at, |span| span.start);
            &page[at..]
        });
        let later = self.pages.range::<[u8], _>((Excluded(first), Unbounded));
        let pages = rest_of_page.into_iter().chain(later.map(|(_, it)| &it[..]));
        pages.flat_map(values).map(|(_, value)| value)
    }

    /// Returns the values that begin with `prefix`, in order.
    pub(super) fn with_prefix(&self, prefix: Vec<u8>) -> impl Iterator<Item = &[u8]> {
        self.starting_at(prefix.clone())
            .take_while(move |it| it.starts_with(&prefix))
    }

    /// Returns its estimated size. Allocators round a page up by about an eighth.
    pub(super) fn memory_bytes(&self) -> usize {
        self.bytes + self.bytes / 8 + self.pages.len() * PAGE_OVERHEAD_BYTES
    }

    fn page_mut(&mut self, value: &[u8]) -> Option<&mut Vec<u8>> {
        let mut pages = self
            .pages
            .range_mut::<[u8], _>((Unbounded, Included(value)));
        pages.next_back().map(|(_, page)| page)
    }
}

/// Returns the values of a page, each with the span that it occupies together with its length.
fn values(page: &[u8]) -> impl Iterator<Item = (Range<usize>, &[u8])> {
    let mut end = 0;
    std::iter::from_fn(move || {
        let start = end;
        let (length, rest) = match page[start..].split_first()? {
            (&LONG, rest) => {
                let (length, rest) = rest.split_first_chunk()?;
                (usize::try_from(u64::from_le_bytes(*length)).ok()?, rest)
            }
            (&length, rest) => (length.into(), rest),
        };
        end = page.len() - rest.len() + length;
        Some((start..end, &rest[..length]))
    })
}

/// Returns the span of a value in a page, or else the offset at which it belongs.
fn find(page: &[u8], value: &[u8]) -> Result<Range<usize>, usize> {
    match values(page).find(|(_, it)| *it >= value) {
        Some((span, found)) if found == value => Ok(span),
        Some((span, _)) => Err(span.start),
        None => Err(page.len()),
    }
}

/// Cuts off the upper half of a page that is too large, and returns it with its lower bound.
fn split(page: &mut Vec<u8>) -> Option<(Box<[u8]>, Vec<u8>)> {
    if page.len() <= PAGE_BYTES_MAX {
        return None;
    }
    let mut candidates = values(page).skip(1);
    let (span, bound) = candidates.find(|(span, _)| span.end > page.len() / 2)?;
    let bound = Box::from(bound);
    drop(candidates);
    let upper = page.split_off(span.start);
    page.shrink_to_fit();
    Some((bound, upper))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Returns values in a scattered order. Some need a long length, and some exceed a page.
    fn value(number: u32) -> Vec<u8> {
        let scattered = number.wrapping_mul(2_654_435_761);
        let length = [254, 255, 3_000].get(number as usize % 97).unwrap_or(&40);
        let bytes = scattered.to_be_bytes().into_iter();
        bytes.cycle().take(*length).collect()
    }

    #[test]
    fn it_behaves_like_a_sorted_set_while_it_grows_and_shrinks() {
        let (mut packed, mut model) = (PackedSet::default(), BTreeSet::new());
        let steps = [
            (true, 0..2_000),
            (true, 0..100),
            (false, 50..2_100),
            (true, 3_000..3_500),
            (false, 0..3_500),
        ];
        for (inserts, numbers) in steps {
            for value in numbers.map(value) {
                if inserts {
                    packed.insert(&value);
                    model.insert(value);
                } else {
                    packed.remove(&value);
                    model.remove(&value);
                }
            }
            for first in (0..4_000).step_by(100).map(value).chain([Vec::new()]) {
                let expected = model.range(first.clone()..).map(Vec::as_slice);
                assert!(packed.starting_at(first).eq(expected));
            }
            let content: usize = model.iter().map(Vec::len).sum();
            assert!((content..=2 * content).contains(&packed.memory_bytes()));
        }
    }
}
