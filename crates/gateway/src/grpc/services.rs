//! Passes each call to the service that its path names.

use std::convert::Infallible;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context as TaskContext, Poll};

use anyhow::Context;
use axum::Router;
use futures::future::BoxFuture;
use http::{Request, Response};
use hyper::body::Incoming;
use longhaul_proto::FILE_DESCRIPTOR_SET;
use tonic::body::Body;
use tonic::service::Routes;
use tonic_health::pb::health_server::{Health, HealthServer};
use tower::Service;

/// The service for SDKs, and the routes of all other services.
#[derive(Debug, Clone)]
pub struct Services<S> {
    service: S,
    names: &'static [&'static str],
    others: Router,
}

impl<S> Services<S> {
    /// Passes calls to `service` if their path has one of these names, and all others to `others`.
    pub fn new(service: S, names: &'static [&'static str], others: Router) -> Self {
        Self {
            service,
            names,
            others,
        }
    }
}

/// Returns the routes of the gRPC health service, of reflection for the public contract, and of `probes`.
///
/// # Errors
/// The protobuf descriptors contradict each other.
pub fn side_routes(health: HealthServer<impl Health>, probes: Router) -> anyhow::Result<Router> {
    let reflection = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(FILE_DESCRIPTOR_SET)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    let routes = Routes::new(health)
        .add_service(reflection().build_v1().context("reflection")?)
        // Most tools still try this version first.
        .add_service(reflection().build_v1alpha().context("reflection")?);
    Ok(routes.into_axum_router().merge(probes))
}

impl<F> ResponseFuture<F> {
    /// Returns the future of a response that is there already.
    pub fn ready(response: Response<Body>) -> Self {
        Self::OfOthers(Box::pin(std::future::ready(Ok(response))))
    }
}

impl<S> hyper::service::Service<Request<Incoming>> for Services<S>
where
    S: Service<Request<Incoming>, Response = Response<Body>, Error = Infallible> + Clone,
    S::Future: Unpin,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = ResponseFuture<S::Future>;

    fn call(&self, request: Request<Incoming>) -> Self::Future {
        let path = request.uri().path();
        if self.names.iter().any(|name| is_call_of(path, name)) {
            // The service is always ready, because its clones share their state.
            return ResponseFuture::OfService(self.service.clone().call(request));
        }
        let response = self.others.clone().call(request);
        ResponseFuture::OfOthers(Box::pin(async move {
            response.await.map(|response| response.map(Body::new))
        }))
    }
}

/// The future of a response. That of the service for SDKs is not boxed.
pub enum ResponseFuture<F> {
    /// From the service for SDKs.
    OfService(F),
    /// From another service.
    OfOthers(BoxFuture<'static, Result<Response<Body>, Infallible>>),
}

impl<F> Future for ResponseFuture<F>
where
    F: Future<Output = Result<Response<Body>, Infallible>> + Unpin,
{
    type Output = Result<Response<Body>, Infallible>;

    fn poll(self: Pin<&mut Self>, cx: &mut TaskContext<'_>) -> Poll<Self::Output> {
        match self.get_mut() {
            Self::OfService(response) => Pin::new(response).poll(cx),
            Self::OfOthers(response) => response.as_mut().poll(cx),
        }
    }
}

/// Returns whether `path` is `/service/method`.
fn is_call_of(path: &str, service: &str) -> bool {
    let method = path
        .strip_prefix('/')
        .and_then(|path| path.strip_prefix(service));
    method.is_some_and(|method| method.starts_with('/'))
}

#[cfg(test)]
mod tests {
    use super::is_call_of;

    #[test]
    fn paths_name_service_and_method() {
        for (path, is_call) in [
            ("/A.B/Method", true),
            ("/A.B/", true),
            ("/A.B", false),
            ("/A.BC/Method", false),
            ("A.B/Method", false),
            ("/", false),
        ] {
            assert_eq!(is_call_of(path, "A.B"), is_call, "{path}");
        }
    }
}
