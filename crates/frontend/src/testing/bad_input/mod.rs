//! Sends bad input to the real service over a real connection. Every rule of [`crate::validation`] is broken in every
//! call to which it applies, and messages, frames, headers and requests are malformed in many ways.
//!
//! ```text
//!   fields × rules × values ─┐
//!   messages, headers, http ─┼─► cases ─► one connection ─► status, nothing stored, connection still good
//!   harmless oddities ───────┘
//! ```

mod computed;
mod fields;
mod harmless;
mod headers;
mod http_requests;
mod messages;
mod requests;
mod values;
mod world;

use std::collections::HashSet;

use http::Request;
use http_body_util::Full;
use tonic::Code;

use crate::rpc::Rpc;
use crate::testing::{CallResponse, Connection, Node};
use crate::validation::Outcome;
use crate::validation::fields::ALL;
use crate::validation::rules::Rule;
use world::World;

/// A bad request, with the expected result.
struct Case {
    /// Describes the request. No other case has the same name.
    name: String,
    request: Request<Full<bytes::Bytes>>,
    expected: Expected,
}

/// The expected result of a request.
#[derive(Debug, Clone)]
enum Expected {
    /// This gRPC status, with a message that contains these texts.
    Rejected(Code, Vec<String>),
    /// OK: it only looks bad.
    Fine,
    /// This HTTP status.
    Http(u16),
}

impl Expected {
    /// Describes how the result differs from the expected one; `None` if it does not.
    fn difference(&self, response: &CallResponse) -> Option<String> {
        let fits = match self {
            Self::Rejected(code, parts) => response.status.as_ref().is_some_and(|status| {
                status.code() == *code && parts.iter().all(|part| status.message().contains(part))
            }),
            Self::Fine => response.code() == Some(Code::Ok),
            Self::Http(status) => response.http == *status,
        };
        (!fits).then(|| format!("expected {self:?}, got {response:?}"))
    }
}

/// Minimum number of cases.
const CASES_MIN: usize = 700;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bad_input_is_rejected_changes_nothing_and_costs_no_connection() {
    let node = Node::start(world::config()).await;
    let connection = node.connect().await;
    let world = World::make(&connection).await;
    let cases = all_cases(&world);
    assert!(cases.len() >= CASES_MIN, "only {} cases", cases.len());
    let mut names = HashSet::new();
    for case in &cases {
        assert!(names.insert(case.name.clone()), "twice: {}", case.name);
    }

    let memory = node
        .memory
        .take(world::CROWDED, node.memory.bytes_max() / 16 * 9);
    let _crowd = memory.expect("all that one hub may have");
    let mut failures = Vec::new();
    let mut before = node.state();
    for case in cases {
        let response = connection.send(case.request).await;
        if let Some(difference) = case.expected.difference(&response) {
            failures.push(format!("{}: {difference}", case.name));
        }
        if !is_alive(&connection).await {
            panic!("{}: the connection is gone", case.name);
        }
        let after = node.state();
        if after != before {
            failures.push(format!("{}: something was stored", case.name));
            before = after;
        }
    }
    let text = failures.join("\n");
    assert!(failures.is_empty(), "{} failed:\n{text}", failures.len());
    node.stop().await;
}

fn all_cases(world: &World) -> Vec<Case> {
    let mut cases = fields::cases(world);
    cases.extend(messages::cases());
    cases.extend(headers::cases());
    cases.extend(http_requests::cases());
    cases.extend(harmless::cases(world));
    cases
}

async fn is_alive(connection: &Connection) -> bool {
    connection.call(Rpc::Hello, &[]).await.code() == Some(Code::Ok)
}

/// The rejections in the other tests only prove something if the same requests without the mistakes are accepted.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_requests_that_are_spoilt_are_good_ones() {
    let node = Node::start(world::config()).await;
    let connection = node.connect().await;
    let _world = World::make(&connection).await;
    for rpc in Rpc::ALL {
        let response = connection.call(*rpc, &requests::good(*rpc)).await;
        let expected = match rpc {
            // The instance has not failed.
            Rpc::RewindInstance => Code::FailedPrecondition,
            Rpc::CreateTaskHub | Rpc::DeleteTaskHub => Code::PermissionDenied,
            // No work item is leased.
            Rpc::CompleteActivityWorkItem
            | Rpc::CompleteOrchestrationWorkItem
            | Rpc::CompleteOrchestrationWorkItemWithExtendedSession
            | Rpc::CompleteEntityWorkItem
            | Rpc::CompleteEntityWorkItemWithExtendedSession => Code::NotFound,
            _ => Code::Ok,
        };
        assert_eq!(response.code(), Some(expected), "{rpc:?}: {response:?}");
    }
    node.stop().await;
}

/// The other tests compare the node's state to prove that nothing was stored. This one checks that the state changes
/// when something is.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_stored_is_noticed() {
    let node = Node::start(world::config()).await;
    let connection = node.connect().await;
    let _world = World::make(&connection).await;
    let mut before = node.state();
    for rpc in [
        Rpc::StartInstance,
        Rpc::RaiseEvent,
        Rpc::SuspendInstance,
        Rpc::SignalEntity,
        Rpc::RestartInstance,
    ] {
        connection.call(rpc, &requests::good(rpc)).await;
        let after = node.state();
        assert_ne!(after, before, "{rpc:?}");
        before = after;
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_rule_of_the_table_is_broken_in_every_call() {
    let node = Node::start(world::config()).await;
    let connection = node.connect().await;
    let world = World::make(&connection).await;
    let names: Vec<_> = all_cases(&world)
        .into_iter()
        .map(|case| case.name)
        .collect();
    for row in ALL {
        for rule in row.rules {
            let rejected = |rpc: &&Rpc| row.outcome_of(**rpc) == Outcome::Rejected;
            for rpc in row.rpcs.iter().filter(rejected) {
                let name = title(*rpc, row.field, rule);
                let is_there = names.iter().any(|it| it.starts_with(&name));
                assert!(is_there, "no case begins with {name:?}");
            }
        }
    }
    node.stop().await;
}

/// Returns the beginning of the names of all cases that break a rule.
fn title(rpc: Rpc, field: &str, rule: &Rule) -> String {
    format!("{}: {field} {}: ", rpc.name(), rule.condition())
}
