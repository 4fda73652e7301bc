//! Who is signed in, and the keys with which programs and people sign in.

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

use crate::Time;

/// The caller's identity, and how the caller can sign in.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Session {
    /// The caller; absent if the request had no credential.
    pub subject: Option<String>,
    /// Name of the user or pod, if the issuer provided one.
    pub name: Option<String>,
    /// Kind of credential: `none`, `key`, `token`, `certificate` or `session`.
    pub credential: String,
    /// Time at which the credential expires.
    pub expires_at: Option<Time>,
    /// Cluster permissions: `observe`, `operate` and `own`.
    pub cluster_rights: Vec<String>,
    /// Task hub permissions.
    pub hub_rights: Vec<HubRights>,
    /// Why the caller has no permissions or fewer than expected, or why the credential was
    /// rejected.
    pub problem: Option<String>,
    /// The issuer (OIDC identity provider) that users can sign in with at `/sign-in`; absent if
    /// they sign in with an API key.
    pub issuer: Option<String>,
    /// Cluster ID. This server's pages send it as `x-longhaul-cluster` with every change, including
    /// sign-in.
    pub cluster_id: Option<String>,
}

/// Task hub permissions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HubRights {
    /// A task hub name, or a name prefix followed by `*`.
    pub hubs: String,
    /// Permissions on these task hubs: `read`, `start`, `manage`, `work` and `configure`.
    pub rights: Vec<String>,
}

/// A request to sign in with an API key or token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SessionRequest {
    /// The API key or token.
    pub key: String,
}

/// An API key, which an application or user presents to authenticate.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Key {
    /// Key ID, which is the part of the key after `lh_`.
    pub id: String,
    /// Key name. During rotation, the old and new keys share the same name.
    pub name: String,
    /// Role that the key grants.
    pub role: String,
    /// Task hubs that the role applies to; empty for a cluster role.
    pub hubs: Vec<String>,
    /// Time at which the key was created.
    pub created_at: Option<Time>,
    /// Time at which the key expires.
    pub expires_at: Option<Time>,
    /// Whether the key is defined in `auth.keys_file`, and can only be changed there.
    pub of_file: Option<bool>,
    /// Whether the key is rejected until you enable it, because it was restored from a backup that may be older than its revocation.
    pub disabled: Option<bool>,
}

/// All API keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct KeyList {
    /// API keys, sorted by name.
    pub items: Vec<Key>,
}

/// A request to create an API key.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct KeyCreation {
    /// Human-readable name for the new key.
    pub name: String,
    /// `reader`, `worker`, `client`, `contributor`, `maintainer`, `operator` or `admin`.
    pub role: String,
    /// Task hubs that the role applies to: names, or name prefixes followed by `*`.
    #[serde(default)]
    pub hubs: Vec<String>,
    /// Seconds until the key expires. If absent, the key never expires.
    pub expires_in_seconds: Option<u64>,
}

/// A new API key and its secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NewKey {
    /// The full API key. It is shown only once, because the server stores only its hash.
    pub secret: String,
    /// Details of the key.
    pub key: Key,
}

/// A request to rotate an API key.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct KeyRotation {
    /// How long the old key remains valid, in seconds.
    pub overlap_seconds: u64,
}

/// A user, pod or certificate whose credentials are rejected.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct LockOut {
    /// Name of an issuer in `auth.issuers`, or `certificates`.
    pub issuer: String,
    /// The subject, or the user or pod name, exactly as it appears in the audit log.
    pub subject: String,
    /// Time at which the lockout began; ignored in requests.
    pub since: Option<Time>,
}

/// All lockouts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LockOutList {
    /// Lockouts, sorted by issuer and subject.
    pub items: Vec<LockOut>,
}
