//! Parses the value of each filter field.

use longhaul_engine::attention::Reason;
use longhaul_engine::cause::CauseId;
use longhaul_engine::search::{Condition, Parent, Tag, Text};
use longhaul_http_types::{Field, Status};
use longhaul_types::{InstanceId, excerpt};

use super::times::{self, Clock};
use super::words::{Operator, Word};
use super::{BadFilter, Filter};
use crate::cause_alias::CauseAliases;

const FIELDS: &str = "fields are id, status, attention, canceled, name, version, tag, created, ended, duration, error, cause, \
                      last-error, custom, input, root and parent; quote IDs that contain :=<>";

/// A term, apart from its negation.
pub(super) struct Parsed {
    pub(super) field: Field,
    pub(super) test: Test,
    /// The term as readable text.
    pub(super) label: String,
    /// Its negation as readable text.
    pub(super) negated_label: String,
}

/// The test that a term makes.
pub(super) enum Test {
    Id(InstanceId),
    IdPrefix(String),
    Statuses(Vec<Status>),
    Names(Vec<Text>),
    /// One of these reasons for attention, each with a name or for any.
    Attention(Vec<(Reason, Option<String>)>),
    /// Whether sub-orchestrations are left out.
    Root(bool),
    /// A condition that only failed instances meet.
    Failure(Condition),
    Other(Condition),
}

impl Parsed {
    /// Creates a term whose negation reads as `not` and the label.
    pub(super) fn new(field: Field, test: Test, label: String) -> Self {
        let negated_label = format!("not {label}");
        Self {
            field,
            test,
            label,
            negated_label,
        }
    }

    /// Sets the label of the negation.
    pub(super) fn or_else(self, negated_label: String) -> Self {
        Self {
            negated_label,
            ..self
        }
    }
}

impl Filter {
    /// Parses the term that follows those of the filter.
    pub(super) fn parse_term(&self, word: &Word, clock: &Clock) -> Result<Parsed, BadFilter> {
        let Some((field, operator)) = &word.field else {
            return Ok(id_prefix(word));
        };
        match field.to_ascii_lowercase().as_str() {
            "created" => times::time(Field::Created, word, *operator, clock, self.created),
            "ended" => times::time(Field::Ended, word, *operator, clock, self.ended),
            "duration" => times::duration(word, *operator, clock),
            _ if *operator != Operator::Is => {
                let reason = "only `created`, `ended` and `duration` can be compared with < and >";
                Err(bad(word, reason, FIELDS))
            }
            "id" if word.goes_on => Ok(id_prefix(word)),
            "id" => id(word),
            "status" => status(word),
            "attention" => super::attention::parse(word),
            "canceled" => canceled(word),
            "name" => Ok(name(word)),
            "version" => Ok(version(word)),
            "tag" => tag(word),
            "error" => {
                let hint = "write error:timeout or error:\"card declined\"";
                contains(word, Field::Error, "error", Condition::Error, hint)
            }
            "last-error" => last_error(word),
            "custom" => {
                let hint = "write custom:packing or custom:\"waits for approval\"";
                contains(
                    word,
                    Field::Custom,
                    "custom status",
                    Condition::Custom,
                    hint,
                )
            }
            "input" => {
                let hint = "write input:acme or input:\"Main Street\"";
                contains(word, Field::Input, "input", Condition::Input, hint)
            }
            "cause" => cause(word, self.aliases.as_ref()),
            "root" => root(word),
            "parent" => {
                let test = Test::Other(Condition::Parent(Parent::Is(instance(word)?)));
                Ok(Parsed::new(
                    Field::Parent,
                    test,
                    format!("child of {}", word.value),
                ))
            }
            _ => Err(bad(word, "there is no such field", FIELDS)),
        }
    }
}

fn id(word: &Word) -> Result<Parsed, BadFilter> {
    let (test, id) = (Test::Id(instance(word)?), &word.value);
    Ok(Parsed::new(Field::Id, test, format!("ID is {id}")).or_else(format!("ID is not {id}")))
}

fn id_prefix(word: &Word) -> Parsed {
    let (test, prefix) = (Test::IdPrefix(word.value.clone()), &word.value);
    Parsed::new(Field::Id, test, format!("ID begins with {prefix}"))
        .or_else(format!("ID does not begin with {prefix}"))
}

fn status(word: &Word) -> Result<Parsed, BadFilter> {
    let hint =
        "statuses are pending, running, suspended, completed, failed, terminated and canceled";
    let named = word.value.split(',').filter(|name| !name.is_empty());
    let statuses: Option<Vec<Status>> = named.map(Status::parse).collect();
    let statuses = statuses.ok_or_else(|| bad(word, "there is no such status", hint))?;
    let names: Vec<&str> = statuses.iter().map(|status| status.name()).collect();
    let label = names.join(" or ");
    Ok(Parsed::new(Field::Status, Test::Statuses(statuses), label))
}

fn name(word: &Word) -> Parsed {
    let names = word
        .alternatives
        .iter()
        .map(|name| text(&name.value, name.goes_on));
    let (test, names) = (Test::Names(names.collect()), as_typed(word));
    Parsed::new(Field::Name, test, format!("name {names}")).or_else(format!("name is not {names}"))
}

fn version(word: &Word) -> Parsed {
    let version = Some(word.value.clone()).filter(|version| version != "none");
    let test = Test::Other(Condition::Version(version.clone()));
    match version {
        Some(version) => Parsed::new(Field::Version, test, format!("version {version}")),
        None => Parsed::new(Field::Version, test, "without a version".to_owned())
            .or_else("with a version".to_owned()),
    }
}

fn tag(word: &Word) -> Result<Parsed, BadFilter> {
    let (key, value) = match word.value.split_once('=') {
        Some((key, value)) => (key, Some(value)),
        None => (word.value.as_str(), None),
    };
    if key.is_empty() {
        let hint = "write tag:key=value or tag:key";
        return Err(bad(word, "the name of the tag is missing", hint));
    }
    let (label, negated) = match value {
        Some(value) if word.goes_on => (
            format!("{key} begins with {value}"),
            format!("{key} does not begin with {value}"),
        ),
        Some(value) => (format!("{key} is {value}"), format!("{key} is not {value}")),
        None => (format!("has {key}"), format!("has no {key}")),
    };
    let test = Test::Other(Condition::Tag(Tag {
        key: key.to_owned(),
        value: value.map(|value| text(value, word.goes_on)),
    }));
    Ok(Parsed::new(Field::Tag, test, label).or_else(negated))
}

/// Parses a term that looks for a text in the part of an instance that `part` names.
fn contains(
    word: &Word,
    field: Field,
    part: &str,
    condition: fn(String) -> Condition,
    hint: &'static str,
) -> Result<Parsed, BadFilter> {
    let text = &word.value;
    if text.is_empty() {
        return Err(bad(word, "the text is missing", hint));
    }
    let test = Test::Other(condition(text.clone()));
    Ok(Parsed::new(field, test, format!("{part} contains {text}"))
        .or_else(format!("{part} does not contain {text}")))
}

fn last_error(word: &Word) -> Result<Parsed, BadFilter> {
    if word.is_any_last_error() {
        let test = Test::Other(Condition::LastError(String::new()));
        return Ok(Parsed::new(
            Field::LastError,
            test,
            "retrying a step".to_owned(),
        ));
    }
    let hint = "write last-error:503 or last-error:\"timed out\", or last-error:* for any error";
    contains(
        word,
        Field::LastError,
        "last error",
        Condition::LastError,
        hint,
    )
}

fn cause(word: &Word, aliases: Option<&CauseAliases>) -> Result<Parsed, BadFilter> {
    let hint = "copy the filter that `longhaul instance causes` prints, or write error:… to search for a text";
    let id_of = |text: &str| match (CauseAliases::is_alias(text), aliases) {
        (false, _) => {
            let id = text.parse::<CauseId>();
            id.map_err(|invalid| bad(word, &invalid.to_string(), hint))
        }
        (true, Some(aliases)) => {
            let id = aliases.resolve(text);
            id.ok_or_else(|| bad(word, "this cluster has no cause with this alias", hint))
        }
        (true, None) => Err(bad(
            word,
            "the alias of a cause works only for listing and counting",
            "run `longhaul instance causes` with the \"read\" permission, and copy the filter that it prints",
        )),
    };
    let causes = word
        .value
        .split(',')
        .map(|it| id_of(it).map(Condition::Cause));
    let causes = causes.collect::<Result<_, _>>()?;
    let test = Test::Failure(Condition::Any(causes));
    Ok(Parsed::new(
        Field::Cause,
        test,
        format!("cause {}", as_typed(word)),
    ))
}

fn canceled(word: &Word) -> Result<Parsed, BadFilter> {
    let (condition, label, negated) = match word.value.to_ascii_lowercase().as_str() {
        "true" | "yes" => (Condition::Canceled, "canceled", "not canceled"),
        "false" | "no" => (Condition::Canceled.negated(), "not canceled", "canceled"),
        _ => {
            let hint = "write canceled:true or canceled:false";
            return Err(bad(word, "the value must be `true` or `false`", hint));
        }
    };
    let parsed = Parsed::new(Field::Canceled, Test::Other(condition), label.to_owned());
    Ok(parsed.or_else(negated.to_owned()))
}

fn root(word: &Word) -> Result<Parsed, BadFilter> {
    let (root, label) = match word.value.to_ascii_lowercase().as_str() {
        "true" | "yes" => (true, "without sub-orchestrations"),
        "false" | "no" => (false, "with sub-orchestrations"),
        _ => return Err(bad(word, "the value must be `true` or `false`", FIELDS)),
    };
    Ok(Parsed::new(Field::Root, Test::Root(root), label.to_owned())
        .or_else("only sub-orchestrations".to_owned()))
}

pub(super) fn bad(word: &Word, reason: &str, hint: &'static str) -> BadFilter {
    BadFilter {
        reason: format!("invalid term `{}`: {reason}", excerpt::of(&word.as_typed)),
        hint,
    }
}

fn instance(word: &Word) -> Result<InstanceId, BadFilter> {
    InstanceId::parse(&word.value)
        .map_err(|invalid| bad(word, &invalid.to_string(), "write the ID of an instance"))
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
