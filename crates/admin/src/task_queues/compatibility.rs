//! Reports task queue settings whose meaning changed after release 0.3. These findings are notes, so the cluster stays healthy.

use longhaul_cluster::catalog::Hub;
use longhaul_http_types::{Phrase, phrase};
use longhaul_limiter::{Limit, Need, Queue};
use longhaul_node::findings::{FindingKind, finding};
use longhaul_proto::admin::v1 as wire;
use longhaul_types::WorkKind;
use wire::Severity;

pub(super) fn findings(hub: &Hub, work: &wire::Work) -> Vec<wire::Finding> {
    let mut found = Vec::new();
    for queue in hub.queues.all() {
        found.extend(legacy_tenant(hub, queue));
        found.extend(entity_rate(hub, queue, work));
    }
    found
}

/// Reports one legacy tenant name, preferring one whose settings have no effect.
fn legacy_tenant(hub: &Hub, queue: &Queue) -> Option<wire::Finding> {
    let legacy = queue.definition.legacy_tenants(&queue.name).into_iter();
    let (old, tenant) = legacy.min_by_key(|(_, tenant)| tenant.is_some())?;
    let effect = match tenant {
        Some(tenant) => Phrase::from("are inherited by tenant ") + Phrase::name(tenant),
        None => Phrase::from("have no effect"),
    };
    let what = phrase!(
        "task queue {queue} in task hub {hub} has settings under the legacy tenant name {old}, which {effect}",
        queue = Phrase::name(&queue.name),
        hub = Phrase::name(&hub.name),
        old = Phrase::name(old),
        effect
    );
    let advice =
        "move the settings to the prefix of the entity key, such as acme for @agent@acme:7";
    Some(finding(
        Severity::Note,
        FindingKind::LegacyTenantName,
        what,
        advice,
    ))
}

/// Reports a rate limit on entities, but only while it is likely to slow them down.
fn entity_rate(hub: &Hub, queue: &Queue, work: &wire::Work) -> Option<wire::Finding> {
    let (id, name) = (hub.id.0, &*queue.name);
    let limiter = work.limiters.iter().find(|it| it.hub_id == id)?;
    let status = limiter.queues.get(name);
    let limit = status.and_then(|it| it.held_by.get(Need::Run as usize));
    let rates = [Limit::Rate, Limit::TenantRate].map(Limit::name);
    let is_reached = limit.is_some_and(|it| rates.contains(&it.as_str()));
    // A throttled entity is not waiting while its batch runs, so check the recent throughput too.
    let is_busy = queue.definition.limits.rate.is_some_and(|rate| {
        let mut figures = work.queues.iter();
        figures
            .any(|it| it.hub_id == id && it.name == name && it.per_second > rate.per_second() / 2.0)
    });
    if !is_reached && !is_busy {
        return None;
    }
    let has_entities = !queue.definition.names[WorkKind::Entity as usize].is_empty()
        || work.waiting.iter().any(|row| {
            row.hub_id == id
                && row.kind == WorkKind::Entity as u32
                && row.held.iter().any(|it| it.queue == name)
        });
    let what = phrase!(
        "the rate limit of task queue {queue} in task hub {hub} counts each entity operation; release 0.3 counted batches",
        queue = Phrase::name(name),
        hub = Phrase::name(&hub.name)
    );
    let advice = "if you chose the rate for batches, raise it; otherwise no action is needed";
    has_entities.then(|| finding(Severity::Note, FindingKind::EntityRateLimit, what, advice))
}
