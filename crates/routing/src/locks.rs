//! Hides locks of orchestrations that have ended from clients that read entities.
//!
//! The end of an orchestration is committed before its releases reach the entities that it had locked, which may be in
//! other partitions. A client that has waited for the end may read an entity in between. So a read of a locked entity
//! also reads the owner of the lock. This costs one more read while an entity is locked, and nothing when
//! orchestrations end.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt, stream};
use longhaul_engine::InstanceKey;
use longhaul_engine::query::EntityView;
use longhaul_types::{HubId, InstanceId};

use crate::router::Router;

/// Number of owners that are read at once. Each comes with its payloads.
const AT_ONCE: usize = 8;

impl Router {
    /// Removes owners that have ended, or do not exist, from entities of a task hub. Leaves out the entities that were listed only
    /// because of such a lock.
    pub(crate) async fn without_ended_owners(
        &self,
        hub: HubId,
        mut entities: Vec<EntityView>,
    ) -> Vec<EntityView> {
        let owners = entities.iter().filter_map(|it| it.locked_by.clone());
        let owners: BTreeSet<InstanceId> = owners.collect();
        if owners.is_empty() {
            return entities;
        }
        let ended = owners.into_iter().map(|owner| async move {
            let ended = self.has_ended(hub, &owner).await;
            (owner, ended)
        });
        let ended = stream::iter(Vec::from_iter(ended)).buffer_unordered(AT_ONCE);
        let ended: BTreeMap<InstanceId, bool> = ended.collect().await;
        entities.retain_mut(|entity| {
            let is_released = entity.locked_by.take_if(|owner| ended[&*owner]).is_some();
            !is_released || entity.state.is_some() || entity.backlog > 0
        });
        entities
    }

    /// Returns false if the owner's partition cannot be read, so that the entity can be read all the same.
    async fn has_ended(&self, hub: HubId, owner: &InstanceId) -> bool {
        let key = InstanceKey::new(hub, owner.clone());
        let owner = self.client(&key).view(&key).await;
        owner.is_ok_and(|owner| owner.is_none_or(|it| it.status.is_terminal()))
    }
}
