//! Contexts: servers that the user has saved under names, in a configuration file.
//!
//! ```toml
//! current = "prod"
//!
//! [contexts.prod]
//! endpoint = "https://longhaul.example:8080"
//! hub = "orders"
//! key_file = "/home/ann/longhaul.key"
//! ```

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;

use longhaul_client::Endpoint;
use serde::{Deserialize, Serialize};

use crate::credentials;
use crate::exit_code::Failure;

/// The content of the file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Contexts {
    /// The name of the context that is used unless another one is given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) current: Option<String>,
    #[serde(default)]
    pub(crate) contexts: BTreeMap<String, Context>,
}

/// A saved server.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Context {
    /// A URL or a connection string.
    pub(crate) endpoint: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) hub: Option<String>,
    /// File with the key or token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) key_file: Option<PathBuf>,
    /// Command that prints a token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) token_command: Option<String>,
    /// PEM file with the authorities to trust.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ca: Option<PathBuf>,
}

impl Context {
    pub(crate) fn endpoint(&self) -> Result<Endpoint, Failure> {
        let endpoint: Endpoint = self.endpoint.parse().map_err(|invalid| {
            Failure::mistyped(format!("{invalid}; see `longhaul context list`"))
        })?;
        let endpoint = match &self.hub {
            Some(hub) => endpoint.with_task_hub(hub),
            None => endpoint,
        };
        let endpoint = match &self.ca {
            Some(file) => endpoint.with_authorities(credentials::authorities_in(file)?),
            None => endpoint,
        };
        Ok(match (&self.key_file, &self.token_command) {
            (Some(file), _) => endpoint.with_credential(credentials::of_file(file)?),
            (None, Some(command)) => endpoint.with_credential(credentials::of_command(command)?),
            (None, None) => endpoint,
        })
    }
}

impl Contexts {
    /// Reads the saved contexts. Returns none if there is no file.
    pub(crate) fn load() -> Result<Self, Failure> {
        let Some(path) = path(|name| std::env::var_os(name)) else {
            return Ok(Self::default());
        };
        let text = match std::fs::read(&path)
            .and_then(|bytes| Ok(longhaul_types::text::decode(&bytes)?))
        {
            Ok(text) => text,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                return Ok(Self::default());
            }
            Err(error) => return Err(Failure::failed(format!("{}: {error}", path.display()))),
        };
        toml::from_str(&text)
            .map_err(|error| Failure::failed(format!("{}: {error}", path.display())))
    }

    pub(crate) fn save(&self) -> Result<(), Failure> {
        let path = path(|name| std::env::var_os(name))
            .ok_or_else(|| Failure::failed("cannot save contexts: no home directory was found"))?;
        let failed =
            |error: std::io::Error| Failure::failed(format!("{}: {error}", path.display()));
        if let Some(directory) = path.parent() {
            std::fs::create_dir_all(directory).map_err(failed)?;
        }
        let text = toml::to_string(self).expect("tables of text");
        // Write a new file and rename it, because a command in another terminal may be reading the old one.
        let whole = path.with_extension(format!("toml.{}", std::process::id()));
        // Commands for tokens may contain secrets.
        let mut owners_only = OpenOptions::new();
        let file = owners_only
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(&whole);
        file.and_then(|mut file| file.write_all(text.as_bytes()))
            .map_err(failed)?;
        std::fs::rename(&whole, &path).map_err(failed)
    }

    /// Returns the context called `name`.
    pub(crate) fn named(&self, name: &str) -> Result<&Context, Failure> {
        self.contexts.get(name).ok_or_else(|| {
            let known: Vec<&str> = self.contexts.keys().map(String::as_str).collect();
            let known = match known.is_empty() {
                true => "none is saved yet".to_owned(),
                false => format!("there are: {}", known.join(", ")),
            };
            Failure::mistyped(format!(
                "context {name} does not exist; {known}. Create it with `longhaul context add`"
            ))
        })
    }
}

/// Returns the path of the file, in `$XDG_CONFIG_HOME` or `~/.config`.
fn path(variable: impl Fn(&str) -> Option<OsString>) -> Option<PathBuf> {
    let set = |name: &str| variable(name).filter(|value| !value.is_empty());
    let configuration = set("XDG_CONFIG_HOME").map(PathBuf::from);
    let configuration = configuration.or_else(|| Some(PathBuf::from(set("HOME")?).join(".config")));
    Some(configuration?.join("longhaul/contexts.toml"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_is_in_the_users_configuration_directory() {
        let at = |variables: &[(&str, &str)]| {
            path(|name| {
                let found = variables.iter().find(|(it, _)| *it == name)?;
                Some(found.1.into())
            })
        };
        let home = ("HOME", "/home/a");
        let expected = |path: &str| Some(PathBuf::from(path));
        assert_eq!(
            at(&[home]),
            expected("/home/a/.config/longhaul/contexts.toml")
        );
        assert_eq!(
            at(&[home, ("XDG_CONFIG_HOME", "/c")]),
            expected("/c/longhaul/contexts.toml")
        );
        assert_eq!(at(&[]), None);
    }

    #[test]
    fn what_is_saved_is_read_again() {
        let mut contexts = Contexts::default();
        let context = Context {
            endpoint: "http://a:1".to_owned(),
            hub: Some("orders".to_owned()),
            token_command: Some("echo t".to_owned()),
            ..Context::default()
        };
        contexts.contexts.insert("prod".to_owned(), context);
        contexts.current = Some("prod".to_owned());
        let text = toml::to_string(&contexts).expect("written");
        assert_eq!(toml::from_str::<Contexts>(&text).as_ref(), Ok(&contexts));
        let endpoint = contexts.named("prod").and_then(Context::endpoint);
        assert_eq!(
            endpoint.map(|it| it.task_hub().to_owned()).as_deref(),
            Ok("orders")
        );
        let unknown = contexts.named("test").expect_err("unknown");
        assert!(unknown.message.contains("prod"), "{}", unknown.message);
    }
}
