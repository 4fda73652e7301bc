//! Interface to sign-in and keys, which the server implements.

use std::net::IpAddr;
use std::sync::Arc;

use futures::future::BoxFuture;
use longhaul_auth::{AuditNotes, Caller, Identity, Principal, SignIn};
use longhaul_http_types::{ErrorCode, KeyCreation, KeyList, LockOutList, NewKey, Session};

use crate::api_error::ApiError;

/// Whether a request arrived over TLS, so that its cookies can be restricted to TLS. It is an extension of requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OverTls(pub bool);

/// Why a request about keys or sessions failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AccountError {
    /// The request has an invalid value.
    Invalid(String),
    /// The credential is not accepted.
    Unauthenticated(String),
    /// There is no such key.
    NotFound(String),
    /// There is a key with this name already.
    AlreadyExists(String),
    /// The change cannot be made, or it is unknown whether it was made.
    Unavailable(String),
}

impl From<AccountError> for ApiError {
    fn from(error: AccountError) -> Self {
        let (code, reason) = match error {
            AccountError::Invalid(reason) => (ErrorCode::InvalidArgument, reason),
            AccountError::Unauthenticated(reason) => (ErrorCode::Unauthenticated, reason),
            AccountError::NotFound(reason) => (ErrorCode::NotFound, reason),
            AccountError::AlreadyExists(reason) => (ErrorCode::AlreadyExists, reason),
            AccountError::Unavailable(reason) => (ErrorCode::Unavailable, reason),
        };
        Self::new(code, reason)
    }
}

/// The change of one instance by a batch job, for the audit log.
#[derive(Clone, Copy, Debug)]
pub struct JobChange<'a> {
    /// The caller that has created the job; `None` if the stored job lacks it.
    pub by: Option<&'a Identity>,
    /// Id of the job.
    pub job: &'a str,
    /// Name of the task hub.
    pub hub: &'a str,
    /// A verb, such as `terminate`.
    pub action: &'static str,
    /// Id of the instance.
    pub instance: &'a str,
    /// `ok`, or the error.
    pub outcome: &'a str,
}

/// Signs people in, and manages the keys of the cluster.
pub trait Accounts: Send + Sync + 'static {
    /// Describes the caller of a request, and how it can sign in.
    fn session(&self, caller: &SignIn) -> Session;

    /// Resolves when the credential of a caller has to be checked again, because it expires or keys have changed.
    fn recheck(&self, caller: &Caller) -> BoxFuture<'static, ()>;

    /// Counts a request against the limit of calls.
    ///
    /// # Errors
    /// The message for a caller that is over the limit.
    fn admit(&self, caller: &Caller, hub: &str) -> Result<(), String>;

    /// Checks that the creator of a batch job may still manage its task hub.
    ///
    /// # Errors
    /// The reason why not.
    fn may_manage(&self, identity: &Identity, hub: &str) -> Result<(), String>;

    /// Writes a change of a batch job to the audit log.
    fn audit(&self, change: JobChange<'_>);

    /// Signs a client in with a key or token. Returns the `set-cookie` header of the session.
    ///
    /// # Errors
    /// [`AccountError`].
    fn sign_in(
        &self,
        key: String,
        client: Option<IpAddr>,
        over: OverTls,
        notes: AuditNotes,
    ) -> BoxFuture<'_, Result<String, AccountError>>;

    /// Returns the `set-cookie` header that removes the session from a browser.
    fn no_session_cookie(&self, over: OverTls) -> String;

    /// Ends the session of a caller on all nodes, if it has one.
    ///
    /// # Errors
    /// [`AccountError`].
    fn sign_out(&self, caller: Arc<Caller>) -> BoxFuture<'_, Result<(), AccountError>>;

    /// Returns all lock-outs.
    fn lock_outs(&self) -> LockOutList;

    /// Rejects all credentials of a principal from now on.
    ///
    /// # Errors
    /// [`AccountError`].
    fn lock_out(&self, principal: Principal) -> BoxFuture<'_, Result<(), AccountError>>;

    /// Ends a lock-out.
    ///
    /// # Errors
    /// [`AccountError`].
    fn let_in(&self, principal: Principal) -> BoxFuture<'_, Result<(), AccountError>>;

    /// Returns all keys.
    fn keys(&self) -> KeyList;

    /// Creates a key.
    ///
    /// # Errors
    /// [`AccountError`].
    fn create_key(&self, creation: KeyCreation) -> BoxFuture<'_, Result<NewKey, AccountError>>;

    /// Creates a second key with the same name and role. The old one expires after `overlap_seconds`.
    ///
    /// # Errors
    /// [`AccountError`].
    fn rotate_key(
        &self,
        name: String,
        overlap_seconds: u64,
    ) -> BoxFuture<'_, Result<NewKey, AccountError>>;

    /// Removes all keys with a name.
    ///
    /// # Errors
    /// [`AccountError`].
    fn revoke_key(&self, name: String) -> BoxFuture<'_, Result<(), AccountError>>;

    /// Enables the keys with this name that a restore has disabled.
    ///
    /// # Errors
    /// [`AccountError`].
    fn enable_key(&self, name: String) -> BoxFuture<'_, Result<(), AccountError>>;

    /// Ends all sessions and access tokens.
    ///
    /// # Errors
    /// [`AccountError`].
    fn end_sessions(&self) -> BoxFuture<'_, Result<(), AccountError>>;
}
