//! Implementations of the commands, one module per subject.

pub(crate) mod activity;
pub(crate) mod blobs;
pub(crate) mod cancel;
pub(crate) mod context;
pub(crate) mod create;
pub(crate) mod delivery;
pub(crate) mod descendants;
pub(crate) mod ending;
pub(crate) mod entity;
pub(crate) mod locks;
pub(crate) mod purge;
pub(crate) mod raise;
pub(crate) mod removed;
pub(crate) mod rewind;
pub(crate) mod scheduled_runs;
pub(crate) mod suspension;
pub(crate) mod terminate;
pub(crate) mod timers;
pub(crate) mod turn;
