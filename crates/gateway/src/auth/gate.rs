//! Finds out who a caller is, and which rights it has.

use std::collections::HashMap;
use std::net::IpAddr;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::Context;
use longhaul_auth::{
    Caller, Credential, CredentialKind, Derived, Identity, KEY_PREFIX, KeyHash, KeyId, Proof,
    Right, SignInError, UnverifiedToken,
};
use longhaul_cluster::catalog::{Catalog, Keys};
use longhaul_config::Auth;
use longhaul_http_types::Time;
use longhaul_node::Node;
use longhaul_partition::Clock;
use longhaul_proto::admin::v1::Finding;
use longhaul_types::Timestamp;
use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use super::audit::AuditLog;
use super::issuers::{Issuer, Issuers};
use super::limits::Limits;
use super::presented::Presented;
use super::rejected_workers::RejectedWorkers;
use super::rules::{GeneratedKeys, Rules, Sources};
use super::streams::{Rejections, Renewals};
use super::tokens::{PREFIX as TOKEN_PREFIX, Tokens};

/// How often files with keys are checked for changes.
const FILES_CHECK: Duration = Duration::from_secs(10);
/// Maximum number of credentials that are remembered. Only valid ones are, so that made-up ones cannot displace them.
const KNOWN_MAX: usize = 10_000;

/// Knows who may do what on this node. Cheap to clone.
#[derive(Clone)]
pub struct Gate(Arc<Inner>);

struct Inner {
    sources: Sources,
    rules: RwLock<Arc<Rules>>,
    /// The generation of the rules, and whether they let everyone do everything, for callers that cannot wait for a lock.
    generation: AtomicU64,
    open: AtomicBool,
    changes: watch::Sender<u64>,
    catalog: OnceLock<watch::Receiver<Option<Arc<Catalog>>>>,
    tokens: OnceLock<Tokens>,
    issuers: Arc<Issuers>,
    /// Callers by the hash of their credential, with the rights that they have by the rules in force.
    known: Mutex<HashMap<[u8; 32], Arc<Caller>>>,
    clock: Arc<dyn Clock>,
    limits: Limits,
    renewals: Renewals,
    rejections: Rejections,
    rejected_workers: RejectedWorkers,
    audit: AuditLog,
}

/// The reason why a credential is not accepted, or not yet.
enum Unchecked {
    Rejected(SignInError),
    /// The keys of this issuer have to be fetched.
    NeedsKeys(Arc<Issuer>),
}

impl From<SignInError> for Unchecked {
    fn from(error: SignInError) -> Self {
        Self::Rejected(error)
    }
}

fn invalid(reason: impl Into<String>) -> SignInError {
    SignInError::Invalid(reason.into())
}

impl Gate {
    /// Reads the files with keys. Keys of the cluster are known only after `Gate::follow`.
    ///
    /// # Errors
    /// A file cannot be used.
    pub fn new(settings: Auth, clock: Arc<dyn Clock>) -> anyhow::Result<Self> {
        let audit = AuditLog::new(&settings).context("cannot write audit_file")?;
        let sources = Sources::load(settings)?;
        let rules = sources.rules(&Keys::default(), 0);
        let gate = Self(Arc::new(Inner {
            open: AtomicBool::new(rules.policy.is_open()),
            generation: AtomicU64::new(rules.generation),
            changes: watch::Sender::new(rules.generation),
            rules: RwLock::new(Arc::new(rules)),
            catalog: OnceLock::new(),
            tokens: OnceLock::new(),
            issuers: Arc::new(Issuers::new(&sources.settings().issuers)),
            known: Mutex::default(),
            limits: Limits::new(sources.settings().calls_per_second),
            renewals: Renewals::default(),
            rejections: Rejections::default(),
            rejected_workers: RejectedWorkers::default(),
            audit,
            sources,
            clock,
        }));
        Ok(gate)
    }

    /// Accepts the keys in those of the files that exist, unless the configuration names others.
    ///
    /// # Errors
    /// A file cannot be used.
    pub fn accept_generated(&self, files: &GeneratedKeys) -> anyhow::Result<()> {
        self.0.sources.add_generated(files)?;
        self.refresh();
        Ok(())
    }

    /// Accepts the keys of the cluster from now on, and its tokens. Keeps everything up to date until the handle is dropped.
    /// `dir` is the data directory.
    pub(crate) fn follow(&self, node: &Node, dir: &Path) -> AbortOnDropHandle<()> {
        self.0
            .tokens
            .get_or_init(|| Tokens::new(&node.spec().token_key));
        // Unlike `node.catalog`, this copy already contains a change when its proposal returns.
        let mut catalog = node.meta.catalog();
        self.0.catalog.get_or_init(|| catalog.clone());
        self.refresh();
        let (gate, issuers, dir) = (self.clone(), self.0.issuers.clone(), dir.join("issuers"));
        let following = async move {
            let mut files = tokio::time::interval(FILES_CHECK);
            loop {
                tokio::select! {
                    changed = catalog.changed() => {
                        if changed.is_err() {
                            return;
                        }
                        if gate.cluster_keys() != gate.rules().cluster_keys {
                            gate.refresh();
                        }
                    }
                    _ = files.tick() => {
                        let checked = gate.clone();
                        let changed = tokio::task::spawn_blocking(move || checked.0.sources.refresh());
                        if changed.await.unwrap_or(false) {
                            tracing::info!("the changed keys are in use");
                            gate.refresh();
                        }
                    }
                }
            }
        };
        AbortOnDropHandle::new(tokio::spawn(async move {
            tokio::join!(following, issuers.refresh_regularly(dir));
        }))
    }

    /// Returns the keys and revocations in this node's copy of the catalog.
    fn cluster_keys(&self) -> Keys {
        let catalog = self.0.catalog.get().and_then(|it| it.borrow().clone());
        catalog.map(|it| it.keys.clone()).unwrap_or_default()
    }

    /// Puts changed keys in force, and has all credentials checked again.
    pub(crate) fn refresh(&self) {
        let generation = {
            let mut rules = self.0.rules.write();
            let generation = rules.generation + 1;
            // Read under the lock, so that a concurrent refresh cannot replace newer keys with older ones.
            let next = self.0.sources.rules(&self.cluster_keys(), generation);
            self.0.open.store(next.policy.is_open(), Ordering::Release);
            *rules = Arc::new(next);
            // Under the lock, so that no caller can be added with the old rules.
            self.0.known.lock().clear();
            self.0.generation.store(generation, Ordering::Release);
            generation
        };
        self.0.changes.send_replace(generation);
    }

    /// Returns whether every caller may do everything, so that credentials make no difference.
    pub(crate) fn is_open(&self) -> bool {
        self.0.open.load(Ordering::Acquire)
    }

    /// Returns whether programs can run orchestrations without a credential.
    pub(crate) fn lets_everyone_work(&self) -> bool {
        let rules = self.rules();
        let rights = rules.anonymous.permissions.in_hub("default");
        rights.has(Right::Start) && rights.has(Right::Work)
    }

    /// Returns the number of the last change of keys.
    pub(super) fn generation(&self) -> u64 {
        self.0.generation.load(Ordering::Acquire)
    }

    /// Returns a channel that is notified when keys change. Its first notification comes at once, because they may have
    /// changed since a credential was checked.
    pub(super) fn changes(&self) -> watch::Receiver<u64> {
        let mut changes = self.0.changes.subscribe();
        changes.mark_changed();
        changes
    }

    /// Returns the problems with issuers and workers, for the health of the cluster.
    pub(crate) fn findings(&self) -> Vec<Finding> {
        [
            self.0.issuers.findings(),
            self.0.rejected_workers.findings(self.now()),
        ]
        .concat()
    }

    /// Notes that a worker was rejected, or without a task hub that a request for an access token was.
    pub(super) fn note_rejected(&self, hub: Option<&str>, client: IpAddr, reason: &str) {
        self.0
            .rejected_workers
            .record(hub, client, reason, self.now());
    }

    pub(super) fn note_accepted(&self, hub: &str, client: IpAddr) {
        self.0.rejected_workers.accepted(hub, client);
    }

    /// Counts a call against `auth.calls_per_second`.
    ///
    /// # Errors
    /// The message for a caller that is over the limit.
    pub(super) fn admit(&self, caller: &Caller, hub: &str) -> Result<(), String> {
        let is_exempt = self.is_open() && caller.credential.kind == CredentialKind::None;
        if is_exempt || self.0.limits.admit(caller, hub) {
            return Ok(());
        }
        let (who, limit) = (caller.identity(), self.settings().calls_per_second);
        let scope = if hub.is_empty() {
            String::new()
        } else {
            format!(" in task hub {hub}")
        };
        Err(format!(
            "{who} is making more than {limit} calls per second{scope}; wait a moment"
        ))
    }

    pub(super) fn rules(&self) -> Arc<Rules> {
        self.0.rules.read().clone()
    }

    pub(super) fn settings(&self) -> &Auth {
        self.0.sources.settings()
    }

    pub(super) fn issuers(&self) -> &Issuers {
        &self.0.issuers
    }

    pub(super) fn limits(&self) -> &Limits {
        &self.0.limits
    }

    pub(super) fn audit(&self) -> &AuditLog {
        &self.0.audit
    }

    pub(super) fn renewals(&self) -> &Renewals {
        &self.0.renewals
    }

    pub(super) fn rejections(&self) -> &Rejections {
        &self.0.rejections
    }

    /// Returns the time in seconds since 1970.
    pub(super) fn now(&self) -> u64 {
        u64::try_from(self.0.clock.now().seconds).unwrap_or(0)
    }

    /// Returns the time.
    pub(super) fn time(&self) -> Time {
        let now = self.0.clock.now();
        Time::new(now.seconds, now.nanos)
    }

    /// Returns the time until `expires`, in seconds since 1970; `None` if that has passed.
    pub(super) fn left_until(&self, expires: u64) -> Option<Duration> {
        let expires = Timestamp {
            seconds: i64::try_from(expires).unwrap_or(i64::MAX),
            nanos: 0,
        };
        Some(expires.since(self.0.clock.now())).filter(|left| !left.is_zero())
    }

    /// Waits until a credential that expires at `expires` has expired.
    pub(super) async fn expiry(&self, expires: Option<u64>) {
        let Some(expires) = expires else {
            return std::future::pending().await;
        };
        while let Some(left) = self.left_until(expires) {
            // Not longer, because the machine's clock may be set.
            tokio::time::sleep(left.min(Duration::from_secs(60))).await;
        }
    }

    /// Returns the creator of tokens.
    ///
    /// # Errors
    /// The node does not know its cluster yet.
    pub(super) fn tokens(&self) -> Result<&Tokens, SignInError> {
        let starting = || SignInError::Unavailable("this node is starting; try again".to_owned());
        self.0.tokens.get().ok_or_else(starting)
    }

    /// Returns the caller with this credential. Fetches the keys of its issuer if necessary.
    ///
    /// # Errors
    /// [`SignInError`]. Not if every caller may do everything: what programs send for another server is ignored then.
    pub(crate) async fn sign_in(
        &self,
        presented: Presented<'_>,
    ) -> Result<Arc<Caller>, SignInError> {
        let checked = match self.check(presented) {
            Err(Unchecked::NeedsKeys(issuer)) => match issuer.fetch_for_unknown_key().await {
                Ok(()) => self.check(presented),
                Err(reason) => Err(SignInError::Unavailable(reason).into()),
            },
            checked => checked,
        };
        match checked {
            Ok(caller) => Ok(caller),
            Err(_) if self.is_open() => Ok(self.rules().anonymous.clone()),
            Err(Unchecked::Rejected(error)) => Err(error),
            Err(Unchecked::NeedsKeys(issuer)) => Err(invalid(format!(
                "{} has not announced the key that has signed this token",
                issuer.checks.issuer
            ))),
        }
    }

    /// Returns the caller if nothing has to be fetched for that.
    fn check(&self, presented: Presented<'_>) -> Result<Arc<Caller>, Unchecked> {
        let (text, is_session) = match presented {
            Presented::Nothing => return Ok(self.rules().anonymous.clone()),
            Presented::Unusable(reason) => return Err(invalid(reason).into()),
            Presented::Certificate { subject, expires } => {
                let identity = Identity::Certificate {
                    subject: subject.to_owned(),
                };
                let credential =
                    Credential::original(identity, CredentialKind::Certificate, Some(expires));
                return Ok(self.accept(&self.rules(), credential)?);
            }
            Presented::Session(session) => (session, true),
            Presented::Bearer(text) => (text, false),
        };
        let hash = KeyHash::of(text.as_bytes());
        let now = self.now();
        if let Some(known) = self.0.known.lock().get(&hash.0)
            && !known.has_expired(now)
            && (known.credential.kind == CredentialKind::Session) == is_session
        {
            return Ok(known.clone());
        }
        let rules = self.rules();
        let credential = if is_session {
            self.of_proof(&rules, Derived::Session, text)?
        } else if text.starts_with(KEY_PREFIX) {
            self.of_key(&rules, text, &hash)?
        } else if text.starts_with(TOKEN_PREFIX) {
            self.of_proof(&rules, Derived::AccessToken, text)?
        } else {
            self.of_issuer(&rules, text, now)?
        };
        let caller = self.accept(&rules, credential)?;
        let mut known = self.0.known.lock();
        if self.generation() == rules.generation {
            if known.len() >= KNOWN_MAX {
                known.retain(|_, known| !known.has_expired(now));
            }
            if known.len() >= KNOWN_MAX {
                known.clear();
            }
            known.insert(hash.0, caller.clone());
        }
        Ok(caller)
    }

    /// Returns the holder of an authentic credential, unless that has ended or expired.
    pub(super) fn accept(
        &self,
        rules: &Rules,
        credential: Credential,
    ) -> Result<Arc<Caller>, SignInError> {
        // Before the node knows its cluster, it does not know who is locked out.
        if !matches!(
            credential.identity,
            Identity::AdminKey { .. } | Identity::Key { .. }
        ) {
            self.tokens()?;
        }
        let caller = rules
            .policy
            .caller(credential)
            .map_err(|ended| invalid(ended.0))?;
        if !caller.has_expired(self.now()) {
            return Ok(Arc::new(caller));
        }
        Err(invalid(
            match (caller.identity(), caller.credential.issued) {
                (Identity::Key { name, .. }, None) => {
                    format!("the key {name} has expired; use `longhaul key rotate` to replace it")
                }
                (Identity::Certificate { .. }, _) => {
                    "the certificate of this connection has expired; connect with a new one"
                        .to_owned()
                }
                _ => "the session or access token has expired; sign in again".to_owned(),
            },
        ))
    }

    fn of_key(&self, rules: &Rules, text: &str, hash: &KeyHash) -> Result<Credential, SignInError> {
        let of = |identity| Credential::original(identity, CredentialKind::Key, None);
        if let Some(admin) = rules.admin_key.as_ref().filter(|it| it.hash.is(hash)) {
            return Ok(of(Identity::AdminKey {
                id: admin.id.clone(),
            }));
        }
        let id = KeyId::of_key(text).map_err(|error| invalid(error.to_string()))?;
        let Some(key) = rules.policy.keys.get(&id).filter(|key| key.hash.is(hash)) else {
            // Before the node knows its cluster, it does not know all keys.
            self.tokens()?;
            if rules.is_metrics_key(text) {
                return Err(invalid(
                    "this key can only read /metrics on the metrics port",
                ));
            }
            return Err(invalid(
                "unknown API key: it was revoked, or belongs to another cluster",
            ));
        };
        Ok(of(Identity::Key {
            id,
            name: key.name.clone(),
        }))
    }

    fn of_proof(
        &self,
        rules: &Rules,
        derived: Derived,
        text: &str,
    ) -> Result<Credential, SignInError> {
        let proof = self.tokens()?.open::<Proof>(derived.into(), text);
        let inherited = || Tokens::open_inherited(text, rules.cluster_keys.predecessors());
        let proof = proof.or_else(|| inherited().filter(|_| derived == Derived::AccessToken));
        let proof = proof.ok_or_else(|| invalid("this cluster has not issued this token"))?;
        Ok(proof.credential(derived))
    }

    fn of_issuer(&self, rules: &Rules, text: &str, now: u64) -> Result<Credential, Unchecked> {
        let token = UnverifiedToken::read(text).map_err(invalid)?;
        let Some((name, issuer)) = self.0.issuers.of(&token.issuer) else {
            let accepted = self.0.issuers.accepted();
            return Err(invalid(format!(
                "tokens of {} are not accepted; {accepted}",
                token.issuer
            ))
            .into());
        };
        let keys = issuer
            .keys_for(&token)
            .ok_or_else(|| Unchecked::NeedsKeys(issuer.clone()))?;
        let verified = issuer.checks.verify(text, &keys, now).map_err(invalid)?;
        let sign_in = self.settings().sign_in.0.as_ref();
        if sign_in.is_some_and(|it| it.issuer == name && verified.is_id_token_of(&it.client_id)) {
            return Err(
                invalid("this is an ID token for the dashboard; send an access token").into(),
            );
        }
        let identity = rules
            .policy
            .identity(name, &verified.subject, &verified.claims);
        // Its holder could be neither named in the audit log nor locked out.
        if verified.subject.is_empty() && identity.name().is_none() {
            return Err(invalid(
                "the token does not name its holder; have the issuer add the claim sub",
            )
            .into());
        }
        Ok(Credential::original(
            identity,
            CredentialKind::Token,
            Some(verified.expires),
        ))
    }

    /// Issues an access token or a session to a caller.
    ///
    /// # Errors
    /// Its credential is one of these itself, or the node does not know its cluster yet.
    pub(super) fn issue(&self, derived: Derived, caller: &Caller) -> Result<Issued, SignInError> {
        let now = self.now();
        let proof = self.rules().policy.derive(caller, derived, now);
        let proof = proof.map_err(|error| invalid(error.to_string()))?;
        Ok(Issued {
            expires: proof.expires,
            seconds: proof.expires.saturating_sub(now),
            token: self.tokens()?.issue(derived, proof),
        })
    }
}

/// A token that was just issued.
pub(super) struct Issued {
    pub(super) token: String,
    /// When it expires, in seconds since 1970.
    pub(super) expires: u64,
    /// How long it counts.
    pub(super) seconds: u64,
}

#[cfg(test)]
mod tests {
    use std::fs;

    use longhaul_auth::NewKey;
    use longhaul_partition::SystemClock;

    use super::*;
    use longhaul_config::{Anonymous, OptionalFile};

    #[tokio::test]
    async fn another_admin_key_ends_what_rested_on_the_old_one() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("admin.key");
        let [old, new] = [1, 2].map(|number| NewKey::from_random([number; 40]).text);
        fs::write(&file, &old).expect("written");
        let settings = Auth {
            anonymous: Anonymous::Nothing,
            admin_key_file: OptionalFile(Some(file.clone())),
            ..Auth::default()
        };
        let gate = Gate::new(settings, Arc::new(SystemClock)).expect("valid");
        let caller = gate.sign_in(Presented::Bearer(&old)).await.expect("valid");
        let counts = || {
            gate.rules()
                .policy
                .caller(caller.credential.clone())
                .is_ok()
        };
        assert!(counts());
        fs::write(&file, &new).expect("written");
        assert!(gate.0.sources.refresh());
        gate.refresh();
        assert!(!counts());
        gate.sign_in(Presented::Bearer(&old))
            .await
            .expect_err("replaced");
        gate.sign_in(Presented::Bearer(&new)).await.expect("valid");
    }
}
