//! Credentials and options of a store.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use crate::BucketError;

/// Where the key of a store is.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Credentials {
    /// In variables such as `AWS_ACCESS_KEY_ID`.
    #[default]
    Environment,
    /// In those variables, or else with the cloud's metadata address or workload identity.
    Platform,
    /// In a file with the same variables, each as a line `NAME=value`.
    File(PathBuf),
}

/// How a store is reached.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Access {
    /// Where its key is.
    pub credentials: Credentials,
    /// Settings of `object_store`, such as `endpoint` and `region`. They take precedence over variables.
    pub options: BTreeMap<String, String>,
}

impl Credentials {
    /// Returns the variables as they are now. Blocks.
    pub(crate) fn variables(&self) -> Result<BTreeMap<String, String>, BucketError> {
        let Self::File(path) = self else {
            let as_text = |(name, value): (std::ffi::OsString, std::ffi::OsString)| {
                Some((name.into_string().ok()?, value.into_string().ok()?))
            };
            return Ok(std::env::vars_os().filter_map(as_text).collect());
        };
        let failed = |reason| BucketError::new(format!("the credentials in {self}: {reason}"));
        let bytes = std::fs::read(path).map_err(|error| failed(error.to_string()))?;
        let text =
            longhaul_types::text::decode(&bytes).map_err(|error| failed(error.to_string()))?;
        parse(&text).map_err(|line| failed(format!("line {line} is not NAME=value; a value, such as a key in JSON, has to be on one line")))
    }
}

/// Parses variables as shells and Docker read them. An error has the number of the line, because the line may be a secret.
fn parse(text: &str) -> Result<BTreeMap<String, String>, usize> {
    let lines = (1_usize..).zip(text.lines().map(str::trim));
    lines
        .filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
        .map(|(number, line)| {
            let line = line.strip_prefix("export ").unwrap_or(line);
            let (name, value) = line.split_once('=').ok_or(number)?;
            let value = value.trim();
            let unquoted = ['"', '\'']
                .iter()
                .find_map(|quote| value.strip_prefix(*quote)?.strip_suffix(*quote));
            Ok((name.trim().to_owned(), unquoted.unwrap_or(value).to_owned()))
        })
        .collect()
}

impl FromStr for Credentials {
    type Err = Infallible;

    fn from_str(text: &str) -> Result<Self, Infallible> {
        Ok(match text {
            "environment" | "" => Self::Environment,
            "platform" => Self::Platform,
            path => Self::File(path.into()),
        })
    }
}

impl fmt::Display for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Environment => f.write_str("environment"),
            Self::Platform => f.write_str("platform"),
            Self::File(path) => path.display().fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_read_as_people_write_them() {
        let text = "\u{feff}# keys\r\nexport A=\"1 2\"\r\n\r\nB = 'x'\nC=a=b==\n";
        let expected = [("A", "1 2"), ("B", "x"), ("C", "a=b==")];
        let expected = expected.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let file = tempfile::NamedTempFile::new().unwrap();
        let utf16 = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for saved in [text.as_bytes().to_vec(), utf16] {
            std::fs::write(&file, saved).unwrap();
            let variables = Credentials::File(file.path().to_owned()).variables();
            assert_eq!(variables.unwrap(), BTreeMap::from(expected.clone()));
        }
        assert_eq!(parse("A=1\nsecret"), Err(2));
    }
}
