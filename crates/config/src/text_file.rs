//! Reads the text files that the configuration names, in any encoding that [`longhaul_types::text`] knows.

use std::io;
use std::path::Path;

use anyhow::Context;
use longhaul_types::text;

/// Returns the text of a file.
pub fn decoded(path: &Path) -> io::Result<String> {
    Ok(text::decode(&std::fs::read(path)?)?)
}

/// Returns the text of a file with a secret or certificates, without the white space around each line.
pub fn trimmed(path: &Path) -> anyhow::Result<String> {
    let read = std::fs::read(path).and_then(|bytes| Ok(text::decode_trimmed(&bytes)?));
    read.with_context(|| format!("cannot read {}", path.display()))
}

/// Does the same without blocking the runtime.
pub async fn read_trimmed(path: impl AsRef<Path>) -> anyhow::Result<String> {
    let path = path.as_ref().to_owned();
    tokio::task::spawn_blocking(move || trimmed(&path)).await?
}
