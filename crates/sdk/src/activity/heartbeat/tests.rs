//! Heartbeats against a server whose responses the tests choose. The clock is paused.

use std::future::pending;

use serde_json::{Value, json};
use tokio::time::interval;

use super::*;
use crate::Task;

const TICK: Duration = Duration::from_millis(100);

#[derive(Clone, Copy)]
enum Response {
    Success,
    Error(Code),
    Never,
}

struct Server {
    to_probes: Response,
    to_heartbeats: Response,
    probes: usize,
    heartbeats: Vec<Value>,
}

#[derive(Clone)]
struct Shared(Arc<Mutex<Server>>);

impl Shared {
    fn get(&self) -> MutexGuard<'_, Server> {
        self.0.lock().expect("no panic")
    }

    fn respond(&self, instance: &str, data: &str) -> Response {
        let mut server = self.get();
        if instance != "import" {
            server.probes += 1;
            return server.to_probes;
        }
        server.heartbeats.push(data.parse().expect("JSON"));
        server.to_heartbeats
    }
}

/// Returns an activity whose server supports heartbeats.
fn activity() -> (Task, Shared) {
    let server = Shared(Arc::new(Mutex::new(Server {
        to_probes: Response::Error(Code::FailedPrecondition),
        to_heartbeats: Response::Success,
        probes: 0,
        heartbeats: Vec::new(),
    })));
    let called = server.clone();
    let recipient = Recipient::new(Box::new(move |instance, data| {
        let response = called.respond(&instance, &data);
        Box::pin(async move {
            let (rpc, message) = ("RaiseEvent", "stop the activity".to_owned());
            match response {
                Response::Success => Ok(()),
                Response::Error(code) => Err(CallError { rpc, code, message }),
                Response::Never => pending().await,
            }
        })
    }));
    let mut task = Task::for_test(());
    task.caller = Caller {
        instance: "import".to_owned(),
        step: 3,
        heartbeats: Heartbeats::to(Arc::new(recipient), "token".to_owned()),
        ..Caller::default()
    };
    (task, server)
}

/// Lets this many ticks pass, and sends a heartbeat in each one if there is a task.
async fn pass(ticks: u32, task: Option<&Task>) {
    let mut clock = interval(TICK);
    for tick in 0..ticks {
        clock.tick().await;
        if let Some(task) = task {
            task.heartbeat(tick).await.expect("it is wanted");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_tight_loop_sends_its_first_and_its_last_progress() {
    let (task, server) = activity();
    for row in 1..=10_000 {
        task.heartbeat(row).await.expect("it is wanted");
    }
    pass(50, None).await;
    let heartbeat = |progress| json!({ "task": 3, "token": "token", "progress": progress });
    assert_eq!(server.get().heartbeats, ["1", "10000"].map(heartbeat));
    assert_eq!(server.get().probes, 1);
}

#[tokio::test(start_paused = true)]
async fn the_next_heartbeat_after_a_cancellation_fails_and_so_do_all_later_ones() {
    let (task, server) = activity();
    pass(1, Some(&task)).await;
    pass(20, None).await;
    server.get().to_heartbeats = Response::Error(Code::FailedPrecondition);
    for _ in 0..3 {
        let error = task.heartbeat("late").await.expect_err("canceled");
        assert!(error.is_canceled() && error.to_string().contains("stop the activity"));
        pass(20, None).await;
    }
    assert_eq!(server.get().heartbeats.len(), 2);
}

#[tokio::test(start_paused = true)]
async fn an_outage_neither_fails_nor_stalls_an_activity() {
    for outage in [Response::Error(Code::Unavailable), Response::Never] {
        let (task, server) = activity();
        server.get().to_heartbeats = outage;
        let began = Instant::now();
        pass(100, Some(&task)).await;
        task.heartbeat("last").await.expect("it is wanted");
        assert!(began.elapsed() <= 100 * TICK + WAIT_MAX);
        pass(150, None).await;

        server.get().to_heartbeats = Response::Success;
        server.get().heartbeats.clear();
        pass(300, None).await;
        let progress = Vec::from_iter(
            server
                .get()
                .heartbeats
                .iter()
                .map(|it| it["progress"].clone()),
        );
        assert_eq!(progress, ["last"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_would_store_heartbeats_gets_none_until_it_is_upgraded() {
    for response in [Response::Error(Code::NotFound), Response::Success] {
        let (task, server) = activity();
        server.get().to_probes = response;
        pass(3_000, Some(&task)).await;
        assert!(server.get().heartbeats.is_empty());
        assert!(server.get().probes < 12);

        server.get().to_probes = Response::Error(Code::FailedPrecondition);
        pass(620, Some(&task)).await;
        assert!(!server.get().heartbeats.is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn long_progress_is_cut_and_an_ended_activity_sends_nothing() {
    let (task, server) = activity();
    task.heartbeat("€".repeat(1_000))
        .await
        .expect("it is wanted");
    task.heartbeat("unsent").await.expect("it is wanted");
    drop(task);
    pass(50, None).await;
    let progress = Vec::from_iter(
        server
            .get()
            .heartbeats
            .iter()
            .map(|it| it["progress"].clone()),
    );
    assert_eq!(progress, ["€".repeat(341)]);
}
