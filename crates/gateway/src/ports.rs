//! The ports of a node: bound before anything else, so that a taken port is reported at once.

use std::sync::Arc;

use axum::Router;
use axum::middleware::from_fn_with_state;
use longhaul_config::Config;
use longhaul_config::ListenAddress;
use longhaul_http_api::Exposure;
use longhaul_node::descriptors::Shares;
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::auth::Scrapers;
use crate::http::{self, Pages};
use crate::listen::{ListenError, Listeners, Purpose, Reserved, free_flags};
use crate::tls::ClientTls;
use crate::wrong_port::{GrpcElsewhere, Reminder, redirect_grpc};

/// The port that SDK clients without a connection string use. Source: the defaults of all four SDKs.
const PLAIN_GRPC_PORT: u16 = 4001;

/// The addresses that a node listens on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ports {
    /// gRPC for SDKs.
    pub grpc: ListenAddress,
    /// Other nodes.
    pub peers: Option<ListenAddress>,
    /// gRPC on the SDKs' default port.
    pub plain_grpc: Option<u16>,
    /// The dashboard, its API, probes and metrics.
    pub dashboard: Option<ListenAddress>,
    /// Only probes and metrics.
    pub metrics: Option<ListenAddress>,
}

/// Whether gRPC is served on the SDKs' default port too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PlainGrpc {
    /// On that port, if it is free.
    IfFree,
    /// gRPC is not served on that port.
    Off,
}

/// Returns which clients can reach the port at `address`.
pub(crate) fn exposure(address: &ListenAddress) -> Exposure {
    if address.is_loopback() {
        Exposure::Machine
    } else {
        Exposure::Network
    }
}

/// The bound sockets of a node, before anything is served on them.
pub(crate) struct Bound {
    /// Only reserved: clients are not accepted before the node is a member of its cluster.
    grpc: Reserved,
    peers: Option<Listeners>,
    plain_grpc: Option<Reserved>,
    dashboard: Option<Listeners>,
    metrics: Option<Listeners>,
}

impl Bound {
    pub(crate) async fn bind(config: &Config, plain_grpc: PlainGrpc) -> Result<Self, ListenError> {
        let mut bound = Self::bind_each(config, plain_grpc).await;
        if let Err(ListenError::InUse { hint, flags, .. }) = &mut bound
            && hint.starts_with("--")
        {
            let (listen, peers) = (&config.listen, config.peers_address());
            let all = [
                (Some("--port"), Some(&listen.grpc)),
                (Some("--dashboard-port"), listen.dashboard.as_ref()),
                (Some("--metrics-port"), listen.metrics.as_ref()),
                (None, peers.as_ref()),
            ];
            let all = all.into_iter().filter_map(|(flag, it)| Some((flag, it?)));
            *flags = free_flags(&Vec::from_iter(all));
        }
        bound
    }

    async fn bind_each(config: &Config, plain_grpc: PlainGrpc) -> Result<Self, ListenError> {
        let listen = &config.listen;
        let grpc = Reserved::bind(
            &listen.grpc,
            Purpose {
                key: "listen.grpc",
                hint: "--port (0 picks a free one)",
            },
        )?;
        let dashboard = bind_optional(
            listen.dashboard.as_ref(),
            Purpose {
                key: "listen.dashboard",
                hint: "--dashboard-port (0 picks a free one)",
            },
        )
        .await?;
        let metrics = bind_optional(
            listen.metrics.as_ref(),
            Purpose {
                key: "listen.metrics",
                hint: "--metrics-port (0 picks a free one)",
            },
        )
        .await?;
        let peers = bind_optional(
            config.peers_address().as_ref(),
            Purpose {
                key: "listen.peers",
                hint: "listen.peers",
            },
        )
        .await?;
        let plain_grpc = match plain_grpc {
            PlainGrpc::IfFree => bind_plain(&listen.grpc.host),
            PlainGrpc::Off => None,
        };
        Ok(Self {
            grpc,
            peers,
            plain_grpc,
            dashboard,
            metrics,
        })
    }

    pub(crate) fn ports(&self) -> Ports {
        let address = |listeners: &Option<Listeners>| Some(listeners.as_ref()?.address.clone());
        Ports {
            grpc: self.grpc.address.clone(),
            peers: address(&self.peers),
            plain_grpc: self.plain_grpc.as_ref().map(|it| it.address.port),
            dashboard: address(&self.dashboard),
            metrics: address(&self.metrics),
        }
    }

    /// Serves `routes` on the ports for clients, and `observed` instead on that for metrics. Frees the port for other nodes.
    pub(crate) fn serve_only(
        self,
        routes: &Router,
        observed: Router,
        tls: Option<&ClientTls>,
    ) -> Result<HttpServers, ListenError> {
        let stopped = CancellationToken::new();
        let free = Arc::new(Semaphore::new(Shares::of_process().http as usize));
        let for_clients = [self.grpc.listen()?].into_iter().chain(self.dashboard);
        let for_clients = for_clients.map(|it| (it, routes.clone(), tls.cloned()));
        let all = for_clients.chain(self.metrics.map(|it| (it, observed, None)));
        let jobs = all.map(|(listeners, routes, tls)| {
            tokio::spawn(http::serve(
                listeners.sockets,
                routes,
                free.clone(),
                tls,
                stopped.clone(),
            ))
        });
        let jobs = jobs.collect();
        Ok(HttpServers { jobs, stopped })
    }

    /// Starts the HTTP servers and returns the other sockets.
    pub(crate) fn serve_http(
        self,
        pages: Pages,
        scrapers: Scrapers,
        tls: Option<ClientTls>,
    ) -> Served {
        let stopped = CancellationToken::new();
        let free = Arc::new(Semaphore::new(Shares::of_process().http as usize));
        let serve = |listeners: Listeners, routes, tls| {
            let (free, stopped) = (free.clone(), stopped.clone());
            tokio::spawn(http::serve(listeners.sockets, routes, free, tls, stopped))
        };
        let elsewhere = GrpcElsewhere {
            connection_string: pages.about.connection_string.clone(),
            reminder: Reminder::default(),
        };
        let not_for_grpc = from_fn_with_state(elsewhere, redirect_grpc);
        let mut jobs = Vec::new();
        if let Some(listeners) = self.dashboard {
            let routes = http::dashboard_routes(pages.clone(), exposure(&listeners.address));
            jobs.push(serve(listeners, routes.layer(not_for_grpc.clone()), tls));
        }
        if let Some(listeners) = self.metrics {
            let routes = http::metrics_routes(pages, scrapers);
            jobs.push(serve(listeners, routes.layer(not_for_grpc), None));
        }
        Served {
            grpc: std::iter::once(self.grpc).chain(self.plain_grpc).collect(),
            peers: self.peers,
            http: HttpServers { jobs, stopped },
        }
    }
}

/// The running HTTP servers, and the sockets for gRPC and for other nodes.
pub(crate) struct Served {
    pub(crate) grpc: Vec<Reserved>,
    pub(crate) peers: Option<Listeners>,
    pub(crate) http: HttpServers,
}

async fn bind_optional(
    address: Option<&ListenAddress>,
    purpose: Purpose,
) -> Result<Option<Listeners>, ListenError> {
    match address {
        Some(address) => Listeners::bind(address, purpose).await.map(Some),
        None => Ok(None),
    }
}

fn bind_plain(host: &str) -> Option<Reserved> {
    let address = ListenAddress {
        host: host.to_owned(),
        port: PLAIN_GRPC_PORT,
    };
    let purpose = Purpose {
        key: "listen.grpc",
        hint: "--port",
    };
    let bound = Reserved::bind(&address, purpose);
    bound
        .inspect_err(|error| {
            tracing::debug!(
                %error,
                "not listening on the port of clients without a connection string"
            );
        })
        .ok()
}

/// The HTTP servers. They stop when this is dropped.
pub(crate) struct HttpServers {
    jobs: Vec<JoinHandle<()>>,
    stopped: CancellationToken,
}

impl HttpServers {
    /// Stops listening, and returns when the ports are free.
    pub(crate) async fn stop(mut self) {
        self.stopped.cancel();
        for job in std::mem::take(&mut self.jobs) {
            // A panic was logged when it happened.
            let _ = job.await;
        }
    }
}

impl Drop for HttpServers {
    fn drop(&mut self) {
        self.stopped.cancel();
    }
}
