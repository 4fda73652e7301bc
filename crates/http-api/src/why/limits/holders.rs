//! Names the holders of a limit that a work item waits for, and explains a deadlock on places.

use std::collections::BTreeMap;

use longhaul_dispatch::deadlocks::Scope;
use longhaul_dispatch::{Holders, RunningItem};
use longhaul_http_types::{Concern, Phrase, Reason, ReasonKind, phrase};
use longhaul_limiter::{Account, Definition, Hold, Need};

use crate::why::{Facts, reason, worker_ref};

/// The holders that were looked up, by their limit.
pub(crate) type KnownHolders = BTreeMap<(Scope, Need), Holders>;

/// Returns the limits whose holders an explanation may name. The figures of a task queue have its instances already.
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

impl Facts<'_> {
    /// Adds the holders of a limit to the reason that names it.
    pub(super) fn with_holders(&self, limited: Reason, scope: Scope, need: Need) -> Reason {
        let figures = self.queues.figures(&scope.queue);
        let (text, raise) = (limited.text_parts.clone(), limited.advice_parts.clone());
        if need == Need::Start {
            return limited.with_text(text + self.instances_in(scope));
        }
        let running = self
            .places
            .get(&(scope, need))
            .map(|it| it.running.as_slice())
            .unwrap_or_default();
        let Some(first) = running.first() else {
            return limited;
        };
        let items = Phrase::join(running.iter().map(|it| self.running(it)), "; ");
        let limited = limited.with_text(text + phrase!(" Among those that run: {items}.", items));
        if !first.is_orphaned {
            return limited
                .with_advice(raise + "; to free a place whose work hangs, restart its worker");
        }
        let is_hanging =
            figures.is_some_and(|it| it.orphans.as_ref().is_some_and(|it| it.is_hanging));
        let advice = phrase!(
            "the server cannot stop the activity of an instance that has ended; to free its place, restart {worker}; {raise}",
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

    /// Returns a sentence with some instances that hold places, or nothing if none is known.
    fn instances_in(&self, scope: Scope) -> Phrase {
        let names = if scope.tenant.is_some() {
            let holders = self.places.get(&(scope, Need::Start)).into_iter();
            Phrase::names(holders.flat_map(|it| &it.instances).map(|(id, _)| id), ", ")
        } else {
            let figures = self.queues.figures(&scope.queue).into_iter();
            Phrase::names(figures.flat_map(|it| &it.holders), ", ")
        };
        if names.is_empty() {
            return names;
        }
        phrase!(" Among those that have begun: {names}.", names)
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
            None => "a worker that reconnects".into(),
        }
    }

    /// Returns the deadlock behind which a first turn waits. `waited` begins the sentence.
    pub(super) fn deadlocked(
        &self,
        waited: &Phrase,
        definition: &Definition,
        account: &Account,
    ) -> Option<Reason> {
        let mut deadlocks = self.queues.figures(&account.queue)?.deadlocks.iter();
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
            "{waited} in task queue {queue}, whose places{of_tenant} never become free: their holders wait for sub-orchestrations that \
             need places in {queues}.{holders}",
            waited,
            queue,
            of_tenant = deadlock
                .tenant
                .is_some()
                .then(|| phrase!(" for tenant {tenant}", tenant)),
            queues = Phrase::list(deadlock.queues.iter().map(Phrase::name)),
            holders = self.instances_in(scope),
        );
        let advice = phrase!(
            "to end the deadlock: {command}; to prevent it, list all orchestrations that call \
             each other in one task queue",
            command,
        );
        Some(Reason {
            severity: Concern::Attention,
            ..reason(ReasonKind::Limited, text).with_advice(advice)
        })
    }
}
