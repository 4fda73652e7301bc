//! The package for any distribution: unpack it and run `bin/longhaul`, or copy `bin` and `share` to `/usr/local`.

use anyhow::{Context, Result};

use super::{Contents, EXECUTABLE, READABLE};
use crate::file_tree::{self, FileTree};

/// Returns the packed archive, whose files are all in the directory `name`.
pub(super) fn pack(contents: &Contents, name: &str) -> Result<Vec<u8>> {
    let mut files = FileTree::default();
    files.file(
        "bin/longhaul",
        EXECUTABLE,
        contents.binary.content.as_slice(),
    );
    for (page, text) in &contents.pages.manual {
        files.file(&format!("share/man/man1/{page}"), READABLE, text.as_slice());
    }
    let pages = &contents.pages;
    for (path, text) in [
        ("share/bash-completion/completions/longhaul", &pages.bash),
        ("share/zsh/site-functions/_longhaul", &pages.zsh),
        ("share/fish/vendor_completions.d/longhaul.fish", &pages.fish),
    ] {
        files.file(path, READABLE, text.as_slice());
    }
    let unit = String::from_utf8(contents.source("deploy/package/longhaul.service")?)
        .context("the unit is not text")?;
    files.file(
        "longhaul.service",
        READABLE,
        unit.replace("=/usr/bin/", "=/usr/local/bin/"),
    );
    for (path, source) in [
        ("README.md", "deploy/package/README.md"),
        ("default.toml", "config/default.toml"),
        ("longhaul.toml", "deploy/package/longhaul.toml"),
    ] {
        files.file(path, READABLE, contents.source(source)?);
    }
    files.file("LICENSE", READABLE, contents.licenses.as_str());
    file_tree::gzip(&files.to_tar(&format!("{name}/"))?, contents.compression)
}
