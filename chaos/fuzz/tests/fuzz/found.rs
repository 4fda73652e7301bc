//! Inputs that fuzzing has found, each reduced to its smallest form.

use longhaul_fuzz::target;

use crate::replay::check;

/// A forged record with the highest possible index. The index after it overflowed. The log now rejects to open, see
/// `an_index_that_no_entry_can_have_is_rejected` in its own tests.
#[test]
fn wal_entry_with_the_highest_index() {
    let mut input = vec![0, 0, 1, 1, 7];
    input.extend([u8::MAX; 8]);
    let target = target("wal_forgery").expect("in the table");
    check(target, "the highest index", &input);
}

/// Two records with distant indexes. The log allocated memory for every entry between them.
#[test]
fn wal_entries_far_apart() {
    let near = [0, 0, 1, 1, 0, 0, 1, 0, 0];
    let mut input = near.to_vec();
    input.extend([0, 0, 1, 1, 7, 0, 0, 0, 0, 0, 1]);
    let target = target("wal_forgery").expect("in the table");
    check(target, "far apart", &input);
}
