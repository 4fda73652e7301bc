//! Shared by the tests: a log on a simulated disk without a writer thread, and a record of the
//! operations that it acknowledged.

use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use longhaul_wal::testing::SimFiles;
use longhaul_wal::{
    Config, Done, Entry, GroupId, GroupLog, Hooks, Identity, OpenError, Progress, Wal, WalFault,
    Writer,
};

pub(crate) const IDENTITY: Identity = Identity {
    cluster_id: *b"cluster-of-tests",
    node_id: 1,
};

pub(crate) const A: GroupId = GroupId(1);
pub(crate) const B: GroupId = GroupId(2);

/// Returns a configuration with the smallest segments, so that a few kilobytes fill several.
pub(crate) fn config() -> Config {
    let hooks = Hooks {
        // Tests count attempts and do not wait.
        pause: Arc::new(|_| {}),
        ..Hooks::default()
    };
    Config {
        segment_bytes: 8 << 10,
        hooks,
        ..Config::new("data/wal")
    }
}

pub(crate) fn entry(term: u64, index: u64, payload: impl Into<Bytes>) -> Entry {
    Entry {
        term,
        index,
        payload: payload.into(),
    }
}

/// Creates the entries `range` of term 1, each with `bytes` bytes that depend on its index.
pub(crate) fn entries(range: std::ops::Range<u64>, bytes: usize) -> Vec<Entry> {
    range
        .map(|index| entry(1, index, vec![index as u8; bytes]))
        .collect()
}

/// The log of a node on a simulated disk. The test runs its writer.
#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) wal: Wal,
    pub(crate) writer: Writer,
}

impl Node {
    pub(crate) fn open(files: &SimFiles) -> Result<Node, OpenError> {
        Node::open_with(files, config())
    }

    pub(crate) fn open_with(files: &SimFiles, config: Config) -> Result<Node, OpenError> {
        let (wal, writer) = Wal::open_unthreaded(config, IDENTITY, Arc::new(files.clone()))?;
        Ok(Node { wal, writer })
    }

    pub(crate) fn group(&self, id: GroupId) -> GroupLog {
        self.wal.group(id)
    }

    /// Runs the writer until it is idle.
    pub(crate) fn run(&mut self) {
        for _ in 0..10_000 {
            if self.writer.run_once() != Progress::Worked {
                return;
            }
        }
        panic!("the writer never becomes idle");
    }

    /// Appends entries and waits until they are durable.
    pub(crate) fn append(&mut self, id: GroupId, entries: Vec<Entry>) {
        let acks = Acks::default();
        self.group(id).append(entries, acks.next());
        self.run();
        assert_eq!(acks.results(), [Ok(())], "the append is acknowledged");
    }

    /// Closes the log as a server does.
    pub(crate) fn close(self) {
        let Node { wal, mut writer } = self;
        wal.close().expect("no fault");
        for _ in 0..10_000 {
            if writer.run_once() == Progress::Closed {
                return;
            }
        }
        panic!("the writer never closes");
    }
}

/// The number of an operation, and its result.
type Completed = (usize, Result<(), WalFault>);

/// Collects the results of operations, in the order in which they came.
#[derive(Clone, Default)]
pub(crate) struct Acks {
    results: Arc<Mutex<Vec<Completed>>>,
    issued: Arc<Mutex<usize>>,
}

impl Acks {
    pub(crate) fn next(&self) -> Done {
        let mut issued = self.issued.lock().unwrap();
        let number = *issued;
        *issued += 1;
        let results = self.results.clone();
        Box::new(move |result| results.lock().unwrap().push((number, result)))
    }

    /// Returns how many operations got a callback.
    pub(crate) fn issued(&self) -> usize {
        *self.issued.lock().unwrap()
    }

    /// Returns the results, and checks that they came in the order of the operations.
    pub(crate) fn results(&self) -> Vec<Result<(), String>> {
        let results = self.results.lock().unwrap();
        assert!(
            results
                .iter()
                .map(|(number, _)| *number)
                .eq(0..results.len()),
            "completed in order"
        );
        results
            .iter()
            .map(|(_, result)| result.clone().map_err(|fault| fault.to_string()))
            .collect()
    }

    /// Returns how many operations were acknowledged as durable, and checks that none was after a
    /// failed one.
    pub(crate) fn acknowledged(&self) -> usize {
        let results = self.results();
        let acknowledged = results.iter().take_while(|result| result.is_ok()).count();
        assert!(
            results[acknowledged..].iter().all(Result::is_err),
            "nothing is acknowledged after a fault"
        );
        acknowledged
    }
}

/// Returns the paths of the segments, oldest first.
pub(crate) fn segments(files: &SimFiles) -> Vec<PathBuf> {
    files
        .paths()
        .into_iter()
        .filter(|path| path.extension().is_some_and(|ext| ext == "seg"))
        .collect()
}

pub(crate) fn watermark() -> PathBuf {
    "data/wal.watermark".into()
}

/// The random number generator SplitMix64.
pub(crate) struct Dice(pub(crate) u64);

impl Dice {
    pub(crate) fn roll(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let value = (self.0 ^ self.0 >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let value = (value ^ value >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        value ^ value >> 31
    }

    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        self.roll() % bound
    }

    pub(crate) fn one_in(&mut self, n: u64) -> bool {
        self.below(n) == 0
    }
}
