//! Reads the final states and histories from the nodes, once all work has ended.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Result, anyhow};
use longhaul_client::{Client, Code, Detail};
use longhaul_proto::sidecar::HistoryEvent;
use tokio::time::{Instant, sleep};

use super::{
    Shared, Started,
    calls::{Caller, Insisted},
    ledger::Ledger,
    shapes::Shape,
};
use crate::{
    checker,
    record::{Instance, Record, Tally},
    workers::Workers,
};

const LOOK_EVERY: Duration = Duration::from_millis(100);
/// Long enough for another worker to get a batch that a lost worker held.
const SIGNALS_DONE_WITHIN: Duration = Duration::from_secs(60);

/// Returns everything that clients and workers saw, with the final states. Instances are read from all nodes in turn.
///
/// # Errors
/// If the nodes do not respond.
pub async fn gather(shared: &Shared, nodes: usize, workers: &Workers) -> Result<Record> {
    let mut readers = Vec::new();
    for node in 0..nodes {
        readers.push(shared.caller(node).await?);
    }
    let reader = Reader {
        shared,
        client: &readers[0],
    };
    let entities = reader.entities().await?;
    let seen = std::mem::take(&mut *shared.seen.lock());
    let mut record = Record {
        raised: seen.raised,
        signals: seen.signals,
        effects: Ledger::read(workers.ledger())?,
        lost_workers: workers.lost().clone(),
        entities,
        observations: seen.observations,
        stale_reads: seen.stale_reads,
        rejections: seen.rejections,
        unfinished: seen.unfinished,
        has_one_node: nodes == 1,
        has_computed_turns: workers.compute_turns(),
        ..Record::default()
    };
    for (nth, started) in seen.started.into_iter().enumerate() {
        let client = &readers[nth % nodes];
        Reader { shared, client }
            .read_into(&mut record, started)
            .await?;
    }
    // A signal is applied some time after it was acknowledged.
    let deadline = Instant::now() + shared.ends_within.min(SIGNALS_DONE_WITHIN);
    while !checker::entities_are_done(&record) && Instant::now() < deadline {
        sleep(LOOK_EVERY).await;
        record.entities = reader.entities().await?;
    }
    Ok(record)
}

/// Reads all histories of a record again.
///
/// # Errors
/// If the nodes do not respond.
pub async fn histories(
    shared: &Shared,
    client: &Caller,
    record: &Record,
) -> Result<BTreeMap<String, Vec<HistoryEvent>>> {
    let mut histories = BTreeMap::new();
    for Instance { id, .. } in record.everything() {
        histories.insert(id.clone(), Reader { shared, client }.history(id).await?);
    }
    Ok(histories)
}

struct Reader<'a> {
    shared: &'a Shared,
    client: &'a Caller,
}

impl Reader<'_> {
    async fn read_into(&self, record: &mut Record, started: Started) -> Result<()> {
        for (id, shape) in started.shape.children(&started.id) {
            record.children.push(self.instance(id, shape, None).await?);
        }
        let execution_id = Some(started.execution_id);
        let instance = self.instance(started.id, started.shape, execution_id);
        record.instances.push(instance.await?);
        Ok(())
    }

    async fn instance(
        &self,
        id: String,
        shape: Shape,
        execution_id: Option<String>,
    ) -> Result<Instance> {
        let state = self
            .read(|client| {
                let id = id.clone();
                async move { client.get(&id, Detail::Payloads).await }
            })
            .await?;
        Ok(Instance {
            state: state.flatten(),
            history: self.history(&id).await?,
            id,
            shape,
            execution_id,
        })
    }

    async fn history(&self, id: &str) -> Result<Vec<HistoryEvent>> {
        let history = self
            .read(|client| {
                let id = id.to_owned();
                async move { client.work_item_history(&id, None).await }
            })
            .await?;
        Ok(history.unwrap_or_default())
    }

    async fn entities(&self) -> Result<BTreeMap<String, Option<Tally>>> {
        let mut entities = BTreeMap::new();
        for nth in 0..self.shared.size.accounts {
            let id = self.shared.account(nth);
            let entity = self
                .read(|client| {
                    let id = id.clone();
                    async move { client.get_entity(&id).await }
                })
                .await?
                .flatten();
            let state = entity.and_then(|entity| entity.serialized_state);
            let tally = state
                .map(|state| serde_json::from_str(&state))
                .transpose()?;
            entities.insert(id, tally);
        }
        Ok(entities)
    }

    /// Returns the response, or `None` if the instance or entity does not exist.
    async fn read<T, F>(&self, call: impl Fn(Client) -> F) -> Result<Option<T>>
    where
        F: Future<Output = Result<T, longhaul_client::CallError>>,
    {
        match self.client.insist(self.shared.ends_within, call).await {
            Ok(response) => Ok(Some(response)),
            Err(Insisted::Rejected(Code::NotFound, _)) => Ok(None),
            Err(failure) => Err(anyhow!("cannot read the final states: {failure:?}")),
        }
    }
}
