//! The entries of each list, and the field of the record that holds its beginning.

use super::queue::Counts;
use super::{List, ListRow, Map, Queue, map, queue};
use crate::entity::{Operation, Queued, Scheduled};
use crate::instance::{Activity, Child, InboxKind, InboxMessage, Timer};
use crate::key::InstanceKey;
use crate::lineage::Detached;
use crate::tables::{TableFault, Tables};

/// Implements [`map::Entry`] for the type of a row and a field of a record.
macro_rules! map_entry {
    ($entry:ident in $list:ident, $record:ident / $record_mut:ident . $field:ident $(, $more:item)*) => {
        impl map::Entry for $entry {
            const LIST: List = List::$list;

            fn map<'a>(
                tables: &'a mut dyn Tables,
                key: &InstanceKey,
            ) -> Result<Option<&'a Map<Self>>, TableFault> {
                Ok(tables.$record(key)?.map(|it| &it.$field))
            }

            fn map_mut<'a>(
                tables: &'a mut dyn Tables,
                key: &InstanceKey,
            ) -> Result<Option<&'a mut Map<Self>>, TableFault> {
                Ok(tables.$record_mut(key)?.map(|it| &mut it.$field))
            }

            fn into_row(self) -> ListRow {
                ListRow::$entry(self)
            }

            fn from_row(row: ListRow) -> Option<Self> {
                match row {
                    ListRow::$entry(entry) => Some(entry),
                    _ => None,
                }
            }

            $($more)*
        }
    };
}

map_entry!(Timer in Timers, instance / instance_mut.timers);
map_entry!(Child in Children, instance / instance_mut.children);
map_entry!(
    Activity in Activities, instance / instance_mut.activities,
    fn bytes(&self) -> usize {
        self.event.len()
    }
);
map_entry!(
    Scheduled in Scheduled, entity / entity_mut.scheduled,
    fn bytes(&self) -> usize {
        self.operation.event.len()
    },
    // A rewound caller looks for its calls in the record. No SDK schedules calls, so this costs nothing.
    fn may_spill(&self) -> bool {
        self.operation.caller.is_none()
    }
);

impl map::Entry for Detached {
    const LIST: List = List::Detached;

    fn map<'a>(
        tables: &'a mut dyn Tables,
        key: &InstanceKey,
    ) -> Result<Option<&'a Map<Self>>, TableFault> {
        let instance = tables.instance(key)?;
        Ok(instance.and_then(|it| Some(&it.lineage.as_ref()?.detached)))
    }

    fn map_mut<'a>(
        tables: &'a mut dyn Tables,
        key: &InstanceKey,
    ) -> Result<Option<&'a mut Map<Self>>, TableFault> {
        let instance = tables.instance_mut(key)?;
        Ok(instance.and_then(|it| Some(&mut it.lineage.as_mut()?.detached)))
    }

    fn into_row(self) -> ListRow {
        ListRow::Detached(self)
    }

    fn from_row(row: ListRow) -> Option<Self> {
        match row {
            ListRow::Detached(child) => Some(child),
            _ => None,
        }
    }
}

impl queue::Entry for InboxMessage {
    const LIST: List = List::Inbox;
    const INDEX: Option<List> = None;

    fn queue<'a>(
        tables: &'a mut dyn Tables,
        key: &InstanceKey,
    ) -> Result<Option<&'a Queue<Self>>, TableFault> {
        Ok(tables.instance(key)?.map(|it| &it.inbox))
    }

    fn queue_mut<'a>(
        tables: &'a mut dyn Tables,
        key: &InstanceKey,
    ) -> Result<Option<&'a mut Queue<Self>>, TableFault> {
        Ok(tables.instance_mut(key)?.map(|it| &mut it.inbox))
    }

    fn into_row(entries: Vec<Self>) -> ListRow {
        ListRow::Messages(entries)
    }

    fn from_row(row: ListRow) -> Option<Vec<Self>> {
        match row {
            ListRow::Messages(entries) => Some(entries),
            _ => None,
        }
    }

    fn bytes(&self) -> usize {
        self.event.len()
    }

    fn count<'a>(&self, counts: &'a mut Counts) -> Option<&'a mut u64> {
        Some(match self.kind {
            _ if self.execution.is_some() => &mut counts.results,
            InboxKind::Suspended => &mut counts.suspensions,
            InboxKind::Resumed => &mut counts.resumptions,
            InboxKind::Terminated { .. } => &mut counts.terminations,
            InboxKind::Started | InboxKind::TimerFired { .. } | InboxKind::Other => {
                &mut counts.events
            }
        })
    }

    fn indexed_as(&self) -> Option<u64> {
        None
    }
}

impl queue::Entry for Queued {
    const LIST: List = List::Queue;
    const INDEX: Option<List> = Some(List::QueueIndex);

    fn queue<'a>(
        tables: &'a mut dyn Tables,
        key: &InstanceKey,
    ) -> Result<Option<&'a Queue<Self>>, TableFault> {
        Ok(tables.entity(key)?.map(|it| &it.queue))
    }

    fn queue_mut<'a>(
        tables: &'a mut dyn Tables,
        key: &InstanceKey,
    ) -> Result<Option<&'a mut Queue<Self>>, TableFault> {
        Ok(tables.entity_mut(key)?.map(|it| &mut it.queue))
    }

    fn into_row(entries: Vec<Self>) -> ListRow {
        ListRow::Queued(entries)
    }

    fn from_row(row: ListRow) -> Option<Vec<Self>> {
        match row {
            ListRow::Queued(entries) => Some(entries),
            _ => None,
        }
    }

    fn bytes(&self) -> usize {
        self.operation()
            .map_or(0, |operation| operation.event.len())
    }

    fn count<'a>(&self, counts: &'a mut Counts) -> Option<&'a mut u64> {
        matches!(self, Self::Lock(_)).then_some(&mut counts.locks)
    }

    fn indexed_as(&self) -> Option<u64> {
        match self {
            Self::Operation(operation) => operation.call_hash(),
            Self::Lock(request) => Some(request.section.owner_hash()),
        }
    }
}

impl queue::Entry for Operation {
    const LIST: List = List::OwnerLane;
    const INDEX: Option<List> = Some(List::OwnerLaneIndex);

    fn queue<'a>(
        tables: &'a mut dyn Tables,
        key: &InstanceKey,
    ) -> Result<Option<&'a Queue<Self>>, TableFault> {
        Ok(tables.entity(key)?.map(|it| &it.owner_lane))
    }

    fn queue_mut<'a>(
        tables: &'a mut dyn Tables,
        key: &InstanceKey,
    ) -> Result<Option<&'a mut Queue<Self>>, TableFault> {
        Ok(tables.entity_mut(key)?.map(|it| &mut it.owner_lane))
    }

    fn into_row(entries: Vec<Self>) -> ListRow {
        ListRow::Queued(entries.into_iter().map(Queued::Operation).collect())
    }

    fn from_row(row: ListRow) -> Option<Vec<Self>> {
        let entries = Queued::from_row(row)?.into_iter();
        entries.map(Queued::into_operation).collect()
    }

    fn bytes(&self) -> usize {
        self.event.len()
    }

    fn count<'a>(&self, _: &'a mut Counts) -> Option<&'a mut u64> {
        None
    }

    fn indexed_as(&self) -> Option<u64> {
        self.call_hash()
    }
}
