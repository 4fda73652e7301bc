//! Starts, reads and controls instances and entities.
//!
//! Calls that are safe to repeat are repeated for about 16 seconds while the server is unavailable. No call has a timeout:
//! use `tokio::time::timeout`.

mod entity;
mod error;
mod instance;
mod query;
mod start;
mod state;

use std::sync::Arc;

pub use entity::Entity;
pub use error::Error;
pub use instance::Instance;
pub use longhaul_client::{CallError, Code, ConnectError};
pub use query::Query;
pub use start::Start;
pub use state::{State, Status};

use crate::program::Aliases;
use crate::{Endpoint, Program};

/// A connection to one task hub. Clones share it.
#[derive(Debug, Clone)]
pub struct Client {
    pub(crate) calls: longhaul_client::Client,
    version: Option<String>,
    aliases: Arc<Aliases>,
}

impl Client {
    /// Connects to a URL such as `http://localhost:8080`, for the task hub `default`, or with a connection string such as
    /// `Endpoint=http://localhost:8080;TaskHub=orders;Authentication=None`.
    ///
    /// # Errors
    /// If the text is invalid, the server cannot be reached, or it rejects the task hub or the caller.
    pub async fn connect(endpoint: &str) -> Result<Self, Error> {
        Self::connect_to(endpoint.parse().map_err(ConnectError::Endpoint)?).await
    }

    /// Connects with a credential, or with other authorities for TLS than those of the machine.
    ///
    /// ```no_run
    /// # use longhaul::{Client, Endpoint};
    /// # async fn connect() -> longhaul::Result<()> {
    /// let endpoint = Endpoint::new("https://longhaul.example.com:8080")?
    ///     .with_task_hub("orders")
    ///     .with_credential(std::env::var("LONGHAUL_KEY")?)
    ///     .with_authorities(std::fs::read("ca.pem")?);
    /// let client = Client::connect_to(endpoint).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// As [`Client::connect`].
    pub async fn connect_to(endpoint: Endpoint) -> Result<Self, Error> {
        let calls = longhaul_client::Client::connect(&endpoint).await?;
        longhaul_client::retried(|| calls.hello()).await?;
        Ok(calls.into())
    }

    /// Sets the version of the instances that this client starts.
    #[must_use]
    pub fn version(mut self, version: impl Into<String>) -> Self {
        self.version = Some(version.into());
        self
    }

    /// Calls the functions that `program` has registered under other names by those names. Without it, a function stands for
    /// the function that a worker has registered under its own name.
    #[must_use]
    pub fn with_names_of<S>(mut self, program: &Program<S>) -> Self {
        self.aliases = program.functions.aliases.clone();
        self
    }
}

impl From<longhaul_client::Client> for Client {
    fn from(calls: longhaul_client::Client) -> Self {
        Self {
            calls,
            version: None,
            aliases: Arc::default(),
        }
    }
}

/// Returns a random UUID.
pub(crate) fn random_id() -> String {
    let [high, low] = [(); 2].map(|()| getrandom::u64().expect("the system has random numbers"));
    longhaul_client::request_id(&high.to_string(), low)
}
