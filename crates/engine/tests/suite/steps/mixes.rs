//! Draws steps. Each mix makes other situations frequent.
//!
//! The seeds in `model/regressions.txt` give their cases only while the mixes of the model draw the same steps.

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

use super::{BatchWork, Choice, IDS, Management, Sending, Step, TurnWork};

fn pick() -> impl Strategy<Value = usize> {
    0..64_usize
}

/// Mostly immediately, sometimes in a few seconds.
fn delay() -> impl Strategy<Value = u32> {
    prop_oneof![4 => Just(0), 1 => 500..20_000_u32]
}

/// Mostly seconds, sometimes longer than the server remembers a request.
fn passing() -> impl Strategy<Value = Step> {
    prop_oneof![6 => 1..10_000_u32, 1 => 200_000..700_000_u32]
        .prop_map(|millis| Step::Pass { millis })
}

fn choice() -> impl Strategy<Value = Choice> {
    let id = || 0..IDS.len();
    prop_oneof![
        6 => Just(Choice::Schedule),
        1 => Just(Choice::ScheduleNameless),
        2 => Just(Choice::ScheduleAgain),
        3 => (-2_000..12_000_i32).prop_map(|millis| Choice::Timer { millis }),
        6 => (id(), 0..4_u8).prop_map(|(id, tags)| Choice::Child { id, tags }),
        2 => Just(Choice::UnnamedChild),
        1 => Just(Choice::ImpossibleChild),
        2 => Just(Choice::ChildAgain),
        4 => id().prop_map(|id| Choice::Send { id }),
        1 => Just(Choice::SendNowhere),
        1 => (id(), any::<bool>()).prop_map(|(id, recurse)| Choice::Terminate { id, recurse }),
        4 => (pick(), delay()).prop_map(|(pick, millis)| Choice::Call { pick, millis }),
        3 => (pick(), delay()).prop_map(|(pick, millis)| Choice::Signal { pick, millis }),
        1 => any::<bool>().prop_map(|call| Choice::AskNothing { call }),
        3 => lock(),
        2 => pick().prop_map(|pick| Choice::CallInside { pick }),
        2 => pick().prop_map(|pick| Choice::Unlock { pick }),
        1 => Just(Choice::UnlockAll),
        3 => (0..6_u8).prop_map(|how| Choice::Complete { how }),
        3 => (0..3_u8, any::<bool>())
            .prop_map(|(carry, version)| Choice::ContinueAsNew { carry, version }),
    ]
}

fn lock() -> impl Strategy<Value = Choice> {
    (0..32_u8, any::<bool>()).prop_map(|(bits, backwards)| Choice::Lock { bits, backwards })
}

fn turn_work() -> impl Strategy<Value = TurnWork> {
    work_of(choice().boxed())
}

fn work_of(choice: BoxedStrategy<Choice>) -> impl Strategy<Value = TurnWork> {
    let processed = option::weighted(0.15, 1..4_u32);
    (vec(choice, 0..5), processed, 0..3_u8).prop_map(|(choices, processed, custom_status)| {
        TurnWork {
            choices,
            processed,
            custom_status,
        }
    })
}

fn batch_work() -> impl Strategy<Value = BatchWork> {
    let sending = prop_oneof![
        3 => (pick(), delay()).prop_map(|(pick, millis)| Sending::Signal { pick, millis }),
        1 => Just(Sending::SignalNothing),
        3 => (0..IDS.len(), delay()).prop_map(|(id, millis)| Sending::Start { id, millis }),
    ];
    let done = prop_oneof![2 => Just(usize::MAX), 1 => 1..3_usize];
    let often_not = || prop::bool::weighted(0.25);
    (done, often_not(), often_not(), vec(sending, 0..2)).prop_map(
        |(done, fails, deletes, sends)| BatchWork {
            done,
            fails,
            deletes,
            sends,
        },
    )
}

fn of_clients() -> BoxedStrategy<Step> {
    let manage = |how| pick().prop_map(move |pick| Step::Manage { pick, how });
    prop_oneof![
        10 => start(),
        6 => pick().prop_map(|pick| Step::Raise { pick }),
        3 => pick().prop_map(|pick| Step::Suspend { pick }),
        3 => pick().prop_map(|pick| Step::Resume { pick }),
        4 => (pick(), any::<bool>())
            .prop_map(|(pick, recurse)| Step::Terminate { pick, recurse }),
        3 => manage(Management::Rewind),
        3 => manage(Management::Reopen),
        2 => manage(Management::Restart),
        1 => manage(Management::ForceTerminate),
        1 => manage(Management::Purge),
        1 => manage(Management::PurgeTree),
        1 => manage(Management::PurgeAnother),
    ]
    .boxed()
}

fn start() -> impl Strategy<Value = Step> {
    (0..IDS.len(), 0..8_u8, delay(), 0..4_u8).prop_map(|(id, reuse, delay, request)| Step::Start {
        id,
        reuse,
        delay,
        request,
    })
}

fn of_workers(work: impl Fn() -> BoxedStrategy<TurnWork>) -> BoxedStrategy<Step> {
    prop_oneof![
        20 => (pick(), work()).prop_map(|(pick, work)| Step::Turn { pick, work }),
        3 => pick().prop_map(|pick| Step::TakeTurn { pick }),
        3 => (pick(), work()).prop_map(|(pick, work)| Step::CompleteTurn { pick, work }),
        2 => (pick(), work()).prop_map(|(pick, work)| Step::StaleTurn { pick, work }),
        8 => (pick(), any::<bool>()).prop_map(|(pick, fails)| Step::FinishTask { pick, fails }),
        1 => pick().prop_map(|pick| Step::StaleTask { pick }),
        1 => pick().prop_map(|pick| Step::Abandon { pick }),
    ]
    .boxed()
}

fn of_entities() -> BoxedStrategy<Step> {
    prop_oneof![
        8 => (pick(), 0..12_u8, delay()).prop_map(|(pick, request, delay)| Step::Signal {
            pick,
            request,
            delay,
        }),
        8 => (pick(), batch_work()).prop_map(|(pick, work)| Step::Batch { pick, work }),
        3 => pick().prop_map(|pick| Step::TakeBatch { pick }),
        3 => (pick(), batch_work()).prop_map(|(pick, work)| Step::CompleteBatch { pick, work }),
        1 => (pick(), batch_work()).prop_map(|(pick, work)| Step::StaleBatch { pick, work }),
        1 => pick().prop_map(|pick| Step::GiveUpBatch { pick }),
        1 => pick().prop_map(|pick| Step::PurgeEntity { pick }),
    ]
    .boxed()
}

fn of_the_world() -> BoxedStrategy<Step> {
    prop_oneof![
        5 => passing(),
        2 => pick().prop_map(|pick| Step::Fire { pick }),
        3 => Just(Step::FireDue),
        1 => pick().prop_map(|pick| Step::Release { pick }),
        2 => Just(Step::ReleaseDue),
        1 => Just(Step::Expire),
        8 => (pick(), 0..3_usize, 0..4_usize)
            .prop_map(|(road, again, count)| Step::Deliver { road, again, count }),
        1 => pick().prop_map(|road| Step::DeliverTooEarly { road }),
        6 => Just(Step::DeliverAll),
        2 => (pick(), 0..3_usize).prop_map(|(road, back)| Step::Acknowledge { road, back }),
        1 => Just(Step::Crash),
    ]
    .boxed()
}

/// All steps that the model describes.
pub(crate) fn anything() -> BoxedStrategy<Step> {
    prop_oneof![
        3 => of_clients(),
        5 => of_workers(|| turn_work().boxed()),
        2 => of_entities(),
        3 => of_the_world(),
    ]
    .boxed()
}

/// Mostly orchestrations in and around critical sections.
pub(crate) fn sections() -> BoxedStrategy<Step> {
    let choice = || {
        prop_oneof![
            6 => lock(),
            3 => pick().prop_map(|pick| Choice::CallInside { pick }),
            3 => pick().prop_map(|pick| Choice::Unlock { pick }),
            2 => Just(Choice::UnlockAll),
            2 => choice(),
        ]
        .boxed()
    };
    prop_oneof![
        2 => start(),
        5 => of_workers(move || work_of(choice()).boxed()),
        3 => of_entities(),
        3 => of_the_world(),
        1 => of_clients(),
    ]
    .boxed()
}

/// Mostly failures, retries and rewinds.
pub(crate) fn failures() -> BoxedStrategy<Step> {
    let choice = || {
        prop_oneof![
            3 => Just(Choice::Schedule),
            1 => Just(Choice::ScheduleNameless),
            3 => (0..IDS.len(), 0..4_u8).prop_map(|(id, tags)| Choice::Child { id, tags }),
            1 => Just(Choice::UnnamedChild),
            1 => (0..9_000_i32).prop_map(|millis| Choice::Timer { millis }),
            4 => Just(Choice::Complete { how: 1 }),
            1 => choice(),
        ]
        .boxed()
    };
    let fails = (pick(), prop::bool::weighted(0.7));
    prop_oneof![
        2 => start(),
        5 => of_workers(move || work_of(choice()).boxed()),
        2 => fails.prop_map(|(pick, fails)| Step::FinishTask { pick, fails }),
        3 => pick().prop_map(|pick| Step::Manage { pick, how: Management::Rewind }),
        1 => pick().prop_map(|pick| Step::Manage { pick, how: Management::Reopen }),
        3 => of_the_world(),
        1 => of_clients(),
    ]
    .boxed()
}

/// Mostly instances that are terminated while events wait, and then reopened.
pub(crate) fn terminations() -> BoxedStrategy<Step> {
    let choice = || {
        prop_oneof![
            2 => (0..IDS.len()).prop_map(|id| Choice::Send { id }),
            1 => Just(Choice::UnnamedChild),
            1 => (0..9_000_i32).prop_map(|millis| Choice::Timer { millis }),
        ]
        .boxed()
    };
    let manage = |how| pick().prop_map(move |pick| Step::Manage { pick, how });
    prop_oneof![
        2 => start(),
        4 => pick().prop_map(|pick| Step::Raise { pick }),
        4 => of_workers(move || work_of(choice()).boxed()),
        2 => manage(Management::ForceTerminate),
        2 => (pick(), any::<bool>()).prop_map(|(pick, recurse)| Step::Terminate { pick, recurse }),
        3 => manage(Management::Reopen),
        2 => of_the_world(),
    ]
    .boxed()
}

/// Mostly what retry policies do: a timer after each failure, and then another attempt or the end.
pub(crate) fn retries() -> impl Strategy<Value = Vec<Step>> {
    let turn = |choices| Step::Turn {
        pick: 0,
        work: TurnWork::of(choices),
    };
    let attempt = || {
        prop_oneof![
            2 => Just(Choice::Schedule),
            2 => Just(Choice::ScheduleNameless),
            1 => Just(Choice::UnnamedChild),
        ]
    };
    let timer = prop_oneof![Just(0), Just(1_000)].prop_map(|millis| Choice::Timer { millis });
    let finish = (pick(), prop::bool::weighted(0.8));
    let finish = finish.prop_map(|(pick, fails)| Step::FinishTask { pick, fails });
    let after_failure = vec(prop_oneof![5 => timer, 1 => attempt()], 1..3);
    let round = (vec(finish, 1..3), after_failure, vec(attempt(), 0..2));
    let round = round.prop_map(move |(mut steps, after_failure, attempts)| {
        let pause = Step::Pass { millis: 1_000 };
        steps.extend([turn(after_failure), pause, Step::FireDue, Step::FireDue]);
        steps.extend((!attempts.is_empty()).then(|| turn(attempts)));
        steps
    });
    let life = (vec(attempt(), 1..3), vec(round, 1..4));
    let life = life.prop_map(move |(first, rounds)| {
        let finish = Step::FinishTask {
            pick: 0,
            fails: false,
        };
        let rewind = Step::Manage {
            pick: 1,
            how: Management::Rewind,
        };
        let fail = turn(vec![Choice::Complete { how: 1 }]);
        let end = [finish.clone(), finish, fail, rewind];
        [vec![turn(first)], rounds.concat(), end.to_vec()].concat()
    });
    let start = Step::Start {
        id: 0,
        reuse: 0,
        delay: 0,
        request: 0,
    };
    (vec(life, 1..3), vec(failures(), 0..10))
        .prop_map(move |(lives, rest)| [vec![start.clone()], lives.concat(), rest].concat())
}

/// Mostly generations that follow each other while messages arrive.
pub(crate) fn generations() -> BoxedStrategy<Step> {
    let choice = || {
        prop_oneof![
            4 => (0..3_u8, any::<bool>())
                .prop_map(|(carry, version)| Choice::ContinueAsNew { carry, version }),
            2 => Just(Choice::Schedule),
            2 => (0..9_000_i32).prop_map(|millis| Choice::Timer { millis }),
            2 => (0..IDS.len()).prop_map(|id| Choice::Send { id }),
            2 => choice(),
        ]
        .boxed()
    };
    let response = (pick(), work_of(choice().boxed()));
    prop_oneof![
        2 => start(),
        4 => pick().prop_map(|pick| Step::Raise { pick }),
        5 => of_workers(move || work_of(choice()).boxed()),
        3 => pick().prop_map(|pick| Step::TakeTurn { pick }),
        3 => response.prop_map(|(pick, work)| Step::CompleteTurn { pick, work }),
        2 => of_the_world(),
        1 => of_clients(),
    ]
    .boxed()
}

/// Orchestrations that lock entities, use them, and end while they hold the locks.
pub(crate) fn lock_owners() -> BoxedStrategy<Step> {
    busy(prop_oneof![
        5 => lock(),
        6 => pick().prop_map(|pick| Choice::CallInside { pick }),
        2 => (pick(), delay()).prop_map(|(pick, millis)| Choice::Call { pick, millis }),
        3 => (pick(), delay()).prop_map(|(pick, millis)| Choice::Signal { pick, millis }),
        2 => pick().prop_map(|pick| Choice::Unlock { pick }),
        1 => Just(Choice::UnlockAll),
        1 => (0..6_u8).prop_map(|how| Choice::Complete { how }),
        1 => Just(Choice::ContinueAsNew { carry: 0, version: false }),
    ])
}

/// Orchestrations that fail and are rewound while they wait for calls and locks. The model leaves such rewinds out.
pub(crate) fn rewinds() -> BoxedStrategy<Step> {
    busy(prop_oneof![
        4 => Just(Choice::Schedule),
        1 => Just(Choice::ScheduleAgain),
        1 => Just(Choice::ScheduleNameless),
        2 => (-30_000..30_000_i32).prop_map(|millis| Choice::Timer { millis }),
        4 => (0..IDS.len()).prop_map(|id| Choice::Child { id, tags: 0 }),
        1 => Just(Choice::UnnamedChild),
        1 => Just(Choice::ImpossibleChild),
        3 => (pick(), delay()).prop_map(|(pick, millis)| Choice::Call { pick, millis }),
        1 => Just(Choice::AskNothing { call: true }),
        2 => lock(),
        1 => Just(Choice::Complete { how: 0 }),
        3 => Just(Choice::Complete { how: 1 }),
        1 => Just(Choice::ContinueAsNew { carry: 1, version: false }),
    ])
}

/// Few commands of clients, and many turns that each decide something.
fn busy(choice: impl Strategy<Value = Choice> + 'static) -> BoxedStrategy<Step> {
    let work = vec(choice, 1..4).prop_map(TurnWork::of);
    prop_oneof![
        3 => start(),
        4 => pick().prop_map(|pick| Step::Raise { pick }),
        4 => pick().prop_map(|pick| Step::Manage { pick, how: Management::Rewind }),
        2 => pick().prop_map(|pick| Step::Manage { pick, how: Management::Reopen }),
        3 => of_clients(),
        1 => pick().prop_map(|pick| Step::TakeTurn { pick }),
        22 => (pick(), work).prop_map(|(pick, work)| Step::Turn { pick, work }),
        4 => (pick(), any::<bool>()).prop_map(|(pick, fails)| Step::FinishTask { pick, fails }),
        5 => (pick(), batch_work()).prop_map(|(pick, work)| Step::Batch { pick, work }),
        5 => of_entities(),
        7 => pick().prop_map(|road| Step::Deliver { road, again: 0, count: 3 }),
        7 => of_the_world(),
    ]
    .boxed()
}

/// Adds to a mix what the model does not describe: clocks that go back, rejected actions, responses that consume nothing,
/// forced turns, and starts without an id.
pub(crate) fn beyond_the_model(mix: BoxedStrategy<Step>) -> BoxedStrategy<Step> {
    let rejected = work_of(prop_oneof![Just(Choice::Rejected), choice()].boxed());
    let idle_turn = turn_work().prop_map(|work| TurnWork {
        processed: Some(0),
        ..work
    });
    let idle_batch = batch_work().prop_map(|work| BatchWork { done: 0, ..work });
    let unnamed = batch_work().prop_map(|mut work| {
        work.sends.push(Sending::StartUnnamed);
        work
    });
    let turn = prop_oneof![3 => rejected, 1 => idle_turn];
    let batch = prop_oneof![idle_batch, unnamed];
    prop_oneof![
        75 => mix,
        2 => pick().prop_map(|pick| Step::Manage { pick, how: Management::ForceTurn }),
        1 => (0..65_000_u32).prop_map(|millis| Step::ClockBack { millis }),
        2 => (pick(), turn).prop_map(|(pick, work)| Step::Turn { pick, work }),
        2 => (pick(), batch).prop_map(|(pick, work)| Step::Batch { pick, work }),
    ]
    .boxed()
}
