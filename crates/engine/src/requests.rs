//! Recent requests of clients that took effect, by which repetitions are recognised.

mod call;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use longhaul_types::Timestamp;

use crate::effects::Reply;

pub use call::Call;

/// Identifies a request of a client. It stays the same when a node sends the request again. It is drawn at random, or
/// made from a [`Call`] if the client's gRPC library may repeat the request, too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u128);

/// The last requests that took effect. They are kept for [`RecentRequests::AGE_MAX`], at most
/// [`RecentRequests::COUNT_MAX`] of them. The newest [`RecentRequests::COUNT_MIN`] are kept however old they are.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecentRequests {
    /// Oldest first.
    order: VecDeque<(Timestamp, RequestId)>,
    known: BTreeMap<RequestId, Option<Purged>>,
}

/// The outcome of a request to purge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Purged {
    /// Number of deleted instances and entities.
    pub count: u32,
    /// Number of instances that were left because they had not ended.
    pub live: u32,
}

impl RecentRequests {
    /// How long a request is remembered. Clients give up repeating it much earlier.
    pub const AGE_MAX: Duration = Duration::from_secs(60);
    /// Maximum number of remembered requests: more than a partition can take in ten seconds.
    pub const COUNT_MAX: usize = 16_384;
    /// Number of requests that are remembered however old they seem. A new leader's clock may be far ahead of the last
    /// one's, and the requests whose replies were lost with the last leader are the newest.
    pub const COUNT_MIN: usize = 256;

    /// Returns whether a request took effect.
    #[must_use]
    pub fn contains(&self, request: RequestId) -> bool {
        self.known.contains_key(&request)
    }

    /// Returns the reply to a request that took effect.
    #[must_use]
    pub fn reply(&self, request: RequestId) -> Option<Reply> {
        let purged = self.known.get(&request)?;
        Some(
            purged.map_or(Reply::Done, |Purged { count, live }| Reply::Purged {
                count,
                live,
            }),
        )
    }

    /// Returns whether a [`Call`] with this content took effect.
    #[must_use]
    pub fn has_call(&self, content: u64) -> bool {
        let low = RequestId(u128::from(content) << 64);
        let high = RequestId(low.0 | u128::from(u64::MAX));
        let mut known = self.known.range(low..=high);
        known.any(|(request, _)| request.call().is_some())
    }

    /// Records the reply to a request. `at` must not be before the time of any earlier one. Only requests that took
    /// effect are remembered, because a rejected one may succeed when it is repeated. Does nothing if the request is
    /// known.
    pub fn note(&mut self, at: Timestamp, request: RequestId, reply: &Reply) {
        let purged = match *reply {
            Reply::Done | Reply::Replaced => None,
            Reply::Purged { count, live } if count > 0 => Some(Purged { count, live }),
            _ => return,
        };
        if self.add(at, request, purged) {
            self.forget(at);
        }
    }

    /// Adds a request from [`RecentRequests::iter`], in the same order. Returns `false` if it is known.
    pub fn add(&mut self, at: Timestamp, request: RequestId, purged: Option<Purged>) -> bool {
        let is_new = !self.known.contains_key(&request);
        if is_new {
            self.known.insert(request, purged);
            self.order.push_back((at, request));
        }
        is_new
    }

    /// Forgets requests that are too old at `now`, and the oldest ones if there are too many.
    pub fn forget(&mut self, now: Timestamp) {
        while let Some((at, request)) = self.order.front() {
            let count = self.order.len();
            let is_old = now.since(*at) > Self::AGE_MAX && count > Self::COUNT_MIN;
            if !is_old && count <= Self::COUNT_MAX {
                break;
            }
            self.known.remove(request);
            self.order.pop_front();
        }
    }

    /// Returns all requests, oldest first, each with its outcome if it was a purge.
    pub fn iter(&self) -> impl Iterator<Item = (Timestamp, RequestId, Option<Purged>)> {
        let order = self.order.iter();
        order.map(|(at, request)| (*at, *request, self.known.get(request).copied().flatten()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Timestamp {
        Timestamp::EPOCH + Duration::from_secs(seconds)
    }

    fn note(recent: &mut RecentRequests, seconds: u64, request: u128) {
        recent.note(at(seconds), RequestId(request), &Reply::Done);
    }

    fn knows(recent: &RecentRequests, request: u128) -> bool {
        recent.reply(RequestId(request)).is_some()
    }

    #[test]
    fn a_request_is_known_for_its_time_and_not_a_moment_longer() {
        let mut recent = RecentRequests::default();
        note(&mut recent, 10, 1);
        let others = 2..2 + RecentRequests::COUNT_MIN as u128;
        for other in others.clone() {
            note(&mut recent, 20, other);
        }
        note(&mut recent, 30, 1);
        recent.forget(at(70));
        assert!(knows(&recent, 1));
        recent.forget(at(70) + Duration::from_nanos(1));
        assert!(!knows(&recent, 1));
        let left = recent.iter().map(|(at, request, _)| (at, request.0));
        assert!(left.eq(others.map(|other| (at(20), other))));
    }

    #[test]
    fn the_newest_are_known_despite_a_wrong_clock() {
        let mut recent = RecentRequests::default();
        note(&mut recent, 10, 1);
        recent.forget(at(1_000_000));
        assert!(knows(&recent, 1));
    }

    #[test]
    fn the_oldest_of_too_many_are_forgotten() {
        let mut recent = RecentRequests::default();
        let many = RecentRequests::COUNT_MAX as u128 + 5;
        for number in 0..many {
            note(&mut recent, 1, number);
        }
        assert_eq!(recent.iter().count(), RecentRequests::COUNT_MAX);
        assert!(!knows(&recent, 4));
        assert!(knows(&recent, 5));
    }

    #[test]
    fn a_repetition_gets_the_same_reply_and_rejections_are_not_remembered() {
        let mut recent = RecentRequests::default();
        let purged = |count| Reply::Purged { count, live: 1 };
        for (request, reply) in [
            (1, Reply::Done),
            (2, purged(3)),
            (3, purged(0)),
            (4, Reply::NotFound),
        ] {
            recent.note(at(7), RequestId(request), &reply);
        }
        let replies = [1, 2, 3, 4].map(|request| recent.reply(RequestId(request)));
        assert_eq!(replies, [Some(Reply::Done), Some(purged(3)), None, None]);
    }

    #[test]
    fn listed_requests_can_be_restored() {
        let mut recent = RecentRequests::default();
        for number in [5, 1, 9] {
            note(&mut recent, 7, number);
        }
        recent.note(at(8), RequestId(2), &Reply::Purged { count: 4, live: 0 });
        let mut again = RecentRequests::default();
        for (at, request, purged) in recent.iter() {
            assert!(again.add(at, request, purged));
        }
        assert_eq!(again, recent);
        assert!(!again.add(at(9), RequestId(9), None), "it is known");
    }
}
