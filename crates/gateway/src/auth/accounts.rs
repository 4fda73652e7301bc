//! Implements sign-in, keys and lock-outs for the HTTP API.

use std::net::IpAddr;
use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_auth::{
    AuditNotes, CERTIFICATES, Caller, Credential, CredentialKind, Derived, Identity, KeyRecord,
    NewKey, Principal, Revoke, RevokeKind, Right, Rights, Role, SignIn, SignInError,
};
use longhaul_cluster::catalog::{Command, Reply};
use longhaul_cluster::meta::Meta;
use longhaul_http_api::{AccountError, Accounts, JobChange, OverTls};
use longhaul_http_types::{self as api, KeyCreation, KeyList, LockOut, LockOutList, Session, Time};
use longhaul_partition::Randomness;

use super::Gate;
use super::audit::Line;
use super::presented::{Presented, session_cookie};

/// The longest subject that can be locked out.
const SUBJECT_BYTES_MAX: usize = 1024;

/// Sign-in and keys on this node.
pub struct NodeAccounts {
    /// Checks credentials.
    pub gate: Gate,
    /// The meta group, which stores keys and lock-outs.
    pub meta: Meta,
    /// The source of new keys.
    pub randomness: Arc<dyn Randomness>,
}

impl NodeAccounts {
    fn new_key(&self) -> NewKey {
        let mut random = [0; 40];
        self.randomness.fill(&mut random);
        NewKey::from_random(random)
    }

    async fn change(&self, command: Command) -> Result<(), AccountError> {
        let reply = self.meta.propose(command).await;
        match reply.map_err(|error| AccountError::Unavailable(error.to_string()))? {
            Reply::Rejected(rejection) => Err(AccountError::Invalid(rejection.to_string())),
            Reply::Done | Reply::Joined(_) | Reply::Hub(_) => {
                // So that the caller's next request to this node finds the change in force.
                self.gate.refresh();
                Ok(())
            }
        }
    }

    async fn revoke(&self, principal: Principal, kind: RevokeKind) -> Result<(), AccountError> {
        let now = self.gate.now();
        let at = if kind == RevokeKind::LetIn {
            self.gate.rules().policy.newest_issue_time(now)
        } else {
            now
        };
        self.change(Command::Revoke(Revoke {
            principal,
            at,
            kind,
        }))
        .await
    }

    /// Returns the keys of the cluster with this name. Without any, the ID of a key stands for its name, because browsers cannot put
    /// every name into a path.
    fn named(&self, name: &str) -> Result<Vec<KeyRecord>, AccountError> {
        let catalog = self.meta.catalog();
        let catalog = catalog.borrow();
        let keys = || {
            catalog
                .iter()
                .flat_map(|catalog| catalog.keys.all().values())
        };
        let meant = keys()
            .find(|key| key.name == name)
            .or_else(|| keys().find(|key| key.id.as_str() == name));
        let named = Vec::from_iter(
            keys()
                .filter(|key| meant.is_some_and(|it| it.name == key.name))
                .cloned(),
        );
        match named.is_empty() {
            true => Err(AccountError::NotFound(format!(
                "there is no API key named {name}; keys in auth.keys_file can only be changed there"
            ))),
            false => Ok(named),
        }
    }

    fn is_of_file(&self, key: &KeyRecord) -> bool {
        let catalog = self.meta.catalog();
        let catalog = catalog.borrow();
        !catalog
            .as_ref()
            .is_some_and(|it| it.keys.all().contains_key(&key.id))
    }

    async fn put(&self, new: NewKey, record: KeyRecord) -> Result<api::NewKey, AccountError> {
        let key = described(&record, false);
        self.change(Command::PutKey(record)).await?;
        Ok(api::NewKey {
            secret: new.text,
            key,
        })
    }
}

/// The longest name of a key.
const NAME_CHARS_MAX: usize = 100;

fn record(new: &NewKey, creation: KeyCreation, now: u64) -> Result<KeyRecord, AccountError> {
    let invalid = |reason: String| AccountError::Invalid(reason);
    let name = creation.name.trim();
    if name.is_empty() || name.chars().count() > NAME_CHARS_MAX || name.contains(char::is_control) {
        return Err(invalid(format!(
            "an API key name must have 1 to {NAME_CHARS_MAX} characters"
        )));
    }
    if matches!(name, "." | "..") {
        return Err(invalid(format!(
            "an API key cannot be named {name}, because URLs cannot contain that name"
        )));
    }
    let role: Role = creation
        .role
        .parse()
        .map_err(|error: longhaul_auth::InvalidRole| invalid(error.to_string()))?;
    let hubs = creation.hubs.iter().map(|hub| hub.parse());
    let hubs: Result<Vec<_>, longhaul_auth::InvalidHubPattern> = hubs.collect();
    let hubs = hubs.map_err(|error| invalid(error.to_string()))?;
    let expires = creation
        .expires_in_seconds
        .map(|seconds| now.saturating_add(seconds));
    let record = new.record(name, role, hubs, now, expires);
    record.check().map_err(|error| invalid(error.to_string()))?;
    Ok(record)
}

fn time(seconds: u64) -> Time {
    Time::new(i64::try_from(seconds).unwrap_or(i64::MAX), 0)
}

fn described(key: &KeyRecord, of_file: bool) -> api::Key {
    api::Key {
        id: key.id.to_string(),
        name: key.name.clone(),
        role: key.role.to_string(),
        hubs: key.hubs.iter().map(ToString::to_string).collect(),
        created_at: (key.created > 0).then(|| time(key.created)),
        expires_at: key.expires.map(time),
        of_file: of_file.then_some(true),
        disabled: key.disabled.then_some(true),
    }
}

fn names(rights: Rights) -> Vec<String> {
    rights.iter().map(|right| right.name().to_owned()).collect()
}

impl Accounts for NodeAccounts {
    fn recheck(&self, caller: &Caller) -> BoxFuture<'static, ()> {
        let (gate, caller) = (self.gate.clone(), caller.clone());
        let mut changes = gate.changes();
        async move {
            let changed = async {
                // A certificate may have been revoked by a change, which only its next request shows.
                let mut unchanged_max = if caller.credential.kind == CredentialKind::Certificate {
                    1
                } else {
                    u64::MAX
                };
                while changes.changed().await.is_ok()
                    && unchanged_max > 0
                    && gate
                        .rules()
                        .policy
                        .caller(caller.credential.clone())
                        .is_ok_and(|now| now == caller)
                {
                    unchanged_max -= 1;
                }
            };
            tokio::select! {
                () = changed => {}
                () = gate.expiry(caller.credential.expires) => {}
            }
        }
        .boxed()
    }

    fn admit(&self, caller: &Caller, hub: &str) -> Result<(), String> {
        self.gate.admit(caller, hub)
    }

    fn may_manage(&self, identity: &Identity, hub: &str) -> Result<(), String> {
        let credential = Credential::original(identity.clone(), CredentialKind::None, None);
        let caller = self
            .gate
            .accept(&self.gate.rules(), credential)
            .map_err(|error| error.to_string())?;
        if caller.permissions.in_hub(hub).has(Right::Manage) {
            return Ok(());
        }
        Err(format!(
            "{identity} no longer has the manage permission on task hub {hub}"
        ))
    }

    fn audit(&self, change: JobChange<'_>) {
        let subject = change
            .by
            .map_or_else(|| "unknown".to_owned(), ToString::to_string);
        let line = Line {
            message: "call",
            subject: &subject,
            name: change.by.and_then(Identity::name),
            credential: "batch job",
            address: "",
            forwarded_for: None,
            call: &format!("batch job {}", change.job),
            hub: change.hub,
            action: Some(change.action),
            instance: Some(change.instance),
            object: None,
            outcome: change.outcome,
            http_status: None,
        };
        self.gate
            .audit()
            .write(self.gate.time(), std::iter::once(line));
    }

    fn session(&self, SignIn(caller): &SignIn) -> Session {
        let anonymous = self.gate.rules().anonymous.clone();
        let known = caller.as_ref().unwrap_or(&anonymous);
        let is_signed_in = known.credential.kind != CredentialKind::None;
        let in_hubs = known.permissions.in_hubs().iter();
        Session {
            subject: is_signed_in.then(|| known.identity().to_string()),
            name: known.identity().name().map(str::to_owned),
            credential: known.credential.kind.name().to_owned(),
            expires_at: known.credential.expires.map(time),
            cluster_rights: names(known.permissions.on_cluster()),
            hub_rights: in_hubs
                .map(|it| api::HubRights {
                    hubs: it.hubs.to_string(),
                    rights: names(it.rights),
                })
                .collect(),
            problem: match caller {
                Ok(caller) => caller.problem.clone(),
                Err(error) => Some(error.to_string()),
            },
            issuer: self
                .gate
                .settings()
                .sign_in
                .0
                .as_ref()
                .map(|it| it.issuer.clone()),
            // The route knows it.
            cluster_id: None,
        }
    }

    fn sign_in(
        &self,
        key: String,
        client: Option<IpAddr>,
        OverTls(over_tls): OverTls,
        notes: AuditNotes,
    ) -> BoxFuture<'_, Result<String, AccountError>> {
        async move {
            let issued = self
                .gate
                .sign_in(Presented::Bearer(key.trim()))
                .await
                .and_then(|caller| {
                    if caller.credential.kind == CredentialKind::None {
                        return Err(SignInError::Invalid("unknown API key".to_owned()));
                    }
                    notes.signed_in(caller.identity());
                    self.gate.issue(Derived::Session, &caller)
                });
            match issued {
                Ok(issued) => Ok(session_cookie(&issued.token, over_tls, issued.seconds)),
                Err(SignInError::Unavailable(reason)) => Err(AccountError::Unavailable(reason)),
                Err(SignInError::Invalid(reason) | SignInError::Missing(reason)) => {
                    notes.rejected(reason.clone());
                    if let Some(client) = client {
                        self.gate.limits().delay_after_failure(client).await;
                    }
                    Err(AccountError::Unauthenticated(reason))
                }
            }
        }
        .boxed()
    }

    fn no_session_cookie(&self, OverTls(over_tls): OverTls) -> String {
        session_cookie("", over_tls, 0)
    }

    fn sign_out(&self, caller: Arc<Caller>) -> BoxFuture<'_, Result<(), AccountError>> {
        async move {
            let Credential {
                identity,
                kind: CredentialKind::Session,
                issued: Some(issued),
                ..
            } = &caller.credential
            else {
                return Ok(());
            };
            match identity.principal() {
                Some(principal) => self.revoke(principal, RevokeKind::SignOut(*issued)).await,
                None => Ok(()),
            }
        }
        .boxed()
    }

    fn lock_outs(&self) -> LockOutList {
        let rules = self.gate.rules();
        let items = rules
            .policy
            .revocations
            .0
            .iter()
            .filter_map(|(principal, revocation)| {
                Some(LockOut {
                    issuer: principal.issuer.clone(),
                    subject: principal.subject.clone(),
                    since: Some(time(revocation.locked_out_at?)),
                })
            });
        LockOutList {
            items: items.collect(),
        }
    }

    fn lock_out(&self, principal: Principal) -> BoxFuture<'_, Result<(), AccountError>> {
        async move {
            let issuers = &self.gate.settings().issuers.0;
            if principal.issuer != CERTIFICATES && !issuers.contains_key(&principal.issuer) {
                let known = Vec::from_iter(issuers.keys().map(String::as_str).chain([CERTIFICATES])).join(", ");
                return Err(AccountError::Invalid(format!(
                    "there is no issuer named {:?}; choose one of {known}, or revoke an API key with `longhaul key revoke`",
                    principal.issuer
                )));
            }
            if !(1..=SUBJECT_BYTES_MAX).contains(&principal.subject.len()) {
                return Err(AccountError::Invalid(format!("a subject has 1 to {SUBJECT_BYTES_MAX} bytes")));
            }
            // The audit log shows subjects with this ending, so it is easily copied along.
            let endings = [format!(" ({})", principal.issuer), " (certificate)".to_owned()];
            if let Some(subject) = endings.iter().find_map(|ending| principal.subject.strip_suffix(ending)) {
                return Err(AccountError::Invalid(format!("the issuer is not part of a subject; lock out {subject:?}")));
            }
            self.revoke(principal, RevokeKind::LockOut).await
        }
        .boxed()
    }

    fn let_in(&self, principal: Principal) -> BoxFuture<'_, Result<(), AccountError>> {
        async move {
            let catalog = self.meta.read().await.map_err(|error| AccountError::Unavailable(error.to_string()))?;
            if catalog.keys.revocations().0.get(&principal).is_none_or(|it| it.locked_out_at.is_none()) {
                let Principal { issuer, subject } = principal;
                return Err(AccountError::NotFound(format!("{subject:?} of {issuer} is not locked out; `longhaul auth lock-outs` lists who is")));
            }
            self.revoke(principal, RevokeKind::LetIn).await
        }
        .boxed()
    }

    fn keys(&self) -> KeyList {
        let rules = self.gate.rules();
        let mut keys: Vec<&KeyRecord> = rules.policy.keys.values().collect();
        keys.sort_by_key(|key| (&key.name, key.created));
        KeyList {
            items: keys
                .into_iter()
                .map(|key| described(key, self.is_of_file(key)))
                .collect(),
        }
    }

    fn create_key(
        &self,
        creation: KeyCreation,
    ) -> BoxFuture<'_, Result<api::NewKey, AccountError>> {
        async move {
            let new = self.new_key();
            let record = record(&new, creation, self.gate.now())?;
            let rules = self.gate.rules();
            if rules
                .policy
                .keys
                .values()
                .any(|key| key.name == record.name)
            {
                return Err(AccountError::AlreadyExists(format!(
                    "an API key named {} already exists; use `longhaul key rotate` to replace it",
                    record.name
                )));
            }
            self.put(new, record).await
        }
        .boxed()
    }

    fn rotate_key(
        &self,
        name: String,
        overlap_seconds: u64,
    ) -> BoxFuture<'_, Result<api::NewKey, AccountError>> {
        async move {
            let old = self.named(&name)?;
            let (new, now) = (self.new_key(), self.gate.now());
            let newest = old.iter().max_by_key(|key| key.created);
            let newest = newest.expect("keys are found, or the name is rejected");
            // The new key lives as long as the old one was meant to.
            let lifetime = newest.expires.map(|it| it.saturating_sub(newest.created));
            let expires = lifetime.map(|lifetime| now + lifetime);
            let record = new.record(&newest.name, newest.role, newest.hubs.clone(), now, expires);
            let created = self.put(new, record).await?;
            let last = now.saturating_add(overlap_seconds);
            for mut key in old {
                key.expires = Some(key.expires.map_or(last, |expires| expires.min(last)));
                self.change(Command::PutKey(key)).await?;
            }
            Ok(created)
        }
        .boxed()
    }

    fn revoke_key(&self, name: String) -> BoxFuture<'_, Result<(), AccountError>> {
        async move {
            for key in self.named(&name)? {
                self.change(Command::RemoveKey(key.id)).await?;
            }
            Ok(())
        }
        .boxed()
    }

    fn enable_key(&self, name: String) -> BoxFuture<'_, Result<(), AccountError>> {
        async move {
            for key in self.named(&name)?.into_iter().filter(|it| it.disabled) {
                self.change(Command::PutKey(KeyRecord {
                    disabled: false,
                    ..key
                }))
                .await?;
            }
            Ok(())
        }
        .boxed()
    }

    fn end_sessions(&self) -> BoxFuture<'_, Result<(), AccountError>> {
        self.change(Command::EndSessions(
            self.gate.rules().policy.newest_issue_time(self.gate.now()) + 1,
        ))
        .boxed()
    }
}
