//! Finds the key or token with which a command signs in, and the authorities that it trusts.
//!
//! Neither can be typed as an argument, because other users of the machine see the arguments of all processes.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use clap::Args;
use longhaul_client::Endpoint;

use crate::exit_code::Failure;
use crate::local_node::LocalNode;
use crate::text_file;

/// The variable with a key or token.
const KEY: &str = "LONGHAUL_KEY";
/// The variable with the path of a file that contains one.
const KEY_FILE: &str = "LONGHAUL_KEY_FILE";
/// The variable with the path of a PEM file with the authorities to trust.
const AUTHORITIES: &str = "LONGHAUL_CA";
/// The variable that lets credentials go to other machines without TLS, if it is `true` or `1`.
const ALLOW_PLAINTEXT: &str = "LONGHAUL_ALLOW_PLAINTEXT";
/// The variable with the key that programs of Azure's SDKs use here. It belongs to another server if it is none of ours.
const IDENTITY_HEADER: &str = "IDENTITY_HEADER";

/// Selects the credential and the trusted authorities.
#[derive(Debug, Clone, Default, Args)]
pub struct SignInArgs {
    /// File containing your API key or token, or `-` for standard input [default: from the context, $LONGHAUL_KEY or
    /// $LONGHAUL_KEY_FILE]
    #[arg(long, visible_alias = "token-file", value_name = "FILE", help_heading = crate::COMMON_OPTIONS)]
    key_file: Option<PathBuf>,

    /// PEM file of CA certificates to trust [default: from the context, $LONGHAUL_CA or the system trust store]
    #[arg(long, value_name = "FILE", help_heading = crate::COMMON_OPTIONS)]
    ca: Option<PathBuf>,

    /// Send the API key or token to another machine without TLS, as in a service mesh [default: $LONGHAUL_ALLOW_PLAINTEXT]
    #[arg(long, help_heading = crate::COMMON_OPTIONS)]
    allow_plaintext: bool,
}

impl SignInArgs {
    /// Adds the credential and the authorities to an endpoint, which may have those of a context already.
    pub fn apply(&self, endpoint: Endpoint) -> Result<Endpoint, Failure> {
        let endpoint = self.apply_with(endpoint, |name| std::env::var(name).ok())?;
        let is_allowed = self.allow_plaintext
            || std::env::var(ALLOW_PLAINTEXT).is_ok_and(|it| it == "true" || it == "1");
        if endpoint.credential().is_some() && !is_allowed && is_exposed(endpoint.url()) {
            return Err(Failure::mistyped(format!(
                "your credential would reach {} unencrypted; use https://, or if the network encrypts connections, add \
                 --allow-plaintext or set {ALLOW_PLAINTEXT}=true",
                endpoint.url()
            )));
        }
        Ok(match LocalNode::find() {
            Some(node) => node.complete(endpoint),
            None => endpoint,
        })
    }

    fn apply_with(
        &self,
        endpoint: Endpoint,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Endpoint, Failure> {
        let variable = |name: &str| variable(name).filter(|text| !text.is_empty());
        let credential = match (&self.key_file, endpoint.credential()) {
            (Some(file), _) => Some(of_file(file)?),
            (None, Some(_)) => None,
            (None, None) => match (variable(KEY), variable(KEY_FILE)) {
                (Some(key), _) => Some(key),
                (None, Some(file)) => Some(of_file(Path::new(&file))?),
                (None, None) => {
                    variable(IDENTITY_HEADER).filter(|it| it.starts_with(longhaul_auth::KEY_PREFIX))
                }
            },
        };
        let authorities = match (&self.ca, endpoint.authorities()) {
            (Some(file), _) => Some(file.clone()),
            (None, Some(_)) => None,
            (None, None) => variable(AUTHORITIES).map(PathBuf::from),
        };
        let endpoint = match credential {
            Some(credential) => endpoint.with_credential(credential.trim()),
            None => endpoint,
        };
        match authorities {
            Some(file) => Ok(endpoint.with_authorities(authorities_in(&file)?)),
            None => Ok(endpoint),
        }
    }
}

/// Returns whether a URL leads to another machine without TLS.
fn is_exposed(url: &str) -> bool {
    let url = url.parse::<http::Uri>().unwrap_or_default();
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    let is_local = host.eq_ignore_ascii_case("localhost")
        || host
            .parse::<IpAddr>()
            .is_ok_and(|it| it.is_loopback() || it.is_unspecified());
    url.scheme_str() == Some("http") && !is_local
}

/// Returns the key or token in a file.
pub(crate) fn of_file(file: &Path) -> Result<String, Failure> {
    let text = text_file::trimmed(file)?;
    let name = text_file::name(file);
    match text.trim() {
        "" => Err(Failure::mistyped(format!("{name} is empty"))),
        credential if credential.contains('\n') => Err(Failure::mistyped(format!(
            "{name} has several lines; it must contain only the API key or token, on one line"
        ))),
        credential => Ok(credential.to_owned()),
    }
}

/// Returns the key or token that a command prints.
pub(crate) fn of_command(command: &str) -> Result<String, Failure> {
    let failed =
        |reason: String| Failure::failed(format!("the token command `{command}` {reason}"));
    let ended = Command::new("sh")
        .args(["-c", command])
        .stdin(Stdio::inherit())
        .stderr(Stdio::inherit())
        .output();
    let ended = ended.map_err(|error| failed(format!("cannot be started: {error}")))?;
    if !ended.status.success() {
        return Err(failed(format!("has failed: {}", ended.status)));
    }
    match String::from_utf8_lossy(&ended.stdout).trim() {
        "" => Err(failed("has printed nothing".to_owned())),
        token => Ok(token.to_owned()),
    }
}

/// Reads a PEM file with authorities.
pub(crate) fn authorities_in(file: &Path) -> Result<Vec<u8>, Failure> {
    text_file::trimmed(file).map(String::into_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_urls_of_other_machines_expose_a_credential() {
        for url in [
            "http://localhost:8080",
            "http://127.0.0.2:1",
            "http://[::1]:1",
            "https://10.0.0.1:8080",
        ] {
            assert!(!is_exposed(url), "{url}");
        }
        for url in [
            "http://10.0.0.1:8080",
            "http://longhaul:8080",
            "http://localhost.example",
        ] {
            assert!(is_exposed(url), "{url}");
        }
    }

    fn applied(args: &SignInArgs, of_context: Option<&str>, variables: &[(&str, &str)]) -> String {
        let endpoint: Endpoint = "https://a:1".parse().expect("valid");
        let endpoint = match of_context {
            Some(credential) => endpoint.with_credential(credential),
            None => endpoint,
        };
        let variable = |name: &str| {
            let found = variables.iter().find(|(it, _)| *it == name)?;
            Some(found.1.to_owned())
        };
        let applied = args.apply_with(endpoint, variable).expect("readable");
        applied.credential().unwrap_or("none").to_owned()
    }

    #[test]
    fn arguments_win_over_the_context_and_that_over_variables() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("key");
        std::fs::write(&file, "typed\n").expect("written");
        let typed = SignInArgs {
            key_file: Some(file.clone()),
            ..SignInArgs::default()
        };
        let untyped = SignInArgs::default();
        let path = file.to_str().expect("text");
        assert_eq!(applied(&typed, Some("saved"), &[(KEY, "set")]), "typed");
        assert_eq!(applied(&untyped, Some("saved"), &[(KEY, "set")]), "saved");
        assert_eq!(
            applied(&untyped, None, &[(KEY_FILE, path), (KEY, "set")]),
            "set"
        );
        assert_eq!(applied(&untyped, None, &[(KEY_FILE, path)]), "typed");
        assert_eq!(
            applied(&untyped, None, &[(IDENTITY_HEADER, "lh_a")]),
            "lh_a"
        );
        assert_eq!(
            applied(&untyped, None, &[(IDENTITY_HEADER, "of Azure")]),
            "none"
        );
    }

    #[test]
    fn tokens_come_from_commands() {
        assert_eq!(of_command("echo ' abc'").as_deref(), Ok("abc"));
        assert!(of_command("exit 3").is_err() && of_command("true").is_err());
    }
}
