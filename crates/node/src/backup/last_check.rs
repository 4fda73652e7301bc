//! Keeps the last result of the checks in the data directory, so that a node that restarts while the bucket fails still knows it.

use std::time::Duration;

use longhaul_backup::in_bucket::Millis;
use longhaul_cluster::durable_file::DurableFile;
use longhaul_recovery::Diverged;
use longhaul_replication::BlockingThread;
use serde::{Deserialize, Serialize};

use super::Shared;

/// A later safe time is stored when it has advanced by this much.
const STEP: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct Stored {
    destination: u64,
    safe: Millis,
    /// The partition and the index. It is not in the bucket, because the original of a diverged copy has to go on.
    diverged: Option<(u32, u64)>,
}

pub(super) struct LastCheck {
    file: DurableFile,
    blocking: BlockingThread,
    stored: Stored,
}

impl LastCheck {
    /// Reads the file into `shared`, unless it is that of another URL.
    pub(super) fn load(file: DurableFile, blocking: BlockingThread, shared: &Shared) -> Self {
        let stored = file
            .read()
            .ok()
            .flatten()
            .and_then(|it| serde_json::from_slice::<Stored>(&it).ok());
        let stored = stored
            .filter(|it| it.destination == shared.destination)
            .unwrap_or_default();
        shared.exchange.lock().result.safe = stored.safe.0;
        if let Some((partition, index)) = stored.diverged {
            shared
                .diverged
                .get_or_init(|| Diverged { partition, index });
        }
        Self {
            file,
            blocking,
            stored,
        }
    }

    /// Writes the file if it is outdated. After an error, the next call tries again.
    pub(super) async fn save(&mut self, shared: &Shared) {
        let new = Stored {
            destination: shared.destination,
            safe: Millis(shared.exchange.lock().result.safe),
            diverged: shared.diverged.get().map(|it| (it.partition, it.index)),
        };
        if new.diverged == self.stored.diverged
            && (self.stored.safe..self.stored.safe + STEP).contains(&new.safe)
        {
            return;
        }
        let (file, content) = (
            self.file.clone(),
            serde_json::to_vec(&new).expect("plain fields have a JSON form"),
        );
        if let Ok(Ok(())) = self.blocking.run(move || file.replace(&content)).await {
            self.stored = new;
        }
    }
}
