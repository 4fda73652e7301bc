//! Restores a backup in a bucket.

use anyhow::Context;
use longhaul_auth::JOBS_HUB;
use longhaul_backup::in_bucket::{Catalog, Catalogs, Damage, Millis, ReadError, Source};
use longhaul_backup::manifest;
use longhaul_cluster::catalog::Command;
use longhaul_cluster::{decode_commands, encode_commands};
use longhaul_config::Config;
use longhaul_recovery::{Progress, Replay, ReplayError};
use longhaul_types::HubId;
use xxhash_rust::xxh3::xxh3_64;

use super::{Contents, NewCluster, RowsAt, check_release, open_cut};
use crate::data_dir::{Restoring, Scratch};
use crate::formats::Formats;
use crate::machine::Machine;

/// The directory in the draft into which a backup is replayed.
const REPLAYED: &str = "replayed";

/// How many of the task hubs that were created after the restored time may have rows, because clocks differ.
const LATER_HUBS: u32 = 8;

/// A backup that has been replayed into a data directory, which belongs to no node yet. Dropping it empties the directory.
pub struct Replayed {
    draft: Scratch,
    restoring: Restoring,
    /// The contents of the new cluster.
    pub contents: Contents,
    /// The restored time.
    pub time: Millis,
    /// The number of activities that had no result at that time.
    pub open_activities: usize,
    /// The ids of the batch jobs that ran at that time.
    pub batch_jobs: Vec<String>,
    /// Damage that the restore did not depend on.
    pub passed: Vec<Damage>,
    /// Whether a newer catalog than that of the keys is damaged.
    pub has_old_keys: bool,
}

impl Replayed {
    /// Replays `source` up to `at`, or else its safe time, into the configured data directory, which must have no data.
    ///
    /// # Errors
    /// The bucket lacks what that time needs, or the directory cannot be used.
    pub async fn of(
        source: Source,
        at: Option<Millis>,
        config: &Config,
        machine: &Machine,
        on_progress: impl FnMut(Progress) + Send + 'static,
    ) -> anyhow::Result<Self> {
        let formats = Formats::with_rows(source.description.rows_format);
        check_release(formats, config)?;
        let restoring = Restoring::begin(&config.node.data_dir)?;
        let draft = Scratch(restoring.draft());
        let cut = open_cut(
            &draft.0.join(REPLAYED),
            source.description.partitions,
            config,
            machine,
        )?;
        let mut replay = Replay::new(source, cut, Millis::MAX, on_progress);
        let time = replay.restore(at).await?;
        let (catalog, has_old_keys) = catalog_at(&mut replay, time).await?;
        let open_activities = replay.cut.open_activities()?;
        let jobs_hub = catalog.hubs.iter().find(|(_, name)| *name == JOBS_HUB);
        let jobs = jobs_hub
            .map(|(id, _)| replay.cut.active_in(HubId(*id)))
            .transpose()?;
        replay.cut.flush()?;

        Ok(Self {
            draft,
            restoring,
            contents: Contents::of_replay(&mut replay, time, catalog)?,
            time,
            open_activities,
            batch_jobs: jobs
                .iter()
                .flatten()
                .map(|it| it.id.as_str().to_owned())
                .collect(),
            passed: replay.passed,
            has_old_keys,
        })
    }

    /// Creates the new cluster, with this number of `partitions` or else those of the backup. Returns its contents.
    ///
    /// # Errors
    /// The directory cannot be written. It has no data then.
    pub async fn finish(
        self,
        partitions: Option<u32>,
        config: &Config,
        machine: &Machine,
    ) -> anyhow::Result<Contents> {
        check_release(self.contents.formats(), config)?;
        let new = NewCluster {
            id: self.contents.new_cluster_id(machine),
            contents: &self.contents,
            rows: RowsAt::Store(self.draft.0.join(REPLAYED)),
            partitions,
            predecessor: None,
        };
        self.draft.keep();
        new.create(self.restoring, config, machine).await?;
        Ok(self.contents)
    }
}

impl Contents {
    pub(crate) fn of_replay(
        replay: &mut Replay,
        time: Millis,
        mut catalog: Catalog,
    ) -> anyhow::Result<Self> {
        // A new task hub must not get the id, and so the instances, of one that was created after `time`.
        for id in catalog.last_hub_id + 1..=replay.cut.last_hub()?.map_or(0, |it| it.0) {
            add_hub(&mut catalog, id, &Catalog::default())?;
        }
        let (source, map) = (
            replay.source(),
            replay.cut.map().context("the backup has no partition")?,
        );
        let listed = catalog.hubs.into_iter();
        Ok(Self {
            map,
            hubs: manifest::Hubs {
                last_id: catalog.last_hub_id,
                listed: listed
                    .map(|(id, name)| manifest::Hub { id, name })
                    .collect(),
                doomed: catalog.deleted_hubs,
            },
            keys_and_settings: Some(decode_commands(&catalog.keys_and_settings)?),
            replicas: source.description.replicas,
            rows_format: source.description.rows_format,
            fingerprint: xxh3_64(format!("{}@{time}", source.id).as_bytes()),
        })
    }
}

/// Returns the task hubs and task queues as of `time`, with the newest keys, so that no revoked one works again. Says whether
/// those are not the newest, because that catalog is damaged.
///
/// # Errors
/// The catalog of that time is missing or damaged.
pub async fn catalog_at(replay: &mut Replay, time: Millis) -> anyhow::Result<(Catalog, bool)> {
    let source = replay.source().clone();
    let catalogs = Catalogs::list(&source, replay.catalogs()).await?;
    let version = catalogs.at(time).with_context(|| {
        format!(
            "all objects in {}/catalog are missing; no time can be restored",
            source.id
        )
    })?;
    let then = match catalogs.read(&source, version, &mut replay.passed).await {
        Err(ReadError::Damage(damage)) => {
            let (timeline, before) = (source.timeline().await?, catalogs.last_time_before(version));
            return Err(ReplayError::Unreachable {
                reason: damage.to_string(),
                newest: before.and_then(|it| timeline.newest_until(it)),
            }
            .into());
        }
        read => read?,
    };
    let mut has_old_keys = false;
    for later in Vec::from_iter(catalogs.after(version)) {
        match catalogs.read(&source, later, &mut replay.passed).await {
            Err(ReadError::Damage(damage)) => replay.passed.push(damage),
            newest => {
                let newest = newest?;
                let then =
                    with_used_hubs(then, (&catalogs, version), newest.last_hub_id, replay).await?;
                return Ok((with_keys_of(then, &newest)?, has_old_keys));
            }
        }
        has_old_keys = true;
    }
    Ok((then, has_old_keys))
}

/// Adds the task hubs up to `last_id` that only later versions have, although they have instances already. Those versions were dated
/// too late, by a node that was down when they were committed.
async fn with_used_hubs(
    mut then: Catalog,
    (catalogs, version): (&Catalogs, u64),
    last_id: u32,
    replay: &mut Replay,
) -> anyhow::Result<Catalog> {
    let (source, mut later) = (replay.source().clone(), then.clone());
    let mut versions = Vec::from_iter(catalogs.after(version));
    for id in then.last_hub_id + 1..=replay.cut.last_hub()?.map_or(0, |it| it.0).min(last_id) {
        while later.last_hub_id < id
            && let Some(next) = versions.pop()
        {
            later = catalogs.read(&source, next, &mut replay.passed).await?;
        }
        add_hub(&mut then, id, &later)?;
    }
    Ok(then)
}

/// Gives `then` the next task hub as `later` has it, in place of one with the same name.
fn add_hub(then: &mut Catalog, id: u32, later: &Catalog) -> anyhow::Result<()> {
    then.last_hub_id = id;
    let Some(name) = later.hubs.get(&id) else {
        then.deleted_hubs.push(id);
        return Ok(());
    };
    let replaced = then
        .hubs
        .iter()
        .find(|(_, it)| it.eq_ignore_ascii_case(name))
        .map(|it| *it.0);
    then.hubs.retain(|id, _| Some(*id) != replaced);
    then.deleted_hubs.extend(replaced);
    then.hubs.insert(id, name.clone());
    let is_its_setting = |it: &Command| matches!(it, Command::SetHub(hub, _) | Command::ChangeQueues { hub, .. } if hub.as_str().eq_ignore_ascii_case(name));
    let mut commands = decode_commands(&then.keys_and_settings)?;
    commands.retain(|it| !is_its_setting(it));
    commands.extend(
        decode_commands(&later.keys_and_settings)?
            .into_iter()
            .filter(is_its_setting),
    );
    then.keys_and_settings = encode_commands(&commands);
    Ok(())
}

fn with_keys_of(mut then: Catalog, newest: &Catalog) -> anyhow::Result<Catalog> {
    let is_about_keys = |it: &Command| {
        matches!(
            it,
            Command::PutKey(_) | Command::Revoke(_) | Command::EndSessions(_)
        )
    };
    let mut commands = decode_commands(&then.keys_and_settings)?;
    commands.retain(|it| !is_about_keys(it));
    commands.extend(
        decode_commands(&newest.keys_and_settings)?
            .into_iter()
            .filter(is_about_keys),
    );
    let later_hubs = then.last_hub_id + 1..=newest.last_hub_id.min(then.last_hub_id + LATER_HUBS);
    then.deleted_hubs.extend(later_hubs);
    Ok(Catalog {
        last_hub_id: newest.last_hub_id.max(then.last_hub_id),
        keys_and_settings: encode_commands(&commands),
        ..then
    })
}

#[cfg(test)]
mod tests {
    use longhaul_auth::{NewKey, Principal, Revoke, RevokeKind, Role};
    use longhaul_limiter::{Change, Pause};
    use longhaul_types::HubName;

    use super::*;

    fn key(number: u8) -> Command {
        let new = NewKey::from_random([number; 40]);
        let hubs = vec!["orders".parse().unwrap()];
        Command::PutKey(new.record("packer", Role::Worker, hubs, 100, None))
    }

    fn lock_out(subject: &str) -> Command {
        Command::Revoke(Revoke {
            principal: Principal {
                issuer: "company".to_owned(),
                subject: subject.to_owned(),
            },
            at: 100,
            kind: RevokeKind::LockOut,
        })
    }

    fn pause(since: u64) -> Command {
        let reason = String::new();
        Command::ChangeQueues {
            hub: HubName::parse("orders").unwrap(),
            base: None,
            change: Change {
                pause: Some(Some(Pause { since, reason })),
                ..Change::default()
            },
        }
    }

    #[test]
    fn keys_and_lock_outs_are_the_newest_and_settings_those_of_the_restored_time() {
        let catalog = |commands: &[Command]| Catalog {
            keys_and_settings: encode_commands(commands),
            ..Catalog::default()
        };
        for (then, newest, expected) in [
            (
                vec![key(1), key(2)],
                vec![key(2), key(3)],
                vec![key(2), key(3)],
            ),
            (vec![key(1)], vec![], vec![]),
            (
                vec![lock_out("ada")],
                vec![lock_out("bo")],
                vec![lock_out("bo")],
            ),
            (
                vec![pause(1)],
                vec![key(1), pause(2)],
                vec![pause(1), key(1)],
            ),
            (vec![], vec![pause(2)], vec![]),
        ] {
            let merged = with_keys_of(catalog(&then), &catalog(&newest)).unwrap();
            let commands = decode_commands(&merged.keys_and_settings).unwrap();
            assert_eq!(commands, expected, "{then:?}, later {newest:?}");
        }
    }

    #[test]
    fn later_task_hubs_keep_their_ids_taken_and_the_first_of_them_are_cleaned_up() {
        let then = Catalog {
            last_hub_id: 2,
            hubs: [(2, "orders".to_owned())].into(),
            deleted_hubs: vec![1],
            ..Catalog::default()
        };
        for (newest_id, last_hub_id, deleted_hubs) in [
            (1, 2, vec![1]),
            (2, 2, vec![1]),
            (4, 4, vec![1, 3, 4]),
            (50, 50, vec![1, 3, 4, 5, 6, 7, 8, 9, 10]),
        ] {
            let newest = Catalog {
                last_hub_id: newest_id,
                hubs: [(newest_id, "later".to_owned())].into(),
                ..Catalog::default()
            };
            let expected = Catalog {
                last_hub_id,
                deleted_hubs,
                ..then.clone()
            };
            assert_eq!(with_keys_of(then.clone(), &newest).unwrap(), expected);
        }
    }

    #[test]
    fn a_task_hub_of_a_later_catalog_comes_with_its_settings() {
        let catalog =
            |last_hub_id, hubs: &[(u32, &str)], deleted: &[u32], commands: &[Command]| Catalog {
                last_hub_id,
                hubs: hubs
                    .iter()
                    .map(|(id, name)| (*id, (*name).to_owned()))
                    .collect(),
                deleted_hubs: deleted.to_vec(),
                keys_and_settings: encode_commands(commands),
            };
        let later = catalog(3, &[(2, "orders")], &[], &[key(1), pause(2)]);
        for (mut then, expected) in [
            (
                catalog(1, &[(1, "a")], &[], &[]),
                catalog(2, &[(1, "a"), (2, "orders")], &[], &[pause(2)]),
            ),
            (
                catalog(1, &[(1, "Orders")], &[], &[pause(1)]),
                catalog(2, &[(2, "orders")], &[1], &[pause(2)]),
            ),
            (catalog(2, &[], &[], &[]), catalog(3, &[], &[3], &[])),
        ] {
            add_hub(&mut then, expected.last_hub_id, &later).unwrap();
            assert_eq!(then, expected);
        }
    }
}
