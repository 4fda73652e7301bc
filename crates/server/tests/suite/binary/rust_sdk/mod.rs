//! The scenarios of the official SDKs, written with the SDK for Rust.

mod cancellation;
mod deployments;
mod entities;
mod instances;
mod long_activities;
mod operating;
mod steps;

use std::sync::Arc;
use std::time::Duration;

use longhaul::client::{self, Instance, Status};
use longhaul::{Client, Ctx, Data, Error, Event, Program, Result, Task, Worker};
use tokio::sync::watch;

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

/// The lines that the activities and the test have written. Each side waits for the other's lines.
#[derive(Clone, Default)]
struct Journal(Arc<watch::Sender<Vec<String>>>);

impl Journal {
    fn write(&self, line: impl Into<String>) {
        self.0.send_modify(|lines| lines.push(line.into()));
    }

    async fn wait_for(&self, line: &str) {
        let mut lines = self.0.subscribe();
        let found = lines.wait_for(|lines| lines.iter().any(|it| it == line));
        drop(found.await.expect("the sender is alive"));
    }

    fn lines(&self) -> Vec<String> {
        self.0.borrow().clone()
    }
}

/// Sends heartbeats until one fails.
async fn beat(task: &Task<Journal>, progress: &str) -> Error {
    let mut clock = tokio::time::interval(MOMENT);
    loop {
        clock.tick().await;
        if let Err(error) = task.heartbeat(progress).await {
            return error;
        }
    }
}

async fn reason_of<O: Data>(instance: &Instance<O>) -> String {
    match instance.result().await {
        Err(client::Error::Terminated(reason)) => reason,
        other => panic!("{} was not terminated: {:?}", instance.id(), other.err()),
    }
}
