//! Converts between the definition of a task queue and its settings in the API.

use std::time::Duration;

use longhaul_http_types::{QueueSettings, TenantSettings};
use longhaul_limiter::{self as limiter, Definition, Invalid, Limits, Pause, Priority, Rate};
use longhaul_types::duration;
use serde_json::Value;

use crate::api_error::ApiError;

impl From<Invalid> for ApiError {
    fn from(Invalid { field, reason }: Invalid) -> Self {
        Self::invalid(reason).about(field)
    }
}

/// Returns the settings of a task queue.
pub(crate) fn of(definition: &Definition) -> QueueSettings {
    let [orchestrations, activities, entities] = definition
        .names
        .clone()
        .map(|it| Some(it).filter(|it| !it.is_empty()));
    let tenants = definition
        .tenants
        .iter()
        .map(|(name, it)| (name.clone(), of_tenant(it.weight, it.limits)));
    QueueSettings {
        activities,
        orchestrations,
        entities,
        rate: definition.limits.rate.map(|it| it.to_string()),
        burst: definition.burst,
        concurrency: definition.limits.concurrency,
        instances: definition.limits.instances,
        tenant: definition.tenant.as_ref().map(ToString::to_string),
        tenant_rate: definition.tenant_limits.rate.map(|it| it.to_string()),
        tenant_concurrency: definition.tenant_limits.concurrency,
        tenant_instances: definition.tenant_limits.instances,
        tenants: (!definition.tenants.is_empty()).then(|| tenants.collect()),
        priority: definition.priority.map(Priority::number),
        heartbeat_timeout: definition
            .heartbeat_timeout
            .map(|it| humantime::format_duration(it).to_string()),
        timeout: definition
            .timeout
            .map(|it| humantime::format_duration(it).to_string()),
        max_deliveries: definition.max_deliveries,
        uncancelable: definition.uncancelable.then_some(true),
    }
}

pub(crate) fn of_tenant(
    weight: Option<u32>,
    Limits {
        rate,
        concurrency,
        instances,
    }: Limits,
) -> TenantSettings {
    TenantSettings {
        weight,
        rate: rate.map(|it| it.to_string()),
        concurrency,
        instances,
    }
}

/// Returns the definition with these settings. [`Definition::check`] checks what is left.
pub(crate) fn parse(settings: QueueSettings, pause: Option<Pause>) -> Result<Definition, Invalid> {
    let limits = |field, rate: Option<String>, concurrency, instances| {
        let rate = rate
            .map(|it| it.parse::<Rate>())
            .transpose()
            .map_err(|reason| Invalid::new(field, reason))?;
        Ok(Limits {
            rate,
            concurrency,
            instances,
        })
    };
    let tenants = settings
        .tenants
        .into_iter()
        .flatten()
        .filter(|(_, it)| *it != TenantSettings::default());
    let tenants = tenants.map(|(name, it)| {
        let limits = limits("tenants", it.rate, it.concurrency, it.instances)?;
        Ok((
            name,
            limiter::TenantSettings {
                weight: it.weight,
                limits,
            },
        ))
    });
    let priority = |number| {
        Priority::new(number).ok_or_else(|| {
            Invalid::new(
                "priority",
                format!("invalid priority {number}: use 1 (highest) to 5 (lowest)"),
            )
        })
    };
    Ok(Definition {
        names: [
            settings.orchestrations,
            settings.activities,
            settings.entities,
        ]
        .map(Option::unwrap_or_default),
        limits: limits(
            "rate",
            settings.rate,
            settings.concurrency,
            settings.instances,
        )?,
        burst: settings.burst,
        tenant: settings
            .tenant
            .map(|it| it.parse())
            .transpose()
            .map_err(|reason| Invalid::new("tenant", reason))?,
        tenant_limits: limits(
            "tenantRate",
            settings.tenant_rate,
            settings.tenant_concurrency,
            settings.tenant_instances,
        )?,
        tenants: tenants.collect::<Result<_, Invalid>>()?,
        priority: settings.priority.map(priority).transpose()?,
        heartbeat_timeout: timeout("heartbeatTimeout", settings.heartbeat_timeout.as_deref())?,
        timeout: timeout("timeout", settings.timeout.as_deref())?,
        max_deliveries: settings.max_deliveries,
        uncancelable: settings.uncancelable == Some(true),
        pause,
    })
}

/// Reads a timeout. It is stored in whole milliseconds.
fn timeout(field: &'static str, text: Option<&str>) -> Result<Option<Duration>, Invalid> {
    let timeout = text.map(duration::parse).transpose();
    let timeout = timeout.map_err(|it| Invalid::new(field, it.to_string()))?;
    Ok(timeout.map(|it| Duration::new(it.as_secs(), it.subsec_millis() * 1_000_000)))
}

/// Returns a definition with the fields of a JSON merge patch (RFC 7396).
pub(crate) fn patched(definition: &Definition, patch: &Value) -> Result<Definition, ApiError> {
    let mut settings = serde_json::to_value(of(definition)).expect("plain values");
    merge(&mut settings, patch);
    let settings = serde_path_to_error::deserialize(settings).map_err(|error| {
        ApiError::invalid(QueueSettings::explain(&error.to_string()))
            .about(&error.path().to_string())
    })?;
    Ok(parse(settings, definition.pause.clone())?)
}

fn merge(target: &mut Value, patch: &Value) {
    let Value::Object(changes) = patch else {
        return target.clone_from(patch);
    };
    let mut fields = target
        .as_object_mut()
        .map(std::mem::take)
        .unwrap_or_default();
    for (name, change) in changes {
        match change {
            Value::Null => drop(fields.remove(name)),
            change => merge(fields.entry(name).or_insert(Value::Null), change),
        }
    }
    *target = Value::Object(fields);
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn after(patches: &[Value]) -> Result<Value, String> {
        let mut definition = Definition::default();
        for patch in patches {
            definition = patched(&definition, patch).map_err(|it| format!("{it:?}"))?;
            definition.check().map_err(|it| format!("{it:?}"))?;
        }
        Ok(serde_json::to_value(of(&definition)).expect("plain values"))
    }

    #[test]
    fn a_patch_changes_only_its_fields() {
        let first = json!({"rate": "5/s", "concurrency": 2, "timeout": "90s", "tenant": "instance", "tenants": {"a": {"weight": 2}, "b": {"weight": 3}}});
        let second = json!({"rate": null, "priority": 1, "tenants": {"a": {"weight": null}, "b": {"rate": "1/m"}}});
        let expected = json!({"concurrency": 2, "timeout": "1m 30s", "tenant": "instance", "priority": 1, "tenants": {"b": {"weight": 3, "rate": "1/m"}}});
        assert_eq!(after(&[first, second]), Ok(expected));
    }

    #[test]
    fn a_timeout_of_months_that_is_stored_stays_when_other_settings_change() {
        let changed = after(&[json!({"timeout": "5months"}), json!({"priority": 1})]);
        assert_eq!(changed, Ok(json!({"timeout": "5months", "priority": 1})));
    }

    #[test]
    fn a_wrong_value_is_rejected_with_the_right_form() {
        for (patch, expected) in [
            (json!({"rate": "fast"}), "100/s"),
            (json!({"concurrency": 0}), "pause the task queue"),
            (
                json!({"concurrency": -1}),
                "concurrency: invalid value: integer `-1`, expected a whole number",
            ),
            (json!({"concurency": 1}), "unknown field `concurency`"),
            (json!({"priority": 6}), "1 (highest) to 5 (lowest)"),
            (json!({"timeout": "30"}), "such as 30s"),
            (json!({"timeout": "5M"}), "write 5m for minutes"),
            (json!({"timeout": "0s"}), "between 100ms and"),
            (json!({"rate": 100}), "for a rate"),
            (json!({"timeout": 30}), r#"field: Some("timeout")"#),
            (json!({"entities": ["@counter@1"]}), "give only its name"),
            (json!({"burst": 5}), "needs a rate"),
            (json!({"tenantRate": "5/s"}), "tag:NAME"),
            (
                json!({"tenant": "instance", "tenants": {"a": {"weight": 0}}}),
                "from 1 to 1000",
            ),
            (json!({"activities": ["*Card"]}), "only at the end"),
            (json!({"maxDeliveries": 0}), "1 or more"),
        ] {
            let rejected = after(std::slice::from_ref(&patch)).expect_err("it is wrong");
            assert!(rejected.contains(expected), "{patch}: {rejected}");
        }
    }
}
