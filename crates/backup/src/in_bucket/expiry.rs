//! Decides which objects no restorable time needs any more.

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_bucket::Listed;

use super::{Dated, Millis, Timeline, names};

/// How much the clocks of nodes may differ.
const MARGIN: Duration = Duration::from_secs(60);

/// The objects of a backup.
#[derive(Debug, Clone, Default)]
pub struct Inventory {
    /// The complete bases.
    pub timeline: Timeline,
    /// The safe time.
    pub safe: Millis,
    /// All objects.
    pub objects: Vec<Listed>,
}

/// Returns the objects that are needed only for times before `horizon`, in the order in which they are to be deleted. The
/// newest restorable time stays, however old it is.
#[must_use]
pub fn expired(inventory: &Inventory, horizon: Millis) -> Vec<&Listed> {
    let timeline = &inventory.timeline;
    let oldest = timeline.newest_until(horizon.min(inventory.safe));
    let Some(kept) = oldest.and_then(|it| timeline.bases_for(it)) else {
        return Vec::new();
    };
    let began = kept.iter().map(|(_, base)| Millis(base.began)).min();
    let log_from = began.unwrap_or_default() - MARGIN;
    let kept = BTreeMap::from_iter(kept.into_iter().map(|it| (it.1.partition, it)));
    let below = |folder: &'static str| {
        let objects = inventory.objects.iter();
        objects.filter(move |it| it.name.split('/').next() == Some(folder))
    };

    let (mut manifests, mut parts) = (Vec::new(), Vec::new());
    // By the store's clock, so that a node whose clock is behind loses no segment.
    let mut first_written = Millis::MAX;
    for object in below(names::BASES) {
        let Some(it) = names::of_base_object(&object.name) else {
            continue;
        };
        match kept.get(&it.partition) {
            Some((folder, _)) if folder == it.folder => {
                first_written = first_written.min(object.written.into());
            }
            Some((_, base)) if (it.index, it.time.0) < (base.index, base.time) => {
                let list = if it.is_manifest {
                    &mut manifests
                } else {
                    &mut parts
                };
                list.push(object);
            }
            _ => {}
        }
    }

    let segments = below(names::LOG).filter(|it| {
        let is_old = Dated::segment(it).is_some_and(|it| it.time < log_from);
        is_old && Millis::from(it.written) < first_written
    });
    let catalogs = below(names::CATALOGS).filter_map(|it| Some((Dated::catalog(it)?, it)));
    let old = catalogs.clone().filter(|((_, it), _)| it.time < log_from);
    let needed = old.map(|((version, _), _)| version).max().unwrap_or(0);
    let catalogs = catalogs.filter(|((version, _), _)| *version < needed);

    let bases = manifests.into_iter().chain(parts);
    let all = bases.chain(segments).chain(catalogs.map(|(_, it)| it));
    all.collect()
}

#[cfg(test)]
mod tests {
    use std::time::UNIX_EPOCH;

    use super::super::timeline::tests::{base, seconds, timeline};
    use super::*;

    const YEAR: u64 = 365 * 24 * 3_600;

    /// Returns what expires, each with its kind and the second at which it was written.
    fn expiring(horizon: u64, safe: u64) -> Vec<String> {
        let bases = [base(0, 100), base(1, 200), base(0, 1_000), base(1, 2_000)];
        let mut objects = Vec::new();
        let mut add = |name, written| {
            let written = UNIX_EPOCH + Duration::from_secs(written);
            objects.push(Listed {
                name,
                bytes: 1,
                written,
            });
        };
        for base in &bases {
            add(names::part(&names::base(base), 1), base.index);
            add(names::manifest(&names::base(base)), base.index);
        }
        add(names::part(&names::base(&base(0, 500)), 1), 500);
        for at in [150, 900, 950, 1_500] {
            add(names::segment(seconds(at), 1, at), at);
            add(names::catalog(at, seconds(at)), at);
        }
        // Of nodes whose clocks were wrong.
        add(names::segment(seconds(YEAR), 2, 1), 160);
        add(names::segment(seconds(5), 2, 2), 1_600);
        let inventory = Inventory {
            timeline: timeline(2, &bases),
            safe: seconds(safe),
            objects,
        };
        let expired = expired(&inventory, seconds(horizon)).into_iter();
        let second = |it: &Listed| Millis::from(it.written).0 / 1_000;
        Vec::from_iter(expired.map(|it| format!("{} {}", &it.name[..3], second(it))))
    }

    #[test]
    fn nothing_expires_that_a_time_after_the_horizon_needs() {
        assert_eq!(expiring(150, 9_000), [""; 0]);
        assert_eq!(expiring(1_059, 9_000), [""; 0]);
        assert_eq!(expiring(1_060, 9_000), ["bas 100", "bas 100", "bas 500"]);
        let bases = ["bas 100", "bas 200", "bas 100", "bas 200", "bas 500"];
        let rest = ["log 150", "log 900", "log 160", "cat 150"];
        assert_eq!(expiring(3_000, 9_000), [&bases[..], &rest].concat());
    }

    #[test]
    fn the_newest_restorable_time_stays_however_late_it_is() {
        assert_eq!(expiring(YEAR, 1_060), expiring(1_060, 9_000));
        assert_eq!(expiring(YEAR, 0), [""; 0]);
    }
}
