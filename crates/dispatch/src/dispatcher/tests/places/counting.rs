//! The work that it takes to count the holders of places, during which no limited work begins.

use super::*;

/// Returns a task queue in which each tenant has one place, and these instances have begun.
fn with_sleepers(ids: &[&str]) -> (Limited, WorkerStream) {
    let mut limited = Limited::new(Limits::default(), instances(1));
    let stream = limited.fixture.stream(10, None);
    for id in ids {
        limited.create(&[id]);
        let lease = limited.claim_only(&stream, id);
        limited.answer(lease, Vec::new());
    }
    (limited, stream)
}

#[tokio::test(start_paused = true)]
async fn a_task_queue_for_other_work_reads_no_holder_and_frees_no_place() {
    let (mut limited, stream) = with_sleepers(&["a:1", "b:1"]);
    limited.create(&["a:2"]);
    limited.begin_change("mail", Some(listing_other(WorkKind::Activity)));
    assert!(limited.next_slice(10).is_empty());
    limited.create(&["c:1"]);
    limited.claim_only(&stream, "c:1");
    assert_eq!(limited.holders().len(), 3);

    limited.begin_change("mail", Some(listing_other(WorkKind::Orchestration)));
    assert_eq!(limited.next_slice(10), ["a:1", "a:2", "b:1", "c:1"]);
}

#[tokio::test(start_paused = true)]
async fn a_count_continues_through_such_a_change() {
    let (mut limited, stream) = with_sleepers(&["a:1", "b:1"]);
    limited.create(&["b:2"]);
    limited.begin_change("reports", Some(listing_other(WorkKind::Orchestration)));
    limited.define("mail", Some(listing_other(WorkKind::Activity)));
    limited.claim_nothing(&stream);
    assert_eq!(limited.holders().len(), 2);
}
