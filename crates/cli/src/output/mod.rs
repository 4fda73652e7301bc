//! Output formats of results. All except tables are made from the same JSON.

mod yaml;

use clap::ValueEnum;
use serde_json::Value;

use crate::document::Document;
use crate::terminal::Terminal;
use crate::text::{lines, one_line};

/// The fields that `-o name` looks for in an item, unless a command has its own.
pub(crate) const NAME_FIELDS: &[&str] = &["instanceId", "id", "name", "cluster_id"];

/// The format of a result on standard output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Output {
    /// Human-readable table
    Table,
    /// Table with additional columns
    Wide,
    /// One JSON document
    Json,
    /// One line of JSON per item
    Jsonl,
    /// One YAML document
    Yaml,
    /// Only the names or IDs, one per line
    Name,
}

impl Output {
    /// Returns the result in this format. The text ends with a line break unless it is empty.
    pub fn text(
        self,
        terminal: Terminal,
        table: impl FnOnce() -> Document,
        json: impl FnOnce() -> Value,
    ) -> String {
        self.text_with_names(NAME_FIELDS, terminal, table, json)
    }

    /// Does the same for items that are named by the first of these fields that they have.
    pub(crate) fn text_with_names(
        self,
        fields: &[&str],
        terminal: Terminal,
        table: impl FnOnce() -> Document,
        json: impl FnOnce() -> Value,
    ) -> String {
        let joined = |lines: Vec<String>| lines.into_iter().map(|line| line + "\n").collect();
        let text: String = match self {
            Self::Table => return ended(table().laid_out(&terminal)),
            Self::Wide => {
                let width = None;
                return ended(table().laid_out(&Terminal { width, ..terminal }));
            }
            Self::Json => serde_json::to_string_pretty(&json()).expect("plain values"),
            Self::Jsonl => joined(things(json()).iter().map(Value::to_string).collect()),
            Self::Yaml => yaml::document(&json()),
            Self::Name => joined(
                things(json())
                    .iter()
                    .filter_map(|it| name(it, fields))
                    .collect(),
            ),
        };
        // Escape control characters in every format, because any of them may be printed on a terminal.
        ended(lines(&text))
    }

    /// Returns the separator between two results on the same output.
    pub(crate) fn between(self) -> &'static str {
        match self {
            Self::Table | Self::Wide | Self::Name => "\n",
            Self::Json | Self::Jsonl => "",
            Self::Yaml => "---\n",
        }
    }
}

/// Returns the text with a line end, unless it is empty.
fn ended(mut text: String) -> String {
    if !text.is_empty() && !text.ends_with('\n') {
        text.push('\n');
    }
    text
}

/// Returns the items of a list, or the result itself if it is no list.
fn things(result: Value) -> Vec<Value> {
    match result {
        Value::Array(things) => things,
        Value::Object(mut fields) => match fields.remove("items") {
            Some(Value::Array(things)) => things,
            Some(other) => {
                fields.insert("items".to_owned(), other);
                vec![Value::Object(fields)]
            }
            None => vec![Value::Object(fields)],
        },
        other => vec![other],
    }
}

/// Returns the name or id of an item: the first of these fields that is a text, else the numeric id.
fn name(thing: &Value, fields: &[&str]) -> Option<String> {
    let called = |field: &&str| Some(thing.get(field)?.as_str()?.to_owned());
    let named = fields.iter().find_map(called).map(|it| one_line(&it));
    named.or_else(|| Some(thing.get("id")?.to_string()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const PLAIN: Terminal = Terminal {
        width: None,
        colours: false,
    };

    #[test]
    fn every_format_has_the_same_content() {
        let list = json!({ "items": [{ "instanceId": "a", "size": 1 }, { "instanceId": "b" }], "next": "c" });
        for (output, expected) in [
            (Output::Table, "table\n"),
            (
                Output::Jsonl,
                "{\"instanceId\":\"a\",\"size\":1}\n{\"instanceId\":\"b\"}\n",
            ),
            (Output::Name, "a\nb\n"),
            (
                Output::Yaml,
                "items:\n- instanceId: a\n  size: 1\n- instanceId: b\nnext: c\n",
            ),
        ] {
            let text = output.text(PLAIN, || "table".into(), || list.clone());
            assert_eq!(text, expected, "{output:?}");
        }
        let json = Output::Json.text(PLAIN, Document::default, || list.clone());
        assert_eq!(
            serde_json::from_str::<Value>(&json).ok().as_ref(),
            Some(&list)
        );
    }

    #[test]
    fn items_without_a_name_are_named_by_their_number() {
        let partitions = json!([{ "id": 3 }, { "id": 4, "name": "n4" }]);
        assert_eq!(
            Output::Name.text(PLAIN, Document::default, || partitions),
            "3\nn4\n"
        );
    }

    #[test]
    fn a_name_is_always_one_line() {
        // Otherwise, a script that purges the listed instances would purge other ones.
        let instances = json!([{ "instanceId": "a\nb" }]);
        assert_eq!(
            Output::Name.text(PLAIN, Document::default, || instances),
            "a\\nb\n"
        );
    }
}
