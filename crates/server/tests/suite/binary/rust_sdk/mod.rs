//! The scenarios of the official SDKs, written with the SDK for Rust.

mod deployments;
mod entities;
mod instances;
mod operating;
mod steps;

use std::time::Duration;

use longhaul::client::{self, Instance, Status};
use longhaul::{Client, Ctx, Data, Error, Event, Program, Result, Task, Worker};

use crate::binary::dev::Dev;

const MOMENT: Duration = Duration::from_millis(20);
const NEXT: Event<u32> = Event::named("next");

async fn double(_: Task, number: u32) -> Result<u32> {
    Ok(2 * number)
}

async fn waits(ctx: Ctx, (): ()) -> Result<u32> {
    let first = ctx.call(double, 1).await?;
    ctx.set_status("waiting");
    Ok(first + ctx.event(NEXT).await?)
}

fn program() -> Program {
    Program::new().activity(double).orchestration(waits)
}

/// Runs a scenario with a server of its own, and a worker for `program`.
async fn scenario<S: Send + Sync + 'static>(
    program: Program<S>,
    run: impl AsyncFnOnce(&Client) -> Result<()>,
) {
    let server = Dev::start(&["--ephemeral"]);
    patiently(async {
        let client = Client::connect(server.told("Connection string")).await?;
        let worker = Worker::new(&client, program).start();
        run(&client).await?;
        assert_eq!(worker.faults(), 0);
        Ok(())
    })
    .await;
}

async fn patiently(scenario: impl Future<Output = Result<()>>) {
    let ended = tokio::time::timeout(Duration::from_secs(120), scenario).await;
    ended.expect("the scenario ends").expect("it succeeds");
}

async fn until(condition: impl AsyncFn() -> Result<bool>) -> Result<()> {
    let mut checks = tokio::time::interval(MOMENT);
    while !condition().await? {
        checks.tick().await;
    }
    Ok(())
}

async fn until_waiting<O: Data>(instance: &Instance<O>) -> Result<()> {
    instance.started().await?;
    until(async || Ok(instance.state().await?.custom_status()? == Some("waiting".to_owned()))).await
}

async fn failure_of<O: Data>(instance: &Instance<O>) -> longhaul::Failure {
    match instance.result().await {
        Err(client::Error::Failed(failure)) => failure,
        other => panic!("{} has not failed: {:?}", instance.id(), other.err()),
    }
}
