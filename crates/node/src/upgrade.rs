//! Brings the data of earlier releases up to date.
//!
//! | file | what it changes |
//! |---|---|
//! | `conversion.rs` | a directory that is older than the baseline, before its files are opened |
//! | `finalization.rs` | the partitions and the directory, once all nodes run this release |
//! | `tenants.rs` | tenant settings that are stored under their old names |

pub(crate) mod conversion;
pub(crate) mod finalization;
pub(crate) mod tenants;
