//! Task queues.

use std::time::Duration;

use longhaul_limiter::{
    Change, Definition, HubQueues, Limits, Pause, Priority, Rate, TenantSettings,
};
use longhaul_proto::cluster::v1::{self as proto, queue, queue_limits};

use super::{DecodeFault, needed};

pub(super) fn queues_message(queues: &HubQueues) -> Option<proto::HubQueues> {
    (queues.revision() > 0).then(|| proto::HubQueues {
        revision: queues.revision(),
        sorted_at: queues.sorted_at(),
        content: Some(change_message(&queues.content())),
    })
}

pub(super) fn queues(message: Option<proto::HubQueues>) -> Result<HubQueues, DecodeFault> {
    let message = message.unwrap_or_default();
    Ok(HubQueues::stored(
        message.revision,
        message.sorted_at,
        change(message.content)?,
    ))
}

pub(super) fn change_message(change: &Change) -> proto::QueueChange {
    let queues = || {
        change
            .queues
            .iter()
            .map(|(name, definition)| (name.to_string(), definition.as_ref()))
    };
    proto::QueueChange {
        set: queues()
            .filter_map(|(name, it)| Some((name, definition_message(it?))))
            .collect(),
        delete: queues()
            .filter_map(|(name, it)| it.is_none().then_some(name))
            .collect(),
        changes_pause: change.pause.is_some(),
        pause: change.pause.iter().flatten().map(pause_message).next(),
    }
}

pub(super) fn change(message: Option<proto::QueueChange>) -> Result<Change, DecodeFault> {
    let message = message.unwrap_or_default();
    let set = message
        .set
        .into_iter()
        .map(|(name, it)| Ok((name.into(), Some(definition(it)?))));
    let deleted = message
        .delete
        .into_iter()
        .map(|name| Ok((name.into(), None)));
    Ok(Change {
        queues: set.chain(deleted).collect::<Result<_, _>>()?,
        pause: message.changes_pause.then(|| message.pause.map(pause)),
    })
}

fn definition_message(definition: &Definition) -> proto::Queue {
    let [orchestrations, activities, entities] = definition.names.clone();
    let tenant = |it: &TenantSettings| queue::Tenant {
        weight: it.weight,
        limits: Some(limits_message(it.limits)),
    };
    proto::Queue {
        orchestrations,
        activities,
        entities,
        limits: Some(limits_message(definition.limits)),
        burst: definition.burst,
        tenant: definition.tenant.as_ref().map(ToString::to_string),
        tenant_limits: Some(limits_message(definition.tenant_limits)),
        tenants: definition
            .tenants
            .iter()
            .map(|(name, it)| (name.clone(), tenant(it)))
            .collect(),
        priority: definition.priority.map(Priority::number),
        heartbeat_timeout_millis: definition
            .heartbeat_timeout
            .map(|it| u64::try_from(it.as_millis()).unwrap_or(u64::MAX)),
        timeout_millis: definition
            .timeout
            .map(|it| u64::try_from(it.as_millis()).unwrap_or(u64::MAX)),
        max_deliveries: definition.max_deliveries,
        uncancelable: definition.uncancelable,
        pause: definition.pause.as_ref().map(pause_message),
    }
}

fn definition(message: proto::Queue) -> Result<Definition, DecodeFault> {
    let tenants = message.tenants.into_iter();
    let tenants = tenants.map(|(name, it)| {
        Ok((
            name,
            TenantSettings {
                weight: it.weight,
                limits: limits(it.limits)?,
            },
        ))
    });
    let tenant = message.tenant.map(|it| it.parse()).transpose();
    Ok(Definition {
        names: [message.orchestrations, message.activities, message.entities],
        limits: limits(message.limits)?,
        burst: message.burst,
        tenant: tenant.map_err(|reason| DecodeFault::new("the tenant of a task queue", reason))?,
        tenant_limits: limits(message.tenant_limits)?,
        tenants: tenants.collect::<Result<_, _>>()?,
        priority: message
            .priority
            .map(|it| needed("a priority", Priority::new(it)))
            .transpose()?,
        heartbeat_timeout: message.heartbeat_timeout_millis.map(Duration::from_millis),
        timeout: message.timeout_millis.map(Duration::from_millis),
        max_deliveries: message.max_deliveries,
        uncancelable: message.uncancelable,
        pause: message.pause.map(pause),
    })
}

fn limits_message(limits: Limits) -> proto::QueueLimits {
    let rate = limits
        .rate
        .map(Rate::parts)
        .map(|(count, seconds)| queue_limits::Rate { count, seconds });
    proto::QueueLimits {
        rate,
        concurrency: limits.concurrency,
        instances: limits.instances,
    }
}

fn limits(message: Option<proto::QueueLimits>) -> Result<Limits, DecodeFault> {
    let proto::QueueLimits {
        rate,
        concurrency,
        instances,
    } = message.unwrap_or_default();
    let rate = rate
        .map(|it| needed("a rate", Rate::new(it.count, it.seconds)))
        .transpose()?;
    Ok(Limits {
        rate,
        concurrency,
        instances,
    })
}

fn pause_message(pause: &Pause) -> proto::Pause {
    proto::Pause {
        since: pause.since,
        reason: pause.reason.clone(),
    }
}

fn pause(proto::Pause { since, reason }: proto::Pause) -> Pause {
    Pause { since, reason }
}

#[cfg(test)]
mod tests {
    use longhaul_types::HubName;

    use super::*;
    use crate::catalog::{Catalog, Command, Rejection, Reply};
    use crate::codec::hubs::{hubs, hubs_message};
    use crate::{decode_commands, encode_commands};

    fn with_every_setting() -> Change {
        let limits = |count| Limits {
            rate: Rate::new(count, 60),
            concurrency: Some(count + 1),
            instances: Some(count + 2),
        };
        let pause = Pause {
            since: 17,
            reason: "provider is down".to_owned(),
        };
        let definition = Definition {
            names: ["Import*", "Charge", "account"].map(|it| vec![it.to_owned()]),
            limits: limits(10),
            burst: Some(3),
            tenant: "tag:customer".parse().ok(),
            tenant_limits: limits(20),
            tenants: [(
                "acme".to_owned(),
                TenantSettings {
                    weight: Some(5),
                    limits: limits(30),
                },
            )]
            .into(),
            priority: Some(Priority::FIRST),
            heartbeat_timeout: Some(Duration::from_millis(1_200)),
            timeout: Some(Duration::from_millis(1_500)),
            max_deliveries: Some(4),
            uncancelable: true,
            pause: Some(pause.clone()),
        };
        Change {
            queues: [("payments".into(), Some(definition)), ("gone".into(), None)].into(),
            pause: Some(Some(pause)),
        }
    }

    fn with_hub() -> (Catalog, HubName) {
        let spec = crate::catalog::ClusterSpec {
            cluster_id: [1; 16],
            partitions: longhaul_types::PartitionCount::new(1).expect("valid"),
            replicas: 1,
            token_key: [2; 32],
        };
        let (mut catalog, hub) = (Catalog::new(spec), HubName::parse("orders").expect("valid"));
        catalog.apply(Command::CreateHub(hub.clone()));
        (catalog, hub)
    }

    #[test]
    fn task_queues_survive_the_log_the_state_a_backup_and_a_new_task_hub() {
        let (mut catalog, hub) = with_hub();
        let command = Command::ChangeQueues {
            hub: hub.clone(),
            base: Some(0),
            change: with_every_setting(),
        };
        assert_eq!(
            decode_commands(&encode_commands(std::slice::from_ref(&command))),
            Ok(vec![command.clone()])
        );
        assert_eq!(catalog.apply(command.clone()), Reply::Done);
        assert_eq!(
            catalog.apply(command),
            Reply::Rejected(Rejection::QueuesChanged)
        );
        assert_eq!(
            hubs(hubs_message(&catalog.hubs)).as_ref(),
            Ok(&catalog.hubs)
        );

        let (mut restored, _) = with_hub();
        for command in
            decode_commands(&encode_commands(&catalog.keys_and_settings())).expect("valid")
        {
            restored.apply(command);
        }
        assert_eq!(restored.hubs, catalog.hubs);
        restored.apply(Command::RecreateHub(hub.clone()));
        assert_eq!(
            restored
                .hubs
                .get(&hub)
                .expect("it exists")
                .queues
                .all()
                .len(),
            1
        );
    }
}
