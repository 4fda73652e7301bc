//! Task hubs by name. The id of a hub is part of every key on disk and is never reused.
//!
//! ```text
//!   no such hub ──create──► listed ──delete──► deleted: its content is being removed ──forget──► removed
//!                             └──recreate──► deleted, and a new id is listed under the name
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use longhaul_limiter::{Change, HubQueues, QUEUES_MAX};
use longhaul_types::{HubId, HubName, OnCodeMismatch, limits};

use super::Rejection;

/// A task hub that exists.
#[derive(Clone, Debug)]
pub struct Hub {
    /// Its id.
    pub id: HubId,
    /// Its name, as written when it was created.
    pub name: HubName,
    /// Its own settings.
    pub settings: HubSettings,
    /// Its task queues and its pause.
    pub queues: Arc<HubQueues>,
}

/// The settings of one task hub. Where one is `None`, the configuration of the nodes applies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HubSettings {
    /// Maximum size of one payload.
    pub payload_bytes: Option<u64>,
    /// How long ended instances are kept.
    pub retention: Option<Keep>,
    /// Whether work that the deployed code cannot run fails or is held.
    pub on_code_mismatch: Option<OnCodeMismatch>,
}

/// A new value for one of the [`HubSettings`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HubSetting {
    /// For [`HubSettings::payload_bytes`].
    PayloadBytes(Option<u64>),
    /// For [`HubSettings::retention`].
    Retention(Option<Keep>),
    /// For [`HubSettings::on_code_mismatch`].
    OnCodeMismatch(Option<OnCodeMismatch>),
}

/// How long ended instances are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keep {
    /// For this many seconds after their end.
    Seconds(u64),
    /// Until they are purged.
    Forever,
}

impl Keep {
    /// Returns the age at which instances are deleted; `None` if they are not.
    #[must_use]
    pub fn age(self) -> Option<Duration> {
        match self {
            Self::Seconds(seconds) => Some(Duration::from_secs(seconds)),
            Self::Forever => None,
        }
    }
}

impl HubSettings {
    /// Returns these settings with one changed.
    #[must_use]
    pub fn with(mut self, setting: HubSetting) -> Self {
        match setting {
            HubSetting::PayloadBytes(bytes) => self.payload_bytes = bytes,
            HubSetting::Retention(keep) => self.retention = keep,
            HubSetting::OnCodeMismatch(choice) => self.on_code_mismatch = choice,
        }
        self
    }

    /// Returns the changes that lead from the default to these settings.
    pub(super) fn changes(self) -> impl Iterator<Item = HubSetting> {
        let payload = self.payload_bytes.map(Some).map(HubSetting::PayloadBytes);
        let retention = self.retention.map(Some).map(HubSetting::Retention);
        let mismatch = self
            .on_code_mismatch
            .map(Some)
            .map(HubSetting::OnCodeMismatch);
        payload.into_iter().chain(retention).chain(mismatch)
    }
}

impl PartialEq for Hub {
    fn eq(&self, other: &Self) -> bool {
        (self.id, self.name.as_str(), self.settings, &self.queues)
            == (other.id, other.name.as_str(), other.settings, &other.queues)
    }
}

impl Eq for Hub {}

/// The existing hubs, and the deleted ones whose content is still being removed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Hubs {
    pub(crate) last_id: u32,
    pub(crate) by_folded_name: BTreeMap<String, Hub>,
    pub(crate) being_deleted: BTreeSet<HubId>,
}

impl Hubs {
    pub(super) fn create(&mut self, name: HubName) -> Result<HubId, Rejection> {
        match self.get(&name) {
            Some(hub) => Ok(hub.id),
            None => self.add(name, Default::default()),
        }
    }

    pub(super) fn recreate(&mut self, name: HubName) -> Result<HubId, Rejection> {
        // The old hub counts until its content is removed, so replacing it needs room for one more. This is checked
        // first, because the old hub must not be deleted if the new one is rejected.
        let listed = self.get(&name).is_some();
        if self.len() + usize::from(listed) > limits::HUBS_MAX {
            return Err(full(&name));
        }
        // Programs replace their hub to empty it. The settings and task queues are the operator's, and stay.
        let settings = self
            .get(&name)
            .map(|hub| (hub.settings, hub.queues.clone()));
        self.delete(&name);
        self.add(name, settings.unwrap_or_default())
    }

    /// Changes a setting. Does nothing if the hub was deleted meanwhile.
    pub(super) fn set(&mut self, name: &HubName, setting: HubSetting) {
        if let Some(hub) = self.by_folded_name.get_mut(&name.folded()) {
            hub.settings = hub.settings.with(setting);
        }
    }

    pub(super) fn change_queues(
        &mut self,
        name: &HubName,
        base: Option<u64>,
        change: Change,
    ) -> Result<(), Rejection> {
        let all: usize = self.list().map(|hub| hub.queues.all().len()).sum();
        let hub = self.by_folded_name.get_mut(&name.folded());
        let hub = hub
            .filter(|hub| base.is_none_or(|it| it == hub.queues.revision()))
            .ok_or(Rejection::QueuesChanged)?;
        let changed = hub.queues.changed(change);
        if all - hub.queues.all().len() + changed.all().len() > QUEUES_MAX {
            return Err(Rejection::QueuesFull);
        }
        hub.queues = Arc::new(changed);
        Ok(())
    }

    pub(super) fn delete(&mut self, name: &HubName) {
        if let Some(hub) = self.by_folded_name.remove(&name.folded()) {
            self.being_deleted.insert(hub.id);
        }
    }

    pub(super) fn forget(&mut self, hub: HubId) {
        self.being_deleted.remove(&hub);
    }

    /// Returns the hub called `name`, ignoring case.
    #[must_use]
    pub fn get(&self, name: &HubName) -> Option<&Hub> {
        self.by_folded_name.get(&name.folded())
    }

    /// Returns the existing hubs, in order of their lower-case names.
    pub fn list(&self) -> impl Iterator<Item = &Hub> {
        self.by_folded_name.values()
    }

    /// Returns the highest id that has been given to a hub.
    #[must_use]
    pub fn last_id(&self) -> HubId {
        HubId(self.last_id)
    }

    /// Returns the deleted hubs whose content is still being removed.
    pub fn being_deleted(&self) -> impl Iterator<Item = HubId> {
        self.being_deleted.iter().copied()
    }

    fn len(&self) -> usize {
        self.by_folded_name.len() + self.being_deleted.len()
    }

    fn add(
        &mut self,
        name: HubName,
        (settings, queues): (HubSettings, Arc<HubQueues>),
    ) -> Result<HubId, Rejection> {
        if self.len() >= limits::HUBS_MAX {
            return Err(full(&name));
        }
        self.last_id += 1;
        let id = HubId(self.last_id);
        self.by_folded_name.insert(
            name.folded(),
            Hub {
                id,
                name,
                settings,
                queues,
            },
        );
        Ok(id)
    }
}

fn full(name: &HubName) -> Rejection {
    Rejection::HubsFull {
        name: name.as_str().into(),
    }
}
