//! Counts failures by name of the work, in slots of five minutes.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use longhaul_dispatch::{FailureSample as Tallied, WorkKind};
use longhaul_proto::admin::v1::FailingWork;
use longhaul_types::{HubId, Timestamp};

const SLOT: Duration = Duration::from_secs(300);
/// How long failures are kept: as long as the longest window that can be requested.
const REMEMBERED: Duration = Duration::from_secs(6 * 3600);
const NAMES_MAX: usize = 500;
/// Maximum number of names in a response.
const TOLD_MAX: usize = 20;

type Name = (HubId, u8, Arc<str>);

/// Failures as reported by a dispatcher.
type CountedFailures = ((HubId, WorkKind, Arc<str>), Tallied);

/// Failures by task hub, kind and name.
#[derive(Default)]
pub(super) struct FailureCounts(BTreeMap<Name, Failures>);

struct Failures {
    /// The last one is the newest.
    counts: VecDeque<Counts>,
    last: Tallied,
}

/// The failures of one slot.
struct Counts {
    slot: u64,
    failed: u64,
    /// Dropped signals among them.
    dropped: u64,
    /// All runs of an activity, including those that failed.
    runs: u64,
}

fn slot(at: Timestamp) -> u64 {
    u64::try_from(at.seconds).unwrap_or(0) / SLOT.as_secs()
}

impl FailureCounts {
    /// Adds failures, and the number of runs of each activity.
    pub(super) fn record(
        &mut self,
        now: Timestamp,
        failing: impl IntoIterator<Item = CountedFailures>,
        runs: impl IntoIterator<Item = ((HubId, Arc<str>), u64)>,
    ) {
        let now = slot(now);
        let oldest = now.saturating_sub(REMEMBERED.as_secs() / SLOT.as_secs());
        self.0.retain(|_, failures| {
            while failures
                .counts
                .front()
                .is_some_and(|counts| counts.slot < oldest)
            {
                failures.counts.pop_front();
            }
            !failures.counts.is_empty()
        });
        for ((hub, kind, name), tallied) in failing {
            let name = (hub, kind as u8, name);
            if self.0.len() >= NAMES_MAX && !self.0.contains_key(&name) {
                continue;
            }
            let failures = self.0.entry(name).or_insert_with(|| Failures {
                counts: VecDeque::new(),
                last: tallied.clone(),
            });
            failures.in_slot(now).failed += tallied.count;
            failures.in_slot(now).dropped += tallied.dropped;
            if failures.last.at <= tallied.at {
                failures.last = tallied;
            }
        }
        for ((hub, name), count) in runs {
            // Names that never fail are not kept.
            if let Some(failures) = self.0.get_mut(&(hub, WorkKind::Activity as u8, name)) {
                failures.in_slot(now).runs += count;
            }
        }
    }

    /// Returns the names that failed most often within `window` before `now`.
    pub(super) fn within(
        &self,
        window: Duration,
        now: Timestamp,
        hub: Option<HubId>,
    ) -> Vec<FailingWork> {
        let from = slot(now).saturating_sub(window.as_secs() / SLOT.as_secs());
        let names = self.0.iter();
        let names = names.filter(|((of, ..), _)| hub.is_none_or(|hub| hub == *of));
        let listed: Vec<FailingWork> = names
            .filter_map(|((hub, kind, name), failures)| {
                let counts = failures.counts.iter().filter(|counts| counts.slot >= from);
                let dropped = counts.clone().map(|counts| counts.dropped).sum();
                let (count, runs) = counts.fold((0, 0), |(failed, runs), counts| {
                    (failed + counts.failed, runs + counts.runs)
                });
                let last = &failures.last;
                let last_ms = last.at.since(Timestamp::EPOCH).as_millis();
                (count > 0).then(|| FailingWork {
                    hub_id: hub.0,
                    kind: (*kind).into(),
                    name: name.to_string(),
                    count,
                    runs,
                    dropped,
                    last_ms: u64::try_from(last_ms).unwrap_or(u64::MAX),
                    last_instance: last.instance.as_str().to_owned(),
                    last_details: last.details.clone().unwrap_or_default(),
                })
            })
            .collect();
        most_important(listed)
    }
}

impl Failures {
    fn in_slot(&mut self, slot: u64) -> &mut Counts {
        if self.counts.back().is_none_or(|last| last.slot != slot) {
            self.counts.push_back(Counts {
                slot,
                failed: 0,
                dropped: 0,
                runs: 0,
            });
        }
        self.counts.back_mut().expect("just made sure")
    }
}

/// Merges the lists of several nodes.
pub(crate) fn merge(nodes: impl IntoIterator<Item = Vec<FailingWork>>) -> Vec<FailingWork> {
    let mut all: Vec<FailingWork> = Vec::new();
    for mut more in nodes.into_iter().flatten() {
        let name = |it: &FailingWork| (it.hub_id, it.kind, it.name.clone());
        match all.iter_mut().find(|known| name(known) == name(&more)) {
            Some(known) => {
                if known.last_ms <= more.last_ms {
                    std::mem::swap(known, &mut more);
                }
                known.count += more.count;
                known.runs += more.runs;
                known.dropped += more.dropped;
            }
            None => all.push(more),
        }
    }
    most_important(all)
}

/// Keeps the names with dropped signals and those with the most failures, in the order of their failures.
fn most_important(mut all: Vec<FailingWork>) -> Vec<FailingWork> {
    all.sort_by_key(|work| std::cmp::Reverse((work.dropped > 0, work.count)));
    all.truncate(TOLD_MAX);
    all.sort_by_key(|work| std::cmp::Reverse(work.count));
    all
}

#[cfg(test)]
mod tests {
    use longhaul_types::InstanceId;

    use super::*;

    fn at(seconds: i64) -> Timestamp {
        Timestamp { seconds, nanos: 0 }
    }

    fn failed(name: &str, count: u64, seconds: i64) -> Option<CountedFailures> {
        let tallied = Tallied {
            count,
            at: at(seconds),
            instance: InstanceId::trusted(format!("at-{seconds}")),
            details: None,
            dropped: 0,
        };
        Some(((HubId(1), WorkKind::Activity, name.into()), tallied))
    }

    #[test]
    fn a_dropped_signal_is_listed_beside_any_number_of_other_failures() {
        let (name, thrown) = failed("chat", 4, 1_001).expect("given");
        let name = (name.0, WorkKind::Entity, name.2);
        let dropped = Tallied {
            count: 1,
            at: at(1_000),
            dropped: 1,
            ..thrown.clone()
        };
        let (mut one, mut other) = (FailureCounts::default(), FailureCounts::default());
        one.record(at(1_000), [(name.clone(), dropped)], []);
        one.record(at(1_001), [(name.clone(), thrown.clone())], []);
        let frequent = (0..2 * TOLD_MAX).flat_map(|number| failed(&number.to_string(), 99, 1_001));
        one.record(at(1_001), frequent, []);
        other.record(at(1_001), [(name, thrown)], []);
        let all = merge([one, other].map(|it| it.within(SLOT, at(1_002), None)));
        let chat = &all[TOLD_MAX - 1];
        assert_eq!((chat.count, chat.dropped), (9, 1));
    }

    #[test]
    fn names_that_fail_most_come_first_and_old_ones_are_forgotten() {
        let mut failing = FailureCounts::default();
        let runs = |count| [((HubId(1), Arc::from("A")), count)];
        failing.record(at(1_000), failed("A", 5, 1_000), runs(20));
        failing.record(at(4_000), failed("B", 2, 4_000), []);
        failing.record(at(4_001), failed("A", 1, 4_001), runs(3));
        let listed =
            |failing: &FailureCounts, window: u64, now: i64| -> Vec<(String, u64, String)> {
                let listed = failing.within(Duration::from_secs(window), at(now), None);
                let listed = listed.into_iter();
                listed
                    .map(|it| (it.name, it.count, it.last_instance))
                    .collect()
            };
        let name = |name: &str, count, last: &str| (name.to_owned(), count, last.to_owned());
        assert_eq!(
            listed(&failing, 600, 4_100),
            [name("B", 2, "at-4000"), name("A", 1, "at-4001")]
        );
        assert_eq!(listed(&failing, 3_600, 4_100)[0], name("A", 6, "at-4001"));
        let all = failing.within(Duration::from_secs(3_600), at(4_100), None);
        assert_eq!((all[0].count, all[0].runs), (6, 23));
        failing.record(at(40_000), None, []);
        assert!(failing.0.is_empty());
    }
}
