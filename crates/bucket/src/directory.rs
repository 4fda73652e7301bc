//! Objects as files. Unlike those of `object_store`, only their owner can read them.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use futures::FutureExt;

use crate::{BucketError, Listed, Objects, Request};

/// The beginning of the names of files that are being written.
const DRAFT: &str = ".draft-";

pub(crate) struct Directory(pub(crate) PathBuf);

impl Directory {
    /// Runs `work` with the path of `name`, on a thread that may block.
    fn run<T: Send + 'static>(
        &self,
        name: &str,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Request<'_, T> {
        let path = self.0.join(name);
        let run = move || {
            work(&path).map_err(|error| BucketError {
                message: format!(
                    "{}: {}",
                    path.display(),
                    longhaul_process::explain_file_error(&path, &error)
                ),
                is_forbidden: error.kind() == io::ErrorKind::PermissionDenied,
            })
        };
        async move {
            tokio::task::spawn_blocking(run)
                .await
                .map_err(BucketError::new)?
        }
        .boxed()
    }
}

impl Objects for Directory {
    fn put(&self, name: String, content: Bytes) -> Request<'_, ()> {
        self.run(&name, move |path| {
            let dir = path.parent().unwrap_or(path);
            create(dir)?;
            let mut draft = tempfile::Builder::new().prefix(DRAFT).tempfile_in(dir)?;
            draft.write_all(&content)?;
            draft.as_file().sync_all()?;
            draft.persist(path)?;
            File::open(dir)?.sync_all()
        })
    }

    fn get(&self, name: String) -> Request<'_, Option<Bytes>> {
        self.run(&name, |path| {
            Ok(unless_missing(fs::read(path))?.map(Bytes::from))
        })
    }

    fn list(&self, folder: String) -> Request<'_, Vec<Listed>> {
        self.run(&folder.clone(), move |path| {
            let mut listed = Vec::new();
            walk(path, &folder, &mut listed)?;
            Ok(listed)
        })
    }

    fn folders(&self, folder: String) -> Request<'_, Vec<String>> {
        self.run(&folder, |path| {
            let folders = entries(path)?.into_iter().filter(|(_, it)| it.is_dir());
            Ok(folders.map(|(name, _)| name).collect())
        })
    }

    fn delete(&self, name: String) -> Request<'_, ()> {
        let depth = name.matches('/').count();
        self.run(&name, move |path| {
            unless_missing(fs::remove_file(path))?;
            // Fails at the first directory that is not empty.
            let mut above = path.ancestors().skip(1).take(depth);
            drop(above.try_for_each(fs::remove_dir));
            Ok(())
        })
    }
}

/// Creates a directory and those above it, durably.
fn create(dir: &Path) -> io::Result<()> {
    let Some(parent) = dir.parent().filter(|_| !dir.is_dir()) else {
        return Ok(());
    };
    create(parent)?;
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    File::open(parent)?.sync_all()
}

fn walk(dir: &Path, folder: &str, listed: &mut Vec<Listed>) -> io::Result<()> {
    for (part, found) in entries(dir)? {
        let name = match folder {
            "" => part.clone(),
            folder => format!("{folder}/{part}"),
        };
        if found.is_dir() {
            walk(&dir.join(part), &name, listed)?;
        } else {
            let (bytes, written) = (found.len(), found.modified()?);
            listed.push(Listed {
                name,
                bytes,
                written,
            });
        }
    }
    Ok(())
}

/// Returns the entries of a directory, without drafts and those that are deleted meanwhile.
fn entries(dir: &Path) -> io::Result<Vec<(String, fs::Metadata)>> {
    let mut entries = Vec::new();
    for entry in unless_missing(fs::read_dir(dir))?.into_iter().flatten() {
        let entry = entry?;
        let name = entry.file_name().into_string().ok();
        let name = name.filter(|name| !name.starts_with(DRAFT));
        entries.extend(name.zip(unless_missing(entry.metadata())?));
    }
    Ok(entries)
}

fn unless_missing<T>(outcome: io::Result<T>) -> io::Result<Option<T>> {
    match outcome {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        outcome => outcome.map(Some),
    }
}
