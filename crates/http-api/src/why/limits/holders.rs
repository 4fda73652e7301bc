//! Names the holders of a limit that a work item waits for, and explains a deadlock on slots.

use std::collections::BTreeMap;

use longhaul_dispatch::deadlocks::Scope;
use longhaul_dispatch::{Holders, RunningItem};
use longhaul_engine::attention::Reason as Flagged;
use longhaul_http_types::{Concern, Phrase, Reason, ReasonKind, phrase};
use longhaul_limiter::{Account, Definition, Hold, Need};
use longhaul_types::InstanceId;

use crate::queues::QueueFacts;
use crate::why::{Facts, reason, worker_ref};

/// The holders that were looked up, by their limit.
pub(crate) type KnownHolders = BTreeMap<(Scope, Need), Holders>;

/// Returns the limits whose holders an explanation may name. The stats of a task queue have its instances already.
pub(crate) fn wanted(definition: &Definition, Hold { account, need }: &Hold) -> Vec<(Scope, Need)> {
    let own = definition.limits_of(&account.tenant);
    let (of_all, of_tenant) = match need {
        Need::Start => (None, own.instances),
        Need::Turn => (None, None),
        Need::Run => (definition.limits.concurrency, own.concurrency),
    };
    let scopes = [
        of_all.map(|_| Scope::of_queue(account)),
        of_tenant.map(|_| Scope::of_tenant(account)),
    ];
    scopes.into_iter().flatten().map(|it| (it, *need)).collect()
}

/// Returns the known instances that hold slots of a task queue or of a tenant.
pub(crate) fn instances_in(
    queues: &QueueFacts<'_>,
    limit_holders: &KnownHolders,
    scope: Scope,
) -> Vec<InstanceId> {
    if scope.tenant.is_some() {
        let holders = limit_holders.get(&(scope, Need::Start)).into_iter();
        let holders = holders.flat_map(|it| &it.instances);
        holders.map(|(id, _)| id.clone()).collect()
    } else {
        let stats = queues.stats(&scope.queue).into_iter();
        let holders = stats.flat_map(|it| &it.holders);
        holders.map(|id| InstanceId::trusted(id.as_str())).collect()
    }
}

impl Facts<'_> {
    /// Adds the holders of a limit to the reason that names it.
    pub(super) fn with_holders(&self, limited: Reason, scope: Scope, need: Need) -> Reason {
        if need == Need::Start {
            return self.with_instances(limited, scope);
        }
        let stats = self.queues.stats(&scope.queue);
        let (text, raise) = (limited.text_parts.clone(), limited.advice_parts.clone());
        let running = self
            .limit_holders
            .get(&(scope, need))
            .map(|it| it.running.as_slice())
            .unwrap_or_default();
        let Some(first) = running.first() else {
            return limited;
        };
        let items = Phrase::join(running.iter().map(|it| self.running(it)), "; ");
        let limited = limited.with_text(text + phrase!(" Running work includes: {items}.", items));
        if !first.is_orphaned {
            return limited
                .with_advice(raise + "; to free a slot held by stuck work, restart its worker");
        }
        let is_hanging =
            stats.is_some_and(|it| it.orphans.as_ref().is_some_and(|it| it.is_hanging));
        let advice = phrase!(
            "the server cannot stop the activity of an instance that has ended; to free its slot, restart {worker}; {raise}",
            worker = self.worker(first),
            raise
        );
        Reason {
            severity: if is_hanging {
                Concern::Attention
            } else {
                Concern::Ok
            },
            ..limited.with_advice(advice)
        }
    }

    /// Returns a sentence with some instances that hold slots, or nothing if none is known.
    fn begun(&self, holders: &[InstanceId]) -> Phrase {
        if holders.is_empty() {
            return Phrase::default();
        }
        let named = holders.iter().map(|id| {
            let remark = self.flagged_holders.get(id).map(|flagged| match flagged {
                Flagged::Suspended => " (suspended)",
                _ => " (needs attention)",
            });
            Phrase::name(id) + remark
        });
        let names = Phrase::join(named, ", ");
        phrase!(" Instances in progress include: {names}.", names)
    }

    /// Adds the instances that hold slots to a reason, and points to one of them, if possible one that needs attention.
    fn with_instances(&self, limited: Reason, scope: Scope) -> Reason {
        let holders = instances_in(&self.queues, &self.limit_holders, scope);
        let text = limited.text_parts.clone() + self.begun(&holders);
        let limited = limited.with_text(text);
        let is_flagged = |id: &&InstanceId| self.flagged_holders.contains_key(*id);
        let Some(id) = holders.iter().find(is_flagged).or(holders.first()) else {
            return limited;
        };
        let advice = phrase!(
            "{raise}; `longhaul instance why {id} --hub {hub}` explains why that instance still holds its slot",
            id = Phrase::name(id),
            hub = Phrase::name(self.hub),
            raise = &limited.advice_parts
        );
        limited.with_advice(advice)
    }

    fn running(&self, item: &RunningItem) -> Phrase {
        let id = Phrase::name(&item.id);
        let what = if item.id.is_entity() {
            phrase!("operations of {id}", id)
        } else {
            let ended = if item.is_orphaned {
                ", which has ended,"
            } else {
                ""
            };
            phrase!(
                "{name} of {id}{ended}",
                name = Phrase::name(&item.name),
                id,
                ended
            )
        };
        phrase!(
            "{what} on {worker} for {age}",
            what,
            worker = self.worker(item),
            age = self.ago(item.since)
        )
    }

    fn worker(&self, item: &RunningItem) -> Phrase {
        match &item.stream {
            Some(stream) => Phrase::name(worker_ref(self.streams, stream).id),
            None => "a reconnecting worker".into(),
        }
    }

    /// Returns the deadlock behind which a first turn waits. `waited` begins the sentence.
    pub(super) fn deadlocked(
        &self,
        waited: &Phrase,
        definition: &Definition,
        account: &Account,
    ) -> Option<Reason> {
        let mut deadlocks = self.queues.stats(&account.queue)?.deadlocks.iter();
        let deadlock =
            deadlocks.find(|it| it.tenant.as_deref().is_none_or(|it| it == &*account.tenant))?;
        let (queue, tenant) = (Phrase::name(&account.queue), Phrase::name(&account.tenant));
        let own = definition.tenants.get(&*account.tenant);
        let hub = Phrase::name(self.hub);
        let (scope, command) = match (&deadlock.tenant, own.and_then(|it| it.limits.instances)) {
            (None, _) => (
                Scope::of_queue(account),
                phrase!(
                    "`longhaul queue set {queue} --instances none --hub {hub}`",
                    queue,
                    hub
                ),
            ),
            (Some(_), None) => (
                Scope::of_tenant(account),
                phrase!(
                    "`longhaul queue set {queue} --tenant-instances none --hub {hub}`",
                    queue,
                    hub
                ),
            ),
            (Some(_), Some(_)) => (
                Scope::of_tenant(account),
                phrase!(
                    "`longhaul queue tenant {queue} {tenant} --instances none --hub {hub}`",
                    queue,
                    tenant,
                    hub
                ),
            ),
        };
        let text = phrase!(
            "{waited} in task queue {queue}, whose instance slots{of_tenant} are deadlocked: the instances holding \
             them are waiting for sub-orchestrations that need slots in {queues}.{holders}",
            waited,
            queue,
            of_tenant = deadlock
                .tenant
                .is_some()
                .then(|| phrase!(" for tenant {tenant}", tenant)),
            queues = Phrase::list(deadlock.queues.iter().map(Phrase::name)),
            holders = self.begun(&instances_in(&self.queues, &self.limit_holders, scope)),
        );
        let advice = phrase!(
            "to resolve the deadlock: {command}; to prevent it, list all orchestrations that call each other in one \
             task queue",
            command,
        );
        Some(Reason {
            severity: Concern::Attention,
            ..reason(ReasonKind::Limited, text).with_advice(advice)
        })
    }
}
