//! Raises the process's limit of file descriptors, and divides it between its parts.
//!
//! ```text
//! limit ─┬─ half       connections of clients, at most `grpc.connections_max`
//!        ├─ a quarter  files that the database keeps open
//!        ├─ an eighth  connections to the dashboard and the metrics
//!        └─ the rest   the write-ahead log, other nodes, files that are being written
//! ```

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The value that is used if there is no limit: more than a node ever needs.
const ENOUGH: u64 = 1 << 20;

/// How many descriptors each part may use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Shares {
    /// Connections of clients.
    pub clients: u32,
    /// Files that the database keeps open.
    pub(crate) database_files: u32,
    /// Connections over HTTP.
    pub http: u32,
}

impl Shares {
    /// Divides the present limit of this process.
    pub fn of_process() -> Self {
        Self::of(getrlimit(Resource::Nofile).current)
    }

    fn of(limit: Option<u64>) -> Self {
        let limit = limit.unwrap_or(ENOUGH).min(ENOUGH);
        let limit = u32::try_from(limit).expect("far below 4 billion");
        Self {
            clients: (limit / 2).max(1),
            database_files: (limit / 4).max(1),
            http: (limit / 8).max(1),
        }
    }
}

/// Raises the soft limit to the hard limit. On most systems, the soft limit is only 1,024, for programs that use
/// `select`.
pub fn raise_limit() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = Some(maximum.unwrap_or(ENOUGH));
    if current.is_none() || current >= wanted {
        return;
    }
    let raised = Rlimit {
        current: wanted,
        maximum,
    };
    if let Err(error) = setrlimit(Resource::Nofile, raised) {
        tracing::warn!(%error, ?current, "cannot raise the limit of open files; fewer connections are accepted");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_part_has_its_share_and_something_is_left() {
        for limit in [64, 1_024, 4_096, ENOUGH] {
            let shares = Shares::of(Some(limit));
            let all = [shares.clients, shares.database_files, shares.http];
            assert!(all.iter().all(|share| *share > 0));
            let sum: u32 = all.iter().sum();
            assert!(u64::from(sum) * 8 <= limit * 7, "{limit}");
        }
        assert_eq!(Shares::of(None), Shares::of(Some(ENOUGH)));
        assert_eq!(Shares::of(Some(u64::MAX)), Shares::of(Some(ENOUGH)));
    }

    #[test]
    fn the_soft_limit_becomes_the_hard_one() {
        raise_limit();
        let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
        assert!(current.is_none() || current == maximum || current == Some(ENOUGH));
    }
}
