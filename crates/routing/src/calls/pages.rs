//! Joins the pages of the two halves of a partition that was split during a query.

use longhaul_types::limits::SEARCH_BYTES_MAX;

/// Returns the page that the whole partition would have returned. `sort_key` gives the order of the items, and `bytes` the size
/// by which a page ends early.
pub(super) fn join<T, P: Ord>(
    halves: [Vec<T>; 2],
    limit: usize,
    sort_key: impl Fn(&T) -> P,
    bytes: impl Fn(&T) -> usize,
) -> Vec<T> {
    let mut all = Vec::from_iter(halves.into_iter().flatten());
    all.sort_by_cached_key(sort_key);
    // The joined page is full no later than either half, so it has nothing beyond the end of a half that has more.
    let mut total = 0;
    let fits = |item: &T| {
        let before = total;
        total += bytes(item);
        before < SEARCH_BYTES_MAX
    };
    all.into_iter().take(limit).take_while(fits).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_joined_page_has_no_gap() {
        let join = |halves, limit, bytes| join(halves, limit, |it: &u8| *it, move |_| bytes);
        assert_eq!(join([vec![1, 2, 3], vec![0, 7, 8]], 3, 0), [0, 1, 2]);
        assert_eq!(join([vec![4], vec![2]], 3, 0), [2, 4]);
        assert_eq!(join([vec![1, 2], vec![9]], 3, SEARCH_BYTES_MAX / 2), [1, 2]);
    }
}
