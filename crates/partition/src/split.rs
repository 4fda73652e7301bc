//! Splits a partition while it serves: see [`longhaul_engine::split`] for the rules, and [`Division`] for the rows.
//!
//! ```text
//!   every replica   prepare: divides its rows in the background, and keeps both halves up to date
//!   the leader      proposes `Route`, then `Split`
//!   every replica   applies `Split`: writes the last changes, installs both halves, goes on with the lower one
//!   the node        starts the child's replica, whose log begins after its first state
//! ```
//!
//! Preparing only shortens the pause. A replica that is not prepared divides its rows when it applies `Split`.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use longhaul_engine::tables::PartitionState;
use longhaul_engine::{TableFault, split};
use longhaul_replication::{
    Applied, ForcedCheckpoint, GroupLog, MachineFault, Position, initial_state,
};
use longhaul_storage::records::PartitionRow;
use longhaul_storage::{Division, Store, keys};
use longhaul_types::{NodeId, PartitionMap};
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;

use crate::checkpoint::{Checkpoints, forced};
use crate::core::{Shared, SharedMut};
use crate::leader::Notifications;
use crate::transfer::storage_position;

/// How often a prepared replica copies its changes to the halves.
const FOLLOW_INTERVAL: Duration = Duration::from_millis(200);

/// Pause after a failed step.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The next split of a replica.
pub(crate) struct Splitter {
    shared: SharedMut,
    checkpoints: Arc<Checkpoints>,
    /// The store of the tables. Without one, splits are rejected.
    store: Option<Arc<dyn Store>>,
    /// The map after the split, and whether the rows are divided for it.
    next: watch::Sender<Option<(PartitionMap, bool)>>,
    division: Mutex<Option<Begun>>,
}

/// A division, with the number of partitions after it, and the [`Core::generation`](crate::core::Core) of its tables.
struct Begun {
    division: Division,
    of: (u16, u64),
}

impl Splitter {
    pub(crate) fn new(
        shared: SharedMut,
        checkpoints: Arc<Checkpoints>,
        store: Option<Arc<dyn Store>>,
    ) -> Self {
        Self {
            shared,
            checkpoints,
            store,
            next: watch::Sender::default(),
            division: Mutex::default(),
        }
    }

    /// Begins to prepare the last split of `map`, unless this replica has begun or applied it. Returns whether applying it takes only a
    /// moment.
    pub(crate) fn prepare(&self, map: &PartitionMap) -> bool {
        if !self.shared.is_before(map) {
            return true;
        }
        let next = &self.next;
        next.send_if_modified(|next| {
            let is_new = next.as_ref().is_none_or(|(next, _)| next != map);
            is_new.then(|| *next = Some((map.clone(), false))).is_some()
        });
        next.borrow()
            .as_ref()
            .is_some_and(|(_, is_prepared)| *is_prepared)
    }

    pub(crate) fn is_preparing(&self) -> bool {
        self.next.borrow().is_some()
    }

    /// Runs `work` on a thread that may block.
    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, TableFault> + Send + 'static,
    ) -> Result<T, MachineFault> {
        let outcome = self.shared.node.config.checkpoint_thread.run(work).await;
        outcome
            .map_err(MachineFault::new)?
            .map_err(MachineFault::new)
    }

    /// Takes a step of the division for `map`. Begins that anew if `begun` is for another split, or for tables that were replaced.
    /// Returns whether the halves lack only the latest changes.
    async fn divide(
        &self,
        begun: &mut Option<Begun>,
        map: &PartitionMap,
    ) -> Result<bool, MachineFault> {
        let store: Arc<dyn Store> = self
            .store
            .clone()
            .ok_or_else(|| MachineFault::new("this replica has no store to split"))?;
        let (whole, of) = {
            let core = self.shared.lock();
            (core.tables.whole(), (map.count(), core.generation))
        };
        let (earlier, map) = (begun.take(), map.clone());
        let step = self.blocking(move || {
            let mut division = match earlier.filter(|it| it.of == of) {
                Some(earlier) => earlier.division,
                None => Division::begin(&*store, whole, &map)?,
            };
            Ok((division.step()?, division))
        });
        let (is_prepared, division) = step.await?;
        *begun = Some(Begun { division, of });
        Ok(is_prepared)
    }
}

/// Prepares the splits that [`Splitter::prepare`] names. Never returns.
pub(crate) async fn run(splitter: Arc<Splitter>) {
    let Splitter {
        shared,
        next,
        division,
        ..
    } = &*splitter;
    let mut wanted = next.subscribe();
    while let Ok(Some((map, _))) = wanted.wait_for(Option::is_some).await.map(|it| it.clone()) {
        let (mut begun, began) = (division.lock().await, Instant::now());
        if !shared.is_before(&map) {
            next.send_if_modified(|next| next.take_if(|(next, _)| *next == map).is_some());
            drop(begun);
            give_up(&splitter).await;
            continue;
        }
        let is_prepared = match splitter.divide(&mut begun, &map).await {
            Ok(is_prepared) => is_prepared,
            // Also if a snapshot has replaced the rows meanwhile. The node learns of damage from the store.
            Err(fault) => {
                tracing::warn!(partition = %shared.id, %fault, "could not prepare a split; beginning again");
                drop(begun);
                tokio::time::sleep(RETRY_PAUSE).await;
                continue;
            }
        };
        drop(begun);
        next.send_modify(|next| {
            next.iter_mut()
                .filter(|(next, _)| *next == map)
                .for_each(|it| it.1 = is_prepared)
        });
        // Leaves half of the time to other users of the disk.
        tokio::time::sleep(if is_prepared {
            FOLLOW_INTERVAL
        } else {
            began.elapsed().max(Duration::from_millis(1))
        })
        .await;
    }
}

/// Removes the halves that were prepared, or the rows that they have replaced.
pub(crate) async fn give_up(splitter: &Splitter) {
    let shared = &splitter.shared;
    if let Some(begun) = splitter.division.lock().await.take() {
        // The join fails only when the runtime shuts down.
        drop(
            shared
                .node
                .config
                .checkpoint_thread
                .run(move || drop(begun))
                .await,
        );
    }
}

/// Returns the future that applies an entry with a split; `None` if the split does not follow from the partition's state.
///
/// The present tables never record the entry, so that it is applied again after a crash before the halves are installed.
pub(crate) fn apply(
    splitter: &Arc<Splitter>,
    log: &GroupLog,
    position: Position,
    map: &PartitionMap,
    voters: &[NodeId],
) -> Result<Option<ForcedCheckpoint>, MachineFault> {
    let shared = &splitter.shared;
    let mut core = shared.lock();
    let halves = split::halves(&mut core.tables, map).map_err(MachineFault::new)?;
    let Some([parent, child]) = halves.filter(|_| !voters.is_empty()) else {
        return Ok(None);
    };
    let applied = Applied {
        position: Some(position),
        membership: core.tables.membership().cloned(),
    };
    let rows = [
        row(parent, applied),
        row(child, initial_state(voters.iter().copied().collect())),
    ];
    let with_child = voters.contains(&shared.node.id);
    Ok(Some(
        install(splitter.clone(), log.clone(), position, rows, with_child).boxed(),
    ))
}

fn row(
    state: PartitionState,
    Applied {
        position,
        membership,
    }: Applied,
) -> PartitionRow {
    PartitionRow {
        applied: position.map(storage_position),
        membership,
        state,
        indexes_version: keys::index::VERSION,
        instance_counts: None,
    }
}

async fn install(
    splitter: Arc<Splitter>,
    log: GroupLog,
    position: Position,
    rows: [PartitionRow; 2],
    with_child: bool,
) -> Result<(), MachineFault> {
    let shared = &splitter.shared;
    let (began, map) = (Instant::now(), rows[0].state.map.clone());
    forced::flush_log(&log, Some(position.index)).await?;
    forced::run(splitter.checkpoints.clone(), log).await?;
    let mut slot = splitter.division.lock().await;
    let is_current = |begun: &Begun| begun.of == (map.count(), shared.lock().generation);
    if !slot
        .as_ref()
        .is_some_and(|it| is_current(it) && it.division.is_copied())
    {
        while !splitter.divide(&mut slot, &map).await? {}
    }
    let mut begun = slot.take().expect("the rows were just divided");
    let (lower, begun) = splitter
        .blocking(move || Ok((begun.division.finish(rows, with_child)?, begun)))
        .await?;
    let mut notifications = Notifications::default();
    let replaced = {
        let mut core = shared.lock();
        let replaced = shared
            .replace_tables(&mut core, lower)
            .map_err(MachineFault::new)?;
        shared
            .restart_leadership(&mut core, Shared::earlier_leases, &mut notifications)
            .map_err(MachineFault::new)?;
        replaced
    };
    shared.wake(notifications);
    shared.command_rate.halve();
    shared.node.map.follow(&map);
    metrics::histogram!("longhaul_partition_split_pause_seconds").record(began.elapsed());
    tracing::debug!(partition = %shared.id, pause = ?began.elapsed(), "applied a split");
    // Freeing the memory and the files takes a while, so the entry does not wait for it.
    let thread = shared.node.config.checkpoint_thread;
    tokio::spawn(async move { thread.run(move || drop((replaced, begun))).await });
    Ok(())
}
