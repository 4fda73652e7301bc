//! Sessions of AI agents. Microsoft's Agent Framework stores each in an entity named `dafx-` and the agent's name.

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

use crate::{Payload, StateSize, Time};

/// The beginning of the names of the entities that are agents. A hyphen may follow.
pub const AGENT_PREFIX: &str = "dafx";

/// A conversation with an agent.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AgentSession {
    /// ID of the session's entity.
    pub id: String,
    /// Name of the agent.
    pub agent: String,
    /// Key of the session.
    pub key: String,
    /// Time at which the session's entity last changed.
    pub modified_at: Time,
    /// Number of operations waiting for the session's entity.
    pub backlog: u64,
    /// Size of the session's state, compared with the limit.
    pub size: StateSize,
    /// Number of stored messages, excluding tool results.
    pub messages: u64,
    /// Number of tool calls.
    pub tool_calls: u64,
    /// Total token usage reported by the session's responses.
    pub tokens: Tokens,
    /// Beginning of the most recent message text.
    pub last_text: Option<String>,
    /// `true` if the worker keeps the state in its store for large payloads, which the server cannot
    /// read. The session then has no messages, its counts are 0, and `size` is that of the reference.
    pub external: Option<bool>,
}

/// Token usage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Tokens {
    /// Number of input tokens that the model read.
    pub input: u64,
    /// Number of output tokens that the model generated.
    pub output: u64,
}

/// A session with its messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Transcript {
    /// The session.
    pub session: AgentSession,
    /// The session's messages, oldest first.
    pub messages: Vec<AgentMessage>,
}

/// A message in a session.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AgentMessage {
    /// The author's role, such as `user`, `assistant` or `system`.
    pub role: String,
    /// Time of the request or response that contains the message.
    pub at: Option<Time>,
    /// Text content of the message.
    pub text: Option<String>,
    /// Tool calls in the message.
    pub calls: Vec<ToolCall>,
    /// The error that the agent failed with.
    pub error: Option<String>,
    /// Types of any other content in the message, such as `reasoning` or `uri`. The content itself
    /// is in the entity's state.
    pub other_contents: Vec<String>,
    /// Token usage for a response, reported on the response's last message.
    pub tokens: Option<Tokens>,
}

/// A tool call.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ToolCall {
    /// Name of the tool.
    pub name: String,
    /// Arguments passed to the tool.
    pub arguments: Option<Payload>,
    /// Result returned by the tool.
    pub result: Option<Payload>,
}

/// A request to send a message to an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AgentMessageRequest {
    /// Message text, which the agent receives with the `user` role.
    pub text: String,
}
