//! Lists instances.

use std::ops::RangeInclusive;
use std::time::SystemTime;

use longhaul_client::retried;
use longhaul_contract::sidecar::InstanceQuery;

use super::{Client, Error, State, Status};

/// Number of instances that are read in one call.
const PAGE: i32 = 100;

/// A list of instances that is read page by page, the oldest first.
///
/// ```no_run
/// # use longhaul::client::{Client, Status};
/// # async fn list(client: Client) -> longhaul::Result<()> {
/// let mut failed = client.instances().id_prefix("order-").status(Status::Failed);
/// while let Some(state) = failed.next().await? {
///     println!("{}: {:?}", state.id, state.failure);
/// }
/// # Ok(()) }
/// ```
#[derive(Debug)]
#[must_use]
pub struct Query {
    client: Client,
    request: InstanceQuery,
    page: std::vec::IntoIter<State>,
    has_more: bool,
}

impl Client {
    /// Returns a query for all instances of the task hub.
    pub fn instances(&self) -> Query {
        Query {
            client: self.clone(),
            request: InstanceQuery {
                max_instance_count: PAGE,
                fetch_inputs_and_outputs: true,
                ..Default::default()
            },
            page: Vec::new().into_iter(),
            has_more: true,
        }
    }
}

impl Query {
    /// Selects instances with this status. Further calls add alternatives.
    pub fn status(mut self, status: Status) -> Self {
        self.request.runtime_status.push(status.to_proto().into());
        self
    }

    /// Selects instances whose ids begin with this text.
    pub fn id_prefix(mut self, prefix: impl Into<String>) -> Self {
        self.request.instance_id_prefix = Some(prefix.into());
        self
    }

    /// Selects instances that were created in this period.
    pub fn created(mut self, period: RangeInclusive<SystemTime>) -> Self {
        let (from, to) = period.into_inner();
        self.request.created_time_from = Some(from.into());
        self.request.created_time_to = Some(to.into());
        self
    }

    /// Returns the next instance, or `None` after the last one.
    pub async fn next(&mut self) -> Result<Option<State>, Error> {
        while self.page.len() == 0 && self.has_more {
            let page = retried(|| self.client.calls.query_instances(self.request.clone())).await?;
            self.page = Vec::from_iter(page.instances.into_iter().map(State::of)).into_iter();
            self.has_more = page.next.is_some();
            self.request.continuation_token = page.next;
        }
        Ok(self.page.next())
    }
}
