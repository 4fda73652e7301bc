//! Chooses among the catalogs of a backup. Their versions order them, so a wrong clock cannot make an old one the newest.

use std::collections::BTreeMap;

use bytes::Bytes;
use longhaul_proto::admin::v1::Hubs;
use prost::Message;

use super::{Catalog, Damage, Dated, Millis, ReadError, Source, encoding, names};

/// Returns the object of a catalog.
#[must_use]
pub fn catalog_object(hubs: Hubs, keys_and_settings: Bytes) -> Bytes {
    let catalog = Catalog {
        last_hub_id: hubs.last_id,
        hubs: hubs.listed.into_iter().map(|it| (it.id, it.name)).collect(),
        deleted_hubs: hubs.doomed,
        keys_and_settings,
    };
    encoding::pack(&catalog.encode_to_vec())
}

/// The versions of the catalog. Each node uploads those that it sees, so there may be several copies of one.
#[derive(Debug, Default)]
pub struct Catalogs(BTreeMap<u64, Vec<Dated>>);

impl Catalogs {
    /// Lists them. `named` are those that segments name, and that therefore have to exist.
    ///
    /// # Errors
    /// A request has failed.
    pub async fn list(
        source: &Source,
        named: impl IntoIterator<Item = String>,
    ) -> Result<Self, ReadError> {
        let mut versions: BTreeMap<u64, Vec<Dated>> = BTreeMap::new();
        let listed = source.bucket.list(names::CATALOGS).await?;
        for (version, object) in listed.iter().filter_map(|it| source.dated_catalog(it)) {
            versions.entry(version).or_default().push(object);
        }
        for name in named {
            if let Some((version, time)) = names::of_catalog(&name) {
                versions.entry(version).or_insert(vec![Dated {
                    time,
                    name,
                    bytes: 0,
                }]);
            }
        }
        versions.values_mut().for_each(|copies| copies.sort());
        Ok(Self(versions))
    }

    /// Returns the version that was in effect at `time`, or the first one.
    #[must_use]
    pub fn at(&self, time: Millis) -> Option<u64> {
        let found = self.0.iter().rfind(|(_, copies)| copies[0].time <= time);
        found.or(self.0.first_key_value()).map(|it| *it.0)
    }

    /// Returns the time of the oldest version.
    pub(super) fn first_time(&self) -> Option<Millis> {
        Some(self.0.values().next()?[0].time)
    }

    /// Returns the versions after this one, newest first.
    pub fn after(&self, version: u64) -> impl Iterator<Item = u64> {
        self.0.range(version + 1..).rev().map(|it| *it.0)
    }

    /// Returns the last time at which a version before this one was in effect.
    #[must_use]
    pub fn last_time_before(&self, version: u64) -> Option<Millis> {
        self.0.range(..version).next()?;
        let began = self.0.range(version..).map(|(_, it)| it[0].time).min()?;
        Some(Millis(began.0.saturating_sub(1)))
    }

    /// Reads any undamaged copy of a version, and adds the others to `passed`.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn read(
        &self,
        source: &Source,
        version: u64,
        passed: &mut Vec<Damage>,
    ) -> Result<Catalog, ReadError> {
        let (last, others) = self.0[&version].split_last().expect("a version has a copy");
        for copy in others {
            match source.message(&copy.name).await {
                Err(ReadError::Damage(damage)) => passed.push(damage),
                read => return read,
            }
        }
        source.message(&last.name).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_decides_which_catalog_is_newer() {
        let versions = [(3, 100), (5, 900), (8, 300), (9, 400)].map(|(version, time)| {
            let (time, name) = (Millis(time), String::new());
            (
                version,
                vec![Dated {
                    time,
                    name,
                    bytes: 0,
                }],
            )
        });
        let catalogs = Catalogs(versions.into());
        let at = [50, 299, 300, 400, 1_000].map(|time| catalogs.at(Millis(time)));
        assert_eq!(at, [3, 3, 8, 9, 9].map(Some));
        assert_eq!(Vec::from_iter(catalogs.after(5)), [9, 8]);
        assert_eq!(catalogs.last_time_before(8), Some(Millis(299)));
        assert_eq!(catalogs.last_time_before(3), None);
    }
}
