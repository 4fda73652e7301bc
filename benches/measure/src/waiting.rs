//! `longhaul-measure waiting`: measures whether the memory of a node, and the time until it works again after a crash, depend on how
//! much work waits.

use std::{
    num::{NonZeroU32, NonZeroUsize},
    process::ExitCode,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant, SystemTime},
};

use anyhow::{Context, ensure};
use clap::{Args, ValueEnum};
use futures::{StreamExt, TryStreamExt, stream};
use longhaul_bench::{
    output::{self, Measured, Output, Rows, mebibytes, milliseconds, or_dash, ratio},
    servers::{ScratchArgs, ScratchServer, Stop},
};
use longhaul_client::{
    Client, Detail, Worker,
    worker::{ActivityCall, History, Progress, Registry, Slots, Turn, actions},
};
use longhaul_process::Process;
use longhaul_proto::sidecar::{CreateInstanceRequest, OrchestratorAction};
use serde::Serialize;
use tokio::time::{sleep, sleep_until};

/// The orchestration that creates the waiting work, and the number of items that each of its instances creates.
const SOURCE: &str = "bench-source";
const ITEMS_OF_SOURCE: usize = 1_000;
/// The name of the waiting orchestrations and activities.
const WAITING: &str = "bench-waiting";
/// The orchestration whose timer becomes due while the server is down.
const REMINDER: &str = "bench-reminder";
const REMINDER_DELAY: Duration = Duration::from_secs(3);

const SOURCES_IN_FLIGHT: usize = 8;
const WORKER_SLOTS: NonZeroU32 = NonZeroU32::new(256).expect("256 is not zero");
const MONTH: Duration = Duration::from_secs(30 * 86_400);
const POLL: Duration = Duration::from_millis(10);
/// The benchmark fails if the server makes no progress for this time.
const STALL_MAX: Duration = Duration::from_secs(600);

/// Arguments of `longhaul-measure waiting`.
#[derive(Debug, Args)]
pub(crate) struct WaitingArgs {
    /// Kind of work in the backlog
    #[arg(value_enum, ignore_case = true)]
    kind: Kind,

    /// Number of waiting items, in thousands
    #[arg(long, default_value = "1000", value_name = "N")]
    thousands: NonZeroUsize,

    /// The server's `memory.limit`
    #[arg(long, default_value = "512MiB", value_name = "SIZE")]
    memory_limit: String,

    /// Number of items to complete after the restart, in thousands; does not apply to timers
    #[arg(long, default_value = "100", value_name = "N")]
    drain_thousands: NonZeroUsize,

    #[command(flatten)]
    pub(super) scratch: ScratchArgs,

    /// Output format
    #[arg(short, long, value_enum, ignore_case = true, default_value_t = Output::Table)]
    output: Output,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
enum Kind {
    /// Pending sub-orchestrations without a worker
    Instances,
    /// Activities without a worker
    Activities,
    /// Timers that are due in a month
    Timers,
}

/// Measurements before and after a kill of the server. Memory is resident memory, including the program's own files.
#[derive(Debug, Serialize)]
pub(crate) struct Report {
    /// The kind of work that waits.
    kind: Kind,
    /// Number of the waiting items.
    items: usize,
    /// The server's `memory.limit`.
    memory_limit: String,
    /// Items that were created per second.
    created_per_s: Option<f64>,
    /// The highest memory until a fifth of the items was created.
    rss_fifth_bytes: u64,
    /// The highest memory until all were created.
    rss_all_bytes: u64,
    /// Size of the data directory then.
    data_bytes: u64,
    /// Time from the restart to the first response, ms.
    ready_ms: f64,
    /// Time from then until an instance had ended whose timer was overdue, ms.
    overdue_timer_ms: f64,
    /// Time from then until a worker had the first waiting item, ms; `null` for timers.
    first_item_ms: Option<f64>,
    /// Items that it then completed per second; `null` for timers.
    drained_per_s: Option<f64>,
    /// As `first_item_ms` after a second kill, when the deleted rows of those items come first; `null` unless half of the items are left.
    first_item_again_ms: Option<f64>,
    /// The highest memory after the first restart.
    rss_restarted_bytes: u64,
}

pub(super) async fn run(args: WaitingArgs) -> anyhow::Result<ExitCode> {
    let settings = vec![("LONGHAUL_MEMORY__LIMIT", args.memory_limit.clone())];
    let mut server = ScratchServer::with_settings(&args.scratch, settings)?;
    let client = server.start().await?.client;
    let (kind, sources) = (args.kind, args.thousands.get());
    let items = sources * ITEMS_OF_SOURCE;
    eprintln!("creating {items} items");
    let worker = start_worker(&server, creators(kind)).await?;
    let begun = Instant::now();
    let ((), rss_fifth_bytes) = with_peak(&server, create(&client, kind, 0..sources / 5)).await?;
    let ((), rss_rest_bytes) =
        with_peak(&server, create(&client, kind, sources / 5..sources)).await?;
    let created_per_s = ratio(items as f64, begun.elapsed().as_secs_f64());
    let data_bytes = server.data_bytes();
    start(&client, REMINDER, REMINDER).await?;
    let overdue_at = tokio::time::Instant::now() + REMINDER_DELAY;
    worker.stop().await;

    eprintln!("killing the server");
    server.stop(Stop::AtOnce).await?;
    sleep_until(overdue_at).await;
    let ready = server.start().await?;
    let drained =
        (kind != Kind::Timers).then(|| sources.min(args.drain_thousands.get()) * ITEMS_OF_SOURCE);
    let (resumed, rss_restarted_bytes) =
        with_peak(&server, resume(&server, &ready.client, drained)).await?;
    let mut again = None;
    if drained.is_some_and(|it| 2 * it <= items) {
        server.stop(Stop::AtOnce).await?;
        let client = server.start().await?.client;
        again = resume(&server, &client, Some(1)).await?.drain;
    }
    server.stop(Stop::Gracefully).await?;

    let report = Report {
        kind,
        items,
        memory_limit: args.memory_limit,
        created_per_s,
        rss_fifth_bytes,
        rss_all_bytes: rss_fifth_bytes.max(rss_rest_bytes),
        data_bytes,
        ready_ms: milliseconds(ready.after),
        overdue_timer_ms: milliseconds(resumed.overdue_timer),
        first_item_ms: resumed.drain.map(|(first, _)| milliseconds(first)),
        drained_per_s: resumed.drain.and_then(|(_, rate)| rate),
        first_item_again_ms: again.map(|(first, _)| milliseconds(first)),
        rss_restarted_bytes,
    };
    output::print(args.output, &report)
}

/// Returns the orchestrators that create the waiting work, and the reminder.
fn creators(kind: Kind) -> Registry {
    reminder().orchestrator(SOURCE, move |turn: &Turn<'_>| {
        let fire_at = (SystemTime::now() + MONTH).into();
        let action = |id| match kind {
            Kind::Instances => {
                actions::create_child(id, WAITING, child_id(turn.instance_id, id), None)
            }
            Kind::Activities => actions::schedule_activity(id, WAITING, None),
            Kind::Timers => actions::create_timer(id, fire_at),
        };
        let progress = Progress::of(turn);
        let has_begun =
            progress.children_created + progress.activities_scheduled + progress.timers_created > 0;
        Vec::from_iter(
            (1..=ITEMS_OF_SOURCE as i32)
                .filter(|_| !has_begun)
                .map(action),
        )
    })
}

fn reminder() -> Registry {
    Registry::default().orchestrator(REMINDER, |turn: &Turn<'_>| -> Vec<OrchestratorAction> {
        let progress = Progress::of(turn);
        let id = progress.next_action_id();
        match (progress.timers_created, progress.timers_fired) {
            (0, _) => vec![actions::create_timer(
                id,
                (SystemTime::now() + REMINDER_DELAY).into(),
            )],
            (_, 0) => Vec::new(),
            _ => vec![actions::complete(id, None)],
        }
    })
}

/// Returns an id that looks as random as those of applications, because neighbouring keys would flatter the caches.
fn child_id(parent: &str, id: i32) -> String {
    longhaul_client::request_id(parent, id.unsigned_abs().into())
}

async fn start_worker(server: &ScratchServer, registry: Registry) -> anyhow::Result<Worker> {
    let client = Client::connect(&server.endpoint()?).await?;
    Ok(Worker::start(
        client,
        registry,
        Slots::of_each(WORKER_SLOTS),
        History::Streamed,
    ))
}

/// Starts an instance, and waits until its first turn is committed.
async fn start(client: &Client, name: &str, id: &str) -> anyhow::Result<()> {
    let request = CreateInstanceRequest {
        instance_id: id.to_owned(),
        name: name.to_owned(),
        ..CreateInstanceRequest::default()
    };
    client.start(request).await?;
    let state = client.wait_for_start(id, Detail::Summary).await?;
    state
        .map(drop)
        .with_context(|| format!("{id} no longer exists"))
}

/// Runs the sources with these numbers, and waits until their work has arrived.
async fn create(
    client: &Client,
    kind: Kind,
    numbers: std::ops::Range<usize>,
) -> anyhow::Result<()> {
    let sources = stream::iter(numbers).map(|number| async move {
        let id = format!("{SOURCE}-{number}");
        start(client, SOURCE, &id).await?;
        // Children in other partitions arrive later.
        let (last, begun) = (child_id(&id, ITEMS_OF_SOURCE as i32), Instant::now());
        while kind == Kind::Instances && client.get(&last, Detail::Summary).await?.is_none() {
            ensure!(begun.elapsed() < STALL_MAX, "{last} has not been created");
            sleep(POLL).await;
        }
        Ok(())
    });
    sources
        .buffer_unordered(SOURCES_IN_FLIGHT)
        .try_collect()
        .await
}

/// The times after a restart.
struct Resumed {
    overdue_timer: Duration,
    /// The time until the first item, and the rate afterwards.
    drain: Option<(Duration, Option<f64>)>,
}

/// Waits for the reminder, and beside it lets a worker complete a number of the waiting items.
async fn resume(
    server: &ScratchServer,
    client: &Client,
    drained: Option<usize>,
) -> anyhow::Result<Resumed> {
    let (begun, taken) = (Instant::now(), Arc::new(AtomicU64::new(0)));
    let (turns, activities) = (taken.clone(), taken.clone());
    let registry = Registry::default()
        .orchestrator(WAITING, move |turn: &Turn<'_>| {
            turns.fetch_add(1, Ordering::Relaxed);
            vec![actions::complete(Progress::of(turn).next_action_id(), None)]
        })
        .activity(WAITING, move |_: ActivityCall| {
            activities.fetch_add(1, Ordering::Relaxed);
            std::future::ready(Ok(None))
        });
    // One worker for both would get the older backlog before the reminder's turn.
    let workers = tokio::try_join!(
        start_worker(server, registry),
        start_worker(server, reminder())
    )?;
    let until_taken = async |count: u64| {
        let mut last = (0, Instant::now());
        loop {
            let taken = taken.load(Ordering::Relaxed);
            if taken >= count {
                return Ok(begun.elapsed());
            }
            if taken > last.0 {
                last = (taken, Instant::now());
            }
            ensure!(
                last.1.elapsed() < STALL_MAX,
                "the worker has got only {taken} of {count} items"
            );
            sleep(POLL).await;
        }
    };
    let drain = async {
        let Some(count) = drained else {
            return Ok(None);
        };
        let (first, last) = (until_taken(1).await?, until_taken(count as u64).await?);
        Ok(Some((
            first,
            ratio(count as f64, (last - first).as_secs_f64()),
        )))
    };
    let timer = async {
        let ended = tokio::time::timeout(
            STALL_MAX,
            client.wait_for_completion(REMINDER, Detail::Summary),
        )
        .await;
        ended.context("the overdue timer has not fired")??;
        anyhow::Ok(begun.elapsed())
    };
    let (overdue_timer, drain) = tokio::try_join!(timer, drain)?;
    tokio::join!(workers.0.stop(), workers.1.stop());
    Ok(Resumed {
        overdue_timer,
        drain,
    })
}

/// Does some work, and also returns the highest memory that the server has had meanwhile.
async fn with_peak<T>(
    server: &ScratchServer,
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<(T, u64)> {
    let (mut work, mut peak) = (std::pin::pin!(work), 0);
    loop {
        let done = tokio::time::timeout(10 * POLL, &mut work).await;
        peak = peak.max(server.process().and_then(Process::rss_bytes).unwrap_or(0));
        if let Ok(done) = done {
            return Ok((done?, peak));
        }
    }
}

impl Measured for Report {
    fn rows(&self) -> Rows {
        let [fifth, all, restarted] = [
            self.rss_fifth_bytes,
            self.rss_all_bytes,
            self.rss_restarted_bytes,
        ]
        .map(|it| mebibytes(Some(it)));
        let kind = format!("{:?}", self.kind).to_lowercase();
        vec![
            (
                "waiting",
                format!(
                    "{} {kind}, with a limit of {}",
                    self.items, self.memory_limit
                ),
            ),
            ("created", or_dash(self.created_per_s, "a second")),
            (
                "highest memory",
                format!("{fifth} with a fifth, {all} with all, {restarted} after the kill"),
            ),
            ("data directory", mebibytes(Some(self.data_bytes))),
            (
                "ready",
                format!("{:.0} ms after its restart", self.ready_ms),
            ),
            (
                "overdue timer",
                format!("{:.0} ms later", self.overdue_timer_ms),
            ),
            (
                "first item",
                or_dash(self.first_item_ms, "ms after it was ready"),
            ),
            ("drained", or_dash(self.drained_per_s, "a second")),
            (
                "next item",
                or_dash(self.first_item_again_ms, "ms after it was ready again"),
            ),
        ]
    }
}
