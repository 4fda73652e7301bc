//! Items, lanes and definitions for the tests.

use std::sync::Arc;
use std::time::Duration;

use longhaul_limiter::{
    Change, Definition, HubQueues, Limits, Need, TenantKey, TenantSettings, Usage, Waiter,
    WorkerPool,
};

/// The workers that ask for items, unless a test has others.
pub(crate) const POOL: WorkerPool = WorkerPool(1);

#[derive(Clone, Copy, Debug)]
pub(crate) struct Item {
    pub(crate) flow: u64,
    pub(crate) ticket: u64,
    pub(crate) tokens: u32,
}

impl Waiter for Item {
    type Flow = u64;

    fn flow(&self) -> &u64 {
        &self.flow
    }

    fn ticket(&self) -> u64 {
        self.ticket
    }

    fn since(&self) -> i64 {
        0
    }

    fn tokens(&self) -> u32 {
        self.tokens
    }
}

pub(crate) fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Returns the usage of an item after it was handed out.
pub(crate) fn usage(need: Need) -> Usage {
    match need {
        Need::Start => Usage::INSTANCE,
        Need::Turn => Usage::default(),
        Need::Run => Usage::RUNNING,
    }
}

/// Returns `count` as the limit for a need; for turns, as a rate in a second.
pub(crate) fn limit(need: Need, count: u32) -> Limits {
    Limits {
        rate: (need == Need::Turn).then(|| format!("{count}/s").parse().expect("a rate")),
        concurrency: (need == Need::Run).then_some(count),
        instances: (need == Need::Start).then_some(count),
    }
}

/// Returns a task queue with tenants, among which `heavy` has the weight 3.
pub(crate) fn definition(limits: Limits, tenant_limits: Limits) -> Definition {
    let heavy = TenantSettings {
        weight: Some(3),
        ..TenantSettings::default()
    };
    Definition {
        limits,
        tenant_limits,
        tenant: Some(TenantKey::Instance),
        tenants: [("heavy".to_owned(), heavy)].into(),
        ..Definition::default()
    }
}

pub(crate) fn with<const N: usize>(
    before: &HubQueues,
    queues: [(&str, Definition); N],
) -> Arc<HubQueues> {
    let change = Change {
        queues: queues.map(|(name, it)| (name.into(), Some(it))).into(),
        pause: None,
    };
    before.check(&change).expect("valid definitions");
    Arc::new(before.changed(change))
}
