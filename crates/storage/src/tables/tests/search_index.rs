//! Tests how the search index is built and maintained, and how much work it saves.

use std::sync::Arc;

use longhaul_engine::query::StatusSet;
use longhaul_engine::search::{Direction, InstanceSearch, Order, Tag, Text};
use longhaul_engine::{FeatureLevel, Instance, InstanceKey, Status, Tables};
use longhaul_types::{HubId, InstanceId, Timestamp};

use super::super::PartitionTables;
use super::effort::{Cost, Counted, Visits};
use super::world::{PARTITION, state};
use crate::keys::{self, Kind};
use crate::records::samples;
use crate::rows::{Row, RowBatch};
use crate::testing::Altered;
use crate::{MemStore, Store};

const HUB: HubId = HubId(1);

fn key(number: u32) -> InstanceKey {
    InstanceKey::new(HUB, InstanceId::trusted(number.to_string()))
}

/// Returns an ended instance with two tags. Instances end in the reverse order of their creation.
fn instance(number: u32) -> Instance {
    let at = |seconds: u32| Timestamp {
        seconds: seconds.into(),
        nanos: 0,
    };
    let tags = [("order", number), ("shop", number % 200)];
    let tags = tags.map(|(key, value)| (key.to_owned(), format!("{value:04}")));
    let name = match number {
        700 | 1_300 => "Refund",
        _ if number % 7 == 1 => "Ship",
        _ => "Checkout",
    };
    Instance {
        name: name.into(),
        status: if number % 20 == 3 {
            Status::Failed
        } else {
            Status::Completed
        },
        created_at: at(number),
        completed_at: Some(at(10_000 - number)),
        tags: Some(Arc::new(tags.into())),
        ..samples::plain_instance()
    }
}

fn tagged(key: &str, value: Option<Text>) -> InstanceSearch {
    InstanceSearch {
        tags: vec![Tag {
            key: key.to_owned(),
            value,
        }],
        ..InstanceSearch::all_of(HUB)
    }
}

fn named(names: &[&str]) -> InstanceSearch {
    InstanceSearch {
        names: names.iter().copied().map(exact).collect(),
        ..InstanceSearch::all_of(HUB)
    }
}

fn exact(text: &str) -> Text {
    Text::Exact(text.to_owned())
}

struct Fixture {
    tables: PartitionTables,
    store: MemStore,
    visits: Arc<Visits>,
    count: u32,
}

impl Fixture {
    /// Stores instances as release 0.4 does.
    fn unindexed(count: u32) -> Self {
        let (store, visits) = (MemStore::new(), Arc::new(Visits::default()));
        let rows = Altered::new(
            store.partition(PARTITION).unwrap(),
            Counted(Arc::clone(&visits)),
        );
        let mut tables = PartitionTables::open(rows, state(), usize::MAX).unwrap();
        tables.partition_mut().level = FeatureLevel::V0_4;
        (0..count).for_each(|it| tables.put_instance(key(it), instance(it)));
        tables.write_through().unwrap();
        Self {
            tables,
            store,
            visits,
            count,
        }
    }

    fn upgrade(&mut self) {
        self.tables.partition_mut().level = FeatureLevel::V0_5;
        self.tables.limit_index_upkeep(100_000);
        self.tables.write_through().unwrap();
        assert!(self.tables.search_index.is_complete());
    }

    fn entries(&self) -> Vec<Row> {
        let (rows, after) = (self.tables.rows(), Some(keys::search::STATE));
        rows.scan(&Kind::Search.prefix(), after, usize::MAX)
            .unwrap()
    }

    /// Reads all pages of a search, checks the results, and returns the cost.
    fn search(&mut self, wanted: &InstanceSearch, direction: Direction, limit: usize) -> Cost {
        let matching = (0..self.count).filter(|it| wanted.admits(&key(*it).id, &instance(*it)));
        let mut expected = Vec::from_iter(matching.map(key));
        if (direction == Direction::Backwards) != (wanted.order == Order::Ended) {
            expected.reverse();
        }
        let snapshot = self.tables.query_snapshot().unwrap();
        let (mut found, mut beyond) = (Vec::new(), None);
        self.visits.take();
        loop {
            let page = snapshot
                .search(wanted, direction, beyond.as_ref(), limit)
                .unwrap();
            found.extend(page.found.into_iter().map(|it| it.key));
            if page.reached.is_none() {
                break;
            }
            assert_ne!(page.reached, beyond);
            beyond = page.reached;
        }
        assert_eq!(found, expected, "{wanted:?} {direction:?}");
        self.visits.take()
    }
}

#[test]
fn rare_names_and_tags_are_found_without_a_scan() {
    let mut fixture = Fixture::unindexed(2_000);
    fixture.upgrade();
    // These matches are not written yet. The first one replaces a row.
    fixture.count = 2_004;
    for number in [403, 2_000, 2_001, 2_002, 2_003] {
        fixture.tables.put_instance(key(number), instance(number));
    }
    let shop = || tagged("shop", Some(exact("0003")));
    for mut wanted in [
        tagged("order", Some(exact("1000"))),
        tagged("order", Some(Text::Beginning("100".to_owned()))),
        tagged("unknown", None),
        named(&["Refund", "Unknown"]),
        shop(),
        InstanceSearch {
            names: vec![exact("Checkout")],
            ..shop()
        },
    ] {
        for order in [Order::Created, Order::Ended] {
            wanted.order = order;
            for direction in [Direction::Forwards, Direction::Backwards] {
                let cost = fixture.search(&wanted, direction, 4);
                assert!(
                    cost.records <= 150 && cost.entries <= 600,
                    "{wanted:?} {direction:?}: {cost:?}"
                );
            }
        }
    }
}

#[test]
fn a_common_name_with_a_rare_status_costs_about_as_much_as_a_scan() {
    let mut fixture = Fixture::unindexed(2_000);
    let searches = [Order::Created, Order::Ended].map(|order| InstanceSearch {
        statuses: StatusSet::NONE.with(Status::Failed),
        order,
        ..named(&["Checkout"])
    });
    let scans = searches
        .each_ref()
        .map(|it| fixture.search(it, Direction::Backwards, 1_000));
    fixture.upgrade();
    for (wanted, scan) in searches.iter().zip(scans) {
        let cost = fixture.search(wanted, Direction::Backwards, 1_000);
        assert!(cost.records <= 100, "{cost:?}");
        assert!(cost.units() <= scan.units() * 21 / 20, "{cost:?} {scan:?}");
    }
}

#[test]
fn the_build_resumes_after_each_crash_and_searches_stay_exact() {
    let mut fixture = Fixture::unindexed(50);
    assert!(fixture.entries().is_empty());
    fixture.tables.partition_mut().level = FeatureLevel::V0_5;
    fixture.tables.limit_index_upkeep(40);
    for slice in 1..=5 {
        assert!(fixture.tables.prepare_index(Timestamp::EPOCH, None));
        fixture.tables.write_through().unwrap();
        fixture.tables.durability().flush().unwrap();
        fixture.store.crash();
        let rows = fixture.store.partition(PARTITION).unwrap();
        fixture.tables = fixture.tables.reopen(rows).unwrap();
        assert_eq!(fixture.entries().len(), slice * 30);
        fixture.tables.state_digest().unwrap();
        fixture.search(&named(&["Ship"]), Direction::Backwards, 3);
    }
    assert!(fixture.tables.freeze().is_none());
}

#[test]
fn a_status_change_writes_no_entries_and_the_digest_notices_wrong_ones() {
    let mut fixture = Fixture::unindexed(1);
    fixture.upgrade();
    let (entry, _) = fixture.entries().remove(0);
    let mut batch = RowBatch::default();
    batch.delete(&entry);
    fixture.tables.rows().write(batch).unwrap();
    fixture
        .tables
        .instance_mut(&key(0))
        .unwrap()
        .unwrap()
        .status = Status::Failed;
    fixture.tables.write_through().unwrap();
    assert_eq!(
        fixture.tables.state_digest().unwrap_err().location,
        "search index"
    );

    fixture.tables.remove_instance(&key(0));
    fixture.tables.write_through().unwrap();
    assert!(fixture.entries().is_empty());
    let mut batch = RowBatch::default();
    batch.put(&entry, &[]);
    fixture.tables.rows().write(batch).unwrap();
    assert_eq!(
        fixture.tables.state_digest().unwrap_err().location,
        "search index"
    );
}
