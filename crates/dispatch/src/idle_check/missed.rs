//! Remembers the work that has waited beside an idle stream, for health and `why`.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use longhaul_engine::InstanceKey;
use tokio::time::Instant;

use crate::{StreamAddress, WorkKind};

/// How long missed work is reported.
const RETENTION: Duration = Duration::from_secs(10 * 60);

/// Work that was not missed again for this long no longer waits. A round can take 6 s with all its timeouts.
const PERSISTS_MAX: Duration = Duration::from_secs(7);

/// Maximum number of names. The oldest is dropped.
const NAMES_MAX: usize = 32;

/// Work that has waited beside an idle stream that accepts it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MissedWork {
    /// The kind of work.
    pub kind: WorkKind,
    /// Name of the orchestration, activity or entity.
    pub name: Arc<str>,
    /// Version.
    pub version: Option<Arc<str>>,
    /// The instance or entity of the item that was next.
    pub instance: InstanceKey,
    /// The idle stream.
    pub stream: StreamAddress,
    /// For how long the item had waited.
    pub waited: Duration,
    /// Whether it still waits, although it was offered again.
    pub persists: bool,
}

/// The last case of each name, the oldest first.
#[derive(Debug, Default)]
pub(super) struct MissedLog(VecDeque<(Instant, MissedWork)>);

impl MissedLog {
    pub(super) fn add(&mut self, work: MissedWork, now: Instant) {
        self.0.retain(|(_, it)| {
            (it.instance.hub, it.kind, &it.name, &it.version)
                != (work.instance.hub, work.kind, &work.name, &work.version)
        });
        if self.0.len() == NAMES_MAX {
            self.0.pop_front();
        }
        self.0.push_back((now, work));
    }

    pub(super) fn recent(&self, now: Instant) -> Vec<MissedWork> {
        let recent = self.0.iter().filter(|(at, _)| now < *at + RETENTION);
        let recent = recent.map(|(at, work)| MissedWork {
            persists: work.persists && now < *at + PERSISTS_MAX,
            ..work.clone()
        });
        recent.collect()
    }
}
