//! Tests that chunks are invisible to callers, written once, and deleted with their instance.

use std::sync::atomic::{AtomicUsize, Ordering};

use longhaul_engine::{Instance, Status};
use longhaul_types::{PartitionId, Timestamp};
use proptest::prelude::*;

use super::*;
use crate::MemStore;
use crate::records::{decode_instance, encode_instance as encode, samples, strategies};
use crate::rows::Cursor;
use crate::testing::{Alteration, Altered};

const DOCUMENT_BYTES: usize = 4_000;

struct CountWrites(Arc<AtomicUsize>);

impl Alteration for CountWrites {
    fn write(&self, rows: &dyn Rows, batch: RowBatch) -> Result<(), TableFault> {
        self.0.fetch_add(batch.bytes(), Ordering::Relaxed);
        rows.write(batch)
    }
}

struct Fixture {
    stored: Arc<dyn Rows>,
    rows: Arc<dyn Rows>,
    written: Arc<AtomicUsize>,
}

impl Fixture {
    fn new(chunk_bytes_min: usize) -> Self {
        let written = Arc::default();
        let chunking = Chunking {
            bytes_min: chunk_bytes_min,
        };
        let stored: Arc<dyn Rows> = Altered::new(
            MemStore::new().rows(PartitionId(0)),
            CountWrites(Arc::clone(&written)),
        );
        Self {
            rows: chunking.wrap(stored.clone()),
            stored,
            written,
        }
    }

    /// Writes the instance `a` as a checkpoint does, and returns the number of bytes that the store received.
    fn put(&self, instance: &Instance) -> usize {
        let (key, mut batch) = (key("a"), RowBatch::default());
        batch.put(&key, &encode(instance));
        if let Some(previous) = self.rows.get(&key).unwrap() {
            batch.note_previous(&key, previous);
        }
        self.rows.write(batch).unwrap();
        assert_eq!(self.rows.get(&key).unwrap(), Some(encode(instance)));
        self.written.swap(0, Ordering::Relaxed)
    }

    fn stored_rows(&self) -> Vec<Row> {
        self.stored.scan(b"", None, usize::MAX).unwrap()
    }
}

fn key(id: &'static str) -> Vec<u8> {
    keys::instance::record(&samples::key(id))
}

fn document(fill: u8) -> Bytes {
    vec![fill; DOCUMENT_BYTES].into()
}

fn running() -> Instance {
    Instance {
        status: Status::Running,
        input: Some(document(0)),
        ..samples::plain_instance()
    }
}

fn collect(mut cursor: Box<dyn Cursor + '_>) -> Vec<Row> {
    let mut rows = Vec::new();
    while let Some((key, value)) = cursor.row() {
        rows.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
        cursor.advance().unwrap();
    }
    rows
}

#[test]
fn a_step_writes_only_what_it_adds() {
    let (fixture, mut instance) = (Fixture::new(2_048), running());
    fixture.put(&instance);
    for step in 1..8 {
        instance.history.tail.push(document(step));
        let written = fixture.put(&instance);
        assert!(written < DOCUMENT_BYTES + 500, "step {step}: {written}");
    }
    instance.status = Status::Completed;
    assert!(fixture.put(&instance) < 500);
}

#[test]
fn the_number_of_chunks_is_bounded() {
    let (fixture, mut instance) = (Fixture::new(2_048), running());
    for step in 1..60 {
        instance.history.tail.push(document(step));
        fixture.put(&instance);
        assert!(fixture.stored_rows().len() <= 1 + chunked::CHUNKS_MAX);
    }
}

#[test]
fn a_new_instance_with_the_same_input_keeps_nothing_of_the_old_one() {
    let (fixture, mut old) = (Fixture::new(2_048), running());
    old.history.tail.push(document(7));
    let has_secret = || {
        fixture
            .stored_rows()
            .iter()
            .any(|(_, it)| it.ends_with(&document(7)))
    };
    fixture.put(&old);
    assert!(has_secret());
    fixture.put(&Instance {
        created_at: Timestamp::MAX,
        ..running()
    });
    assert!(!has_secret());
}

#[test]
fn an_outline_needs_no_chunk_and_a_missing_chunk_is_a_fault() {
    let fixture = Fixture::new(2_048);
    let ended = Instance {
        status: Status::Completed,
        ..running()
    };
    fixture.put(&ended);
    let mut batch = RowBatch::default();
    batch.delete(&chunk_key(&key("a"), 0));
    fixture.stored.write(batch).unwrap();

    let outline = fixture.rows.get_outline(&key("a")).unwrap().unwrap();
    assert_eq!(
        decode_instance(outline),
        Ok(Instance {
            input: Some(Bytes::new()),
            ..ended
        })
    );
    assert_eq!(
        fixture.rows.get(&key("a")).unwrap_err().reason,
        "a payload is missing"
    );
}

#[test]
fn a_whole_record_is_divided_when_it_is_written_again() {
    let mut fixture = Fixture::new(usize::MAX);
    fixture.put(&running());
    assert_eq!(
        fixture.stored_rows(),
        [(key("a").into(), encode(&running()))]
    );
    fixture.rows = Chunking { bytes_min: 2_048 }.wrap(fixture.stored.clone());
    fixture.put(&running());
    assert_eq!(fixture.stored_rows().len(), 2);
}

/// An ID, the documents in the history (`None` deletes the instance), and whether the batch names the right previous record.
fn any_change() -> impl Strategy<Value = (&'static str, Option<Vec<u8>>, bool)> {
    let documents = prop::collection::vec(0..6_u8, 0..6);
    (
        prop::sample::select(vec!["a", "a\0", "ab"]),
        prop::option::weighted(0.85, documents),
        prop::bool::weighted(0.8),
    )
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 64,
        rng_seed: prop::test_runner::RngSeed::Fixed(1),
        ..ProptestConfig::default()
    })]

    #[test]
    fn callers_see_whole_records_and_no_chunk_is_left_behind(
        base in strategies::any_instance(),
        batches in prop::collection::vec(prop::collection::vec(any_change(), 1..4), 1..12),
    ) {
        let with = |documents: &[u8]| {
            let mut instance = base.clone();
            let document = |it: &u8| document(*it).slice(..40 * usize::from(*it));
            instance.history.tail = documents.iter().map(document).collect();
            encode(&instance)
        };
        let (fixture, plain) = (Fixture::new(150), MemStore::new().rows(PartitionId(0)));
        for changes in batches {
            let mut batch = RowBatch::default();
            for (id, documents, is_previous_right) in changes {
                let previous = plain.get(&key(id)).unwrap().filter(|_| is_previous_right);
                batch.note_previous(&key(id), previous.unwrap_or_else(|| with(&[5, 4, 3])));
                match documents {
                    Some(documents) => batch.put(&key(id), &with(&documents)),
                    None => batch.delete(&key(id)),
                }
            }
            plain.write(batch.clone()).unwrap();
            fixture.rows.write(batch).unwrap();

            let (view, expected) = (fixture.rows.view().unwrap(), plain.view().unwrap());
            let after_a = [key("a"), vec![0]].concat();
            for range in [Kind::Instance.range(), key("a")..after_a.clone(), after_a..vec![b'z']] {
                let walks = |it: &dyn RowsView| {
                    [it.walk(range.clone()), it.walk_back(range.clone())].map(|it| collect(it.unwrap()))
                };
                prop_assert_eq!(walks(&*view), walks(&*expected));
            }
            prop_assert_eq!(fixture.rows.scan(b"i", None, 2).unwrap(), plain.scan(b"i", None, 2).unwrap());
            if base.is_active() {
                prop_assert_eq!(view.get_outline(&key("a")).unwrap(), plain.get(&key("a")).unwrap());
            }
            let stored = fixture.stored_rows();
            let heads = stored.iter().filter_map(|(_, it)| Head::decode(it).unwrap());
            let chunks = stored.iter().filter(|(key, _)| is_chunk(key));
            prop_assert_eq!(chunks.count(), heads.map(|it| it.chunks().len()).sum::<usize>());
        }
    }
}
