//! The retention settings of nodes.

use std::time::Duration;

use longhaul_proto::cluster::v1::{self as proto, retention_rules};
use longhaul_types::{NodeId, RetentionAges, RetentionRules};

pub(super) fn rules_message(node: Option<NodeId>, rules: &RetentionRules) -> proto::RetentionRules {
    let by_hub = rules
        .by_hub
        .iter()
        .map(|(name, ages)| retention_rules::OfHub {
            name: name.clone(),
            ages: Some(ages_message(*ages)),
        });
    proto::RetentionRules {
        node: node.map(|it| it.0),
        by_status: Some(ages_message(rules.by_status)),
        by_hub: by_hub.collect(),
    }
}

pub(super) fn rules(message: proto::RetentionRules) -> (Option<NodeId>, RetentionRules) {
    let by_hub = message
        .by_hub
        .into_iter()
        .map(|it| (it.name, ages(it.ages)));
    let rules = RetentionRules {
        by_status: ages(message.by_status),
        by_hub: by_hub.collect(),
    };
    (message.node.map(NodeId), rules)
}

fn ages_message(ages: RetentionAges) -> retention_rules::Ages {
    // This holds 584 years, and the configuration allows 100.
    let nanos = |age: Option<Duration>| u64::try_from(age?.as_nanos()).ok();
    retention_rules::Ages {
        completed: nanos(ages.completed),
        failed: nanos(ages.failed),
        terminated: nanos(ages.terminated),
        canceled: nanos(ages.canceled),
    }
}

fn ages(message: Option<retention_rules::Ages>) -> RetentionAges {
    let message = message.unwrap_or_default();
    RetentionAges {
        completed: message.completed.map(Duration::from_nanos),
        failed: message.failed.map(Duration::from_nanos),
        terminated: message.terminated.map(Duration::from_nanos),
        canceled: message.canceled.map(Duration::from_nanos),
    }
}
