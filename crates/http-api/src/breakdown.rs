//! Counts instances by status, and failed ones by cause.

mod steps;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use longhaul_engine::InstanceView;
use longhaul_engine::cause::{self, CauseId, Kept, Pattern};
use longhaul_engine::search::Order;
use longhaul_http_types::{Cause, Status, Time};
use longhaul_types::{InstanceId, Timestamp};

use crate::render;
pub(crate) use steps::{add_other_failed_steps, add_steps};

/// Maximum number of causes in a response.
const CAUSES_MAX: usize = 50;
/// Maximum number of different causes that are counted. Messages can differ in each instance.
const COUNTED_MAX: usize = 5_000;
/// Maximum number of names for a cause.
const NAMES_MAX: usize = 10;
/// Maximum number of causes into which the values divide errors that have the same fixed text.
const VARIANTS_MAX: usize = 4;
/// Minimum average size of these causes. Values that are rarer may be ids.
const VARIANT_INSTANCES_MIN: usize = 3;

/// The counts so far.
#[derive(Debug, Default)]
pub(crate) struct CauseCounts {
    pub(crate) total: u64,
    pub(crate) by_status: BTreeMap<Status, u64>,
    /// The failed instances, by the fixed text of their errors.
    failed: HashMap<CauseId, Vec<Failed>>,
}

/// A failed instance.
#[derive(Debug)]
struct Failed {
    id: InstanceId,
    name: Arc<str>,
    created_at: Timestamp,
    ended_at: Timestamp,
    error: Pattern,
}

impl CauseCounts {
    pub(crate) fn add(&mut self, view: &InstanceView) {
        let status = render::status(view.status);
        self.total += 1;
        *self.by_status.entry(status).or_default() += 1;
        let failure = view.failure.as_deref().filter(|_| status == Status::Failed);
        let Some(cause) = failure.and_then(cause::Cause::of) else {
            return;
        };
        let error = cause.pattern();
        let id = error.id(Kept::NONE);
        if self.failed.len() >= COUNTED_MAX && !self.failed.contains_key(&id) {
            return;
        }
        self.failed.entry(id).or_default().push(Failed {
            id: view.key.id.clone(),
            name: view.name.clone(),
            created_at: view.created_at,
            ended_at: view.completed_at.unwrap_or(view.updated_at),
            error,
        });
    }

    /// Limits the causes to the instances after the time at which a search has stopped, because it may have missed some of
    /// that very time. Returns the first time that remains.
    pub(crate) fn keep_after(&mut self, order: Order, reached: Timestamp) -> Time {
        for failed in self.failed.values_mut() {
            failed.retain(|it| match order {
                Order::Created => it.created_at > reached,
                Order::Ended => it.ended_at > reached,
            });
        }
        render::time(Timestamp::from_nanos(reached.as_nanos() + 1))
    }

    /// Returns the causes, the most frequent first. The filter of each ends with the terms in `scope`.
    pub(crate) fn causes(self, hub: Option<&str>, scope: &str) -> Vec<Cause> {
        let mut groups: BTreeMap<CauseId, Vec<&Failed>> = BTreeMap::new();
        for alike in self.failed.values() {
            let kept = values_to_keep(alike);
            for failed in alike {
                groups
                    .entry(failed.error.id(kept))
                    .or_default()
                    .push(failed);
            }
        }
        let causes = groups.into_iter().filter_map(|(id, group)| {
            let last = group.iter().max_by_key(|it| it.ended_at)?;
            let names: BTreeSet<&str> = group.iter().map(|it| &*it.name).collect();
            Some(Cause {
                cause: last.error.text(id.kept),
                error_type: Some(last.error.kind().to_owned()).filter(|it| !it.is_empty()),
                hub: hub.map(str::to_owned),
                count: group.len() as u64,
                orchestrations: names
                    .into_iter()
                    .take(NAMES_MAX)
                    .map(str::to_owned)
                    .collect(),
                first: render::time(group.iter().map(|it| it.ended_at).min()?),
                last: render::time(last.ended_at),
                instance_id: last.id.as_str().to_owned(),
                step: None,
                step_instance_id: None,
                other_failed_steps: None,
                q: format!("cause:{id} {scope}").trim_end().to_owned(),
            })
        });
        let mut causes: Vec<Cause> = causes.collect();
        causes.sort_by_key(|cause| Reverse((cause.count, cause.last)));
        causes.truncate(CAUSES_MAX);
        causes
    }
}

/// Chooses the values that divide errors with the same fixed text into a few large groups, as a region does, but no id.
fn values_to_keep(alike: &[Failed]) -> Kept {
    let variants_max = VARIANTS_MAX.min(alike.len() / VARIANT_INSTANCES_MIN);
    let has_few_variants = |kept: Kept| {
        let mut variants = BTreeSet::new();
        alike.iter().all(|it| {
            variants.insert(it.error.id(kept));
            variants.len() <= variants_max
        })
    };
    let values = alike.first().map_or(0, |it| it.error.value_count());
    (0..values).fold(Kept::NONE, |kept, position| {
        let more = kept.with(position);
        if has_few_variants(more) { more } else { kept }
    })
}

#[cfg(test)]
mod tests {
    use longhaul_engine::{InstanceKey, Status as Stored};
    use longhaul_proto::sidecar::TaskFailureDetails;
    use longhaul_types::{ExecutionId, HubId};
    use prost::Message;

    use super::*;

    fn ended(id: &str, at: i64, error: Option<&str>) -> InstanceView {
        let at = Timestamp {
            seconds: at,
            nanos: 0,
        };
        let failure = error.map(|error| TaskFailureDetails {
            error_type: "E".to_owned(),
            error_message: error.to_owned(),
            ..TaskFailureDetails::default()
        });
        InstanceView {
            key: InstanceKey::new(HubId(1), InstanceId::trusted(id)),
            name: "OrderFlow".into(),
            version: None,
            execution: ExecutionId::new("e"),
            status: match error {
                Some(_) => Stored::Failed,
                None => Stored::Completed,
            },
            created_at: at,
            updated_at: at,
            completed_at: Some(at),
            scheduled_start: None,
            input: None,
            output: None,
            failure: failure.map(|failure| failure.encode_to_vec().into()),
            custom_status: None,
            tags: None,
            parent: None,
            ties: None,
            cancellation: None,
        }
    }

    #[test]
    fn failures_are_grouped_by_what_their_errors_have_in_common() {
        let mut counts = CauseCounts::default();
        for view in [
            ended("a", 1, Some("no stock for item 4")),
            ended("b", 3, Some("no stock for item 5")),
            ended("c", 2, Some("card declined")),
            ended("d", 4, None),
        ] {
            counts.add(&view);
        }
        assert_eq!(counts.total, 4);
        let expected = [(Status::Completed, 1), (Status::Failed, 3)];
        assert_eq!(counts.by_status, BTreeMap::from(expected));
        let causes = counts.causes(None, "");
        let described: Vec<_> = causes
            .iter()
            .map(|it| (it.cause.as_str(), it.count, it.instance_id.as_str()))
            .collect();
        assert_eq!(
            described,
            [
                ("E: no stock for item …", 2, "b"),
                ("E: card declined", 1, "c")
            ]
        );
        let pattern = cause::Cause::new("E", "no stock for item 6").pattern();
        assert_eq!(causes[0].q, format!("cause:{}", pattern.id(Kept::NONE)));
    }

    #[test]
    fn values_with_few_variants_stay_in_the_cause() {
        let mut counts = CauseCounts::default();
        for number in 0..9 {
            let error = format!("parcel {number} is stuck in eu-{} for 30 s", number % 2);
            counts.add(&ended("a", number, Some(&error)));
        }
        let causes = counts.causes(None, "");
        let described: Vec<_> = causes.iter().map(|it| (&*it.cause, it.count)).collect();
        assert_eq!(
            described,
            [
                ("E: parcel … is stuck in eu-0 for 30 s", 5),
                ("E: parcel … is stuck in eu-1 for 30 s", 4)
            ]
        );
    }

    #[test]
    fn a_search_that_has_stopped_counts_only_the_times_that_it_has_passed() {
        let mut counts = CauseCounts::default();
        for (id, at) in [("c", 2), ("b", 1)] {
            counts.add(&ended(id, at, Some("card declined")));
        }
        let from = counts.keep_after(
            Order::Ended,
            Timestamp {
                seconds: 1,
                nanos: 0,
            },
        );
        assert_eq!(from, Time::new(1, 1));
        let causes = counts.causes(None, "root:true");
        assert_eq!((causes.len(), causes[0].count), (1, 1));
        assert!(causes[0].q.ends_with(" root:true"), "{causes:?}");
    }
}
