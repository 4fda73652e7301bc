//! Who is signed in, and the keys with which programs and people sign in.

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

use crate::Time;

/// The caller of this request, and how it can sign in.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Session {
    /// The caller; absent if the request had no credential.
    pub subject: Option<String>,
    /// Name of the person or pod, if the issuer has sent one.
    pub name: Option<String>,
    /// Kind of the credential: `none`, `key`, `token`, `certificate` or `session`.
    pub credential: String,
    /// Time at which the credential expires.
    pub expires_at: Option<Time>,
    /// Rights on the cluster: `observe`, `operate` and `own`.
    pub cluster_rights: Vec<String>,
    /// Rights in task hubs.
    pub hub_rights: Vec<HubRights>,
    /// Why the caller has no rights or fewer than it may expect, or why its credential was not accepted.
    pub problem: Option<String>,
    /// The issuer with which people can sign in at `/sign-in`; absent if they sign in with a key.
    pub issuer: Option<String>,
    /// Id of the cluster. Pages of this server send it with each change as `x-longhaul-cluster`, also to sign in.
    pub cluster_id: Option<String>,
}

/// Rights in task hubs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HubRights {
    /// Name of a task hub, or the beginning of names with `*` at its end.
    pub hubs: String,
    /// The rights there: `read`, `start`, `manage`, `work` and `configure`.
    pub rights: Vec<String>,
}

/// A request to sign in with a key or token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SessionRequest {
    /// The key or token.
    pub key: String,
}

/// A key with which programs and people sign in.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Key {
    /// Its id, which is the part of the key after `lh_`.
    pub id: String,
    /// Its name. Both keys have the same name while one replaces the other.
    pub name: String,
    /// Its role.
    pub role: String,
    /// The task hubs in which the role applies; empty for a role of the cluster.
    pub hubs: Vec<String>,
    /// Time at which it was created.
    pub created_at: Option<Time>,
    /// Time at which it expires.
    pub expires_at: Option<Time>,
    /// Whether it comes from `auth.keys_file`, and can only be changed there.
    pub of_file: Option<bool>,
}

/// All keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct KeyList {
    /// Keys in order of names.
    pub items: Vec<Key>,
}

/// A request to create a key.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct KeyCreation {
    /// Name of the new key, for people.
    pub name: String,
    /// `reader`, `worker`, `client`, `contributor`, `maintainer`, `operator` or `admin`.
    pub role: String,
    /// The task hubs in which the role applies: names, or beginnings with `*` at their end.
    #[serde(default)]
    pub hubs: Vec<String>,
    /// Seconds after which the key expires; never if absent.
    pub expires_in_seconds: Option<u64>,
}

/// A new key with its secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NewKey {
    /// The whole key. It is shown only once, because the server stores only its hash.
    pub secret: String,
    /// Its description.
    pub key: Key,
}

/// A request to replace a key.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct KeyRotation {
    /// Seconds for which the old key stays valid.
    pub overlap_seconds: u64,
}

/// A person, pod or certificate whose credentials are refused.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct LockOut {
    /// Name of an issuer in `auth.issuers`, or `certificates`.
    pub issuer: String,
    /// The subject, or the name of a person or pod, exactly as the audit log has it.
    pub subject: String,
    /// Time at which the lock-out began; ignored in requests.
    pub since: Option<Time>,
}

/// All lock-outs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LockOutList {
    /// Lock-outs in order of issuers and subjects.
    pub items: Vec<LockOut>,
}
