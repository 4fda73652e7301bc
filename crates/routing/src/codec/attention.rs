//! Encodes why instances need attention, and how many do.

use longhaul_engine::InstanceKey;
use longhaul_engine::attention::{Flag, Group, Names, Reason, Summary, Term};
use longhaul_proto::routing::v1 as wire;
use longhaul_types::HubId;
use wire::attention_summary as s;
use wire::attention_term::Listed;

use super::Malformed;
use super::values::{
    id, id_to_wire, key, key_to_wire, shared, text, text_to_wire, timestamp, timestamp_to_wire,
};

/// The last reason in `any_of`. A term has three lists, and a node rejects an unknown reason unless it is in the last one.
const LAST_OF_FIRST_LIST: Reason = Reason::NoWorker;

/// The last reason in `any_of_later`.
const LAST_OF_SECOND_LIST: Reason = Reason::Deadlocked;

fn reason(number: u32) -> Result<Reason, Malformed> {
    Reason::ALL
        .get(number as usize)
        .copied()
        .ok_or(Malformed::Value("a reason for attention"))
}

pub(crate) fn flag_to_wire((key, flag): (InstanceKey, Flag)) -> wire::Flag {
    wire::Flag {
        key: Some(key_to_wire(&key)),
        reason: flag.reason as u32,
        name: text_to_wire(&flag.name),
        since: Some(timestamp_to_wire(flag.since)),
    }
}

pub(crate) fn flag(flag: wire::Flag) -> Result<(InstanceKey, Flag), Malformed> {
    let decoded = Flag {
        reason: reason(flag.reason)?,
        since: timestamp(flag.since)?,
        name: shared(&flag.name, "name")?,
    };
    Ok((key(flag.key)?, decoded))
}

pub(crate) fn term_to_wire(term: &Term) -> wire::AttentionTerm {
    let listed = term.any_of.iter().map(|(reason, name)| Listed {
        reason: *reason as u32,
        name: name.as_deref().map(text_to_wire),
    });
    let (any_of, later): (_, Vec<_>) =
        listed.partition(|it| it.reason <= LAST_OF_FIRST_LIST as u32);
    let (any_of_later, any_of_latest) = later
        .into_iter()
        .partition(|it| it.reason <= LAST_OF_SECOND_LIST as u32);
    wire::AttentionTerm {
        any_of,
        any_of_later,
        any_of_latest,
        negated: term.is_negated,
    }
}

pub(crate) fn term(term: &wire::AttentionTerm) -> Result<Term, Malformed> {
    let latest = term.any_of_latest.iter();
    let latest = latest.filter(|it| reason(it.reason).is_ok());
    let listed = term.any_of.iter().chain(&term.any_of_later).chain(latest);
    let listed = listed.map(|it| {
        let name = it
            .name
            .as_ref()
            .map(|name| text(name, "name"))
            .transpose()?;
        Ok((reason(it.reason)?, name.map(str::to_owned)))
    });
    Ok(Term {
        any_of: listed.collect::<Result<_, Malformed>>()?,
        is_negated: term.negated,
    })
}

pub(crate) fn summary_to_wire(summary: Summary) -> wire::AttentionSummary {
    let reasons = summary.reasons.into_iter().map(|((hub, reason), names)| {
        let groups = names.groups.into_iter().map(|(name, group)| s::Group {
            name: text_to_wire(&name),
            count: group.count,
            first_id: id_to_wire(&group.first.1),
            since: Some(timestamp_to_wire(group.first.0)),
        });
        s::OfReason {
            hub: hub.0,
            reason: reason as u32,
            total: names.total,
            groups: groups.collect(),
        }
    });
    wire::AttentionSummary {
        reasons: reasons.collect(),
        partial: summary.is_partial,
    }
}

pub(crate) fn summary(summary: wire::AttentionSummary) -> Result<Summary, Malformed> {
    let reasons = summary.reasons.into_iter().map(|it| {
        let groups = it.groups.into_iter().map(|group| {
            let first = (timestamp(group.since)?, id(&group.first_id)?);
            Ok((
                shared(&group.name, "name")?,
                Group {
                    count: group.count,
                    first,
                },
            ))
        });
        let names = Names {
            total: it.total,
            groups: groups.collect::<Result<_, Malformed>>()?,
        };
        Ok(((HubId(it.hub), reason(it.reason)?), names))
    });
    Ok(Summary {
        reasons: reasons.collect::<Result<_, Malformed>>()?,
        is_partial: summary.partial,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_reason_stays_in_its_list() {
        let sent = Term {
            any_of: Reason::ALL.map(|it| (it, None)).into(),
            is_negated: false,
        };
        let message = term_to_wire(&sent);
        let first = Vec::from_iter(message.any_of.iter().map(|it| it.reason));
        assert_eq!(first, [0, 1, 2, 3, 4, 5, 6]);
        let second = Vec::from_iter(message.any_of_later.iter().map(|it| it.reason));
        assert_eq!(second, [7]);
        assert_eq!(term(&message), Ok(sent));
    }
}
