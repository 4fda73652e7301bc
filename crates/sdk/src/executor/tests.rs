//! Tests that an orchestration decides the same however its history is split into turns.

mod cancellation;

use std::cell::Cell;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::*;
use crate::history::ExternalEvent;
use crate::testing::Hub;
use crate::{Either, Event, History, Program, Result, Retry, Task, join, join_all, select};

const HOUR: Duration = Duration::from_secs(3600);
const GO: Event<u32> = Event::named("go");

async fn double(_: Task, number: u32) -> Result<u32> {
    Ok(number * 2)
}

async fn broken(_: Task, (): ()) -> Result<u32> {
    Err(Error::new("not today"))
}

#[derive(Default, Serialize, Deserialize)]
struct Counter(u32);

impl Counter {
    fn add(&mut self, more: u32) -> Result<u32> {
        self.0 += more;
        Ok(self.0)
    }
}

async fn chain(ctx: Ctx, mut number: u32) -> Result<u32> {
    for _ in 0..5 {
        number = ctx.call(double, number).await?;
        ctx.sleep(HOUR).await;
    }
    Ok(number)
}

async fn fan_out(ctx: Ctx, width: u32) -> Result<u32> {
    let doubled = join_all((0..width).map(|number| ctx.call(double, number)));
    let children = join_all((0..2).map(|number| ctx.child(chain, number)));
    let (doubled, children) = join(doubled, children).await;
    doubled.chain(children).sum()
}

async fn retries(ctx: Ctx, (): ()) -> Result<u32> {
    let tried = ctx.call(broken, ()).retry(Retry::times(4));
    let meanwhile = ctx.call(double, 7).await?;
    Ok(tried.await.unwrap_or(meanwhile))
}

/// The first timer loses, and fires during the second.
async fn race(ctx: Ctx, (): ()) -> Result<u32> {
    let Either::Right(number) = select(ctx.sleep(HOUR), ctx.event(GO)).await else {
        return Ok(0);
    };
    ctx.sleep(5 * HOUR).await;
    ctx.call(double, number?).await
}

async fn locks(ctx: Ctx, (): ()) -> Result<u32> {
    let (a, b) = (ctx.entity::<Counter>("a"), ctx.entity::<Counter>("b"));
    let guard = ctx.lock([b.id(), a.id()]).await;
    let sum = a.call(Counter::add, 1).await? + b.call(Counter::add, 2).await?;
    drop(guard);
    b.signal(Counter::add, 1);
    ctx.call(double, sum).await
}

async fn branches(ctx: Ctx, (): ()) -> Result<u32> {
    let stage = Cell::new(0);
    let last = async {
        ctx.until(|| stage.get() == 2).await;
        ctx.call(double, 21).await
    };
    let second = async {
        ctx.until(|| stage.get() == 1).await;
        stage.set(2);
    };
    let first = async {
        ctx.sleep(HOUR).await;
        stage.set(1);
    };
    join(last, join(second, first)).await.0
}

async fn endless(ctx: Ctx, (): ()) -> Result<()> {
    ctx.continue_as_new(endless, ())
}

fn program() -> Program {
    Program::new()
        .orchestration(chain)
        .orchestration(fan_out)
        .orchestration(retries)
        .orchestration(race)
        .orchestration(locks)
        .orchestration(branches)
        .orchestration(endless)
        .activity(double)
        .activity(broken)
        .operation(Counter::add)
}

fn decide(instance: &str, events: &[HistoryEvent]) -> Decision {
    let mut execution = Execution::new(Arc::new(program().functions), instance.to_owned());
    execution.turn(events.iter().cloned()).expect("no fault")
}

/// Feeds each beginning of the history to a new execution, which must decide what the history has next.
fn check_every_cut(History { instance, events }: &History) {
    assert!(events.len() > 5, "{instance}");
    for cut in 2..=events.len() {
        let (past, rest) = events.split_at(cut);
        let turn = rest
            .iter()
            .take_while(|it| !matches!(it, HistoryEvent::TurnStarted(_)));
        let recorded: Vec<_> = turn
            .clone()
            .filter_map(|event| match event {
                HistoryEvent::Decided { id, action } => Some((*id, action.clone())),
                _ => None,
            })
            .collect();
        let decided = decide(instance, past).actions;
        // The remaining messages of a turn may lead to more.
        match recorded.len() == turn.count() {
            true => assert_eq!(decided, recorded, "{instance} at {cut}"),
            false => assert!(recorded.starts_with(&decided), "{instance} at {cut}"),
        }
    }
}

#[test]
fn every_cut_of_a_history_gives_the_same_actions() {
    let mut hub = Hub::new(program());
    let runs = [
        (hub.start(race, ()), 8),
        (hub.start(chain, 1), 32),
        (hub.start(fan_out, 20), 412),
        (hub.start(retries, ()), 14),
        (hub.start(locks, ()), 6),
        (hub.start(branches, ()), 42),
    ];
    hub.raise(&runs[0].0, GO, 4);
    for (run, output) in runs {
        assert_eq!(hub.finish(&run), Ok(output), "{}", run.id());
        check_every_cut(&hub.history(&run));
    }
}

#[test]
fn messages_behind_a_continue_as_new_are_not_lost() {
    let started = HistoryEvent::Started {
        call: Invocation::new("endless".into(), None, None),
        at: SystemTime::UNIX_EPOCH,
    };
    let events = ["b", "a", "b"].map(|name| ExternalEvent {
        name: name.to_owned(),
        data: None,
    });
    let [first, second, third] = events.clone().map(HistoryEvent::Raised);
    let ending = decide(
        "1",
        &[
            started.clone(),
            first,
            second,
            HistoryEvent::Suspended,
            third,
        ],
    )
    .ending;
    assert!(
        matches!(ending, Some((_, Ending::ContinuedAsNew { carried, .. })) if carried == events)
    );

    let ending = decide("1", &[started, HistoryEvent::Terminated(None)]).ending;
    assert_eq!(ending, Some((1, Ending::Terminated(None))));
}
