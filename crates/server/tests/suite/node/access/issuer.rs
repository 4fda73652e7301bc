//! A small issuer of tokens: discovery, keys, ES256 signatures, and the endpoints for a sign-in. It is as strict as the
//! specifications allow: it takes the client's secret only in a header, has groups only in UserInfo, and serves its keys only under
//! their own media type, as Kubernetes does.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{SystemTime, UNIX_EPOCH};

use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use longhaul_config::{self as config, Config};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use serde_json::{Value, json};

pub(super) struct Issuer {
    pub(super) url: String,
    /// The newest is the last.
    keys: Arc<Mutex<Vec<EcdsaKeyPair>>>,
    down: Arc<AtomicBool>,
    pub(super) user_info: Arc<Mutex<Value>>,
}

/// The secret of the client `dashboard`.
pub(super) const CLIENT_SECRET: &str = "a+b:c";

fn encoded(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

fn new_key() -> EcdsaKeyPair {
    let (random, scheme) = (SystemRandom::new(), &ECDSA_P256_SHA256_FIXED_SIGNING);
    let pkcs8 = EcdsaKeyPair::generate_pkcs8(scheme, &random).expect("a key");
    EcdsaKeyPair::from_pkcs8(scheme, pkcs8.as_ref(), &random).expect("valid")
}

/// Returns the claims of a member of `engineering`.
pub(super) fn claims(issuer: &str) -> Value {
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .expect("after 1970");
    json!({
        "iss": issuer, "aud": "longhaul", "sub": "ann", "exp": now.as_secs() + 3600,
        "preferred_username": "ann@corp.example", "groups": ["engineering"],
    })
}

impl Issuer {
    pub(super) async fn start() -> Self {
        let socket = tokio::net::TcpListener::bind("127.0.0.1:0")
            .await
            .expect("a port");
        let url = format!("http://{}", socket.local_addr().expect("bound"));
        let issuer = Self {
            url: url.clone(),
            keys: Arc::new(Mutex::new(vec![new_key()])),
            down: Arc::default(),
            user_info: Arc::default(),
        };
        let (keys, down) = (issuer.keys.clone(), issuer.down.clone());
        let jwks = move |headers: HeaderMap| {
            let accepted = headers.get("accept").and_then(|it| it.to_str().ok());
            let is_accepted = accepted.is_none_or(|it| it.contains("application/jwk-set+json"));
            let response = match down.load(Ordering::Relaxed) {
                true => StatusCode::SERVICE_UNAVAILABLE.into_response(),
                false if !is_accepted => StatusCode::NOT_ACCEPTABLE.into_response(),
                false => set(&keys.lock().expect("whole")),
            };
            async { response }
        };
        let discovery = json!({
            "issuer": url, "jwks_uri": format!("{url}/keys"), "authorization_endpoint": format!("{url}/authorize"),
            "token_endpoint": format!("{url}/token"), "userinfo_endpoint": format!("{url}/userinfo"),
        });
        let (keys, mut id_token) = (issuer.keys.clone(), claims(&url));
        let token = async move |headers: HeaderMap, form: String| {
            let form =
                BTreeMap::from_iter(url::form_urlencoded::parse(form.as_bytes()).into_owned());
            let basic = format!("Basic {}", STANDARD.encode("dashboard:a%2Bb%3Ac"));
            if headers
                .get("authorization")
                .is_none_or(|sent| *sent != basic)
                || form.contains_key("client_secret")
            {
                return (
                    StatusCode::UNAUTHORIZED,
                    Json(json!({ "error": "invalid_client" })),
                );
            }
            // The code that a test brings back is the nonce.
            (id_token["aud"], id_token["nonce"]) = (json!("dashboard"), json!(form["code"]));
            id_token.as_object_mut().expect("claims").remove("groups");
            let id_token = sign(&keys.lock().expect("whole"), 0, &id_token);
            (
                StatusCode::OK,
                Json(json!({ "id_token": id_token, "access_token": "opaque" })),
            )
        };
        let user_info = issuer.user_info.clone();
        let routes = Router::new()
            .route(
                "/.well-known/openid-configuration",
                get(|| async { Json(discovery) }),
            )
            .route("/keys", get(jwks))
            .route("/token", post(token))
            .route(
                "/userinfo",
                get(async move || Json(user_info.lock().expect("whole").clone())),
            );
        tokio::spawn(async move { axum::serve(socket, routes).await });
        issuer
    }

    /// Accepts tokens of this issuer, and gives its engineers a role in one task hub.
    pub(super) fn configure(&self, config: &mut Config) {
        let issuer = config::Issuer {
            issuer: self.url.clone(),
            audience: vec!["longhaul".to_owned()],
            keys: None,
            authorities: None,
            token_file: None,
        };
        config.auth.issuers.0.insert("corp".to_owned(), issuer);
        let grant = json!({
            "role": "contributor", "hubs": ["orders"], "issuer": "corp", "claim": "groups", "has": "engineering",
        });
        config.auth.grants.0 = vec![serde_json::from_value(grant).expect("a grant")];
    }

    pub(super) fn go_down(&self) {
        self.down.store(true, Ordering::Relaxed);
    }

    /// Announces a further key.
    pub(super) fn rotate(&self) {
        self.keys.lock().expect("whole").push(new_key());
    }

    /// Signs a token with the newest key.
    pub(super) fn sign(&self, claims: &Value) -> String {
        let keys = self.keys.lock().expect("whole");
        sign(&keys, keys.len() - 1, claims)
    }

    pub(super) fn sign_with_old_key(&self, claims: &Value) -> String {
        sign(&self.keys.lock().expect("whole"), 0, claims)
    }
}

fn set(keys: &[EcdsaKeyPair]) -> Response {
    let keys = keys.iter().enumerate().map(|(nth, key)| {
        let (x, y) = key.public_key().as_ref()[1..].split_at(32);
        json!({ "kty": "EC", "crv": "P-256", "kid": nth.to_string(), "x": encoded(x), "y": encoded(y) })
    });
    Json(json!({ "keys": keys.collect::<Vec<_>>() })).into_response()
}

fn sign(keys: &[EcdsaKeyPair], nth: usize, claims: &Value) -> String {
    let header = json!({ "alg": "ES256", "kid": nth.to_string() }).to_string();
    let message = format!("{}.{}", encoded(header), encoded(claims.to_string()));
    let signature = keys[nth]
        .sign(&SystemRandom::new(), message.as_bytes())
        .expect("signed");
    format!("{message}.{}", encoded(signature))
}
