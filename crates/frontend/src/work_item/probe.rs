//! Encodes the probes that count the threads of a worker, and recognises their results.

use longhaul_dispatch::{EncodedItem, Probe, Suspicion, WorkKind};
use longhaul_engine::InstanceKey;
use longhaul_proto::sidecar::work_item::Request;
use longhaul_proto::sidecar::{
    ActivityRequest, ActivityResponse, OrchestrationInstance, TraceContext, WorkItem,
};
use longhaul_types::{HubId, InstanceId};
use prost::Message;

/// The name of an activity that no worker has registered.
const NAME: &str = "longhaul.probe";

/// The context of a trace that is not sampled, so that the failure of a probe causes no span. Samplers that keep a ratio of
/// the traces drop it, too, because they keep the lowest ids.
const NOT_SAMPLED: &str = "00-00000000000000007fffffffffffffff-0000000000000001-00";

/// Returns the work item of a probe.
pub(crate) fn encode_probe(hub: HubId, probe: Probe) -> EncodedItem {
    let token = probe.to_string();
    let request = ActivityRequest {
        name: NAME.to_owned(),
        orchestration_instance: Some(OrchestrationInstance {
            instance_id: token.clone(),
            execution_id: None,
        }),
        parent_trace_context: Some(TraceContext {
            trace_parent: NOT_SAMPLED.to_owned(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let item = WorkItem {
        request: Some(Request::ActivityRequest(request)),
        completion_token: token,
    };
    EncodedItem {
        kind: WorkKind::Activity,
        bytes: item.encode_to_vec().into(),
        key: InstanceKey::new(hub, InstanceId::trusted(item.completion_token.as_str())),
        token: item.completion_token,
        suspicion: Suspicion::default(),
    }
}

/// Returns the probe that a result completes, if any.
pub(crate) fn completed_probe(result: &ActivityResponse) -> Option<Probe> {
    if result.completion_token.is_empty() {
        Probe::parse(&result.instance_id)
    } else {
        Probe::parse(&result.completion_token)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_result_of_a_probe_is_recognised_with_and_without_its_token() {
        let probe = Probe::parse("longhaul-probe-1-2-3-4").expect("a probe");
        let item = WorkItem::decode(encode_probe(HubId(1), probe).bytes).expect("a work item");
        let Some(Request::ActivityRequest(request)) = item.request else {
            panic!("not an activity");
        };
        let instance_id = request.orchestration_instance.expect("set").instance_id;
        for (token, expected) in [
            (item.completion_token.as_str(), Some(probe)),
            ("", Some(probe)),
            ("a lease", None),
        ] {
            let result = ActivityResponse {
                instance_id: instance_id.clone(),
                completion_token: token.to_owned(),
                ..Default::default()
            };
            assert_eq!(completed_probe(&result), expected, "{token}");
        }
    }
}
