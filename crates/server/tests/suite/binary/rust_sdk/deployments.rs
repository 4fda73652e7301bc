//! Code that changes while instances run.

use longhaul::OnFault;

use super::*;

async fn changed(ctx: Ctx, (): ()) -> Result<u32> {
    ctx.sleep(MOMENT).await;
    Ok(100)
}

#[tokio::test]
async fn a_bad_deployment_heals_by_a_rollback_and_its_instances_can_be_terminated() {
    scenario(Program::new(), async |client| {
        let good = Worker::new(client, program()).start();
        let (kept, ended) = (
            client.start(waits, ()).await?,
            client.start(waits, ()).await?,
        );
        until_waiting(&kept).await?;
        until_waiting(&ended).await?;
        good.stop().await;

        let bad = Worker::new(client, Program::new().orchestration_as("waits", changed)).start();
        kept.raise(NEXT, 1).await?;
        until(async || Ok(bad.faults() > 0)).await?;
        ended.terminate("stuck").await?;
        assert!(matches!(
            ended.result().await,
            Err(client::Error::Terminated(_))
        ));
        bad.stop().await;
        assert_eq!(kept.state().await?.status, Status::Running);

        let _good = Worker::new(client, program()).start();
        assert_eq!(kept.result().await?, 3);
        Ok(())
    })
    .await;
}

#[tokio::test]
async fn a_fault_fails_the_instance_if_the_worker_is_set_to() {
    async fn spawns(_: Ctx, (): ()) -> Result<()> {
        Ok(tokio::spawn(async {}).await?)
    }
    scenario(Program::new(), async |client| {
        let _worker = Worker::new(client, Program::new())
            .orchestration(spawns)
            .on_fault(OnFault::Fail)
            .start();
        let failure = failure_of(&client.start(spawns, ()).await?).await;
        assert!(
            failure
                .message
                .contains("`spawns` panicked: there is no reactor"),
            "{failure}"
        );
        Ok(())
    })
    .await;
}

#[tokio::test]
async fn workers_of_two_versions_get_only_their_own_work() {
    async fn triple(_: Task, number: u32) -> Result<u32> {
        Ok(3 * number)
    }
    async fn computes(ctx: Ctx, moves: bool) -> Result<u32> {
        match moves {
            true => ctx.continue_as_version("2", computes, false),
            false => Ok(ctx.call(double, 10).await? + ctx.call(double, 1).version("1").await?),
        }
    }
    let of = |version| Program::new().version(version).orchestration(computes);
    scenario(of("1").activity(double), async |client| {
        let new = Worker::new(client, of("2").activity_as("double", triple)).start();
        for (version, moves, output) in [("1", false, 22), ("2", false, 32), ("1", true, 32)] {
            let instance = client
                .clone()
                .version(version)
                .start(computes, moves)
                .await?;
            assert_eq!(instance.result().await?, output);
        }
        assert_eq!(new.faults(), 0);
        Ok(())
    })
    .await;
}
