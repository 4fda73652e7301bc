//! Reads histories, page by page.

use bytes::Bytes;
use longhaul_engine::InstanceKey;
use longhaul_partition::CommittedHistory;
use longhaul_proto::routing::v1::{request, response};
use longhaul_proto::storage::v1 as stored;
use longhaul_types::ExecutionId;

use super::{Call, Leader, Request, Response, variant};
use crate::codec::Malformed;
use crate::codec::values::{execution, execution_to_wire, key, key_to_wire};
use crate::errors::{Failure, ReadError};
use crate::partition_client::PartitionClient;

impl PartitionClient {
    /// Returns an instance's committed history. The read sees everything that was acknowledged before the call.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn history(&self, key: &InstanceKey) -> Result<Option<CommittedHistory>, ReadError> {
        if let Some(history) = self
            .read_alone(async |partition| partition.history(key).await)
            .await
        {
            return Ok(history?);
        }
        self.read_pages(key, None).await
    }

    /// Returns the events that a rewind has removed, with the execution that it replaced; `None` if they are not kept.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn removed_events(
        &self,
        key: &InstanceKey,
        rewind: u32,
    ) -> Result<Option<CommittedHistory>, ReadError> {
        self.read_pages(key, Some(rewind)).await
    }

    async fn read_pages(
        &self,
        key: &InstanceKey,
        rewind: Option<u32>,
    ) -> Result<Option<CommittedHistory>, ReadError> {
        let mut read = Read::default();
        loop {
            let (key, known) = (key.clone(), read.known());
            let Some(page) = self.call(History { key, rewind, known }).await? else {
                return Ok(None);
            };
            if !read.add(page) {
                return Ok(read.history);
            }
        }
    }

    /// Tells the leader that the whole history of an instance was sent to the worker that has its turn. If that fails, the
    /// leader does not accept a failure of the orchestration from this turn, and offers it again.
    pub async fn note_history_sent(&self, key: &InstanceKey) {
        drop(self.call(HistorySent(key.clone())).await);
    }
}

/// Reads the part of a history that the caller does not have yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct History {
    pub(crate) key: InstanceKey,
    /// Selects the events that the rewind with this number has removed, instead of the current history.
    pub(crate) rewind: Option<u32>,
    pub(crate) known: Option<KnownHistory>,
}

/// The part of a history that the caller has already. It stays valid, because a history only grows within an execution.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KnownHistory {
    pub(crate) execution: ExecutionId,
    pub(crate) bytes: u64,
}

/// A part of a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HistoryPage {
    pub(crate) execution: ExecutionId,
    /// Offset of this part in the history, in bytes.
    pub(crate) offset: u64,
    pub(crate) runs: Vec<Bytes>,
    pub(crate) has_more: bool,
}

impl Call for History {
    type Reply = Option<HistoryPage>;
    type Message = request::History;

    async fn perform(self, leader: &Leader<'_>) -> Result<Self::Reply, Failure> {
        let history = match self.rewind {
            None => leader.partition.history(&self.key).await?,
            Some(rewind) => leader.partition.removed_events(&self.key, rewind).await?,
        };
        Ok(history.map(|it| page(it, self.known, leader.page_bytes)))
    }

    fn encode(&self) -> Request {
        let known = self.known.as_ref().map(|known| request::Known {
            execution_id: execution_to_wire(&known.execution),
            bytes: known.bytes,
        });
        let key = Some(key_to_wire(&self.key));
        Request::History(request::History {
            key,
            known,
            rewind: self.rewind,
        })
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        let known = message.known.map(
            |request::Known {
                 execution_id,
                 bytes,
             }| {
                execution(&execution_id).map(|execution| KnownHistory { execution, bytes })
            },
        );
        Ok(Self {
            key: key(message.key)?,
            rewind: message.rewind,
            known: known.transpose()?,
        })
    }

    fn encode_reply(page: Self::Reply) -> Response {
        let page = page.map(|page| response::Page {
            execution_id: execution_to_wire(&page.execution),
            offset: page.offset,
            encoded_runs: page.runs,
            has_more: page.has_more,
        });
        Response::History(response::History { page })
    }

    fn decode_reply(response: Response) -> Result<Self::Reply, Malformed> {
        let Some(page) = variant!(History, response)?.page else {
            return Ok(None);
        };
        Ok(Some(HistoryPage {
            execution: execution(&page.execution_id)?,
            offset: page.offset,
            runs: page.encoded_runs,
            has_more: page.has_more,
        }))
    }
}

/// Reports that an instance's whole history was sent to its worker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HistorySent(pub(crate) InstanceKey);

impl Call for HistorySent {
    type Reply = ();
    type Message = stored::InstanceKey;

    async fn perform(self, leader: &Leader<'_>) -> Result<Self::Reply, Failure> {
        leader.partition.note_history_sent(&self.0);
        Ok(())
    }

    fn encode(&self) -> Request {
        Request::HistorySent(key_to_wire(&self.0))
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        key(Some(message)).map(Self)
    }

    fn encode_reply((): Self::Reply) -> Response {
        Response::Done(response::Nothing {})
    }

    fn decode_reply(response: Response) -> Result<Self::Reply, Malformed> {
        variant!(Done, response).map(drop)
    }
}

/// Returns the next part of a history after the known one. It ends with a whole run, and has at most `page_bytes`
/// unless its first run is longer. Runs may have been joined or split since the last part was read, but only between
/// events.
fn page(history: CommittedHistory, known: Option<KnownHistory>, page_bytes: usize) -> HistoryPage {
    let CommittedHistory { execution, runs } = history;
    let total: u64 = runs.iter().map(|run| run.len() as u64).sum();
    let offset = known
        .filter(|known| known.execution == execution && known.bytes <= total)
        .map_or(0, |known| known.bytes);
    let mut page = HistoryPage {
        execution,
        offset,
        runs: Vec::new(),
        has_more: false,
    };
    let mut skip = offset;
    let mut bytes = 0;
    for mut run in runs {
        if skip >= run.len() as u64 {
            skip -= run.len() as u64;
            continue;
        }
        run = run.slice(usize::try_from(skip).expect("less than the run")..);
        skip = 0;
        if !page.runs.is_empty() && bytes + run.len() > page_bytes {
            page.has_more = true;
            break;
        }
        bytes += run.len();
        page.runs.push(run);
    }
    page
}

/// A history that is read page by page.
#[derive(Default)]
struct Read {
    history: Option<CommittedHistory>,
    bytes: u64,
}

impl Read {
    fn known(&self) -> Option<KnownHistory> {
        let history = self.history.as_ref()?;
        Some(KnownHistory {
            execution: history.execution.clone(),
            bytes: self.bytes,
        })
    }

    /// Adds a page, which continues the last one or begins another execution. Returns whether there are more pages.
    fn add(&mut self, page: HistoryPage) -> bool {
        let bytes: u64 = page.runs.iter().map(|run| run.len() as u64).sum();
        self.bytes = page.offset + bytes;
        match &mut self.history {
            Some(history) if page.offset > 0 => history.runs.extend(page.runs),
            _ => {
                self.history = Some(CommittedHistory {
                    execution: page.execution,
                    runs: page.runs,
                });
            }
        }
        page.has_more
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history(runs: &[&'static str]) -> CommittedHistory {
        CommittedHistory {
            execution: ExecutionId::new("e"),
            runs: runs
                .iter()
                .map(|run| Bytes::from_static(run.as_bytes()))
                .collect(),
        }
    }

    fn known(execution: &str, bytes: u64) -> Option<KnownHistory> {
        Some(KnownHistory {
            execution: ExecutionId::new(execution),
            bytes,
        })
    }

    fn texts(page: &HistoryPage) -> Vec<&str> {
        let runs = page.runs.iter();
        runs.map(|run| std::str::from_utf8(run).expect("text"))
            .collect()
    }

    #[test]
    fn pages_follow_each_other_in_whole_runs() {
        let runs = ["aaaa", "bb", "", "ccccccccc", "d"];
        let first = page(history(&runs), None, 6);
        assert_eq!((texts(&first), first.has_more), (vec!["aaaa", "bb"], true));
        let second = page(history(&runs), known("e", 6), 6);
        assert_eq!((texts(&second), second.has_more), (vec!["ccccccccc"], true));
        let third = page(history(&runs), known("e", 15), 6);
        assert_eq!((texts(&third), third.has_more), (vec!["d"], false));
        let fourth = page(history(&runs), known("e", 16), 6);
        assert_eq!((texts(&fourth), fourth.has_more), (vec![], false));
    }

    #[test]
    fn runs_that_were_joined_since_are_cut_where_the_reader_was() {
        let page = page(history(&["aaaabbcc"]), known("e", 4), 100);
        assert_eq!((texts(&page), page.offset), (vec!["bbcc"], 4));
    }

    #[test]
    fn another_execution_is_read_from_its_beginning() {
        for known in [known("other", 4), known("e", 9)] {
            let page = page(history(&["aaaa", "bb"]), known, 100);
            assert_eq!((texts(&page), page.offset), (vec!["aaaa", "bb"], 0));
        }
    }
}
