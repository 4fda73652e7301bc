//! Task queues and their tenants as text.

use longhaul_http_types::{
    OrphanedActivities, Pause, Phrase, Queue, Queues, QueuesChanged, TenantSettings, Tenants,
    phrase,
};

use crate::clock::Clock;
use crate::document::{Document, Fit};
use crate::text::or_dash;

/// Returns a number, with its limit if there is one.
fn of_limit(used: u64, limit: Option<u32>) -> String {
    limit.map_or(used.to_string(), |limit| format!("{used}/{limit}"))
}

fn instances(queue: &Queue) -> String {
    match (queue.instances, queue.settings.instances) {
        (0, None) => "-".to_owned(),
        (used, limit) => of_limit(used, limit),
    }
}

/// Returns the present rate in the unit of its limit.
fn rate(queue: &Queue) -> String {
    let limit = queue.settings.rate.as_deref();
    let (count, seconds) = match limit.and_then(|it| it.split_once('/')) {
        Some((count, "m")) => (count, 60.0),
        Some((count, "h")) => (count, 3_600.0),
        _ => ("", 1.0),
    };
    // An average over five seconds says nothing about less than one item per second.
    if let Some(limit) = limit.filter(|_| count.parse().is_ok_and(|it: f64| it < seconds)) {
        return format!("at most {limit}");
    }
    let used = queue.per_second * seconds;
    let used = if used < 10.0 {
        (used * 10.0).round() / 10.0
    } else {
        used.round()
    };
    limit.map_or(format!("{used}/s"), |limit| format!("{used} of {limit}"))
}

/// Returns for how long something has been paused, and why.
pub(in crate::manage) fn paused(pause: &Pause, clock: &Clock) -> String {
    let reason = pause
        .reason
        .as_ref()
        .map(|it| format!(": {it}"))
        .unwrap_or_default();
    format!("paused for {}{reason}", clock.age(pause.since))
}

pub(super) fn list(queues: &Queues, hub: &str, clock: &Clock) -> Document {
    let rows = queues.items.iter().map(|queue| {
        vec![
            queue.name.clone(),
            if queue.pause.is_some() {
                "paused"
            } else {
                "active"
            }
            .to_owned(),
            of_limit(queue.running, queue.settings.concurrency),
            rate(queue),
            instances(queue),
            queue.waiting.to_string(),
            queue
                .oldest_since
                .map_or("-".to_owned(), |since| clock.age(since)),
            or_dash(queue.held_by.as_deref()),
        ]
    });
    let heading = [
        "NAME",
        "STATE",
        "RUNNING",
        "RATE",
        "INSTANCES",
        "WAITING",
        "OLDEST",
        "HELD BY",
    ];
    let mut text = Document::table(
        &heading,
        rows.collect(),
        Fit {
            optional: &["INSTANCES", "RATE", "OLDEST", "HELD BY", "RUNNING"],
            names: &[],
            sentence: Some("HELD BY"),
        },
    );
    if let Some(pause) = &queues.hub_pause {
        text.push(format!(
            "Task hub {hub} has been {}\n",
            paused(pause, clock)
        ));
    }
    if let partitions @ [_, ..] = &queues.unreachable_partitions[..] {
        text.push(format!(
            "Partitions {partitions:?} did not respond, so the counts are incomplete; check `longhaul cluster health`.\n"
        ));
    }
    text
}

pub(super) fn one(queue: &Queue, clock: &Clock) -> Document {
    let settings = &queue.settings;
    let names = |names: &Option<Vec<String>>| names.as_ref().map(|it| it.join(", "));
    let number = |number: Option<u32>| number.map(|it| it.to_string());
    let each = TenantSettings {
        weight: None,
        rate: settings.tenant_rate.clone(),
        concurrency: settings.tenant_concurrency,
        instances: settings.tenant_instances,
    };
    let oldest = queue
        .oldest_since
        .map(|since| format!(", the oldest for {}", clock.age(since)));
    let facts = [
        ("queue", Some(queue.name.clone())),
        (
            "state",
            Some(
                queue
                    .pause
                    .as_ref()
                    .map_or("active".to_owned(), |it| paused(it, clock)),
            ),
        ),
        ("activities", names(&settings.activities)),
        ("orchestrations", names(&settings.orchestrations)),
        ("entities", names(&settings.entities)),
        (
            "running",
            Some(of_limit(queue.running, settings.concurrency)),
        ),
        (
            "orphaned",
            queue.orphaned.as_ref().map(|it| orphaned(it, clock)),
        ),
        ("rate", Some(rate(queue))),
        ("burst", number(settings.burst)),
        ("instances", Some(instances(queue)).filter(|it| it != "-")),
        (
            "waiting",
            Some(format!("{}{}", queue.waiting, oldest.unwrap_or_default())),
        ),
        ("held by", queue.held_by.clone()),
        ("priority", number(settings.priority)),
        ("timeout", settings.timeout.clone()),
        ("heartbeat timeout", settings.heartbeat_timeout.clone()),
        ("max deliveries", number(settings.max_deliveries)),
        (
            "uncancelable",
            (settings.uncancelable == Some(true)).then(|| "yes".to_owned()),
        ),
        ("tenants by", settings.tenant.clone()),
        (
            "each tenant",
            Some(limits(&each)).filter(|it| !it.is_empty()),
        ),
    ];
    let own = settings
        .tenants
        .iter()
        .flatten()
        .map(|(name, it)| ("tenant", format!("{name:?}: {}", limits(it))));
    Document::facts(
        facts
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?)))
            .chain(own),
    )
}

fn orphaned(orphaned: &OrphanedActivities, clock: &Clock) -> String {
    let worker = orphaned
        .worker
        .as_ref()
        .map(|it| phrase!(" on {id}", id = Phrase::name(&it.id)));
    let age = orphaned
        .since
        .map(|it| phrase!(" for {age}", age = Phrase::value(clock.age(it))));
    let text = phrase!(
        "{count}, the oldest is {name} of the ended instance {id}{worker}{age}",
        count = orphaned.count,
        name = Phrase::name(&orphaned.name),
        id = Phrase::name(&orphaned.instance_id),
        worker,
        age,
    );
    text.plain()
}

fn limits(settings: &TenantSettings) -> String {
    let parts = [
        settings.weight.map(|it| format!("weight {it}")),
        settings.rate.as_ref().map(|it| format!("rate {it}")),
        settings.concurrency.map(|it| format!("concurrency {it}")),
        settings.instances.map(|it| format!("instances {it}")),
    ];
    Vec::from_iter(parts.into_iter().flatten()).join(", ")
}

pub(super) fn tenants(tenants: &Tenants) -> Document {
    let rows = tenants.items.iter().map(|tenant| {
        vec![
            if tenant.name.is_empty() {
                "(none)".to_owned()
            } else {
                tenant.name.clone()
            },
            tenant.settings.weight.unwrap_or(1).to_string(),
            of_limit(tenant.running, tenant.settings.concurrency),
            or_dash(tenant.settings.rate.as_deref()),
            of_limit(tenant.instances, tenant.settings.instances),
            tenant.waiting.to_string(),
        ]
    });
    let mut text = Document::table(
        &[
            "TENANT",
            "WEIGHT",
            "RUNNING",
            "RATE LIMIT",
            "INSTANCES",
            "WAITING",
        ],
        rows.collect(),
        Fit {
            optional: &["WEIGHT", "RATE LIMIT", "INSTANCES"],
            names: &[],
            sentence: None,
        },
    );
    if tenants.has_more {
        text.push("Tenants with less work are left out.\n".to_owned());
    }
    text
}

/// Lists the task queues that a file changes.
pub(super) fn changes(changed: &QueuesChanged, is_dry_run: bool) -> String {
    let kinds = [
        ("created", &changed.created),
        ("changed", &changed.changed),
        ("deleted", &changed.deleted),
    ];
    let would = if is_dry_run { "would be " } else { "" };
    let lines = kinds.into_iter().flat_map(|(done, names)| {
        names
            .iter()
            .map(move |name| format!("{name}: {would}{done}"))
    });
    Some(Vec::from_iter(lines).join("\n"))
        .filter(|it| !it.is_empty())
        .unwrap_or_else(|| "nothing to change".to_owned())
}
