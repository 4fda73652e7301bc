//! Completion tokens. They are opaque to workers, cannot be guessed or changed, and differ for every lease.
//!
//! ```text
//!   base64url, not padded:  lease (8) ‖ nonce (8) ‖ tag (16) ‖ instance id
//! ```
//!
//! The tag also covers the instance's partition before any split, the task hub of the caller and the kind of work, which
//! are not in the text. So every node of the cluster can check a token. A token that is used in another hub or for
//! another kind of work is unknown.
//!
//! While the server exports spans, a dot and the work item's `traceparent` follow. They tell any node that receives the completion
//! whether to sample its span. The tag does not cover them, because a caller can send any `traceparent` in a header, too.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use longhaul_engine::InstanceKey;
use longhaul_types::{HubId, InstanceId, PartitionCount, PartitionId, TraceParent, limits};

use crate::lease::token_mac::{TAG_BYTES, TokenMac};
use crate::{LeaseId, WorkKind};

/// Maximum length of a token. A character of an instance id has at most four bytes.
const TOKEN_CHARS_MAX: usize = (16 + TAG_BYTES + 4 * limits::INSTANCE_ID_CHARS_MAX).div_ceil(3) * 4;

/// Creates and checks the completion tokens of a cluster.
#[derive(Clone, Debug)]
pub struct Tokens(TokenMac);

impl Tokens {
    /// Creates the tokens of the cluster that has this key.
    pub fn new(key: &[u8; 32]) -> Self {
        Self(TokenMac::new(key, "completion token"))
    }

    /// Creates the token of a lease.
    pub fn issue(
        &self,
        partition: PartitionId,
        kind: WorkKind,
        key: &InstanceKey,
        lease: LeaseId,
    ) -> String {
        let id = key.id.as_str().as_bytes();
        let bound = bound(partition, key.hub, kind, lease);
        let tag = self.0.tag(&[&bound, id]);
        let mut bytes = Vec::with_capacity(16 + TAG_BYTES + id.len());
        bytes.extend(lease.number.to_be_bytes());
        bytes.extend(lease.nonce.to_be_bytes());
        bytes.extend(tag);
        bytes.extend(id);
        URL_SAFE_NO_PAD.encode(bytes)
    }

    /// Returns the instance and the lease of a token, or `None` if the token was not created for this hub and kind of
    /// work.
    pub fn open(
        &self,
        count: PartitionCount,
        hub: HubId,
        kind: WorkKind,
        token: &str,
    ) -> Option<(InstanceKey, LeaseId)> {
        let Text { lease, tag, id } = Text::read(token)?;
        let bound = bound(count.partition_of(hub, &id), hub, kind, lease);
        let fits = self.0.fits(&tag, &[&bound, id.as_str().as_bytes()]);
        fits.then(|| (InstanceKey::new(hub, id), lease))
    }

    /// Returns the lease that a token names. Does not check whether the token is genuine.
    pub fn named_lease(token: &str) -> Option<LeaseId> {
        Some(Text::read(token)?.lease)
    }

    /// Returns the instance that a token names. Does not check whether the token is genuine.
    pub fn instance(token: &str) -> Option<InstanceId> {
        Some(Text::read(token)?.id)
    }

    /// Adds the trace context of its work item to a token.
    pub(crate) fn add_trace(token: &mut String, trace: TraceParent) {
        *token = format!("{token}.{trace}");
    }

    /// Returns the `traceparent` that a token carries. Does not check whether the token is genuine.
    pub fn trace(token: &str) -> Option<&str> {
        split_trace(token).1
    }
}

/// Returns a token without its `traceparent`, and the latter.
fn split_trace(token: &str) -> (&str, Option<&str>) {
    match token.split_once('.') {
        Some((rest, trace)) if TraceParent::parse(trace).is_some() => (rest, Some(trace)),
        _ => (token, None),
    }
}

/// The content of a token that was not checked yet.
struct Text {
    lease: LeaseId,
    tag: [u8; TAG_BYTES],
    id: InstanceId,
}

impl Text {
    fn read(token: &str) -> Option<Self> {
        let (token, _) = split_trace(token);
        if token.len() > TOKEN_CHARS_MAX {
            return None;
        }
        let bytes = URL_SAFE_NO_PAD.decode(token).ok()?;
        let (number, rest) = bytes.split_first_chunk()?;
        let (nonce, rest) = rest.split_first_chunk()?;
        let (tag, id) = rest.split_first_chunk()?;
        Some(Self {
            lease: LeaseId {
                number: u64::from_be_bytes(*number),
                nonce: u64::from_be_bytes(*nonce),
            },
            tag: *tag,
            id: InstanceId::trusted(std::str::from_utf8(id).ok()?),
        })
    }
}

/// Returns the bytes that the tag covers in addition to the instance id, which follows them.
fn bound(partition: PartitionId, hub: HubId, kind: WorkKind, lease: LeaseId) -> [u8; 23] {
    let mut bound = [0; 23];
    bound[..2].copy_from_slice(&partition.0.to_be_bytes());
    bound[2..6].copy_from_slice(&hub.0.to_be_bytes());
    bound[6] = kind as u8;
    bound[7..15].copy_from_slice(&lease.number.to_be_bytes());
    bound[15..].copy_from_slice(&lease.nonce.to_be_bytes());
    bound
}

#[cfg(test)]
mod tests {
    use super::*;

    const HUB: HubId = HubId(5);
    const KIND: WorkKind = WorkKind::Activity;
    const LEASE: LeaseId = LeaseId {
        number: 77,
        nonce: u64::MAX - 3,
    };

    fn count() -> PartitionCount {
        PartitionCount::new(8).expect("a power of two")
    }

    fn tokens() -> Tokens {
        Tokens::new(&[9; 32])
    }

    fn token(id: &str) -> (InstanceKey, String) {
        let key = InstanceKey::new(HUB, InstanceId::trusted(id));
        let partition = count().partition_of(HUB, &key.id);
        (key.clone(), tokens().issue(partition, KIND, &key, LEASE))
    }

    #[test]
    fn tokens_lead_back_to_their_lease() {
        let longest = "🜂".repeat(limits::INSTANCE_ID_CHARS_MAX);
        for id in [
            "a",
            "0b3c3d9f6a0e4b7c8d9e0f1a2b3c4d5e",
            "@counter@a b",
            &longest,
        ] {
            let (key, token) = token(id);
            let opened = tokens().open(count(), HUB, KIND, &token);
            assert_eq!(opened, Some((key, LEASE)), "{id}");
        }
    }

    #[test]
    fn a_token_can_carry_a_trace_context() {
        let (key, mut token) = token("a.b");
        assert_eq!(Tokens::trace(&token), None);
        let trace = TraceParent::start("seed", 0);
        Tokens::add_trace(&mut token, trace);
        assert_eq!(Tokens::trace(&token), Some(trace.to_string().as_str()));
        assert_eq!(
            tokens().open(count(), HUB, KIND, &token),
            Some((key, LEASE))
        );
        assert_eq!(
            tokens().open(count(), HUB, KIND, &format!("{token}0")),
            None
        );
    }

    #[test]
    fn a_token_is_good_for_one_hub_one_kind_and_one_cluster() {
        let (_, token) = token("a");
        let open = |tokens: Tokens, hub, kind| tokens.open(count(), hub, kind, &token);
        assert!(open(tokens(), HUB, KIND).is_some());
        assert_eq!(open(tokens(), HubId(6), KIND), None);
        assert_eq!(open(tokens(), HUB, WorkKind::Orchestration), None);
        assert_eq!(open(tokens(), HUB, WorkKind::Entity), None);
        assert_eq!(open(Tokens::new(&[8; 32]), HUB, KIND), None);
    }

    #[test]
    fn tokens_of_two_leases_cannot_be_combined() {
        let key = InstanceKey::new(HUB, InstanceId::trusted("a"));
        let partition = count().partition_of(HUB, &key.id);
        let of = |number| {
            let lease = LeaseId { number, ..LEASE };
            let token = tokens().issue(partition, KIND, &key, lease);
            URL_SAFE_NO_PAD.decode(token).expect("base64url")
        };
        let (one, two) = (of(1), of(2));
        let mixed = URL_SAFE_NO_PAD.encode([&one[..16], &two[16..]].concat());
        assert_eq!(tokens().open(count(), HUB, KIND, &mixed), None);
        let whole = URL_SAFE_NO_PAD.encode(&two);
        assert!(tokens().open(count(), HUB, KIND, &whole).is_some());
    }

    #[test]
    fn a_changed_or_cut_text_is_nothing() {
        let (_, token) = token("order-1");
        for index in 0..token.len() {
            for other in ["A", "b", "7", "-", "=", "é", ""] {
                let mut changed = token.clone();
                changed.replace_range(index..=index, other);
                if changed != token {
                    let opened = tokens().open(count(), HUB, KIND, &changed);
                    assert_eq!(opened, None, "{other:?} at {index}");
                }
            }
        }
        for end in 0..token.len() {
            assert_eq!(tokens().open(count(), HUB, KIND, &token[..end]), None);
        }
        for text in [format!("{token}A"), "x".repeat(1 << 20)] {
            assert_eq!(tokens().open(count(), HUB, KIND, &text), None);
        }
    }
}
