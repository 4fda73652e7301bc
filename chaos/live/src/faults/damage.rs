//! Damages one file of one node, and waits until the node has reported and repaired the damage.
//!
//! ```text
//! running node ─► a backup reads its rows ─► not reported: it is killed ─┐
//! stopped node ──────────────────────────────────────────────────────────┴─► the start and the first scrub
//! ```
//!
//! Damage that the node has no reason to report, such as that of a file that it no longer needs, does not count. The
//! round then damages another file.

use std::{
    fs,
    path::PathBuf,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use anyhow::{Context, Result, bail, ensure};
use tokio::time::sleep;

use super::damaged_file::{DamagedFile, FINISHED_AFTER, Harm, Kind};
use crate::{
    fault_context::{FaultContext, Round},
    lab::{Lab, network::NodeIndex, node::Node},
};

/// How many files a round damages at most, and how often a node is asked to flush.
const ATTEMPTS: usize = 5;
/// How long a node may take to log damage after it has met it. It checks for that of its log or metadata once a second.
const LOGGED_WITHIN: Duration = Duration::from_secs(3);
const SCRUBBED_WITHIN: Duration = Duration::from_secs(120);
const REPAIRED_WITHIN: Duration = Duration::from_secs(60);
const STOPS_WITHIN: Duration = Duration::from_secs(30);
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// The state of a node while its file is damaged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum When {
    Running,
    Stopped,
}

/// Runs one round on a random node.
pub(super) async fn strike(
    context: &mut FaultContext,
    kind: Kind,
    harm: Harm,
    when: When,
) -> Result<Round> {
    let victim = context.any();
    let began = context.now();
    let name = context.node(victim).name();
    let what = format!("{harm:?} in a {kind:?} of {name}, {when:?}");
    for retries in 0..ATTEMPTS {
        let outcome = attempt(context, victim, kind, harm, when, retries).await;
        if let Some(outcome) = outcome.with_context(|| what.clone())? {
            return Ok(context.over(began, vec![victim], format!("{what}: {outcome}")));
        }
        println!("  {what}: without effect, so it does not count");
    }
    bail!("{what}: never reported in {ATTEMPTS} attempts")
}

/// Damages one file. Returns how the damage was found and repaired, or `None` if it had no effect and is gone.
async fn attempt(
    context: &mut FaultContext,
    victim: NodeIndex,
    kind: Kind,
    harm: Harm,
    when: When,
    retries: usize,
) -> Result<Option<String>> {
    let path = choose(context, victim, kind).await?;
    let id = context.node(victim).id()?;
    let logged = fs::metadata(context.node(victim).log())?.len();
    match when {
        When::Running if kind.has_rows() => lead_everything(&context.lab, victim).await,
        When::Running => {}
        When::Stopped => context.node(victim).kill()?,
    }
    let Some(file) = DamagedFile::new(path, kind, harm, retries, &mut context.rng)? else {
        if when == When::Stopped {
            context.restart(victim).await?;
        }
        return Ok(None);
    };
    if when == When::Running && kind.has_rows() {
        read_everything(&context.lab, victim)?;
    }
    let node = context.node(victim);
    let found = if when == When::Running && reports_soon(node, logged).await? {
        "while running"
    } else if reports_after_start(node, logged).await? {
        "after a start"
    } else {
        ensure!(file.may_be_harmless(), "{file} was not reported");
        file.undo()?;
        context.lab.healthy().await?;
        return Ok(None);
    };
    let repair = repaired(&mut context.lab, victim, id, &file).await?;
    Ok(Some(format!("{file} was found {found}, {repair}")))
}

/// Returns a file of a running node. If it has none of this kind, it is restarted, which flushes all its partitions.
async fn choose(context: &mut FaultContext, victim: NodeIndex, kind: Kind) -> Result<PathBuf> {
    let data = context.node(victim).data();
    for _ in 0..ATTEMPTS {
        if let Some(path) = kind.choose(&data, &mut context.rng)? {
            return Ok(path);
        }
        context.node(victim).stop(STOPS_WITHIN).await?;
        context.restart(victim).await?;
        sleep(FINISHED_AFTER).await;
        context.lab.healthy().await?;
    }
    bail!("the node has no such file")
}

/// Makes a node the leader of all partitions, so that reads meet its files. If that fails, the scrub has to find the damage.
async fn lead_everything(lab: &Lab, victim: NodeIndex) {
    let node = &lab.nodes[victim];
    let leaders = lab.leaders().await;
    for (partition, _) in leaders.iter().filter(|(_, leader)| **leader != victim) {
        let (partition, to) = (partition.to_string(), node.name());
        if let Err(failure) = node.cli(&["partition", "transfer-leader", &partition, "--to", &to]) {
            println!("  {failure:#}");
        }
    }
}

/// Takes a backup, for which the leaders read all rows. It may fail on the damage.
fn read_everything(lab: &Lab, victim: NodeIndex) -> Result<()> {
    let backup = lab.directory().join("backup");
    fs::create_dir(&backup)?;
    if let Err(failure) = lab.nodes[victim].cli(&["backup", "create", &backup.to_string_lossy()]) {
        println!("  {failure:#}");
    }
    match backup.exists() {
        true => Ok(fs::remove_dir_all(&backup)?),
        false => Ok(()),
    }
}

/// Returns whether the node has logged damage after the first `logged` bytes of its log. Its process must not have ended.
fn has_reported(node: &mut Node, logged: u64) -> Result<bool> {
    node.process()?.check_running()?;
    let is_report = |line: &str| line.contains("ERROR") && line.contains("is damaged");
    Ok(node.log_after(logged)?.lines().any(is_report))
}

/// Returns whether the node reports damage that it has already met.
async fn reports_soon(node: &mut Node, logged: u64) -> Result<bool> {
    let deadline = Instant::now() + LOGGED_WITHIN;
    while Instant::now() < deadline && !has_reported(node, logged)? {
        sleep(LOOK_EVERY).await;
    }
    has_reported(node, logged)
}

/// Kills the node if it is running, and starts it. Returns whether it reports damage by the end of its first scrub.
async fn reports_after_start(node: &mut Node, logged: u64) -> Result<bool> {
    if node.is_started() {
        node.kill()?;
    }
    let started = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs_f64();
    let deadline = Instant::now() + SCRUBBED_WITHIN;
    node.start()?;
    while !has_reported(node, logged)?
        && node.metric("longhaul_last_scrub_timestamp_seconds").await < started
    {
        ensure!(
            Instant::now() < deadline,
            "no report and no complete scrub after {SCRUBBED_WITHIN:?}; {}",
            node.log_tail()
        );
        sleep(LOOK_EVERY).await;
    }
    reports_soon(node, logged).await
}

/// Waits until the damaged file is gone and the cluster is whole again, and returns how. `id` is that before the damage.
async fn repaired(
    lab: &mut Lab,
    victim: NodeIndex,
    id: u64,
    file: &DamagedFile,
) -> Result<&'static str> {
    let deadline = Instant::now() + REPAIRED_WITHIN;
    loop {
        lab.healthy().await?;
        let repair = repair_of(&lab.nodes[victim], id).await;
        let is_in_place = file.is_in_place();
        if let Ok(repair) = repair
            && !is_in_place
        {
            lab.settled().await?;
            return Ok(repair);
        }
        ensure!(
            Instant::now() < deadline,
            "{file} is not repaired: {repair:?}; it is still in place: {is_in_place}"
        );
        sleep(LOOK_EVERY).await;
    }
}

/// Returns the repair that a node reports.
async fn repair_of(node: &Node, id: u64) -> Result<&'static str> {
    if node.id()? == id {
        let rebuilt = node.metric("longhaul_replicas_rebuilt_total").await;
        ensure!(rebuilt > 0.0, "the node has rebuilt no replica");
        return Ok("and the replica was rebuilt");
    }
    let is_noted = node.findings()?.iter().any(|it| it.kind == "node-damaged");
    ensure!(is_noted, "health does not say why the node has rejoined");
    Ok("and the node has rejoined")
}
