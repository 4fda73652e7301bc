//! Files of a package or an image, written as an archive whose bytes depend only on the content.

use std::{
    collections::BTreeMap,
    io::{self, Write},
};

use anyhow::{Context, Result};
use libdeflater::{CompressionLvl, Compressor};
use tar::{EntryType, Header};

/// The user and group that own a file unless another owner is given.
const ROOT: u32 = 0;
const DIRECTORY_MODE: u32 = 0o755;
const LINK_MODE: u32 = 0o777;

/// The effort of [`gzip`], as one of the 12 levels of libdeflate.
#[derive(Clone, Copy)]
pub(crate) enum Compression {
    /// For tests, which pack large binaries.
    Fast = 1,
    /// Higher levels take several times as long for 1 % less.
    Small = 9,
}

/// Files, directories and symbolic links by path. Paths are relative, without `./`.
#[derive(Default)]
pub(crate) struct FileTree {
    entries: BTreeMap<String, Entry>,
}

struct Entry {
    content: Content,
    mode: u32,
    owner: u32,
}

enum Content {
    Directory,
    File(Vec<u8>),
    Link(String),
}

impl FileTree {
    /// Adds a file, and its parent directories if they are missing.
    pub(crate) fn file(&mut self, path: &str, mode: u32, content: impl Into<Vec<u8>>) {
        self.insert(path, mode, ROOT, Content::File(content.into()));
    }

    /// Adds a directory that belongs to the user `owner`. Like everything else, it belongs to the group of root.
    pub(crate) fn directory(&mut self, path: &str, mode: u32, owner: u32) {
        self.insert(path, mode, owner, Content::Directory);
    }

    /// Adds a symbolic link.
    pub(crate) fn link(&mut self, path: &str, target: &str) {
        self.insert(path, LINK_MODE, ROOT, Content::Link(target.to_owned()));
    }

    fn insert(&mut self, path: &str, mode: u32, owner: u32, content: Content) {
        for (end, _) in path.match_indices('/') {
            let parent = self.entries.entry(path[..end].to_owned());
            parent.or_insert(Entry {
                content: Content::Directory,
                mode: DIRECTORY_MODE,
                owner: ROOT,
            });
        }
        let entry = Entry {
            content,
            mode,
            owner,
        };
        self.entries.insert(path.to_owned(), entry);
    }

    /// Returns the size of all files together.
    pub(crate) fn size(&self) -> u64 {
        let sizes = self.entries.values().map(|entry| match &entry.content {
            Content::File(content) => content.len() as u64,
            Content::Directory | Content::Link(_) => 0,
        });
        sizes.sum()
    }

    /// Writes a tar archive. Its entries are sorted by path, their times are 0, and `prefix` precedes each path.
    pub(crate) fn write_tar(&self, prefix: &str, out: impl Write) -> Result<()> {
        let mut archive = tar::Builder::new(out);
        for (path, entry) in &self.entries {
            let mut header = Header::new_gnu();
            header.set_mode(entry.mode);
            header.set_uid(entry.owner.into());
            header.set_gid(ROOT.into());
            header.set_mtime(0);
            header.set_size(0);
            let path = format!("{prefix}{path}");
            let written = match &entry.content {
                Content::Directory => {
                    header.set_entry_type(EntryType::Directory);
                    archive.append_data(&mut header, format!("{path}/"), io::empty())
                }
                Content::File(content) => {
                    header.set_entry_type(EntryType::Regular);
                    header.set_size(content.len() as u64);
                    archive.append_data(&mut header, &path, content.as_slice())
                }
                Content::Link(target) => {
                    header.set_entry_type(EntryType::Symlink);
                    archive.append_link(&mut header, &path, target)
                }
            };
            written.with_context(|| format!("cannot archive {path}"))?;
        }
        archive.finish().context("cannot write the archive")
    }

    /// Returns the archive in memory, uncompressed.
    pub(crate) fn to_tar(&self, prefix: &str) -> Result<Vec<u8>> {
        let mut archive = Vec::new();
        self.write_tar(prefix, &mut archive)?;
        Ok(archive)
    }
}

/// Compresses with gzip. The header has neither a name nor a time.
pub(crate) fn gzip(content: &[u8], compression: Compression) -> Result<Vec<u8>> {
    let level = CompressionLvl::new(compression as i32).expect("a level of libdeflate");
    let mut compressor = Compressor::new(level);
    let mut packed = vec![0; compressor.gzip_compress_bound(content.len())];
    let length = compressor.gzip_compress(content, &mut packed);
    packed.truncate(length.context("cannot compress the archive")?);
    Ok(packed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn archive_has_sorted_files_with_their_parents() {
        let mut files = FileTree::default();
        files.file("usr/bin/program", 0o755, "content");
        files.directory("data", 0o700, 65532);
        files.link("bin", "usr/bin");
        assert_eq!(files.size(), 7);
        let archive = files.to_tar("a/").expect("written");
        let mut entries = Vec::new();
        for entry in tar::Archive::new(archive.as_slice())
            .entries()
            .expect("readable")
        {
            let entry = entry.expect("entry");
            let header = entry.header();
            let path = entry.path().expect("path").display().to_string();
            let (mode, owner) = (header.mode().expect("mode"), header.uid().expect("owner"));
            assert_eq!(header.mtime().expect("time"), 0);
            entries.push((path, mode, owner));
        }
        let expected = [
            ("a/bin", 0o777, 0),
            ("a/data/", 0o700, 65532),
            ("a/usr/", 0o755, 0),
            ("a/usr/bin/", 0o755, 0),
            ("a/usr/bin/program", 0o755, 0),
        ];
        assert_eq!(
            entries,
            expected.map(|(path, mode, owner)| (path.to_owned(), mode, owner))
        );
    }

    #[test]
    fn parent_keeps_its_mode_when_a_file_is_added_later() {
        let mut files = FileTree::default();
        files.directory("data", 0o700, 1);
        files.file("data/file", 0o600, "");
        assert_eq!(files.entries["data"].mode, 0o700);
    }
}
