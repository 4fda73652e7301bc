//! Shared test helpers: events, and mock servers with a connected client.

use std::convert::Infallible;

use longhaul_contract::sidecar::{HistoryEvent, history_event::EventType};
use tokio::{net::TcpListener, task::JoinHandle};
use tonic::{body::Body, codegen::http, server::NamedService, transport::server::TcpIncoming};

use crate::{Client, Endpoint};

/// Returns an event without a timestamp that belongs to no action.
pub(crate) fn event(event_type: EventType) -> HistoryEvent {
    HistoryEvent {
        event_id: -1,
        timestamp: None,
        event_type: Some(event_type),
    }
}

/// Runs `service` on a loopback port until the returned job is aborted, and connects a client to it.
pub(crate) async fn serve<S>(service: S) -> (Client, JoinHandle<()>)
where
    S: tower::Service<http::Request<Body>, Response = http::Response<Body>, Error = Infallible>
        + NamedService
        + Clone
        + Send
        + Sync
        + 'static,
    S::Future: Send + 'static,
{
    let listener = TcpListener::bind("127.0.0.1:0")
        .await
        .expect("a loopback port can be bound");
    let address = listener.local_addr().expect("it is bound").to_string();
    let serving = tonic::transport::Server::builder()
        .add_service(service)
        .serve_with_incoming(TcpIncoming::from(listener));
    let serving = tokio::spawn(async { serving.await.expect("it runs until aborted") });
    let endpoint = Endpoint::new(&address).expect("an address is a URL");
    let client = Client::connect(&endpoint)
        .await
        .expect("the server listens");
    (client, serving)
}
