//! Replays a backup up to its safe time, again and again.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use longhaul_backup::in_bucket::{
    Catalog, Description, Millis, OtherCluster, Promoted, Source, choose, find_all, names,
    other_cluster, seems_to_run,
};
use longhaul_bucket::Bucket;
use longhaul_cluster::decode_commands;
use longhaul_cluster::durable_file::{DurableFile, Sync};
use longhaul_config::Config;
use longhaul_engine::TableFault;
use longhaul_engine::seal::Seal;
use longhaul_partition::Clock;
use longhaul_recovery::{Follow, Replay, ReplayError};
use parking_lot::Mutex;
use prost::Message;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::Origin;
use super::cached::Cached;
use super::control::Status;
use crate::data_dir::{self, STANDBY, hex};
use crate::formats::Formats;
use crate::machine::Machine;
use crate::restore::{catalog_at, open_cut};

/// Time between two checkpoints. A standby that starts again reads the segments since the last one.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(10);

/// The time between two steps while no backup is found. Afterwards it is the cluster's interval.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);

/// The number of steps between two looks for a cluster that has replaced the followed one.
const STEPS_PER_LOOK: u32 = 8;

/// The state that a standby needs besides its rows to go on, or to be promoted while the bucket is gone.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Checkpoint {
    id: String,
    description: Description,
    resume_from: Millis,
    /// The rows have everything that was acknowledged before this time.
    pub(super) replayed: Option<Millis>,
    /// The encoded catalog of that time.
    catalog: Vec<u8>,
    /// The cluster that this standby has named in `promoted.json`.
    pub(super) successor: Option<[u8; 16]>,
}

impl Checkpoint {
    /// Adopts the newer formats of a cluster that has finished an upgrade since the standby found it.
    fn adopt_formats(&mut self) {
        // A catalog that this release cannot read is reported by the replay or the promotion.
        let catalog = Catalog::decode(&self.catalog[..]).unwrap_or_default();
        let commands = decode_commands(&catalog.keys_and_settings).unwrap_or_default();
        let rows_format = &mut self.description.rows_format;
        let formats = Formats::with_rows(*rows_format).raised_by(&commands);
        *rows_format = formats.rows.max(*rows_format);
    }
}

/// The replay of the backup that was found.
pub(super) struct Following {
    pub(super) replay: Replay,
    pub(super) state: Checkpoint,
    pub(super) follow: Follow,
    clock: Arc<dyn Clock>,
    /// The catalogs that segments had named when the catalog was read, and when that was.
    catalog_read: Option<(usize, Instant)>,
}

pub(super) struct Follower {
    origin: Origin,
    status: Arc<Mutex<Status>>,
    store_dir: PathBuf,
    config: Config,
    machine: Machine,
    file: DurableFile,
    saved_at: Instant,
    can_write: bool,
    /// The cluster that has replaced the followed one, and the number of steps until the next look for it.
    replaced_by: (Option<OtherCluster>, u32),
    pub(super) following: Option<Following>,
}

impl Follower {
    /// Opens the rows, and goes on from the last checkpoint if there is one. Needs no bucket.
    pub(super) fn open(
        origin: Origin,
        status: Arc<Mutex<Status>>,
        config: &Config,
        machine: &Machine,
    ) -> anyhow::Result<Self> {
        let dir = config.node.data_dir.join(STANDBY);
        let (store_dir, file) = (
            dir.join("state"),
            DurableFile::real(dir.join("checkpoint.json"), Sync::Always),
        );
        let advice = || format!("empty {} to begin anew", config.node.data_dir.display());
        let state = file
            .read()?
            .map(|it| serde_json::from_slice::<Checkpoint>(&it));
        let mut state = state.transpose().with_context(advice)?;
        if let Some(state) = &mut state {
            let wanted = origin.cluster.as_deref().unwrap_or_default();
            ensure!(
                state.id.starts_with(wanted),
                "this standby follows cluster {}; {}",
                state.id,
                advice()
            );
            // An interrupted promotion has taken the rows.
            state.replayed.take_if(|_| !store_dir.exists());
            state.adopt_formats();
        }
        if state.as_ref().is_none_or(|it| it.replayed.is_none()) {
            // It is not known from which time the log of such rows has to be read.
            data_dir::remove(&store_dir)?;
        }
        let mut follower = Self {
            origin,
            status,
            config: config.clone(),
            machine: machine.clone(),
            store_dir,
            file,
            saved_at: Instant::now(),
            can_write: false,
            replaced_by: (None, 0),
            following: None,
        };
        state.map(|it| follower.begin(it)).transpose()?;
        follower.save()?;
        Ok(follower)
    }

    fn begin(&mut self, state: Checkpoint) -> anyhow::Result<()> {
        let bucket = Bucket::over(Arc::new(Cached::new(self.origin.bucket.below(&state.id))));
        let source = Source::new(&state.id, bucket, state.description.clone());
        let cut = open_cut(
            &self.store_dir,
            state.description.partitions,
            &self.config,
            &self.machine,
        )?;
        self.following = Some(Following {
            replay: Replay::new(source, cut, state.resume_from, drop),
            state,
            follow: Follow::default(),
            clock: self.machine.clock.clone(),
            catalog_read: None,
        });
        self.show(None);
        Ok(())
    }

    /// Follows the backup. Returns an error that repeating does not mend. Can be cancelled at any time.
    pub(super) async fn run(&mut self) -> anyhow::Error {
        loop {
            let began = Instant::now();
            match self.step().await.and(self.check_promotable().await) {
                Err(error) if is_fatal(&error) => return error,
                outcome => self.show(outcome.err().map(|error| format!("{error:#}"))),
            }
            let interval = self
                .following
                .as_ref()
                .map_or(SEARCH_INTERVAL, |it| it.state.description.interval());
            tokio::time::sleep_until(began + interval).await;
        }
    }

    fn show(&self, error: Option<String>) {
        let mut status = self.status.lock();
        match (&status.error, &error) {
            (None, Some(error)) => tracing::warn!(error, "the standby does not get on; retrying"),
            (Some(_), None) => tracing::info!("the standby gets on again"),
            _ => {}
        }
        status.error = error;
        status.replaced_by = self.replaced_by.0.as_ref().map(ToString::to_string);
        if let Some(following) = &self.following {
            status.cluster_id = Some(following.state.id.clone());
            status.replayed_until_ms = following.state.replayed;
            status.is_uploading = following.is_uploading();
            status.is_sealed = following.seal().is_some();
        }
    }

    /// Replays what is new in the bucket.
    pub(super) async fn step(&mut self) -> anyhow::Result<()> {
        if self.following.is_none() {
            let source = self
                .find()
                .await
                .with_context(|| self.origin.url.to_string())?;
            tracing::info!(cluster = source.id, "following the backup of a cluster");
            self.begin(Checkpoint {
                id: source.id,
                description: source.description,
                resume_from: Millis::MAX,
                replayed: None,
                catalog: Vec::new(),
                successor: None,
            })?;
            self.save()?;
        }
        let following = self.following.as_mut().expect("it has begun");
        let is_first = following.state.replayed.is_none();
        following.step().await.map_err(with_remedy)?;
        if is_first || self.saved_at.elapsed() >= CHECKPOINT_INTERVAL {
            self.save()?;
        }
        Ok(())
    }

    /// Fails if a promotion would, so that the operator learns of that before the cluster is sealed.
    async fn check_promotable(&mut self) -> anyhow::Result<()> {
        let Some(following) = &self.following else {
            return Ok(());
        };
        let (now, (other, steps_left)) = (self.machine.clock.now().into(), &mut self.replaced_by);
        if *steps_left == 0 {
            *other = following
                .other_successor()
                .await?
                .map(OtherCluster::Successor);
            if other.is_none() && !following.is_uploading() {
                let found = other_cluster(&self.origin.bucket, &following.state.id, now).await?;
                *other = found.filter(|it| matches!(it, OtherCluster::Newer(_)));
            }
            *steps_left = STEPS_PER_LOOK;
        }
        *steps_left -= 1;
        match other {
            Some(other @ OtherCluster::Newer(_)) => {
                bail!("{other}; to follow it, empty this directory, and start again with --cluster")
            }
            Some(other) => bail!("{other}; empty this directory to follow it"),
            None => {}
        }
        if !self.can_write {
            // The cluster deletes it.
            let (_, name) = names::probe("standby", now);
            let written = following
                .replay
                .source()
                .bucket
                .put(&name, "probe".into())
                .await;
            written.context("a promotion has to write to the bucket, which fails")?;
            self.can_write = true;
        }
        Ok(())
    }

    async fn find(&self) -> anyhow::Result<Source> {
        let mut all = find_all(&self.origin.bucket).await?;
        all.retain(|it| it.single.is_none());
        let found = choose(&all, self.origin.cluster.as_deref(), None)?;
        if let Some(successor) = found
            .promoted_to
            .as_ref()
            .filter(|_| self.origin.cluster.is_none())
        {
            bail!(
                "cluster {successor} has taken over from {}, and has no backup here yet",
                found.id
            );
        }
        Ok(Source::open(&self.origin.bucket, &found.id).await?)
    }

    /// Writes a checkpoint.
    pub(super) fn save(&mut self) -> anyhow::Result<()> {
        self.saved_at = Instant::now();
        let Some(Following { replay, state, .. }) = &mut self.following else {
            return Ok(());
        };
        replay.cut.flush()?;
        state.resume_from = replay.resume_from();
        Ok(self.file.replace(&serde_json::to_vec(state)?)?)
    }

    /// Writes a checkpoint, and closes the store. Returns its directory.
    pub(super) fn close(mut self) -> anyhow::Result<PathBuf> {
        self.save()?;
        Ok(self.store_dir)
    }
}

fn is_fatal(error: &anyhow::Error) -> bool {
    let is_of_replay = matches!(
        error.downcast_ref(),
        Some(ReplayError::NewerRelease(..) | ReplayError::Store(_))
    );
    is_of_replay || error.is::<TableFault>()
}

/// Adds the remedy to an error about missing or damaged objects.
fn with_remedy(error: anyhow::Error) -> anyhow::Error {
    if let Some(ReplayError::Unreachable { .. }) = error.downcast_ref() {
        return anyhow::anyhow!(
            "{error:#}; if the cluster still runs, `longhaul cluster health` there names the cause, and `longhaul backup renew` replaces lost objects, also while it is sealed"
        );
    }
    error
}

impl Following {
    pub(super) async fn step(&mut self) -> anyhow::Result<()> {
        let outcome = self
            .follow
            .step(&mut self.replay, self.clock.now().into())
            .await;
        let reached = match &outcome {
            Ok(safe) => Some(*safe),
            Err(ReplayError::Unreachable { .. }) => self
                .follow
                .reached_so_far(&self.replay)
                .max(self.state.replayed),
            Err(_) => None,
        };
        if let Some(time) = reached.filter(|_| reached != self.state.replayed) {
            self.read_catalog(time).await?;
            self.state.replayed = reached;
        }
        Ok(outcome.map(drop)?)
    }

    fn is_uploading(&self) -> bool {
        let (interval, now) = (self.state.description.interval(), self.clock.now().into());
        self.follow
            .last_upload()
            .is_some_and(|it| seems_to_run(it, interval, now))
    }

    /// Reads the catalog again while it may have changed: soon after segments have named a new one.
    async fn read_catalog(&mut self, time: Millis) -> anyhow::Result<()> {
        let named = self.replay.catalogs().len();
        let settling = 3 * self.state.description.interval();
        let (known, since) = self.catalog_read.unwrap_or((usize::MAX, Instant::now()));
        if known != named || since.elapsed() < settling {
            self.renew_catalog(time).await?;
            self.catalog_read = Some((
                named,
                if known == named {
                    since
                } else {
                    Instant::now()
                },
            ));
        }
        Ok(())
    }

    pub(super) async fn renew_catalog(&mut self, time: Millis) -> anyhow::Result<()> {
        self.state.catalog = catalog_at(&mut self.replay, time).await?.0.encode_to_vec();
        Ok(())
    }

    /// Returns the cluster that has taken over, unless it is the one that this standby is to become.
    pub(super) fn other_successor(
        &self,
    ) -> impl Future<Output = anyhow::Result<Option<String>>> + use<> {
        let (source, own) = (
            self.replay.source().clone(),
            self.state.successor.map(|id| hex(&id)),
        );
        async move {
            let named = source.record::<Promoted>().await?.map(|it| it.cluster_id);
            Ok(named.filter(|it| Some(it) != own.as_ref()))
        }
    }

    pub(super) fn catalog(&self) -> anyhow::Result<Catalog> {
        Ok(Catalog::decode(&self.state.catalog[..])?)
    }

    /// Returns the [`common_seal`] of the partitions.
    pub(super) fn seal(&self) -> Option<Seal> {
        common_seal(self.replay.cut.states().map(|(state, _)| state.seal))
    }
}

/// Returns the lowest seal, if all reject changes and none is another than [`Seal::Superseded`] or that one.
fn common_seal(seals: impl Iterator<Item = Seal>) -> Option<Seal> {
    let mut seals = BTreeSet::from_iter(seals).into_iter();
    let lowest = seals.next().filter(|it| *it > Seal::Draining)?;
    seals.all(|it| it == Seal::Superseded).then_some(lowest)
}

#[cfg(test)]
mod tests {
    use longhaul_backup::in_bucket::ReadError;

    use super::*;

    #[test]
    fn partitions_are_sealed_only_if_all_reject_changes_because_of_one_seal() {
        use Seal::{Draining, Open, Sealed, Superseded};
        for (seals, expected) in [
            (&[][..], None),
            (&[Open, Open], None),
            (&[Draining, Draining], None),
            (&[Sealed(1), Draining], None),
            (&[Superseded, Open], None),
            (&[Sealed(1), Sealed(2)], None),
            (&[Sealed(1), Sealed(1)], Some(Sealed(1))),
            (&[Superseded, Sealed(2)], Some(Sealed(2))),
            (&[Superseded, Superseded], Some(Superseded)),
        ] {
            assert_eq!(common_seal(seals.iter().copied()), expected, "{seals:?}");
        }
    }

    #[test]
    fn a_standby_stops_for_a_broken_store_or_a_newer_release_and_retries_the_rest() {
        use anyhow::Error;
        let fault = || TableFault {
            location: "a row".to_owned(),
            reason: "damaged".to_owned(),
        };
        let newer = ReplayError::NewerRelease("a segment".to_owned(), "unknown".to_owned());
        let gap = ReplayError::Unreachable {
            reason: "a gap".to_owned(),
            newest: None,
        };
        let unread = ReplayError::Read(ReadError::Unusable("no backup".to_owned()));
        for (error, expected) in [
            (Error::new(fault()), true),
            (Error::new(fault()).context("while saving"), true),
            (Error::new(ReplayError::Store(fault())), true),
            (Error::new(newer), true),
            (Error::new(gap), false),
            (Error::new(unread), false),
            (Error::msg("the cluster has not uploaded a base yet"), false),
        ] {
            assert_eq!(is_fatal(&error), expected, "{error:#}");
        }
    }
}
