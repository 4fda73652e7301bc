//! Tests of requests of a node's earlier leadership that carry the commit index of its next one.

use futures::StreamExt;
use openraft::{
    entry::RaftEntry,
    network::{NetStreamAppend, RPCOption, RaftNetworkFactory},
    raft::AppendEntriesRequest,
};

use super::*;
use crate::{
    network::{PeerClient, Responses},
    types::{Entry, EntryPayload, LogId, Membership, Runtime, Vote},
};

const TIMEOUT: Duration = Duration::from_secs(1);

/// Returns a request of the first node, which leads in `term`. Its entries follow `previous`.
fn request(
    term: u64,
    previous: Option<(u64, u64)>,
    payloads: Vec<EntryPayload>,
    committed: (u64, u64),
) -> AppendEntriesRequest<TypeConfig> {
    let first = previous.map_or(0, |(_, index)| index + 1);
    let entries = (first..).zip(payloads);
    let entries = entries
        .map(|(index, payload)| Entry::new(LogId::new_term_index(term, index), payload))
        .collect();
    AppendEntriesRequest {
        vote: Vote::new_committed(term, NodeId(1)),
        prev_log_id: previous.map(|(term, index)| LogId::new_term_index(term, index)),
        entries,
        leader_commit: Some(LogId::new_term_index(committed.0, committed.1)),
    }
}

fn payload(number: usize) -> EntryPayload {
    EntryPayload::Normal(Content::Commands(commands(number)))
}

/// Appends an entry that is never committed, then sends the request that could have it applied, then replaces it.
async fn check_that_the_replaced_entry_is_not_applied(
    send: impl AsyncFn(&mut PeerClient, AppendEntriesRequest<TypeConfig>),
) {
    let links = MemoryLinks::new();
    let node = Node::new(2, network(&links, 2));
    let group = node.start().await.expect("starts");
    let mut connections = network(&links, 1).of(
        GROUP,
        NodeId(1),
        MatchIndexes::default(),
        Default::default(),
    );
    let mut client = connections.new_client(node.id, &()).await;

    let voters = BTreeSet::from([1, 2, 3].map(NodeId));
    let members = Membership::new(vec![voters.clone()], voters).expect("known nodes");
    let begun = vec![EntryPayload::Membership(members), payload(0), payload(1)];
    send(&mut client, request(1, None, begun, (1, 1))).await;
    send(&mut client, request(1, Some((1, 2)), Vec::new(), (3, 2))).await;
    send(
        &mut client,
        request(3, Some((1, 1)), vec![payload(2)], (3, 2)),
    )
    .await;

    eventually("the new leader's entry is applied", || {
        node.ledger.commands().contains(&commands(2)).then_some(())
    })
    .await;
    assert_eq!(node.ledger.commands(), [commands(0), commands(2)]);
    group.stop().await;
    assert_eq!(*node.fault.lock().borrow(), None);
}

#[tokio::test(start_paused = true)]
async fn a_leader_sends_no_commit_of_its_next_term() {
    let check = check_that_the_replaced_entry_is_not_applied(async |client, request| {
        let requests = futures::stream::iter([request]);
        let responses = client.stream_append(requests, RPCOption::new(TIMEOUT));
        all_appended(responses.await.expect("reachable")).await;
    });
    // openraft makes these calls from its own tasks, which have such a scope.
    Runtime::scope(1, check).await;
}

#[tokio::test(start_paused = true)]
async fn a_follower_takes_no_commit_of_its_leaders_next_term() {
    // A node of an earlier version sends the request like this.
    check_that_the_replaced_entry_is_not_applied(async |client, request| {
        let requests = futures::stream::iter([request]).boxed();
        let responses = client.peer.append(requests, TIMEOUT);
        all_appended(responses.await.expect("reachable")).await;
    })
    .await;
}

async fn all_appended(responses: Responses<'_>) {
    let responses: Vec<_> = responses.collect().await;
    assert!(!responses.is_empty());
    for response in responses {
        response.expect("a response").expect("appended");
    }
}
