//! Tests of all calls, from the leader, the followers and a node without replicas.

use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_engine::command::PurgeTarget;
use longhaul_engine::entity::{CriticalSection, LockRequest};
use longhaul_engine::message::{Message, MessageBody};
use longhaul_engine::query::{EndedFilter, EntityQuery, InstanceFilter, Span, StatusSet};
use longhaul_engine::{Command, Reply, Status};
use longhaul_partition::{Partition, WaitFor};
use longhaul_types::{ExecutionId, HubId, NodeId};
use parking_lot::Mutex;

use crate::testing::{
    BYSTANDER, Cluster, HUB, NoWork, REPLICAS, create, done, key, partition_of, raise, terminate,
    until,
};
use crate::{CompletionHandler, CompletionKind, CompletionResult, ForwardedCompletion};

fn all_nodes() -> impl Iterator<Item = NodeId> {
    REPLICAS.into_iter().chain([BYSTANDER])
}

fn all_instances(hub: HubId) -> InstanceFilter {
    InstanceFilter {
        hub,
        statuses: StatusSet::ALL,
        created: Span::default(),
        id_prefix: String::new(),
    }
}

#[tokio::test(start_paused = true)]
async fn changes_through_one_node_are_visible_on_all_others() {
    let cluster = Cluster::start().await;
    for (number, node) in all_nodes().enumerate() {
        let router = cluster.router(node);
        let id = format!("order-{number}");
        let client = router.client(&key(&id));
        done(&client, create(&id)).await;
        done(&client, raise(&id)).await;
        let again = client.propose(create(&id)).await;
        assert_eq!(again, Ok(Reply::Done), "the same execution");
        for other in all_nodes() {
            let client = cluster.router(other).client(&key(&id));
            let view = client.view(&key(&id)).await.expect("read").expect("there");
            assert_eq!(view.input.as_deref(), Some(id.as_bytes()));
            let history = client.outline(&key(&id)).await.expect("read");
            let history = history.expect("there");
            assert_eq!(history.execution, view.execution);
            assert_eq!(client.children(&key(&id)).await, Ok(Default::default()));
            assert_eq!(client.view(&key("nothing")).await, Ok(None));
        }
        done(&client, terminate(&id)).await;
        let ended = client.wait(&key(&id), WaitFor::Ended).await;
        assert_eq!(ended.expect("ended").status, Status::Terminated);
    }
}

async fn signal(cluster: &Cluster, entity: &str) {
    let signal = Command::SignalEntity {
        key: key(entity),
        request_id: "one".into(),
        event: Bytes::from_static(b"operation"),
        due: None,
    };
    done(&cluster.router(BYSTANDER).client(&key(entity)), signal).await;
}

/// Locks an entity. The lock stays, because the next entity of the critical section never becomes free.
async fn lock(cluster: &Cluster, entity: &str, owner: &str) {
    let busy = "@busy@1";
    signal(cluster, busy).await;
    let section = CriticalSection {
        id: "section".into(),
        owner: key(owner).id,
        execution: ExecutionId::new("execution"),
        entities: vec![key(entity).id, key(busy).id],
    };
    let request = LockRequest {
        section: Arc::new(section),
        position: 0,
    };
    let message = Message {
        target: key(entity),
        body: MessageBody::Lock(request),
    };
    let client = cluster.router(BYSTANDER).client(&key(entity));
    done(&client, Command::Send(Box::new(message))).await;
}

#[tokio::test(start_paused = true)]
async fn an_entity_is_not_seen_locked_by_an_orchestration_that_has_ended() {
    let cluster = Cluster::start().await;
    let owners = ["a", "b", "c", "d"];
    let mut partitions: Vec<_> = owners.iter().map(|owner| partition_of(owner)).collect();
    partitions.dedup();
    assert!(
        partitions.len() > 1,
        "the owners are in different partitions"
    );
    for owner in owners {
        let entity = format!("@account@{owner}");
        let instance = cluster.router(BYSTANDER).client(&key(owner));
        done(&instance, create(owner)).await;
        lock(&cluster, &entity, owner).await;
        signal(&cluster, &entity).await;
        let seen = async |node| {
            let client = cluster.router(node).client(&key(&entity));
            let one = client.entity(&key(&entity), true).await.expect("read");
            let query = EntityQuery {
                hub: HUB,
                id_prefix: entity.clone(),
                modified: Span::default(),
                transient: true,
            };
            let found = client.query_entities(query, None, 10).await.expect("read");
            let one = one.expect("there");
            assert_eq!(found, std::slice::from_ref(&one));
            one.locked_by
        };
        for node in all_nodes() {
            assert_eq!(seen(node).await, Some(key(owner).id));
        }
        done(&instance, terminate(owner)).await;
        for node in all_nodes() {
            assert_eq!(seen(node).await, None, "{owner} has ended");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_entity_with_nothing_but_the_lock_of_an_ended_orchestration_is_not_listed() {
    let cluster = Cluster::start().await;
    let ids = (10..).map(|it| format!("@account@{it}"));
    let ids = ids.filter(|it| partition_of(it) == partition_of("@account@10"));
    let ids = Vec::from_iter(ids.take(5));
    let router = cluster.router(BYSTANDER);
    done(&router.client(&key("owner")), create("owner")).await;
    for id in &ids[..3] {
        lock(&cluster, id, "owner").await;
    }
    for id in &ids[3..] {
        signal(&cluster, id).await;
    }
    let client = router.client(&key(&ids[0]));
    let first_page = async || {
        let query = EntityQuery {
            hub: HUB,
            id_prefix: "@account@".to_owned(),
            modified: Span::default(),
            transient: true,
        };
        let page = client.query_entities(query, None, 2).await.expect("read");
        Vec::from_iter(page.into_iter().map(|it| it.id.to_string()))
    };
    assert_eq!(first_page().await, ids[..2]);
    done(&router.client(&key("owner")), terminate("owner")).await;
    assert_eq!(first_page().await, ids[3..]);
    assert_eq!(client.entity(&key(&ids[0]), true).await, Ok(None));
}

#[tokio::test(start_paused = true)]
async fn entities_can_be_signalled_and_read_from_all_nodes() {
    let cluster = Cluster::start().await;
    for (number, node) in all_nodes().enumerate() {
        let id = format!("@counter@{number}");
        let client = cluster.router(node).client(&key(&id));
        let signal = || Command::SignalEntity {
            key: key(&id),
            request_id: "the same".into(),
            event: Bytes::from_static(b"operation"),
            due: None,
        };
        done(&client, signal()).await;
        done(&client, signal()).await;
        for other in all_nodes() {
            let client = cluster.router(other).client(&key(&id));
            let view = client.entity(&key(&id), true).await.expect("read");
            assert_eq!(view.map(|it| it.backlog), Some(1));
            assert_eq!(client.entity(&key(&id), false).await, Ok(None));
            let query = EntityQuery {
                hub: HUB,
                id_prefix: id.clone(),
                modified: Span::default(),
                transient: true,
            };
            let found = client.query_entities(query, None, 10).await.expect("read");
            assert_eq!(found.len(), 1);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn queries_and_purges_reach_all_partitions_from_all_nodes() {
    let cluster = Cluster::start().await;
    for node in all_nodes() {
        let router = cluster.router(node);
        let ids: Vec<String> = (0..6).map(|number| format!("{node}-{number}")).collect();
        for id in &ids {
            let client = router.client(&key(id));
            done(&client, create(id)).await;
            done(&client, terminate(id)).await;
        }
        let mut found = 0;
        let mut deleted = 0;
        let filter = EndedFilter {
            hub: HUB,
            statuses: StatusSet::ALL,
            completed: Span::default(),
        };
        for client in router.all() {
            let views = client.query_instances(all_instances(HUB), None, 100).await;
            found += views.expect("read").len();
            let first = client.query_ended(filter.clone(), None, 1).await;
            let first = first.expect("read").remove(0);
            let target = PurgeTarget {
                key: key(first.id.as_str()),
                completed_at: Some(first.at),
            };
            let purge = Command::Purge {
                targets: vec![target],
            };
            let purged = client.propose(purge).await;
            assert_eq!(purged, Ok(Reply::Purged { count: 1, live: 0 }));
            let rest = client.query_ended(filter.clone(), None, 100).await;
            let targets = rest.expect("read").into_iter().map(|it| PurgeTarget {
                key: key(it.id.as_str()),
                completed_at: Some(it.at),
            });
            let targets = targets.collect();
            let Ok(Reply::Purged { count, live: 0 }) =
                client.propose(Command::Purge { targets }).await
            else {
                panic!("the rest was not purged");
            };
            deleted += 1 + u64::from(count);
        }
        assert_eq!((found, deleted), (ids.len(), ids.len() as u64));
    }
}

#[tokio::test(start_paused = true)]
async fn a_hub_is_removed_from_all_partitions() {
    let cluster = Cluster::start().await;
    let router = cluster.router(BYSTANDER);
    for number in 0..8 {
        let id = number.to_string();
        done(&router.client(&key(&id)), create(&id)).await;
    }
    router.remove_hub(HubId(2)).await.expect("nothing to do");
    let left = || async {
        let mut left = 0;
        for client in router.all() {
            let views = client.query_instances(all_instances(HUB), None, 100).await;
            left += views.expect("read").len();
        }
        left
    };
    assert_eq!(left().await, 8);
    router.remove_hub(HUB).await.expect("removed");
    assert_eq!(left().await, 0);
}

#[derive(Default)]
struct Recorder(Mutex<Vec<ForwardedCompletion>>);

impl CompletionHandler for Recorder {
    fn complete(
        &self,
        _partition: Partition,
        completion: ForwardedCompletion,
    ) -> BoxFuture<'static, Result<CompletionResult, longhaul_partition::ProposeError>> {
        self.0.lock().push(completion);
        async { Ok(CompletionResult::Nothing) }.boxed()
    }
}

#[tokio::test(start_paused = true)]
async fn completions_are_forwarded_to_the_leader() {
    let recorder = Arc::new(Recorder::default());
    let cluster = Cluster::start_with(recorder.clone(), Arc::new(NoWork)).await;
    let id = partition_of("a");
    let leader = cluster.leader(id).await;
    let mut sent = Vec::new();
    for node in all_nodes() {
        let message = Bytes::from(format!("from {node}"));
        let completion = ForwardedCompletion::new(HUB, CompletionKind::Activity, message);
        let client = cluster.router(node).client(&key("a"));
        assert_eq!(client.here().is_some(), node == leader);
        client
            .complete(completion.clone())
            .await
            .expect("completed");
        sent.push(completion);
    }
    assert_eq!(*recorder.0.lock(), sent);
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_wait_ends_at_the_leader() {
    let cluster = Cluster::start().await;
    let id = partition_of("a");
    let leader = cluster.leader(id).await;
    let replica = cluster.replica(leader, id).expect("it leads");
    let client = cluster.router(BYSTANDER).client(&key("a"));
    let waiting = tokio::spawn(async move { client.wait(&key("a"), WaitFor::Ended).await });
    until(|| replica.diagnostics().stats().waiters == 1).await;
    waiting.abort();
    until(|| replica.diagnostics().stats().waiters == 0).await;
}
