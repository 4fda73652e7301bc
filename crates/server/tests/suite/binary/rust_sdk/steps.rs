//! Activities, timers, sub-orchestrations, events and generations.

use std::sync::atomic::{AtomicU32, Ordering};

use longhaul::{Remote, Retry, join, join_all, testing};

use super::*;

#[derive(Debug, thiserror::Error)]
#[error("declined")]
struct CardDeclined;

#[tokio::test]
async fn chains_fan_outs_and_children_give_their_results_and_replay() {
    async fn chain(ctx: Ctx, number: u32) -> Result<u32> {
        let before = ctx.now();
        ctx.sleep(MOMENT).await;
        assert!(ctx.now() >= before + MOMENT);
        ctx.call(double, ctx.call(double, number).await?).await
    }
    async fn all(ctx: Ctx, (): ()) -> Result<u32> {
        let _never = ctx.sleep(Duration::MAX);
        let calls = join_all((0..200).map(|number| ctx.call(double, number)));
        let children = join_all((0..5).map(|number| ctx.child(chain, number)));
        calls.await.chain(children.await).sum()
    }
    let program = || program().orchestration(chain).orchestration(all);
    scenario(program(), async |client| {
        let instance = client.start(all, ()).await?;
        assert_eq!(instance.result().await?, 39_840);
        let saved = serde_json::to_string(&instance.history().await?)?;
        let history = serde_json::from_str(&saved)?;
        testing::replay(&history, program())?;
        assert!(testing::replay(&history, Program::new().orchestration_as("all", waits)).is_err());
        Ok(())
    })
    .await;
}

#[tokio::test]
async fn failures_are_retried_keep_their_types_and_are_rewound() {
    /// Fails four times.
    async fn charge(calls: Task<AtomicU32>, (): ()) -> Result<u32> {
        match calls.fetch_add(1, Ordering::SeqCst) + 1 {
            ..=4 => Err(CardDeclined.into()),
            call => Ok(call),
        }
    }
    async fn pay(ctx: Ctx, (): ()) -> Result<u32> {
        ctx.call(charge, ())
            .retry(Retry::times(2).backoff(MOMENT, 1.0))
            .await
    }
    async fn buy(ctx: Ctx, (): ()) -> Result<u32> {
        let paid = ctx
            .child(pay, ())
            .retry(Retry::times(2).backoff(MOMENT, 1.0));
        let (paid, ()) = join(paid, ctx.sleep(MOMENT)).await;
        paid
    }
    let program = Program::with_state(AtomicU32::new(0))
        .activity(charge)
        .orchestration(pay)
        .orchestration(buy);
    scenario(program, async |client| {
        let instance = client.start(buy, ()).await?;
        let failure = failure_of(&instance).await;
        assert!(failure.is::<CardDeclined>(), "{failure}");
        assert_eq!(failure.root_cause().message, "declined");
        instance.rewind("another card").await?;
        assert_eq!(instance.result().await?, 5);
        Ok(())
    })
    .await;
}

#[tokio::test]
async fn events_keep_their_order_over_generations_and_between_instances() {
    async fn collects(ctx: Ctx, mut numbers: Vec<u32>) -> Result<Vec<u32>> {
        if numbers.len() == 20 {
            numbers.extend(ctx.event(NEXT).within(MOMENT).await?);
            return Ok(numbers);
        }
        numbers.push(ctx.event(NEXT).await?);
        ctx.continue_as_new(collects, numbers)
    }
    async fn sends(ctx: Ctx, to: String) -> Result<()> {
        (10..20).for_each(|number| ctx.raise(&to, NEXT, number));
        Ok(())
    }
    scenario(
        program().orchestration(collects).orchestration(sends),
        async |client| {
            let instance = client.start(collects, Vec::new()).await?;
            for number in 0..10 {
                instance.raise(NEXT, number).await?;
            }
            client.start(sends, instance.id()).await?;
            assert_eq!(instance.result().await?, Vec::from_iter(0..20));
            Ok(())
        },
    )
    .await;
}

#[tokio::test]
async fn long_histories_are_streamed() {
    async fn echo(_: Task, text: String) -> Result<String> {
        Ok(text)
    }
    async fn grows(ctx: Ctx, mut text: String) -> Result<String> {
        for _ in 0..5 {
            text = ctx.call(echo, text).await?;
        }
        Ok(text)
    }
    scenario(
        program().activity(echo).orchestration(grows),
        async |client| {
            let text = "東京".repeat(100_000);
            assert!(client.start(grows, &text).await?.result().await? == text);
            Ok(())
        },
    )
    .await;
}

#[tokio::test]
async fn a_wrong_input_fails_the_instance() {
    scenario(program(), async |client| {
        let instance = client.start(Remote::<u32, u32>::named("Waits"), 5).await?;
        assert_eq!(failure_of(&instance).await.kind, "InvalidData");
        Ok(())
    })
    .await;
}

#[tokio::test]
async fn the_trace_of_a_start_reaches_the_activities_of_children() {
    async fn trace(task: Task, (): ()) -> Result<Option<String>> {
        Ok(task.trace_parent().map(str::to_owned))
    }
    async fn descends(ctx: Ctx, depth: u32) -> Result<Option<String>> {
        match depth {
            0 => ctx.call(trace, ()).await,
            _ => ctx.child(descends, depth - 1).await,
        }
    }
    scenario(
        program().activity(trace).orchestration(descends),
        async |client| {
            let parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
            let instance = client.start(descends, 2).trace_parent(parent).await?;
            assert_eq!(instance.result().await?.as_deref(), Some(parent));
            Ok(())
        },
    )
    .await;
}
