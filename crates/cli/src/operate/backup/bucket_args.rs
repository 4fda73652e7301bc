//! The flags of commands that take the URL of a bucket.

use std::collections::BTreeMap;

use clap::Args;
use longhaul_bucket::{Access, Bucket, Credentials, Location};

use super::super::Failure;

const CREDENTIALS: &str = "LONGHAUL_BACKUP__CREDENTIALS";
const OPTIONS: &str = "LONGHAUL_BACKUP__OPTIONS";

/// How a bucket is reached.
#[derive(Debug, Default, Args)]
#[allow(rustdoc::bare_urls, reason = "the comments are the text of --help")]
pub struct BucketArgs {
    /// Source of object storage credentials: `environment`, `platform`, or a file of variables such as
    /// AWS_ACCESS_KEY_ID [default: backup.credentials, or environment]
    #[arg(long, value_name = "FILE")]
    credentials: Option<Credentials>,

    /// Object storage option, such as endpoint=https://s3.example.org; can be repeated [default: backup.options]
    #[arg(long = "option", value_name = "NAME=VALUE", value_parser = option)]
    options: Vec<(String, String)>,
}

fn option(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text
        .split_once('=')
        .ok_or("write NAME=VALUE, such as region=eu-1")?;
    Ok((name.to_owned(), value.to_owned()))
}

impl BucketArgs {
    /// Returns the bucket at `url`, with these flags over the settings of a node.
    #[must_use]
    pub fn open_with(&self, url: &Location, mut access: Access) -> Bucket {
        access.credentials = self.credentials.clone().unwrap_or(access.credentials);
        access.options.extend(self.options.iter().cloned());
        Bucket::open(url, &access)
    }

    /// Returns it with these flags over the variables that nodes read, too.
    ///
    /// # Errors
    /// A variable is invalid.
    pub fn open(&self, url: &Location) -> Result<Bucket, Failure> {
        let variable = |name| std::env::var(name).unwrap_or_default();
        let Ok(credentials) = variable(CREDENTIALS).parse();
        let options = parse_options(&variable(OPTIONS)).ok_or_else(|| {
            Failure::mistyped(format!(
                "{OPTIONS} must be a table of strings, such as {{ region = \"eu-1\" }}"
            ))
        })?;
        Ok(self.open_with(
            url,
            Access {
                credentials,
                options,
            },
        ))
    }
}

fn parse_options(text: &str) -> Option<BTreeMap<String, String>> {
    match text.trim() {
        "" => Some(BTreeMap::new()),
        text => {
            serde::Deserialize::deserialize(toml::de::ValueDeserializer::parse(text).ok()?).ok()
        }
    }
}
