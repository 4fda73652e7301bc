//! Values of the section `backup`.

use std::collections::BTreeMap;

use longhaul_bucket::{Access, Credentials, Location};
use serde::{Deserialize, Serialize};

use super::tables::Collection;
use super::value::{Value, quoted};
use crate::Backup;

/// The URL of a bucket, or `None` for an empty text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OptionalUrl(pub Option<Location>);

impl Value for OptionalUrl {
    const EXPECTED: &'static str = "a URL such as s3://BUCKET/PATH, az://CONTAINER/PATH, gs://BUCKET/PATH or file:///DIRECTORY";

    fn from_text(text: &str) -> Option<Self> {
        match text {
            "" => Some(Self(None)),
            url => Some(Self(Some(url.parse().ok()?))),
        }
    }

    fn to_toml(&self) -> String {
        quoted(self.0.as_ref().map(Location::to_string).unwrap_or_default())
    }
}

impl Value for Credentials {
    const EXPECTED: &'static str = "environment, platform, or the path of a file";

    fn from_text(text: &str) -> Option<Self> {
        text.parse().ok()
    }

    fn to_toml(&self) -> String {
        quoted(self)
    }
}

/// Options of a store, by name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketOptions(pub BTreeMap<String, String>);

impl Collection for BucketOptions {
    const EXPECTED: &'static str =
        r#"a table of texts, such as { endpoint = "https://s3.example.org", region = "eu-1" }"#;
}

impl Backup {
    /// Returns how buckets are reached.
    #[must_use]
    pub fn access(&self) -> Access {
        Access {
            credentials: self.credentials.clone(),
            options: self.options.0.clone(),
        }
    }

    /// Hides the options that may be keys.
    pub(crate) fn hide_secrets(&mut self) {
        for (name, value) in &mut self.options.0 {
            if !name.ends_with("region") && (!name.ends_with("endpoint") || value.contains('@')) {
                "***".clone_into(value);
            }
        }
    }
}
