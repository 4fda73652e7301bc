//! A worker as operators see and control it.

use std::process::Stdio;
use std::sync::{Arc, Mutex};

use longhaul::{History, testing};
use tracing_subscriber::fmt::MakeWriter;

use super::*;
use crate::binary::dev::longhaul;

/// Returns what a command prints about the server.
pub(super) fn printed(server: &Dev, words: &[&str]) -> String {
    let endpoint = format!("--endpoint=http://127.0.0.1:{}", server.port());
    let output = longhaul(words).arg(endpoint).output().expect("runs");
    String::from_utf8(output.stdout).expect("text")
}

async fn sleeps(ctx: Ctx, (): ()) -> Result<u32> {
    ctx.sleep(MOMENT).await;
    Ok(100)
}

#[tokio::test(flavor = "multi_thread")]
async fn why_and_health_name_changed_code_and_the_export_replays() {
    let server = Dev::start(&["--ephemeral"]);
    patiently(async {
        let client = Client::connect(server.told("Connection string")).await?;
        let good = Worker::new(&client, program()).start();
        let instance = client.start(waits, ()).await?;
        until_waiting(&instance).await?;
        good.stop().await;

        let changed = || Program::new().orchestration_as("waits", sleeps);
        let exported: History = printed(&server, &["instance", "export", instance.id()]).parse()?;
        testing::replay(&exported, program())?;
        let fault = testing::replay(&exported, changed())
            .expect_err("another first step")
            .to_string();

        let _bad = Worker::new(&client, changed()).start();
        instance.raise(NEXT, 1).await?;
        let reason = fault.lines().next().expect("not empty");
        let why = || printed(&server, &["instance", "why", instance.id(), "-o", "json"]);
        let reason = serde_json::to_string(reason)?;
        until(async || Ok(why().contains(reason.trim_matches('"')))).await?;
        let health = || printed(&server, &["cluster", "health", "-o", "json"]);
        until(async || Ok(health().contains("work-given-back"))).await
    })
    .await;
}

/// Collects log lines.
#[derive(Clone, Default)]
struct Lines(Arc<Mutex<Vec<u8>>>);

impl Lines {
    fn count(&self, part: &str) -> usize {
        String::from_utf8_lossy(&self.0.lock().expect("no panic"))
            .matches(part)
            .count()
    }
}

impl std::io::Write for Lines {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().expect("no panic").write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

impl MakeWriter<'_> for Lines {
    type Writer = Self;

    fn make_writer(&self) -> Self {
        self.clone()
    }
}

#[tokio::test]
async fn an_idle_worker_logs_once_that_its_server_is_lost_and_once_that_it_is_back() {
    const LOST: &str = "the worker has lost its server";
    const BACK: &str = "the worker is connected again";
    let lines = Lines::default();
    let _logging = tracing::subscriber::set_default(
        tracing_subscriber::fmt()
            .with_writer(lines.clone())
            .finish(),
    );
    let server = Dev::start(&["--ephemeral"]);
    let port = server.port().to_string();
    patiently(async {
        let client = Client::connect(server.told("Connection string")).await?;
        let _worker = Worker::new(&client, program()).start();
        until_waiting(&client.start(waits, ()).await?).await?;
        drop(server);
        until(async || Ok(lines.count(LOST) > 0)).await?;
        let mut again = longhaul(&[
            "dev",
            "--ephemeral",
            "--port",
            &port,
            "--dashboard-port",
            "0",
        ]);
        let _server = Dev::ready(again.stderr(Stdio::null()));
        until(async || Ok(lines.count(BACK) > 0)).await?;
        assert_eq!((lines.count(LOST), lines.count(BACK)), (1, 1));
        Ok(())
    })
    .await;
}
