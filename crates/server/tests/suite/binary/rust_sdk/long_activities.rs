//! Heartbeats, attempts, and activities that outlast their worker's stop or their server's restart.

use std::pin::pin;
use std::process::Stdio;

use longhaul::Retry;
use rustix::process::Signal;

use super::operating::printed;
use super::*;
use crate::binary::dev::{longhaul, path_text};

const PROGRESS: &str = "row 4,000 of 90,000";

async fn import(task: Task<Journal>, (): ()) -> Result<()> {
    let error = beat(&task, PROGRESS).await;
    task.write(format!("canceled: {}", error.is_canceled()));
    Err(error)
}

async fn imports(ctx: Ctx, (): ()) -> Result<()> {
    ctx.call(import, ()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn heartbeats_show_progress_stay_out_of_the_history_and_fail_after_a_termination() {
    let (server, journal) = (Dev::start(&["--ephemeral"]), Journal::default());
    patiently(async {
        let client = Client::connect(server.told("Connection string")).await?;
        let program = Program::with_state(journal.clone());
        let _worker = Worker::new(&client, program.orchestration(imports).activity(import)).start();
        let instance = client.start(imports, ()).await?;
        let why = || printed(&server, &["instance", "why", instance.id(), "-o", "json"]);
        until(async || Ok(why().contains(PROGRESS))).await?;
        assert!(journal.lines().is_empty());

        instance.terminate("enough").await?;
        journal.wait_for("canceled: true").await;
        assert_eq!(reason_of(&instance).await, "enough");
        let export = printed(&server, &["instance", "export", instance.id()]);
        assert!(export.contains("TaskScheduled") && !export.contains("longhaul.heartbeat"));
        Ok(())
    })
    .await;
}

#[tokio::test]
async fn attempts_are_numbered_and_share_a_key_that_the_next_execution_does_not_get() {
    async fn charge(task: Task<Journal>, (): ()) -> Result<()> {
        task.write(format!("{} {}", task.attempt(), task.idempotency_key()));
        match task.attempt() {
            3 => Ok(()),
            _ => Err(Error::new("busy")),
        }
    }
    async fn monthly(ctx: Ctx, is_last: bool) -> Result<()> {
        ctx.call(charge, ())
            .retry(Retry::times(3).backoff(MOMENT, 1.0))
            .await?;
        match is_last {
            true => Ok(()),
            false => ctx.continue_as_new(monthly, true),
        }
    }
    let journal = Journal::default();
    let program = Program::with_state(journal.clone());
    scenario(
        program.orchestration(monthly).activity(charge),
        async |client| Ok(client.start(monthly, false).await?.result().await?),
    )
    .await;
    let lines = journal.lines();
    let keys = [&lines[0][2..], &lines[3][2..]];
    assert_ne!(keys[0], keys[1]);
    let expected = keys.map(|key| [1, 2, 3].map(|attempt| format!("{attempt} {key}")));
    assert_eq!(lines, expected.concat());
}

/// Runs until the test releases it, and returns the name of its worker.
async fn held(task: Task<(Journal, &'static str)>, (): ()) -> Result<String> {
    let (journal, worker) = &*task;
    journal.write(format!("began on {worker}"));
    journal.wait_for("released").await;
    journal.write(format!("ended on {worker}"));
    Ok((*worker).to_owned())
}

async fn holds(ctx: Ctx, (): ()) -> Result<String> {
    ctx.call(held, ()).await
}

async fn name(task: Task<(Journal, &'static str)>, (): ()) -> Result<String> {
    Ok(task.1.to_owned())
}

async fn names(ctx: Ctx, (): ()) -> Result<String> {
    ctx.call(name, ()).await
}

fn worker(client: &Client, journal: &Journal, worker: &'static str) -> longhaul::RunningWorker {
    let program = Program::with_state((journal.clone(), worker));
    let program = program.orchestration(holds).activity(held);
    Worker::new(client, program.orchestration(names).activity(name)).start()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopping_worker_finishes_its_activity_and_leaves_new_work_to_others() {
    let (server, journal) = (Dev::start(&["--ephemeral"]), Journal::default());
    patiently(async {
        let client = Client::connect(server.told("Connection string")).await?;
        let old = worker(&client, &journal, "old");
        let long = client.start(holds, ()).await?;
        journal.wait_for("began on old").await;

        let mut stopping = pin!(old.stop());
        let meanwhile = async {
            // Work that is sent while the worker closes its stream would wait for the end of the stop.
            let workers = || printed(&server, &["worker", "list", "-o", "json"]);
            until(async || Ok(workers().replace(' ', "").contains(r#""draining":true"#))).await?;
            let new = worker(&client, &journal, "new");
            for _ in 0..10 {
                assert_eq!(client.start(names, ()).await?.result().await?, "new");
            }
            Ok::<_, Error>(new)
        };
        let _new = tokio::select! {
            biased;
            () = &mut stopping => panic!("the worker has not waited for its activity"),
            new = meanwhile => new?,
        };
        journal.write("released");
        stopping.await;
        assert_eq!(long.result().await?, "old");
        Ok(())
    })
    .await;
    assert_eq!(
        journal.lines(),
        ["began on old", "released", "ended on old"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_result_from_while_the_server_was_down_counts_after_its_restart() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let start = |port: &str| {
        let mut command = longhaul(&["dev", "--port", port, "--dashboard-port", "0"]);
        command.args(["--data-dir", path_text(directory.path())]);
        Dev::ready(command.stderr(Stdio::null()))
    };
    let (server, journal) = (start("0"), Journal::default());
    let port = server.port().to_string();
    patiently(async {
        let client = Client::connect(server.told("Connection string")).await?;
        let _worker = worker(&client, &journal, "it");
        let long = client.start(holds, ()).await?;
        journal.wait_for("began on it").await;

        server.stop(Signal::TERM);
        journal.write("released");
        journal.wait_for("ended on it").await;
        let _server = start(&port);
        assert_eq!(long.result().await?, "it");
        Ok(())
    })
    .await;
    assert_eq!(journal.lines(), ["began on it", "released", "ended on it"]);
}
