//! Checks tokens of issuers (JWTs). The signature is checked by a library; the claims are checked here, with the server's
//! clock and with messages that say what to change.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::jwk::{AlgorithmParameters, EllipticCurve, Jwk, PublicKeyUse};
use jsonwebtoken::{Algorithm, DecodingKey, Validation};
use serde_json::{Map, Value};

use crate::signatures;

/// How far the clocks of an issuer and of this server may differ, in seconds.
const LEEWAY: u64 = 60;

/// The algorithms of signatures that are checked.
const ALGORITHMS: [&str; 9] = [
    "RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "EdDSA",
];

/// An issuer whose tokens are accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Issuer {
    /// The exact value of the claim `iss`.
    pub issuer: String,
    /// Accepted values of the claim `aud`; at least one.
    pub audience: Vec<String>,
}

/// The parts of a token that select the key for its signature. They are not verified yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnverifiedToken {
    /// The claim `iss`.
    pub issuer: String,
    /// The id of the key that has signed the token.
    pub key_id: Option<String>,
    /// The header `typ` in lower case, without `application/`.
    kind: String,
}

impl UnverifiedToken {
    /// Reads issuer and key id of a token.
    ///
    /// # Errors
    /// The text is not a token; returns the reason.
    pub fn read(token: &str) -> Result<Self, String> {
        let header = token
            .split('.')
            .next()
            .and_then(|header| URL_SAFE_NO_PAD.decode(header).ok());
        let header = header.and_then(|header| serde_json::from_slice::<Value>(&header).ok());
        let header =
            header.ok_or("the credential is neither a Longhaul API key nor a valid token")?;
        let algorithm = header["alg"].as_str().unwrap_or_default();
        if !ALGORITHMS.contains(&algorithm) {
            return Err(format!(
                "the token is signed with {algorithm:?}; set the issuer to one of {}",
                ALGORITHMS.join(", ")
            ));
        }
        let kind = header["typ"]
            .as_str()
            .unwrap_or_default()
            .to_ascii_lowercase();
        let claims: Map<String, Value> = jsonwebtoken::dangerous::insecure_decode_claims(token)
            .map_err(|error| format!("the claims of the token cannot be read: {error}"))?;
        let issuer = claims.get("iss").and_then(Value::as_str);
        Ok(Self {
            issuer: issuer.ok_or("the token has no issuer (iss)")?.to_owned(),
            key_id: header["kid"].as_str().map(str::to_owned),
            kind: kind.trim_start_matches("application/").to_owned(),
        })
    }
}

/// The public keys of an issuer.
#[derive(Clone, Default)]
pub struct IssuerKeys(Vec<IssuerKey>);

#[derive(Clone)]
struct IssuerKey {
    id: Option<String>,
    /// The algorithms for which the key may be used. A token cannot choose another one.
    algorithms: Vec<Algorithm>,
    key: DecodingKey,
}

impl IssuerKeys {
    /// Reads a JWK set. Keys that cannot be used are left out.
    ///
    /// # Errors
    /// The text is not a JWK set, or none of its keys can be used.
    pub fn parse(json: &[u8]) -> Result<Self, String> {
        let set: Value = serde_json::from_slice(json)
            .map_err(|error| format!("it is not a JWK set: {error}"))?;
        let keys = set["keys"]
            .as_array()
            .ok_or("it is not a JWK set: it has no keys")?;
        let keys = Vec::from_iter(keys.iter().filter_map(usable));
        if keys.is_empty() {
            return Err(format!(
                "it has no key for signatures of {}",
                ALGORITHMS.join(", ")
            ));
        }
        Ok(Self(keys))
    }

    /// Returns whether a token with this key id can be checked.
    #[must_use]
    pub fn has(&self, id: Option<&str>) -> bool {
        self.find(id).is_some()
    }

    /// Returns the key with this id. A token without an id can only be checked if there is a single key.
    fn find(&self, id: Option<&str>) -> Option<&IssuerKey> {
        match id {
            Some(_) => {
                let mut keys = self.0.iter();
                keys.find(|key| key.id.as_deref() == id)
            }
            None => self.0.first().filter(|_| self.0.len() == 1),
        }
    }
}

impl fmt::Debug for IssuerKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list()
            .entries(self.0.iter().map(|it| &it.id))
            .finish()
    }
}

fn usable(described: &Value) -> Option<IssuerKey> {
    use Algorithm::{ES256, ES384, EdDSA, PS256, PS384, PS512, RS256, RS384, RS512};
    let jwk: &Jwk = &serde_json::from_value(described.clone()).ok()?;
    if matches!(jwk.common.public_key_use, Some(PublicKeyUse::Encryption)) {
        return None;
    }
    let possible: &[Algorithm] = match &jwk.algorithm {
        AlgorithmParameters::RSA(_) => &[RS256, RS384, RS512, PS256, PS384, PS512],
        AlgorithmParameters::EllipticCurve(it) if it.curve == EllipticCurve::P256 => &[ES256],
        AlgorithmParameters::EllipticCurve(it) if it.curve == EllipticCurve::P384 => &[ES384],
        AlgorithmParameters::OctetKeyPair(it) if it.curve == EllipticCurve::Ed25519 => &[EdDSA],
        _ => return None,
    };
    let declared = described["alg"]
        .as_str()
        .map(str::parse::<Algorithm>)
        .transpose()
        .ok()?;
    let algorithms = possible.iter().copied();
    let algorithms = algorithms.filter(|it| declared.is_none_or(|declared| declared == *it));
    Some(IssuerKey {
        id: jwk.common.key_id.clone(),
        algorithms: algorithms.collect(),
        key: DecodingKey::from_jwk(jwk).ok()?,
    })
}

/// A token whose signature and claims are valid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verified {
    /// The claim `sub`; if it is missing, as in some tokens of programs, `client_id` or `azp`.
    pub subject: String,
    /// All claims.
    pub claims: Map<String, Value>,
    /// When the token has to be checked again, in seconds since 1970: when it expires, or after that at the end of the
    /// leeway.
    pub expires: u64,
    /// Whether its header or its claims say that it is an access token.
    is_access_token: bool,
}

impl Verified {
    /// Returns whether this is the ID token with which a person has signed in to this client. It is no credential for
    /// calls. Source: RFC 8725, section 3.12.
    #[must_use]
    pub fn is_id_token_of(&self, client_id: &str) -> bool {
        let is_of_sign_in =
            self.claims.contains_key("nonce") || self.claims.contains_key("at_hash");
        is_of_sign_in && !self.is_access_token && audience(&self.claims).contains(&client_id)
    }

    /// Checks the ID token of a sign-in. Source: OpenID Connect Core 1.0, sections 2 and 3.1.3.7.
    ///
    /// # Errors
    /// The reason why it does not belong to the sign-in with this client id and nonce.
    pub fn check_id_token(&self, client_id: &str, nonce: &str) -> Result<(), String> {
        let text = |name: &str| self.claims.get(name).and_then(Value::as_str);
        if text("sub").is_none_or(str::is_empty) {
            return Err("the ID token has no subject (sub)".to_owned());
        }
        if let Some(other) = text("azp").filter(|party| *party != client_id) {
            return Err(format!(
                "the ID token was issued to the client {other:?} (azp)"
            ));
        }
        if text("nonce") != Some(nonce) {
            return Err("the token belongs to another sign-in".to_owned());
        }
        Ok(())
    }
}

impl Issuer {
    /// Checks a token of this issuer at `now`, in seconds since 1970.
    ///
    /// # Errors
    /// The reason why it is not valid.
    pub fn verify(&self, token: &str, keys: &IssuerKeys, now: u64) -> Result<Verified, String> {
        signatures::install();
        let unverified = UnverifiedToken::read(token)?;
        let key =
            keys.find(unverified.key_id.as_deref())
                .ok_or_else(|| match &unverified.key_id {
                    Some(id) => format!("{} has no key {id:?}", self.issuer),
                    None => format!(
                        "the token names no key (kid), and {} has several",
                        self.issuer
                    ),
                })?;
        let mut validation = Validation::default();
        validation.algorithms.clone_from(&key.algorithms);
        // The claims are checked below.
        validation.required_spec_claims.clear();
        (validation.validate_exp, validation.validate_aud) = (false, false);
        let token = jsonwebtoken::decode(token, &key.key, &validation);
        let token = token.map_err(|error| format!("the token is not valid: {error}"))?;
        self.check(token.claims, &unverified.kind, now)
    }

    fn check(&self, claims: Map<String, Value>, kind: &str, now: u64) -> Result<Verified, String> {
        // Issuers sign tokens for other purposes with the same keys, such as `logout+jwt`. Source: RFC 8725, section 3.11.
        if kind.ends_with("+jwt") && kind != "at+jwt" || claims.contains_key("events") {
            return Err(
                "the token reports an event, or has another purpose (typ); send an access token"
                    .to_owned(),
            );
        }
        let issuer = claims.get("iss").and_then(Value::as_str);
        if issuer != Some(&self.issuer) {
            return Err(format!("the token is not from {}", self.issuer));
        }
        let expires = time(&claims, "exp")?.ok_or("the token never expires (it has no exp)")?;
        if expires + LEEWAY <= now {
            return Err(format!("the token expired {} ago", ago(now - expires)));
        }
        if let Some(begins) = time(&claims, "nbf")?
            && begins > now + LEEWAY
        {
            return Err(format!(
                "the token is valid only in {}; compare the clocks of both machines",
                ago(begins - now)
            ));
        }
        let audience = audience(&claims);
        if !audience
            .iter()
            .any(|it| self.audience.iter().any(|ours| ours == it))
        {
            return Err(format!(
                "the audience of the token is {audience:?}, expected {:?}",
                self.audience
            ));
        }
        let named = ["sub", "client_id", "azp"];
        let subject = named.iter().find_map(|name| claims.get(*name)?.as_str());
        Ok(Verified {
            subject: subject.unwrap_or_default().to_owned(),
            // A stream that is opened within the leeway would otherwise end at once, again and again.
            expires: if expires > now {
                expires
            } else {
                expires + LEEWAY
            },
            is_access_token: kind == "at+jwt"
                || claims.get("typ").is_some_and(|kind| kind == "Bearer"),
            claims,
        })
    }
}

fn audience(claims: &Map<String, Value>) -> Vec<&str> {
    match claims.get("aud") {
        Some(Value::String(one)) => vec![one],
        Some(Value::Array(several)) => several.iter().filter_map(Value::as_str).collect(),
        _ => Vec::new(),
    }
}

/// Returns the time in a claim. Some issuers write fractions of a second.
fn time(claims: &Map<String, Value>, name: &str) -> Result<Option<u64>, String> {
    let Some(value) = claims.get(name) else {
        return Ok(None);
    };
    let seconds = value.as_f64().filter(|it| (0.0..1e15).contains(it));
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
    let seconds = seconds.map(|it| it as u64);
    let seconds = seconds.ok_or_else(|| format!("the claim {name} of the token is not a time"))?;
    Ok(Some(seconds))
}

fn ago(seconds: u64) -> impl fmt::Display {
    humantime::format_duration(std::time::Duration::from_secs(seconds))
}

#[cfg(test)]
mod tests;
