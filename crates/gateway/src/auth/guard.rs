//! Checks each call on the gRPC port before a service sees it.
//!
//! Most calls on a connection have the same credential. The last one is remembered with its caller, so that checking it
//! again only compares bytes.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::FutureExt;
use http::{HeaderValue, Request, Response, header};
use hyper::body::Incoming;
use hyper::service::Service;
use longhaul_auth::{
    AuditNotes, CallRights, Caller, CallerName, CredentialKind, Identity, Needs, Rights, Route,
    Rule, SignInError, StreamHolder, calls, is_internal_hub,
};
use longhaul_types::HubName;
use metrics::{Counter, counter};
use parking_lot::Mutex;
use tonic::body::Body;
use tonic::{Code, Status};

use super::audit::{AuditedCall, Outcome};
use super::presented::{Presented, Sessions};
use super::rejected_workers::is_worker_call;
use super::requests::{Client, NEEDS_TLS, Origin};
use super::streams::{LongCallCredential, Sender, Worker};
use super::{Gate, requests};
use crate::grpc::{Peer, ResponseFuture, Services};
use crate::keda_calls;

const CALLS: &str = "longhaul_calls_total";

/// The parts that the connections of the gRPC port share. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Guard {
    gate: Gate,
    /// The hub of calls that name none.
    default_hub: Arc<str>,
    /// By kind of credential, each without and with TLS.
    calls: Arc<[[Counter; 2]]>,
    /// Number of the last long call.
    last_call: Arc<AtomicU64>,
}

impl Guard {
    pub(crate) fn new(gate: Gate, default_hub: &HubName) -> Self {
        let kinds = CredentialKind::ALL.iter();
        Self {
            gate,
            default_hub: default_hub.as_str().into(),
            last_call: Arc::default(),
            calls: kinds
                .map(|kind| {
                    ["false", "true"]
                        .map(|tls| counter!(CALLS, "credential" => kind.name(), "tls" => tls))
                })
                .collect(),
        }
    }

    /// Returns the service for one connection.
    pub(crate) fn service<S>(&self, services: Services<S>, peer: Peer) -> GuardedConnection<S> {
        GuardedConnection(Arc::new(Connection {
            guard: self.clone(),
            services,
            peer,
            last: Mutex::default(),
        }))
    }
}

/// The service of one connection.
pub(crate) struct GuardedConnection<S>(Arc<Connection<S>>);

impl<S> Clone for GuardedConnection<S> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

struct Connection<S> {
    guard: Guard,
    services: Services<S>,
    peer: Peer,
    last: Mutex<Option<Last>>,
}

fn is_grpc(request: &Request<Incoming>) -> bool {
    let content_type = request.headers().get(header::CONTENT_TYPE);
    content_type.is_some_and(|it| it.as_bytes().starts_with(b"application/grpc"))
}

/// The last credential on a connection.
struct Last {
    header: Option<HeaderValue>,
    generation: u64,
    caller: Arc<Caller>,
}

impl<S> Service<Request<Incoming>> for GuardedConnection<S>
where
    S: tower::Service<Request<Incoming>, Response = Response<Body>, Error = Infallible>
        + Clone
        + Send
        + Sync
        + 'static,
    S::Future: Unpin + Send + 'static,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = ResponseFuture<S::Future>;

    fn call(&self, request: Request<Incoming>) -> Self::Future {
        if requests::lacks_tls(self.0.peer.transport, &request) {
            self.0.note_rejected(&request, NEEDS_TLS);
            return ResponseFuture::ready(requests::only_tls(&request).map(Body::new));
        }
        if keda_calls::serves(request.uri().path()) && !keda_calls::has_message(&request) {
            let connection = self.clone();
            let future = async move {
                match keda_calls::with_headers(request).await {
                    Ok(request) => connection.call(request).await,
                    Err(status) => Ok(status.into_http()),
                }
            };
            return ResponseFuture::OfOthers(future.boxed());
        }
        let connection = &self.0;
        let rule = match calls::rpc(request.uri().path()) {
            Some(rule) => rule,
            None if calls::is_of_service(request.uri().path()) || is_grpc(&request) => {
                tracing::debug!(
                    path = request.uri().path(),
                    "a client has made a call that is not served"
                );
                return ResponseFuture::ready(
                    longhaul_frontend::unserved(request.uri().path()).into_http(),
                );
            }
            None => {
                // The HTTP API checks the rights itself, because it knows its routes.
                let connection = connection.clone();
                return ResponseFuture::OfOthers(
                    async move { connection.request(request).await }.boxed(),
                );
            }
        };
        let header = request.headers().get(header::AUTHORIZATION);
        match connection.known(header) {
            Some(caller) => connection.respond(request, rule, caller),
            None => {
                let connection = connection.clone();
                ResponseFuture::OfOthers(
                    async move { connection.sign_in(request, rule).await }.boxed(),
                )
            }
        }
    }
}

impl<S> Connection<S>
where
    S: tower::Service<Request<Incoming>, Response = Response<Body>, Error = Infallible>
        + Clone
        + Send
        + Sync
        + 'static,
    S::Future: Unpin + Send + 'static,
{
    fn count(&self, credential: CredentialKind) {
        let tls = self.peer.transport.is_tls();
        self.guard.calls[credential as usize][usize::from(tls)].increment(1);
    }

    /// Lets health checks report a worker that is turned away.
    fn note_rejected(&self, request: &Request<Incoming>, reason: &str) {
        let (path, client) = (request.uri().path(), self.peer.connection.client.ip());
        if is_worker_call(path) || path == "/identity/token" {
            let hub = is_worker_call(path).then(|| self.hub(request));
            self.guard.gate.note_rejected(hub, client, reason);
        }
    }

    /// Returns the caller if the last call had the same credential, and no key has changed since.
    fn known(&self, header: Option<&HeaderValue>) -> Option<Arc<Caller>> {
        let gate = &self.guard.gate;
        let last = self.last.lock();
        let last = last.as_ref()?;
        let is_same = last.header.as_ref() == header && last.generation == gate.generation();
        // Most callers have no credential that expires, and need no look at the clock.
        let has_expired =
            || last.caller.credential.expires.is_some() && last.caller.has_expired(gate.now());
        (is_same && !has_expired()).then(|| last.caller.clone())
    }

    /// Serves a call with a credential that differs from the last one.
    async fn sign_in(
        &self,
        request: Request<Incoming>,
        rule: Rule,
    ) -> Result<Response<Body>, Infallible> {
        let gate = &self.guard.gate;
        let generation = gate.generation();
        let certificate = self.peer.certificate.as_deref();
        let presented = Presented::of(request.headers(), certificate, Sessions::Ignored);
        match gate.sign_in(presented).await {
            Ok(caller) => {
                *self.last.lock() = Some(Last {
                    header: request.headers().get(header::AUTHORIZATION).cloned(),
                    generation,
                    caller: caller.clone(),
                });
                if let Some(worker) = self.worker(&request, &caller) {
                    gate.renewals().seen(worker, &caller, self.sender(&request));
                }
                self.respond(request, rule, caller).await
            }
            Err(error) => {
                if let SignInError::Invalid(reason) = &error {
                    self.note_rejected(&request, reason);
                    if is_completion(request.uri().path()) {
                        gate.rejections().record(self.sender(&request));
                    }
                    self.audited(&request, rule, None)
                        .end(Outcome::Rejected(reason.clone()));
                    gate.limits()
                        .delay_after_failure(self.peer.connection.client.ip())
                        .await;
                }
                Ok(status_of(&error).into_http())
            }
        }
    }

    /// Serves a call of a known caller, if it has the right.
    fn respond(
        &self,
        mut request: Request<Incoming>,
        rule: Rule,
        caller: Arc<Caller>,
    ) -> ResponseFuture<S::Future> {
        let gate = &self.guard.gate;
        // An open server gives a token even for a wrong key. Its holder will be rejected like a caller without one.
        let is_known = *caller.identity() != Identity::Anonymous;
        self.count(if is_known {
            caller.credential.kind
        } else {
            CredentialKind::None
        });
        let (path, hub) = (request.uri().path(), self.hub(&request));
        if !caller.permissions.permit(rule.needs, hub) {
            let status = rejection(path, &caller, rule.needs, hub);
            self.note_rejected(&request, status.message());
            self.audited(&request, rule, Some(caller))
                .end(Outcome::Rejected(status.message().to_owned()));
            return ResponseFuture::ready(status.into_http());
        }
        if let Err(reason) = gate.admit(&caller, if rule.needs.is_in_hub() { hub } else { "" })
            && !is_completion(path)
        {
            return ResponseFuture::ready(Status::resource_exhausted(reason).into_http());
        }
        let is_long = crate::long_calls::is_long(path) || keda_calls::is_stream(path);
        if is_long && is_worker_call(path) {
            gate.note_accepted(hub, self.peer.connection.client.ip());
        }
        if is_long && (is_known || !gate.is_open()) {
            self.attach_credential(&mut request, rule.needs, &caller);
        }
        if rule.needs.is_by_content() || rule.needs == Needs::SignIn {
            let rights = caller.rights(self.hub(&request));
            if rights != Rights::ALL {
                request.extensions_mut().insert(CallRights(rights));
            }
        }
        if rule.needs.may_manage()
            && let Some(name) = CallerName::of(caller.identity())
        {
            request.extensions_mut().insert(name);
        }
        if !gate.audit().may_include(rule) {
            return self.services.call(request);
        }
        let audited = self.audited(&request, rule, Some(caller));
        request.extensions_mut().insert(audited.notes.clone());
        let call = self.services.call(request);
        let future = async move {
            let response = call.await?;
            audited.end(match Status::from_header_map(response.headers()) {
                Some(status) if status.code() == Code::PermissionDenied => {
                    Outcome::Rejected(status.message().to_owned())
                }
                Some(status) if status.code() != Code::Ok => Outcome::failed(status.code()),
                _ => Outcome::Ok,
            });
            Ok(response)
        };
        ResponseFuture::OfOthers(future.boxed())
    }

    /// Returns the task hub that a call names. The services reject a call that names several, or an invalid one.
    fn hub<'a>(&'a self, request: &'a Request<Incoming>) -> &'a str {
        let named = request.headers().get(&longhaul_frontend::TASK_HUB_HEADER);
        named.map_or(&self.guard.default_hub, |hub| {
            hub.to_str().unwrap_or_default()
        })
    }

    fn origin(&self, request: &Request<Incoming>) -> Origin {
        Origin::of(self.peer.connection.client, request.headers())
    }

    fn worker(&self, request: &Request<Incoming>, caller: &Caller) -> Option<Worker> {
        Worker::of(caller, &self.origin(request), request.headers())
    }

    fn sender(&self, request: &Request<Incoming>) -> Sender {
        let certificate = self.peer.certificate.as_deref();
        Sender::of(self.origin(request), request.headers(), certificate)
    }

    fn audited(
        &self,
        request: &Request<Incoming>,
        rule: Rule,
        caller: Option<Arc<Caller>>,
    ) -> AuditedCall {
        let (notes, hub) = (AuditNotes::default(), self.hub(request));
        let names_hub = rule.needs.is_in_hub()
            || request.uri().path().ends_with("TaskHub")
            || is_internal_hub(hub);
        notes.route(Route {
            rule,
            hub: if names_hub {
                hub.to_owned()
            } else {
                String::new()
            },
            instance: None,
        });
        AuditedCall {
            gate: self.guard.gate.clone(),
            caller,
            origin: self.origin(request),
            name: request.uri().path().to_owned(),
            notes,
        }
    }

    /// Adds to a long call what ends it together with its credential.
    fn attach_credential(
        &self,
        request: &mut Request<Incoming>,
        needs: Needs,
        caller: &Arc<Caller>,
    ) {
        let gate = &self.guard.gate;
        let call = self.guard.last_call.fetch_add(1, Ordering::Relaxed) + 1;
        let is_certified = caller.credential.kind == CredentialKind::Certificate;
        let credential = LongCallCredential {
            gate: gate.clone(),
            changes: gate.changes(),
            caller: caller.clone(),
            certificate: self.peer.certificate.clone().filter(|_| is_certified),
            needs,
            hub: self.hub(request).to_owned(),
            call,
            worker: self.worker(request, caller),
            sender: self.sender(request),
        };
        let extensions = request.extensions_mut();
        extensions.insert(StreamHolder {
            subject: caller.identity().to_string(),
            call,
        });
        extensions.insert(credential);
    }

    /// Serves a request that is no gRPC call.
    async fn request(&self, mut request: Request<Incoming>) -> Result<Response<Body>, Infallible> {
        let client = Client {
            address: self.peer.connection.client,
            certificate: self.peer.certificate.clone(),
            transport: self.peer.transport,
        };
        let signed_in = requests::SignedIn::of(&self.guard.gate, client, &mut request).await;
        let mut response = self.services.call(request).await?;
        signed_in.end(&mut response);
        Ok(response)
    }
}

/// Returns the status for a call that the caller may not make.
fn rejection(path: &str, caller: &Caller, needs: Needs, hub: &str) -> Status {
    match caller.credential.kind {
        CredentialKind::None if !is_internal_hub(hub) => {
            if keda_calls::serves(path) && caller.permissions.is_empty() {
                return Status::unauthenticated(keda_calls::NO_CREDENTIAL);
            }
            status_of(&requests::missing(caller, needs, hub))
        }
        _ => Status::permission_denied(caller.forbidden(needs, hub).0),
    }
}

/// Returns whether a call returns work, and must not be rejected for load.
fn is_completion(path: &str) -> bool {
    let method = path.rsplit('/').next().unwrap_or_default();
    ["Complete", "Abandon", "Release"]
        .iter()
        .any(|verb| method.starts_with(verb))
}

/// Returns the status for a credential that was not accepted. A worker in Node.js gives up if its first call is
/// UNAUTHENTICATED, so a credential that cannot be checked now gets another status.
fn status_of(error: &SignInError) -> Status {
    match error {
        SignInError::Missing(reason) | SignInError::Invalid(reason) => {
            Status::unauthenticated(reason)
        }
        SignInError::Unavailable(reason) => Status::unavailable(reason),
    }
}
