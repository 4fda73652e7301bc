//! `longhaul restore`, and `longhaul backup verify` for a bucket, which is a restore into a temporary directory.

use std::io::Write;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use longhaul_auth::RevokeKind;
use longhaul_backup::in_bucket::{Millis, Source, choose, find_all, successor};
use longhaul_backup::{self as backup, BackupLocation};
use longhaul_bucket::{Bucket, Location};
use longhaul_cli::operate::{self, BackupChoice, VerifyArgs};
use longhaul_cluster::catalog::Command;
use longhaul_config::{Config, Loaded, Origin};
use longhaul_limiter::Pause;
use longhaul_node::Machine;
use longhaul_node::restore::{Backup, Contents, Replayed, if_new, restore};
use longhaul_recovery::{Progress, ReplayError};
use longhaul_types::Feature;
use serde_json::json;

use crate::args::RestoreArgs;
use crate::{http_api, other_clusters};

/// Time between two lines about the progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// The last lines of a command that has created a cluster.
pub(crate) const NEXT_STEPS: &str = "start this node with `longhaul server` and the same settings, and the others with empty data \
                                     directories; they join it and get replicas";

/// Runs a future on a runtime of its own. The future may block, because requests run on other threads.
pub(crate) fn block_on<T>(future: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()?;
    let outcome = runtime.block_on(future);
    // A request to a directory that hangs never ends.
    runtime.shutdown_background();
    outcome
}

/// Runs `longhaul restore`. Must be called outside of any async runtime.
///
/// # Errors
/// The backup is incomplete or damaged, or the data directory is not empty or cannot be written.
pub fn run(args: &RestoreArgs) -> anyhow::Result<ExitCode> {
    let loaded = args.node.load(Config::server())?;
    loaded.print_warnings();
    let (config, machine) = (&loaded.config, &Machine::of_process(&loaded.config));
    let said = block_on(async {
        if args.if_new
            && let Some(reason) = if_new::reason_against(config).await?
        {
            return Ok(format!("nothing is restored: {reason}\n"));
        }
        match &args.backup {
            BackupLocation::Directory(dir) => {
                args.choice.check_for_directory()?;
                let mut backup = Backup::verified(&backup::chosen(dir))?;
                adapt(args, &mut backup.contents, &loaded, machine)?;
                let keys = Some(ON_DEMAND);
                disable_old_keys(args, &mut backup.contents, keys);
                if let Some(url) = &config.backup.url.0 {
                    look_for_others(
                        &Bucket::open(url, &config.backup.access()),
                        &backup.manifest.cluster.id,
                        args,
                    )
                    .await?;
                }
                restore(&backup, args.partitions, config, machine).await?;
                let origin = (&*backup.manifest.cluster.id, &*backup.manifest.taken_at);
                Ok(summary(args, origin, &backup.contents, (keys, ""), config))
            }
            BackupLocation::Bucket(url) => from_bucket(url, args, &loaded, machine).await,
        }
    })?;
    std::io::stdout().write_all(said.as_bytes())?;
    Ok(ExitCode::SUCCESS)
}

/// Asks for confirmation if the cluster `id` or a successor may still run.
async fn look_for_others(bucket: &Bucket, id: &str, args: &RestoreArgs) -> anyhow::Result<()> {
    let warning = other_clusters::warning(bucket, id).await;
    warning.map_or(Ok(()), |it| other_clusters::agree(&it, args.yes))
}

const RENEW: &str = "if the cluster runs, `longhaul backup renew` uploads new bases, after which later times need no earlier object";

const ON_DEMAND: &str = "as of the backup";

/// Disables the API keys if there is a reason why they may have been revoked since.
fn disable_old_keys(args: &RestoreArgs, contents: &mut Contents, age: Option<&str>) {
    if age.is_some() && !args.enable_keys {
        contents.disable_keys();
    }
}

async fn from_bucket(
    url: &Location,
    args: &RestoreArgs,
    loaded: &Loaded,
    machine: &Machine,
) -> anyhow::Result<String> {
    let config = &loaded.config;
    let bucket = args.choice.bucket.open_with(url, config.backup.access());
    let chosen = Chosen::find(url, &bucket, &args.choice).await?;
    let source = &chosen.source;
    look_for_others(&bucket, source.origin().0, args).await?;
    let successor = match source.origin() {
        (_, Some(_)) => None,
        (_, None) => successor(&bucket, source).await?,
    };
    let mut replayed = chosen.replay(config, machine).await?;
    for damage in &replayed.passed {
        eprintln!("warning: {damage}; the restore has done without it");
    }
    adapt(args, &mut replayed.contents, loaded, machine)?;
    let (cluster, single) = source.origin();
    let superseded = successor.map(|id| format!("not those of the later cluster {id}"));
    let keys = match (replayed.has_old_keys, single) {
        (true, _) => Some("not the newest, which are damaged"),
        (false, Some(_)) => Some(ON_DEMAND),
        (false, None) => superseded.as_deref(),
    };
    disable_old_keys(args, &mut replayed.contents, keys);
    let mut notes = match replayed.open_activities {
        0 => String::new(),
        count => {
            format!("activities that had no result at that time and will run again: {count}\n")
        }
    };
    if !replayed.batch_jobs.is_empty() {
        let when = if args.resume {
            "at the start, unless you restore without --resume"
        } else {
            "when their task hubs are resumed; `longhaul batch cancel ID` ends one"
        };
        notes += &format!(
            "these batch jobs go on {when}: {}\n",
            replayed.batch_jobs.join(", ")
        );
    }
    let time = replayed.time.to_string();
    let contents = replayed.finish(args.partitions, config, machine).await?;
    Ok(summary(
        args,
        (cluster, &time),
        &contents,
        (keys, &notes),
        config,
    ))
}

/// The backup in a bucket that a command means.
struct Chosen<'a> {
    url: &'a Location,
    source: Source,
    at: Option<Millis>,
    /// The backup of the cluster that this one has taken over from.
    predecessor: Option<String>,
}

impl<'a> Chosen<'a> {
    async fn find(
        url: &'a Location,
        bucket: &Bucket,
        choice: &BackupChoice,
    ) -> anyhow::Result<Self> {
        let finding = async {
            let all = find_all(bucket).await?;
            let found = choose(&all, choice.cluster.as_deref(), choice.at)?;
            let before = all
                .iter()
                .find(|it| it.promoted_to.as_ref() == Some(&found.id));
            anyhow::Ok(Self {
                url,
                source: Source::open(bucket, &found.id).await?,
                at: choice.at,
                predecessor: before.map(|it| it.id.clone()),
            })
        };
        finding.await.with_context(|| url.to_string())
    }

    /// Replays it into the configured data directory.
    async fn replay(&self, config: &Config, machine: &Machine) -> anyhow::Result<Replayed> {
        eprintln!("reading the backup {}", self.source.id);
        let replayed = Replayed::of(
            self.source.clone(),
            self.at,
            config,
            machine,
            progress_printer(),
        )
        .await;
        if let Some(before) = self.predecessor.as_ref().filter(|_| replayed.is_err()) {
            eprintln!(
                "this cluster has taken over from another one, whose times are restored with --cluster {before}"
            );
        }
        if let (None, Err(error)) = (self.at, &replayed)
            && self.source.origin().1.is_none()
            && let Some(ReplayError::Unreachable { .. }) = error.downcast_ref()
        {
            eprintln!("{RENEW}");
        }
        replayed.with_context(|| self.url.to_string())
    }
}

fn progress_printer() -> impl FnMut(Progress) + Send {
    let mut told = Instant::now();
    move |progress| {
        if told.elapsed() >= PROGRESS_INTERVAL {
            told = Instant::now();
            match progress {
                Progress::Bases(done, all) => {
                    eprintln!("loaded {} of {} MiB of rows", done >> 20, all >> 20)
                }
                Progress::Segments(done, all) => {
                    eprintln!("replayed {done} of {all} objects of the log")
                }
            }
        }
    }
}

/// Runs `longhaul backup verify` for a bucket. Must be called outside of any async runtime.
///
/// # Errors
/// The time cannot be restored, or an object that was read is damaged.
pub fn verify(url: &Location, args: &VerifyArgs) -> anyhow::Result<ExitCode> {
    let dir = tempfile::Builder::new()
        .prefix("longhaul-verify-")
        .tempdir();
    let dir =
        dir.context("cannot create a temporary directory; choose another place with TMPDIR")?;
    let mut config = Config::server();
    config.node.data_dir = dir.path().to_owned();
    let (machine, began) = (Machine::of_process(&config), Instant::now());
    let bucket = args.choice.bucket.open(url)?;
    let (source, time, contents): (_, Millis, _) = block_on(async {
        let chosen = Chosen::find(url, &bucket, &args.choice).await?;
        let replayed = chosen.replay(&config, &machine).await?;
        let time = replayed.time;
        if !replayed.passed.is_empty() {
            let lines = Vec::from_iter(replayed.passed.iter().map(ToString::to_string));
            bail!(
                "{url}: {}\n{time} can still be restored; {RENEW}",
                lines.join("\n")
            );
        }
        Ok((
            chosen.source,
            time,
            replayed.finish(None, &config, &machine).await?,
        ))
    })?;
    let (cluster, count, took) = (
        source.origin().0,
        contents.map.count(),
        began.elapsed().as_secs_f64(),
    );
    let said = format!(
        "whole: {count} partitions of cluster {cluster} as of {time}, restored in {took:.1} s"
    );
    let result = json!({
        "whole": true,
        "cluster_id": cluster,
        "taken_at": time.to_string(),
        "version": source.description.release,
        "partitions": count,
        "seconds": took,
    });
    operate::print(args.output, said, result)?;
    Ok(ExitCode::SUCCESS)
}

/// Checks the contents against the configuration, and pauses the task hubs unless `--resume` is given.
fn adapt(
    args: &RestoreArgs,
    contents: &mut Contents,
    loaded: &Loaded,
    machine: &Machine,
) -> anyhow::Result<()> {
    check_partitions(args, contents, loaded)?;
    if !args.resume {
        for (hub, Pause { reason, .. }) in contents.pauses() {
            eprintln!(
                "warning: the task hub {hub} was paused already, with the reason {reason:?}; resuming it ends that pause, too"
            );
        }
        let reason = match loaded.config.node.compatible_with.has(Feature::DataFormat6) {
            true => Pause::RESTORED,
            false => Pause::RESTORED_BEFORE_0_6,
        };
        let pause = Pause {
            since: u64::try_from(machine.clock.now().seconds).unwrap_or(0),
            reason: reason.to_owned(),
        };
        contents.pause(&pause, http_api::is_shown)?;
    }
    Ok(())
}

/// Checks that the configuration fits the number of partitions with which the new cluster is formed.
fn check_partitions(args: &RestoreArgs, backup: &Contents, loaded: &Loaded) -> anyhow::Result<()> {
    let (has, set) = (
        u32::from(backup.map.first().get()),
        loaded.config.cluster.partitions,
    );
    let partitions = args.partitions.unwrap_or(has);
    let before = if backup.map.parents().is_empty() {
        ""
    } else {
        " before its splits"
    };
    if partitions == set || *loaded.origin("cluster.partitions") == Origin::Default {
        return Ok(());
    }
    match args.partitions {
        Some(asked) => bail!(
            "--partitions is {asked}, but cluster.partitions is {set}; correct or drop the setting"
        ),
        None => bail!(
            "the backup has {has} partitions{before}, but cluster.partitions is {set}; drop the setting, or change the number with --partitions {set}"
        ),
    }
}

/// Returns what was restored, and what to do next. `age` describes the keys unless they are the newest.
fn summary(
    args: &RestoreArgs,
    (cluster, time): (&str, &str),
    contents: &Contents,
    (age, notes): (Option<&str>, &str),
    config: &Config,
) -> String {
    let partitions = contents.map.count();
    let divided = match args.partitions.filter(|it| *it != u32::from(partitions)) {
        None => String::new(),
        Some(partitions) => format!("the new cluster has {partitions} partitions\n"),
    };
    let keys = match &contents.keys_and_settings {
        None => "this backup has no API keys: recreate your applications' keys with `longhaul key create`".to_owned(),
        Some(commands) => {
            let count = |is_counted: fn(&&Command) -> bool| commands.iter().filter(is_counted).count();
            let revoked = |kind| commands.iter().filter(|it| matches!(it, Command::Revoke(it) if it.kind == kind)).count();
            let (keys, lock_outs) = (count(|it| matches!(it, Command::PutKey(_))), revoked(RevokeKind::LockOut) - revoked(RevokeKind::LetIn));
            let age = match age {
                Some(age) => format!("{age}; repeat any later {}lock-outs", if args.enable_keys { "revocations and " } else { "" }),
                None => "the newest in the bucket".to_owned(),
            };
            let disabled = match count(|it| matches!(it, Command::PutKey(key) if key.disabled)) {
                0 => String::new(),
                count => format!(
                    "\n{count} of the keys are disabled, because they may have been revoked since; enable each with `longhaul key enable NAME` \
                     and the admin key, or restore with --enable-keys"
                ),
            };
            format!("keys: {keys}, lock-outs: {lock_outs}, {age}{disabled}")
        }
    };
    let paused = match args.resume {
        false => {
            "all task hubs are paused, with their batch jobs and their retention; resume each with `longhaul hub resume NAME`\n"
        }
        true => "",
    };
    format!(
        "restored {partitions} partitions of cluster {cluster} as of {time} into {}\n{divided}{keys}\n{notes}{paused}{NEXT_STEPS}\n",
        config.node.data_dir.display()
    )
}
