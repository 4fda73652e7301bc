//! Moves tenant settings from the names of release 0.3 to today's names.
//!
//! With `id-prefix::`, that release put the entity `@agent@acme:7` in the tenant `@agent@acme`. Its tenant is now `acme`. Release 0.5
//! keeps the old names, and lets `acme` inherit their settings. After a rollback, scripts may change them again, so they are only
//! rewritten once the upgrade is finalized. Until then, the same rule is applied in memory.

use std::sync::Arc;
use std::time::Duration;

use longhaul_cluster::catalog::Command;
use longhaul_limiter::{Change, Definition, HubQueues, TenantSettings};
use longhaul_types::FeatureLevel;

use crate::hubs::Decisions;

/// Pause before a change is proposed again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Returns the task queues as they will be after the rewrite, but with their present revision.
pub(crate) fn with_current_names(stored: &Arc<HubQueues>) -> Arc<HubQueues> {
    let Some(renaming) = renaming(stored) else {
        return stored.clone();
    };
    let mut content = stored.content();
    content.queues.extend(renaming.queues);
    Arc::new(HubQueues::stored(
        stored.revision(),
        stored.sorted_at(),
        content,
    ))
}

/// Waits until the upgrade is finalized, and rewrites all old names. That includes those in a restored catalog.
pub(crate) async fn rewrite(decisions: Arc<dyn Decisions>) {
    let mut catalog = decisions.catalog();
    if catalog
        .wait_for(|it| it.level() >= FeatureLevel::V0_6)
        .await
        .is_err()
    {
        return;
    }
    loop {
        let now = catalog.borrow().clone();
        let changes = Vec::from_iter(now.hubs.list().filter_map(|hub| {
            Some(Command::ChangeQueues {
                change: renaming(&hub.queues)?,
                hub: hub.name.clone(),
                base: Some(hub.queues.revision()),
            })
        }));
        if changes.is_empty() {
            return;
        }
        for change in changes {
            // It is rejected if another node has come first.
            if let Err(error) = decisions.decide(change).await {
                tracing::debug!(%error, "cannot rename old tenants; retrying in 1 s");
            }
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

/// Returns the change that removes the old names, or `None` if there are none.
fn renaming(stored: &HubQueues) -> Option<Change> {
    let queues = stored.all().filter_map(|queue| {
        let renamed = renamed(&queue.name, &queue.definition)?;
        Some((queue.name.clone(), Some(renamed)))
    });
    let change = Change {
        queues: queues.collect(),
        pause: None,
    };
    (!change.queues.is_empty()).then_some(change)
}

/// Returns the settings without old names, or `None` if they have none.
///
/// A tenant's own value takes precedence, followed by the lowest inherited one. Instance limits are not inherited, because they
/// never applied to entities.
fn renamed(queue: &str, stored: &Definition) -> Option<Definition> {
    let mut renamed: Option<Definition> = None;
    for (old, tenant) in stored.entity_prefixed_tenants(queue) {
        let TenantSettings { weight, limits } = stored.tenants[old];
        let own = stored.tenants.get(tenant).copied().unwrap_or_default();
        let tenants = &mut renamed.get_or_insert_with(|| stored.clone()).tenants;
        tenants.remove(old);
        let merged = tenants.entry(tenant.to_owned()).or_default();
        let rates = merged.limits.rate.into_iter().chain(limits.rate);
        let rate = rates.min_by(|a, b| a.per_second().total_cmp(&b.per_second()));
        let concurrency = lowest(merged.limits.concurrency, limits.concurrency);
        merged.limits.rate = own.limits.rate.or(rate);
        merged.limits.concurrency = own.limits.concurrency.or(concurrency);
        merged.weight = own.weight.or(lowest(merged.weight, weight));
        if *merged == TenantSettings::default() {
            tenants.remove(tenant);
        }
    }
    renamed
}

fn lowest(a: Option<u32>, b: Option<u32>) -> Option<u32> {
    a.into_iter().chain(b).min()
}

#[cfg(test)]
mod tests {
    use longhaul_limiter::Limits;

    use super::*;
    use crate::hubs::testing::{Decided, name};

    #[tokio::test(start_paused = true)]
    async fn tenants_keep_the_settings_of_their_old_names() {
        let settings = |value: u32| TenantSettings {
            weight: Some(value),
            limits: Limits {
                rate: format!("{value}/s").parse().ok(),
                concurrency: Some(value),
                instances: Some(value),
            },
        };
        let tenants = [
            ("@agent@acme", 2),
            ("@bot1@acme", 3),
            ("@bot1@globex", 4),
            ("@agent@own", 2),
            ("own", 9),
            ("@other@unlisted", 5),
            ("@agent@", 6),
        ];
        for (queue, key, tenant, expected) in [
            ("agents", "id-prefix::", "acme", Some(2)),
            ("agents", "id-prefix::", "globex", Some(4)),
            ("agents", "id-prefix::", "own", Some(9)),
            ("agents", "id-prefix::", "unlisted", None),
            ("default", "id-prefix::", "unlisted", Some(5)),
            ("agents", "id-prefix::", "", None),
            ("agents", "instance", "acme", None),
        ] {
            let definition = Definition {
                names: [vec![], vec![], vec!["Agent".to_owned(), "bot*".to_owned()]],
                tenant: key.parse().ok(),
                tenants: tenants
                    .map(|(name, value)| (name.to_owned(), settings(value)))
                    .into(),
                ..Definition::default()
            };
            let change = Change {
                queues: [(queue.into(), Some(definition))].into(),
                pause: None,
            };
            let (decided, hub, base) = (Decided::new(), name("orders"), None);
            for command in [
                Command::CreateHub(hub.clone()),
                Command::ChangeQueues { hub, base, change },
            ] {
                decided.decide(command).await.expect("decided");
            }

            let stored = || {
                decided
                    .catalog()
                    .borrow()
                    .hubs
                    .get(&name("orders"))
                    .expect("created")
                    .queues
                    .clone()
            };
            let before = stored();
            let mut rewriting = std::pin::pin!(rewrite(decided.clone()));
            let waited = tokio::time::timeout(10 * RETRY_PAUSE, &mut rewriting).await;
            assert!(
                waited.is_err() && stored() == before,
                "a rollback is still possible"
            );
            let finalize = Command::RaiseProtocol(FeatureLevel::V0_6.protocol());
            decided.decide(finalize).await.expect("decided");
            rewriting.await;

            let (after, in_memory) = (stored(), with_current_names(&before));
            assert_eq!(in_memory.content(), after.content());
            assert_eq!(in_memory.revision(), before.revision());
            let found = &after.get(queue).expect(queue).definition;
            let limits = Limits {
                instances: expected.filter(|_| tenant == "own"),
                ..expected.map(settings).unwrap_or_default().limits
            };
            assert_eq!(found.limits_of(tenant), limits, "{queue} {key} {tenant}");
            assert_eq!(found.weight_of(tenant), expected.unwrap_or(1));
            assert_eq!(found.entity_prefixed_tenants(queue).next(), None);
        }
    }
}
