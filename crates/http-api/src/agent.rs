//! Reads the conversations that Microsoft's Agent Framework stores as the states of entities.
//!
//! Source: the states that `agent-framework-durabletask` 1.0 writes, with the schema versions 1 and 2. `data.conversationHistory` has
//! requests and responses. A request that fails is not among them: its error stays in `data.terminalResults` for a while.

use std::collections::HashMap;

use longhaul_http_types::{AGENT_PREFIX, AgentMessage, JsonPart, Payload, Tokens, ToolCall};
use serde_json::{Value, json};

use crate::render::{self, Cut};

/// The operation of an agent's entity that takes a message.
pub(crate) const RUN: &str = "run";

/// Returns the input of [`RUN`] for a message of a user.
///
/// Source: Python's `RunRequest` reads `message` and `role`, and that of .NET reads `messages`. Each ignores the other's fields.
pub(crate) fn request(text: &str, correlation_id: &str) -> String {
    let messages = json!([{ "role": "user", "contents": [{ "$type": "text", "text": text }] }]);
    json!({ "message": text, "role": "user", "messages": messages, "correlationId": correlation_id })
        .to_string()
}

/// Returns the name of the agent whose entities have this name.
///
/// Source: the entities are named `dafx-NAME`, or `dafx-v2-NAME` in the deployment mode `two_phase`.
pub(crate) fn name(entity: &str) -> &str {
    let name = entity.strip_prefix(AGENT_PREFIX).unwrap_or(entity);
    name.strip_prefix("-v2-")
        .unwrap_or_else(|| name.trim_start_matches('-'))
}

/// Returns the messages in a state, the oldest first; `None` if it is not a conversation.
pub(crate) fn messages(state: &[u8]) -> Option<Vec<AgentMessage>> {
    let texts = JsonPart::of(state)
        .field("data")
        .field("conversationHistory");
    let state: Value = serde_json::from_slice(state).ok()?;
    let history = state["data"]["conversationHistory"].as_array()?;
    let mut reader = Reader::default();
    for (entry, text) in history.iter().zip(texts.items()) {
        reader.read(entry, text);
    }
    let results = state["data"]["terminalResults"]
        .as_object()
        .into_iter()
        .flatten();
    for (id, result) in results.filter(|(_, it)| it["outcome"] == "failed") {
        if !history
            .iter()
            .any(|it| it["correlationId"] == **id && it["$type"] != "request")
        {
            reader.insert_failure(result);
        }
    }
    Some(reader.messages)
}

#[derive(Default)]
struct Reader<'a> {
    messages: Vec<AgentMessage>,
    /// The calls without a result, by their ids: the position of the message, and of the call in it.
    open_calls: HashMap<&'a str, (usize, usize)>,
}

impl<'a> Reader<'a> {
    /// Reads a request or a response. Payloads are taken from its `text`, which has their exact numbers.
    fn read(&mut self, entry: &'a Value, text: JsonPart<'_>) {
        let first = self.messages.len();
        for (stored, text) in items(&entry["messages"]).zip(text.field("messages").items()) {
            self.messages.push(AgentMessage {
                role: stored["role"].as_str().unwrap_or_default().to_owned(),
                at: entry["createdAt"].as_str().and_then(|it| it.parse().ok()),
                ..AgentMessage::default()
            });
            for (content, text) in items(&stored["contents"]).zip(text.field("contents").items()) {
                self.add(content, text);
            }
            // The results of tools are shown with their calls.
            self.messages.pop_if(|it| {
                it.text.is_none()
                    && it.error.is_none()
                    && it.calls.is_empty()
                    && it.other_contents.is_empty()
            });
        }
        if let (Some(last), Value::Object(usage)) =
            (self.messages[first..].last_mut(), &entry["usage"])
        {
            let count = |name| usage.get(name).and_then(Value::as_u64).unwrap_or(0);
            last.tokens = Some(Tokens {
                input: count("inputTokenCount"),
                output: count("outputTokenCount"),
            });
        }
    }

    /// Adds a content to the last message.
    fn add(&mut self, content: &'a Value, text: JsonPart<'_>) {
        let last = self.messages.len() - 1;
        let (kind, call_id) = (
            content["$type"].as_str().unwrap_or("unknown"),
            content["callId"].as_str(),
        );
        if kind == "functionResult"
            && let Some((message, call)) = call_id.and_then(|id| self.open_calls.remove(id))
        {
            self.messages[message].calls[call].result = payload(text.field("result"));
            return;
        }
        let message = &mut self.messages[last];
        match kind {
            "text" => {
                let text = content["text"].as_str().unwrap_or_default();
                message.text.get_or_insert_default().push_str(text);
            }
            "functionCall" => {
                self.open_calls
                    .extend(call_id.map(|id| (id, (last, message.calls.len()))));
                message.calls.push(ToolCall {
                    name: content["name"].as_str().unwrap_or_default().to_owned(),
                    arguments: payload(text.field("arguments")),
                    result: None,
                });
            }
            "error" => message.error = Some(error(&content["errorCode"], &content["message"])),
            "usage" => {}
            other => message.other_contents.push(other.to_owned()),
        }
    }

    /// Inserts the error of a request at its time.
    fn insert_failure(&mut self, result: &Value) {
        let at = result["completedAt"]
            .as_str()
            .and_then(|it| it.parse().ok());
        let later = self
            .messages
            .iter()
            .position(|it| at.is_some() && it.at > at);
        let failure = AgentMessage {
            role: "assistant".to_owned(),
            at,
            error: Some(error(&result["error"]["code"], &result["error"]["message"])),
            ..AgentMessage::default()
        };
        self.messages
            .insert(later.unwrap_or(self.messages.len()), failure);
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn error(code: &Value, message: &Value) -> String {
    Vec::from_iter([code, message].into_iter().filter_map(Value::as_str)).join(": ")
}

/// Converts arguments or a result, which are stored as JSON or as text.
fn payload(json: JsonPart<'_>) -> Option<Payload> {
    let json = Some(json.text()).filter(|it| it != "null")?;
    let text = render::unquoted(&json);
    Some(render::payload(text.as_bytes(), Cut::SHORT, || None))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(data: &Value) -> Option<Vec<AgentMessage>> {
        messages(json!({ "data": data }).to_string().as_bytes())
    }

    fn said(role: &str, content: &Value) -> Value {
        json!({ "role": role, "contents": [content] })
    }

    #[test]
    fn a_request_has_the_fields_of_python_and_of_dotnet() {
        let text = request("Hello", "c");
        let request: Value = serde_json::from_str(&text).expect("JSON");
        assert_eq!(request["message"], "Hello");
        let content = json!({ "$type": "text", "text": "Hello" });
        assert_eq!(request["messages"], json!([said("user", &content)]));
        // .NET requires the type to be the first field of its object.
        assert!(text.contains(r#"[{"$type":"#), "{text}");
    }

    #[test]
    fn the_name_of_an_agent_has_no_prefix() {
        for entity in ["dafx-helper", "dafx-v2-helper", "dafxhelper"] {
            assert_eq!(name(entity), "helper");
        }
    }

    #[test]
    fn a_call_has_its_result_and_a_response_its_tokens() {
        let response = json!({
            "$type": "response",
            "usage": { "inputTokenCount": 10, "outputTokenCount": 3 },
            "messages": [
                said("assistant", &json!({ "$type": "functionCall", "callId": "c", "name": "weather", "arguments": { "city": "Oslo" } })),
                said("tool", &json!({ "$type": "functionResult", "callId": "c", "result": "rain" })),
                said("assistant", &json!({ "$type": "text", "text": "It rains" })),
            ],
        });
        let [call, reply] =
            &read(&json!({ "conversationHistory": [response] })).expect("a conversation")[..]
        else {
            panic!("not two messages");
        };
        let text = |it: &Option<Payload>| it.clone().map(|it| it.text);
        assert_eq!(
            text(&call.calls[0].arguments).as_deref(),
            Some(r#"{"city":"Oslo"}"#)
        );
        assert_eq!(text(&call.calls[0].result).as_deref(), Some("rain"));
        assert_eq!(
            (call.tokens, reply.tokens),
            (
                None,
                Some(Tokens {
                    input: 10,
                    output: 3
                })
            )
        );
    }

    #[test]
    fn a_failed_request_stands_at_its_time() {
        let asked = |at: &str| json!({ "createdAt": at, "messages": [said("user", &json!({ "$type": "text", "text": "hi" }))] });
        let failed = json!({ "outcome": "failed", "completedAt": "2026-01-02T00:00:00Z", "error": { "code": "E", "message": "down" } });
        let history = [asked("2026-01-01T00:00:00Z"), asked("2026-01-03T00:00:00Z")];
        let found =
            read(&json!({ "conversationHistory": history, "terminalResults": { "a": failed } }))
                .expect("a conversation");
        assert_eq!(
            Vec::from_iter(found.iter().map(|it| it.error.as_deref())),
            [None, Some("E: down"), None]
        );
    }

    #[test]
    fn other_states_are_no_conversations_and_odd_entries_are_left_out() {
        assert_eq!(
            (messages(b"7"), messages(b"{"), read(&json!([]))),
            (None, None, None)
        );
        let odd =
            json!([1, { "messages": 2, "usage": {} }, { "messages": [3, { "contents": [4] }] }]);
        let found = read(&json!({ "conversationHistory": odd })).expect("a conversation");
        assert_eq!(
            Vec::from_iter(found.into_iter().map(|it| it.other_contents)),
            [["unknown"]]
        );
    }

    #[test]
    fn the_numbers_in_a_call_are_exact() {
        let state = r#"{"data":{"conversationHistory":[{"messages":[{"contents":[
            {"$type":"functionCall","callId":"1","arguments":{"wei": 25000000000000000001}},
            {"$type":"functionResult","callId":"1","result":1.234567890123456789}]}]}]}}"#;
        let messages = messages(state.as_bytes()).expect("a conversation");
        let shown = serde_json::to_string(&messages[0].calls[0]).expect("JSON");
        assert!(shown.contains(":25000000000000000001}"), "{shown}");
        assert!(shown.contains("1.234567890123456789"), "{shown}");
    }
}
