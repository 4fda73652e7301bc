//! The arguments of `longhaul bench run`.

use std::{
    num::{NonZeroU32, NonZeroUsize},
    thread::available_parallelism,
    time::Duration,
};

use clap::Args;

use super::{scenario::Scenario, service::Service};
use crate::{orchestrators::Plan, output::Output, servers::TargetArgs};

/// The client opens one connection per this many calls in flight, because servers often allow only 100 to 200
/// concurrent calls per connection.
const CALLS_PER_CONNECTION: usize = 128;
const WORKER_SLOTS_MIN: u32 = 100;

/// Arguments of `longhaul bench run`.
#[derive(Debug, Args)]
pub struct RunArgs {
    /// Workload to run
    #[arg(value_enum, ignore_case = true)]
    pub(super) scenario: Scenario,

    /// Number of steps in each orchestration: activities, sub-orchestrations, timers, events or entity calls; fixed for
    /// hello, hello5 and entity-signals [default: 5]
    #[arg(value_name = "N")]
    count: Option<usize>,

    /// Same as the argument N
    #[arg(
        long,
        visible_alias = "width",
        value_name = "N",
        conflicts_with = "count"
    )]
    steps: Option<usize>,

    #[command(flatten)]
    pub(super) target: TargetArgs,

    /// gRPC service for the client and worker to use
    #[arg(long, value_enum, ignore_case = true, default_value_t = Service::Sidecar)]
    pub(super) service: Service,

    /// With --service backend, keep each instance in the worker's memory until it has been idle this long, such as
    /// `10s` [default: off]
    #[arg(long, value_name = "IDLE", value_parser = longhaul_cli::typed::duration)]
    pub(super) extended_sessions: Option<Duration>,

    /// Number of orchestrations in flight; with --rate, the maximum
    #[arg(short, long, default_value = "64")]
    pub(super) concurrency: NonZeroUsize,

    /// Start this many orchestrations per second, whether or not earlier ones have finished; latency is measured from
    /// the scheduled start [default: start one whenever another ends]
    #[arg(short, long, value_name = "PER_SECOND", value_parser = positive_rate)]
    pub(super) rate: Option<f64>,

    /// Stop after this number of orchestrations instead of after --duration, and skip the warm-up
    #[arg(
        long,
        value_name = "COUNT",
        conflicts_with_all = ["rate", "duration", "warmup", "worker_only"]
    )]
    pub(super) orchestrations: Option<NonZeroUsize>,

    /// Number of entities that receive the signals or calls [default: 1 for signals, --concurrency for calls]
    #[arg(long, value_name = "COUNT")]
    entities: Option<NonZeroUsize>,

    /// Duration of the measurement
    #[arg(short, long, default_value = "30s", value_parser = longhaul_cli::typed::duration)]
    pub(super) duration: Duration,

    /// Warm-up time under load before measuring
    #[arg(short, long, default_value = "3s", value_parser = longhaul_cli::typed::duration)]
    pub(super) warmup: Duration,

    /// Count an orchestration as an error if it takes longer than this. Also limits how long entities may take to
    /// finish their queued operations at the end
    #[arg(long, default_value = "60s", value_parser = longhaul_cli::typed::duration)]
    pub(super) timeout: Duration,

    /// Bytes to add to the input of every orchestration, and to the input and the result of every step
    #[arg(long, default_value_t = 0, value_name = "BYTES")]
    pub(super) payload_bytes: usize,

    /// Use realistic JSON documents of this size in hello5 and sequence: each activity receives the previous result and
    /// returns a new document
    #[arg(long, value_name = "BYTES")]
    pub(super) document_bytes: Option<usize>,

    /// Use random instance IDs, as the SDKs do by default, instead of sequential ones
    #[arg(long)]
    pub(super) random_ids: bool,

    /// Time that the worker waits in each activity, such as `1500ms` [default: none]
    #[arg(long, value_name = "DURATION", value_parser = longhaul_cli::typed::duration)]
    pub(super) activity_delay: Option<Duration>,

    /// Run in a temporary task hub that purges finished instances after this period; use a longer --warmup to measure
    /// the steady state
    #[arg(long, value_name = "DURATION", value_parser = longhaul_cli::typed::duration)]
    pub(super) retention: Option<Duration>,

    /// Duration of each timer in the `timers` scenario
    #[arg(long, default_value = "10ms", value_parser = longhaul_cli::typed::duration)]
    pub(super) timer_delay: Duration,

    /// Run only the client; start the worker in another process with --worker-only
    #[arg(long, conflicts_with = "worker_only")]
    pub(super) no_worker: bool,

    /// Run only the worker, for all scenarios, until interrupted
    #[arg(long)]
    pub(super) worker_only: bool,

    /// Number of client connections [default: one per 128 orchestrations in flight]
    #[arg(long)]
    pub(super) connections: Option<NonZeroUsize>,

    /// Number of workers, each with its own connections and slots
    #[arg(long, default_value = "1", conflicts_with = "no_worker")]
    pub(super) workers: NonZeroUsize,

    /// Number of connections per worker
    #[arg(long, default_value = "1")]
    pub(super) worker_connections: NonZeroUsize,

    /// Maximum concurrent work items of each kind per worker [default: --concurrency, but at least 100]
    #[arg(long)]
    pub(super) worker_slots: Option<NonZeroU32>,

    /// Number of load generator threads [default: half of the CPU cores, leaving the rest for the server]
    #[arg(long)]
    threads: Option<NonZeroUsize>,

    /// How long to measure an empty gRPC call, which is the unit for reporting CPU time; 0s skips this step
    #[arg(long, default_value = "5s", value_parser = longhaul_cli::typed::duration)]
    pub(super) unit_duration: Duration,

    /// Output format
    #[arg(short, long, value_enum, ignore_case = true, default_value_t = Output::Table)]
    pub(super) output: Output,
}

impl RunArgs {
    /// Returns the input of each orchestration.
    pub(super) fn plan(&self) -> Plan<'static> {
        Plan {
            count: self.scenario.count(self.count.or(self.steps)),
            delay_ms: u32::try_from(self.timer_delay.as_millis()).unwrap_or(u32::MAX),
            payload: ".".repeat(self.payload_bytes).into(),
            ..Plan::default()
        }
    }

    /// Returns how long the load runs, including the warm-up, or `None` for a fixed number of orchestrations.
    pub(super) fn length(&self) -> Option<Duration> {
        self.orchestrations
            .is_none()
            .then(|| self.warmup + self.duration)
    }

    /// Returns the number of orchestrations in flight.
    pub(super) fn runners(&self) -> NonZeroUsize {
        self.orchestrations
            .map_or(self.concurrency, |count| count.min(self.concurrency))
    }

    /// Returns the number of empty calls in flight that is most similar to the load.
    pub(super) fn calls_in_flight(&self) -> NonZeroUsize {
        let slots = usize::try_from(self.worker_slots().get()).unwrap_or(usize::MAX);
        let steps = self.scenario.steps_at_once(self.plan().count).min(slots);
        let runners = self.runners();
        runners.max(NonZeroUsize::new(steps).unwrap_or(runners))
    }

    /// Returns the number of entities that the load uses.
    pub(super) fn entities(&self) -> usize {
        self.scenario.entities(self.entities, self.runners())
    }

    /// Returns the number of threads for client and worker together.
    pub(crate) fn threads(&self) -> NonZeroUsize {
        self.threads.unwrap_or_else(threads_default)
    }

    pub(super) fn client_connections(&self) -> NonZeroUsize {
        self.connections_for(self.concurrency)
    }

    /// Returns the number of connections for `in_flight` concurrent calls.
    pub(super) fn connections_for(&self, in_flight: NonZeroUsize) -> NonZeroUsize {
        self.connections
            .unwrap_or_else(|| connections_for(in_flight))
    }

    pub(super) fn worker_slots(&self) -> NonZeroU32 {
        self.worker_slots
            .unwrap_or_else(|| worker_slots_for(self.concurrency))
    }
}

/// Returns enough connections for `in_flight` concurrent calls.
pub fn connections_for(in_flight: NonZeroUsize) -> NonZeroUsize {
    let enough = in_flight.get().div_ceil(CALLS_PER_CONNECTION);
    NonZeroUsize::new(enough).unwrap_or(NonZeroUsize::MIN)
}

/// Returns enough worker slots of each kind for `concurrency` orchestrations in flight.
pub fn worker_slots_for(concurrency: NonZeroUsize) -> NonZeroU32 {
    let concurrency = u32::try_from(concurrency.get()).unwrap_or(u32::MAX);
    NonZeroU32::new(concurrency.max(WORKER_SLOTS_MIN)).unwrap_or(NonZeroU32::MIN)
}

/// Returns one thread per two cores, because the server needs the others.
pub fn threads_default() -> NonZeroUsize {
    let cores = available_parallelism().map_or(1, NonZeroUsize::get);
    NonZeroUsize::new(cores / 2).unwrap_or(NonZeroUsize::MIN)
}

/// Parses a rate per second.
pub fn positive_rate(text: &str) -> Result<f64, String> {
    match text.parse::<f64>() {
        Ok(rate) if rate.is_finite() && rate > 0.0 => Ok(rate),
        _ => Err("the rate must be a number greater than 0".to_owned()),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Debug, Parser)]
    struct Cli {
        #[command(flatten)]
        run: RunArgs,
    }

    pub(crate) fn parse(line: &str) -> Result<RunArgs, String> {
        Cli::try_parse_from(line.split(' '))
            .map(|cli| cli.run)
            .map_err(|rejection| rejection.to_string())
    }

    #[test]
    fn lines() {
        let run = parse("run hello5 --concurrency 256 --duration 30s --output json")
            .expect("it is well-formed");
        assert_eq!(
            (run.plan().count, run.duration, run.output),
            (5, Duration::from_secs(30), Output::Json)
        );
        assert_eq!(
            (run.client_connections().get(), run.worker_slots().get()),
            (2, 256)
        );

        let run =
            parse("run fanout 40 -c 1 --rate 12.5 --payload-bytes 3").expect("it is well-formed");
        assert_eq!(
            (run.plan().count, run.rate, &*run.plan().payload),
            (40, Some(12.5), "...")
        );
        assert_eq!(
            (run.client_connections().get(), run.worker_slots().get()),
            (1, 100)
        );
    }

    #[test]
    fn a_fixed_number_of_wide_orchestrations() {
        let run = parse("run fanout --width 10000 --orchestrations 1").expect("it is well-formed");
        assert_eq!(run.plan().count, 10_000);
        assert_eq!(
            (run.runners().get(), run.calls_in_flight().get()),
            (1, 100),
            "as many as the worker takes at a time"
        );
        let run = parse("run sequence --steps 7 --orchestrations 300").expect("it is well-formed");
        assert_eq!(
            (
                run.plan().count,
                run.runners().get(),
                run.calls_in_flight().get()
            ),
            (7, 64, 64)
        );
    }

    #[test]
    fn entities_by_scenario() {
        for (line, entities) in [
            ("run hello5 --entities 3", 0),
            ("run entity-signals", 1),
            ("run entity-signals --entities 3", 3),
            ("run entity-calls -c 8", 8),
            ("run entity-calls 2 -c 8 --entities 3", 3),
        ] {
            assert_eq!(parse(line).expect(line).entities(), entities, "{line}");
        }
        let signals = parse("run entity-signals 9").expect("it is well-formed");
        assert_eq!(signals.plan().count, 1, "a signal is one step");
    }

    #[test]
    fn rejections() {
        for (line, says) in [
            ("run nothing", "possible values"),
            ("run hello5 --output xml", "jsonl, yaml"),
            (
                "run hello5 --rate 0",
                "the rate must be a number greater than 0",
            ),
            ("run hello5 --concurrency 0", "concurrency"),
            ("run hello5 --duration soon", "duration"),
            ("run fanout 3 --width 4", "cannot be used with"),
            (
                "run hello5 --orchestrations 4 --duration 3s",
                "cannot be used with",
            ),
            ("run hello5 --orchestrations 0", "orchestrations"),
            ("run hello5 --no-worker --workers 3", "cannot be used with"),
            ("run hello5 --sync-delay 2s", "at most 1s"),
            (
                "run hello5 --no-worker --worker-only",
                "cannot be used with",
            ),
        ] {
            let rejection = parse(line).expect_err(line);
            assert!(rejection.contains(says), "{line}: {rejection}");
        }
    }
}
