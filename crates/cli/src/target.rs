//! Arguments that select the server and the task hub of a command.

use clap::Args;
use longhaul_client::Endpoint;

use crate::contexts::{Context, Contexts};
use crate::credentials::SignInArgs;
use crate::exit_code::Failure;
use crate::local_node::LocalNode;
use crate::output::Output;

/// Help heading of the options that client commands share. The binary describes them only in its top-level help.
pub const COMMON_OPTIONS: &str = "Common options";

/// The server's address if no argument, variable or context gives another one.
const DEFAULT_ENDPOINT: &str = "http://localhost:8080";

/// The variable with the server's address, for commands without `--endpoint`.
const ENDPOINT_VARIABLE: &str = "LONGHAUL_ENDPOINT";
/// The variable with the task hub, for commands without `--hub`.
const HUB_VARIABLE: &str = "LONGHAUL_HUB";
/// The variable with the name of a saved server, for commands without `--context`.
const CONTEXT_VARIABLE: &str = "LONGHAUL_CONTEXT";

/// Variables of Microsoft's Durable Task Scheduler that contain a connection string.
const OTHERS_VARIABLES: [&str; 2] = [
    "DURABLE_TASK_SCHEDULER_CONNECTION_STRING",
    "DTS_CONNECTION_STRING",
];

// Arguments take precedence over all variables. Otherwise, `--context test` could change the server that
// LONGHAUL_ENDPOINT names. Clap does not read the variables, because it would not distinguish them from arguments.
/// The cluster.
#[derive(Debug, Clone, Default, Args)]
pub struct Server {
    /// URL or connection string of any node [default: $LONGHAUL_ENDPOINT, the current context, or
    /// http://localhost:8080]
    #[arg(long, value_name = "URL", conflicts_with = "context", help_heading = COMMON_OPTIONS)]
    endpoint: Option<Endpoint>,

    /// Saved context to connect with [default: $LONGHAUL_CONTEXT, or the current context]
    #[arg(long, value_name = "NAME", help_heading = COMMON_OPTIONS)]
    context: Option<String>,

    #[command(flatten)]
    sign_in: SignInArgs,
}

impl Server {
    /// Returns the server that arguments, variables or contexts select, in this order, and the credential for it.
    pub(crate) fn endpoint(&self) -> Result<Endpoint, Failure> {
        self.sign_in.apply(self.address()?)
    }

    /// Returns the selected server, without the credential of variables.
    pub(crate) fn address(&self) -> Result<Endpoint, Failure> {
        match &self.endpoint {
            Some(endpoint) => Ok(endpoint.clone()),
            None => self.choose(Contexts::load, |name| std::env::var(name).ok()),
        }
    }

    fn choose(
        &self,
        contexts: impl FnOnce() -> Result<Contexts, Failure>,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Endpoint, Failure> {
        let variable = |name: &str| variable(name).filter(|text| !text.is_empty());
        let named_by = |name: &str| -> Option<Result<Endpoint, Failure>> {
            let parsed = variable(name)?.parse::<Endpoint>();
            Some(parsed.map_err(|invalid| Failure::mistyped(format!("{name}: {invalid}"))))
        };
        let mut context = self.context.clone();
        if context.is_none() {
            if let Some(endpoint) = named_by(ENDPOINT_VARIABLE) {
                return endpoint;
            }
            context = variable(CONTEXT_VARIABLE);
        }
        let contexts = contexts()?;
        if let Some(name) = context.as_ref().or(contexts.current.as_ref()) {
            return contexts.named(name).and_then(Context::endpoint);
        }
        let others = OTHERS_VARIABLES.into_iter().find_map(named_by);
        let local = || LocalNode::find()?.endpoint.parse().ok();
        others.unwrap_or_else(|| {
            Ok(local().unwrap_or_else(|| DEFAULT_ENDPOINT.parse().expect("a URL")))
        })
    }
}

/// The cluster, and the output format.
#[derive(Debug, Clone, Args)]
pub struct Target {
    #[command(flatten)]
    server: Server,

    /// Output format
    #[arg(short, long, value_enum, ignore_case = true, default_value_t = Output::Table, help_heading = COMMON_OPTIONS)]
    pub(crate) output: Output,
}

impl Target {
    /// Returns the selected server, and the credential for it.
    pub(crate) fn endpoint(&self) -> Result<Endpoint, Failure> {
        self.server.endpoint()
    }

    /// Returns the selected server, without the credential of variables.
    pub(crate) fn address(&self) -> Result<Endpoint, Failure> {
        self.server.address()
    }
}

/// A task hub of a cluster.
#[derive(Debug, Clone, Args)]
pub struct InHub {
    /// Task hub [default: from $LONGHAUL_HUB, the connection string or the context, otherwise `default`]
    #[arg(short = 'H', long, visible_alias = "task-hub", value_name = "NAME", help_heading = COMMON_OPTIONS)]
    pub(crate) hub: Option<String>,

    #[command(flatten)]
    pub(crate) target: Target,
}

impl InHub {
    /// Returns the server with the selected task hub.
    pub(crate) fn endpoint(&self) -> Result<Endpoint, Failure> {
        let endpoint = self.target.endpoint()?;
        Ok(self.choose(endpoint, std::env::var(HUB_VARIABLE).ok()))
    }

    /// Selects the task hub. A hub in the connection string or context of an `--endpoint` or `--context` argument takes
    /// precedence over the variable.
    fn choose(&self, endpoint: Endpoint, variable: Option<String>) -> Endpoint {
        let server = &self.target.server;
        let server_typed = server.endpoint.is_some() || server.context.is_some();
        let hub_typed = server_typed && endpoint.names_task_hub();
        let variable = variable.filter(|name| !name.is_empty() && !hub_typed);
        match self.hub.clone().or(variable) {
            Some(hub) => endpoint.with_task_hub(hub),
            None => endpoint,
        }
    }
}

/// A cluster, and whether to watch it.
#[derive(Debug, Clone, Args)]
pub struct WatchedTarget {
    /// Watch for changes until you press Ctrl-C
    #[arg(short, long)]
    pub(crate) watch: bool,

    #[command(flatten)]
    pub(crate) target: Target,
}

/// A task hub, and whether to watch it.
#[derive(Debug, Clone, Args)]
pub struct WatchedHub {
    /// Watch for changes until you press Ctrl-C
    #[arg(short, long)]
    pub(crate) watch: bool,

    #[command(flatten)]
    pub(crate) target: InHub,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hub_of_a_given_server_precedes_the_variable() {
        const WITH_HUB: &str = "Endpoint=http://a:1;TaskHub=its";
        let hub = |typed: Option<&str>, context: Option<&str>, server: &str| {
            let target = Target {
                server: Server {
                    context: context.map(str::to_owned),
                    ..Server::default()
                },
                output: Output::Table,
            };
            let hub = typed.map(str::to_owned);
            let server = server.parse().expect("valid");
            let chosen = InHub { hub, target }.choose(server, Some("variable".to_owned()));
            chosen.task_hub().to_owned()
        };
        assert_eq!(hub(None, None, WITH_HUB), "variable");
        assert_eq!(hub(None, Some("a"), WITH_HUB), "its");
        assert_eq!(hub(None, Some("a"), "http://a:1"), "variable");
        assert_eq!(hub(Some("typed"), Some("a"), WITH_HUB), "typed");
    }

    #[test]
    fn arguments_precede_variables_and_contexts() {
        let server = |context: Option<&str>| Server {
            context: context.map(str::to_owned),
            ..Server::default()
        };
        let mut contexts = Contexts::default();
        for name in ["a", "b"] {
            let context = Context {
                endpoint: format!("http://{name}:1"),
                ..Context::default()
            };
            contexts.contexts.insert(name.to_owned(), context);
        }
        const EMULATOR: (&str, &str) = (
            "DTS_CONNECTION_STRING",
            "Endpoint=http://emulator:8080;TaskHub=h;Authentication=None",
        );
        const ENDPOINT: (&str, &str) = (ENDPOINT_VARIABLE, "http://variable:1");
        const CONTEXT: (&str, &str) = (CONTEXT_VARIABLE, "b");
        let url = |typed: Option<&str>, contexts: &Contexts, variables: &[(&str, &str)]| {
            let variable = |name: &str| {
                let found = variables.iter().find(|(it, _)| *it == name)?;
                Some(found.1.to_owned())
            };
            let chosen = server(typed).choose(|| Ok(contexts.clone()), variable);
            chosen.expect("valid").url().to_owned()
        };
        assert_eq!(url(None, &contexts, &[]), DEFAULT_ENDPOINT);
        assert_eq!(url(None, &contexts, &[EMULATOR]), "http://emulator:8080");
        contexts.current = Some("a".to_owned());
        assert_eq!(url(None, &contexts, &[EMULATOR]), "http://a:1");
        assert_eq!(url(None, &contexts, &[CONTEXT]), "http://b:1");
        let all = [EMULATOR, CONTEXT, ENDPOINT];
        assert_eq!(url(None, &contexts, &all), "http://variable:1");
        assert_eq!(url(Some("a"), &contexts, &all), "http://a:1");
        let unknown = server(Some("c")).choose(|| Ok(contexts), |_| None);
        assert!(unknown.is_err());
    }
}
