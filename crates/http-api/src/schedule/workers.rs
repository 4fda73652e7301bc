//! Finds out which SDK will run the operations of an interval schedule.

use longhaul_dispatch::SCHEDULE_ENTITY;
use longhaul_http_types::ErrorCode;
use longhaul_proto::admin::v1::WorkerStream;
use longhaul_types::WorkKind;
use longhaul_work_reports::schedules::Sdk;
use longhaul_work_reports::streams::accepts;

use crate::api_error::ApiError;

/// The oldest SDK releases that are known to announce support for schedules. Older ones may support them silently.
const ANNOUNCED_SINCE: [(&str, [u32; 2]); 2] = [("python/", [1, 13]), ("dotnet/", [1, 28])];

/// Returns the SDK of a worker that supports schedules, or else the one that wrote the schedule's state.
pub(crate) fn sdk(streams: &[WorkerStream], of_state: Option<Sdk>) -> Result<Sdk, ApiError> {
    let sdks = |test: fn(&WorkerStream) -> bool| {
        let streams = streams
            .iter()
            .filter(move |it| takes_operations(it) && test(it));
        streams.map(|it| of_user_agent(&it.sdk))
    };
    let connected = sdks(supports_schedules).max_by_key(|it| Some(*it) == of_state);
    let sdk = connected
        .or(of_state)
        .or_else(|| sdks(may_support_schedules).next());
    sdk.ok_or_else(|| {
        let message = "no connected worker supports schedules with an interval";
        ApiError::new(ErrorCode::FailedPrecondition, message).hint(
            "start a worker with scheduled tasks enabled, or create a cron schedule, which works with any worker",
        )
    })
}

/// Returns whether a worker gets the operations of schedules. One without filters does, even if it cannot run them.
pub(crate) fn takes_operations(stream: &WorkerStream) -> bool {
    accepts(stream, WorkKind::Entity, SCHEDULE_ENTITY, None)
}

fn supports_schedules(stream: &WorkerStream) -> bool {
    let mut entities = stream.filters.iter().flat_map(|it| &it.entities);
    stream.runs_schedules == Some(true)
        || entities.any(|it| it.name.eq_ignore_ascii_case(SCHEDULE_ENTITY))
}

fn may_support_schedules(stream: &WorkerStream) -> bool {
    let is_older = |(name, since): &(&str, [u32; 2])| {
        stream.sdk.split_once(name).is_some_and(|(_, release)| {
            let numbers = release
                .split(['.', ' '])
                .map(|it| it.parse::<u32>().unwrap_or(0));
            numbers.take(2).lt(*since)
        })
    };
    stream.runs_schedules.is_none() || ANNOUNCED_SINCE.iter().any(is_older)
}

fn of_user_agent(user_agent: &str) -> Sdk {
    let user_agent = user_agent.to_ascii_lowercase();
    if user_agent.contains("python") {
        Sdk::Python
    } else if user_agent.contains("durabletask-go/") {
        Sdk::Go
    } else {
        Sdk::Dotnet
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_worker_with_schedules_takes_precedence_over_the_state_and_the_state_over_a_guess() {
        let worker = |sdk: &str, runs_schedules| WorkerStream {
            sdk: format!("durabletask-{sdk} (DurableTaskWorker)"),
            runs_schedules,
            ..WorkerStream::default()
        };
        let (python, go) = (
            worker("python/1.13.0", Some(true)),
            worker("go/v1.0.0", Some(true)),
        );
        let plain = worker("dotnet/1.28.0", Some(false));
        let older = worker("dotnet/1.9.0", Some(false));
        for (streams, of_state, expected) in [
            (vec![], None, None),
            (vec![], Some(Sdk::Go), Some(Sdk::Go)),
            (vec![plain.clone()], None, None),
            (
                vec![python.clone(), plain],
                Some(Sdk::Dotnet),
                Some(Sdk::Python),
            ),
            (vec![go.clone(), python], Some(Sdk::Go), Some(Sdk::Go)),
            (vec![older.clone()], None, Some(Sdk::Dotnet)),
            (vec![older.clone()], Some(Sdk::Python), Some(Sdk::Python)),
            (vec![older, go], None, Some(Sdk::Go)),
            (vec![worker("python/1.13.0", None)], None, Some(Sdk::Python)),
        ] {
            assert_eq!(
                sdk(&streams, of_state).ok(),
                expected,
                "{streams:?} {of_state:?}"
            );
        }
    }
}
