//! Tests that messages are decoded as they were encoded.

use longhaul_dispatch::claims::{Leased, LeasedByStream, Pushed, Returned};
use longhaul_dispatch::{LeaseHolder, LeaseId, NameFilter, StreamLease};
use longhaul_types::PartitionId;
use proptest::{collection, option, prelude::*};

use super::*;

const HUB: HubId = HubId(7);

fn names() -> impl Strategy<Value = Vec<NameFilter>> {
    let filter = ("[a-z]{0,8}", collection::vec("[0-9.]{0,4}", 0..3));
    let filter = filter.prop_map(|(name, versions)| NameFilter { name, versions });
    collection::vec(filter, 0..4)
}

fn profile() -> impl Strategy<Value = Profile> {
    let filters = (names(), names(), names());
    let filters = filters.prop_map(|(orchestrations, activities, entities)| Filters {
        orchestrations,
        activities,
        entities,
    });
    let can = (
        any::<bool>(),
        any::<bool>(),
        option::of(any::<u32>()),
        any::<bool>(),
    );
    let parts = (any::<u32>(), option::of(filters), can, any::<[bool; 2]>());
    parts.prop_map(
        |(
            hub,
            filters,
            (history_streaming, computes_turns, message_bytes_max, accepts_task_aliases),
            [schedules, large_payloads],
        )| Profile {
            hub: HubId(hub),
            filters,
            capabilities: Capabilities {
                history_streaming,
                computes_turns,
                message_bytes_max,
                accepts_task_aliases,
                extensions: Extensions {
                    schedules,
                    large_payloads,
                },
            },
        },
    )
}

fn ask() -> impl Strategy<Value = Ask> {
    let claim = (
        any::<u64>(),
        option::of(profile()),
        any::<u64>(),
        any::<[ByKind<u32>; 2]>(),
        any::<bool>(),
    );
    let claim = claim.prop_map(
        |(profile, introduction, stream, [slots, streams], gives_credit)| {
            Ask::Claim(Claim {
                profile,
                introduction,
                stream,
                slots,
                streams,
                gives_credit,
            })
        },
    );
    let numbers = || collection::vec(any::<u64>(), 0..4);
    let gone = (numbers(), numbers());
    let gone = gone.prop_map(|(streams, profiles)| Ask::Gone(Gone { streams, profiles }));
    let lease = (".{1,8}", any::<u64>(), any::<u64>());
    let lease = lease.prop_map(|(id, number, nonce)| (id, LeaseId::from_parts(number, nonce)));
    let stream = (any::<u64>(), profile(), collection::vec(lease, 0..4));
    let stream = stream.prop_map(|(stream, profile, leases)| {
        let leases = leases.into_iter().map(|(id, lease)| StreamLease {
            key: InstanceKey::new(profile.hub, InstanceId::trusted(id)),
            id: lease,
            holder: LeaseHolder::Stream(stream),
            doubt_max: (stream % 2 == 0).then(|| Duration::from_secs(stream >> 40)),
        });
        LeasedByStream {
            stream,
            leases: leases.collect(),
            profile,
        }
    });
    let leased = (any::<u16>(), collection::vec(stream, 0..3));
    let leased = leased.prop_map(|(partition, streams)| {
        Ask::Leased(Leased {
            partition: PartitionId(partition),
            streams,
            reconnecting: Vec::new(),
        })
    });
    let returned = (any::<u64>(), kind(), collection::vec(".{0,8}", 0..3));
    let returned = returned.prop_map(|(stream, kind, tokens)| {
        Ask::Returned(Returned {
            stream,
            kind,
            tokens,
        })
    });
    prop_oneof![
        claim,
        gone,
        leased,
        returned,
        Just(Ask::Stopping(Vec::new()))
    ]
}

fn kind() -> impl Strategy<Value = WorkKind> {
    prop::sample::select(&WorkKind::ALL[..])
}

fn items() -> impl Strategy<Value = Vec<EncodedItem>> {
    let item = (
        kind(),
        ".{0,8}",
        ".{1,8}",
        collection::vec(any::<u8>(), 0..16),
        0..3_u32,
    );
    let item = item.prop_map(|(kind, token, id, bytes, suspicion)| EncodedItem {
        suspicion: Suspicion::of_number(suspicion),
        kind,
        token,
        key: InstanceKey::new(HUB, InstanceId::trusted(id)),
        bytes: bytes.into(),
    });
    collection::vec(item, 0..6)
}

fn notice() -> impl Strategy<Value = Notice> {
    let ready = (any::<u64>(), kind(), any::<u64>());
    let ready = ready.prop_map(|(profile, kind, poll)| Notice::Ready {
        passes: poll % 2 == 0,
        priority: Priority::FIRST,
        profile,
        kind,
        poll: PollSeq(poll),
    });
    let freed = (any::<ByKind<u32>>(), collection::vec(any::<u64>(), 0..4));
    let freed = (freed, any::<u32>()).prop_map(|((slots, ended), without_response)| Freed {
        slots,
        occupying: ended.iter().skip(1).copied().collect(),
        ended,
        without_response,
    });
    let freed = collection::btree_map(any::<u64>(), freed, 0..4);
    let pushed = (any::<u64>(), kind(), items(), any::<u32>());
    let pushed = pushed.prop_map(|(stream, kind, mut items, unsent)| {
        items.retain(|item| item.kind == kind);
        Notice::Pushed(Pushed {
            stream,
            hub: HUB,
            kind,
            items,
            unsent,
        })
    });
    prop_oneof![ready, pushed, freed.prop_map(Notice::Freed)]
}

fn polled(poll: u64, more: bool, unsent: u32) -> Polled {
    let poll = PollSeq(poll);
    Polled {
        priority: Priority::LAST,
        poll,
        more,
        unsent,
        rejected: unsent > 1,
        has_left_fan_out: more && unsent == 0,
        waited: Duration::from_millis(poll.0 % 100_000),
    }
}

proptest! {
    #[test]
    fn requests_and_notices_are_decoded_as_encoded(ask in ask(), notice in notice()) {
        let bytes = encode_ask(ask.clone());
        prop_assert_eq!(bytes[0], KIND);
        prop_assert_eq!(decode_ask(bytes.slice(1..)), Ok(ask));
        prop_assert_eq!(decode_notice(encode_notice(notice.clone())), Ok(notice));
    }

    #[test]
    fn responses_are_decoded_as_encoded_if_they_have_no_more_items_than_requested(
        items in items(),
        polls in any::<ByKind<(u64, bool, u8)>>(),
        room in any::<ByKind<bool>>(),
        tells_ended: bool,
    ) {
        let kinds = polls.map(|(poll, more, unsent)| Some(polled(poll, more, unsent.into())));
        let given = Given {
            items,
            kinds,
            tells_ended,
        };
        let exact = given.taken().map(|taken| u32::try_from(taken).expect("few"));
        let mut slots = exact;
        for (slots, room) in slots.iter_mut().zip(room) {
            *slots += u32::from(room);
        }
        let bytes = encode_given(given.clone());
        prop_assert_eq!(decode_given(bytes.clone(), HUB, slots), Ok(given));
        for kind in 0..3 {
            if exact[kind] > 0 {
                let mut fewer = exact;
                fewer[kind] -= 1;
                let rejected = decode_given(bytes.clone(), HUB, fewer);
                prop_assert_eq!(rejected, Err(Malformed::Value("the number of items")));
            }
        }
    }

    #[test]
    fn decoding_any_bytes_does_not_panic(bytes in collection::vec(any::<u8>(), 0..100)) {
        let bytes = Bytes::from(bytes);
        let _ = decode_ask(bytes.clone());
        let _ = decode_notice(bytes.clone());
        let _ = decode_given(bytes, HUB, [3; 3]);
    }
}

#[test]
fn a_response_needs_a_result_for_each_requested_kind() {
    let said = [None, Some(polled(1, false, 0)), None];
    let bytes = encode_given(Given {
        items: Vec::new(),
        kinds: said,
        tells_ended: true,
    });
    assert!(decode_given(bytes.clone(), HUB, [0, 5, 0]).is_ok());
    let silent = decode_given(bytes, HUB, [1, 5, 0]);
    assert_eq!(silent, Err(Malformed::Missing("a kind")));
}
