//! Reads histories, page by page. No reader holds a whole history: it takes an outline, folds the pages, or streams them.

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use longhaul_engine::InstanceKey;
use longhaul_engine::history::outline;
use longhaul_partition::{HistoryOutline, HistoryPage, HistoryPosition, RunStart};
use longhaul_proto::routing::v1::{request, response};
use longhaul_proto::storage::v1 as stored;
use longhaul_types::ExecutionId;

use super::{Call, Leader, Request, Response, variant};
use crate::codec::Malformed;
use crate::codec::values::{execution, execution_to_wire, key, key_to_wire};
use crate::errors::{Failure, ReadError};
use crate::partition_client::PartitionClient;

/// Memory that a fold reserves if its history has several pages, for a page and the result.
const FOLD_BYTES: u64 = 16 << 20;

const REPLACED: &str =
    "the instance was purged, rewound or continued as new while its history was being read";

/// A history whose pages are read when the receiver is ready for them.
pub struct HistoryStream {
    /// Its execution.
    pub execution: ExecutionId,
    /// Its size in bytes when the read began; 0 if the leader is a node of release 0.5.
    pub bytes: u64,
    /// The runs of framed events on each page. It ends with an error if the execution is replaced before the last page.
    pub pages: BoxStream<'static, Result<Vec<Bytes>, ReadError>>,
}

impl PartitionClient {
    /// Returns the outline of an instance's committed history. The read sees everything that was acknowledged before the call.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn outline(&self, key: &InstanceKey) -> Result<Option<HistoryOutline>, ReadError> {
        self.outline_of(key, None).await
    }

    /// Does the same, or with `rewind` returns the outline of the events that this rewind has removed; `None` if they are not kept.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn outline_of(
        &self,
        key: &InstanceKey,
        rewind: Option<u32>,
    ) -> Result<Option<HistoryOutline>, ReadError> {
        let start = |execution: ExecutionId| HistoryOutline {
            execution,
            runs: Vec::new(),
        };
        self.fold_history(key, rewind, start, |history, runs| {
            history.runs.extend(runs.into_iter().map(outline::of));
        })
        .await
    }

    /// Creates a value with `start`, and calls `add` with it for the runs of each page of a history. Starts over if the execution is
    /// replaced meanwhile. `rewind` is as for [`Self::outline_of`].
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn fold_history<T>(
        &self,
        key: &InstanceKey,
        rewind: Option<u32>,
        start: impl Fn(ExecutionId) -> T,
        add: impl Fn(&mut T, Vec<Bytes>),
    ) -> Result<Option<T>, ReadError> {
        let (mut folded, mut known, mut memory) = (None::<T>, None, None);
        while let Some(page) = self.history_page(key, rewind, known).await? {
            known = page.next();
            let mut value = match folded.take() {
                Some(value) if page.offset > 0 => value,
                _ => start(page.execution),
            };
            add(&mut value, page.runs);
            if known.is_none() {
                return Ok(Some(value));
            }
            folded = Some(value);
            if memory.is_none() {
                memory = Some(self.router.reserve_for_read(FOLD_BYTES).await);
            }
        }
        Ok(None)
    }

    /// Reads the first page of a history, and returns all pages as a stream. `rewind` is as for [`Self::outline_of`].
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn stream_history(
        &self,
        key: &InstanceKey,
        rewind: Option<u32>,
    ) -> Result<Option<HistoryStream>, ReadError> {
        let Some(first) = self.history_page(key, rewind, None).await? else {
            return Ok(None);
        };
        let (client, key) = (self.clone(), key.clone());
        let later = stream::try_unfold(first.next(), move |known| {
            client.clone().later_page(key.clone(), rewind, known)
        });
        Ok(Some(HistoryStream {
            execution: first.execution,
            bytes: first.history_bytes,
            pages: stream::iter([Ok(first.runs)]).chain(later).fuse().boxed(),
        }))
    }

    /// Returns the runs at a position and the next position; `None` without a position.
    async fn later_page(
        self,
        key: InstanceKey,
        rewind: Option<u32>,
        known: Option<HistoryPosition>,
    ) -> Result<Option<(Vec<Bytes>, Option<HistoryPosition>)>, ReadError> {
        if known.is_none() {
            return Ok(None);
        }
        let page = self.history_page(&key, rewind, known).await?;
        let page = page.filter(|it| it.offset > 0);
        let page = page.ok_or(ReadError::Unavailable(REPLACED.into()))?;
        let next = page.next();
        Ok(Some((page.runs, next)))
    }

    async fn history_page(
        &self,
        key: &InstanceKey,
        rewind: Option<u32>,
        known: Option<HistoryPosition>,
    ) -> Result<Option<HistoryPage>, ReadError> {
        let key = key.clone();
        Ok(self.call(History { key, rewind, known }).await?)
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
    pub(crate) known: Option<HistoryPosition>,
}

impl Call for History {
    type Reply = Option<HistoryPage>;
    type Message = request::History;

    async fn perform(self, leader: &Leader<'_>) -> Result<Self::Reply, Failure> {
        let known = self.known.as_ref();
        let page = leader.partition.history_page(&self.key, self.rewind, known);
        Ok(page.await?)
    }

    fn encode(&self) -> Request {
        let known = self.known.as_ref().map(|known| request::Known {
            execution_id: execution_to_wire(&known.execution),
            bytes: known.bytes,
            run: known.run.number,
            run_offset: known.run.offset,
        });
        let key = Some(key_to_wire(&self.key));
        Request::History(request::History {
            key,
            known,
            rewind: self.rewind,
        })
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        let known = message.known.map(|known| {
            execution(&known.execution_id).map(|execution| HistoryPosition {
                execution,
                bytes: known.bytes,
                run: RunStart {
                    number: known.run,
                    offset: known.run_offset,
                },
            })
        });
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
            next_run: page.next_run.number,
            next_run_offset: page.next_run.offset,
            history_bytes: page.history_bytes,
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
            next_run: RunStart {
                number: page.next_run,
                offset: page.next_run_offset,
            },
            history_bytes: page.history_bytes,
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
