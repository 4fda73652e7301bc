//! Encodes claims, their responses, and notices.

mod leased;
mod pushed;
pub(super) mod stored;

use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use longhaul_dispatch::claims::{
    Ask, ByKind, Claim, Freed, Given, Gone, Notice, PollSeq, Polled, Response,
};
use longhaul_dispatch::{
    Capabilities, EncodedItem, Extensions, Filters, NameFilter, Profile, Suspicion, WorkKind,
};
use longhaul_engine::InstanceKey;
use longhaul_limiter::Priority;
use longhaul_proto::routing::v1 as proto;
use longhaul_types::{HubId, InstanceId};
use prost::Message;

use super::KIND;

pub(super) use leased::{decode_ended, decode_request, encode_request};

/// The reason why a message from another node cannot be decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Malformed {
    #[error(transparent)]
    Message(#[from] prost::DecodeError),
    #[error("{0} is missing")]
    Missing(&'static str),
    #[error("{0} has an invalid value")]
    Value(&'static str),
}

/// Encodes a request, with its first byte.
pub(super) fn encode_ask(ask: Ask) -> Bytes {
    use proto::claim_request::Ask as Wire;
    let ask = match ask {
        Ask::Claim(claim) => Wire::Claim(proto::Claim {
            profile: claim.profile,
            introduction: claim.introduction.map(profile_to_wire),
            stream: claim.stream,
            slots: claim.slots.to_vec(),
            streams: claim.streams.to_vec(),
            gives_credit: claim.gives_credit,
        }),
        Ask::Gone(Gone { streams, profiles }) => Wire::Gone(proto::Gone { streams, profiles }),
        Ask::Returned(returned) => Wire::Returned(pushed::returned_to_wire(returned)),
        Ask::Leased(leased) => Wire::Leased(leased::to_wire(leased)),
        Ask::Stopping(leases) => Wire::Stopping(proto::Stopping {
            leases: leased::reconnecting_to_wire(&leases),
        }),
    };
    let request = proto::ClaimRequest { ask: Some(ask) };
    let mut out = BytesMut::with_capacity(1 + request.encoded_len());
    out.put_u8(KIND);
    request.encode_raw(&mut out);
    out.freeze()
}

/// Decodes a request, without its first byte.
pub(super) fn decode_ask(bytes: Bytes) -> Result<Ask, Malformed> {
    use proto::claim_request::Ask as Wire;
    let request = proto::ClaimRequest::decode(bytes)?;
    Ok(
        match request.ask.ok_or(Malformed::Missing("the request"))? {
            Wire::Claim(claim) => Ask::Claim(Claim {
                profile: claim.profile,
                introduction: claim.introduction.map(profile_from_wire),
                stream: claim.stream,
                slots: by_kind(&claim.slots)?,
                streams: match claim.streams.is_empty() {
                    true => [1; 3],
                    false => by_kind(&claim.streams)?,
                },
                gives_credit: claim.gives_credit,
            }),
            Wire::Gone(proto::Gone { streams, profiles }) => Ask::Gone(Gone { streams, profiles }),
            Wire::Returned(returned) => Ask::Returned(pushed::returned_from_wire(returned)?),
            Wire::Leased(leased) => Ask::Leased(leased::from_wire(leased)?),
            Wire::Stopping(proto::Stopping { leases }) => {
                Ask::Stopping(leased::reconnecting_from_wire(leases)?)
            }
        },
    )
}

pub(super) fn encode_response(response: Response) -> Bytes {
    match response {
        Response::Given(given) => encode_given(given),
        Response::Ended(numbers) => leased::encode_ended(numbers),
        Response::Empty => Bytes::new(),
    }
}

/// Encodes the response to a claim.
fn encode_given(given: Given) -> Bytes {
    let items = given.items.into_iter().map(item_to_wire);
    let kinds = WorkKind::ALL.into_iter().zip(given.kinds);
    let kinds = kinds.filter_map(|(kind, polled)| {
        let Polled {
            poll,
            more,
            unsent,
            rejected,
            waited,
            priority,
            has_left_fan_out,
        } = polled?;
        Some(proto::ClaimedKind {
            kind: kind as u32,
            look: poll.0,
            more,
            unsent,
            rejected,
            waited_millis: u32::try_from(waited.as_millis()).unwrap_or(u32::MAX),
            priority: priority.number(),
            has_left_fan_out,
        })
    });
    let claimed = proto::Claimed {
        items: items.collect(),
        kinds: kinds.collect(),
        tells_ended: given.tells_ended,
    };
    claimed.encode_to_vec().into()
}

/// Decodes the response to a claim. Returns an error if it has more items than slots were requested, or no result for
/// one of the requested kinds.
pub(super) fn decode_given(
    bytes: Bytes,
    hub: HubId,
    slots: ByKind<u32>,
) -> Result<Given, Malformed> {
    let claimed = proto::Claimed::decode(bytes)?;
    let mut given = Given {
        tells_ended: claimed.tells_ended,
        ..Given::default()
    };
    for item in claimed.items {
        given.items.push(item_from_wire(item, hub)?);
    }
    for polled in claimed.kinds {
        let kind = kind_of(polled.kind)?;
        given.kinds[kind as usize] = Some(Polled {
            poll: PollSeq(polled.look),
            more: polled.more,
            unsent: polled.unsent,
            rejected: polled.rejected,
            waited: Duration::from_millis(polled.waited_millis.into()),
            priority: Priority::new(polled.priority).unwrap_or_default(),
            has_left_fan_out: polled.has_left_fan_out,
        });
    }
    let unsaid = |(slots, said): (&u32, &Option<_>)| *slots > 0 && said.is_none();
    if slots.iter().zip(&given.kinds).any(unsaid) {
        return Err(Malformed::Missing("a kind"));
    }
    let mut taken = given.taken().into_iter().zip(slots);
    if taken.any(|(taken, slots)| taken > u64::from(slots)) {
        return Err(Malformed::Value("the number of items"));
    }
    Ok(given)
}

pub(super) fn encode_notice(notice: Notice) -> Bytes {
    use proto::claim_notice::Notice as Wire;
    let notice = match notice {
        Notice::Ready {
            profile,
            kind,
            poll,
            priority,
            passes,
        } => Wire::Ready(proto::Ready {
            profile,
            kind: kind as u32,
            look: poll.0,
            priority: priority.number(),
            passes,
        }),
        Notice::Pushed(pushed) => Wire::Pushed(pushed::to_wire(pushed)),
        Notice::Freed(streams) => {
            let streams = streams
                .into_iter()
                .map(|(stream, freed)| proto::FreedSlots {
                    stream,
                    slots: freed.slots.to_vec(),
                    ended: freed.ended,
                    unanswered: freed.without_response,
                    occupying: freed.occupying,
                });
            Wire::Freed(proto::Freed {
                streams: streams.collect(),
            })
        }
    };
    let notice = Some(notice);
    proto::ClaimNotice { notice }.encode_to_vec().into()
}

pub(super) fn decode_notice(bytes: Bytes) -> Result<Notice, Malformed> {
    use proto::claim_notice::Notice as Wire;
    let notice = proto::ClaimNotice::decode(bytes)?.notice;
    Ok(match notice.ok_or(Malformed::Missing("the notice"))? {
        Wire::Ready(ready) => Notice::Ready {
            profile: ready.profile,
            kind: kind_of(ready.kind)?,
            poll: PollSeq(ready.look),
            priority: Priority::new(ready.priority).unwrap_or_default(),
            passes: ready.passes,
        },
        Wire::Pushed(pushed) => Notice::Pushed(pushed::from_wire(pushed)?),
        Wire::Freed(freed) => {
            let streams = freed.streams.into_iter();
            let streams = streams.map(|freed| {
                let of_stream = Freed {
                    slots: by_kind(&freed.slots)?,
                    ended: freed.ended,
                    without_response: freed.unanswered,
                    occupying: freed.occupying,
                };
                Ok((freed.stream, of_stream))
            });
            Notice::Freed(streams.collect::<Result<_, Malformed>>()?)
        }
    })
}

fn item_to_wire(item: EncodedItem) -> proto::ClaimedItem {
    proto::ClaimedItem {
        kind: item.kind as u32,
        completion_token: item.token,
        instance_id: item.key.id.as_str().to_owned(),
        work_item: item.bytes,
        suspicion: item.suspicion.number(),
    }
}

fn item_from_wire(item: proto::ClaimedItem, hub: HubId) -> Result<EncodedItem, Malformed> {
    Ok(EncodedItem {
        kind: kind_of(item.kind)?,
        token: item.completion_token,
        key: InstanceKey::new(hub, InstanceId::trusted(item.instance_id)),
        bytes: item.work_item,
        suspicion: Suspicion::of_number(item.suspicion),
    })
}

fn kind_of(number: u32) -> Result<WorkKind, Malformed> {
    let kind = WorkKind::ALL
        .into_iter()
        .find(|kind| *kind as u32 == number);
    kind.ok_or(Malformed::Value("a kind"))
}

fn by_kind(numbers: &[u32]) -> Result<ByKind<u32>, Malformed> {
    let numbers = numbers.try_into();
    numbers.map_err(|_| Malformed::Value("a list by kind"))
}

fn profile_to_wire(profile: Profile) -> proto::ClaimProfile {
    let names = |filters: Vec<NameFilter>| {
        let filters = filters.into_iter();
        let wire = |NameFilter { name, versions }| proto::ClaimFilter { name, versions };
        filters.map(wire).collect()
    };
    proto::ClaimProfile {
        hub_id: profile.hub.0,
        filters: profile.filters.map(|filters| proto::ClaimFilters {
            orchestrations: names(filters.orchestrations),
            activities: names(filters.activities),
            entities: names(filters.entities),
        }),
        history_streaming: profile.capabilities.history_streaming,
        computes_turns: profile.capabilities.computes_turns,
        message_bytes_max: profile.capabilities.message_bytes_max,
        accepts_task_aliases: profile.capabilities.accepts_task_aliases,
        schedules: profile.capabilities.extensions.schedules,
        large_payloads: profile.capabilities.extensions.large_payloads,
    }
}

fn profile_from_wire(profile: proto::ClaimProfile) -> Profile {
    let names = |filters: Vec<proto::ClaimFilter>| {
        let filters = filters.into_iter();
        let filter = |proto::ClaimFilter { name, versions }| NameFilter { name, versions };
        filters.map(filter).collect()
    };
    Profile {
        hub: HubId(profile.hub_id),
        filters: profile.filters.map(|filters| Filters {
            orchestrations: names(filters.orchestrations),
            activities: names(filters.activities),
            entities: names(filters.entities),
        }),
        capabilities: Capabilities {
            history_streaming: profile.history_streaming,
            computes_turns: profile.computes_turns,
            message_bytes_max: profile.message_bytes_max,
            accepts_task_aliases: profile.accepts_task_aliases,
            extensions: Extensions {
                schedules: profile.schedules,
                large_payloads: profile.large_payloads,
            },
        },
    }
}

#[cfg(test)]
mod tests;
