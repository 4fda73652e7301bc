//! Encodes the conditions of a search for instances.

use bytes::Bytes;
use longhaul_engine::query::Span;
use longhaul_engine::search::{InstanceSearch, Order, Parent, Tag, Text};
use longhaul_proto::routing::v1 as wire;
use longhaul_types::HubId;
use wire::wanted as w;

use super::Malformed;
use super::values::{id, id_to_wire, span, span_to_wire, statuses, text, text_to_wire};

pub(crate) fn to_wire(search: &InstanceSearch) -> wire::Wanted {
    let version = search.version.as_ref();
    wire::Wanted {
        hub: search.hub.0,
        statuses: search.statuses.bits().into(),
        created: Some(span_to_wire(search.created)),
        id_prefix: text_to_wire(&search.id_prefix),
        names: search.names.iter().map(pattern_to_wire).collect(),
        version: version.map(|version| wire::WantedVersion {
            version: version.as_deref().map(text_to_wire),
        }),
        tags: search.tags.iter().map(tag_to_wire).collect(),
        parent: match &search.parent {
            Parent::Any => None,
            Parent::None => Some(w::Parent::NoParent(w::Nothing {})),
            Parent::Is(parent) => Some(w::Parent::ParentId(id_to_wire(parent))),
        },
        ended: (search.ended != Span::default()).then(|| span_to_wire(search.ended)),
        error_texts: search.errors.iter().map(|it| text_to_wire(it)).collect(),
    }
}

pub(crate) fn from_wire(search: wire::Wanted, order: Order) -> Result<InstanceSearch, Malformed> {
    let version = |version: &wire::WantedVersion| {
        let version = version.version.as_ref();
        version.map(|it| owned(it, "version")).transpose()
    };
    Ok(InstanceSearch {
        hub: HubId(search.hub),
        statuses: statuses(search.statuses)?,
        created: span(search.created)?,
        id_prefix: owned(&search.id_prefix, "prefix")?,
        names: search.names.iter().map(pattern).collect::<Result<_, _>>()?,
        version: search.version.as_ref().map(version).transpose()?,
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
    })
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
