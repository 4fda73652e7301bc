//! The gRPC services.

use std::collections::HashMap;
use std::sync::LazyLock;

use super::{
    ADD_EVENTS, ANY_ROLE, CREATE, CREATE_HUB, HISTORY, HISTORY_FOR_WORK, NUMBERS, OBSERVE, PUBLIC,
    READ, Rule, START, WORK, manage, operate, own,
};

/// A service, and the methods of it with their rules.
type Service = (&'static str, &'static [(&'static str, Rule)]);

/// Every gRPC method that is served.
pub const RPCS: &[Service] = &[
    (
        "microsoft.durabletask.largepayloads.LargePayloadPurge",
        &[
            ("SetLargePayloadAutoPurge", manage("change")),
            ("GetLargePayloadTombstones", WORK),
            ("ReportLargePayloadPurgeResults", WORK),
        ],
    ),
    (
        "TaskHubSidecarService",
        &[
            ("Hello", ANY_ROLE),
            ("StartInstance", CREATE),
            ("GetInstance", READ),
            ("WaitForInstanceStart", READ),
            ("WaitForInstanceCompletion", READ),
            ("RaiseEvent", ADD_EVENTS),
            ("TerminateInstance", manage("terminate")),
            ("SuspendInstance", manage("suspend")),
            ("ResumeInstance", manage("resume")),
            ("RestartInstance", manage("restart")),
            ("RewindInstance", manage("rewind")),
            ("QueryInstances", READ),
            ("ListInstanceIds", READ),
            ("PurgeInstances", manage("purge")),
            ("StreamInstanceHistory", HISTORY),
            ("SkipGracefulOrchestrationTerminations", manage("terminate")),
            ("GetWorkItems", WORK),
            ("CompleteActivityTask", WORK),
            ("CompleteOrchestratorTask", WORK),
            ("CompleteEntityTask", WORK),
            ("AbandonTaskActivityWorkItem", WORK),
            ("AbandonTaskOrchestratorWorkItem", WORK),
            ("AbandonTaskEntityWorkItem", WORK),
            ("SignalEntity", START),
            ("GetEntity", READ),
            ("QueryEntities", READ),
            ("CleanEntityStorage", manage("clean")),
            ("CreateTaskHub", CREATE_HUB),
            ("DeleteTaskHub", own("delete")),
        ],
    ),
    (
        "durabletask.protos.backend.v1.BackendService",
        &[
            ("CreateInstance", CREATE),
            ("AddEvent", ADD_EVENTS),
            ("AddEvents", ADD_EVENTS),
            ("GetInstance", READ),
            ("WaitForInstance", READ),
            ("QueryInstances", READ),
            ("PurgeInstances", manage("purge")),
            ("RestartInstance", manage("restart")),
            ("SkipGracefulOrchestrationTerminations", manage("terminate")),
            ("GetEntity", READ),
            ("QueryEntities", READ),
            ("CleanEntityStorage", manage("clean")),
            ("GetWorkItems", WORK),
            ("StreamInstanceHistory", HISTORY),
            ("GetOrchestrationRuntimeState", HISTORY_FOR_WORK),
            ("CompleteActivityWorkItem", WORK),
            ("AbandonActivityWorkItem", WORK),
            ("CompleteOrchestrationWorkItem", WORK),
            ("CompleteOrchestrationWorkItemWithExtendedSession", WORK),
            ("AbandonOrchestrationWorkItem", WORK),
            ("ReleaseOrchestrationWorkItem", WORK),
            ("CompleteEntityWorkItem", WORK),
            ("CompleteEntityWorkItemWithExtendedSession", WORK),
            ("AbandonEntityWorkItem", WORK),
            ("ReleaseEntityWorkItem", WORK),
            ("Ping", ANY_ROLE),
            ("GetMetrics", NUMBERS),
            ("BeginWorkerDrain", WORK),
        ],
    ),
    (
        "externalscaler.ExternalScaler",
        &[
            ("IsActive", NUMBERS),
            ("StreamIsActive", NUMBERS),
            ("GetMetricSpec", NUMBERS),
            ("GetMetrics", NUMBERS),
            ("StreamMetricSpec", NUMBERS),
        ],
    ),
    (
        "longhaul.admin.v1.Admin",
        &[
            ("GetCluster", OBSERVE),
            ("Health", OBSERVE),
            ("SetNodeState", operate("set state")),
            ("TransferLeader", operate("transfer leadership")),
            ("SplitPartition", operate("split")),
            ("GetWork", OBSERVE),
            ("GetCourse", OBSERVE),
            ("Backup", own("back up")),
            ("GetBackupStatus", OBSERVE),
            ("Seal", own("seal")),
            ("Unseal", own("unseal")),
        ],
    ),
    (
        "grpc.health.v1.Health",
        &[("Check", PUBLIC), ("Watch", PUBLIC), ("List", PUBLIC)],
    ),
    (
        "grpc.reflection.v1.ServerReflection",
        &[("ServerReflectionInfo", ANY_ROLE)],
    ),
    (
        "grpc.reflection.v1alpha.ServerReflection",
        &[("ServerReflectionInfo", ANY_ROLE)],
    ),
];

/// Returns whether `path` is below the name of a service, also if that has no such method.
#[must_use]
pub fn is_of_service(path: &str) -> bool {
    let service = path.strip_prefix('/').and_then(|path| path.split_once('/'));
    service.is_some_and(|(service, _)| RPCS.iter().any(|(known, _)| *known == service))
}

/// Returns the rule of the method at `path`, `/service/method`; `None` if there is no such method.
#[must_use]
pub fn rpc(path: &str) -> Option<Rule> {
    static BY_PATH: LazyLock<HashMap<String, Rule>> = LazyLock::new(|| {
        let of_service = |(service, methods): &Service| {
            let service = *service;
            let path = move |method: &str| format!("/{service}/{method}");
            let methods = methods.iter();
            methods.map(move |(method, rule)| (path(method), *rule))
        };
        RPCS.iter().flat_map(of_service).collect()
    });
    BY_PATH.get(path).copied()
}
