//! Removes commits from append requests that the requests' leader cannot know of.
//!
//! The entries of a leader are of its own term or of earlier ones, and so is the last that it has committed. But when a
//! node leads for a second time, the openraft of older releases can send a request of its first leadership with the
//! commit of the second. A follower that still has uncommitted entries of the first one would apply them.
//!
//! Both ends check, because the nodes of a cluster may run different versions.

use openraft::raft::AppendEntriesRequest;

use crate::types::TypeConfig;

/// Returns the request without its commit, if the committed entry is of a later term than the leader.
pub(super) fn with_known_commit(
    mut request: AppendEntriesRequest<TypeConfig>,
) -> AppendEntriesRequest<TypeConfig> {
    let term = request.vote.leader_id().term;
    request.leader_commit = request
        .leader_commit
        .filter(|committed| committed.committed_leader_id().term <= term);
    request
}
