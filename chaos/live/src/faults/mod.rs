//! The faults, one in each file, and their table.

mod control;
mod d10_lost_file;
mod d12_wiped;
mod d13_rolled_back;
mod d14_disk_faults;
mod d1_power;
mod d4_sync_error;
mod d6_disk_full;
mod d7_slow_disk;
mod d9_bit_flip;
mod damage;
mod damaged_file;
mod k1_leader_killed;
mod k2_several_killed;
mod k4_crash_loop;
mod k5_paused;
mod k6_rolling_restart;
mod n1_isolated;
mod n2_one_way;
mod n3_partial;
mod r1_lagging;
mod r2_killed_while_catching_up;
mod r3_replaced;
mod r4_forced_snapshot;
mod tracing_syscalls;
mod w1_worker_killed;
mod w2_zombie_worker;
mod w3_repeated_completions;

use anyhow::Result;
use futures::future::BoxFuture;
use longhaul_client::Code;

use crate::{
    command::exists,
    fault_context::{FaultContext, Round},
    lab::Lab,
};

/// A fault. It strikes and heals once in each round.
#[derive(Debug, Clone, Copy)]
pub struct Fault {
    /// Its name, such as `K1`.
    pub id: &'static str,
    /// A description in a few words.
    pub what: &'static str,
    /// Requirements on the lab and the machine.
    pub needs: Needs,
    /// Further sections of the nodes' configuration. Only faults with the same ones share a cluster.
    pub settings: &'static str,
    /// Codes with which calls may be rejected while it lasts.
    pub tolerates: &'static [Code],
    /// Whether SDKs must hide it from their callers, if there are other nodes to connect to.
    pub hidden: bool,
    /// Whether leases must survive it, so that no activity runs again while its worker lives.
    pub keeps_leases: bool,
    /// Whether the nodes are restarted at the end, to check that this changes no history.
    pub restarts_at_end: bool,
    /// Whether it hits nodes or workers.
    pub hits: Hits,
    /// The expected result of the checker.
    pub expects: Expects,
    /// Runs one round.
    pub round: Strike,
}

/// The expected result of the checker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Expects {
    /// Every promise is kept.
    Kept,
    /// Acknowledged starts are lost. This tests the checker itself.
    Broken,
}

/// Requirements of a fault.
#[derive(Debug, Clone, Copy)]
pub struct Needs {
    /// Minimum number of nodes.
    pub nodes: usize,
    /// Whether the network between nodes must support cuts.
    pub network: bool,
    /// Whether each node needs a disk of its own.
    pub disks: bool,
    /// A program that must be installed.
    pub program: Option<&'static str>,
    /// Minimum number of workers.
    pub workers: usize,
}

/// Targets of a fault. This decides how recovery is measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hits {
    /// Nodes: measures the time until events are acknowledged again.
    Nodes,
    /// Workers: measures the time until orchestrations complete again.
    Workers,
}

/// Requirements that every lab meets.
const NOTHING: Needs = Needs {
    nodes: 1,
    network: false,
    disks: false,
    program: None,
    workers: 1,
};

/// Requires several nodes, so that one may lose its data.
const SEVERAL: Needs = Needs {
    nodes: 3,
    ..NOTHING
};

/// Requires nodes whose network can be cut.
const NETWORK: Needs = Needs {
    nodes: 3,
    network: true,
    ..NOTHING
};

/// Requires `strace`, which changes the nodes' system calls.
const TRACED: Needs = Needs {
    program: Some("strace"),
    ..NOTHING
};

/// Settings with which a short run has several log segments, purges entries that a node has missed, and reads its rows
/// from the files.
const SMALL_STORAGE: &str = r#"
[wal]
segment_size = "8MiB"
hold_max = "1MiB"

[storage]
block_cache = "64KiB"
"#;

/// Every fault.
pub const FAULTS: [Fault; 25] = [
    k1_leader_killed::FAULT,
    k2_several_killed::FAULT,
    k4_crash_loop::FAULT,
    k5_paused::FAULT,
    k6_rolling_restart::FAULT,
    n1_isolated::FAULT,
    n2_one_way::FAULT,
    n3_partial::FAULT,
    d1_power::FAULT,
    d4_sync_error::FAULT,
    d6_disk_full::FAULT,
    d7_slow_disk::FAULT,
    d9_bit_flip::FAULT,
    d10_lost_file::FAULT,
    d12_wiped::FAULT,
    d13_rolled_back::FAULT,
    d14_disk_faults::FAULT,
    r1_lagging::FAULT,
    r2_killed_while_catching_up::FAULT,
    r3_replaced::FAULT,
    r4_forced_snapshot::FAULT,
    w1_worker_killed::FAULT,
    w2_zombie_worker::FAULT,
    w3_repeated_completions::FAULT,
    control::FAULT,
];

/// Strikes, waits for a while, and heals the fault.
type Strike = for<'a> fn(&'a mut FaultContext) -> BoxFuture<'a, Result<Round>>;

impl Fault {
    /// Creates a fault that hits nodes and needs nothing special. Callers may notice it, but no call is rejected, and
    /// every promise is kept.
    const fn of_nodes(id: &'static str, what: &'static str, round: Strike) -> Self {
        Self {
            id,
            what,
            needs: NOTHING,
            settings: "",
            tolerates: &[],
            hidden: false,
            keeps_leases: false,
            restarts_at_end: false,
            hits: Hits::Nodes,
            expects: Expects::Kept,
            round,
        }
    }

    const fn needing(mut self, needs: Needs) -> Self {
        self.needs = needs;
        self
    }

    const fn configured(mut self, settings: &'static str) -> Self {
        self.settings = settings;
        self
    }

    const fn tolerating(mut self, rejections: &'static [Code]) -> Self {
        self.tolerates = rejections;
        self
    }

    const fn hidden(mut self) -> Self {
        self.hidden = true;
        self
    }

    /// Requires that no activity runs again while its worker lives.
    const fn keeping_leases(mut self) -> Self {
        self.keeps_leases = true;
        self
    }

    /// Requires that another restart after the last round changes no history.
    const fn restarting_at_end(mut self) -> Self {
        self.restarts_at_end = true;
        self
    }

    /// Makes the fault one that hits workers. The leases of the other workers must survive.
    const fn of_workers(mut self) -> Self {
        self.hits = Hits::Workers;
        self.keeps_leases = true;
        self
    }

    /// Expects that acknowledged starts are lost.
    const fn breaking_promises(mut self) -> Self {
        self.expects = Expects::Broken;
        self
    }

    /// Returns the fault of this name.
    pub fn find(id: &str) -> Option<&'static Self> {
        FAULTS
            .iter()
            .find(|fault| fault.id.eq_ignore_ascii_case(id))
    }

    /// Returns why the fault is impossible here, with this number of workers.
    pub fn impossible(&self, lab: &Lab, workers: usize) -> Option<String> {
        let Needs {
            nodes,
            network,
            disks,
            program,
            workers: workers_needed,
        } = self.needs;
        if workers < workers_needed {
            return Some(format!("needs {workers_needed} workers"));
        }
        if lab.nodes.len() < nodes {
            return Some(format!("needs {nodes} nodes"));
        }
        if network && !lab.network.can_be_cut() {
            return Some("needs network namespaces".to_owned());
        }
        if disks && !lab.nodes.iter().all(|node| node.disk().is_own()) {
            return Some("needs loop devices".to_owned());
        }
        let missing = program.filter(|program| !exists(program));
        missing.map(|program| format!("needs `{program}`"))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn names_are_unique_and_found_in_any_case() {
        let names: BTreeSet<&str> = FAULTS.iter().map(|fault| fault.id).collect();
        assert_eq!(names.len(), FAULTS.len());
        for name in names {
            let found = Fault::find(&name.to_lowercase()).expect("it is there");
            assert_eq!(found.id, name);
        }
        assert!(Fault::find("K99").is_none());
    }
}
