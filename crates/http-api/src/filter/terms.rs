//! Parses the value of each filter field.

use longhaul_api::{Field, Status};
use longhaul_engine::search::{Tag, Text};
use longhaul_types::InstanceId;

use super::times::Clock;
use super::words::{Operator, Word};
use super::{BadFilter, Filter};

const FIELDS: &str = "fields are id, status, name, version, tag, created, ended, error, root and parent; quote ids that contain :=<>";

impl Filter {
    pub(super) fn take(&mut self, word: &Word, clock: &Clock) -> Result<(), BadFilter> {
        let Some((field, operator)) = &word.field else {
            return self.take_prefix(word);
        };
        let time = match field.to_ascii_lowercase().as_str() {
            "created" => Some(Field::Created),
            "ended" => Some(Field::Ended),
            _ => None,
        };
        if let Some(field) = time {
            return self.take_time(field, word, *operator, clock);
        }
        if *operator != Operator::Is {
            return Err(bad(
                word,
                "only `created` and `ended` can be compared with < and >",
                FIELDS,
            ));
        }
        match field.to_ascii_lowercase().as_str() {
            "id" if word.goes_on => self.take_prefix(word),
            "id" => {
                self.id = Some(instance(word)?);
                self.understood(Field::Id, &word.written, format!("id is {}", word.value));
                Ok(())
            }
            "status" => self.take_status(word),
            "name" => {
                self.understood(
                    Field::Name,
                    &word.written,
                    format!("name {}", as_typed(word)),
                );
                let names = word.alternatives.iter();
                self.names
                    .extend(names.map(|name| text(&name.value, name.goes_on)));
                Ok(())
            }
            "version" => {
                let version = Some(word.value.clone()).filter(|version| version != "none");
                let label = match &version {
                    Some(version) => format!("version {version}"),
                    None => "without a version".to_owned(),
                };
                self.understood(Field::Version, &word.written, label);
                self.version = Some(version);
                Ok(())
            }
            "tag" => self.take_tag(word),
            "error" if word.value.is_empty() => {
                let hint = "write error:timeout or error:\"card declined\"";
                Err(bad(word, "the text is missing", hint))
            }
            "error" => {
                let label = format!("error contains {}", word.value);
                self.understood(Field::Error, &word.written, label);
                self.errors.push(word.value.clone());
                Ok(())
            }
            "root" => {
                let root = match word.value.to_ascii_lowercase().as_str() {
                    "true" | "yes" => true,
                    "false" | "no" => false,
                    _ => return Err(bad(word, "the value must be `true` or `false`", FIELDS)),
                };
                let label = match root {
                    true => "without sub-orchestrations",
                    false => "with sub-orchestrations",
                };
                self.understood(Field::Root, &word.written, label.to_owned());
                self.root = Some(root);
                Ok(())
            }
            "parent" => {
                self.parent = Some(instance(word)?);
                let label = format!("child of {}", word.value);
                self.understood(Field::Parent, &word.written, label);
                Ok(())
            }
            _ => Err(bad(word, "there is no such field", FIELDS)),
        }
    }

    fn take_prefix(&mut self, word: &Word) -> Result<(), BadFilter> {
        if !self.id_prefix.is_empty() {
            let hint = "remove one of the words, or write name:… to filter by name";
            return Err(bad(word, "a filter can have only one id prefix", hint));
        }
        self.id_prefix.clone_from(&word.value);
        let label = format!("id begins with {}", word.value);
        self.understood(Field::Id, &word.written, label);
        Ok(())
    }

    fn take_status(&mut self, word: &Word) -> Result<(), BadFilter> {
        let hint =
            "statuses are pending, running, suspended, completed, failed, terminated and canceled";
        let named = word.value.split(',').filter(|name| !name.is_empty());
        let statuses: Option<Vec<Status>> = named.map(Status::parse).collect();
        let statuses = statuses.ok_or_else(|| bad(word, "there is no such status", hint))?;
        let names: Vec<&str> = statuses.iter().map(|status| status.name()).collect();
        self.understood(Field::Status, &word.written, names.join(" or "));
        self.statuses = Some(match self.statuses.take() {
            Some(before) => before
                .into_iter()
                .filter(|status| statuses.contains(status))
                .collect(),
            None => statuses,
        });
        Ok(())
    }

    fn take_tag(&mut self, word: &Word) -> Result<(), BadFilter> {
        let (key, value) = match word.value.split_once('=') {
            Some((key, value)) => (key, Some(value)),
            None => (word.value.as_str(), None),
        };
        if key.is_empty() {
            return Err(bad(
                word,
                "the name of the tag is missing",
                "write tag:key=value or tag:key",
            ));
        }
        let label = match value {
            Some(value) if word.goes_on => format!("{key} begins with {value}"),
            Some(value) => format!("{key} is {value}"),
            None => format!("has {key}"),
        };
        self.understood(Field::Tag, &word.written, label);
        self.tags.push(Tag {
            key: key.to_owned(),
            value: value.map(|value| text(value, word.goes_on)),
        });
        Ok(())
    }
}

pub(super) fn bad(word: &Word, reason: &str, hint: &'static str) -> BadFilter {
    BadFilter {
        reason: format!("invalid term `{}`: {reason}", word.written),
        hint,
    }
}

fn instance(word: &Word) -> Result<InstanceId, BadFilter> {
    InstanceId::parse(&word.value)
        .map_err(|invalid| bad(word, &invalid.to_string(), "write the id of an instance"))
}

fn text(value: &str, goes_on: bool) -> Text {
    match goes_on {
        true => Text::Beginning(value.to_owned()),
        false => Text::Exact(value.to_owned()),
    }
}

fn as_typed(word: &Word) -> String {
    let alternatives = word.alternatives.iter();
    let as_typed = alternatives.map(|it| {
        let star = if it.goes_on { "*" } else { "" };
        format!("{}{star}", it.value)
    });
    as_typed.collect::<Vec<_>>().join(" or ")
}
