//! Encodes the conditions of a search for instances.

use std::time::Duration;

use bytes::Bytes;
use longhaul_engine::attention::Selector;
use longhaul_engine::cause::{CauseId, Kept};
use longhaul_engine::query::Span;
use longhaul_engine::search::{Condition, InstanceSearch, Order, Parent, Tag, Text};
use longhaul_proto::routing::v1 as wire;
use longhaul_types::HubId;
use wire::wanted as w;
use wire::wanted_condition::{self as c, Test};

use super::values::{
    id, id_to_wire, optional_timestamp, required, span, span_to_wire, statuses, text, text_to_wire,
    timestamp, timestamp_to_wire,
};
use super::{Malformed, attention};

pub(crate) fn to_wire(search: &InstanceSearch) -> wire::Wanted {
    wire::Wanted {
        hub: search.hub.0,
        statuses: search.statuses.bits().into(),
        created: Some(span_to_wire(search.created)),
        id_prefix: text_to_wire(&search.id_prefix),
        names: search.names.iter().map(pattern_to_wire).collect(),
        version: search
            .version
            .as_ref()
            .map(|it| version_to_wire(it.as_deref())),
        attention: search
            .attention
            .terms
            .iter()
            .map(attention::term_to_wire)
            .collect(),
        attention_as_of: search.attention.as_of.map(timestamp_to_wire),
        attention_is_recheck: search.attention.is_recheck,
        tags: search.tags.iter().map(tag_to_wire).collect(),
        parent: match &search.parent {
            Parent::Any => None,
            Parent::None => Some(w::Parent::NoParent(w::Nothing {})),
            Parent::Is(parent) => Some(w::Parent::ParentId(id_to_wire(parent))),
        },
        ended: (search.ended != Span::default()).then(|| span_to_wire(search.ended)),
        error_texts: search.errors.iter().map(|it| text_to_wire(it)).collect(),
        conditions: search.conditions.iter().map(condition_to_wire).collect(),
    }
}

pub(crate) fn from_wire(search: wire::Wanted, order: Order) -> Result<InstanceSearch, Malformed> {
    Ok(InstanceSearch {
        hub: HubId(search.hub),
        statuses: statuses(search.statuses)?,
        created: span(search.created)?,
        id_prefix: owned(&search.id_prefix, "prefix")?,
        names: search.names.iter().map(pattern).collect::<Result<_, _>>()?,
        version: search.version.as_ref().map(version).transpose()?,
        attention: Selector {
            terms: search
                .attention
                .iter()
                .map(attention::term)
                .collect::<Result<_, _>>()?,
            as_of: optional_timestamp(search.attention_as_of)?,
            is_recheck: search.attention_is_recheck,
        },
        tags: search.tags.iter().map(tag).collect::<Result<_, _>>()?,
        parent: match &search.parent {
            None => Parent::Any,
            Some(w::Parent::NoParent(_)) => Parent::None,
            Some(w::Parent::ParentId(parent)) => Parent::Is(id(parent)?),
        },
        ended: match search.ended {
            None => Span::default(),
            ended => span(ended)?,
        },
        order,
        errors: search
            .error_texts
            .iter()
            .map(|text| owned(text, "error text"))
            .collect::<Result<_, _>>()?,
        conditions: conditions(search.conditions)?,
    })
}

fn condition_to_wire(condition: &Condition) -> wire::WantedCondition {
    let test = match condition {
        Condition::Cause(cause) => Test::Cause(c::Cause {
            hash: cause.hash,
            kept: cause.kept.0,
        }),
        Condition::LongerThan { duration, now } => Test::LongerThan(c::LongerThan {
            limit_nanos: u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX),
            now: Some(timestamp_to_wire(*now)),
        }),
        Condition::Custom(text) => Test::CustomText(text_to_wire(text)),
        Condition::Input(text) => Test::InputText(text_to_wire(text)),
        Condition::Error(text) => Test::ErrorText(text_to_wire(text)),
        Condition::LastError(text) => Test::LastErrorText(text_to_wire(text)),
        Condition::Id(id) => Test::Id(pattern_to_wire(id)),
        Condition::Name(name) => Test::Name(pattern_to_wire(name)),
        Condition::Version(version) => Test::Version(version_to_wire(version.as_deref())),
        Condition::Tag(tag) => Test::Tag(tag_to_wire(tag)),
        Condition::Parent(Parent::Any) => Test::AnyParent(w::Nothing {}),
        Condition::Parent(Parent::None) => Test::NoParent(w::Nothing {}),
        Condition::Parent(Parent::Is(parent)) => Test::ParentId(id_to_wire(parent)),
        Condition::Created(span) => Test::Created(span_to_wire(*span)),
        Condition::Ended(span) => Test::Ended(span_to_wire(*span)),
        Condition::Canceled => Test::Canceled(w::Nothing {}),
        Condition::Any(any) => Test::AnyOf(c::AnyOf {
            conditions: any.iter().map(condition_to_wire).collect(),
        }),
        Condition::Not(negated) => Test::Negated(Box::new(condition_to_wire(negated))),
    };
    wire::WantedCondition { test: Some(test) }
}

fn conditions(encoded: Vec<wire::WantedCondition>) -> Result<Vec<Condition>, Malformed> {
    encoded.into_iter().map(condition).collect()
}

/// Decodes a condition. An unknown one is an error, because ignoring it would select too many instances.
fn condition(encoded: wire::WantedCondition) -> Result<Condition, Malformed> {
    Ok(match required(encoded.test, "condition")? {
        Test::Cause(cause) => Condition::Cause(CauseId {
            hash: cause.hash,
            kept: Kept(cause.kept),
        }),
        Test::LongerThan(longer) => Condition::LongerThan {
            duration: Duration::from_nanos(longer.limit_nanos),
            now: timestamp(longer.now)?,
        },
        Test::CustomText(text) => Condition::Custom(owned(&text, "custom status text")?),
        Test::InputText(text) => Condition::Input(owned(&text, "input text")?),
        Test::ErrorText(text) => Condition::Error(owned(&text, "error text")?),
        Test::LastErrorText(text) => Condition::LastError(owned(&text, "last error text")?),
        Test::Id(id) => Condition::Id(pattern(&id)?),
        Test::Name(name) => Condition::Name(pattern(&name)?),
        Test::Version(wanted) => Condition::Version(version(&wanted)?),
        Test::Tag(wanted) => Condition::Tag(tag(&wanted)?),
        Test::AnyParent(_) => Condition::Parent(Parent::Any),
        Test::NoParent(_) => Condition::Parent(Parent::None),
        Test::ParentId(parent) => Condition::Parent(Parent::Is(id(&parent)?)),
        Test::Created(created) => Condition::Created(span(Some(created))?),
        Test::Ended(ended) => Condition::Ended(span(Some(ended))?),
        Test::Canceled(_) => Condition::Canceled,
        Test::AnyOf(any) => Condition::Any(conditions(any.conditions)?),
        Test::Negated(negated) => Condition::Not(Box::new(condition(*negated)?)),
    })
}

fn version_to_wire(version: Option<&str>) -> wire::WantedVersion {
    wire::WantedVersion {
        version: version.map(text_to_wire),
    }
}

fn version(wanted: &wire::WantedVersion) -> Result<Option<String>, Malformed> {
    let version = wanted.version.as_ref();
    version.map(|it| owned(it, "version")).transpose()
}

fn pattern_to_wire(pattern: &Text) -> wire::TextPattern {
    let (text, beginning) = match pattern {
        Text::Exact(text) => (text, false),
        Text::Beginning(text) => (text, true),
    };
    wire::TextPattern {
        text: text_to_wire(text),
        beginning,
    }
}

fn pattern(pattern: &wire::TextPattern) -> Result<Text, Malformed> {
    let text = owned(&pattern.text, "pattern")?;
    Ok(match pattern.beginning {
        true => Text::Beginning(text),
        false => Text::Exact(text),
    })
}

fn tag_to_wire(tag: &Tag) -> wire::WantedTag {
    wire::WantedTag {
        key: text_to_wire(&tag.key),
        value: tag.value.as_ref().map(pattern_to_wire),
    }
}

fn tag(tag: &wire::WantedTag) -> Result<Tag, Malformed> {
    Ok(Tag {
        key: owned(&tag.key, "tag")?,
        value: tag.value.as_ref().map(pattern).transpose()?,
    })
}

fn owned(bytes: &Bytes, name: &'static str) -> Result<String, Malformed> {
    text(bytes, name).map(str::to_owned)
}
