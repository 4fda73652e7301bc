//! Queries over many instances.
//!
//! The partition's lock is held only while a snapshot is taken. The search runs on another thread, where it may wait
//! for the disk without delaying other calls.

use std::collections::BTreeMap;
use std::sync::Arc;

use longhaul_dispatch::report;
use longhaul_engine::history::retries::LastError;
use longhaul_engine::horizon::HorizonReading;
use longhaul_engine::query::{EndedFilter, EntityQuery, EntityView, InstanceFilter, TimePosition};
use longhaul_engine::search::{Direction, InstanceSearch, SearchPage};
use longhaul_engine::{InstanceKey, InstanceView, Status, TableFault, Tables};
use longhaul_storage::{OpenInstances, QuerySnapshot};
use longhaul_types::{HubId, InstanceId};

use super::handle::Diagnostics;
use crate::errors::ReadError;

impl Diagnostics {
    /// Returns up to `limit` matching instances after a position, by creation time and id. Returns fewer only if there
    /// are no more, or if their payloads have [`longhaul_types::limits::SEARCH_BYTES_MAX`] bytes.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn query_instances(
        &self,
        filter: InstanceFilter,
        after: Option<TimePosition>,
        limit: usize,
    ) -> Result<Vec<InstanceView>, ReadError> {
        self.read_snapshot(move |snapshot| snapshot.instances(&filter, after.as_ref(), limit))
            .await
    }

    /// Searches for instances with limited effort: see [`QuerySnapshot::search`].
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn search(
        &self,
        wanted: InstanceSearch,
        direction: Direction,
        beyond: Option<TimePosition>,
        limit: usize,
    ) -> Result<SearchPage, ReadError> {
        if !wanted.attention.terms.is_empty() {
            return self.search_flagged(wanted, direction, beyond, limit).await;
        }
        self.read_snapshot(move |snapshot| {
            snapshot.search(&wanted, direction, beyond.as_ref(), limit)
        })
        .await
    }

    /// Returns the most recent error of each of these instances that is retrying a step.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn last_errors(
        &self,
        keys: Vec<InstanceKey>,
    ) -> Result<Vec<(InstanceKey, LastError)>, ReadError> {
        self.read_snapshot(move |snapshot| snapshot.last_errors(keys))
            .await
    }

    /// Returns the number of instances of a hub by status, without statuses that no instance has. The partition keeps
    /// these numbers, so nothing is searched.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn count(&self, hub: HubId) -> Result<BTreeMap<Status, u64>, ReadError> {
        self.barrier().await?;
        Ok(self.tables().count(hub)?)
    }

    /// Counts open instances and activities, including all that were acknowledged before the call: see [`QuerySnapshot::count_open`].
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn count_open(
        &self,
        hub: HubId,
        name: Option<Arc<str>>,
    ) -> Result<OpenInstances, ReadError> {
        self.barrier().await?;
        let (snapshot, spilled) = {
            let tables = &mut *self.tables();
            (tables.query_snapshot()?, tables.spilled_changes(hub))
        };
        let count = move || snapshot.count_open(hub, name.as_deref(), &spilled);
        let mut open = self.on_search_thread(count).await?;
        if open.is_unindexed {
            let statuses = self.count(hub).await?;
            if statuses.is_empty() {
                return Ok(OpenInstances::default());
            }
            // Instances that have ended may still have activities, so those remain uncounted.
            open.is_unindexed = statuses.keys().any(|it| !it.is_terminal());
        }
        Ok(open)
    }

    /// Returns up to `limit` matching ended instances after a position, by completion time and id.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn query_ended(
        &self,
        filter: EndedFilter,
        after: Option<TimePosition>,
        limit: usize,
    ) -> Result<Vec<TimePosition>, ReadError> {
        self.read_snapshot(move |snapshot| snapshot.ended(&filter, after.as_ref(), limit))
            .await
    }

    /// Returns the partition's horizon. Later calls of [`Self::query_ended`] find all instances that have ended before it.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn horizon(&self) -> Result<HorizonReading, ReadError> {
        self.barrier().await?;
        let (now, tables) = (self.now(), self.tables());
        let state = tables.partition();
        Ok(HorizonReading {
            horizon: state.horizon.clone(),
            real: now.not_before(state.clock).real(),
        })
    }

    /// Returns up to `limit` matching entities after an id, by id. Returns fewer only if there are no more, or if their
    /// states have [`longhaul_types::limits::SEARCH_BYTES_MAX`] bytes.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn query_entities(
        &self,
        query: EntityQuery,
        after: Option<InstanceId>,
        limit: usize,
    ) -> Result<Vec<EntityView>, ReadError> {
        let hub = query.hub;
        let mut views = self
            .read_snapshot(move |snapshot| snapshot.entities(&query, after.as_ref(), limit))
            .await?;
        for view in &mut views {
            self.subtract_leased_operations(hub, view);
        }
        Ok(views)
    }

    /// Returns entities like [`Self::query_entities`], but without contacting other replicas, so they may be out of date.
    /// Their backlog includes the operations that are at a worker.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn local_entities(
        &self,
        query: EntityQuery,
        after: Option<InstanceId>,
        limit: usize,
    ) -> Result<Vec<EntityView>, ReadError> {
        self.read_local_snapshot(move |snapshot| snapshot.entities(&query, after.as_ref(), limit))
            .await
    }

    /// Returns an entity, including everything acknowledged before the call. Unless `transient` is set, returns only an
    /// entity that has a state.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn entity(
        &self,
        key: &InstanceKey,
        transient: bool,
    ) -> Result<Option<EntityView>, ReadError> {
        self.barrier().await?;
        let mut view = {
            let mut tables = self.tables();
            let entity = tables.entity(key)?;
            entity.and_then(|entity| entity.view(key, transient))
        };
        if let Some(view) = &mut view {
            self.subtract_leased_operations(key.hub, view);
        }
        Ok(view)
    }

    /// Subtracts the leased operations from the backlog. They stay in the entity's record until their batch is
    /// committed.
    fn subtract_leased_operations(&self, hub: HubId, view: &mut EntityView) {
        let key = InstanceKey::new(hub, view.id.clone());
        let out =
            self.read_leader(|leader, _| Ok(report::operations_out(&leader.dispatcher, &key)));
        let out = u32::try_from(out.unwrap_or(0)).unwrap_or(u32::MAX);
        view.backlog = view.backlog.saturating_sub(out);
    }

    /// Returns false if no ended instance matches a filter, as far as this replica knows. Asks no other node.
    pub(crate) async fn may_have_ended(&self, filter: &EndedFilter) -> bool {
        let counts = self.tables().count(filter.hub);
        if counts.is_ok_and(|counts| !filter.statuses.iter().any(|it| counts.contains_key(&it))) {
            return false;
        }
        let filter = filter.clone();
        let first = self.read_local_snapshot(move |snapshot| snapshot.ended(&filter, None, 1));
        !first.await.is_ok_and(|first| first.is_empty())
    }

    pub(crate) async fn read_snapshot<T: Send + 'static>(
        &self,
        search: impl FnOnce(&QuerySnapshot) -> Result<T, TableFault> + Send + 'static,
    ) -> Result<T, ReadError> {
        self.barrier().await?;
        self.read_local_snapshot(search).await
    }

    /// Searches the state of this replica, which may be behind.
    pub(crate) async fn read_local_snapshot<T: Send + 'static>(
        &self,
        search: impl FnOnce(&QuerySnapshot) -> Result<T, TableFault> + Send + 'static,
    ) -> Result<T, ReadError> {
        let snapshot = self.tables().query_snapshot()?;
        self.on_search_thread(move || search(&snapshot)).await
    }

    async fn on_search_thread<T: Send + 'static>(
        &self,
        search: impl FnOnce() -> Result<T, TableFault> + Send + 'static,
    ) -> Result<T, ReadError> {
        let found = self.node().config.search_thread.run(search);
        let found = found
            .await
            .map_err(|_| ReadError::Unavailable("the search was interrupted"))?;
        Ok(found?)
    }
}
