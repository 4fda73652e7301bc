//! Decides for which overdue work the nodes are asked, and when it has waited beside the same idle stream for long enough.

use std::cmp::Reverse;
use std::time::Duration;

use foldhash::{HashMap, HashSet};
use longhaul_types::{HubId, NodeId};

use super::IdleStream;
use crate::{Class, OverdueClass, StreamAddress, WorkKind};

/// Maximum number of classes in one round. The others come first in the next one.
const CLASSES_MAX: usize = 64;

/// Work that had no idle stream is asked for again only in every fifth round, so that a lasting backlog costs few messages.
const QUIET_ROUNDS: u64 = 5;

/// Number of rounds in a row in which a class must be seen beside a stream. In fewer, a pause or a rejection may just have ended.
const ROUNDS_MIN: u32 = 3;

/// How long the stream must have been idle by then: a little less than the pauses between these rounds.
const IDLE_MIN: Duration = Duration::from_secs(3);

type Key = (HubId, WorkKind, Class);

/// Tracks the idle streams beside each class, for as long as it is overdue in every round.
#[derive(Debug, Default)]
pub(super) struct Observations {
    round: u64,
    classes: HashMap<Key, Asked>,
}

#[derive(Debug)]
struct Asked {
    round: u64,
    /// The streams that the nodes have named then.
    streams: Vec<Observation>,
}

#[derive(Debug)]
struct Observation {
    stream: StreamAddress,
    /// Number of rounds in a row in which it was named.
    rounds: u32,
    is_due: bool,
}

/// Work that has to be offered to a stream again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Due {
    /// Index among the classes of the round.
    pub(super) class: usize,
    pub(super) stream: StreamAddress,
    /// Whether that was so in the round before, too.
    pub(super) is_repeated: bool,
}

fn key(overdue: &OverdueClass) -> Key {
    (overdue.instance.hub, overdue.kind, overdue.class.clone())
}

impl Observations {
    /// Returns the classes to ask for, out of the overdue ones of all partitions; `None` if no work is overdue.
    pub(super) fn begin_round(
        &mut self,
        mut overdue: Vec<OverdueClass>,
    ) -> Option<Vec<OverdueClass>> {
        self.round += 1;
        overdue.sort_by_cached_key(|it| {
            let work = (it.kind as u8, it.class.name.clone());
            (Reverse(it.waited), it.instance.clone(), work)
        });
        let mut keys = HashSet::default();
        overdue.retain(|it| keys.insert(key(it)));
        self.classes.retain(|key, _| keys.contains(key));
        if overdue.is_empty() {
            return None;
        }
        let ranked = overdue
            .into_iter()
            .filter_map(|it| Some((self.last_asked(&it)?, it)));
        let mut ranked = Vec::from_iter(ranked);
        ranked.sort_by_key(|(round, _)| *round);
        let first = ranked.into_iter().take(CLASSES_MAX);
        Some(first.map(|(_, it)| it).collect())
    }

    /// Returns the round in which a class was last asked for, or 0; `None` if it can wait.
    fn last_asked(&self, overdue: &OverdueClass) -> Option<u64> {
        let Some(asked) = self.classes.get(&key(overdue)) else {
            return Some(0);
        };
        // All classes become due in the same rounds, so that they share their requests.
        let is_due = asked.round / QUIET_ROUNDS < self.round / QUIET_ROUNDS;
        (is_due || !asked.streams.is_empty()).then_some(asked.round)
    }

    /// Takes the responses of all nodes for the classes of this round.
    pub(super) fn end_round(
        &mut self,
        classes: &[OverdueClass],
        idle: &[(NodeId, IdleStream)],
    ) -> Vec<Due> {
        let mut due = Vec::new();
        for (class, overdue) in classes.iter().enumerate() {
            let before = self.classes.remove(&key(overdue));
            let before = before.map(|it| it.streams).unwrap_or_default();
            let mut streams = Vec::new();
            for (node, idle) in idle.iter().filter(|(_, it)| it.class == class) {
                let stream = StreamAddress {
                    node: *node,
                    stream: idle.number,
                };
                let earlier = before.iter().find(|it| it.stream == stream);
                let rounds = earlier.map_or(1, |it| it.rounds.saturating_add(1));
                let is_due = rounds >= ROUNDS_MIN && idle.idle_for >= IDLE_MIN;
                if is_due {
                    due.push(Due {
                        class,
                        stream: stream.clone(),
                        is_repeated: earlier.is_some_and(|it| it.is_due),
                    });
                }
                streams.push(Observation {
                    stream,
                    rounds,
                    is_due,
                });
            }
            let round = self.round;
            self.classes.insert(key(overdue), Asked { round, streams });
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use longhaul_engine::InstanceKey;
    use longhaul_types::InstanceId;

    use super::*;

    fn overdue(name: &str, seconds: u64) -> OverdueClass {
        OverdueClass {
            kind: WorkKind::Activity,
            class: Class::new(name.into(), None, None),
            instance: InstanceKey::new(HubId(1), InstanceId::trusted("a")),
            waited: Duration::from_secs(seconds),
        }
    }

    fn idle(class: usize, number: u64, seconds: u64) -> (NodeId, IdleStream) {
        let idle_for = Duration::from_secs(seconds);
        let stream = IdleStream {
            class,
            number,
            idle_for,
        };
        (NodeId(2), stream)
    }

    /// Runs a round for each letter: `a` and `b` are streams that have long been idle, `c` is one that is free for a moment, and in `-`
    /// only other work is overdue. Returns `!` for each round in which the work is due, and `r` if it is so again.
    fn outcomes(rounds: &str) -> String {
        let mut observations = Observations::default();
        let outcome = |letter| {
            let work = overdue(if letter == '-' { "Other" } else { "Charge" }, 9);
            let classes = observations.begin_round(vec![work]).expect("overdue");
            let streams = match letter {
                'a' => vec![idle(0, 1, 60)],
                'b' => vec![idle(0, 2, 60)],
                'c' => vec![idle(0, 3, 0)],
                _ => Vec::new(),
            };
            match &observations.end_round(&classes, &streams)[..] {
                [] => '.',
                [due] if due.is_repeated => 'r',
                _ => '!',
            }
        };
        rounds.chars().map(outcome).collect()
    }

    #[test]
    fn work_is_due_in_its_third_round_beside_the_same_idle_stream() {
        for (rounds, expected) in [
            ("aaaaa", "..!rr"),
            ("aabbb", "....!"),
            ("aa-aaa", ".....!"),
            ("aaa-aaa", "..!...!"),
            ("cccccc", "......"),
            (" aaaaaaa", "......!r"),
        ] {
            assert_eq!(outcomes(rounds), expected, "{rounds}");
        }
    }

    #[test]
    fn partitions_share_a_class_and_the_longest_wait_counts() {
        let mut observations = Observations::default();
        let classes = observations.begin_round(vec![overdue("A", 3), overdue("A", 7)]);
        assert_eq!(classes, Some(vec![overdue("A", 7)]));
        assert_eq!(observations.begin_round(Vec::new()), None);
    }

    #[test]
    fn a_lasting_backlog_is_asked_for_in_every_fifth_round() {
        let mut observations = Observations::default();
        let asked = (1..=20).filter(|round| {
            let mut work = vec![overdue("A", 9)];
            work.extend((*round >= 3).then(|| overdue("B", 9)));
            let classes = observations.begin_round(work).expect("overdue");
            observations.end_round(&classes, &[]);
            !classes.is_empty()
        });
        assert_eq!(Vec::from_iter(asked), [1, 3, 5, 10, 15, 20]);
    }

    #[test]
    fn many_classes_without_an_idle_stream_do_not_hide_one() {
        // The others have no worker, or one that is always free for a moment.
        for is_free in [false, true] {
            let mut observations = Observations::default();
            let others = (0..5 * CLASSES_MAX).map(|it| overdue(&it.to_string(), 100));
            let work = Vec::from_iter(others.chain([overdue("Last", 2)]));
            let is_found = (0..30).any(|round| {
                let classes = observations.begin_round(work.clone()).expect("overdue");
                assert!(classes.len() <= CLASSES_MAX);
                let streams = classes.iter().enumerate().filter_map(|(index, it)| {
                    let last = (&*it.class.name == "Last").then(|| idle(index, 1, 60));
                    last.or(is_free.then(|| idle(index, 2 + round, 0)))
                });
                let streams = Vec::from_iter(streams);
                !observations.end_round(&classes, &streams).is_empty()
            });
            assert!(is_found, "{is_free}");
        }
    }
}
