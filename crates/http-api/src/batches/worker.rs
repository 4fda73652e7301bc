//! The worker of this node for batch jobs. It calls the gRPC service within the process, once the task hub for jobs exists.

use std::time::Duration;

use futures::future::BoxFuture;
use http::Request;
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::service::TowerToHyperService;
use longhaul::{Failure, Program, Task, Worker};
use longhaul_client::{Client, Endpoint};
use tokio::io::DuplexStream;
use tonic::body::Body;
use tower::ServiceExt;

use super::job::Job;
use super::{HUB, ORCHESTRATION, STEP, orchestrator, step};
use crate::state::{ApiState, Calls};

/// Interval at which the worker checks whether the task hub for jobs exists, and retries its connection.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum number of jobs that one node runs concurrently.
const JOBS_AT_ONCE: u32 = 2;

/// Size of the buffers between the worker and the service.
const BUFFER_BYTES: usize = 64 << 10;

/// Runs batch jobs until the node stops.
#[inline(never)]
pub fn run(api: crate::Api) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let api = api.state().clone();
        let stopping = api.stopping().clone();
        stopping.run_until_cancelled_owned(serve(api)).await;
    })
}

async fn serve(api: ApiState) {
    let mut looks = tokio::time::interval(LOOK_INTERVAL);
    while api.jobs_hub().is_none() {
        looks.tick().await;
    }
    let worker_id = format!("longhaul-node-{}", api.about().node.id);
    let endpoint = Endpoint::new("localhost").expect("a URL");
    let endpoint = endpoint.with_task_hub(HUB).with_worker_id(worker_id);
    let connect = {
        let service = api.service();
        move || std::future::ready(Ok(connected(service.clone())))
    };
    let client = loop {
        match Client::connect_over(&endpoint, connect.clone()).await {
            Ok(client) => break client,
            Err(error) => {
                tracing::debug!(%error, "worker for batch jobs cannot connect to its node; retrying in 1 s")
            }
        }
        looks.tick().await;
    };
    let program = Program::with_state(api)
        .orchestration_as(ORCHESTRATION, orchestrator::run_job)
        .activity_as(STEP, take);
    let _worker = Worker::new(&client.into(), program)
        .concurrency(JOBS_AT_ONCE)
        .start();
    // The worker reconnects by itself, and stops when it is dropped.
    std::future::pending::<()>().await;
}

/// Returns one end of a connection whose other end is served by `service`. There is no socket, so this needs neither a
/// credential nor TLS.
fn connected(service: Calls) -> DuplexStream {
    let (ours, theirs) = tokio::io::duplex(BUFFER_BYTES);
    let service = service.map_request(|request: Request<Incoming>| request.map(Body::new));
    let serving = http2::Builder::new(TokioExecutor::new())
        .serve_connection(TokioIo::new(theirs), TowerToHyperService::new(service));
    // It ends when the worker drops its end.
    tokio::spawn(serving);
    ours
}

async fn take(task: Task<ApiState>, job: Job) -> longhaul::Result<Job> {
    let taken = step::take(&task, task.instance_id(), job).await;
    Ok(taken.map_err(|rejection| match rejection.hint_text() {
        Some(hint) => Failure::new(STEP, format!("{}; {hint}", rejection.message())),
        None => Failure::new(STEP, rejection.message()),
    })?)
}
