//! Steps mean what they mean in the SDKs of other languages.

use std::collections::{BTreeSet, HashMap};

use longhaul::{Error, Event, Failure, Remote, Retry, join, join_all};

use super::*;

const NEXT: Event<u32> = Event::named("next");

#[derive(Debug, thiserror::Error)]
#[error("declined")]
struct CardDeclined;

#[test]
fn pauses_grow_until_the_policy_ends() {
    async fn tries(ctx: Ctx, attempts: u32) -> Result<u32> {
        let retry = Retry::times(attempts)
            .backoff(MINUTE, 2.0)
            .pause_max(5 * MINUTE)
            .within(10 * MINUTE);
        ctx.call(echo, 1).retry(retry).await
    }
    for (attempts, mut failures, minutes, succeeds) in [
        (4, 3, 7, true),
        (4, 9, 7, false),
        (9, 9, 12, false),
        (1, 1, 0, false),
    ] {
        let mut hub = Hub::new(Program::new().orchestration(tries));
        hub.fake(echo, move |number| {
            failures -= 1;
            if failures < 0 {
                Ok(number)
            } else {
                Err(CardDeclined.into())
            }
        });
        let run = hub.start(tries, attempts);
        assert_eq!(
            (hub.finish(&run).is_ok(), hub.elapsed()),
            (succeeds, minutes * MINUTE)
        );
    }
}

#[test]
fn only_the_chosen_failures_are_retried() {
    async fn pays(ctx: Ctx, (): ()) -> Result<bool> {
        let retry = Retry::times(3).when(Failure::is::<CardDeclined>);
        Ok(ctx
            .call(echo, 1)
            .retry(retry)
            .await
            .is_err_and(|it| it.is::<CardDeclined>()))
    }
    for (error, is_declined, seconds) in [
        (Error::from(CardDeclined), true, 2),
        (
            Failure::new("Shop.Payments.CardDeclined", "from .NET").into(),
            true,
            2,
        ),
        (Error::from(CardDeclined).non_retriable(), true, 0),
        (Error::new("other"), false, 0),
    ] {
        let mut hub = Hub::new(Program::new().orchestration(pays));
        hub.fake(echo, move |_| Err(error.clone()));
        let run = hub.start(pays, ());
        assert_eq!(
            (hub.finish(&run), hub.elapsed().as_secs()),
            (Ok(is_declined), seconds)
        );
    }
}

#[test]
fn a_failure_names_the_steps_that_it_has_passed() {
    async fn charge(_: Task, (): ()) -> Result<()> {
        panic!("no card")
    }
    async fn pay(ctx: Ctx, (): ()) -> Result<()> {
        ctx.call(charge, ()).await
    }
    async fn buy(ctx: Ctx, (): ()) -> Result<()> {
        ctx.child(pay, ())
            .id("payment")
            .retry(Retry::times(2))
            .await
    }
    let mut hub = Hub::new(
        Program::new()
            .orchestration(buy)
            .orchestration(pay)
            .activity(charge),
    );
    let run = hub.start(buy, ());
    fails_with(
        hub.finish(&run),
        &[
            "sub-orchestration `pay` (#3) failed",
            "activity `charge` (#1) failed",
            "Panic: no card",
        ],
    );
    assert_eq!(
        hub.history(&hub.instance(pay, "payment")).steps(),
        ["activity `charge`"]
    );
}

#[test]
fn events_are_taken_once_and_in_order_also_if_steps_are_dropped() {
    async fn takes(ctx: Ctx, (): ()) -> Result<Vec<u32>> {
        let (dropped, first, second) = (ctx.event(NEXT), ctx.event(NEXT), ctx.event(NEXT));
        drop(dropped);
        let (second, first) = join(second, first).await;
        // These receive 3 and 4, and pass them on.
        let unread = [ctx.event(NEXT), ctx.event(NEXT)];
        let (third, ()) = join(ctx.event(NEXT), async {
            ctx.sleep(9 * HOUR).await;
            drop(unread);
        })
        .await;
        Ok(vec![first?, second?, third?, ctx.event(NEXT).await?])
    }
    let mut hub = Hub::new(Program::new().orchestration(takes));
    let run = hub.start(takes, ());
    for number in 1..=4 {
        hub.raise_after(number * HOUR, &run, Event::<u32>::named("NEXT"), number);
    }
    assert_eq!(hub.finish(&run), Ok(vec![1, 2, 3, 4]));
}

#[test]
fn a_time_limit_ends_the_wait_for_a_slow_activity() {
    async fn waits(ctx: Ctx, minutes: u32) -> Result<Option<u32>> {
        ctx.call(echo, 1).within(minutes * MINUTE).await
    }
    for (limit, output, minutes) in [(10, None, 10), (90, Some(1), 60)] {
        let mut hub = Hub::new(Program::new().orchestration(waits).activity(echo));
        hub.slow(echo, HOUR);
        let run = hub.start(waits, limit);
        assert_eq!(
            (hub.finish(&run), hub.elapsed()),
            (Ok(output), minutes * MINUTE)
        );
    }
}

#[test]
fn continuing_as_new_empties_the_history_keeps_events_and_makes_other_ids() {
    async fn sums(ctx: Ctx, (mut ids, sum): (BTreeSet<String>, u32)) -> Result<u32> {
        ctx.set_status(ids.len());
        if sum == 7 {
            return Ok(sum);
        }
        ids.extend([ctx.new_id(), ctx.new_id()]);
        let number = ctx.call(echo, ctx.event(NEXT).await?).await?;
        ctx.continue_as_new(sums, (ids, sum + number))
    }
    let mut hub = Hub::new(Program::new().orchestration(sums).activity(echo));
    let run = hub.start(sums, (BTreeSet::new(), 0));
    for number in [1, 2, 4] {
        hub.raise(&run, NEXT, number);
    }
    assert_eq!(hub.finish(&run), Ok(7));
    assert_eq!(hub.status(&run), Some(6));
    assert!(hub.history(&run).steps().is_empty());
}

#[test]
fn instances_are_suspended_resumed_and_terminated() -> Result<()> {
    async fn waits(ctx: Ctx, (): ()) -> Result<u32> {
        ctx.sleep(HOUR).await;
        ctx.call(echo, 1).await
    }
    async fn parent(ctx: Ctx, (): ()) -> Result<u32> {
        ctx.child(waits, ()).id("child").await
    }
    let mut hub = Hub::new(
        Program::new()
            .orchestration(waits)
            .orchestration(parent)
            .activity(echo),
    );
    let run = hub.start(waits, ());
    hub.suspend(&run);
    hub.advance(3 * HOUR)?;
    assert_eq!(hub.history(&run).steps(), ["a timer"]);
    hub.resume(&run);
    assert_eq!(hub.finish(&run), Ok(1));

    let run = hub.start(parent, ());
    hub.terminate(&run);
    assert_eq!(hub.finish(&run), Err(testing::Error::Terminated));
    assert_eq!(
        hub.finish(&hub.instance(waits, "child")),
        Err(testing::Error::Terminated)
    );
    Ok(())
}

#[test]
fn a_test_that_cannot_end_says_why() {
    async fn waits(ctx: Ctx, (): ()) -> Result<u32> {
        ctx.event(NEXT).await
    }
    async fn loops(ctx: Ctx, (): ()) -> Result<()> {
        ctx.sleep(HOUR).await;
        ctx.continue_as_new(loops, ())
    }
    fails_with(run(waits), &["waits for event `next` (", "steps.rs:"]);
    assert_eq!(run(loops), Err(testing::Error::Endless));
}

#[test]
fn versions_run_side_by_side_and_instances_move_to_the_next() {
    async fn old(ctx: Ctx, moves: bool) -> Result<String> {
        match moves {
            true => ctx.continue_as_version("2", buy, false),
            false => Ok("old".to_owned()),
        }
    }
    async fn buy(ctx: Ctx, _: bool) -> Result<String> {
        Ok(format!("{:?}", ctx.version()))
    }
    let mut hub = Hub::new(
        Program::new()
            .version("")
            .orchestration_as("buy", old)
            .version("2")
            .orchestration(buy),
    );
    for (moves, output) in [(false, "old"), (true, "Some(\"2\")")] {
        let run = hub.start(buy, moves);
        assert_eq!(hub.finish(&run).as_deref(), Ok(output));
    }
    hub.set_version("3");
    let run = hub.start(buy, false);
    fails_with(
        hub.finish(&run),
        &["`buy` is not registered as an orchestration of version 3"],
    );
}

#[test]
fn values_of_the_wrong_type_fail_with_the_reason() {
    async fn wrong_input(ctx: Ctx, (): ()) -> Result<u32> {
        ctx.call(Remote::<String, u32>::named("Echo"), "five")
            .retry(Retry::times(9))
            .await
    }
    async fn wrong_output(ctx: Ctx, (): ()) -> Result<bool> {
        ctx.call(Remote::<u32, bool>::named("echo"), 5).await
    }
    fails_with(
        run(wrong_input),
        &["(#1) failed", "cannot read JSON as `u32`"],
    );
    fails_with(run(wrong_output), &["cannot read JSON as `bool`"]);
}

#[test]
fn maps_wide_fan_outs_and_endless_timers_work() {
    async fn wide(ctx: Ctx, (): ()) -> Result<HashMap<u32, u32>> {
        let _never = ctx.sleep(Duration::MAX);
        let results = join_all((0..5_000).map(|number| ctx.call(echo, number))).await;
        (0..)
            .zip(results)
            .map(|(key, value)| Ok((key, value?)))
            .collect()
    }
    assert_eq!(run(wide), Ok((0..5_000).map(|it| (it, it)).collect()));
}

#[test]
#[should_panic(expected = "`Echo` is registered twice")]
fn a_name_is_registered_once() {
    let _ = Program::new().activity(echo).activity_as("Echo", echo);
}
