//! Divides a page of a list among the partitions.

/// Returns how many of `items` to request from each partition. This is an equal share, plus a reserve for the usual
/// differences between partitions, because an unnecessary item costs less than another search.
pub(crate) fn share_of(items: usize, partitions: usize) -> usize {
    let share = items.div_ceil(partitions);
    items.min(share + 2 * share.isqrt())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_is_what_a_partition_probably_has_and_never_more_than_is_wanted() {
        for (items, partitions, share) in [
            (101, 1, 101),
            (101, 4, 36),
            (101, 8, 19),
            (1, 8, 1),
            (5, 4, 4),
            (1001, 64, 24),
        ] {
            assert_eq!(
                share_of(items, partitions),
                share,
                "{items} of {partitions}"
            );
        }
    }
}
