//! Drops the log lines of a replay.

use std::sync::LazyLock;

use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::{Dispatch, Event, Metadata, Subscriber, dispatcher};

/// Runs `work` without logging on this thread.
pub(crate) fn silently<T>(work: impl FnOnce() -> T) -> T {
    // `tracing` does not count `Dispatch::none()` as a second subscriber. It would switch a line off for good if the
    // process reached it first in a replay.
    static SILENT: LazyLock<Dispatch> = LazyLock::new(|| Dispatch::new(Silent));
    dispatcher::with_default(&SILENT, work)
}

struct Silent;

impl Subscriber for Silent {
    fn enabled(&self, _: &Metadata<'_>) -> bool {
        false
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::OFF)
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn event(&self, _: &Event<'_>) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}
