//! The state that the meta group replicates: the catalog and the newest replies.

use std::collections::VecDeque;
use std::sync::Arc;

use longhaul_replication::Applied;
use longhaul_types::NodeId;

use crate::catalog::{Catalog, Command, Rejection, Reply};

/// Number of replies that are kept for repeated requests; far more than requests can be in progress.
const REPLIES_MAX: usize = 512;

/// Identifies a request, however often it is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RequestId {
    /// The node that makes the request.
    pub(crate) node: NodeId,
    /// Drawn at each start of that node.
    pub(crate) process: u64,
    /// Unique within the process.
    pub(crate) number: u64,
}

/// The state of one replica of the meta group.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct State {
    pub(crate) applied: Applied,
    /// Absent until the cluster is founded.
    pub(crate) catalog: Option<Arc<Catalog>>,
    /// The newest replies, oldest first.
    pub(crate) replies: VecDeque<(RequestId, Reply)>,
}

impl State {
    /// Applies a command. A request that was applied before gets the same reply, and changes nothing.
    pub(crate) fn apply(&mut self, request: RequestId, command: Command) -> Reply {
        let before = self.replies.iter().find(|(it, _)| *it == request);
        if let Some((_, reply)) = before {
            return reply.clone();
        }
        let reply = self.change(command);
        if self.replies.len() >= REPLIES_MAX {
            self.replies.pop_front();
        }
        self.replies.push_back((request, reply.clone()));
        reply
    }

    fn change(&mut self, command: Command) -> Reply {
        match (&mut self.catalog, command) {
            (Some(catalog), command) => Arc::make_mut(catalog).apply(command),
            (none, Command::Found { spec, nodes }) => {
                *none = Some(Arc::new(Catalog::found(spec, nodes)));
                Reply::Done
            }
            (None, _) => Reply::Rejected(Rejection::Unfounded),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::ClusterSpec;
    use longhaul_types::{HubId, HubName, PartitionCount};

    fn request(number: u64) -> RequestId {
        RequestId {
            node: NodeId(1),
            process: 7,
            number,
        }
    }

    fn found(cluster: u8) -> Command {
        let spec = ClusterSpec {
            cluster_id: [cluster; 16],
            partitions: PartitionCount::new(2).expect("a power of two"),
            replicas: 1,
            token_key: [2; 32],
        };
        Command::Found {
            spec,
            nodes: Vec::new(),
        }
    }

    #[test]
    fn a_cluster_is_founded_once() {
        let mut state = State::default();
        let hub = HubName::parse("orders").expect("a name");
        let early = state.apply(request(1), Command::CreateHub(hub.clone()));
        assert_eq!(early, Reply::Rejected(Rejection::Unfounded));
        assert_eq!(state.apply(request(2), found(1)), Reply::Done);
        assert_eq!(state.apply(request(3), found(1)), Reply::Done);
        let other = state.apply(request(4), found(2));
        let ours = u128::from_be_bytes([1; 16]);
        assert_eq!(other, Reply::Rejected(Rejection::Founded(ours)));
        let hub = state.apply(request(5), Command::CreateHub(hub));
        assert_eq!(hub, Reply::Hub(HubId(1)));
    }

    #[test]
    fn a_repeated_request_gets_its_reply_and_is_not_applied() {
        let mut state = State::default();
        state.apply(request(0), found(1));
        let recreate = || Command::RecreateHub(HubName::parse("orders").expect("a name"));
        for _ in 0..3 {
            let reply = state.apply(request(1), recreate());
            assert_eq!(reply, Reply::Hub(HubId(1)));
        }
        assert_eq!(state.apply(request(2), recreate()), Reply::Hub(HubId(2)));
        for number in 3..10_000 {
            state.apply(request(number), Command::ForgetHub(HubId(1)));
        }
        assert_eq!(state.replies.len(), REPLIES_MAX);
    }
}
