//! Keeps a work-item stream open and runs one job per work item, at most as many at a time as there are slots.

use std::{convert::Infallible, future::pending, mem, sync::Arc, time::Duration};

use backon::ExponentialBackoff;
use longhaul_contract::sidecar::{
    EntityFilter, GetWorkItemsRequest, WorkItem, WorkItemFilters, WorkerCapability,
    work_item::Request,
};
use tokio::{sync::Semaphore, task::JoinHandle, time::timeout};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::{
    History, Host, Slots, backoff,
    totals::{Counters, Totals, add_one},
};
use crate::{Code, call_error::CallError, client::WorkItemStream};

/// Servers send a health ping at least every 30 s; a stream silent for longer than this is dead.
const SILENCE_MAX: Duration = Duration::from_secs(120);

/// Opens work-item streams and handles their work items.
pub(crate) trait Service: Send + Sync + 'static {
    /// Opens a stream.
    fn open(
        &self,
        request: GetWorkItemsRequest,
    ) -> impl Future<Output = Result<WorkItemStream, CallError>> + Send;

    /// Completes one work item or gives it back. A server that ignores the filters may send work items of any name.
    fn respond(&self, item: WorkItem) -> impl Future<Output = ()> + Send;

    /// Runs from the stop until the jobs are done, with the stream that was open then. By default, it holds the stream without
    /// reading it, so that the leases of the jobs last.
    fn wind_down(
        &self,
        stream: Option<WorkItemStream>,
        _request: &GetWorkItemsRequest,
    ) -> impl Future<Output = Infallible> + Send {
        async move {
            let _held = stream;
            pending().await
        }
    }

    /// Returns the counters, in which [`serve`] counts the streams.
    fn totals(&self) -> &Counters;
}

/// A running [`serve`] and its counters. Dropping it ends the stream; stopping it also waits for jobs under way.
#[derive(Debug)]
pub(crate) struct Running {
    pub(crate) stop: CancellationToken,
    pub(crate) totals: Arc<Counters>,
    pub(crate) reader: JoinHandle<()>,
}

impl Running {
    pub(crate) fn totals(&self) -> Totals {
        self.totals.read()
    }

    pub(crate) async fn stop(mut self) -> Totals {
        self.stop.cancel();
        // An error means that the reader has panicked, so there is nothing left to wait for.
        let _ = (&mut self.reader).await;
        self.totals.read()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

/// Returns the request for a stream of work items that `host` can handle.
pub(crate) fn request_for(host: &impl Host, slots: Slots, history: History) -> GetWorkItemsRequest {
    let capabilities = match history {
        History::Inline => Vec::new(),
        History::Streamed | History::Unneeded => {
            vec![WorkerCapability::HistoryStreaming.into()]
        }
    };
    let filters = Some(host.filters()).filter(|it| *it != WorkItemFilters::default());
    let limit = |slots: u32| i32::try_from(slots).unwrap_or(i32::MAX);
    GetWorkItemsRequest {
        max_concurrent_orchestration_work_items: limit(slots.orchestrations.get()),
        max_concurrent_activity_work_items: limit(slots.activities.get()),
        max_concurrent_entity_work_items: limit(slots.entities.get()),
        capabilities,
        work_item_filters: Some(filters.unwrap_or_else(no_work)),
        ..GetWorkItemsRequest::default()
    }
}

/// Returns the same request for a stream that gets no work items.
pub(super) fn request_for_nothing(request: &GetWorkItemsRequest) -> GetWorkItemsRequest {
    GetWorkItemsRequest {
        work_item_filters: Some(no_work()),
        ..request.clone()
    }
}

/// The server takes empty filters as a request for every work item. No entity has an empty name.
fn no_work() -> WorkItemFilters {
    WorkItemFilters {
        entities: vec![EntityFilter::default()],
        ..WorkItemFilters::default()
    }
}

/// Handles work items until `stop` is cancelled, then waits for the jobs under way.
pub(crate) async fn serve<S: Service>(
    service: Arc<S>,
    request: GetWorkItemsRequest,
    slots: Slots,
    stop: CancellationToken,
) {
    let mut jobs = Jobs::new(service, request, slots);
    let mut pauses = backoff::pauses();
    let mut open = None;
    while !stop.is_cancelled() {
        // Open the stream again, no matter why it ended. The pause grows until a stream has delivered an item.
        match jobs.serve_stream(&mut pauses, &stop).await {
            Err(failure)
                if matches!(
                    failure.code,
                    Code::Unauthenticated | Code::PermissionDenied | Code::NotFound
                ) =>
            {
                tracing::warn!(%failure, "the server rejected this worker; retrying");
            }
            Err(failure) => tracing::debug!(%failure, "work-item stream ended; opening it again"),
            Ok(stream) => open = stream,
        }
        let pause = pauses.next().unwrap_or(backoff::LONGEST);
        stop.run_until_cancelled(tokio::time::sleep(pause)).await;
    }
    jobs.finish(open).await;
}

struct Jobs<S> {
    service: Arc<S>,
    request: GetWorkItemsRequest,
    /// Bounds the number of concurrent jobs, also if a server ignores the limits in `request`.
    slots: Arc<Semaphore>,
    running: TaskTracker,
    /// Whether the last attempt to open a stream has failed, which is logged once.
    is_disconnected: bool,
}

impl<S: Service> Jobs<S> {
    fn new(service: Arc<S>, request: GetWorkItemsRequest, slots: Slots) -> Self {
        let slots: u64 = [slots.orchestrations, slots.activities, slots.entities]
            .map(|slots| u64::from(slots.get()))
            .iter()
            .sum();
        let slots = usize::try_from(slots)
            .unwrap_or(usize::MAX)
            .min(Semaphore::MAX_PERMITS);
        Self {
            service,
            request,
            slots: Arc::new(Semaphore::new(slots)),
            running: TaskTracker::new(),
            is_disconnected: false,
        }
    }

    /// Serves one stream. Returns it if it is still open at the stop.
    async fn serve_stream(
        &mut self,
        pauses: &mut ExponentialBackoff,
        stop: &CancellationToken,
    ) -> Result<Option<WorkItemStream>, CallError> {
        let opened = stop
            .run_until_cancelled(self.service.open(self.request.clone()))
            .await;
        let Some(opened) = opened else {
            return Ok(None);
        };
        match (
            &opened,
            mem::replace(&mut self.is_disconnected, opened.is_err()),
        ) {
            (Err(failure), false) if failure.is_transient() => {
                tracing::warn!(%failure, "the worker has lost its server, and tries again until it is back");
            }
            (Ok(_), true) => tracing::info!("the worker is connected again"),
            _ => {}
        }
        let mut stream = opened?;
        add_one(&self.service.totals().streams);
        while let Some(item) = stop.run_until_cancelled(next(&mut stream)).await {
            let Some(item) = item? else { return Ok(None) };
            *pauses = backoff::pauses();
            if !matches!(item.request, Some(Request::HealthPing(_))) {
                self.begin(item).await;
            }
        }
        Ok(Some(stream))
    }

    async fn begin(&self, item: WorkItem) {
        let slot = Arc::clone(&self.slots)
            .acquire_owned()
            .await
            .expect("the slots are never closed");
        let service = Arc::clone(&self.service);
        self.running.spawn(async move {
            service.respond(item).await;
            drop(slot);
        });
    }

    async fn finish(&self, stream: Option<WorkItemStream>) {
        self.running.close();
        tokio::select! {
            biased;
            () = self.running.wait() => {}
            never = self.service.wind_down(stream, &self.request) => match never {},
        }
    }
}

/// Waits for the next item. Returns `None` if the stream has ended or was silent for [`SILENCE_MAX`].
pub(super) async fn next(stream: &mut WorkItemStream) -> Result<Option<WorkItem>, CallError> {
    timeout(SILENCE_MAX, stream.next())
        .await
        .unwrap_or(Ok(None))
}

#[cfg(test)]
mod tests;
