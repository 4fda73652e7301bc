//! Reads all objects that a restore of the newest time needs, one after the other.

use std::collections::BTreeMap;

use longhaul_backup::in_bucket::{Catalogs, Millis, ReadError, Source, Tail, TailLimits, Timeline};

use super::Flaw;
use super::chain::Chain;

/// Reads the catalog, the log from its end, and the bases, without those that are `known` to be damaged. Returns whether they restore
/// the newest time.
///
/// # Errors
/// A request has failed, or the catalog is damaged.
pub async fn read_back(
    source: &Source,
    known: &Timeline,
    mut on_flaw: impl FnMut(Flaw),
) -> Result<bool, ReadError> {
    let tail = Tail::read(source, TailLimits::default()).await?;
    let timeline = source.timeline_after(known).await?;
    let Some(time) = tail.safe.get().and_then(|it| timeline.newest_until(it)) else {
        return Ok(false);
    };
    let mut is_whole = Some(time) == tail.safe.get();
    let mut on_flaw = |flaw| {
        is_whole = false;
        on_flaw(flaw);
    };
    let catalogs = Catalogs::list(source, tail.catalogs).await?;
    if let Some(version) = catalogs.at(time) {
        catalogs.read(source, version, &mut Vec::new()).await?;
    }

    let bases = timeline.bases_for(time).unwrap_or_default();
    let mut chain = Chain::new(source);
    for (partition, end) in tail.ends {
        let base = bases.iter().find(|it| it.1.partition == partition);
        chain.add(partition, end, base.map_or(0, |it| it.1.index) + 1);
    }
    chain.follow(&mut on_flaw).await?;

    // A restore begins to use a base a minute after its upload.
    let newest = timeline.bases_for(Millis::MAX).unwrap_or_default();
    let parts = BTreeMap::from_iter(
        bases
            .iter()
            .chain(&newest)
            .map(|(folder, base)| (folder.clone(), base.parts)),
    );
    for (folder, parts) in parts {
        if let Some((name, damage)) = source.damage_of_base(&folder, parts).await? {
            on_flaw(Flaw::Base(name, damage));
        }
    }
    Ok(is_whole)
}
