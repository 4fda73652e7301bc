//! One partition on disk, in which commands are applied and measured.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use longhaul_engine::command::Batch;
use longhaul_engine::dispatch::take_turn;
use longhaul_engine::instance::Tags;
use longhaul_engine::tables::PartitionState;
use longhaul_engine::turn::{Action, Decided, TurnResponse, decide};
use longhaul_engine::{
    Command, FeatureLevel, Instance, InstanceKey, Reply, TableFault, Tables, apply,
};
use longhaul_storage::records::{Position, decode_batch, encode_batch};
use longhaul_storage::rows::RowBatch;
use longhaul_storage::testing::{Alteration, Altered};
use longhaul_storage::{Config, PartitionTables, RocksStore, Rows, Store};
use longhaul_types::{
    ExecutionId, HubId, InstanceId, PartitionCount, PartitionId, Timestamp, limits,
};
use tempfile::TempDir;

pub(crate) const HUB: HubId = HubId(1);

/// The sizes of generated commands.
#[derive(Clone, Copy)]
pub(crate) struct Shape {
    /// Number of actions or other items.
    pub(crate) items: usize,
    pub(crate) payload_bytes: usize,
    pub(crate) tags: usize,
    /// Size of all tags of an instance or action.
    pub(crate) tags_bytes: usize,
}

impl Shape {
    pub(crate) const LARGEST_PAYLOADS: Self = Self {
        items: 8,
        payload_bytes: limits::PAYLOAD_BYTES_DEFAULT,
        tags: 1,
        tags_bytes: 100,
    };
}

pub(crate) struct Stage {
    pub(crate) tables: PartitionTables,
    pub(crate) shape: Shape,
    pub(crate) random: fastrand::Rng,
    pub(crate) now: Timestamp,
    entries: u64,
    last_batch_bytes: Arc<AtomicUsize>,
    _store: (RocksStore, TempDir),
}

/// Notes the size of each batch, because RocksDB's allocations are not counted.
struct NoteSize(Arc<AtomicUsize>);

impl Alteration for NoteSize {
    fn write(&self, rows: &dyn Rows, batch: RowBatch) -> Result<(), TableFault> {
        self.0.store(batch.bytes(), Ordering::Relaxed);
        rows.write(batch)
    }
}

pub(crate) fn key(id: &str) -> InstanceKey {
    InstanceKey::new(HUB, InstanceId::trusted(id))
}

impl Stage {
    pub(crate) fn new(shape: Shape, seed: u64) -> Self {
        let dir = TempDir::new().expect("a directory for the test");
        let store = RocksStore::open(&dir.path().join("db"), &Config::default()).expect("opened");
        let last_batch_bytes = Arc::new(AtomicUsize::new(0));
        let rows = store.partition(PartitionId(0)).expect("created");
        let rows = Altered::new(rows, NoteSize(last_batch_bytes.clone()));
        let state = PartitionState {
            level: FeatureLevel::CURRENT,
            ..PartitionState::new(PartitionId(0), PartitionCount::new(1).expect("valid"))
        };
        Self {
            tables: PartitionTables::open(rows, state, 1 << 20).expect("opened"),
            shape,
            random: fastrand::Rng::with_seed(seed),
            now: Timestamp::from_nanos(1_700_000_000_000_000_000),
            entries: 0,
            last_batch_bytes,
            _store: (store, dir),
        }
    }

    /// Applies commands as one entry, and writes their changes.
    pub(crate) fn apply(&mut self, commands: impl IntoIterator<Item = Command>) {
        for command in commands {
            let outcome = apply(&mut self.tables, self.now, command).expect("storage works");
            let had_no_effect = matches!(
                outcome.reply,
                Reply::NotFound
                    | Reply::Stale
                    | Reply::NotEnded(_)
                    | Reply::NotFailed(_)
                    | Reply::NotRewound(_)
            );
            assert!(!had_no_effect, "{:?}", outcome.reply);
        }
        self.entries += 1;
        self.tables.set_applied(Position {
            term: 1,
            index: self.entries,
        });
        self.tables.write_through().expect("storage works");
    }

    /// Returns the peak of the memory that is allocated while a command is encoded, decoded, applied and written, plus the size of
    /// its rows.
    pub(crate) fn measure(&mut self, command: Command) -> usize {
        let batch = Batch {
            now: self.now.into(),
            proposer: 1,
            number: 1,
            commands: vec![command],
        };
        let allocated = allocation_counter::measure(|| {
            let decoded = decode_batch(encode_batch(&batch)).expect("just encoded");
            self.apply(decoded.commands);
        });
        allocated.bytes_max as usize + self.last_batch_bytes.load(Ordering::Relaxed)
    }

    /// Returns the command for the next turn of an instance.
    pub(crate) fn turn(&mut self, id: &str, first_id: i32, actions: Vec<Action>) -> Command {
        let turn = take_turn(&mut self.tables, &key(id), self.now, true).expect("storage works");
        let context = turn.expect("a turn is ready").context;
        let actions = (first_id..).zip(actions);
        let response = TurnResponse {
            actions: actions.map(|(id, action)| Decided { id, action }).collect(),
            ..TurnResponse::default()
        };
        let now = self.now;
        let turn = decide(&context, response, now, &mut || self.fresh());
        Command::CompleteTurn(Box::new(turn))
    }

    pub(crate) fn take_turn(&mut self, id: &str, first_id: i32, actions: Vec<Action>) {
        let turn = self.turn(id, first_id, actions);
        self.apply([turn]);
    }

    pub(crate) fn instance(&mut self, id: &str) -> &Instance {
        let instance = self.tables.instance(&key(id)).expect("storage works");
        instance.expect("it exists")
    }

    pub(crate) fn fresh(&mut self) -> ExecutionId {
        ExecutionId::from_random(self.random.u128(..).to_be_bytes())
    }

    /// Returns a payload of nearly the shape's size.
    pub(crate) fn payload(&mut self) -> Option<Bytes> {
        let max = self.shape.payload_bytes;
        let len = self.random.usize(max - max / 64..=max);
        Some(vec![self.random.u8(b'a'..=b'z'); len].into())
    }

    pub(crate) fn tags(&self) -> Tags {
        let value = "v".repeat(self.shape.tags_bytes / self.shape.tags - 2);
        let tags = 0..self.shape.tags;
        tags.map(|it| (format!("{it:02}"), value.clone())).collect()
    }

    /// Returns as many values as the shape has items, but at most `max`.
    pub(crate) fn items<T>(
        &mut self,
        max: usize,
        mut item: impl FnMut(&mut Self, usize) -> T,
    ) -> Vec<T> {
        let numbers = 0..self.shape.items.min(max);
        numbers.map(|number| item(self, number)).collect()
    }
}
