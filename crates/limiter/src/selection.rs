//! Decides which task queue and tenant a work item belongs to.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use longhaul_types::WorkKind;
use longhaul_types::limits::INSTANCE_ID_CHARS_MAX;

use crate::definition::NAME_BYTES_MAX;
use crate::hub_queues::{HubQueues, Queue};
use crate::protocol::Account;
use crate::values::{Priority, Tenant, TenantKey};

/// The tag that names a task queue, as on Azure.
pub const QUEUE_TAG: &str = "DTS_TaskQueue";

/// The tag with a priority.
pub const PRIORITY_TAG: &str = "longhaul.priority";

/// The task queue for all other work.
pub const DEFAULT_QUEUE: &str = "default";

/// The tags of an instance or an activity.
pub type Tags = BTreeMap<String, String>;

/// The properties of a work item that select its task queue.
#[derive(Clone, Copy, Debug)]
pub struct Work<'a> {
    /// Its kind.
    pub kind: WorkKind,
    /// Name of the orchestration, activity or entity.
    pub name: &'a str,
    /// Id of its instance or entity.
    pub id: &'a str,
    /// The id and the execution id of the instance that has started its instance.
    pub parent: Option<(&'a str, &'a str)>,
    /// The orchestration that has scheduled it, if it is an activity.
    pub orchestration: Option<&'a str>,
    /// The tags of the activity.
    pub own_tags: Option<&'a Tags>,
    /// The tags of its instance.
    pub instance_tags: Option<&'a Tags>,
}

/// The task queue and the tenant of a work item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selection {
    /// The task queue.
    pub queue: Arc<Queue>,
    /// The tenant.
    pub tenant: Tenant,
}

impl Selection {
    /// Returns the account in which the item counts.
    #[must_use]
    pub fn account(&self) -> Account {
        Account {
            queue: self.queue.name.clone(),
            tenant: self.tenant.clone(),
        }
    }
}

impl<'a> Work<'a> {
    /// Returns the value of a tag: the activity's, or else the instance's.
    #[must_use]
    pub fn tag(&self, name: &str) -> Option<&'a str> {
        let mut all = self.own_tags.into_iter().chain(self.instance_tags);
        all.find_map(|tags| Some(tags.get(name)?.as_str()))
    }

    /// Returns the priority that a tag gives it. The error is a value that is no priority.
    #[must_use]
    pub fn tagged_priority(&self) -> Option<Result<Priority, &'a str>> {
        let text = self.tag(PRIORITY_TAG)?;
        Some(text.trim().parse().ok().and_then(Priority::new).ok_or(text))
    }

    /// Returns the part of the id that the application has chosen: for the entity `@name@key`, the key. Returns `None` for the ids
    /// that SDKs make up for children without anything of the parent's id: a UUID, or the parent's execution id and a number.
    fn chosen_id(&self) -> Option<&'a str> {
        if let Some((_, execution)) = self.parent {
            let is_numbered = self
                .id
                .split_once(':')
                .is_some_and(|(it, _)| it == execution);
            return (!is_numbered && !is_uuid(self.id)).then_some(self.id);
        }
        let of_entity = self
            .id
            .strip_prefix('@')
            .filter(|_| self.kind == WorkKind::Entity);
        Some(
            of_entity
                .and_then(|it| it.split_once('@'))
                .map_or(self.id, |(_, key)| key),
        )
    }

    /// Returns its tenant in a task queue with this key.
    #[must_use]
    pub fn tenant(&self, key: &TenantKey) -> Tenant {
        let name = match key {
            TenantKey::Tag(name) => self.tag(name),
            TenantKey::IdPrefix(separator) => {
                let mut ids = self
                    .chosen_id()
                    .into_iter()
                    .chain(self.parent.map(|(id, _)| id));
                ids.find_map(|id| Some(id.split_once(separator)?.0))
            }
            TenantKey::Instance => return self.id.into(),
        };
        let name = name.unwrap_or_default();
        let end = (0..=name.len().min(NAME_BYTES_MAX)).rfind(|end| name.is_char_boundary(*end));
        name[..end.unwrap_or(0)].into()
    }
}

fn is_uuid(id: &str) -> bool {
    id.split('-').map(str::len).eq([8, 4, 4, 4, 12])
        && id.bytes().all(|it| it == b'-' || it.is_ascii_hexdigit())
}

/// Returns the id for a copy of an instance: `random`, after the beginning of the original id that names its tenants by these
/// separators. Without that beginning if the id would be too long.
#[must_use]
pub fn id_with_tenants(original: &str, separators: &BTreeSet<String>, random: &str) -> String {
    let ends = separators
        .iter()
        .filter_map(|it| Some(original.find(it)? + it.len()));
    let prefixes = ends.map(|end| &original[..end]);
    let fits =
        |prefix: &&str| prefix.chars().chain(random.chars()).count() <= INSTANCE_ID_CHARS_MAX;
    let prefix = prefixes.filter(fits).max_by_key(|it| it.len());
    format!("{}{random}", prefix.unwrap_or_default())
}

impl HubQueues {
    /// Returns the task queue of an item. Its name goes before its tags, so that no tag gets around the protection of a service.
    #[must_use]
    pub fn select(&self, work: &Work<'_>) -> Option<Selection> {
        let queue = self
            .listing(work.kind, work.name)
            .or_else(|| self.tagged(work.own_tags))
            .or_else(|| self.listing(WorkKind::Orchestration, work.orchestration?))
            .or_else(|| self.tagged(work.instance_tags))
            .or_else(|| self.get(DEFAULT_QUEUE))?;
        let tenant = queue.definition.tenant.as_ref().map(|key| work.tenant(key));
        Some(Selection {
            queue: queue.clone(),
            tenant: tenant.unwrap_or_default(),
        })
    }

    /// Returns whether an instance counts against the limits for instances of its task queue. `parent` is the orchestration that
    /// has started it. A child does not count where its parent may, because the parent would wait for a child that cannot begin.
    #[must_use]
    pub fn counts(&self, queue: &Queue, instance: &Work<'_>, parent: Option<&str>) -> bool {
        let is_it = |other: Option<&Arc<Queue>>| other.is_some_and(|it| it.name == queue.name);
        let lists = |name| self.listing(WorkKind::Orchestration, name);
        let is_apart_from = |parent| {
            let of_parent = lists(parent)
                .or_else(|| self.tagged(instance.instance_tags))
                .or_else(|| self.get(DEFAULT_QUEUE));
            is_it(lists(instance.name))
                && !is_it(of_parent)
                && !is_it(self.tagged(instance.instance_tags))
        };
        queue.counts_instances && parent.is_none_or(is_apart_from)
    }

    /// Returns whether every instance [counts](HubQueues::counts) in the same account under both definitions, with any tags.
    #[must_use]
    pub fn counts_like(&self, other: &Self) -> bool {
        self.counting_rules().eq(other.counting_rules())
    }

    /// Returns the settings that decide where instances count, for each task queue that has a part in that.
    fn counting_rules(&self) -> impl Iterator<Item = impl PartialEq> {
        let has_limits = self.all().any(|it| it.counts_instances);
        // By a tag, any task queue can take instances away from the default one.
        let has_limited_default = self
            .get(DEFAULT_QUEUE)
            .is_some_and(|it| it.counts_instances);
        self.all().filter_map(move |queue| {
            let names = &queue.definition.names[WorkKind::Orchestration as usize];
            let tenant = queue.counts_instances.then_some(&queue.definition.tenant);
            let matters = queue.counts_instances || has_limited_default || !names.is_empty();
            (has_limits && matters).then_some((&queue.name, names, tenant))
        })
    }

    /// Returns the separators by which task queues find tenants in ids.
    #[must_use]
    pub fn id_separators(&self) -> BTreeSet<String> {
        let separators = self
            .all()
            .filter_map(|it| match it.definition.tenant.as_ref()? {
                TenantKey::IdPrefix(separator) => Some(separator.clone()),
                TenantKey::Tag(_) | TenantKey::Instance => None,
            });
        separators.collect()
    }

    /// Returns the id for a copy of an instance, by which it keeps its tenants: see [`id_with_tenants`].
    #[must_use]
    pub fn id_of_copy(&self, original: &str, random: &str) -> String {
        id_with_tenants(original, &self.id_separators(), random)
    }

    fn tagged(&self, tags: Option<&Tags>) -> Option<&Arc<Queue>> {
        self.get(tags?.get(QUEUE_TAG)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Change, Definition, Limits};

    fn listing(kind: WorkKind, names: &[&str]) -> Definition {
        let limits = Limits {
            instances: Some(1),
            ..Limits::default()
        };
        let mut definition = Definition {
            limits,
            ..Definition::default()
        };
        definition.names[kind as usize] = names.iter().map(|it| (*it).to_owned()).collect();
        definition
    }

    fn setting<const N: usize>(queues: [(&str, Definition); N]) -> Change {
        Change {
            queues: queues.map(|(name, it)| (name.into(), Some(it))).into(),
            pause: None,
        }
    }

    fn queues() -> HubQueues {
        HubQueues::default().changed(setting([
            (
                "exact",
                listing(WorkKind::Activity, &["ChargeCard", "Überweisen"]),
            ),
            ("long", listing(WorkKind::Activity, &["Charge*"])),
            ("short", listing(WorkKind::Activity, &["C*"])),
            ("imports", listing(WorkKind::Orchestration, &["Import*"])),
            ("tagged", listing(WorkKind::Entity, &[])),
            ("default", listing(WorkKind::Entity, &[])),
        ]))
    }

    fn tags(pairs: &[(&str, &str)]) -> Tags {
        pairs
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect()
    }

    fn instance<'a>(name: &'a str, tags: &'a Tags) -> Work<'a> {
        Work {
            kind: WorkKind::Orchestration,
            name,
            id: "acme:17",
            parent: None,
            orchestration: None,
            own_tags: None,
            instance_tags: Some(tags),
        }
    }

    #[test]
    fn the_first_match_is_the_task_queue() {
        for (name, own_tag, orchestration, instance_tag, expected) in [
            ("chargecard", "tagged", "Import", "", "exact"),
            ("überWEISEN", "", "Order", "", "exact"),
            ("ChargeFee", "tagged", "Order", "", "long"),
            ("Cancel", "", "Order", "", "short"),
            ("Ship", "Tagged", "Import", "", "tagged"),
            ("Ship", "unknown", "ImportAll", "tagged", "imports"),
            ("Ship", "", "Order", "tagged", "tagged"),
            ("Ship", "", "Order", "unknown", "default"),
        ] {
            let (own, inherited) = (
                tags(&[(QUEUE_TAG, own_tag)]),
                tags(&[(QUEUE_TAG, instance_tag)]),
            );
            let work = Work {
                kind: WorkKind::Activity,
                orchestration: Some(orchestration),
                own_tags: Some(&own),
                ..instance(name, &inherited)
            };
            assert_eq!(
                &*queues().select(&work).expect(name).queue.name,
                expected,
                "{work:?}"
            );
        }
        assert_eq!(
            HubQueues::default().select(&instance("Order", &tags(&[]))),
            None
        );
    }

    #[test]
    fn tenant_and_priority_come_from_the_activity_first() {
        let own = tags(&[("customer", "own"), (PRIORITY_TAG, "high")]);
        let inherited = tags(&[
            ("customer", "inherited"),
            ("long", &"ä".repeat(200)),
            (PRIORITY_TAG, "1"),
        ]);
        let turn = instance("Order", &inherited);
        let activity = Work {
            own_tags: Some(&own),
            ..turn
        };
        for (work, key, expected) in [
            (turn, "tag:customer", "inherited"),
            (activity, "tag:customer", "own"),
            (turn, "tag:missing", ""),
            (turn, "tag:long", &"ä".repeat(128)),
            (turn, "id-prefix::", "acme"),
            (turn, "id-prefix:/", ""),
            (turn, "instance", "acme:17"),
        ] {
            assert_eq!(&*work.tenant(&key.parse().expect(key)), expected);
        }
        assert_eq!(
            [turn, activity].map(|it| it.tagged_priority()),
            [Some(Ok(Priority::FIRST)), Some(Err("high"))]
        );
    }

    #[test]
    fn a_child_counts_only_where_its_parent_cannot() {
        for (name, tag, parent, expected) in [
            ("Import", "", None, true),
            ("Order", "", None, true),
            ("Import", "", Some("Order"), true),
            ("ImportFile", "", Some("ImportAll"), false),
            ("Import", "imports", Some("Order"), false),
            ("Order", "tagged", Some("Other"), false),
            ("Order", "", Some("Other"), false),
        ] {
            let (queues, tags) = (queues(), tags(&[(QUEUE_TAG, tag)]));
            let work = instance(name, &tags);
            let queue = queues.select(&work).expect(name).queue;
            assert_eq!(
                queues.counts(&queue, &work, parent),
                expected,
                "{name} {tag} {parent:?}"
            );
        }
    }

    #[test]
    fn a_prefix_comes_from_the_key_of_an_entity_and_from_the_parent_of_a_child_without_one() {
        const UUID: &str = "0b7e1c52-9d3a-5f46-8a10-c4e2f7d96b31";
        let none = tags(&[]);
        for (kind, id, parent_id, key, expected) in [
            (
                WorkKind::Entity,
                "@agent@acme:7",
                None,
                "id-prefix::",
                "acme",
            ),
            (
                WorkKind::Entity,
                "@agent@acme@7",
                None,
                "id-prefix:@",
                "acme",
            ),
            (WorkKind::Entity, "@chat-agent@7", None, "id-prefix:-", ""),
            (
                WorkKind::Entity,
                "@agent@acme:7",
                None,
                "instance",
                "@agent@acme:7",
            ),
            (
                WorkKind::Orchestration,
                "5f0c",
                Some("acme:7"),
                "id-prefix::",
                "acme",
            ),
            (
                WorkKind::Activity,
                "5f0c",
                Some("acme:7"),
                "id-prefix::",
                "acme",
            ),
            (
                WorkKind::Activity,
                "globex:1",
                Some("acme:7"),
                "id-prefix::",
                "globex",
            ),
            (WorkKind::Activity, "5f0c", Some("all"), "id-prefix::", ""),
            (
                WorkKind::Activity,
                "e1:0001",
                Some("acme:7"),
                "id-prefix::",
                "acme",
            ),
            (
                WorkKind::Activity,
                UUID,
                Some("acme-7"),
                "id-prefix:-",
                "acme",
            ),
        ] {
            let work = Work {
                kind,
                id,
                parent: parent_id.map(|id| (id, "e1")),
                ..instance("Order", &none)
            };
            assert_eq!(
                &*work.tenant(&key.parse().expect(key)),
                expected,
                "{id} {key}"
            );
        }
    }

    #[test]
    fn the_id_of_a_copy_keeps_the_tenants_of_all_task_queues() {
        let by = |key: &str| Definition {
            tenant: key.parse().ok(),
            ..Definition::default()
        };
        let queues = [
            ("one", by("id-prefix::")),
            ("two", by("id-prefix:--")),
            ("three", by("instance")),
        ];
        let separators = HubQueues::default()
            .changed(setting(queues))
            .id_separators();
        let longest = "ä".repeat(95) + ":";
        for (original, expected) in [
            ("acme:17:1", "acme:"),
            ("eu--acme:17", "eu--acme:"),
            ("acme:eu--17", "acme:eu--"),
            ("order-17", ""),
            (&longest, &longest),
            (&format!("ä{longest}"), ""),
        ] {
            assert_eq!(
                id_with_tenants(original, &separators, "5f0c"),
                format!("{expected}5f0c")
            );
        }
    }

    #[test]
    fn two_task_queues_cannot_list_one_name() {
        let second = ("second", listing(WorkKind::Activity, &["CHARGECARD"]));
        let rejected = queues()
            .check(&setting([second.clone()]))
            .expect_err("it is listed");
        assert_eq!(rejected.field, "activities");
        assert!(
            rejected.reason.contains("task queue exact lists"),
            "{rejected}"
        );
        assert_eq!(
            queues().check(&setting([second, ("exact", Definition::default())])),
            Ok(())
        );
    }

    #[test]
    fn definitions_count_alike_only_if_no_instance_changes_its_account() {
        let unlimited = |kind, names| Definition {
            limits: Limits::default(),
            ..listing(kind, names)
        };
        let imports = listing(WorkKind::Orchestration, &["Import*"]);
        let by_instance = Definition {
            tenant: Some(TenantKey::Instance),
            ..imports.clone()
        };
        let changes = [
            ("imports", imports.clone()),
            ("imports", by_instance),
            ("imports", unlimited(WorkKind::Orchestration, &["Import*"])),
            ("mail", unlimited(WorkKind::Activity, &["Send"])),
            ("mail", listing(WorkKind::Activity, &["Send"])),
            ("files", unlimited(WorkKind::Orchestration, &["ImportFile"])),
            ("default", unlimited(WorkKind::Entity, &[])),
            ("default", listing(WorkKind::Entity, &[])),
        ];
        let mut all = vec![HubQueues::default()];
        for change in changes {
            let changed = all.iter().map(|it| it.changed(setting([change.clone()])));
            all.extend(Vec::from_iter(changed));
        }
        let accounts = |queues: &HubQueues| {
            let mut accounts = Vec::new();
            for tag in ["", "imports", "mail", "files", "default"] {
                let tags = tags(&[(QUEUE_TAG, tag)]);
                for name in ["Import", "ImportFile", "Order"] {
                    let work = instance(name, &tags);
                    for parent in [None, Some("Import"), Some("ImportFile"), Some("Order")] {
                        let selection = queues.select(&work);
                        let counted =
                            selection.filter(|it| queues.counts(&it.queue, &work, parent));
                        accounts.push(counted.map(|it| it.account()));
                    }
                }
            }
            accounts
        };
        let all = Vec::from_iter(all.iter().map(|it| (it, accounts(it))));
        for (one, of_one) in &all {
            for (other, of_other) in all.iter().filter(|(it, _)| it.counts_like(one)) {
                assert!(of_one == of_other, "{one:?} and {other:?}");
            }
        }

        let before = HubQueues::default().changed(setting([("imports", imports)]));
        let mail = ("mail", unlimited(WorkKind::Activity, &["Send"]));
        assert!(before.changed(setting([mail])).counts_like(&before));
    }

    #[test]
    fn only_some_changes_sort_the_work_again() {
        let (before, mut definition) = (queues(), listing(WorkKind::Entity, &[]));
        let revisions = |definition: &Definition| {
            let after = before.changed(setting([("tagged", definition.clone())]));
            (after.revision(), after.sorted_at())
        };
        assert_eq!(revisions(&definition), (1, 1));
        definition.limits.instances = Some(5);
        assert_eq!(revisions(&definition), (2, 1));
        definition.limits.concurrency = Some(5);
        assert_eq!(revisions(&definition), (2, 2));
    }
}
