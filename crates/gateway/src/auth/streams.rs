//! Ends work streams and waiting calls whose credential is no longer valid.
//!
//! ```text
//!   revoked, locked out, signed out ─► the call ends at once; its work items are offered to others
//!   expired ─► a work stream gets no new items ─┬─► renewed: its worker has made a call with a newer token
//!                                               ├─► its worker's result is rejected: it ends, and its items are offered to others
//!                                               └─► none is leased any more: it ends, and the worker connects again
//! ```
//!
//! A work stream must not end when its token expires, because its leases end with it: every activity that is longer than the
//! life of a token would run again. A waiting call gets its response, unless it waits for longer than `auth.expired_stream_max`.

use std::collections::HashMap;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use http::{HeaderMap, HeaderValue, header};
use longhaul_auth::{Caller, Needs, Principal};
use longhaul_dispatch::WorkerStreams;
use parking_lot::Mutex;
use tokio::sync::{broadcast, watch};
use tonic::Status;

use super::Gate;
use super::requests::Origin;
use crate::tls::ClientCertificate;

/// How often a stream with an expired token is checked for leased work items.
const IDLE_CHECK: Duration = Duration::from_millis(200);

/// Number of rejected results that a stream can fall behind before it misses some.
const REJECTIONS_KEPT: usize = 256;

/// The credential of a long call. It is an extension of the request.
#[derive(Clone)]
pub struct LongCallCredential {
    pub(super) gate: Gate,
    /// Notified of each change since the credential was checked.
    pub(super) changes: watch::Receiver<u64>,
    pub(super) caller: Arc<Caller>,
    /// The certificate, if it is the credential.
    pub(super) certificate: Option<Arc<ClientCertificate>>,
    pub(super) needs: Needs,
    pub(super) hub: String,
    /// Number of the call within this process.
    pub(super) call: u64,
    pub(super) worker: Option<Worker>,
    pub(super) sender: Sender,
}

impl LongCallCredential {
    /// Resolves when a waiting call has to end.
    pub(crate) async fn of_wait(self) -> Status {
        let grace = self.gate.settings().expired_stream_max;
        self.until_expired_for(grace).await
    }

    /// Resolves when a stream has to end that no work items depend on: also when its credential expires.
    pub async fn of_watch(self) -> Status {
        self.until_expired_for(Duration::ZERO).await
    }

    async fn until_expired_for(mut self, grace: Duration) -> Status {
        loop {
            let (gate, end) = (self.gate.clone(), self.expires_after(grace));
            tokio::select! {
                checked = self.check_after_change() => if let Err(status) = checked {
                    return status;
                },
                () = gate.expiry(end) => return Status::unauthenticated("the credential has expired"),
            }
        }
    }

    /// Resolves when a work stream has to end. While its token is expired, it gets no new work items.
    pub(crate) async fn of_stream(mut self, streams: WorkerStreams) -> Status {
        let gate = self.gate.clone();
        let mut renewals = gate.renewals().watch(self.worker.clone());
        let mut rejections = gate.rejections().0.subscribe();
        loop {
            let has_expired = self.caller.has_expired(gate.now());
            streams.set_expired(self.call, has_expired);
            if has_expired && streams.leased_to(self.call) == 0 {
                // Workers connect again at once after this status, with a new token.
                return Status::ok("the token has expired");
            }
            let expires = self.caller.credential.expires;
            let latest = self.expires_after(gate.settings().expired_stream_max);
            let checked = tokio::select! {
                checked = self.check_after_change() => checked,
                Ok(()) = renewals.changed() => {
                    let newer = renewals.borrow_and_update().clone();
                    newer.into_iter().for_each(|newer| self.renew(newer));
                    Ok(())
                }
                rejected = rejections.recv(), if has_expired => match rejected {
                    Ok(sender) if sender == self.sender => Err(Status::unauthenticated(
                        "the credential has expired, so the worker cannot return its work items",
                    )),
                    Ok(_) | Err(_) => Ok(()),
                },
                () = gate.expiry(expires), if !has_expired => Ok(()),
                () = tokio::time::sleep(IDLE_CHECK), if has_expired => Ok(()),
                () = gate.expiry(latest), if has_expired => Err(Status::unauthenticated(
                    "the token has expired, and the worker has not completed its work items in time",
                )),
            };
            if let Err(status) = checked {
                return status;
            }
        }
    }

    fn expires_after(&self, grace: Duration) -> Option<u64> {
        let expires = self.caller.credential.expires;
        expires.map(|expires| expires.saturating_add(grace.as_secs()))
    }

    /// Lets the stream rest on a newer credential of its worker, if that would allow the call too.
    fn renew(&mut self, Renewal { caller, sender }: Renewal) {
        let ends = |caller: &Caller| caller.credential.expires.unwrap_or(u64::MAX);
        if let Ok(newer) = self.allowed(&caller)
            && ends(&newer) > ends(&self.caller)
        {
            (self.caller, self.sender) = (newer, sender);
        }
    }

    /// Waits until keys or revocations change, and checks the credential again. It may expire earlier then.
    async fn check_after_change(&mut self) -> Result<(), Status> {
        if self.changes.changed().await.is_err() {
            return pending().await;
        }
        if self
            .certificate
            .as_ref()
            .is_some_and(|certificate| certificate.is_revoked())
        {
            return Err(Status::permission_denied(ClientCertificate::REVOKED));
        }
        self.caller = self.allowed(&self.caller)?;
        Ok(())
    }

    fn allowed(&self, caller: &Caller) -> Result<Arc<Caller>, Status> {
        let caller = self.gate.rules().policy.caller(caller.credential.clone());
        let caller = caller.map_err(|ended| Status::permission_denied(ended.0))?;
        let checked = caller.check(self.needs, &self.hub);
        checked.map_err(|forbidden| Status::permission_denied(forbidden.0))?;
        Ok(Arc::new(caller))
    }
}

/// Identifies the process behind calls, as far as the server can. Only its own newer token renews a stream: neither the
/// successor of a rotated key does, nor the owner of a stolen token.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Worker {
    principal: Principal,
    origin: Origin,
    id: Option<HeaderValue>,
}

impl Worker {
    /// Returns the process that makes a call; `None` if it has no credential.
    pub(super) fn of(caller: &Caller, origin: &Origin, headers: &HeaderMap) -> Option<Self> {
        Some(Self {
            principal: caller.identity().principal()?,
            origin: origin.clone(),
            id: headers.get("workerid").cloned(),
        })
    }
}

/// The newest credential with which each worker that has an open stream has made a call.
#[derive(Default)]
pub(super) struct Renewals(Mutex<HashMap<Option<Worker>, watch::Sender<Option<Renewal>>>>);

#[derive(Clone)]
struct Renewal {
    caller: Arc<Caller>,
    sender: Sender,
}

impl Renewals {
    fn watch(&self, worker: Option<Worker>) -> watch::Receiver<Option<Renewal>> {
        let mut workers = self.0.lock();
        workers.retain(|_, newest| newest.receiver_count() > 0);
        workers
            .entry(worker)
            .or_insert_with(|| watch::Sender::new(None))
            .subscribe()
    }

    /// Records that a process has signed in.
    pub(super) fn seen(&self, worker: Worker, caller: &Arc<Caller>, sender: Sender) {
        if let Some(newest) = self.0.lock().get(&Some(worker)) {
            newest.send_if_modified(|newest| {
                let is_later = newest.as_ref().is_none_or(|newest| {
                    caller.credential.expires > newest.caller.credential.expires
                });
                if is_later {
                    let caller = caller.clone();
                    *newest = Some(Renewal { caller, sender });
                }
                is_later
            });
        }
    }
}

/// The process behind a call and the credential that it presents, valid or not.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Sender {
    origin: Origin,
    id: Option<HeaderValue>,
    authorization: Option<HeaderValue>,
    certificate_subject: Option<String>,
}

impl Sender {
    pub(super) fn of(
        origin: Origin,
        headers: &HeaderMap,
        certificate: Option<&ClientCertificate>,
    ) -> Self {
        Self {
            origin,
            id: headers.get("workerid").cloned(),
            authorization: headers.get(header::AUTHORIZATION).cloned(),
            certificate_subject: certificate.map(|it| it.subject.clone()),
        }
    }
}

/// Tells this node's expired streams whose results it has rejected. SDKs drop such a result, so its item would stay leased until the
/// stream ends.
pub(super) struct Rejections(broadcast::Sender<Sender>);

impl Default for Rejections {
    fn default() -> Self {
        Self(broadcast::Sender::new(REJECTIONS_KEPT))
    }
}

impl Rejections {
    pub(super) fn record(&self, sender: Sender) {
        // It fails only if no stream is open.
        drop(self.0.send(sender));
    }
}
