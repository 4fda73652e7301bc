//! Infers from a worker's request on how many threads its SDK runs activities.

use longhaul_dispatch::ThreadPool;
use longhaul_proto::sidecar::GetWorkItemsRequest;

use crate::user_agent::{is_java, is_python};

/// Returns the threads of an SDK that queues the activities for which it has none. The other SDKs begin each item at once.
///
/// Source: Java's worker runs activities on the thread that reads its stream. Python's always sends two limits, each of them 100 for
/// every core by default, and has four threads more than cores.
pub(crate) fn thread_pool(agent: &str, request: &GetWorkItemsRequest) -> Option<ThreadPool> {
    let limits = [
        request.max_concurrent_orchestration_work_items,
        request.max_concurrent_activity_work_items,
    ];
    if is_java(agent) {
        Some(ThreadPool {
            assumed: 1,
            runs_batches: false,
        })
    } else if is_python(agent) && limits.iter().all(|it| *it > 0) {
        let defaults = limits.into_iter().filter(|it| it % 100 == 0);
        let cores = defaults.min().map_or(1, |it| it.unsigned_abs() / 100);
        Some(ThreadPool {
            assumed: cores + 4,
            runs_batches: true,
        })
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_python_and_java_are_taken_to_have_few_threads() {
        for (agent, turns, activities, threads) in [
            ("durabletask-python/1.13.0", 200, 200, Some(6)),
            (
                "billing/2 grpc-python/1.76.0 grpc-c/51.0.0",
                1_600,
                50,
                Some(20),
            ),
            ("durabletask-python/1.13.0", 200, 1_000, Some(6)),
            ("durabletask-python/1.13.0", 30, 30, Some(5)),
            ("grpc-python/1.76.0", 0, 100, None),
            ("grpc-java-netty/1.59.0", 0, 0, Some(1)),
            ("durabletask-dotnet/1.28.0", 200, 200, None),
            ("grpc-node-js/1.14.0", 0, 0, None),
            ("grpc-go/1.53.0", 0, 0, None),
        ] {
            let request = GetWorkItemsRequest {
                max_concurrent_orchestration_work_items: turns,
                max_concurrent_activity_work_items: activities,
                ..Default::default()
            };
            let assumed = thread_pool(agent, &request).map(|it| it.assumed);
            assert_eq!(assumed, threads, "{agent}, {turns}, {activities}");
        }
    }
}
