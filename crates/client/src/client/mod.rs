//! The RPCs of the protocol as typed calls.
//!
//! `work_items.rs` holds the calls of a worker, the other files the calls of a program. No call has a timeout: a caller
//! that needs one drops the future.

mod entities;
mod instances;
mod queries;
mod work_items;

pub use instances::{Detail, Reach};
pub(crate) use instances::{found, query};
pub use queries::InstancePage;
pub use work_items::WorkItemStream;
pub(crate) use work_items::whole_history;

use std::{future::Future, io, num::NonZeroUsize};

use longhaul_contract::ABANDON_REASON_HEADER;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::{
    backend::BackendClient,
    call_error::{CallError, ConnectError},
    channel_pool::{ChannelPool, Stub},
    endpoint::Endpoint,
    identity::Identity,
};

/// A connected client; clones share its connections.
#[derive(Debug, Clone)]
pub struct Client {
    pool: ChannelPool,
    identity: Identity,
}

impl Client {
    /// Opens one connection to the server.
    ///
    /// # Errors
    /// [`ConnectError`] if the endpoint is invalid or no server accepts the connection within 5 s.
    pub async fn connect(endpoint: &Endpoint) -> Result<Self, ConnectError> {
        Self::connect_many(endpoint, NonZeroUsize::MIN).await
    }

    /// Opens `connections` connections and distributes calls over them round-robin.
    ///
    /// # Errors
    /// As [`Client::connect`].
    pub async fn connect_many(
        endpoint: &Endpoint,
        connections: NonZeroUsize,
    ) -> Result<Self, ConnectError> {
        let identity = Identity::of(endpoint)?;
        Ok(Self {
            pool: ChannelPool::connect(endpoint, connections).await?,
            identity,
        })
    }

    /// Uses the connections that `connect` opens, for example to a server in the same process. Only the task hub, worker id
    /// and user agent of `endpoint` are used.
    ///
    /// # Errors
    /// [`ConnectError`] if the endpoint is invalid or `connect` fails.
    pub async fn connect_over<C, F, I>(
        endpoint: &Endpoint,
        connect: C,
    ) -> Result<Self, ConnectError>
    where
        C: Fn() -> F + Clone + Send + Sync + 'static,
        F: Future<Output = io::Result<I>> + Send + 'static,
        I: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let identity = Identity::of(endpoint)?;
        Ok(Self {
            pool: ChannelPool::connect_over(connect).await?,
            identity,
        })
    }

    /// Succeeds when the server is ready to serve the task hub.
    ///
    /// # Errors
    /// `NOT_FOUND` for an unknown task hub, `UNAVAILABLE` while the server starts or stops.
    pub async fn hello(&self) -> Result<(), CallError> {
        let (mut stub, request) = self.call(());
        stub.hello(request)
            .await
            .map_err(|status| CallError::new("Hello", status))?;
        Ok(())
    }

    /// Returns a client of `BackendService` for the same task hub, over the same connections.
    pub fn backend(&self) -> BackendClient {
        BackendClient::over(self.pool.clone(), self.identity.clone())
    }

    /// Returns the client with a new, unique worker id, unless it has one.
    #[must_use]
    pub fn with_default_worker_id(mut self) -> Self {
        self.identity.ensure_worker_id();
        self
    }

    /// Returns the client with connections that it shares with no other one.
    pub(crate) fn with_own_connections(mut self) -> Self {
        self.pool = self.pool.sibling();
        self
    }

    /// Returns a client that tells the server this reason when it abandons a work item.
    pub(crate) fn with_abandon_reason(&self, reason: Option<&str>) -> Self {
        let mut client = self.clone();
        if let Some(reason) = reason {
            client.identity.add_text(ABANDON_REASON_HEADER, reason);
        }
        client
    }

    fn call<M>(&self, message: M) -> (Stub, tonic::Request<M>) {
        (self.pool.stub(), self.identity.request(message))
    }
}
