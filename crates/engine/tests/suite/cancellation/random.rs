//! Random trees of sagas that are canceled at a random moment: no step is undone while work below it runs, and all come to an end.

use longhaul_engine::cancel::{EVENT, Phase};
use longhaul_engine::{Reply, Status};
use proptest::collection::vec;
use proptest::prelude::*;

use super::stage::*;

/// The action ID of a saga's compensation. Its steps have lower ones.
const UNDO: i32 = 100;

/// Length of the ID of a saga that starts no children.
const LEAF: usize = 4;

/// Takes the next turn of a saga, which runs two activities and a child side by side, and then one more activity.
fn take_turn(stage: &mut Stage, id: &str) {
    let news = stage.news(id);
    if news.is_empty() {
        return;
    }
    let is_idle = stage.live(id).activities.is_empty() && stage.live(id).children.is_empty();
    let steps = stage.live(id).last_seq;
    let actions = if news[0] == EVENT {
        for below in stage.ids().iter().filter(|it| it.starts_with(id)) {
            assert_eq!(
                stage.activities(below),
                [],
                "{id} compensates before {below} has stopped"
            );
            assert!(
                below == id || stage.view(below).status.is_terminal(),
                "{below} runs"
            );
        }
        vec![call(UNDO, "Undo")]
    } else if news.contains(&format!("{UNDO} completed")) {
        vec![end(UNDO + 1, Status::Failed)]
    } else if steps == 0 {
        let below = (id.len() < LEAF).then(|| child(3, &format!("{id}x")));
        [call(1, "Book"), call(2, "Book")]
            .into_iter()
            .chain(below)
            .collect()
    } else if !is_idle {
        Vec::new()
    } else if news.contains(&"4 completed".to_owned()) {
        vec![end(5, Status::Completed)]
    } else {
        vec![call(4, "Confirm")]
    };
    assert_eq!(stage.turn(id, actions).reply, Reply::Done);
}

/// Lets a worker claim an activity as the dispatcher would, or return one that it has.
fn work(stage: &mut Stage, id: &str, pick: usize) {
    let open = stage.activities(id);
    let Some((seq, activity)) = open.get(pick % open.len().max(1)) else {
        return;
    };
    let instance = stage.live(id);
    let is_undecided = instance
        .cancellation
        .as_ref()
        .is_some_and(|it| it.is_undecided());
    if stage.leased.contains(&(id.to_owned(), activity.task_id)) {
        stage.succeed(id, activity.task_id);
    } else if !is_undecided && !instance.cancels_activity(*seq) {
        stage.lease(id, activity.task_id);
    }
}

proptest! {
    #[test]
    fn compensation_follows_the_steps_below_it(steps in vec((0..8_u8, any::<usize>(), any::<usize>()), 0..120), cancels_at in 0..60_usize) {
        let mut stage = Stage::with(vec![call(1, "Book"), call(2, "Book"), child(3, "xx")]);
        for (number, (kind, instance, pick)) in steps.into_iter().enumerate() {
            if number == cancels_at {
                stage.only("x", request("x", false));
            }
            let ids = stage.ids();
            let id = &ids[instance % ids.len()];
            match kind {
                0 | 1 => take_turn(&mut stage, id),
                2..=4 => work(&mut stage, id, pick),
                5 => stage.settle(),
                6 => stage.leased.retain(|(of, _)| of != id),
                _ => stage.next(id).into_iter().for_each(|it| _ = stage.only(id, it)),
            }
        }
        stage.cancel("x");
        for _ in 0..60 {
            for id in stage.ids() {
                work(&mut stage, &id, 0);
                take_turn(&mut stage, &id);
                stage.lead();
            }
        }
        for id in stage.ids() {
            let expected = stage.phase(&id).map_or(Status::Completed, |_| Status::Terminated);
            prop_assert_eq!(stage.view(&id).status, expected);
            prop_assert!(stage.phase(&id).is_none_or(|it| it == Phase::Finished));
        }
    }
}
