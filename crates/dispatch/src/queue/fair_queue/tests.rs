//! Tests of the order in which items are taken.

use rustix::time::{ClockId, clock_gettime};

use super::*;

const NOW: Timestamp = Timestamp::EPOCH;

fn class(name: &str) -> Class {
    Class::new(name.into(), None, None)
}

/// The flow of an item, and the item's number.
type Item = (&'static str, u32);

#[derive(Default)]
struct Fixture {
    queue: FairQueue<&'static str, Item>,
    pushed: u32,
}

impl Fixture {
    fn push(&mut self, name: &str, flow: &'static str) {
        self.pushed += 1;
        self.queue
            .push_back(&class(name), &flow, (flow, self.pushed), NOW);
    }

    fn push_front(&mut self, name: &str, flow: &'static str) {
        self.pushed += 1;
        self.queue
            .push_front(&class(name), &flow, (flow, self.pushed), NOW);
    }

    fn pop(&mut self) -> Option<Item> {
        self.queue.pop(NOW, |_| true).map(|it| it.item)
    }

    fn rest(&mut self) -> Vec<Item> {
        std::iter::from_fn(|| self.pop()).collect()
    }

    fn numbers(&mut self) -> Vec<u32> {
        self.rest().into_iter().map(|(_, number)| number).collect()
    }

    /// Checks that an empty queue keeps no memory of earlier items.
    fn assert_empty(&self) {
        assert_eq!(self.queue.len(), 0);
        assert!(self.queue.classes.is_empty() && self.queue.heads.is_empty());
    }
}

#[test]
fn oldest_first_over_classes_and_the_front_before_all() {
    let mut fixture = Fixture::default();
    fixture.push("a", "x");
    fixture.push("b", "y");
    fixture.push("a", "z");
    fixture.push_front("b", "q");
    assert_eq!(fixture.numbers(), [4, 1, 2, 3]);
    fixture.assert_empty();
}

#[test]
fn trap_52_items_that_no_stream_accepts_block_nothing() {
    let mut fixture = Fixture::default();
    fixture.push("a", "x");
    fixture.push("b", "x");
    let only_b = |class: &Class| &*class.name == "b";
    assert_eq!(
        fixture.queue.pop(NOW, only_b).map(|it| it.item),
        Some(("x", 2))
    );
    assert_eq!(fixture.queue.pop(NOW, only_b), None);
    assert_eq!(fixture.queue.len(), 1);
}

#[test]
fn an_instance_with_much_work_does_not_keep_another_waiting() {
    let mut fixture = Fixture::default();
    for _ in 0..10_000 {
        fixture.push("a", "many");
    }
    fixture.push("a", "one");
    assert_eq!(fixture.pop(), Some(("many", 1)));
    assert_eq!(fixture.pop(), Some(("one", 10_001)));
    assert!(fixture.numbers().into_iter().eq(2..=10_000));
    fixture.assert_empty();
}

#[test]
fn nor_does_it_over_classes() {
    let mut fixture = Fixture::default();
    for _ in 0..3 {
        fixture.push("a", "many");
    }
    fixture.push("b", "one");
    assert_eq!(fixture.numbers(), [1, 4, 2, 3]);
}

#[test]
fn instances_that_keep_coming_do_not_keep_one_with_much_work_waiting() {
    let mut fixture = Fixture::default();
    for _ in 0..3 {
        fixture.push("a", "many");
    }
    let mut order = Vec::new();
    for flow in ["b", "c", "d", "e", "f", "g"] {
        fixture.push("a", flow);
        order.push(fixture.pop().expect("there is one").0);
    }
    assert_eq!(order, ["many", "b", "many", "c", "d", "many"]);
}

#[test]
fn flows_take_turns_and_keep_their_own_order() {
    let mut fixture = Fixture::default();
    for flow in ["x", "x", "y", "x", "z", "y"] {
        fixture.push("a", flow);
    }
    let order = [("x", 1), ("y", 3), ("z", 5), ("x", 2), ("y", 6), ("x", 4)];
    assert_eq!(fixture.rest(), order);
}

#[test]
fn items_pushed_to_the_front_are_taken_first_even_those_of_one_flow() {
    let mut fixture = Fixture::default();
    for flow in ["x", "y", "x"] {
        fixture.push("a", flow);
    }
    fixture.push_front("a", "x");
    fixture.push_front("a", "x");
    assert_eq!(fixture.pop(), Some(("x", 5)));
    fixture.push_front("a", "z");
    assert_eq!(fixture.numbers(), [6, 4, 2, 1, 3]);
}

#[test]
fn purging_takes_a_flow_out_of_every_class() {
    let mut fixture = Fixture::default();
    for (name, flow) in [("a", "x"), ("a", "y"), ("b", "x"), ("a", "x")] {
        fixture.push(name, flow);
    }
    fixture.push_front("a", "x");
    let odd = |item: &Item| item.1 % 2 == 1;
    assert_eq!(fixture.queue.purge(&"x", odd), 3);
    assert_eq!(fixture.queue.purge(&"other", |_| true), 0);
    assert_eq!(fixture.numbers(), [4, 2]);
    fixture.assert_empty();
}

#[test]
fn a_flow_waits_from_its_last_turn() {
    for (flows, expected) in [(1, [10, 1, 2]), (3, [10, 11, 13])] {
        let mut queue = FairQueue::default();
        for item in 0..3 {
            queue.push_back(&class("a"), &(item % flows), item, NOW);
        }
        let waits = [10, 11, 13].map(|seconds| {
            let taken = queue.pop(NOW + Duration::from_secs(seconds), |_| true);
            taken.expect("there are three").waited.as_secs()
        });
        assert_eq!(waits, expected);
    }
}

/// Compares the cost per item of a long queue with that of a short one. If each step looked at all items, it would be
/// fifty times as high.
#[test]
fn the_cost_of_a_step_hardly_depends_on_what_is_queued() {
    // The CPU time of this thread does not grow while other processes run.
    let cpu_time = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).expect("positive");
    let per_item = |items: u32, flows: u32| {
        let mut queue = FairQueue::default();
        let start = cpu_time();
        for item in 0..items {
            queue.push_back(&class("a"), &(item % flows), item, NOW);
        }
        while queue.pop(NOW, |_| true).is_some() {}
        (cpu_time() - start) / items
    };
    // The fastest of several runs, because other processes share the caches of the processor.
    let best = |items, flows| (0..3).map(|_| per_item(items, flows)).min();
    for flows in [1, 1_000_000] {
        let (short, long) = (best(1_000, flows), best(50_000, flows));
        assert!(long < short.map(|it| it * 15), "{short:?} and {long:?}");
    }
}

#[test]
fn flows_that_are_added_late_keep_their_age() {
    let mut fixture = Fixture::default();
    for (name, flow, seconds) in [("a", "x", 30), ("b", "y", 20), ("a", "z", 10)] {
        let since = NOW + Duration::from_secs(seconds);
        fixture
            .queue
            .push_back(&class(name), &flow, (flow, 0), since);
    }
    assert_eq!(fixture.rest(), [("z", 0), ("y", 0), ("x", 0)]);
    fixture.assert_empty();
}
