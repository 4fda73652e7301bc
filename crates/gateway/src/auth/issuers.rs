//! The public keys of issuers: fetched at the start, every five minutes, and at once for an unknown key. The last good ones are kept
//! beside the data, so that a node can start while an issuer is down.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use bytes::Bytes;
use futures::future::join_all;
use http::{Request, Response, header};
use longhaul_auth::{IssuerKeys, UnverifiedToken};
use longhaul_config as config;
use longhaul_config::text_file;
use longhaul_http_client::{HttpClient, Route, Trust};
use longhaul_http_types::{Phrase, phrase};
use longhaul_node::findings;
use longhaul_node::findings::FindingKind;
use longhaul_proto::admin::v1::{Finding, Severity};
use parking_lot::{Mutex, RwLock};
use serde::Deserialize;
use tokio::time::Instant;

/// How often the keys are fetched without a reason.
const INTERVAL: Duration = Duration::from_secs(300);
/// Time between two fetches for tokens with unknown keys, at first and at most. It doubles with each, because such tokens
/// can be made up.
const PAUSES: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(30)];
/// Time after which a failed fetch is repeated.
const RETRY: Duration = Duration::from_secs(10);
/// How long an issuer may take to respond.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum size of its responses.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// The media types of a discovery document.
const DISCOVERY_TYPES: &str = "application/json";
/// The media types of keys. The API server of Kubernetes serves only the first, and others only the second. Source: RFC 7517,
/// section 8.5.
const KEYS_TYPES: &str = "application/jwk-set+json, application/json";

const UP: &str = "longhaul_issuer_up";

/// The issuers whose tokens are accepted, by name.
pub(crate) struct Issuers(BTreeMap<String, Arc<Issuer>>);

/// An issuer with its keys.
pub(crate) struct Issuer {
    name: String,
    settings: config::Issuer,
    pub(crate) checks: longhaul_auth::Issuer,
    keys: RwLock<Option<Arc<IssuerKeys>>>,
    /// Locked during a fetch, so that there is only one at a time.
    fetches: tokio::sync::Mutex<Fetches>,
    failure: Mutex<Option<String>>,
    /// Where the last good keys are stored.
    copy: Mutex<Option<PathBuf>>,
}

/// The pace of the fetches of one issuer's keys.
#[derive(Default)]
struct Fetches {
    /// When the last one has begun.
    last: Option<Instant>,
    /// Time after that before which a token with an unknown key causes no other.
    pause: Duration,
}

/// The part of a discovery document that is used. Source: OpenID Connect Discovery 1.0, section 3.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Discovery {
    pub(crate) issuer: String,
    pub(crate) jwks_uri: String,
    pub(crate) authorization_endpoint: Option<String>,
    pub(crate) token_endpoint: Option<String>,
    pub(crate) userinfo_endpoint: Option<String>,
    #[serde(default)]
    pub(crate) token_endpoint_auth_methods_supported: Vec<String>,
}

impl Issuers {
    pub(super) fn new(settings: &config::Issuers) -> Self {
        let issuers = settings.0.iter().map(|(name, settings)| {
            let issuer = Issuer {
                name: name.clone(),
                checks: longhaul_auth::Issuer {
                    issuer: settings.issuer.clone(),
                    audience: settings.audience.clone(),
                },
                settings: settings.clone(),
                keys: RwLock::default(),
                fetches: tokio::sync::Mutex::default(),
                failure: Mutex::default(),
                copy: Mutex::default(),
            };
            (name.clone(), Arc::new(issuer))
        });
        Self(issuers.collect())
    }

    /// Returns the issuer with this claim `iss`, and its name.
    pub(super) fn of(&self, issuer: &str) -> Option<(&str, &Arc<Issuer>)> {
        let mut issuers = self.0.iter();
        let found = issuers.find(|(_, it)| it.checks.issuer == issuer);
        found.map(|(name, issuer)| (name.as_str(), issuer))
    }

    pub(super) fn named(&self, name: &str) -> Option<&Arc<Issuer>> {
        self.0.get(name)
    }

    /// Returns the accepted claims `iss`, for messages.
    pub(super) fn accepted(&self) -> String {
        let issuers: Vec<&str> = self
            .0
            .values()
            .map(|it| it.checks.issuer.as_str())
            .collect();
        match issuers.is_empty() {
            true => "none is configured in auth.issuers".to_owned(),
            false => format!("accepted ones are {}", issuers.join(", ")),
        }
    }

    /// Returns a finding for each issuer whose keys could not be fetched the last time.
    pub(super) fn findings(&self) -> Vec<Finding> {
        let finding = |issuer: &Arc<Issuer>| {
            let reason = issuer.failure.lock().clone()?;
            let effect = if issuer.keys.read().is_some() {
                "tokens with a new key"
            } else {
                "its tokens"
            };
            let what = phrase!(
                "the keys of issuer {name} cannot be fetched, so {effect} cannot be checked: {reason}",
                name = Phrase::name(&issuer.name),
                effect,
                reason = Phrase::quote(reason),
            );
            let advice = "check the issuer, its settings in auth.issuers, and HTTPS_PROXY";
            Some(findings::finding(
                Severity::Warning,
                FindingKind::IssuerDown,
                what,
                advice,
            ))
        };
        self.0.values().filter_map(finding).collect()
    }

    /// Keeps the keys up to date, with copies in `dir`. Never returns.
    pub(super) async fn refresh_regularly(self: Arc<Self>, dir: PathBuf) {
        for issuer in self.0.values() {
            issuer.use_copy(&dir);
        }
        join_all(self.0.values().map(|issuer| issuer.refresh_regularly())).await;
    }
}

impl Issuer {
    /// Returns the keys, unless they have to be fetched to check this token.
    pub(super) fn keys_for(&self, token: &UnverifiedToken) -> Option<Arc<IssuerKeys>> {
        let keys = self.keys.read().clone();
        keys.filter(|keys| token.key_id.is_none() || keys.has(token.key_id.as_deref()))
    }

    /// Reads the keys that were stored in `dir`, and stores new ones there from now on.
    fn use_copy(&self, dir: &Path) {
        let path = dir.join(format!("{}.json", self.name));
        if let Some(keys) = std::fs::read(&path)
            .ok()
            .and_then(|it| IssuerKeys::parse(&it).ok())
        {
            self.keys.write().get_or_insert_with(|| Arc::new(keys));
        }
        *self.copy.lock() = Some(path);
    }

    async fn refresh_regularly(&self) {
        loop {
            self.fetch(&mut *self.fetches.lock().await).await;
            let has_failed = self.failure.lock().is_some();
            tokio::time::sleep(if has_failed { RETRY } else { INTERVAL }).await;
        }
    }

    /// Makes sure that the keys are newer than this call. Waits for a short pause between two fetches.
    ///
    /// # Errors
    /// Why it is unknown whether the issuer has a further key.
    pub(super) async fn fetch_for_unknown_key(&self) -> Result<(), String> {
        let (asked, [shortest, longest]) = (Instant::now(), PAUSES);
        let issuer = &self.checks.issuer;
        let failure = || {
            self.failure
                .lock()
                .as_ref()
                .map(|reason| format!("the keys of {issuer} cannot be fetched now: {reason}"))
        };
        // While the issuer is down, `keep_fresh` tries again, and no caller waits for its timeout.
        if let Some(failure) = failure() {
            return Err(failure);
        }
        let mut fetches = self.fetches.lock().await;
        if fetches.last.is_none_or(|last| last < asked) && failure().is_none() {
            let next = fetches.last.map_or(asked, |last| last + fetches.pause);
            if next > asked + 2 * shortest {
                return Err(format!(
                    "the token has a key that {issuer} did not have a moment ago; try again in a few seconds"
                ));
            }
            tokio::time::sleep_until(next).await;
            fetches.pause = if asked > next + longest {
                shortest
            } else {
                (2 * fetches.pause).clamp(shortest, longest)
            };
            self.fetch(&mut fetches).await;
        }
        failure().map_or(Ok(()), Err)
    }

    async fn fetch(&self, fetches: &mut Fetches) {
        let began = Instant::now();
        let outcome = self.fetch_now().await;
        fetches.last = Some(began);
        metrics::gauge!(UP, "issuer" => self.name.clone()).set(u8::from(outcome.is_ok()));
        match outcome {
            Ok(keys) => {
                *self.keys.write() = Some(Arc::new(keys));
                if self.failure.lock().take().is_some() {
                    tracing::info!(issuer = self.name, "the keys of the issuer were fetched");
                }
            }
            Err(error) => {
                let reason = format!("{error:#}");
                let known = self.failure.lock().replace(reason.clone());
                if known.as_ref() != Some(&reason) {
                    tracing::warn!(
                        issuer = self.name,
                        reason,
                        "cannot fetch the keys of the issuer; using the last ones, if there are any"
                    );
                }
            }
        }
    }

    async fn fetch_now(&self) -> anyhow::Result<IssuerKeys> {
        let json = match &self.settings.keys {
            Some(path) if !path.contains("://") => text_file::read_trimmed(path).await?.into(),
            Some(url) => self.get(url, KEYS_TYPES).await?,
            None => {
                self.get(&self.discover().await?.jwks_uri, KEYS_TYPES)
                    .await?
            }
        };
        let keys = IssuerKeys::parse(&json).map_err(anyhow::Error::msg)?;
        let copy = self.copy.lock().clone();
        if let Some(copy) = copy {
            let written = async {
                if let Some(dir) = copy.parent() {
                    tokio::fs::create_dir_all(dir).await?;
                }
                tokio::fs::write(&copy, &json).await
            };
            if let Err(error) = written.await {
                tracing::debug!(%error, path = %copy.display(), "cannot store the keys of an issuer");
            }
        }
        Ok(keys)
    }

    /// Fetches the discovery document.
    ///
    /// # Errors
    /// The issuer does not respond, or announces another name.
    pub(super) async fn discover(&self) -> anyhow::Result<Discovery> {
        let issuer = self.checks.issuer.trim_end_matches('/');
        let url = format!("{issuer}/.well-known/openid-configuration");
        let found: Discovery = serde_json::from_slice(&self.get(&url, DISCOVERY_TYPES).await?)
            .with_context(|| format!("{url} is not a discovery document"))?;
        ensure!(
            found.issuer == self.checks.issuer,
            "{url} is of the issuer {}, not {}",
            found.issuer,
            self.checks.issuer
        );
        Ok(found)
    }

    async fn get(&self, url: &str, accepted: &str) -> anyhow::Result<Bytes> {
        let mut request = Request::get(url).header(header::ACCEPT, accepted);
        if let Some(file) = &self.settings.token_file {
            let token = text_file::read_trimmed(file).await?;
            request = request.header(header::AUTHORIZATION, format!("Bearer {}", token.trim()));
        }
        body_of(url, self.send(request.body(Bytes::new())?).await?)
    }

    /// Sends a request to the issuer: through the proxy of the environment, if there is one, and directly if that fails,
    /// because an issuer inside the company may be missing in `NO_PROXY`.
    ///
    /// # Errors
    /// The issuer does not respond.
    pub(super) async fn send(&self, request: Request<Bytes>) -> anyhow::Result<Response<Bytes>> {
        let url = request.uri().to_string();
        let mut through_proxy = String::new();
        if longhaul_http_client::has_proxy() {
            match self.send_by(Route::Proxied, request.clone()).await {
                Ok(response) => return Ok(response),
                Err(error) => through_proxy = format!("through the proxy: {error:#}; directly: "),
            }
        }
        let sent = self.send_by(Route::Redirected, request).await;
        sent.map_err(|error| anyhow!("{url}: {through_proxy}{error:#}"))
    }

    async fn send_by(
        &self,
        route: Route,
        request: Request<Bytes>,
    ) -> anyhow::Result<Response<Bytes>> {
        // Requests are rare. A new client for each takes changed authorities into use.
        let (url, file) = (request.uri().to_string(), self.settings.authorities.clone());
        let client = tokio::task::spawn_blocking(move || {
            let authorities = file.as_deref().map(text_file::trimmed).transpose()?;
            let trust = Trust::for_url(&url, authorities.as_deref().map(str::as_bytes))?;
            anyhow::Ok(HttpClient::new(trust, route)?.with_response_bytes_max(RESPONSE_BYTES_MAX))
        });
        let client = client.await??;
        let sent = tokio::time::timeout(TIMEOUT, client.send(request)).await;
        Ok(sent.map_err(|_| anyhow!("no answer within {TIMEOUT:?}"))??)
    }
}

/// Returns the body of a successful response from `url`.
///
/// # Errors
/// Its status is another one.
pub(super) fn body_of(url: &str, response: Response<Bytes>) -> anyhow::Result<Bytes> {
    let beginning =
        || String::from_iter(String::from_utf8_lossy(response.body()).chars().take(200));
    ensure!(
        response.status().is_success(),
        "{url} answered {}: {}",
        response.status(),
        beginning()
    );
    Ok(response.into_body())
}
