//! The URL of a bucket.

use std::fmt;
use std::path::Path;
use std::str::FromStr;

/// The kinds of stores.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    S3,
    Azure,
    Google,
    Directory,
}

const SCHEMES: [(&str, Kind); 4] = [
    ("s3://", Kind::S3),
    ("az://", Kind::Azure),
    ("gs://", Kind::Google),
    ("file://", Kind::Directory),
];

/// A valid URL, without a slash at its end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Location {
    pub(crate) kind: Kind,
    url: String,
}

/// A text is not the URL of a bucket. It is not repeated, because it may have a secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "write s3://BUCKET/PATH, az://CONTAINER/PATH, gs://BUCKET/PATH or file:///DIRECTORY, without keys and options"
)]
pub struct InvalidLocation;

impl Location {
    fn after_scheme(&self) -> &str {
        self.url.split_once("://").unwrap_or_default().1
    }

    fn parts(&self) -> (&str, &str) {
        let rest = self.after_scheme();
        rest.split_once('/').unwrap_or((rest, ""))
    }

    /// Returns the name of the bucket or container.
    pub(crate) fn bucket(&self) -> &str {
        self.parts().0
    }

    /// Returns the folder in it.
    pub(crate) fn path(&self) -> &str {
        self.parts().1
    }

    /// Returns the directory of a `file://` URL.
    #[must_use]
    pub fn directory(&self) -> Option<&Path> {
        (self.kind == Kind::Directory).then(|| Path::new(self.after_scheme()))
    }
}

impl FromStr for Location {
    type Err = InvalidLocation;

    fn from_str(text: &str) -> Result<Self, InvalidLocation> {
        let url = text.trim().trim_end_matches('/');
        let known = SCHEMES.iter().find(|(scheme, _)| url.starts_with(scheme));
        let (_, kind) = *known.ok_or(InvalidLocation)?;
        let location = Self {
            kind,
            url: url.to_owned(),
        };
        let is_name = |part: &str| {
            let is_safe = |it: char| it.is_ascii_alphanumeric() || "-_.=".contains(it);
            !matches!(part, "" | "." | "..") && part.chars().all(is_safe)
        };
        let is_valid = match location.directory() {
            Some(dir) => dir.is_absolute(),
            None => location.after_scheme().split('/').all(is_name),
        };
        is_valid.then_some(location).ok_or(InvalidLocation)
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.url)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_name_a_bucket_and_a_folder() {
        for (url, parts) in [
            ("s3://acme", ("acme", "")),
            ("az://acme/a/b/", ("acme", "a/b")),
            ("gs://acme.eu/a", ("acme.eu", "a")),
        ] {
            let location: Location = url.parse().expect(url);
            assert_eq!((location.parts(), location.directory()), (parts, None));
        }
        let location: Location = "file:///mnt/my backups/".parse().expect("a URL");
        assert_eq!(location.directory(), Some(Path::new("/mnt/my backups")));
    }

    #[test]
    fn other_texts_are_rejected() {
        for text in [
            "s3://",
            "s3:/acme",
            "s3://key:secret@acme/a",
            "s3://acme/a?region=1",
            "s3://acme//a",
            "s3://acme/../a",
            "https://acme/a",
            "file://relative/a",
            "/mnt",
        ] {
            assert_eq!(text.parse::<Location>(), Err(InvalidLocation), "{text}");
        }
    }
}
