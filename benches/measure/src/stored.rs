//! `longhaul-measure stored`: measures whether a node with many stored instances is slower than an empty one.
//!
//! ```text
//!                         hello5 alone     hello5, while one client lists instances and one reads single ones
//! empty node              empty            empty_queried    (over a thousand instances)
//! node full of instances  stored           stored_queried
//!                                          stored_watched: while dashboards are open
//! ```
//!
//! Every round measures both nodes one after the other, so that changes of the machine's speed affect both. The report
//! shows the median round.
//!
//! Most of the instances ended in their first turn. The others wait for an event that never arrives. All listed and
//! read instances are checked.

mod dashboards;
mod gets;
mod observer;
mod pages;
mod report;
mod store;

use std::{
    num::{NonZeroU32, NonZeroUsize},
    process::ExitCode,
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use clap::Args;
use dashboards::Dashboards;
use gets::Gets;
use longhaul_bench::{
    load::{
        Load, Measurements, Pace, Run, Scenario, Units, Usage, Window, drive, positive_rate,
        threads_default,
    },
    orchestrators::{self, Plan},
    output::{self, Output},
    servers::{ScratchArgs, ScratchServer, Stop},
};
use longhaul_cli::manage::Api;
use longhaul_client::{
    Client, Endpoint, Worker,
    worker::{History, Slots},
};
use longhaul_process::Process;
use observer::{Calls, repeat};
use pages::Pages;
use tokio::{runtime, task::spawn_blocking, time::sleep};

use crate::rounds;
pub(crate) use report::Report;
use report::{Phase, Phases};
use store::{Store, Stored, WORKER_SLOTS};

const CONNECTIONS: NonZeroUsize = NonZeroUsize::new(2).expect("two is not zero");
/// The number of instances on the node that is called empty, so that its queries find some.
const FEW: usize = 1_000;

/// Arguments of `longhaul-measure stored`.
#[derive(Debug, Args)]
pub(crate) struct StoredArgs {
    /// Number of instances to store
    #[arg(long, default_value = "1000000", value_name = "N")]
    instances: NonZeroUsize,

    /// Number of these instances that wait for an event that never arrives; the others have ended
    #[arg(long, default_value = "100000", value_name = "N")]
    live: usize,

    /// Bytes to add to the input of each instance
    #[arg(long, default_value_t = 0, value_name = "BYTES")]
    payload_bytes: usize,

    /// Number of hello5 orchestrations in flight; with --rate, the maximum
    #[arg(short, long, default_value = "256")]
    concurrency: NonZeroUsize,

    /// Number of hello5 orchestrations to start per second, whether or not earlier ones have finished [default: start
    /// one whenever another ends]
    #[arg(short, long, value_name = "PER_SECOND", value_parser = positive_rate)]
    rate: Option<f64>,

    /// Length of each measurement; there are five in each round
    #[arg(short, long, default_value = "20s", value_parser = longhaul_cli::typed::duration)]
    duration: Duration,

    /// Number of rounds, each of which measures both nodes
    #[arg(long, default_value = "3")]
    rounds: NonZeroUsize,

    /// Warm-up time under load before measuring
    #[arg(short, long, default_value = "5s", value_parser = longhaul_cli::typed::duration)]
    warmup: Duration,

    /// Time to wait after storing the instances, for the server's background work
    #[arg(long, default_value = "10s", value_parser = longhaul_cli::typed::duration)]
    settle: Duration,

    /// Maximum time for one orchestration or call; a longer one counts as an error
    #[arg(long, default_value = "60s", value_parser = longhaul_cli::typed::duration)]
    timeout: Duration,

    /// Number of instances per page when listing
    #[arg(long, default_value = "100", value_name = "N")]
    page_size: NonZeroU32,

    /// Maximum number of pages to read per second; one client reads them one after the other
    #[arg(long, default_value = "10", value_name = "RATE", value_parser = positive_rate)]
    pages_per_s: f64,

    /// Maximum number of single instances to read per second; one client reads them one after the other
    #[arg(long, default_value = "100", value_name = "RATE", value_parser = positive_rate)]
    gets_per_s: f64,

    /// Number of simulated dashboards, each with an open overview and an open list of orchestrations
    #[arg(long, default_value = "20", value_name = "N")]
    dashboards: NonZeroUsize,

    /// How long to measure an empty gRPC call, which is the unit for reporting CPU time; 0s skips this step
    #[arg(long, default_value = "5s", value_parser = longhaul_cli::typed::duration)]
    unit_duration: Duration,

    /// Number of load generator threads, plus two for queries [default: half of the CPU cores, leaving the rest for the
    /// server]
    #[arg(long)]
    threads: Option<NonZeroUsize>,

    #[command(flatten)]
    pub(super) scratch: ScratchArgs,

    /// Output format
    #[arg(short, long, value_enum, ignore_case = true, default_value_t = Output::Table)]
    output: Output,
}

impl StoredArgs {
    /// Returns the number of threads for client and worker together.
    pub(super) fn threads(&self) -> NonZeroUsize {
        self.threads.unwrap_or_else(threads_default)
    }
}

pub(super) async fn run(args: StoredArgs) -> anyhow::Result<ExitCode> {
    let (count, live) = (args.instances.get(), args.live);
    ensure!(
        live <= count,
        "--live {live} is more than --instances {count}"
    );
    let mut empty_server = ScratchServer::create(&args.scratch)?;
    let mut full_server = ScratchServer::create(&args.scratch)?;
    empty_server.start().await?;
    full_server.start().await?;
    let empty = Bench::start(&args, &empty_server).await?;
    let full = Bench::start(&args, &full_server).await?;
    let rss_empty_bytes = full.process.and_then(Process::rss_bytes);
    let store = Store::new(count, live, args.payload_bytes);
    let few = empty.fill(&store, 0..count.min(FEW)).await?;

    eprintln!("storing {count} instances, {live} of them waiting");
    let begun = Instant::now();
    let all = full.fill(&store, 0..count).await?;
    let stored_in = begun.elapsed();
    sleep(args.settle).await;
    let rss_stored_bytes = full.process.and_then(Process::rss_bytes);
    let data_bytes = full_server.data_bytes();
    eprintln!("listing all of them");
    let counted = all.count(&full.client).await?;

    let round = async |_| {
        Ok(Phases {
            empty: empty.measure("an empty node", Beside::Nothing).await?,
            stored: full.measure("the full node", Beside::Nothing).await?,
            empty_queried: empty
                .measure("an empty node with queries", Beside::Queries(&few))
                .await?,
            stored_queried: full
                .measure("the full node with queries", Beside::Queries(&all))
                .await?,
            stored_watched: full
                .measure("the full node with dashboards", Beside::Dashboards)
                .await?,
        })
    };
    let rounds = rounds::repeat("hello5", args.rounds, round).await?;
    for (bench, server) in [(empty, &mut empty_server), (full, &mut full_server)] {
        bench.worker.stop().await;
        server.stop(Stop::Gracefully).await?;
    }

    let sizes = report::Sizes {
        counted,
        stored_in,
        rss_empty_bytes,
        rss_stored_bytes,
        data_bytes,
    };
    let report = Report::of(&args, sizes, rounds);
    output::print(args.output, &report)
}

/// The additional load during a measurement of hello5.
#[derive(Clone, Copy)]
enum Beside<'a> {
    Nothing,
    Queries(&'a Arc<Stored>),
    Dashboards,
}

struct Bench<'a> {
    args: &'a StoredArgs,
    endpoint: Endpoint,
    process: Option<Process>,
    client: Client,
    worker: Worker,
    units: Units,
}

impl<'a> Bench<'a> {
    async fn start(args: &'a StoredArgs, server: &ScratchServer) -> anyhow::Result<Self> {
        let endpoint = server.endpoint()?;
        let slots = WORKER_SLOTS.max(
            u32::try_from(args.concurrency.get())
                .ok()
                .and_then(NonZeroU32::new)
                .unwrap_or(NonZeroU32::MAX),
        );
        Ok(Self {
            args,
            process: server.process(),
            client: Client::connect_many(&endpoint, CONNECTIONS).await?,
            worker: Worker::start(
                Client::connect(&endpoint).await?,
                orchestrators::registry(),
                Slots::of_each(slots),
                History::Streamed,
            ),
            units: Units::start(
                &args.scratch.program()?,
                args.unit_duration,
                args.concurrency,
                CONNECTIONS,
            )
            .await?,
            endpoint,
        })
    }

    async fn fill(
        &self,
        store: &Store,
        range: std::ops::Range<usize>,
    ) -> anyhow::Result<Arc<Stored>> {
        let filled = store.fill(range, &self.client, &self.worker, self.args.timeout);
        Ok(Arc::new(filled.await?))
    }

    /// Measures hello5, and the unit of cost before and after it.
    async fn measure(&self, what: &str, beside: Beside<'_>) -> anyhow::Result<Phase> {
        let StoredArgs {
            duration, warmup, ..
        } = *self.args;
        eprintln!("measuring hello5 on {what} for {duration:?} after {warmup:?} of warm-up");
        let first = self.units.measure().await?;
        let plan = Plan {
            count: 5,
            ..Plan::default()
        };
        let run = Run::new(
            vec![self.client.clone().into()],
            Scenario::Hello5,
            plan,
            0,
            self.args.timeout,
        );
        let window = Window::starting_now(warmup, duration);
        let load = Load {
            pace: match self.args.rate {
                Some(rate) => Pace::open(window, rate),
                None => Pace::closed(window),
            },
            runners: self.args.concurrency,
            drain_max: self.args.timeout,
        };
        let driven = drive(
            load,
            || run.runner(),
            || Usage::read(self.process, Some(self.worker.totals())),
        );
        let (readings, queries) = tokio::join!(driven, self.background_load(window, beside));
        let (pages, gets) = queries?;
        let unit = first.plus(self.units.measure().await?);
        Ok(Phase::of(
            &Measurements::of(&readings),
            unit.report(),
            pages,
            gets,
        ))
    }

    /// Runs the additional load and returns the measurements of its pages and of its reads of single instances.
    async fn background_load(
        &self,
        window: Window,
        beside: Beside<'_>,
    ) -> anyhow::Result<(Option<Calls>, Option<Calls>)> {
        match beside {
            Beside::Nothing => Ok((None, None)),
            Beside::Queries(stored) => self.query(window, stored).await,
            Beside::Dashboards => {
                let (api, timeout) = (Api::of(&self.endpoint)?, self.args.timeout);
                let pace = Dashboards::pace(self.args.dashboards.get());
                let watched = self.apart(async move |_| {
                    let mut dashboards = Dashboards::new(api, timeout);
                    repeat(window, pace, async || dashboards.read_next().await).await
                });
                Ok((Some(watched.await?.report()), None))
            }
        }
    }

    async fn query(
        &self,
        window: Window,
        stored: &Arc<Stored>,
    ) -> anyhow::Result<(Option<Calls>, Option<Calls>)> {
        let StoredArgs {
            pages_per_s,
            gets_per_s,
            timeout,
            page_size,
            ..
        } = *self.args;
        let page_size = i32::try_from(page_size.get()).unwrap_or(i32::MAX);
        let (to_list, to_get) = (Arc::clone(stored), Arc::clone(stored));
        let pages = self.apart(async move |client| {
            let mut pages = Pages::new(client, to_list, page_size, timeout);
            repeat(window, pages_per_s, async || pages.read_next().await).await
        });
        let gets = self.apart(async move |client| {
            let mut gets = Gets::new(client, to_get, timeout);
            repeat(window, gets_per_s, async || gets.read_next().await).await
        });
        let (pages, gets) = tokio::try_join!(pages, gets)?;
        Ok((Some(pages.report()), Some(gets.report())))
    }

    /// Runs `caller` on a separate thread and connection, so that the load does not delay it.
    async fn apart<T: Send + 'static>(
        &self,
        caller: impl AsyncFnOnce(Client) -> T + Send + 'static,
    ) -> anyhow::Result<T> {
        let endpoint = self.endpoint.clone();
        let thread = spawn_blocking(move || {
            let runtime = runtime::Builder::new_current_thread()
                .enable_all()
                .build()?;
            runtime.block_on(async { Ok(caller(Client::connect(&endpoint).await?).await) })
        });
        thread.await.context("a caller panicked")?
    }
}
