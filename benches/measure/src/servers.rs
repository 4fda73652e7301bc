//! Clusters of scratch servers, and ways to observe and steer them.

pub(crate) mod leaders;
pub(crate) mod nodes;
pub(crate) mod progress;
mod slow_link;
