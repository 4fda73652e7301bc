//! Mistakes in orchestrations are reported at once, with their source locations.

use std::cell::RefCell;
use std::collections::HashSet;
use std::future::poll_fn;
use std::task::Poll;
use std::time::SystemTime;

use futures::StreamExt;
use futures::channel::oneshot;
use futures::stream::FuturesUnordered;
use longhaul::{History, join_all, select};

use super::*;

thread_local! {
    static SENDERS: RefCell<Vec<oneshot::Sender<()>>> = RefCell::default();
}

/// Waits like a socket, until [`SENDERS`] is cleared.
async fn foreign() {
    let (sender, receiver) = oneshot::channel();
    SENDERS.with_borrow_mut(|it| it.push(sender));
    let _ = receiver.await;
}

#[test]
fn a_foreign_future_is_reported_in_the_same_turn() {
    async fn alone(ctx: Ctx, (): ()) -> Result<()> {
        ctx.call(echo, 1).await?;
        foreign().await;
        Ok(())
    }
    async fn beside_a_step(ctx: Ctx, (): ()) -> Result<()> {
        select(ctx.sleep(HOUR), foreign()).await;
        Ok(())
    }
    fails_with(
        run(alone),
        &["`alone` awaits", "activity `echo` (", "faults.rs:"],
    );
    fails_with(run(beside_a_step), &["`beside_a_step` awaits"]);
}

#[test]
fn a_foreign_future_behind_a_combinator_is_reported_when_it_wakes() {
    async fn hidden(ctx: Ctx, (): ()) -> Result<usize> {
        Ok(join_all([select(ctx.sleep(HOUR), foreign())]).await.count())
    }
    let mut hub = Hub::new(Program::new().orchestration(hidden));
    let run = hub.start(hidden, ());
    assert_eq!(hub.advance(MINUTE), Ok(()));
    SENDERS.take();
    fails_with(hub.finish(&run), &["`hidden` awaits"]);
}

#[test]
fn combinators_of_other_crates_are_not_foreign() {
    async fn streams(ctx: Ctx, (): ()) -> Result<u32> {
        let mut calls: FuturesUnordered<_> = (0..40).map(|number| ctx.call(echo, number)).collect();
        let mut sum = 0;
        while let Some(number) = calls.next().await {
            sum += number?;
        }
        // `calls` still holds a waker.
        ctx.call(echo, sum).await
    }
    assert_eq!(run(streams), Ok(780));
}

#[test]
fn any_test_finds_clocks_the_order_of_hashes_panics_and_spinning() {
    async fn clock(ctx: Ctx, (): ()) -> Result<u32> {
        ctx.call(echo, SystemTime::UNIX_EPOCH.elapsed()?.subsec_nanos())
            .await
    }
    async fn hashes(ctx: Ctx, (): ()) -> Result<u32> {
        let numbers: HashSet<u32> = (0..50).collect();
        join_all(numbers.iter().map(|number| ctx.call(echo, number)))
            .await
            .sum()
    }
    async fn spawns(_: Ctx, (): ()) -> Result<()> {
        Ok(tokio::spawn(async {}).await?)
    }
    async fn spins(_: Ctx, (): ()) -> Result<()> {
        poll_fn(|cx| {
            cx.waker().wake_by_ref();
            Poll::Pending
        })
        .await
    }
    fails_with(run(clock), &["`clock` decides differently each time"]);
    fails_with(run(hashes), &["`hashes` decides differently each time"]);
    fails_with(run(spawns), &["`spawns` panicked: there is no reactor"]);
    fails_with(run(spins), &["`spins` wakes itself"]);
}

/// Replays an instance with the input 1 that has called `echo` and waits for a timer. Users keep such files, so this one
/// must stay readable.
fn replay<F, R, I: Data>(order: F) -> Result<(), longhaul::Fault>
where
    F: Fn(Ctx, I) -> R + Copy + Send + Sync + 'static,
    R: Future<Output = Result<u32>> + 'static,
{
    let history: History =
        serde_json::from_str(include_str!("../data/order.json")).expect("a history");
    testing::replay(&history, Program::new().orchestration_as("order", order))
}

#[test]
fn changed_code_is_reported_with_the_step_that_differs() {
    async fn charge(_: Task, number: u32) -> Result<u32> {
        Ok(number)
    }
    async fn other_activity(ctx: Ctx, number: u32) -> Result<u32> {
        ctx.call(charge, number).await
    }
    async fn fewer(ctx: Ctx, number: u32) -> Result<u32> {
        ctx.call(echo, number).await
    }
    async fn more(ctx: Ctx, number: u32) -> Result<u32> {
        ctx.call(echo, ctx.call(echo, number).await?).await
    }
    async fn other_input(_: Ctx, _: String) -> Result<u32> {
        Ok(0)
    }
    async fn compatible(ctx: Ctx, number: u32) -> Result<u32> {
        ctx.call(echo, number + 1).await?;
        ctx.sleep(9 * HOUR).await;
        ctx.call(charge, number).await
    }
    fails_with(
        replay(other_activity),
        &[
            "`order` does not follow its history: step 1 was activity `echo`, and is now activity `charge` (",
            "faults.rs:",
        ],
    );
    fails_with(replay(fewer), &["step 2 was a timer, and is now missing"]);
    fails_with(
        replay(more),
        &["step 2 was a timer, and is now activity `echo`"],
    );
    fails_with(
        replay(other_input),
        &["does not accept what was stored", "String"],
    );
    assert_eq!(replay(compatible), Ok(()));
}
