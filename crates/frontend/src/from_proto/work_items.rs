//! GetWorkItems: the limits, filters and capabilities of a worker stream.

use longhaul_dispatch::{ANY_ENTITY, Capabilities, Extensions, Filters, NameFilter, StreamSpec};
use longhaul_proto::sidecar::{GetWorkItemsRequest, WorkItemFilters, WorkerCapability};
use longhaul_types::HubId;

use crate::config::Config;
use crate::limits::Limits;
use crate::user_agent;
use crate::validation::fields::{
    FILTER_ACTIVITIES, FILTER_ENTITIES, FILTER_ORCHESTRATIONS, WORK_ACTIVITIES, WORK_ENTITIES,
    WORK_TURNS,
};
use crate::validation::rules::FILTER_COUNT;
use crate::validation::{Row, RuleViolation};

/// Maximum number of leased work items of one kind on a stream, even if it requests more.
const WORK_ITEMS_PER_STREAM_MAX: u32 = 10_000;

/// Converts the request for a stream. `config.work_items_per_stream` replaces a limit of 0.
///
/// Filters without any name are ignored: since 1.23, .NET workers send an empty message if their program has set no
/// filters. If at least one category has names, a category without names matches nothing. Java's filters cannot name
/// entities. A Java worker that hosts entities sends a limit for them, and gets entities of any name.
pub(crate) fn session_spec(
    request: GetWorkItemsRequest,
    hub: HubId,
    worker_id: Option<String>,
    sdk: Option<&str>,
    config: &Config,
) -> Result<StreamSpec, RuleViolation> {
    let (default_limit, limits) = (config.work_items_per_stream, &config.limits);
    let limit =
        |row: &'static Row, value| row.limit(value, default_limit, WORK_ITEMS_PER_STREAM_MAX);
    let entity_limit = if sdk.is_some_and(|sdk| runs_no_entities(sdk, &request)) {
        0
    } else {
        limit(&WORK_ENTITIES, request.max_concurrent_entity_work_items)?
    };
    let items = [
        limit(&WORK_TURNS, request.max_concurrent_orchestration_work_items)?,
        limit(&WORK_ACTIVITIES, request.max_concurrent_activity_work_items)?,
        entity_limit,
    ];
    let names_no_entities = sdk.is_some_and(user_agent::is_java);
    let takes_any_entity = names_no_entities && request.max_concurrent_entity_work_items > 0;
    let accepts_task_aliases =
        sdk.is_some_and(|sdk| user_agent::hides_task_ids(sdk) && !is_go_1(sdk, &request));
    let worker_id = worker_id.or(Some(request.worker_instance_id).filter(|it| !it.is_empty()));
    let has = |capability: WorkerCapability| request.capabilities.contains(&capability.into());
    Ok(StreamSpec {
        hub,
        worker_id,
        limits: items,
        filters: request
            .work_item_filters
            .filter(|asked| *asked != WorkItemFilters::default())
            .map(|asked| filters(asked, limits))
            .transpose()?
            .map(|mut filters| {
                if takes_any_entity && filters.entities.is_empty() {
                    filters.entities.push(any_entity());
                }
                filters
            }),
        capabilities: Capabilities {
            history_streaming: has(WorkerCapability::HistoryStreaming),
            computes_turns: false,
            message_bytes_max: sdk
                .is_some_and(user_agent::rejects_long_messages)
                .then_some(config.work_item_bytes_max),
            accepts_task_aliases,
            extensions: Extensions {
                schedules: has(WorkerCapability::ScheduledTasks),
                large_payloads: has(WorkerCapability::LargePayloads),
            },
        },
    })
}

/// Returns whether a worker would drop a batch of operations without a completion, or fail it, because it runs no entities at all.
///
/// Java sends a limit for entities exactly if it hosts some. Go 0.6 has none and sends an empty request, while Go 1.0 always sends
/// its limits. Other SDKs may run entities without a limit.
fn runs_no_entities(sdk: &str, request: &GetWorkItemsRequest) -> bool {
    let filters = request.work_item_filters.as_ref();
    let asks_for_entities = request.max_concurrent_entity_work_items != 0
        || filters.is_some_and(|it| !it.entities.is_empty());
    (user_agent::is_java(sdk) && !asks_for_entities)
        || (user_agent::is_go(sdk) && *request == GetWorkItemsRequest::default())
}

/// Returns whether a worker uses Go 1.0 or later, which echoes completion tokens and exposes task IDs to activities.
///
/// Go 0.6 always sends an empty request. Go 1.0 identifies itself and announces capabilities. Either one is enough, because an
/// application or a proxy can replace the user agent.
fn is_go_1(sdk: &str, request: &GetWorkItemsRequest) -> bool {
    user_agent::is_go(sdk)
        && *request != GetWorkItemsRequest::default()
        && (user_agent::names_go_sdk(sdk) || !request.capabilities.is_empty())
}

fn any_entity() -> NameFilter {
    NameFilter {
        name: ANY_ENTITY.to_owned(),
        versions: Vec::new(),
    }
}

fn filters(filters: WorkItemFilters, limits: &Limits) -> Result<Filters, RuleViolation> {
    let WorkItemFilters {
        orchestrations,
        activities,
        entities,
    } = filters;
    let orchestrations = orchestrations.into_iter().map(|it| (it.name, it.versions));
    let activities = activities.into_iter().map(|it| (it.name, it.versions));
    let entities = entities.into_iter().map(|it| (it.name, Vec::new()));
    Ok(Filters {
        orchestrations: names(&FILTER_ORCHESTRATIONS, orchestrations, limits)?,
        activities: names(&FILTER_ACTIVITIES, activities, limits)?,
        entities: names(&FILTER_ENTITIES, entities, limits)?,
    })
}

fn names(
    row: &'static Row,
    named: impl ExactSizeIterator<Item = (String, Vec<String>)>,
    limits: &Limits,
) -> Result<Vec<NameFilter>, RuleViolation> {
    row.count(&FILTER_COUNT, named.len())?;
    let mut count_of_versions = 0;
    named
        .map(|(name, versions)| {
            count_of_versions += versions.len();
            row.count(&FILTER_COUNT, count_of_versions)?;
            let versions = versions.into_iter();
            let versions =
                versions.filter_map(|version| row.version(Some(version), limits).transpose());
            Ok(NameFilter {
                name: row.name_if_any(name, limits)?,
                versions: versions.collect::<Result<_, _>>()?,
            })
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use longhaul_dispatch::WorkKind;
    use longhaul_proto::sidecar::{ActivityFilter, EntityFilter, OrchestrationFilter};

    use super::*;
    use crate::validation::rules::{FILTERS_MAX, NAME_LENGTH, NEGATIVE_LIMIT, VERSION_LENGTH};

    fn spec(request: GetWorkItemsRequest) -> Result<StreamSpec, RuleViolation> {
        spec_for("durabletask-python/1.13.0", request)
    }

    fn spec_for(sdk: &str, request: GetWorkItemsRequest) -> Result<StreamSpec, RuleViolation> {
        session_spec(request, HubId(2), None, Some(sdk), &Config::default())
    }

    #[test]
    fn limits_are_the_default_what_was_asked_for_or_rejected() {
        let limits = |orchestrations, activities, entities| {
            spec(GetWorkItemsRequest {
                max_concurrent_orchestration_work_items: orchestrations,
                max_concurrent_activity_work_items: activities,
                max_concurrent_entity_work_items: entities,
                ..Default::default()
            })
            .map(|spec| spec.limits)
        };
        assert_eq!(limits(0, 0, 0), Ok([100, 100, 100]));
        assert_eq!(
            limits(1, 0, i32::MAX),
            Ok([1, 100, WORK_ITEMS_PER_STREAM_MAX])
        );
        let cases = [
            (limits(-1, 1, 1), &WORK_TURNS),
            (limits(1, i32::MIN, 1), &WORK_ACTIVITIES),
            (limits(1, 1, -5), &WORK_ENTITIES),
        ];
        for (limits, row) in cases {
            let rejection = limits.expect_err("negative");
            assert!(rejection.is(row, &NEGATIVE_LIMIT), "{rejection}");
        }
    }

    #[test]
    fn announced_capabilities_become_extensions() {
        for (announced, schedules, large_payloads) in [
            (WorkerCapability::HistoryStreaming, false, false),
            (WorkerCapability::ScheduledTasks, true, false),
            (WorkerCapability::LargePayloads, false, true),
        ] {
            let request = GetWorkItemsRequest {
                capabilities: vec![announced.into()],
                ..Default::default()
            };
            let extensions = spec(request).expect("valid").capabilities.extensions;
            assert_eq!(
                extensions,
                Extensions {
                    schedules,
                    large_payloads
                }
            );
        }
    }

    #[test]
    fn filters_without_any_name_admit_everything() {
        let filters = |work_item_filters| {
            let request = GetWorkItemsRequest {
                work_item_filters,
                ..Default::default()
            };
            spec(request).expect("valid").filters
        };
        assert_eq!(filters(None), None);
        assert_eq!(filters(Some(WorkItemFilters::default())), None);
        let one_activity = WorkItemFilters {
            activities: vec![ActivityFilter {
                name: "A".into(),
                versions: Vec::new(),
            }],
            ..Default::default()
        };
        let filters = filters(Some(one_activity)).expect("filters");
        assert!(filters.admits(WorkKind::Activity, "A", None));
        assert!(!filters.admits(WorkKind::Orchestration, "A", None));
        assert!(!filters.admits(WorkKind::Entity, "A", None));
    }

    #[test]
    fn java_workers_take_entities_that_their_filters_cannot_name() {
        let takes_entities = |sdk, max_concurrent_entity_work_items| {
            let request = GetWorkItemsRequest {
                max_concurrent_entity_work_items,
                work_item_filters: Some(WorkItemFilters {
                    activities: vec![ActivityFilter::default()],
                    ..Default::default()
                }),
                ..Default::default()
            };
            let spec = spec_for(sdk, request).expect("valid");
            let filters = spec.filters.expect("filters");
            filters.admits(WorkKind::Entity, "counter", None)
        };
        assert!(takes_entities("durabletask-java/1.9.0", 5));
        assert!(takes_entities("grpc-java-netty/1.59.0", 5));
        assert!(
            !takes_entities("durabletask-java/1.9.0", 0),
            "it hosts none"
        );
        assert!(!takes_entities("durabletask-python/1.13.0", 5));
    }

    #[test]
    fn workers_that_run_no_entities_get_no_slots_for_them() {
        let limited = |limit| GetWorkItemsRequest {
            max_concurrent_entity_work_items: limit,
            ..Default::default()
        };
        let capable = |capability: WorkerCapability| GetWorkItemsRequest {
            capabilities: vec![capability as i32],
            ..Default::default()
        };
        let named = GetWorkItemsRequest {
            work_item_filters: Some(WorkItemFilters {
                entities: vec![EntityFilter::default()],
                ..Default::default()
            }),
            ..Default::default()
        };
        for (sdk, request, slots) in [
            ("grpc-go/1.53.0", limited(0), 0),
            ("billing/2 grpc-go/1.53.0", limited(0), 0),
            ("grpc-go/1.79.0", limited(200), 200),
            // Another SDK, behind a proxy that replaces the user agent.
            (
                "grpc-go/1.79.0",
                capable(WorkerCapability::HistoryStreaming),
                100,
            ),
            ("grpc-java-netty/1.59.0", limited(0), 0),
            (
                "durabletask-java/1.9.0",
                capable(WorkerCapability::LargePayloads),
                0,
            ),
            ("durabletask-java/1.9.0", limited(1), 1),
            ("durabletask-java/2.0.0", named, 100),
            ("grpc-node-js/1.14.0", limited(0), 100),
            ("durabletask-js/0.4.0 (DurableTaskWorker)", limited(0), 100),
            ("durabletask-python/1.13.0", limited(0), 100),
        ] {
            let limits = spec_for(sdk, request).expect("valid").limits;
            assert_eq!(limits, [100, 100, slots], "{sdk}");
        }
    }

    #[test]
    fn go_1_gets_real_task_ids_while_go_0_6_and_java_get_aliases() {
        let empty = GetWorkItemsRequest::default;
        let limited = || GetWorkItemsRequest {
            max_concurrent_activity_work_items: 10,
            ..empty()
        };
        let capable = || GetWorkItemsRequest {
            capabilities: vec![WorkerCapability::HistoryStreaming as i32],
            ..limited()
        };
        for (sdk, request, expected) in [
            ("grpc-go/1.53.0", empty(), true),
            ("durabletask-go/v0.6.0", empty(), true),
            // The simulation's stand-in for Go 0.6.
            ("grpc-go/1.53.0", limited(), true),
            ("grpc-go/1.79.0", capable(), false),
            (
                "durabletask-go/v1.0.0 (DurableTaskWorker)",
                limited(),
                false,
            ),
            (
                "durabletask-go/v1.0.0 (DurableTaskWorker)",
                capable(),
                false,
            ),
            ("durabletask-java/1.5.0", empty(), true),
            ("durabletask-python/1.13.0", empty(), false),
        ] {
            let capabilities = spec_for(sdk, request).expect("valid").capabilities;
            assert_eq!(capabilities.accepts_task_aliases, expected, "{sdk}");
        }
    }

    #[test]
    fn a_worker_is_named_in_its_request_if_no_header_does() {
        let name = |worker_instance_id: &str| {
            let request = GetWorkItemsRequest {
                worker_instance_id: worker_instance_id.to_owned(),
                ..Default::default()
            };
            spec(request).expect("valid").worker_id
        };
        assert_eq!(name(""), None);
        assert_eq!(name("host,1,ab").as_deref(), Some("host,1,ab"));
    }

    #[test]
    fn filters_keep_names_and_versions() {
        let versions = || vec![String::new(), "2".to_owned()];
        let asked = WorkItemFilters {
            orchestrations: vec![OrchestrationFilter {
                name: "O".into(),
                versions: versions(),
            }],
            activities: vec![ActivityFilter {
                name: "A".into(),
                versions: Vec::new(),
            }],
            entities: vec![EntityFilter {
                name: "Counter".into(),
            }],
        };
        let got = filters(asked, &Limits::default());
        let expected = Filters {
            orchestrations: vec![NameFilter {
                name: "O".into(),
                versions: versions(),
            }],
            activities: vec![NameFilter {
                name: "A".into(),
                versions: Vec::new(),
            }],
            entities: vec![NameFilter {
                name: "Counter".into(),
                versions: Vec::new(),
            }],
        };
        assert_eq!(got, Ok(expected));
    }

    #[test]
    fn filters_have_bounds() {
        let entities = |entities| WorkItemFilters {
            entities,
            ..Default::default()
        };
        let activity = |activity| WorkItemFilters {
            activities: vec![activity],
            ..Default::default()
        };
        let long = || "x".repeat(Limits::default().name_bytes + 1);
        let cases = [
            (
                entities(vec![EntityFilter::default(); FILTERS_MAX + 1]),
                &FILTER_ENTITIES,
                &FILTER_COUNT,
            ),
            (
                entities(vec![EntityFilter { name: long() }]),
                &FILTER_ENTITIES,
                &NAME_LENGTH,
            ),
            (
                activity(ActivityFilter {
                    name: "A".into(),
                    versions: vec![String::new(); FILTERS_MAX + 1],
                }),
                &FILTER_ACTIVITIES,
                &FILTER_COUNT,
            ),
            (
                activity(ActivityFilter {
                    name: "A".into(),
                    versions: vec![long()],
                }),
                &FILTER_ACTIVITIES,
                &VERSION_LENGTH,
            ),
        ];
        for (case, row, rule) in cases {
            let rejection = filters(case, &Limits::default()).expect_err("too much");
            assert!(rejection.is(row, rule), "{rejection}");
        }
        let most = entities(vec![EntityFilter::default(); FILTERS_MAX]);
        assert!(filters(most, &Limits::default()).is_ok());
    }

    #[test]
    fn capabilities_this_server_does_not_know_are_ignored() {
        let streams = |capabilities| {
            let request = GetWorkItemsRequest {
                capabilities,
                ..Default::default()
            };
            spec(request).expect("valid").capabilities.history_streaming
        };
        assert!(!streams(vec![]));
        assert!(!streams(vec![0, 2, 3, 77, -1]));
        assert!(streams(vec![3, 1]));
    }
}
