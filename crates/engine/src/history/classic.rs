//! Reads the messages that orchestrations send to entities in the first protocol of the Durable Task Framework:
//! external events with JSON payloads.
//!
//! ```text
//!   op, op@<time>   {"op", "input", "signal", "id", "parent", "parentExecution", "due", "lockset"}
//!   release         {"parent", "id"}
//!   <id>            {"result", "exceptionType"}, in reply
//! ```
//!
//! Source: `Entities/EventFormat` of the framework.

use serde::Deserialize;

/// A message to an entity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ToEntity {
    /// An operation or a lock request.
    Asked(Asked),
    /// The release of its lock.
    Released(Released),
}

/// A call, a signal, or a request for locks.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Asked {
    /// Operation.
    pub op: Option<String>,
    /// Whether it is a signal, without a result.
    #[serde(default)]
    pub signal: bool,
    /// Input.
    pub input: Option<String>,
    /// Id of the request or of the critical section. The result comes as an external event of this name.
    pub id: String,
    /// The orchestration that asks.
    pub parent: Option<String>,
    /// Its execution.
    #[serde(rename = "parentExecution")]
    pub parent_execution: Option<String>,
    /// Not before this time.
    pub due: Option<String>,
    lockset: Option<Vec<EntityName>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
struct EntityName {
    name: String,
    key: String,
}

/// The end of a critical section, sent to one of its entities.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Released {
    /// The orchestration that was inside.
    pub parent: Option<String>,
    /// Id of the critical section.
    pub id: Option<String>,
}

impl Asked {
    /// Returns the ids of the entities to lock if it is a lock request.
    #[must_use]
    pub fn lock_set(&self) -> Option<Vec<String>> {
        let entities = self.lockset.as_ref()?.iter();
        let id = |it: &EntityName| format!("@{}@{}", it.name, it.key);
        Some(entities.map(id).collect())
    }
}

/// Parses an external event that was sent to an entity. Returns `None` if the protocol has no message of that name.
///
/// # Errors
/// If the payload does not have the format that belongs to the name.
#[must_use]
pub fn to_entity(name: &str, input: &[u8]) -> Option<serde_json::Result<ToEntity>> {
    if name == "release" {
        return Some(serde_json::from_slice(input).map(ToEntity::Released));
    }
    let asks = name == "op" || name.starts_with("op@");
    asks.then(|| serde_json::from_slice(input).map(ToEntity::Asked))
}

/// Returns whether an entity's reply reports a failure.
pub(crate) fn is_failure(reply: &[u8]) -> bool {
    failure_type(reply).is_some()
}

/// Returns the type of the failure in an entity's reply.
pub(crate) fn failure_type(reply: &[u8]) -> Option<String> {
    #[derive(Deserialize)]
    struct Reply {
        #[serde(rename = "exceptionType")]
        exception_type: Option<String>,
    }
    serde_json::from_slice::<Reply>(reply).ok()?.exception_type
}

/// Encodes a reply that reports a failure. Its result is itself JSON.
pub(crate) fn failure(error_type: &str, message: &str) -> String {
    let json = |text: &str| serde_json::Value::from(text).to_string();
    format!(
        r#"{{"result":{},"exceptionType":{}}}"#,
        json(&json(message)),
        json(error_type)
    )
}
