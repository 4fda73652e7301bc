//! Tests of streams that get fewer activities than they ask for: because of their worker's threads, or to share a fan-out.

use std::future::poll_fn;
use std::task::Poll;

use futures::future::join_all;
use longhaul_limiter::{Change, Definition, HubQueues, queue_name};

use super::*;
use crate::fan_out::FanOutShare;
use crate::{Probe, ThreadPool};

const ACTIVITY: WorkKind = WorkKind::Activity;

fn fan_out(fixture: &mut Fixture, id: &str, activities: usize) {
    let stream = fixture.stream(1, None);
    fixture.create(id, "A");
    let turns = fixture.claim_turns(&stream);
    fixture.respond(turns[0].0, vec![activity("X"); activities]);
}

/// Opens the stream of a worker that has six threads by default.
fn paced(fixture: &Fixture) -> WorkerStream {
    let mut stream = fixture.stream(200, None);
    let pool = ThreadPool {
        assumed: 6,
        runs_batches: true,
    };
    stream.pace(pool, NodeId(1), fixture.now);
    stream
}

/// Returns one task queue, with or without a timeout.
pub(super) fn with_timeout(timeout: Option<Duration>) -> Arc<HubQueues> {
    let name = queue_name("payments").expect("valid");
    let definition = Definition {
        timeout,
        ..Definition::default()
    };
    let change = Change {
        queues: [(name, Some(definition))].into(),
        pause: None,
    };
    Arc::new(HubQueues::stored(
        1 + u64::from(timeout.is_some()),
        0,
        change,
    ))
}

/// Updates the windows of a stream, and returns the probes that are due.
async fn probes(stream: &mut WorkerStream, queues: &Arc<HubQueues>) -> Vec<Probe> {
    poll_fn(|cx| {
        let probes = std::iter::from_fn(|| stream.poll_probe(cx, || queues.clone()));
        Poll::Ready(probes.collect())
    })
    .await
}

/// Sends the results of these probes together, and lets their round end.
async fn respond_to_probes(fixture: &Fixture, hub: HubId, probes: &[Probe]) {
    join_all(
        probes
            .iter()
            .map(|it| fixture.worker_streams.hold_probe(hub, *it)),
    )
    .await;
    tokio::time::advance(Duration::from_millis(50)).await;
}

#[tokio::test(start_paused = true)]
async fn a_stream_gets_an_activity_for_each_thread_that_is_counted() {
    let (mut fixture, queues) = (Fixture::new(), with_timeout(Some(Duration::from_secs(9))));
    fan_out(&mut fixture, "a", 50);
    let mut stream = paced(&fixture);
    assert_eq!(probes(&mut stream, &queues).await, []);
    assert_eq!(fixture.claim(&stream, ACTIVITY).len(), 1);
    let sent = probes(&mut stream, &queues).await;
    respond_to_probes(&fixture, HubId(2), &sent).await;
    respond_to_probes(&fixture, HUB, &sent[..3]).await;
    probes(&mut stream, &queues).await;
    let claimed = fixture.claim(&stream, ACTIVITY);
    assert_eq!(
        claimed.len(),
        3,
        "results from another task hub do not count"
    );
    assert_eq!(fixture.worker_streams.streams(None)[0].windows, [200, 4, 3]);

    fixture.finish(lease_of(&claimed[0]));
    fixture.abandon(lease_of(&claimed[1]), false);
    assert_eq!(fixture.claim(&stream, ACTIVITY).len(), 2);
    fixture.dispatcher.void_activities(&Fixture::key("a"));
    assert_eq!(stream.state.free(ACTIVITY), 0, "the worker still runs four");
    let responded = |it| {
        fixture
            .worker_streams
            .note_response(&crate::Responded::Lease(it))
    };
    assert!(responded(lease_of(&claimed[2])));
    assert_eq!(
        stream.state.free(ACTIVITY),
        0,
        "the others may hold all threads"
    );
    let sent = probes(&mut stream, &queues).await;
    respond_to_probes(&fixture, HUB, &sent[..1]).await;
    probes(&mut stream, &queues).await;
    assert_eq!(
        stream.state.free(ACTIVITY),
        1,
        "a probe has found the free one"
    );
}

#[tokio::test(start_paused = true)]
async fn probes_free_the_slots_whose_results_the_worker_has_dropped() {
    for dropped in 0..=2_u32 {
        let (mut fixture, queues) = (Fixture::new(), with_timeout(None));
        fan_out(&mut fixture, "a", 2);
        let mut stream = fixture.stream(2, None);
        let pool = ThreadPool {
            assumed: 6,
            runs_batches: true,
        };
        stream.pace(pool, NodeId(1), fixture.now);
        assert_eq!(probes(&mut stream, &queues).await, []);
        assert_eq!(fixture.claim(&stream, ACTIVITY).len(), 2);
        fixture.dispatcher.void_activities(&Fixture::key("a"));
        let sent = probes(&mut stream, &queues).await;
        assert_eq!(sent.len(), 2);
        respond_to_probes(&fixture, HUB, &sent[..dropped as usize]).await;
        probes(&mut stream, &queues).await;
        assert_eq!(stream.state.occupied_slots().count, 2 - dropped);
        assert_eq!(stream.state.free(ACTIVITY), dropped);
    }
}

#[tokio::test(start_paused = true)]
async fn the_window_follows_the_task_queues() {
    let fixture = Fixture::new();
    let mut stream = paced(&fixture);
    let timeout = with_timeout(Some(Duration::from_secs(9)));
    for (queues, free) in [
        (Arc::default(), 200),
        (with_timeout(None), 22),
        (timeout, 1),
    ] {
        for _ in 0..194 {
            stream.state.take_slot(ACTIVITY);
            stream.state.end_lease(ACTIVITY, 1, true);
        }
        probes(&mut stream, &queues).await;
        assert_eq!(stream.state.free(ACTIVITY), free);
    }
}

#[tokio::test(start_paused = true)]
async fn a_worker_whose_threads_all_run_long_activities_gets_no_turns() {
    for (queues, occupied) in [(with_timeout(None), [0, 6, 0]), (Arc::default(), [200; 3])] {
        let mut fixture = Fixture::new();
        fan_out(&mut fixture, "a", 6);
        let mut stream = paced(&fixture);
        probes(&mut stream, &queues).await;
        let claimed = fixture.claim(&stream, ACTIVITY);
        probes(&mut stream, &queues).await;
        assert_eq!(stream.state.windows(), occupied);

        fixture.finish(lease_of(&claimed[0]));
        assert_eq!(stream.state.windows()[0], 200, "a thread is free");
        stream.state.take_slot(ACTIVITY);
        probes(&mut stream, &queues).await;
        assert_eq!(stream.state.windows()[0], 200, "the work may be short");
        tokio::time::advance(Duration::from_secs(1)).await;
        probes(&mut stream, &queues).await;
        assert_eq!(stream.state.windows(), occupied);
    }
}

#[tokio::test(start_paused = true)]
async fn a_stream_is_woken_for_probes_when_a_new_leader_fills_its_window() {
    let (mut fixture, queues) = (Fixture::new(), with_timeout(Some(Duration::from_secs(9))));
    fan_out(&mut fixture, "a", 1);
    let mut stream = paced(&fixture);
    probes(&mut stream, &queues).await;
    assert_eq!(fixture.claim(&stream, ACTIVITY).len(), 1);
    let kept = fixture.change_leader();
    assert_eq!(probes(&mut stream, &queues).await, [], "it seems idle");

    fixture.take_over(&kept[0], Some(&stream));
    assert_eq!(stream.state.free(ACTIVITY), 0);
    assert!(stream.state.waker.take().is_none(), "a wake-up takes it");
    assert_eq!(probes(&mut stream, &queues).await.len(), 12);
}

#[tokio::test(start_paused = true)]
async fn a_closed_stream_gets_no_probes() {
    let (mut fixture, queues) = (Fixture::new(), with_timeout(None));
    fan_out(&mut fixture, "a", 50);
    let mut stream = paced(&fixture);
    probes(&mut stream, &queues).await;
    assert_eq!(fixture.claim(&stream, ACTIVITY).len(), 6);
    stream.close();
    assert_eq!(probes(&mut stream, &queues).await, []);
}

#[test]
fn a_fan_out_is_shared_unless_its_activities_are_known_to_be_short() {
    let mut fixture = Fixture::new();
    let stream = fixture.stream(200, None);
    // The activities of the fan-out, how long they take, and how many of them the stream gets at first.
    for (id, (activities, takes, share)) in [
        (3, 1, 3),
        (36, 1_000, 12),
        (36, 1, 12),
        (36, 1_000, 36),
        (36, 1, 12),
    ]
    .into_iter()
    .enumerate()
    {
        fan_out(&mut fixture, &id.to_string(), activities);
        let request = ClaimRequest {
            stream: &stream.state,
            kind: ACTIVITY,
            share: Share {
                fan_out: Some(FanOutShare {
                    streams: 3,
                    taken: 0,
                    own: 0,
                }),
                ..Share::new(200, 1)
            },
            now: fixture.now.into(),
            hub_time: None,
            has_worker: &|_, needed| needed == Extensions::NONE,
        };
        let (tables, mut claimed) = (&mut fixture.tables, VecDeque::new());
        let served = fixture
            .dispatcher
            .claim(tables, &request, &mut || 0, &mut claimed);
        let has_left = served.expect("memory does not break").has_left_fan_out;
        assert_eq!(
            (claimed.len(), has_left),
            (share, share < activities),
            "fan-out {id}"
        );
        claimed.extend(fixture.claim(&stream, ACTIVITY));
        fixture.now = fixture.now + Duration::from_millis(takes);
        fixture.dispatcher.time_is(fixture.now);
        for claimed in &claimed {
            fixture.finish(lease_of(claimed));
        }
        fixture.dispatcher.void_turn(&Fixture::key(&id.to_string()));
    }
}
