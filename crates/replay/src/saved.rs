//! A directory of histories, with one file of `longhaul instance export` for each instance.
//!
//! [`Saving`] adds a manifest, which is empty until the last history has been written. A directory that a user has filled
//! needs none.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use longhaul_http_types::encoded;
use longhaul_types::text;
use serde::{Deserialize, Serialize};

use crate::{Error, Omitted, Server, Source};

pub(crate) const MANIFEST: &str = "replay.json";
/// Maximum length of the part of a file's name that comes from the instance id.
const ID_BYTES_MAX: usize = 100;
/// Maximum number of names of files in memory.
const NAMES_MAX: usize = if cfg!(test) { 2 } else { 100_000 };
const FILE_BYTES_MAX: u64 = 1 << 30;

#[derive(Debug, Serialize, Deserialize)]
struct Manifest {
    hub: String,
    /// Absent in older directories.
    server: Option<Server>,
    files: u64,
    /// Whether failed instances were selected instead of open ones.
    #[serde(default)]
    failed: bool,
    #[serde(flatten)]
    omitted: Omitted,
}

/// A directory that is being filled.
#[derive(Debug)]
pub struct Saving {
    dir: PathBuf,
    count: u64,
}

/// A directory that is being read, in the order of its names.
#[derive(Debug)]
pub struct Saved {
    dir: PathBuf,
    manifest: Option<Manifest>,
    next: BTreeSet<OsString>,
    last: OsString,
}

/// A file of a directory.
#[derive(Debug)]
pub struct SavedFile {
    /// The name, without the directory.
    pub name: String,
    /// The text, or the reason why it cannot be read.
    pub content: io::Result<String>,
    /// Whether [`Saving`] wrote it, or the user added it.
    pub source: Source,
}

impl Saving {
    /// Creates the directory.
    ///
    /// # Errors
    /// If it has files, which would be mixed with the new ones, or cannot be written.
    pub fn begin(dir: &Path) -> Result<Self, Error> {
        fs::create_dir_all(dir).map_err(at(dir))?;
        if fs::read_dir(dir).map_err(at(dir))?.next().is_some() {
            return Err(Error::NotEmpty(dir.to_owned()));
        }
        write(&dir.join(MANIFEST), "")?;
        Ok(Self {
            dir: dir.to_owned(),
            count: 0,
        })
    }

    /// Writes a history. Files are numbered, which keeps their order and tells long ids apart. A name also has the number
    /// of events, because a history that lacks its last lines looks like a younger one.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn add(&mut self, instance: &str, export: &str) -> Result<(), Error> {
        self.count += 1;
        let name = format!(
            "{:08}-{}-events-{:.ID_BYTES_MAX$}.jsonl",
            self.count,
            export.lines().count(),
            encoded(instance)
        );
        write(&self.dir.join(name), export)
    }

    /// Marks the directory as complete, and returns the number of its histories.
    ///
    /// # Errors
    /// If the manifest cannot be written.
    pub fn finish(
        self,
        hub: &str,
        server: Option<Server>,
        source: Source,
        omitted: Omitted,
    ) -> Result<u64, Error> {
        let hub = hub.to_owned();
        let manifest = serde_json::to_string(&Manifest {
            hub,
            server,
            files: self.count,
            failed: source == Source::Failed,
            omitted,
        })
        .expect("plain values");
        write(&self.dir.join(MANIFEST), &(manifest + "\n"))?;
        Ok(self.count)
    }
}

impl Saved {
    /// Opens a directory.
    ///
    /// # Errors
    /// If its manifest cannot be read, or was not finished.
    pub fn open(dir: &Path) -> Result<Self, Error> {
        let manifest = match read(&dir.join(MANIFEST)) {
            Ok(text) => {
                Some(serde_json::from_str(&text).map_err(|_| Error::Unfinished(dir.to_owned()))?)
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(at(dir)(error)),
        };
        Ok(Self {
            dir: dir.to_owned(),
            manifest,
            next: BTreeSet::new(),
            last: OsString::new(),
        })
    }

    /// Returns the task hub of the histories, if it is known.
    pub fn hub(&self) -> Option<&str> {
        self.manifest.as_ref().map(|it| &*it.hub)
    }

    /// Returns the server that the histories came from, if it is known.
    pub fn server(&self) -> Option<Server> {
        self.manifest.as_ref()?.server.clone()
    }

    /// Returns the numbers of open instances that were not saved.
    pub fn omitted(&self) -> Omitted {
        self.manifest
            .as_ref()
            .map(|it| it.omitted.clone())
            .unwrap_or_default()
    }

    /// Returns the number of files.
    ///
    /// # Errors
    /// If the directory cannot be listed, or has fewer than were saved.
    pub fn count(&self) -> Result<u64, Error> {
        let mut count = 0;
        list(&self.dir, |_| count += 1)?;
        match self
            .manifest
            .as_ref()
            .map_or(0, |it| it.files.saturating_sub(count))
        {
            0 => Ok(count),
            lost => Err(Error::Lost(self.dir.join(MANIFEST), lost)),
        }
    }

    /// Returns the next file.
    ///
    /// # Errors
    /// If the directory cannot be listed, or the file has fewer events than were saved.
    pub fn next_file(&mut self) -> Result<Option<SavedFile>, Error> {
        if self.next.is_empty() {
            list(&self.dir, |name| {
                if name > self.last && self.next.insert(name) && self.next.len() > NAMES_MAX {
                    self.next.pop_last();
                }
            })?;
        }
        let Some(name) = self.next.pop_first() else {
            return Ok(None);
        };
        let path = self.dir.join(&name);
        let content = read(&path);
        self.last = name;
        let name = self.last.to_string_lossy().into_owned();
        let saved = self.manifest.as_ref().and(saved_events(&name));
        if let (Some(saved), Ok(text)) = (saved, &content)
            && text.lines().count() < saved
        {
            return Err(Error::Truncated(path));
        }
        Ok(Some(SavedFile {
            name,
            content,
            source: match (saved, &self.manifest) {
                (None, _) => Source::Supplied,
                (_, Some(Manifest { failed: true, .. })) => Source::Failed,
                _ => Source::TaskHub,
            },
        }))
    }
}

/// Returns the number of events in a name from [`Saving::add`].
fn saved_events(name: &str) -> Option<usize> {
    let (numbers, _) = name.split_once("-events-")?;
    numbers.split_once('-')?.1.parse().ok()
}

/// Visits all names except those of hidden files and Markdown, so that no history is overlooked for its extension.
fn list(dir: &Path, mut visit: impl FnMut(OsString)) -> Result<(), Error> {
    for entry in fs::read_dir(dir).map_err(at(dir))? {
        let name = entry.map_err(at(dir))?.file_name();
        let bytes = name.as_encoded_bytes();
        if name != MANIFEST && !bytes.starts_with(b".") && !bytes.ends_with(b".md") {
            visit(name);
        }
    }
    Ok(())
}

fn read(path: &Path) -> io::Result<String> {
    let metadata = fs::metadata(path)?;
    if !metadata.is_file() || metadata.len() > FILE_BYTES_MAX {
        return Err(io::Error::other("it is not a file of at most 1 GiB"));
    }
    Ok(text::decode(&fs::read(path)?)?)
}

/// Writes a file that only its owner can read, because histories have real payloads.
fn write(path: &Path, text: &str) -> Result<(), Error> {
    let mut options = File::options();
    options.write(true).create(true).truncate(true).mode(0o600);
    let mut file = options.open(path).map_err(at(path))?;
    file.write_all(text.as_bytes()).map_err(at(path))
}

fn at(path: &Path) -> impl FnOnce(io::Error) -> Error {
    move |error| Error::File(path.to_owned(), error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn histories_of_any_id_come_back_in_order_once_all_are_saved() {
        let dir = tempfile::tempdir().unwrap();
        let long = "東".repeat(99);
        let ids = ["z", "../a", ".", &format!("{long}a"), &format!("{long}b")];
        let mut saving = Saving::begin(dir.path()).unwrap();
        for id in ids {
            saving.add(id, id).unwrap();
        }
        assert!(matches!(Saved::open(dir.path()), Err(Error::Unfinished(_))));
        let mut omitted = Omitted::default();
        omitted.add_not_begun(crate::testing::history("").orchestration, "later");
        assert_eq!(
            saving
                .finish(
                    "orders",
                    Server::at("http://node:1"),
                    Source::TaskHub,
                    omitted.clone()
                )
                .unwrap(),
            5
        );
        assert!(matches!(Saving::begin(dir.path()), Err(Error::NotEmpty(_))));

        let mut saved = Saved::open(dir.path()).unwrap();
        assert_eq!((saved.hub(), saved.omitted()), (Some("orders"), omitted));
        assert_eq!(saved.server(), Server::at("http://node:1"));
        assert_eq!(saved.count().unwrap(), 5);
        let files = std::iter::from_fn(|| saved.next_file().unwrap());
        assert_eq!(Vec::from_iter(files.map(|it| it.content.unwrap())), ids);

        fs::remove_file(dir.path().join("00000001-1-events-z.jsonl")).unwrap();
        assert!(matches!(saved.count(), Err(Error::Lost(_, 1))));
    }

    #[test]
    fn a_byte_order_mark_selects_the_encoding() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for (bytes, expected) in [
            (&b"K\xc3\xb6"[..], Some("Kö")),
            (b"\xef\xbb\xbfK\xc3\xb6", Some("Kö")),
            (b"\xff\xfeK\0\xf6\0", Some("Kö")),
            (b"\xfe\xff\0K\0\xf6", Some("Kö")),
            (b"\xff\xfeK", None),
            (b"K\xf6", None),
            (b"K\0o\0", None),
        ] {
            fs::write(&file, bytes).unwrap();
            assert_eq!(read(file.path()).ok().as_deref(), expected, "{bytes:?}");
        }
    }

    #[test]
    fn files_that_the_user_adds_to_an_older_directory_are_supplied() {
        let dir = tempfile::tempdir().unwrap();
        let manifest = r#"{"hub":"orders","files":1,"notBegun":[],"notSampled":0}"#;
        for (name, text) in [
            (MANIFEST, manifest),
            ("00000001-1-events-a.jsonl", "1"),
            ("mine", "1"),
        ] {
            fs::write(dir.path().join(name), text).unwrap();
        }
        let mut saved = Saved::open(dir.path()).unwrap();
        let files = std::iter::from_fn(|| saved.next_file().unwrap());
        assert_eq!(
            Vec::from_iter(files.map(|it| it.source)),
            [Source::TaskHub, Source::Supplied]
        );
    }

    #[test]
    fn a_history_may_get_other_line_endings_but_not_lose_a_line() {
        let dir = tempfile::tempdir().unwrap();
        let mut saving = Saving::begin(dir.path()).unwrap();
        saving.add("a", "1\n2\n").unwrap();
        saving
            .finish("orders", None, Source::TaskHub, Omitted::default())
            .unwrap();
        let file = dir.path().join("00000001-2-events-a.jsonl");
        let read_as = |text| {
            fs::write(&file, text).unwrap();
            Saved::open(dir.path()).unwrap().next_file()
        };

        let content = read_as("1\r\n2").unwrap().unwrap().content;
        assert_eq!(content.unwrap(), "1\n2");
        assert!(matches!(read_as("1\n"), Err(Error::Truncated(named)) if named == file));
    }
}
