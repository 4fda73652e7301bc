//! The names of objects, relative to the folder of their backup.

use super::{Base, Gap, Millis};

/// The folder with the segments.
pub const LOG: &str = "log";
/// The folder with the bases.
pub const BASES: &str = "base";
/// The folder with the catalogs.
pub const CATALOGS: &str = "catalog";
/// The beginning of the folders in which nodes and standbys try their requests.
pub const PROBES: &str = "probe-";
/// After the name of a base's object, names the object that records its damage.
pub const DAMAGED: &str = ".damaged";

const MANIFEST: &str = "manifest";

/// The length of a time in a name, such as `2026-12-25T09-14-00.000Z`.
const TIME_LEN: usize = 24;

/// Without colons, which some file systems and tools reject.
fn time_text(time: Millis) -> String {
    time.to_string().replace(':', "-")
}

/// Parses the time at the beginning of `text`.
fn time_in(text: &str) -> Option<Millis> {
    let (day, rest) = text.get(..TIME_LEN)?.split_once('T')?;
    format!("{day}T{}", rest.replace('-', ":")).parse().ok()
}

/// Returns the folder of a single backup.
#[must_use]
pub fn single(cluster_id: &str, time: Millis) -> String {
    format!("{cluster_id}-{}", time_text(time))
}

/// Returns the id of the cluster whose backup is in this folder, and the time if it is a single backup.
#[must_use]
pub fn of_backup(folder: &str) -> Option<(&str, Option<Millis>)> {
    let (id, time) = match folder.split_once('-') {
        Some((id, time)) => (id, Some(time_in(time)?)),
        None => (folder, None),
    };
    (id.len() == 32 && id.bytes().all(|it| it.is_ascii_hexdigit())).then_some((id, time))
}

/// Returns the folder with the segments of this hour.
pub(super) fn hour(time: Millis) -> String {
    let text = time.to_string();
    [LOG, &text[..10], &text[11..13]].join("/")
}

/// Returns the folder with the segments of this minute.
pub(super) fn minute(time: Millis) -> String {
    format!("{}/{}", hour(time), &time.to_string()[14..16])
}

/// Returns the name of a segment whose entries were committed before `time`.
#[must_use]
pub fn segment(time: Millis, node: u64, number: u64) -> String {
    format!("{}/{}-{node}-{number}", minute(time), time_text(time))
}

/// Returns the time in the name of a segment.
#[must_use]
pub fn time_of_segment(name: &str) -> Option<Millis> {
    time_in(name.rsplit_once('/')?.1)
}

/// Returns the name of the catalog as of an index in the log of the meta group.
#[must_use]
pub fn catalog(version: u64, time: Millis) -> String {
    format!("{CATALOGS}/{version:012}-{}", time_text(time))
}

/// Returns the version and the time in the name of a catalog.
pub(super) fn of_catalog(name: &str) -> Option<(u64, Millis)> {
    let (version, time) = name.rsplit_once('/')?.1.split_once('-')?;
    Some((version.parse().ok()?, time_in(time)?))
}

/// Returns the folder of a writer's probes, and the name of the one at `time`.
#[must_use]
pub fn probe(writer: &str, time: Millis) -> (String, String) {
    let folder = format!("{PROBES}{writer}");
    let name = format!("{folder}/{}", time_text(time));
    (folder, name)
}

/// Returns the folder of a base.
#[must_use]
pub fn base(base: &Base) -> String {
    let time = time_text(Millis(base.time));
    format!("{BASES}/{:05}/{time}-{}", base.partition, base.index)
}

/// Returns the name of the manifest in the folder of a base.
#[must_use]
pub fn manifest(folder: &str) -> String {
    format!("{folder}/{MANIFEST}")
}

/// Returns the name of a part in the folder of a base; they count from 1.
#[must_use]
pub fn part(folder: &str, number: u32) -> String {
    format!("{folder}/{number:04}")
}

/// Returns the name of the object that records a gap. It is among the bases, so that one list has both.
#[must_use]
pub fn gap(gap: &Gap) -> String {
    format!(
        "{BASES}/{:05}/gap-{}-{}",
        gap.partition,
        gap.since,
        time_text(gap.from)
    )
}

pub(super) fn of_gap(name: &str) -> Option<Gap> {
    let (partition, rest) = name.split_once('/')?.1.split_once("/gap-")?;
    let (since, from) = rest.split_once('-')?;
    Some(Gap {
        partition: partition.parse().ok()?,
        since: since.parse().ok()?,
        from: time_in(from)?,
    })
}

/// The parts of the name of a base's object.
pub(super) struct BaseObject<'a> {
    pub(super) folder: &'a str,
    pub(super) partition: u32,
    pub(super) index: u64,
    pub(super) time: Millis,
    pub(super) is_manifest: bool,
}

pub(super) fn of_base_object(name: &str) -> Option<BaseObject<'_>> {
    let (folder, last) = name.rsplit_once('/')?;
    let (partition, rest) = folder.split_once('/')?.1.split_once('/')?;
    Some(BaseObject {
        folder,
        partition: partition.parse().ok()?,
        index: rest.get(TIME_LEN + 1..)?.parse().ok()?,
        time: time_in(rest)?,
        is_manifest: last == MANIFEST,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_stay_as_they_are() {
        let time: Millis = "2026-12-25T09:14:07.5Z".parse().expect("a time");
        let name = segment(time, 2, 7);
        assert_eq!(name, "log/2026-12-25/09/14/2026-12-25T09-14-07.500Z-2-7");
        assert_eq!(time_of_segment(&name), Some(time));

        let name = catalog(31, time);
        assert_eq!(name, "catalog/000000000031-2026-12-25T09-14-07.500Z");
        assert_eq!(of_catalog(&name), Some((31, time)));

        let name = manifest(&base(&Base {
            partition: 3,
            index: 90,
            time: time.0,
            ..Base::default()
        }));
        assert_eq!(name, "base/00003/2026-12-25T09-14-07.500Z-90/manifest");
        let found = of_base_object(&name).expect("parsed");
        assert_eq!((found.partition, found.index, found.time), (3, 90, time));

        let recorded = Gap {
            partition: 3,
            since: 91,
            from: time,
        };
        let name = gap(&recorded);
        assert_eq!(name, "base/00003/gap-91-2026-12-25T09-14-07.500Z");
        assert_eq!(of_gap(&name), Some(recorded));
        assert!(of_base_object(&name).is_none());

        let id = "ab".repeat(16);
        assert_eq!(of_backup(&single(&id, time)), Some((&*id, Some(time))));
        assert_eq!(of_backup(&id), Some((&*id, None)));
        assert_eq!(of_backup("lost+found"), None);
    }
}
