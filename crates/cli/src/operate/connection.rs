//! The client of a node's Admin service, and the conversion of gRPC statuses to failures.

use std::time::Duration;

use longhaul_client::Endpoint;
use longhaul_proto::admin::v1 as wire;
use longhaul_proto::admin::v1::admin_client::AdminClient;
use tonic::metadata::AsciiMetadataValue;
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status};

use super::{Failure, FailureKind};
use crate::exit_code::{connection_advice, innermost};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Longer than any call takes, even on a slow cluster. A transfer of leadership takes the longest.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Pings distinguish a lost connection from a slow stream.
const PING_INTERVAL: Duration = Duration::from_secs(20);
/// A chunk of a backup holds at least one whole row, so it can be larger than gRPC's default limit of 4 MiB.
const MESSAGE_BYTES_MAX: usize = 64 << 20;

/// A connection to one node.
#[derive(Clone)]
pub struct Connection {
    client: AdminClient<InterceptedService<Channel, SignedIn>>,
    url: String,
}

/// Adds the credential to each call.
#[derive(Clone)]
pub(crate) struct SignedIn(Option<AsciiMetadataValue>);

impl Interceptor for SignedIn {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(credential) = &self.0 {
            let credential = credential.clone();
            request.metadata_mut().insert("authorization", credential);
        }
        Ok(request)
    }
}

impl Connection {
    /// Connects, with the credential and the TLS settings of the endpoint.
    pub async fn open(endpoint: &Endpoint) -> Result<Self, Failure> {
        Self::open_expected(endpoint).await.map_err(|mut failure| {
            if failure.kind == FailureKind::Unreachable {
                failure.message += connection_advice(&failure.message);
            }
            failure
        })
    }

    /// Connects to a node that may still be starting, so a failure does not advise to start one.
    pub(super) async fn open_expected(endpoint: &Endpoint) -> Result<Self, Failure> {
        let url = endpoint.url().to_owned();
        let failed = |error: tonic::transport::Error| unreachable(&url, &innermost(&error));
        let credential = endpoint
            .credential()
            .map(|it| format!("Bearer {it}").parse());
        let credential = credential.transpose().map_err(|_| {
            Failure::mistyped("the key or token has characters that are not allowed in a header")
        })?;
        let mut settings = tonic::transport::Endpoint::from_shared(url.clone()).map_err(failed)?;
        if let Some(tls) = endpoint.tls() {
            settings = settings.tls_config(tls).map_err(failed)?;
        }
        let channel = settings
            .connect_timeout(CONNECT_TIMEOUT)
            .tcp_nodelay(true)
            .http2_keep_alive_interval(PING_INTERVAL)
            .keep_alive_timeout(PING_INTERVAL)
            .connect()
            .await
            .map_err(failed)?;
        let client = AdminClient::with_interceptor(channel, SignedIn(credential))
            .max_decoding_message_size(MESSAGE_BYTES_MAX);
        Ok(Self { client, url })
    }

    pub(super) fn url(&self) -> &str {
        &self.url
    }

    /// Reads the nodes and partitions.
    pub async fn cluster(&mut self) -> Result<wire::Cluster, Failure> {
        let call = self.client.get_cluster(wire::GetClusterRequest {});
        response_of(&self.url, call).await
    }

    pub(super) async fn health(&mut self) -> Result<wire::HealthReport, Failure> {
        let call = self.client.health(wire::HealthRequest {});
        response_of(&self.url, call).await
    }

    /// Changes the state of a node in the catalog.
    pub async fn set_node_state(
        &mut self,
        request: wire::SetNodeStateRequest,
    ) -> Result<wire::SetNodeStateResponse, Failure> {
        let call = self.client.set_node_state(request);
        response_of(&self.url, call).await
    }

    /// Asks for the leadership of partitions to move.
    pub async fn transfer_leader(
        &mut self,
        request: wire::TransferLeaderRequest,
    ) -> Result<wire::TransferLeaderResponse, Failure> {
        let call = self.client.transfer_leader(request);
        response_of(&self.url, call).await
    }

    /// Begins to split a partition. Returns the number of the new one.
    pub(super) async fn split_partition(&mut self, partition: u32) -> Result<u32, Failure> {
        let call = self
            .client
            .split_partition(wire::SplitPartitionRequest { partition });
        Ok(response_of(&self.url, call).await?.child)
    }

    pub(super) async fn backup_status(&mut self) -> Result<wire::BackupStatus, Failure> {
        let call = self
            .client
            .get_backup_status(wire::GetBackupStatusRequest {});
        response_of(&self.url, call).await
    }

    /// Seals the cluster. Returns the number of work items that had not ended. The server limits the time of each step.
    pub(super) async fn seal(&mut self, wait: Duration) -> Result<u64, Failure> {
        let wait_ms = u64::try_from(wait.as_millis()).unwrap_or(u64::MAX);
        let sealed = self.client.seal(wire::SealRequest { wait_ms }).await;
        let sealed = sealed.map_err(|status| rejected(&self.url, &status))?;
        Ok(sealed.into_inner().unfinished)
    }

    pub(super) async fn unseal(&mut self) -> Result<(), Failure> {
        let unsealed = self.client.unseal(wire::UnsealRequest {}).await;
        unsealed
            .map(drop)
            .map_err(|status| rejected(&self.url, &status))
    }

    /// Starts a backup and returns the stream of its parts. The caller converts errors of the stream with [`rejected`].
    pub(super) async fn backup(&mut self) -> Result<tonic::Streaming<wire::BackupPart>, Failure> {
        let begun = self.client.backup(wire::BackupRequest {}).await;
        begun
            .map(Response::into_inner)
            .map_err(|status| rejected(&self.url, &status))
    }
}

async fn response_of<T>(
    url: &str,
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, Failure> {
    match tokio::time::timeout(CALL_TIMEOUT, call).await {
        Ok(Ok(response)) => Ok(response.into_inner()),
        Ok(Err(status)) => Err(rejected(url, &status)),
        Err(_) => Err(unreachable(
            url,
            &format!(
                "no response within {}",
                humantime::format_duration(CALL_TIMEOUT)
            ),
        )),
    }
}

/// Converts a gRPC status to a failure with an exit code and a message for the user.
pub(super) fn rejected(url: &str, status: &Status) -> Failure {
    let kind = match status.code() {
        Code::Unavailable | Code::DeadlineExceeded => FailureKind::Unreachable,
        Code::NotFound => FailureKind::NotFound,
        Code::FailedPrecondition | Code::PermissionDenied | Code::Unauthenticated => {
            FailureKind::Rejected
        }
        Code::InvalidArgument => FailureKind::Mistyped,
        _ => FailureKind::Failed,
    };
    let message = match status.code() {
        Code::Unimplemented => {
            format!("the server at {url} runs a different release and does not support this call")
        }
        Code::Unavailable => format!("{url}: {}", status.message()),
        _ => status.message().to_owned(),
    };
    Failure { kind, message }
}

fn unreachable(url: &str, reason: &str) -> Failure {
    Failure::new(
        FailureKind::Unreachable,
        format!("cannot reach a server at {url}: {reason}"),
    )
}
