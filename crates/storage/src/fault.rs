//! Creates the errors of a broken store, and recognizes those of a full disk.

use std::fmt::Display;

use longhaul_engine::tables::TableFault;

use crate::rocks::says_full;

/// Returns whether a store failed only because its disk is full or a quota is used up. The store may then be opened
/// again.
#[must_use]
pub fn is_full(fault: &TableFault) -> bool {
    says_full(&fault.reason)
}

/// Creates the error of a broken store. `location` names the file, the column family or the row.
pub(crate) fn fault(location: impl Display, reason: impl Display) -> TableFault {
    TableFault {
        location: location.to_string(),
        reason: reason.to_string(),
    }
}
