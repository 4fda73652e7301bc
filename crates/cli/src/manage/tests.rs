//! Runs command lines against a mock of the HTTP API.

mod batches;
mod cancellations;
mod every;
mod hubs;
mod hung;
mod queues;
mod reading;
mod removed;
mod rewinds;
mod schedules;
mod selecting;
mod server;
mod tail;
mod versions;
mod widths;

use clap::Parser;
use serde_json::{Value, json};

use self::server::FakeApi;
use super::*;
use crate::golden;
use crate::session::ReadLine;

/// The commands of this module, as a command line.
#[derive(Debug, Parser)]
#[command(name = "longhaul")]
struct Cli {
    #[command(subcommand)]
    command: Typed,
}

#[derive(Debug, clap::Subcommand)]
enum Typed {
    #[command(subcommand)]
    Instance(InstanceCommand),
    #[command(subcommand)]
    Entity(EntityCommand),
    #[command(subcommand)]
    Agent(AgentCommand),
    #[command(subcommand)]
    Schedule(ScheduleCommand),
    #[command(subcommand)]
    Hub(HubCommand),
    #[command(subcommand)]
    Queue(QueueCommand),
    #[command(subcommand)]
    Batch(BatchCommand),
    #[command(subcommand)]
    Worker(WorkerCommand),
    Backlog(WatchedHub),
    Tail(TailArgs),
    #[command(subcommand)]
    Context(ContextCommand),
    #[command(subcommand)]
    Debug(DebugCommand),
    #[command(subcommand)]
    Key(KeyCommand),
    #[command(subcommand)]
    Auth(AuthCommand),
}

impl From<Typed> for Command {
    fn from(typed: Typed) -> Self {
        match typed {
            Typed::Instance(it) => Self::Instance(it),
            Typed::Entity(it) => Self::Entity(it),
            Typed::Agent(it) => Self::Agent(it),
            Typed::Schedule(it) => Self::Schedule(it),
            Typed::Hub(it) => Self::Hub(it),
            Typed::Queue(it) => Self::Queue(it),
            Typed::Batch(it) => Self::Batch(it),
            Typed::Worker(it) => Self::Worker(it),
            Typed::Backlog(it) => Self::Backlog(it),
            Typed::Tail(it) => Self::Tail(it),
            Typed::Context(it) => Self::Context(it),
            Typed::Debug(it) => Self::Debug(it),
            Typed::Key(it) => Self::Key(it),
            Typed::Auth(it) => Self::Auth(it),
        }
    }
}

/// The output and the exit code of a command.
#[derive(Debug)]
struct Ended {
    results: String,
    progress: String,
    code: u8,
    message: String,
}

async fn typed(api: &FakeApi, words: &[&str]) -> Ended {
    answered(api, words, None).await
}

/// Runs a command line. `answers` replaces a user at a terminal, if there is one.
async fn answered(api: &FakeApi, words: &[&str], answers: Option<ReadLine>) -> Ended {
    run_in(api, words, |session| session.answers = answers).await
}

/// Runs a command line in a session that `change` has set up.
async fn run_in(api: &FakeApi, words: &[&str], change: impl FnOnce(&mut Session<'_>)) -> Ended {
    let target = ["--endpoint", &api.url];
    let words = std::iter::once(&"longhaul").chain(words).chain(&target);
    let cli = Cli::try_parse_from(words).expect("valid");
    let (mut results, mut progress) = (Vec::new(), Vec::new());
    let mut session = Session::of_test(&mut results, &mut progress);
    change(&mut session);
    let ended = Command::from(cli.command).execute(&mut session).await;
    drop(session);
    let text = |bytes| String::from_utf8(bytes).expect("text");
    Ended {
        results: text(results),
        progress: text(progress),
        code: ended
            .as_ref()
            .map_or_else(|it| it.kind.code(), |it| it.code()),
        message: ended.map_or_else(|failure| failure.message, |_| String::new()),
    }
}

fn row(id: &str, status: &str) -> Value {
    json!({
        "instanceId": id, "name": "OrderFlow", "version": "1.2", "status": status,
        "createdAt": "2026-12-18T11:00:00.000Z", "updatedAt": "2026-12-18T11:30:00.000Z",
        "tags": { "team": "pay" },
    })
}

fn instance(id: &str, status: &str) -> Value {
    let mut instance = row(id, status);
    let permit = json!({ "allowed": true });
    let more = json!({
        "hub": "default", "executionId": "e1", "ancestors": [], "partition": 3, "historyEvents": 7,
        "input": { "text": "{\"amount\":17}", "bytes": 13 }, "cli": "",
        "actions": {
            "suspend": permit, "resume": permit, "cancel": permit, "terminate": permit, "restart": permit,
            "rewind": permit, "reopen": permit, "raiseEvent": permit, "purge": permit, "retry": permit,
        },
    });
    let more = more.as_object().expect("a table").clone();
    instance.as_object_mut().expect("a table").extend(more);
    instance
}

#[tokio::test]
async fn the_backlog_shows_a_parked_item_once() {
    let api = FakeApi::start().await;
    let row = json!({ "kind": "activity", "name": "Pay", "queued": 0, "out": 0, "delayed": 7, "parked": 2, "workers": 1 });
    api.respond(
        200,
        json!({ "asOf": "2026-12-18T12:00:00.000Z", "items": [row], "unreachablePartitions": [] }),
    );
    let text = typed(&api, &["backlog"]).await.results;
    let cells = Vec::from_iter(text.split_whitespace());
    assert!(cells.ends_with(&["5", "2", "1"]), "{text}");
}

#[tokio::test]
async fn the_backlog_shows_work_that_is_held_on_a_code_mismatch() {
    let api = FakeApi::start().await;
    let row = json!({
        "kind": "activity", "name": "Pay", "queued": 0, "out": 0, "delayed": 0, "parked": 0, "heldOnMismatch": 12, "workers": 1,
    });
    api.respond(
        200,
        json!({ "asOf": "2026-12-18T12:00:00.000Z", "items": [row], "unreachablePartitions": [] }),
    );
    let text = typed(&api, &["backlog"]).await.results;
    let last_cells = Vec::from_iter(text.lines().map(|it| it.split_whitespace().last()));
    assert_eq!(last_cells[..2], [Some("HELD"), Some("12")], "{text}");
    assert!(text.contains("the deployed code cannot run"), "{text}");
}

#[test]
fn help_texts() {
    let mut root = <Cli as clap::CommandFactory>::command();
    root.build();
    golden::check("manage/help", &golden::help_of_all(&mut root));
}

#[tokio::test]
async fn instances_are_listed_page_by_page() {
    let page = |items: Vec<Value>, next: Option<&str>| json!({ "items": items, "next": next, "asOf": "2026-12-18T12:00:00.000Z", "terms": [] });
    let api = FakeApi::start().await;
    api.respond(200, page(vec![row("order-1", "Running")], Some("p2")));
    api.respond(200, page(vec![], Some("p3")));
    let mut ended = row("order-2", "Failed");
    ended["completedAt"] = json!("2026-12-18T11:00:01.500Z");
    ended["failure"] = json!("PaymentFailed: card expired");
    api.respond(200, page(vec![ended], None));
    let query = "status:running,failed tag:team=pay";
    let words = [
        "instance", "list", "-q", query, "--root", "-H", "my hub", "-o", "wide",
    ];
    let ended = typed(&api, &words).await;
    assert_eq!(ended.code, 0, "{}", ended.message);
    golden::check("manage/instances", &ended.results);
    let asked = api.asked();
    let path = "GET /api/v1/hubs/my%20hub/orchestrations";
    let query = "q=status%3Arunning%2Cfailed%20tag%3Ateam%3Dpay&root=true";
    assert_eq!(
        asked,
        [
            format!("{path}?{query}&limit=50"),
            format!("{path}?{query}&limit=49&cursor=p2"),
            format!("{path}?{query}&limit=49&cursor=p3"),
        ]
    );
}

#[tokio::test]
async fn an_instance_is_shown_with_why_it_waits() {
    let api = FakeApi::start().await;
    let why = json!({
        "asOf": "2026-12-18T12:00:00.000Z", "waiting": true, "severity": "attention",
        "summary": "no worker is connected to task hub default",
        "reasons": [
            { "kind": "no-worker", "severity": "attention", "text": "no worker is connected to task hub default",
              "advice": "start one, or look where it connects to" },
            { "kind": "timer", "severity": "ok", "text": "a timer fires in 5 minutes" },
        ],
    });
    api.respond(200, instance("order/1", "Running"));
    api.respond(200, why.clone());
    let ended = typed(&api, &["instance", "get", "order/1"]).await;
    golden::check("manage/instance", &ended.results);
    api.respond(200, why);
    let ended = typed(&api, &["instance", "why", "order/1"]).await;
    golden::check("manage/why", &ended.results);
    let path = "GET /api/v1/hubs/default/orchestrations/order%2F1";
    assert_eq!(
        api.asked(),
        [
            path.to_owned(),
            format!("{path}/why"),
            format!("{path}/why")
        ]
    );
}

#[tokio::test]
async fn waiting_ends_with_the_instance_and_the_exit_code_shows_the_outcome() {
    for (status, code) in [("Completed", 0), ("Failed", 7), ("Terminated", 7)] {
        let api = FakeApi::start().await;
        api.respond(200, json!({ "instanceId": "a" }));
        api.respond(200, instance("a", "Pending"));
        api.respond(200, instance("a", "Running"));
        let mut ended = instance("a", status);
        ended["output"] = json!({ "text": "\"done\"", "bytes": 6 });
        api.respond(200, ended);
        let words = [
            "instance", "start", "Flow", "--input", "[1]", "--at", "10m", "--wait",
        ];
        let ended = typed(&api, &words).await;
        assert_eq!(ended.code, code, "{status}: {}", ended.message);
        assert_eq!(ended.progress, "started a\n");
        let output = if code == 0 {
            "\"done\"\n".to_owned()
        } else {
            format!("a: {status}\n")
        };
        assert_eq!(ended.results, output);
        assert_eq!(
            api.asked()[0],
            "POST /api/v1/hubs/default/orchestrations \
             {\"name\":\"Flow\",\"inputText\":\"[1]\",\"scheduledStart\":\"2026-12-18T12:10:00.000Z\"}"
        );
    }
}

#[tokio::test]
async fn rejections_say_what_to_do_and_have_codes() {
    for (status, kind, code) in [
        (400, "invalid_argument", 2),
        (404, "not_found", 3),
        (409, "failed_precondition", 5),
        (403, "read_only", 5),
        (500, "internal", 1),
        (503, "unavailable", 4),
    ] {
        let api = FakeApi::start().await;
        let error = json!({ "code": kind, "message": "it is so", "hint": "do this" });
        api.respond(status, json!({ "error": error }));
        let ended = typed(&api, &["instance", "suspend", "a", "--reason", "why not"]).await;
        assert_eq!((ended.code, &*ended.message), (code, "it is so; do this"));
        let asked = "POST /api/v1/hubs/default/orchestrations/a/suspend {\"reason\":\"why not\"}";
        assert_eq!(api.asked(), [asked]);
    }
}

#[tokio::test]
async fn the_text_of_another_rejection_is_shown() {
    let api = FakeApi::start().await;
    api.respond(400, json!("this port needs TLS"));
    let ended = typed(&api, &["instance", "suspend", "a"]).await;
    assert_eq!(ended.code, 1);
    assert!(
        ended.message.contains("this port needs TLS"),
        "{}",
        ended.message
    );
}

#[tokio::test]
async fn a_batch_needs_a_confirmation() {
    let api = FakeApi::start().await;
    let plan = json!({
        "matches": 12, "complete": true, "eligible": 10, "sample": [row("a", "Running")], "terms": [],
    });
    api.respond(200, plan);
    let words = [
        "batch",
        "create",
        "--op",
        "terminate",
        "--query",
        "name:Order*",
    ];
    let ended = typed(&api, &words).await;
    assert_eq!(ended.code, 5);
    assert!(ended.message.contains("--yes"), "{}", ended.message);
    golden::check("manage/plan", &ended.results);

    let job = |state: &str, done: u64| {
        json!({
            "id": "b1", "hub": "default", "action": "terminate", "state": state, "terms": [],
            "createdAt": "2026-12-18T11:59:00.000Z", "updatedAt": "2026-12-18T12:00:00.000Z",
            "expected": 12, "done": done, "skipped": 2, "failed": 0,
        })
    };
    api.respond(202, job("running", 0));
    api.respond(200, job("running", 4));
    api.respond(200, job("completed", 10));
    let ended = typed(&api, &[&words[..], &["--yes", "--wait"]].concat()).await;
    assert_eq!(ended.code, 7, "two were skipped");
    golden::check(
        "manage/job",
        &format!("{}---\n{}", ended.progress, ended.results),
    );
    let asked = api.asked();
    let request =
        "POST /api/v1/hubs/default/batches {\"action\":\"terminate\",\"q\":\"name:Order*\"";
    assert_eq!(asked[0], format!("{request},\"dryRun\":true}}"));
    assert_eq!(asked[1], format!("{request},\"confirm\":\"default\"}}"));
}

#[tokio::test]
async fn a_busy_server_is_asked_again() {
    let api = FakeApi::start().await;
    let error = json!({ "code": "too_many_requests", "message": "later" });
    api.respond_retry_later(json!({ "error": error }));
    api.respond(
        200,
        json!({ "asOf": "2026-12-18T12:00:00.000Z", "items": [], "unreachablePartitions": [] }),
    );
    let ended = typed(&api, &["backlog", "-o", "json"]).await;
    assert_eq!(ended.code, 0, "{}", ended.message);
    assert_eq!(api.asked().len(), 2);
}

#[tokio::test]
async fn a_watched_result_is_printed_again_only_when_it_has_changed() {
    for (output, expected) in [
        ("jsonl", &["{", "{"][..]),
        ("yaml", &["asOf", "---", "asOf"][..]),
        ("table", &["queued", "", "at a worker"][..]),
    ] {
        let api = FakeApi::start().await;
        for (second, summary) in ["queued", "queued", "at a worker"].iter().enumerate() {
            let as_of = format!("2026-12-18T12:00:0{second}.000Z");
            let why = json!({ "asOf": as_of, "summary": summary, "waiting": true, "severity": "ok", "reasons": [] });
            api.respond(200, why);
        }
        let error = json!({ "code": "not_found", "message": "it is purged" });
        api.respond(404, json!({ "error": error }));
        let ended = typed(&api, &["instance", "why", "a", "--watch", "-o", output]).await;
        assert_eq!((ended.code, &*ended.message), (3, "it is purged"));
        // Of documents, keep only the first lines and the separators.
        let lines = ended.results.lines();
        let begins: Vec<&str> = match output {
            "jsonl" => lines.map(|line| &line[..1]).collect(),
            "yaml" => lines
                .map(|line| line.split(':').next().unwrap_or_default())
                .filter(|begin| ["asOf", "---"].contains(begin))
                .collect(),
            _ => lines.collect(),
        };
        assert_eq!(begins, expected, "{output}: {}", ended.results);
    }
}

#[tokio::test]
async fn outputs_are_printed_whole() {
    let api = FakeApi::start().await;
    let mut ended = instance("a", "Completed");
    let href = "/api/v1/hubs/default/orchestrations/a/payloads/output";
    ended["output"] = json!({ "text": "\"lo", "bytes": 6, "truncated": true, "href": href });
    api.respond(200, ended);
    api.respond(200, json!("long"));
    let ended = typed(&api, &["instance", "wait", "a"]).await;
    assert_eq!((ended.code, &*ended.results), (0, "\"long\"\n"));
    assert_eq!(api.asked()[1], format!("GET {href}"));
}

#[tokio::test]
async fn an_option_before_the_id_is_not_taken_for_it() {
    let api = FakeApi::start().await;
    api.respond(200, instance("a", "Completed"));
    let ended = typed(&api, &["instance", "get", "-oname", "a"]).await;
    assert_eq!((ended.code, &*ended.results), (0, "a\n"));
}

#[tokio::test]
async fn only_the_new_key_is_on_standard_output() {
    let api = FakeApi::start().await;
    let key = json!({ "id": "abcdefgh", "name": "packer", "role": "worker", "hubs": ["orders*"] });
    api.respond(200, json!({ "secret": "lh_abcdefgh_x", "key": key }));
    let create = [
        "key", "create", "packer", "--role", "worker", "--hub", "orders*",
    ];
    let created = typed(&api, &create).await;
    assert_eq!((created.code, &*created.results), (0, "lh_abcdefgh_x\n"));
    assert_eq!(
        api.asked(),
        [r#"POST /api/v1/keys {"name":"packer","role":"worker","hubs":["orders*"]}"#]
    );
    let offline = typed(
        &api,
        &["key", "create", "a", "--role", "admin", "--offline"],
    )
    .await;
    assert!(longhaul_auth::KeyId::of_key(offline.results.trim()).is_ok());
    assert!(
        offline.progress.contains("[[keys]]"),
        "{}",
        offline.progress
    );
    assert!(!offline.progress.contains(offline.results.trim()));
}

#[tokio::test]
async fn a_rejected_credential_is_a_rejection() {
    let api = FakeApi::start().await;
    let rejected = json!({
        "credential": "none", "clusterRights": [], "hubRights": [], "problem": "the token expired 3m ago",
    });
    api.respond(200, rejected);
    let ended = typed(&api, &["auth", "whoami"]).await;
    assert_eq!(
        (ended.code, &*ended.message),
        (5, "the token expired 3m ago")
    );
    let known = json!({
        "subject": "the key packer", "credential": "key", "clusterRights": ["observe"],
        "hubRights": [{ "hubs": "orders*", "rights": ["work"] }],
    });
    api.respond(200, known);
    let ended = typed(&api, &["auth", "whoami"]).await;
    assert!(
        ended.results.contains("work in orders*"),
        "{}",
        ended.results
    );
}
