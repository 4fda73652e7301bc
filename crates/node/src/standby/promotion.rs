//! Decides whether a standby may take over, and tells the old cluster that it does.
//!
//! A planned promotion writes `promoted.json` and then reads `sealed.json`. Unsealing deletes `sealed.json` and then reads
//! `promoted.json`. So at least one of the two sees the other, and the two clusters never both accept changes.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use longhaul_backup::in_bucket::{Millis, Promoted, Record, seals};
use longhaul_engine::seal::Seal;
use tokio::time::{Instant, sleep, timeout};

use super::claims::Claims;
use super::control::Promotion;
use super::follower::{Follower, Following};
use crate::data_dir::hex;
use crate::machine::Machine;
use crate::restore::Contents;

/// How long a forced promotion waits for the bucket's first response. It may be gone with the old site.
const BUCKET_TIMEOUT: Duration = Duration::from_secs(3);

/// How long the old cluster may take to seal itself, if it was unsealed during the promotion.
const SUPERSEDED_TIMEOUT: Duration = Duration::from_secs(30);
const SUPERSEDED_INTERVAL: Duration = Duration::from_millis(500);

const NOT_SEALED: &str = "the old cluster is not sealed, so changes would be lost; run `longhaul cluster seal` there first, or, if \
                          it is gone, stop its workers and add --force, which seals it for good";

/// Returns the contents and the id of the new cluster. After an error, the standby can go on.
pub(super) async fn decide(
    follower: &mut Follower,
    is_forced: bool,
    machine: &Machine,
) -> anyhow::Result<(Contents, [u8; 16], Promotion)> {
    let mut warnings = Vec::new();
    let caught_up = catch_up(follower, is_forced, &mut warnings).await;
    let is_sealed = check_caught_up(caught_up, is_forced, &mut warnings)?;

    let following = following(follower)?;
    fit_together(following, &mut warnings)?;
    let known = following.state.successor;
    let id = known.unwrap_or(contents(following)?.new_cluster_id(machine));
    following.state.successor = Some(id);
    follower.save()?;

    let following = self::following(follower)?;
    let promoted = Promoted {
        cluster_id: hex(&id),
        at_ms: machine.clock.now().into(),
    };
    let bucket = following.replay.source().bucket.clone();
    let claims = Claims::new(&bucket, &promoted.cluster_id);
    let announce = || bucket.put(Promoted::NAME, promoted.encode());
    let mut is_announced = true;
    if is_forced {
        let (other, written) = tokio::join!(
            timeout(BUCKET_TIMEOUT, claims.insist(promoted.at_ms)),
            timeout(BUCKET_TIMEOUT, announce())
        );
        if let Ok(Ok(Some(other))) = other {
            warnings.push(format!(
                "another standby has begun its promotion to cluster {other}; if that cluster runs, stop one of the two"
            ));
        }
        is_announced = matches!(written, Ok(Ok(())));
        if !is_announced {
            warnings.push("promoted.json could not be written, so the old cluster does not seal itself: keep it stopped. With the same backup.url, this node writes it when the bucket works".to_owned());
        }
    } else {
        if let Some(other) = claims.contend(promoted.at_ms).await? {
            bail!(
                "another standby is becoming cluster {other}; empty this directory to follow it, or, if it is gone, add --force"
            );
        }
        announce().await.context(
            "cannot tell the old cluster, which may have sealed itself for good; try again",
        )?;
        await_seal(following).await?;
    }
    let promotion = Promotion {
        cluster_id: promoted.cluster_id,
        as_of_ms: following.state.replayed.unwrap_or_default(),
        is_complete: is_sealed,
        is_announced,
        warnings,
    };
    Ok((contents(following)?, id, promotion))
}

/// Returns whether the standby has everything, given the outcome of [`catch_up`]. Fails if it has not, unless forced.
fn check_caught_up(
    caught_up: anyhow::Result<bool>,
    is_forced: bool,
    warnings: &mut Vec<String>,
) -> anyhow::Result<bool> {
    let is_sealed = match caught_up {
        Ok(is_sealed) => is_sealed,
        Err(error) if is_forced => {
            warnings.push(format!("the bucket may have later changes: {error:#}"));
            false
        }
        Err(error) => return Err(error),
    };
    ensure!(is_sealed || is_forced, NOT_SEALED);
    Ok(is_sealed)
}

/// Rejects to take over after the cluster `other` has done so, unless forced. Returns the warning for that case.
fn check_second_takeover(other: &str, is_forced: bool) -> anyhow::Result<String> {
    ensure!(
        is_forced,
        "cluster {other} has taken over already; empty this directory to follow it, or, if it is gone, add --force"
    );
    Ok(format!(
        "cluster {other} had taken over before: its changes are lost, and it does not seal itself, so keep it stopped"
    ))
}

/// Returns whether the old cluster has accepted no change after the seal that the standby has `replayed`. `recorded` is the seal
/// that `sealed.json` names.
fn is_last_seal(replayed: Option<Seal>, recorded: Option<Seal>) -> bool {
    replayed == Some(Seal::Superseded) || (replayed.is_some() && replayed == recorded)
}

fn following(follower: &mut Follower) -> anyhow::Result<&mut Following> {
    let following = follower.following.as_mut();
    let following = following.filter(|it| it.state.replayed.is_some());
    following.context("the standby has not replayed the backup yet; see `longhaul standby status`, and if that names damage, use `longhaul restore --at`")
}

fn contents(following: &mut Following) -> anyhow::Result<Contents> {
    let (time, catalog) = (
        following.state.replayed.unwrap_or_default(),
        following.catalog()?,
    );
    Contents::of_replay(&mut following.replay, time, catalog)
}

/// Replays what the bucket has. Returns whether that is everything, because the old cluster is sealed.
async fn catch_up(
    follower: &mut Follower,
    is_forced: bool,
    warnings: &mut Vec<String>,
) -> anyhow::Result<bool> {
    let mut other = None;
    if let Some(read) = follower.following.as_ref().map(Following::other_successor) {
        other = match is_forced {
            true => timeout(BUCKET_TIMEOUT, read)
                .await
                .context("it does not answer")??,
            false => read.await?,
        };
    }
    if let Some(other) = &other {
        warnings.push(check_second_takeover(other, is_forced)?);
    }
    if let Some(following) = &mut follower.following {
        following.follow.search_next();
    }
    follower.step().await?;
    let following = following(follower)?;
    let time = following.state.replayed.unwrap_or_default();
    following.renew_catalog(time).await?;
    Ok(has_everything(following).await? && other.is_none())
}

/// Returns whether all partitions end in the seal that `sealed.json` names, or are sealed for good.
async fn has_everything(following: &mut Following) -> anyhow::Result<bool> {
    let sealed = seals::read(following.replay.source())
        .await?
        .map(Seal::Sealed);
    if sealed.is_some() {
        // The seal of a partition may be later than the safe time, if the clocks of nodes differ.
        following.replay.reach_end().await?;
    }
    if !is_last_seal(following.seal(), sealed) || following.replay.cut.inconsistency()?.is_some() {
        return Ok(false);
    }
    following.renew_catalog(Millis::MAX).await?;
    Ok(true)
}

/// Waits until the old cluster is seen to be sealed, now that `promoted.json` keeps it so.
async fn await_seal(following: &mut Following) -> anyhow::Result<()> {
    let deadline = Instant::now() + SUPERSEDED_TIMEOUT;
    while !has_everything(following).await? {
        ensure!(
            Instant::now() < deadline,
            "the old cluster was unsealed meanwhile; it now seals itself for good, so try again"
        );
        sleep(SUPERSEDED_INTERVAL).await;
        following.step().await?;
    }
    Ok(())
}

/// Repairs partitions that do not fit together, because the standby has just loaded a base or was interrupted.
fn fit_together(following: &mut Following, warnings: &mut Vec<String>) -> anyhow::Result<()> {
    let cut = &mut following.replay.cut;
    if cut.inconsistency()?.is_none() {
        return Ok(());
    }
    cut.run(Millis::MAX)?;
    let map = cut.map().context("the standby has no partition")?;
    ensure!(
        cut.states().count() == usize::from(map.count()),
        "the standby is still loading a partition; see `longhaul standby status`"
    );
    if cut.inconsistency()?.is_some() {
        let repaired = cut.repair(&map)?;
        warnings.push(format!(
            "the partitions did not fit together: {} messages between them are lost, and {} may take effect twice",
            repaired.lost_messages, repaired.repeated_messages
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_forced_promotion_goes_on_without_everything() {
        let unreachable = || Err(anyhow::anyhow!("no route"));
        let warned = ["the bucket may have later changes: no route"];
        for (caught_up, is_forced, expected, expected_warnings) in [
            (Ok(true), false, Ok(true), &[][..]),
            (Ok(true), true, Ok(true), &[]),
            (Ok(false), false, Err(NOT_SEALED), &[]),
            (Ok(false), true, Ok(false), &[]),
            (unreachable(), false, Err("no route"), &[]),
            (unreachable(), true, Ok(false), &warned),
        ] {
            let (case, mut warnings) = (format!("{caught_up:?}, forced: {is_forced}"), Vec::new());
            let outcome = check_caught_up(caught_up, is_forced, &mut warnings);
            assert_eq!(
                outcome.map_err(|it| it.to_string()),
                expected.map_err(str::to_owned),
                "{case}"
            );
            assert_eq!(warnings, expected_warnings, "{case}");
        }
    }

    #[test]
    fn a_second_takeover_has_to_be_forced() {
        let rejection = check_second_takeover("c0ffee", false)
            .unwrap_err()
            .to_string();
        assert!(
            rejection.contains("c0ffee") && rejection.contains("--force"),
            "{rejection}"
        );
        let warning = check_second_takeover("c0ffee", true).unwrap();
        assert!(
            warning.contains("c0ffee") && warning.contains("keep it stopped"),
            "{warning}"
        );
    }

    #[test]
    fn a_seal_counts_while_the_bucket_names_it_or_if_it_is_for_good() {
        let [first, second, for_good] =
            [Seal::Sealed(1), Seal::Sealed(2), Seal::Superseded].map(Some);
        for (replayed, recorded, expected) in [
            (None, None, false),
            // The standby lags behind.
            (None, first, false),
            (first, first, true),
            // The old cluster was unsealed, and perhaps sealed again.
            (first, None, false),
            (first, second, false),
            (for_good, None, true),
            (for_good, second, true),
        ] {
            assert_eq!(
                is_last_seal(replayed, recorded),
                expected,
                "{replayed:?}, {recorded:?}"
            );
        }
    }
}
