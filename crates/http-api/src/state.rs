//! Shared state of the routes: connections to the services of the node, and caches.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::{BoxFuture, join_all, try_join_all};
use http::{Request, Response};
use longhaul_engine::{InstanceKey, InstanceView};
use longhaul_frontend::MessageMemory;
use longhaul_http_types::{
    About, BatchOutcome, Breakdown, Cause, Diagnostics, ErrorCode, FailedStep, Orchestrations,
    Overview, OverviewPoint, Severity, StatusCounts, Time, phrase,
};
use longhaul_limiter::{Change, HubQueues};
use longhaul_partition::Clock;
use longhaul_proto::admin::v1 as admin;
use longhaul_proto::sidecar::task_hub_sidecar_service_client::TaskHubSidecarServiceClient;
use longhaul_routing::{ReadError, Router};
use longhaul_types::{HubId, HubName, InstanceId, RetentionAges};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tonic::body::Body;
use tower::util::BoxCloneSyncService;

use crate::access::AllowedHosts;
use crate::accounts::Accounts;
use crate::api_error::ApiError;
use crate::budget::Budget;
use crate::cache::Cache;
use crate::cluster_admin::ClusterAdmin;
use crate::connecting::Connecting;
use crate::routes;
use crate::steps::origin::Origin;

/// The gRPC service of the SDKs, called within the process.
pub type Calls = BoxCloneSyncService<Request<Body>, Response<Body>, std::convert::Infallible>;

/// Sets the log level of the process. Returns an error if the level is invalid.
pub type SetLogLevel = Arc<dyn Fn(&str) -> Result<(), String> + Send + Sync>;

/// Asks for new bases in the continuous backup. Returns the time of the request, or the reason why it is rejected.
pub type RenewBases = Arc<dyn Fn() -> Result<Time, String> + Send + Sync>;

/// Collects diagnostic data of the node.
pub type Diagnose = Arc<dyn Fn() -> Diagnostics + Send + Sync>;

/// The services and settings from which the API is created.
pub struct Setup {
    /// Access to all partitions.
    pub router: Router,
    /// The gRPC service of the SDKs. All changes of instances go through it, so its checks apply.
    pub calls: Calls,
    /// The memory that request bodies share with gRPC messages.
    pub messages: Arc<MessageMemory>,
    /// The admin service.
    pub admin: Arc<dyn ClusterAdmin>,
    /// The task hubs.
    pub hubs: Arc<dyn Hubs>,
    /// Sign-in and keys.
    pub accounts: Arc<dyn Accounts>,
    /// Clock of the node.
    pub clock: Arc<dyn Clock>,
    /// Information about the server.
    pub about: About,
    /// How programs connect to the gRPC port.
    pub connecting: Connecting,
    /// Limits and host names.
    pub settings: Settings,
    /// Collects diagnostic data.
    pub diagnose: Diagnose,
    /// Sets the log level.
    pub set_log_level: SetLogLevel,
    /// Asks for new bases.
    pub renew_bases: RenewBases,
    /// Cancelled when the server stops, which ends event streams and batch jobs.
    pub stopping: CancellationToken,
}

/// Limits and host names of the API.
#[derive(Debug, Clone)]
pub struct Settings {
    /// Maximum number of searches per second on this node, because dashboards must not slow down orchestrations.
    pub searches_per_second: u32,
    /// Maximum size of a request with a payload.
    pub body_bytes_max: usize,
    /// Host names of this server, in addition to the names of this machine. `*` stands for any.
    pub hosts: Vec<String>,
    /// Whether callers without a credential have any permissions.
    pub allows_anonymous: bool,
    /// Limits on the contents of a request to start an instance.
    pub limits: longhaul_frontend::Limits,
    /// How late the run of a schedule can be before the schedule is overdue.
    pub overdue_after: Duration,
}

/// The task hubs that users see.
pub trait Hubs: Send + Sync + 'static {
    /// Returns all task hubs in order of names.
    fn list(&self) -> Vec<(HubId, HubName)>;

    /// Returns the id of a task hub.
    fn resolve(&self, name: &HubName) -> Option<HubId>;

    /// Waits briefly until this node knows a task hub, if the cluster has one of this name.
    fn catch_up(&self, name: HubName) -> BoxFuture<'static, ()>;

    /// Returns how long ended instances of a task hub are kept.
    fn retention(&self, hub: HubId) -> RetentionAges;

    /// Returns how long they would be kept after a change.
    ///
    /// # Errors
    /// The change is invalid.
    fn retention_after(
        &self,
        name: &HubName,
        change: &longhaul_http_types::HubChange,
    ) -> Result<RetentionAges, HubChangeError>;

    /// Whether task hubs are created on first use.
    fn is_dynamic(&self) -> bool;

    /// Whether clients may create and delete task hubs.
    fn is_managed(&self) -> bool;

    /// Returns the settings that apply in a task hub.
    fn settings(&self, name: &HubName) -> OwnSettings;

    /// Creates a task hub if it does not exist, even if clients may not create any.
    fn make(&self, name: HubName) -> BoxFuture<'static, Result<HubId, HubChangeError>>;

    /// Changes the settings of a task hub.
    fn change(
        &self,
        name: HubName,
        change: &longhaul_http_types::HubChange,
    ) -> BoxFuture<'static, Result<(), HubChangeError>>;

    /// Returns the task queues of a task hub, with all changes that were committed before the call.
    fn newest_queues(
        &self,
        name: HubName,
    ) -> BoxFuture<'static, Result<Arc<HubQueues>, HubChangeError>>;

    /// Changes them if they still have the revision `base`. Returns whether they had.
    fn change_queues(
        &self,
        name: HubName,
        base: u64,
        change: Change,
    ) -> BoxFuture<'static, Result<bool, HubChangeError>>;

    /// Deletes a task hub, even if clients may not delete any.
    fn delete(&self, name: HubName) -> BoxFuture<'static, Result<(), HubChangeError>>;
}

/// The settings that a task hub can have of its own.
#[derive(Debug, Clone, Copy)]
pub struct OwnSettings {
    /// The limit for payloads that applies in it.
    pub payload_bytes: u64,
    /// Whether its retention was set for it, and does not come from the configuration.
    pub has_own_retention: bool,
    /// Its own setting for code mismatches, or else that of the configuration.
    pub on_code_mismatch: longhaul_types::OnCodeMismatch,
    /// Whether that was set for it.
    pub has_own_on_code_mismatch: bool,
}

/// The reason why a task hub was not created, changed or deleted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HubChangeError {
    /// A value is invalid. Nothing has changed.
    #[error("{reason}")]
    Invalid {
        /// The field of the request.
        field: &'static str,
        /// The mistake, and the right form.
        reason: String,
    },
    /// The state of the cluster does not allow it. Nothing has changed.
    #[error("{0}")]
    NotNow(String),
    /// The cluster has not confirmed the change. It may still take effect.
    #[error("{0}")]
    Unavailable(String),
}

impl From<HubChangeError> for ApiError {
    fn from(rejection: HubChangeError) -> Self {
        match rejection {
            HubChangeError::Invalid { field, reason } => Self::invalid(reason).about(field),
            HubChangeError::NotNow(reason) => Self::new(ErrorCode::FailedPrecondition, reason),
            HubChangeError::Unavailable(reason) => Self::new(ErrorCode::Unavailable, reason),
        }
    }
}

/// The task hub of a request.
#[derive(Debug, Clone)]
pub(crate) struct Hub {
    pub(crate) id: HubId,
    pub(crate) name: String,
}

/// Shared state of the routes. Cheap to clone.
#[derive(Clone)]
pub(crate) struct ApiState(Arc<Inner>);

struct Inner {
    setup: Setup,
    budget: Budget,
    allowed_hosts: AllowedHosts,
    work: Cache<Option<HubId>, Arc<admin::Work>>,
    counts: Cache<HubId, StatusCounts>,
    lists: Cache<(HubId, Option<String>), Orchestrations>,
    breakdowns: Cache<(HubId, Option<String>), Breakdown>,
    outcomes: Cache<InstanceId, BatchOutcome>,
    recent_causes: Cache<(HubId, u32), Vec<Cause>>,
    failed_steps: Cache<(InstanceKey, Time), Option<Origin>>,
    /// The other failures of these instances.
    other_failures: Cache<(InstanceKey, Time), Vec<FailedStep>>,
    overviews: Cache<(Option<HubId>, u32), Overview>,
    live_status: Cache<(), (OverviewPoint, Severity)>,
    listeners: Arc<Semaphore>,
    /// Number of request IDs that were created.
    requests: AtomicU64,
}

/// Maximum age of cached data about workers and backlog.
const WORK_AGE: Duration = Duration::from_millis(500);
/// Maximum number of task hubs whose instances are counted for a list of hubs. Each count calls every partition.
const HUBS_COUNTED_MAX: usize = 50;
/// Maximum time that a list of hubs waits for the counts.
const COUNTS_TIMEOUT: Duration = Duration::from_millis(500);
/// Maximum age of cached data that changes with every step of the time series.
const LIVE_STATUS_AGE: Duration = Duration::from_secs(4);

impl ApiState {
    pub(crate) fn new(setup: Setup) -> Self {
        Self(Arc::new(Inner {
            budget: Budget::new(setup.settings.searches_per_second),
            allowed_hosts: AllowedHosts::new(&setup.settings, &setup.about),
            work: Cache::default(),
            counts: Cache::default(),
            lists: Cache::default(),
            breakdowns: Cache::default(),
            outcomes: Cache::default(),
            recent_causes: Cache::default(),
            failed_steps: Cache::default(),
            other_failures: Cache::default(),
            overviews: Cache::default(),
            live_status: Cache::default(),
            listeners: Arc::new(Semaphore::new(routes::LISTENERS_MAX)),
            requests: AtomicU64::new(0),
            setup,
        }))
    }

    pub(crate) fn router(&self) -> &Router {
        &self.0.setup.router
    }

    pub(crate) fn about(&self) -> &About {
        &self.0.setup.about
    }

    /// Returns the present number of partitions, which grows with each split.
    pub(crate) fn partition_count(&self) -> u16 {
        self.router().partitions().map().count()
    }

    pub(crate) fn connecting(&self) -> Connecting {
        self.0.setup.connecting
    }

    pub(crate) fn settings(&self) -> &Settings {
        &self.0.setup.settings
    }

    /// Returns a unique ID for a signal. It is a GUID, because the .NET SDK parses it.
    pub(crate) fn new_request_id(&self) -> String {
        let count = self.0.requests.fetch_add(1, Ordering::Relaxed);
        let seed = format!("{} {} {count}", self.router().node().0, self.now());
        let mut id = format!("{:032x}", xxhash_rust::xxh3::xxh3_128(seed.as_bytes()));
        for position in [8, 13, 18, 23] {
            id.insert(position, '-');
        }
        id
    }

    pub(crate) fn budget(&self) -> &Budget {
        &self.0.budget
    }

    pub(crate) fn allowed_hosts(&self) -> &AllowedHosts {
        &self.0.allowed_hosts
    }

    /// Returns the task hub for batch jobs, if it exists.
    pub(crate) fn jobs_hub(&self) -> Option<HubId> {
        self.hubs().resolve(&jobs_hub_name())
    }

    /// Returns the task hub for batch jobs. Creates it for the first job.
    pub(crate) async fn make_jobs_hub(&self) -> Result<HubId, ApiError> {
        if let Some(hub) = self.jobs_hub() {
            return Ok(hub);
        }
        Ok(self.hubs().make(jobs_hub_name()).await?)
    }

    pub(crate) fn hubs(&self) -> &dyn Hubs {
        &*self.0.setup.hubs
    }

    /// Returns the limit for payloads in a task hub, in bytes.
    pub(crate) fn payload_limit(&self, hub: &Hub) -> u64 {
        let name = HubName::parse(&hub.name).expect("the hub was resolved by this name");
        self.hubs().settings(&name).payload_bytes
    }

    /// Returns the size limit for a body that contains a payload. The task hub does not have to exist yet.
    pub(crate) fn payload_body_limit(&self, hub: &str) -> usize {
        let payload_bytes =
            HubName::parse(hub).map_or(0, |name| self.hubs().settings(&name).payload_bytes);
        crate::body::bytes_for_payload(payload_bytes).min(self.0.setup.settings.body_bytes_max)
    }

    /// Returns the task queues of a task hub, as this node knows them.
    pub(crate) fn queues(&self, hub: HubId) -> Arc<HubQueues> {
        self.router().partitions().task_queues().of(hub)
    }

    pub(crate) fn accounts(&self) -> &dyn Accounts {
        &*self.0.setup.accounts
    }

    pub(crate) fn stopping(&self) -> &CancellationToken {
        &self.0.setup.stopping
    }

    /// Permits for open event streams.
    pub(crate) fn listeners(&self) -> &Arc<Semaphore> {
        &self.0.listeners
    }

    /// Returns the newest stats and the health of the cluster, cached for all event streams.
    pub(crate) async fn live_status(&self) -> Result<(OverviewPoint, Severity), ApiError> {
        let find = routes::live_status(self);
        self.0.live_status.get((), LIVE_STATUS_AGE, find).await
    }

    /// Cached pages of instances, by task hub and query string.
    pub(crate) fn lists(&self) -> &Cache<(HubId, Option<String>), Orchestrations> {
        &self.0.lists
    }

    /// Cached counts of matching instances, by task hub and query string.
    pub(crate) fn breakdowns(&self) -> &Cache<(HubId, Option<String>), Breakdown> {
        &self.0.breakdowns
    }

    /// Cached causes of recent failures, by task hub and length of the period in minutes.
    pub(crate) fn recent_causes(&self) -> &Cache<(HubId, u32), Vec<Cause>> {
        &self.0.recent_causes
    }

    /// Cached names of the steps that have failed instances, by the instance and the time of its end.
    pub(crate) fn failed_steps(&self) -> &Cache<(InstanceKey, Time), Option<Origin>> {
        &self.0.failed_steps
    }

    pub(crate) fn other_failures(&self) -> &Cache<(InstanceKey, Time), Vec<FailedStep>> {
        &self.0.other_failures
    }

    /// Cached outcomes of batch jobs, by the id of the job.
    pub(crate) fn outcomes(&self) -> &Cache<InstanceId, BatchOutcome> {
        &self.0.outcomes
    }

    /// Cached overviews, by task hub and length of the period in minutes.
    pub(crate) fn overviews(&self) -> &Cache<(Option<HubId>, u32), Overview> {
        &self.0.overviews
    }

    pub(crate) fn diagnose(&self) -> Diagnostics {
        (self.0.setup.diagnose)()
    }

    pub(crate) fn set_log_level(&self, level: &str) -> Result<(), String> {
        (self.0.setup.set_log_level)(level)
    }

    pub(crate) fn renew_bases(&self) -> Result<Time, String> {
        (self.0.setup.renew_bases)()
    }

    pub(crate) fn now(&self) -> Time {
        crate::render::time(self.timestamp())
    }

    pub(crate) fn timestamp(&self) -> longhaul_types::Timestamp {
        self.0.setup.clock.now()
    }

    /// Resolves the name of a task hub. Unlike calls of SDKs, this never creates one.
    ///
    /// # Errors
    /// `not_found`, if there is no task hub of this name.
    pub(crate) fn hub(&self, name: &str) -> Result<Hub, ApiError> {
        let parsed = HubName::parse(name)
            .map_err(|invalid| ApiError::invalid(invalid.to_string()).about("hub"))?;
        let id = self.hubs().resolve(&parsed);
        let Some(id) = id.filter(|_| !longhaul_auth::is_internal_hub(name)) else {
            return Err(self.no_hub(name));
        };
        let name = name.to_owned();
        Ok(Hub { id, name })
    }

    fn no_hub(&self, name: &str) -> ApiError {
        let hint = match self.hubs().is_dynamic() {
            true => "it is created when an application first uses it",
            false => "create it with `longhaul hub create`, or add it to hubs.create",
        };
        ApiError::not_found(format!("there is no task hub named {name}"))
            .about("hub")
            .hint(phrase!("{hint}; `longhaul hub list` shows yours", hint))
    }

    /// Reads an instance from the leader of its partition.
    pub(crate) async fn look_up(
        &self,
        key: &InstanceKey,
    ) -> Result<Option<InstanceView>, ReadError> {
        self.router().client(key).view(key).await
    }

    pub(crate) fn no_instance(&self, hub: &Hub, id: &InstanceId) -> ApiError {
        ApiError::not_found(format!(
            "there is no instance {id} in task hub {}",
            hub.name
        ))
        .about("id")
        .hint("check the ID and the task hub; the instance may also have been purged")
    }

    /// Returns the SDK service.
    pub(crate) fn service(&self) -> Calls {
        self.0.setup.calls.clone()
    }

    /// Returns a client of the SDK service.
    pub(crate) fn calls(&self) -> TaskHubSidecarServiceClient<Calls> {
        TaskHubSidecarServiceClient::new(self.0.setup.calls.clone())
            .max_decoding_message_size(usize::MAX)
            .max_encoding_message_size(usize::MAX)
    }

    /// Returns the admin service.
    pub(crate) fn admin(&self) -> &dyn ClusterAdmin {
        &*self.0.setup.admin
    }

    /// Returns workers and backlog of one task hub or of all. The data is at most 500 ms old.
    pub(crate) async fn work(&self, hub: Option<HubId>) -> Result<Arc<admin::Work>, ApiError> {
        let ask = async {
            let request = admin::GetWorkRequest {
                hub_id: hub.map_or(0, |hub| hub.0),
            };
            Ok(Arc::new(self.admin().work(request).await?))
        };
        self.0.work.get(hub, WORK_AGE, ask).await
    }

    /// Returns the number of instances of a task hub by status, cached for one second. If the count is slow twice in a
    /// row, it is cached for 50 times its duration.
    pub(crate) async fn counts(&self, hub: HubId) -> Result<StatusCounts, ApiError> {
        let count = async {
            let as_of = self.now();
            let homes = self.router().all();
            let counted = homes.iter().map(|client| client.count(hub));
            let mut counts = StatusCounts {
                as_of,
                total: 0,
                by_status: Default::default(),
            };
            for of_partition in try_join_all(counted).await? {
                for (status, count) in of_partition {
                    let status = crate::render::status(status);
                    *counts.by_status.entry(status).or_default() += count;
                    counts.total += count;
                }
            }
            Ok(counts)
        };
        self.0.counts.get_sparingly(hub, count).await
    }

    /// Returns the counts of several task hubs. If a partition does not respond in time, or if there are too many hubs,
    /// the last counts are returned, if there are any. So a list of hubs can be shown while a partition has no leader.
    pub(crate) async fn counts_of(&self, hubs: &[HubId]) -> BTreeMap<HubId, StatusCounts> {
        let counted = hubs.iter().take(HUBS_COUNTED_MAX);
        let counted = join_all(counted.map(|hub| self.counts(*hub)));
        // The counts are in the cache then.
        _ = tokio::time::timeout(COUNTS_TIMEOUT, counted).await;
        let known = |hub: &HubId| Some((*hub, self.0.counts.peek(hub)?));
        hubs.iter().filter_map(known).collect()
    }
}

fn jobs_hub_name() -> HubName {
    HubName::parse(longhaul_auth::JOBS_HUB).expect("the name of the internal task hub is valid")
}

/// Creates a gRPC request with the header that names the task hub.
pub(crate) fn to_hub<M>(hub: &str, message: M) -> Result<tonic::Request<M>, ApiError> {
    let mut request = tonic::Request::new(message);
    let name = hub
        .parse()
        .map_err(|_| ApiError::invalid("the name of the task hub is not valid in a header"))?;
    request.metadata_mut().insert("taskhub", name);
    request.extensions_mut().insert(crate::audit::notes());
    if let Some(caller) = crate::audit::caller() {
        request.extensions_mut().insert(caller);
    }
    Ok(request)
}
