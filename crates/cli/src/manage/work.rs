//! `longhaul worker` and `longhaul backlog`: connected workers and waiting work items.

use clap::Subcommand;
use longhaul_http_types::{
    Backlog, NameFilter, ReleaseWorkerRequest, ReleasedWorker, WorkKind, Worker, WorkerDetails,
    Workers,
};

use super::{Api, Identified, Watched, shown};
use crate::clock::Clock;
use crate::document::{Document, Fit};
use crate::exit_code::{Failure, Outcome};
use crate::output::Output;
use crate::session::Session;
use crate::target::WatchedHub;
use crate::text::{cut, one_line, or_dash};

const CELL_MAX: usize = 80;

const OCCUPIED: &str = "occupied: an activity has not returned after a timeout, termination or release. If it hangs, restart the worker.\n";

/// Subcommands of `longhaul worker`.
#[derive(Debug, Subcommand)]
pub enum WorkerCommand {
    /// List connected workers across the cluster
    List(WatchedHub),
    /// Show a worker's current work items and failures
    Get(Watched),
    /// Give a hung or frozen worker's items to other workers
    ///
    /// The server cannot stop the worker, so the items may run twice. The worker gets no new work until it has responded to all its
    /// activities, or is restarted.
    Release {
        /// The worker
        #[command(flatten)]
        named: Identified,
        /// ID of the node that the worker is connected to, if several nodes have a worker with this `stream-` ID
        #[arg(long, value_name = "ID")]
        node: Option<u64>,
    },
}

pub(super) async fn execute(
    command: WorkerCommand,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let WatchedHub { watch, target } = match command {
        WorkerCommand::List(hub) => hub,
        WorkerCommand::Get(watched) => {
            return watched.show("workers", None, details, session).await;
        }
        WorkerCommand::Release { named, node } => return release(named, node, session).await,
    };
    let api = Api::open_hub(&target)?;
    let path = api.in_hub(&["workers"]);
    let output = target.target.output;
    let look = async |clock| {
        let found: Workers = api.get(&path, &[]).await?;
        let table = workers(&found, output == Output::Wide, &clock);
        Ok(shown(&found, table))
    };
    session.show(output, watch, look).await?;
    Ok(Outcome::Done)
}

async fn release(
    Identified { id, target }: Identified,
    node: Option<u64>,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let api = Api::open_hub(&target)?;
    let path = api.in_hub(&["workers", &id, "release"]);
    let released: ReleasedWorker = api.post(&path, &ReleaseWorkerRequest { node }).await?;
    let text = format!(
        "{}: work items released: {}; the worker gets no new work until it has responded to its activities or is restarted",
        one_line(&released.id),
        released.items
    );
    session.say(target.target.output, shown(&released, text))?;
    Ok(Outcome::Done)
}

fn details(worker: &WorkerDetails, clock: &Clock) -> Document {
    let first = worker.streams.first();
    let failures = worker.failures.as_ref();
    let mut document = Document::facts([
        (
            "connected",
            if first.is_some() { "yes" } else { "no" }.to_owned(),
        ),
        (
            "sdk",
            first.and_then(|it| it.sdk.clone()).unwrap_or_default(),
        ),
        ("takes", first.map(takes).unwrap_or_default()),
        (
            "released",
            if worker.streams.iter().any(|it| it.released == Some(true)) {
                "yes"
            } else {
                ""
            }
            .to_owned(),
        ),
        (
            "failures",
            failures
                .map(|it| format!("{} in the last hour", it.count))
                .unwrap_or_default(),
        ),
        (
            "last in",
            failures
                .and_then(|it| it.last_instance.clone())
                .unwrap_or_default(),
        ),
        (
            "last error",
            failures
                .and_then(|it| it.last_message.clone())
                .unwrap_or_default(),
        ),
    ]);
    match &worker.running {
        None => {
            document.push("Cannot list this worker's work items: a partition did not respond.\n")
        }
        Some(running) if running.is_empty() => {}
        Some(running) => {
            let rows = running
                .iter()
                .map(|it| vec![it.instance_id.clone(), it.name.clone(), clock.age(it.since)]);
            let fit = Fit {
                optional: &[],
                names: &["RUNS"],
                sentence: None,
            };
            document.push("\n");
            document.push(Document::table(
                &["INSTANCE", "RUNS", "FOR"],
                rows.collect(),
                fit,
            ));
        }
    }
    if !worker.occupied.is_empty() {
        let rows = worker.occupied.iter();
        let rows = rows.map(|it| vec![it.instance_id.clone(), clock.age(it.since)]);
        let fit = Fit {
            optional: &[],
            names: &[],
            sentence: None,
        };
        document.push("\n");
        document.push(Document::table(
            &["OCCUPIED BY", "FOR"],
            rows.collect(),
            fit,
        ));
        document.push(OCCUPIED);
    }
    document
}

pub(super) async fn backlog(
    WatchedHub { watch, target }: WatchedHub,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let api = Api::open_hub(&target)?;
    let path = api.in_hub(&["backlog"]);
    let look = async |clock| {
        let found: Backlog = api.get(&path, &[]).await?;
        let table = waiting(&found, &clock);
        Ok(shown(&found, table))
    };
    session.show(target.target.output, watch, look).await?;
    Ok(Outcome::Done)
}

fn workers(found: &Workers, wide: bool, clock: &Clock) -> Document {
    let mut heading = vec![
        "WORKER",
        "NODE",
        "SDK",
        "CONNECTED",
        "ORCHESTRATIONS",
        "ACTIVITIES",
        "ENTITIES",
    ];
    if wide {
        heading.extend(["ADDRESS", "SIGNED IN AS", "TAKES"]);
    }
    let rows = found.items.iter().map(|worker| {
        let slots = |kind| {
            let slots = worker.slots.of(kind);
            let occupied = worker.occupied.filter(|_| kind == WorkKind::Activity);
            let occupied = occupied.map(|it| format!(" ({} occupied)", it.count));
            let window = occupied.or_else(|| slots.full_window().map(|it| format!(" (max {it})")));
            format!(
                "{}/{}{}",
                slots.used,
                slots.total,
                window.unwrap_or_default()
            )
        };
        let node = worker.node_name.clone();
        let mut cells = vec![
            worker.id.clone(),
            node.unwrap_or_else(|| worker.node.to_string()),
            or_dash(worker.sdk.as_deref()),
            worker
                .connected_at
                .map_or("-".to_owned(), |since| clock.age(since)),
            slots(WorkKind::Orchestration),
            slots(WorkKind::Activity),
            slots(WorkKind::Entity),
        ];
        if wide {
            cells.push(or_dash(worker.address.as_deref()));
            cells.push(or_dash(worker.subject.as_deref()));
            cells.push(cut(&takes(worker), CELL_MAX));
        }
        cells
    });
    let mut text = Document::table(
        &heading,
        rows.collect(),
        Fit {
            optional: &["SDK", "NODE", "CONNECTED", "ENTITIES"],
            names: &["SDK", "NODE"],
            sentence: None,
        },
    );
    let is_held_back = |it: &Worker| {
        (it.occupied.is_none() && it.slots.activity.full_window().is_some())
            || it.slots.entity.full_window().is_some()
    };
    if found.items.iter().any(|it| it.occupied.is_some()) {
        text.push(OCCUPIED);
    }
    if found.items.iter().any(is_held_back) {
        text.push("max: the worker receives fewer items than it requests because all of its threads are busy.\n".to_owned());
    }
    for worker in found.items.iter().filter(|it| it.draining == Some(true)) {
        let reason = match worker.released {
            Some(true) => "its items were released",
            _ => "it is shutting down or its credential has expired",
        };
        text.push(format!(
            "{} gets no new work, because {reason}.\n",
            one_line(&worker.id)
        ));
    }
    for node in &found.unreachable_nodes {
        text.push(format!(
            "The node with ID {node} did not report its workers; see `longhaul cluster health`.\n"
        ));
    }
    text
}

fn takes(worker: &Worker) -> String {
    let Some(filters) = &worker.filters else {
        return "everything".to_owned();
    };
    let kinds = [
        &filters.orchestrations,
        &filters.activities,
        &filters.entities,
    ];
    let names = kinds.into_iter().flatten().map(|it: &NameFilter| {
        let versions = it.versions.as_ref().map(|versions| versions.join("|"));
        versions.map_or(it.name.clone(), |versions| {
            format!("{}@{versions}", it.name)
        })
    });
    let names: Vec<String> = names.collect();
    match names.is_empty() {
        true => "nothing".to_owned(),
        false => names.join(" "),
    }
}

fn waiting(found: &Backlog, clock: &Clock) -> Document {
    let has_holds = found.items.iter().any(|it| it.held_on_mismatch.is_some());
    let rows = found.items.iter().map(|row| {
        let mut cells = vec![
            row.kind.name().to_owned(),
            or_dash(Some(&row.name)),
            or_dash(row.version.as_deref()),
            row.queued.to_string(),
            row.oldest_since
                .map_or("-".to_owned(), |since| clock.age(since)),
            row.out.to_string(),
            row.delayed.saturating_sub(row.parked).to_string(),
            row.parked.to_string(),
            match row.workers {
                0 => "none".to_owned(),
                workers => workers.to_string(),
            },
        ];
        cells.extend(has_holds.then(|| row.held_on_mismatch.unwrap_or(0).to_string()));
        cells
    });
    let mut heading = vec![
        "KIND",
        "NAME",
        "VERSION",
        "QUEUED",
        "OLDEST",
        "AT WORKERS",
        "DELAYED",
        "PARKED",
        "TAKEN BY",
    ];
    heading.extend(has_holds.then_some("HELD"));
    let mut text = Document::table(
        &heading,
        rows.collect(),
        Fit {
            optional: &[
                "VERSION",
                "DELAYED",
                "PARKED",
                "AT WORKERS",
                "KIND",
                "OLDEST",
            ],
            names: &["VERSION"],
            sentence: None,
        },
    );
    if has_holds {
        text.push(
            "HELD: the deployed code cannot run this work, or a signal cannot be applied; see `longhaul cluster health`.\n"
                .to_owned(),
        );
    }
    if let held @ 1.. = found.items.iter().filter_map(|row| row.held).sum::<u64>() {
        text.push(format!(
            "Limits or pauses hold back {held} more; see `longhaul queue list`.\n"
        ));
    }
    if !found.unreachable_partitions.is_empty() {
        let partitions = &found.unreachable_partitions;
        text.push(format!(
            "Partitions {partitions:?} did not report their work.\n"
        ));
    }
    text
}
