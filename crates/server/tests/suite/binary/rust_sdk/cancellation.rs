//! Canceled instances clean up.

use longhaul::{Retry, join_all, testing};

use super::*;

const REASON: &str = "the customer withdrew";
/// No test outlasts it.
const DAY: Duration = Duration::from_secs(86_400);
const RETRY: Retry = Retry::times(3).backoff(DAY, 1.0);

/// Acts on its input. `slow …` runs until it is no longer wanted, `held …` until the test releases it, and `broken …` fails.
async fn act(task: Task<Journal>, what: String) -> Result<()> {
    task.write(&what);
    match what.split(' ').next() {
        Some("slow") => {
            let error = beat(&task, "working").await;
            task.write(format!("stopped {what}"));
            Err(error)
        }
        Some("held") => {
            task.wait_for("released").await;
            task.heartbeat("finishing").await
        }
        Some("broken") => Err(Error::new("it is broken")),
        _ => Ok(()),
    }
}

/// Runs the steps in order, waits for an event, and undoes the steps that it has begun if anything fails.
async fn saga(ctx: Ctx, steps: Vec<String>) -> Result<u32> {
    let mut begun = Vec::new();
    let done = async {
        for step in &steps {
            begun.push(step);
            ctx.call(act, step).retry(RETRY).await?;
        }
        ctx.set_status("waiting");
        ctx.event(NEXT).await
    };
    let done = done.await;
    if done.as_ref().is_err_and(Error::is_canceled) {
        for step in begun.into_iter().rev() {
            ctx.call(act, format!("undo {step}")).await?;
        }
    }
    done
}

async fn fans_out(ctx: Ctx, steps: Vec<String>) -> Result<()> {
    let done = join_all(steps.iter().map(|step| ctx.call(act, step))).await;
    ctx.call(act, "clean up").await?;
    done.collect()
}

async fn parent(ctx: Ctx, steps: Vec<String>) -> Result<u32> {
    let done = ctx.child(saga, steps).id("child").retry(RETRY).await;
    ctx.call(act, "clean up").await?;
    done
}

/// Runs this cleanup step if its timer is interrupted, and returns the reason.
async fn naps(ctx: Ctx, cleanup: String) -> Result<Option<String>> {
    ctx.set_status("waiting");
    if ctx.timer(DAY).await.is_err() {
        ctx.timer(MOMENT).await?;
        ctx.call(act, cleanup).await?;
    }
    Ok(ctx.cancel_reason())
}

/// Compensates for a failure with a step, an event wait, a timer and another step.
async fn compensates(ctx: Ctx, (): ()) -> Result<()> {
    let failed = ctx.call(act, "broken payment").await;
    ctx.call(act, "held refund").await?;
    ctx.set_status("waiting");
    ctx.event(NEXT).await?;
    ctx.timer(MOMENT).await?;
    ctx.call(act, "apologize").await?;
    failed
}

async fn protects(ctx: Ctx, (): ()) -> Result<()> {
    ctx.call(act, "held release").uncancelable().await?;
    ctx.set_status("released");
    ctx.timer(DAY).await
}

fn program(journal: &Journal) -> Program<Journal> {
    Program::with_state(journal.clone())
        .activity(act)
        .orchestration(saga)
        .orchestration(fans_out)
        .orchestration(parent)
        .orchestration(naps)
        .orchestration(compensates)
        .orchestration(protects)
}

fn steps(names: &[&str]) -> Vec<String> {
    names.iter().map(|it| (*it).to_owned()).collect()
}

/// Cancels an instance, and checks its end and that its history replays.
async fn cancel<O: Data>(instance: &Instance<O>) -> Result<()> {
    instance.cancel(REASON).await?;
    assert_eq!(reason_of(instance).await, REASON);
    let history = instance.history().await?;
    Ok(testing::replay(&history, program(&Journal::default()))?)
}

#[tokio::test]
async fn a_saga_is_undone_after_its_running_step_has_stopped_and_no_retry_follows() {
    let journal = Journal::default();
    scenario(program(&journal), async |client| {
        let instance = client
            .start(saga, steps(&["car", "slow hotel", "flight"]))
            .await?;
        journal.wait_for("slow hotel").await;
        cancel(&instance).await
    })
    .await;
    assert_eq!(
        journal.lines(),
        [
            "car",
            "slow hotel",
            "stopped slow hotel",
            "undo slow hotel",
            "undo car"
        ]
    );
}

#[tokio::test]
async fn an_event_wait_is_interrupted() {
    let journal = Journal::default();
    scenario(program(&journal), async |client| {
        let instance = client.start(saga, steps(&["car"])).await?;
        until_waiting(&instance).await?;
        cancel(&instance).await
    })
    .await;
    assert_eq!(journal.lines(), ["car", "undo car"]);
}

#[tokio::test]
async fn a_backoff_ends_without_another_attempt() {
    let journal = Journal::default();
    scenario(program(&journal), async |client| {
        let instance = client.start(saga, steps(&["car", "broken hotel"])).await?;
        until(async || {
            Ok(instance
                .history()
                .await?
                .steps()
                .contains(&"a timer".to_owned()))
        })
        .await?;
        cancel(&instance).await
    })
    .await;
    assert_eq!(
        journal.lines(),
        ["car", "broken hotel", "undo broken hotel", "undo car"]
    );
}

#[tokio::test]
async fn a_fan_out_drops_its_queued_activities_and_waits_for_the_running_ones() {
    let journal = Journal::default();
    scenario(Program::new(), async |client| {
        let _worker = Worker::new(client, program(&journal))
            .concurrency(2)
            .start();
        let instance = client.start(fans_out, steps(&["slow part"; 20])).await?;
        until(async || Ok(journal.lines().len() == 2)).await?;
        cancel(&instance).await
    })
    .await;
    let (began, stopped) = ("slow part", "stopped slow part");
    assert_eq!(
        journal.lines(),
        [began, began, stopped, stopped, "clean up"]
    );
}

#[tokio::test]
async fn a_sub_orchestration_cleans_up_before_its_parent_and_is_not_retried() {
    let journal = Journal::default();
    scenario(program(&journal), async |client| {
        let instance = client.start(parent, steps(&["slow hotel"])).await?;
        journal.wait_for("slow hotel").await;
        cancel(&instance).await?;
        assert_eq!(reason_of(&client.instance(saga, "child")).await, REASON);
        Ok(())
    })
    .await;
    assert_eq!(
        journal.lines(),
        [
            "slow hotel",
            "stopped slow hotel",
            "undo slow hotel",
            "clean up"
        ]
    );
}

#[tokio::test]
async fn a_timer_is_interrupted_and_the_cleanup_decides_how_the_instance_ends() {
    let journal = Journal::default();
    scenario(program(&journal), async |client| {
        let tidy = client.start(naps, "clean up").await?;
        let untidy = client.start(naps, "broken cleanup").await?;
        for instance in [&tidy, &untidy] {
            until_waiting(instance).await?;
            instance.cancel(REASON).await?;
        }
        assert_eq!(tidy.result().await?.as_deref(), Some(REASON));
        assert_eq!(
            failure_of(&untidy).await.root_cause().message,
            "it is broken"
        );
        Ok(())
    })
    .await;
}

#[tokio::test]
async fn a_compensation_is_interrupted_neither_in_a_step_nor_in_a_wait() {
    for is_in_step in [true, false] {
        let journal = Journal::default();
        scenario(program(&journal), async |client| {
            let instance = client.start(compensates, ()).await?;
            journal.wait_for("held refund").await;
            if is_in_step {
                instance.cancel(REASON).await?;
            }
            journal.write("released");
            until_waiting(&instance).await?;
            instance.cancel(REASON).await?;
            let history =
                async || Ok::<_, Error>(serde_json::to_string(&instance.history().await?)?);
            until(async || Ok(history().await?.contains("longhaul.cancel"))).await?;
            instance.raise(NEXT, 1).await?;
            assert_eq!(
                failure_of(&instance).await.root_cause().message,
                "it is broken"
            );
            Ok(())
        })
        .await;
        assert_eq!(
            journal.lines(),
            ["broken payment", "held refund", "released", "apologize"]
        );
    }
}

#[tokio::test]
async fn an_uncancelable_activity_keeps_its_result_and_the_next_wait_is_interrupted() {
    let journal = Journal::default();
    scenario(program(&journal), async |client| {
        let instance = client.start(protects, ()).await?;
        journal.wait_for("held release").await;
        instance.cancel(REASON).await?;
        journal.write("released");
        assert_eq!(reason_of(&instance).await, REASON);
        assert_eq!(
            instance.state().await?.custom_status()?,
            Some("released".to_owned())
        );
        Ok(())
    })
    .await;
}
