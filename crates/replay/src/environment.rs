//! The environment variables that point a user's program to a local server, for `longhaul replay` and `longhaul dev`.

use std::ffi::OsString;
use std::process::Command;
use std::str::FromStr;

const CONNECTION_STRING: &str = "Endpoint=http://{address};TaskHub={hub};Authentication=None";

/// No SDK has a standard variable. These are the ones of Microsoft's samples, and of our command line.
const VARIABLES: [(&str, &str); 6] = [
    (
        "DURABLE_TASK_SCHEDULER_CONNECTION_STRING",
        CONNECTION_STRING,
    ),
    ("DURABLE_TASK_CONNECTION_STRING", CONNECTION_STRING),
    ("DTS_CONNECTION_STRING", CONNECTION_STRING),
    ("LONGHAUL_ENDPOINT", CONNECTION_STRING),
    ("ENDPOINT", "http://{address}"),
    ("TASKHUB", "{hub}"),
];

/// Variables that lead to a credential for the real server.
const SIGN_IN_VARIABLES: [&str; 3] = ["LONGHAUL_KEY", "LONGHAUL_KEY_FILE", "LONGHAUL_CONTEXT"];

/// A variable that tells the program its server: `NAME` for a connection string, or `NAME=TEXT` with `{address}` and `{hub}`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Variable {
    name: String,
    template: String,
}

impl FromStr for Variable {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.split_once('=').unwrap_or((text, CONNECTION_STRING)) {
            ("", _) => Err("write NAME, or NAME=TEXT such as 'SCHEDULER=http://{address}'"),
            (name, template) => Ok(Self {
                name: name.to_owned(),
                template: template.to_owned(),
            }),
        }
    }
}

/// Sets the standard variables and the `additional` ones to the task hub `hub` at `address`, which is `HOST:PORT`.
pub fn set_server(command: &mut Command, address: &str, hub: &str, additional: &[Variable]) {
    let additional = additional.iter().map(|it| (&*it.name, &*it.template));
    for (name, template) in VARIABLES.into_iter().chain(additional) {
        let value = template.replace("{address}", address);
        command.env(name, value.replace("{hub}", hub));
    }
}

/// Keeps a command from inheriting Longhaul API keys. Call this before [`set_server`], because a connection string can
/// contain a key.
pub fn remove_credentials(command: &mut Command) {
    for (name, _) in std::env::vars_os().filter(signs_in) {
        command.env_remove(name);
    }
}

/// Returns whether a variable has a key of Longhaul, or leads to one. With it, a program that takes its endpoint from
/// elsewhere could join the real task hub.
fn signs_in((name, value): &(OsString, OsString)) -> bool {
    let value = value.to_string_lossy();
    let mut words = value.split(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '_' | '-'));
    SIGN_IN_VARIABLES.iter().any(|it| name == it)
        || words.any(|word| longhaul_auth::KeyId::of_key(word).is_ok())
}
