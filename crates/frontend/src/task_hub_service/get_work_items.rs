//! GetWorkItems: opens a worker's stream.

use std::sync::Arc;
use std::time::Duration;

use longhaul_auth::StreamHolder;
use longhaul_dispatch::{Introduction, Reconnects, StreamSpec, ThreadPool, WorkerIdentity};
use longhaul_proto::sidecar::GetWorkItemsRequest;
use tonic::{Request, Status};

use super::TaskHubService;
use crate::from_proto::session_spec;
use crate::metadata::{self, ClientConnection, ConnectionClosed};
use crate::thread_pool::thread_pool;
use crate::user_agent;
use crate::work_item_stream::WorkItemStream;
use crate::work_source::{PROXIED_GRACE, WorkSource};

/// How long a closed stream keeps its leases on a worker's own connection. The limit only matters if a proxy is not recognized, or a
/// process gives up its worker and keeps the connection for a client.
const DIRECT_GRACE: Duration = Duration::from_secs(24 * 60 * 60);

/// A requested worker stream, and the worker that requests it.
pub(crate) struct Asked {
    pub(crate) spec: StreamSpec,
    introduction: Introduction,
    connection: Option<ClientConnection>,
    identity: Option<WorkerIdentity>,
    closed: Option<ConnectionClosed>,
    grace: Duration,
    call: Option<u64>,
    /// Set if the stream has to be paced.
    pool: Option<ThreadPool>,
}

/// Opens a stream for a worker that uses an SDK. It sends decisions, and does not compute turns.
pub(crate) async fn call(
    service: &TaskHubService,
    request: Request<GetWorkItemsRequest>,
) -> Result<WorkItemStream, Status> {
    let agent = metadata::user_agent(request.metadata());
    let pool = agent.and_then(|agent| thread_pool(agent, request.get_ref()));
    let mut asked = asked(service, request).await?;
    asked.pool = pool.filter(|_| service.dependencies.config.pacing);
    // A worker may accept messages of any size, but the node has to build each of them in its memory.
    let memory = u32::try_from(service.dependencies.memory.bytes_max()).unwrap_or(u32::MAX);
    let buildable = memory.saturating_add(service.dependencies.config.work_item_bytes_max);
    let capabilities = &mut asked.spec.capabilities;
    capabilities.message_bytes_max.get_or_insert(buildable);
    let sdk = asked.introduction.sdk.as_deref();
    if sdk.is_some_and(user_agent::drops_results_at_stop) {
        // Its items get no grace after the end of the stream.
        asked.closed = None;
    }
    Ok(open(service, asked))
}

pub(crate) async fn asked(
    service: &TaskHubService,
    request: Request<GetWorkItemsRequest>,
) -> Result<Asked, Status> {
    let connection: Option<ClientConnection> = request.extensions().get().copied();
    let closed: Option<ConnectionClosed> = request.extensions().get().cloned();
    let hub = service.hub(request.metadata()).await?;
    service.check_not_draining()?;
    let config = &service.dependencies.config;
    let worker_id = metadata::worker_id(request.metadata());
    let holder = request.extensions().get::<StreamHolder>();
    let call = holder.map(|holder| holder.call);
    let introduction = Introduction {
        sdk: metadata::user_agent(request.metadata()).map(str::to_owned),
        address: connection.map(|it| it.client),
        subject: holder.map(|holder| holder.subject.clone()),
        at: service.dependencies.clock.now(),
    };
    let (subject, sdk) = (introduction.subject.as_deref(), introduction.sdk.as_deref());
    let identity = match &worker_id {
        // A worker within this process ends with it, although the next process uses the same name.
        _ if closed.is_none() => None,
        Some(id) => Some(WorkerIdentity::named(hub, subject, id)),
        None => metadata::forwarded_for(request.metadata())
            .or(connection.map(|it| it.client.ip()))
            .map(|address| WorkerIdentity::nameless(hub, subject, address, sdk)),
    };
    let grace = match metadata::is_proxied(request.metadata()) {
        true => PROXIED_GRACE,
        false => DIRECT_GRACE,
    };
    tracing::debug!(
        worker_id,
        sdk = metadata::user_agent(request.metadata()),
        request = ?request.get_ref(),
        "a worker requests a stream"
    );
    let spec = session_spec(
        request.into_inner(),
        hub,
        worker_id,
        introduction.sdk.as_deref(),
        config,
    )?;
    Ok(Asked {
        spec,
        introduction,
        connection,
        identity,
        closed,
        grace,
        call,
        pool: None,
    })
}

pub(crate) fn open(service: &TaskHubService, asked: Asked) -> WorkItemStream {
    let dependencies = &service.dependencies;
    let mut session = dependencies.router.worker_streams().open(asked.spec);
    if let Some(pool) = asked.pool {
        session.pace(pool, dependencies.router.node(), asked.introduction.at);
    }
    if let Some(identity) = asked.identity {
        let sdk = asked.introduction.sdk.as_deref();
        let reconnects = sdk.map_or(Reconnects::WhileRunning, user_agent::reconnects);
        session.identify(identity, reconnects);
    }
    session.introduce(asked.introduction);
    if let Some(connection) = asked.connection {
        session.came_on(connection.number);
    }
    if let Some(call) = asked.call {
        session.opened_by(call);
    }
    WorkItemStream::new(
        WorkSource::new(session, dependencies.router.clone()).with_grace(asked.closed, asked.grace),
        dependencies.config.health_ping_interval,
        Arc::clone(&service.meters),
    )
}
