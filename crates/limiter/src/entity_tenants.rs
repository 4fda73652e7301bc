//! Recognizes tenant names that begin with an entity's name.
//!
//! With `id-prefix::`, the entity `@agent@acme:7` belongs to the tenant `acme`. So settings for `@agent@acme` would apply to nothing.

use crate::definition::Definition;
use crate::hub_queues::folded;
use crate::selection::DEFAULT_QUEUE;
use crate::values::TenantKey;

impl Definition {
    /// Returns each tenant name in the task queue `queue` that begins with one of its entities, and the tenant that is meant.
    pub fn entity_prefixed_tenants(&self, queue: &str) -> impl Iterator<Item = (&str, &str)> {
        let has_prefixes = matches!(self.tenant, Some(TenantKey::IdPrefix(_)));
        self.tenants.keys().filter_map(move |name| {
            let (entity, tenant) = name.strip_prefix('@')?.split_once('@')?;
            let is_listed = queue == DEFAULT_QUEUE || self.lists_entity(entity);
            (has_prefixes && is_listed && !tenant.is_empty()).then_some((name.as_str(), tenant))
        })
    }

    fn lists_entity(&self, entity: &str) -> bool {
        let ([_, _, entities], entity) = (&self.names, folded(entity));
        entities
            .iter()
            .any(|listed| match listed.strip_suffix('*') {
                Some(prefix) => entity.starts_with(&folded(prefix)),
                None => entity == folded(listed),
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Change, HubQueues, TenantSettings};

    #[test]
    fn a_tenant_name_that_begins_with_a_listed_entity_is_rejected_with_the_right_name() {
        for (queue, key, tenant, is_rejected) in [
            ("agents", "id-prefix::", "@agent@acme", true),
            ("agents", "id-prefix::", "@bot1@acme", true),
            ("default", "id-prefix::", "@other@acme", true),
            ("agents", "id-prefix::", "@other@acme", false),
            ("agents", "id-prefix::", "acme", false),
            ("agents", "instance", "@agent@acme", false),
        ] {
            let listed = ["Agent", "bot*"].into_iter().filter(|_| queue == "agents");
            let definition = Definition {
                names: [vec![], vec![], listed.map(str::to_owned).collect()],
                tenant: key.parse().ok(),
                tenants: [(tenant.to_owned(), TenantSettings::default())].into(),
                ..Definition::default()
            };
            let change = Change {
                queues: [(queue.into(), Some(definition))].into(),
                pause: None,
            };
            let checked = HubQueues::default().check(&change);
            let advises = checked
                .err()
                .map(|it| it.to_string().ends_with("use acme instead"));
            assert_eq!(
                advises,
                is_rejected.then_some(true),
                "{queue} {key} {tenant}"
            );
        }
    }
}
