//! A run: creates the lab, injects one fault after another under load, and checks what clients and workers saw.

use std::{
    net::Ipv4Addr,
    sync::Arc,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use anyhow::{Context, Result, bail, ensure};
use tokio::{
    signal::unix::{SignalKind, signal},
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use crate::{
    args::{Agenda, Rounds, RunArgs},
    checker,
    fault_context::{FaultContext, Round},
    faults::{Expects, Fault, Hits},
    lab::{Lab, Plan},
    programs::Program,
    record::Record,
    recovery::longest_gap,
    report::{self, Outcome},
    rng::Rng,
    service::Service,
    workers::{Kind, Workers},
    workload::{
        Shared, Size, Workload,
        event_probes::EventProbe,
        gather::{gather, histories},
        overdue::Overdue,
        writes::Writes,
    },
};

/// Longer than the other limits, because the cluster has to form and the workload has to start.
const WARM_WITHIN: Duration = Duration::from_secs(60);
/// Time in which everything must work again after a fault has healed.
const RECOVERS_WITHIN: Duration = Duration::from_secs(60);
/// Time in which all work that clients began must end after the last fault.
const ENDS_WITHIN: Duration = Duration::from_secs(90);
/// Time limit of a round. A longer round hangs.
const ROUND_WITHIN: Duration = Duration::from_secs(300);
/// Time in which a node must end after SIGTERM, before the restart at the end.
const STOPS_WITHIN: Duration = Duration::from_secs(30);
/// Time limit instead of `ENDS_WITHIN` if all data was lost on purpose.
const LOST_WITHIN: Duration = Duration::from_secs(5);
const PAUSE_MS: std::ops::RangeInclusive<u64> = 300..=1_500;
const LOOK_EVERY: Duration = Duration::from_millis(20);
const ACCOUNTS: usize = 6;
/// Maximum number of violations that are shown for one promise.
const SHOWN: usize = 3;
/// Minimum number of acknowledged events for each round. With fewer, the run would prove nothing.
const ACKNOWLEDGED_EACH: usize = 5;

/// Injects the requested faults. Returns true if no promise was broken.
///
/// # Errors
/// If the run is impossible, or was interrupted. Everything that it created is removed then, too.
pub async fn run(args: &RunArgs) -> Result<bool> {
    let (mut interrupted, mut ended) = (
        signal(SignalKind::interrupt())?,
        signal(SignalKind::terminate())?,
    );
    tokio::select! {
        outcome = everything(args) => outcome,
        _ = interrupted.recv() => bail!("interrupted"),
        _ = ended.recv() => bail!("terminated"),
    }
}

async fn everything(args: &RunArgs) -> Result<bool> {
    let agenda = args.agenda()?;
    let now = SystemTime::now().duration_since(UNIX_EPOCH)?;
    let seed = args.seed.unwrap_or(u64::from(now.subsec_micros()));
    ensure!(args.bin.is_file(), "there is no {}", args.bin.display());
    ensure!(
        args.nodes > 0 && args.workers > 0 && args.pulses > 0,
        "--nodes, --workers and --pulses must be at least 1"
    );
    println!("{} nodes, seed {seed}", args.nodes);
    let mut outcomes = Vec::new();
    let ended = faults(args, &agenda, seed, &mut outcomes).await;
    if !outcomes.is_empty() {
        // Also after an early end, because the results so far are valid.
        println!("{}", report::shown(&outcomes));
    }
    ended?;
    if let Some(why) = report::unproven(&outcomes) {
        bail!(why);
    }
    Ok(outcomes.iter().all(|outcome| outcome.violations.is_empty()))
}

/// Injects one fault after another. They share a cluster until it may be damaged.
async fn faults(
    args: &RunArgs,
    agenda: &Agenda,
    seed: u64,
    outcomes: &mut Vec<Outcome>,
) -> Result<()> {
    let began = Instant::now();
    let first = agenda.faults.first().context("no fault was requested")?;
    let mut lab = formed(args, first).await?;
    let mut is_spoilt = false;
    let possible = |lab: &Lab, fault: &Fault| fault.impossible(lab, args.workers).is_none();
    for (nth, fault) in agenda.faults.iter().enumerate() {
        if let Some(why) = fault.impossible(&lab, args.workers) {
            ensure!(!agenda.by_name, "{}: {why}", fault.id);
            outcomes.push(Outcome {
                impossible: Some(why),
                ..of(fault)
            });
            continue;
        }
        if is_spoilt || lab.settings != fault.settings {
            drop(lab);
            lab = formed(args, fault).await?;
        }
        println!("{}: {}", fault.id, fault.what);
        let left = agenda.faults[nth..].iter();
        let left = left.filter(|fault| possible(&lab, fault)).count();
        let phase = Phase {
            args,
            rounds: agenda.rounds.share(began.elapsed(), left),
            brief: agenda.brief,
            fault,
            seed,
        };
        let (outcome, after) = phase.run(lab).await;
        lab = after;
        let broken = !outcome.violations.is_empty();
        outcomes.push(outcome);
        if broken {
            let logs = args.keep.join(fault.id);
            lab.keep_logs(&logs)?;
            println!("logs are in {}", logs.display());
        }
        // A damaged cluster, or one whose disks will soon be full, would cause violations during the next fault.
        is_spoilt = broken || fault.expects == Expects::Broken || lab.is_half_full()?;
    }
    Ok(())
}

/// Creates a lab for a fault, and waits until its nodes are ready.
async fn formed(args: &RunArgs, fault: &Fault) -> Result<Lab> {
    let began = Instant::now();
    let mut lab = Lab::build(&Plan {
        binary: args.bin.canonicalize()?,
        nodes: args.nodes,
        partitions: args.partitions,
        plain: args.plain,
        settings: fault.settings,
    })?;
    if let Err(failure) = lab.start_all().await {
        lab.keep_logs(&args.keep)?;
        return Err(failure);
    }
    println!("run {} is ready after {:.1?}", lab.id(), began.elapsed());
    Ok(lab)
}

fn of(fault: &Fault) -> Outcome {
    Outcome {
        id: fault.id.to_owned(),
        what: fault.what.to_owned(),
        ..Outcome::default()
    }
}

/// The part of a run that injects one fault.
struct Phase<'a> {
    args: &'a RunArgs,
    rounds: Rounds,
    brief: bool,
    fault: &'static Fault,
    seed: u64,
}

impl Phase<'_> {
    async fn run(&self, lab: Lab) -> (Outcome, Lab) {
        let mut outcome = of(self.fault);
        let (workers, workload, programs) = match self.set(&lab).await {
            Ok(set) => set,
            Err(failure) => {
                let violation = format!("before any fault: {failure:#}");
                outcome.violations.push(violation);
                return (outcome, lab);
            }
        };
        let mut context = FaultContext {
            workload,
            workers,
            programs,
            lab,
            rng: Rng::new(self.seed, self.fault.id),
            brief: self.brief,
            round: 0,
        };
        match self.all_rounds(&mut context, &mut outcome).await {
            Ok(()) => self.judge(&mut context, &mut outcome).await,
            Err(failure) => outcome.violations.push(format!("{failure:#}")),
        }
        if self.fault.expects == Expects::Broken {
            outcome.violations = missed(&outcome.violations);
        }
        let FaultContext { lab, .. } = context;
        (outcome, lab)
    }

    /// Starts workers, clients and programs.
    async fn set(&self, lab: &Lab) -> Result<(Workers, Workload, Vec<Program>)> {
        let addresses: Vec<Ipv4Addr> = lab.nodes.iter().map(|node| node.address()).collect();
        let service = Service::start(&addresses);
        let name = self.fault.id.to_lowercase();
        let prefix = format!("{name}-{}", lab.id());
        let file = |kind: &str| lab.directory().join(format!("{name}-{kind}"));
        let mut workers = Workers::none(
            Arc::clone(&service),
            file("effects.jsonl"),
            file("workers.log"),
            self.args.ways.clone(),
        );
        for _ in 0..self.args.workers {
            workers.start(Kind::Ordinary).await?;
        }
        let mut programs = Vec::new();
        for sdk in &self.args.sdks {
            let (id, log) = (format!("{prefix}-{sdk}"), file(&format!("{sdk}.log")));
            let program = Program::start(sdk, &self.args.sdk_programs, &service, &id, log);
            programs.push(program.await?);
        }
        let workload = Workload::start(Shared {
            prefix,
            seed: self.seed,
            size: Size {
                drivers: self.args.drivers,
                probes: self.args.pulses,
                accounts: ACCOUNTS,
            },
            ends_within: match self.fault.expects {
                Expects::Kept => ENDS_WITHIN,
                Expects::Broken => LOST_WITHIN,
            },
            tolerates: self.fault.tolerates,
            began: Instant::now(),
            service,
            errors: Arc::default(),
            seen: parking_lot::Mutex::default(),
            completions: EventProbe::default(),
            overdue: Overdue::default(),
            writes: Writes::default(),
            stop: CancellationToken::new(),
        });
        Ok((workers, workload.await?, programs))
    }

    async fn all_rounds(&self, context: &mut FaultContext, outcome: &mut Outcome) -> Result<()> {
        let began = Instant::now();
        recovered(context, Duration::ZERO, WARM_WITHIN)
            .await
            .context("before any fault")?;
        loop {
            let done = match self.rounds {
                _ if self.fault.expects == Expects::Broken => outcome.rounds > 0,
                Rounds::Count(count) => outcome.rounds >= count as usize,
                Rounds::Within(time) => outcome.rounds > 0 && began.elapsed() > time,
            };
            if done {
                break;
            }
            sleep(context.rng.millis(PAUSE_MS)).await;
            let number = outcome.rounds + 1;
            context.round = number;
            let round = timeout(ROUND_WITHIN, (self.fault.round)(context)).await;
            let round = round
                .unwrap_or_else(|_| bail!("the round did not end within {ROUND_WITHIN:?}"))
                .with_context(|| format!("round {number}"))?;
            if self.fault.expects == Expects::Kept {
                recovered(context, round.healed, RECOVERS_WITHIN)
                    .await
                    .with_context(|| format!("round {number}, {}", round.what))?;
            }
            outcome.rounds = number;
            self.measure(context, &round, outcome);
        }
        let wanted = ACKNOWLEDGED_EACH * outcome.rounds;
        let acknowledged = context.workload.acknowledged();
        ensure!(
            acknowledged >= wanted,
            "only {acknowledged} events were acknowledged, expected {wanted}"
        );
        Ok(())
    }

    fn measure(&self, context: &FaultContext, round: &Round, outcome: &mut Outcome) {
        let gap = |probe: &EventProbe| longest_gap(&probe.times(), round.began, round.healed);
        let probes = &context.workload.probes;
        let hit = |probe: &EventProbe| match probe.node_before(round.began) {
            Some(node) => round.victims.contains(&node),
            None => true,
        };
        let (victims, others): (Vec<_>, Vec<_>) = probes.iter().partition(|probe| hit(probe));
        let longest = |of: &[&Arc<EventProbe>]| of.iter().filter_map(|probe| gap(probe)).max();
        let (at_victims, elsewhere) = (longest(&victims), longest(&others));
        let recovery = match self.fault.hits {
            Hits::Nodes => elsewhere.or(at_victims),
            Hits::Workers => gap(&context.workload.shared.completions),
        };
        outcome.recoveries.extend(recovery);
        outcome.at_victims.extend(at_victims);
        let shown = |gap: Option<Duration>| gap.map_or("-".into(), |gap| format!("{gap:.2?}"));
        println!(
            "  round {}: {}; longest gap {}, for clients of hit nodes {}",
            outcome.rounds,
            round.what,
            shown(recovery),
            shown(at_victims)
        );
    }

    async fn judge(&self, context: &mut FaultContext, outcome: &mut Outcome) {
        context.workload.finish().await;
        {
            let mut errors = context.workload.shared.errors.lock();
            outcome.hidden = errors.hidden.values().sum();
            outcome.visible = std::mem::take(&mut errors.visible);
        }
        for program in context.programs.drain(..) {
            let sdk = program.sdk().to_owned();
            match program.finish(ENDS_WITHIN).await {
                Ok(used) => outcome.add(&sdk, used),
                Err(failure) => outcome.violations.push(format!("{sdk}: {failure:#}")),
            }
        }
        let nodes = context.lab.nodes.len();
        let record = match self.record(context).await {
            Ok(record) => record,
            Err(failure) => return outcome.violations.push(format!("{failure:#}")),
        };
        outcome.looked_at = looked_at(&record);
        outcome
            .violations
            .extend(checker::too_little_load(&record, outcome.rounds));
        let run_again = checker::run_again(&record);
        outcome.run_again = run_again.len();
        if self.fault.keeps_leases && !run_again.is_empty() {
            let violation = "no activity runs again while its worker lives";
            outcome.violations.push(listed(violation, &run_again));
        }
        for (promise, broken) in checker::broken(&record) {
            outcome.violations.push(listed(promise.says, &broken));
        }
        if self.fault.hidden && nodes > 1 && !outcome.visible.is_empty() {
            let visible = &outcome.visible;
            outcome
                .violations
                .push(format!("callers saw errors: {visible:?}"));
        }
    }

    /// Returns what clients and workers saw, with the final states.
    async fn record(&self, context: &mut FaultContext) -> Result<Record> {
        context.workers.check_running()?;
        let (shared, nodes) = (Arc::clone(&context.workload.shared), context.count());
        let mut record = gather(&shared, nodes, &context.workers).await?;
        if self.fault.restarts_at_end {
            let client = shared.caller(0).await?;
            for node in 0..nodes {
                context.node(node).stop(STOPS_WITHIN).await?;
                context.restart(node).await?;
            }
            record.after_restart = histories(&shared, &client, &record).await?;
        }
        Ok(record)
    }
}

/// Formats a broken promise with its first violations.
fn listed(promise: &str, broken: &[String]) -> String {
    let shown = &broken[..broken.len().min(SHOWN)];
    let more = broken.len() - shown.len();
    format!("{promise}: {}; {more} more", shown.join("; "))
}

/// Returns an error if the checker did not notice that everything was lost.
fn missed(violations: &[String]) -> Vec<String> {
    let noticed = violations
        .iter()
        .any(|violation| violation.starts_with(checker::NO_START_LOST));
    let missed =
        (!noticed).then(|| format!("the checker did not notice lost starts, only {violations:?}"));
    missed.into_iter().collect()
}

/// Waits until every counter gets events again, and orchestrations complete.
async fn recovered(context: &FaultContext, since: Duration, within: Duration) -> Result<()> {
    let deadline = Instant::now() + within;
    loop {
        let probes = &context.workload.probes;
        let silent = probes.iter().filter(|probe| !probe.beats_since(since));
        let silent = silent.count();
        if silent == 0 && context.workload.shared.completions.beats_since(since) {
            return Ok(());
        }
        ensure!(
            Instant::now() < deadline,
            "after {within:?}, {silent} of {} counters get no events, orchestrations complete: {}",
            probes.len(),
            context.workload.shared.completions.beats_since(since)
        );
        sleep(LOOK_EVERY).await;
    }
}

fn looked_at(record: &Record) -> usize {
    record.instances.len() + record.children.len() + record.raised.len() + record.signals.len()
}
