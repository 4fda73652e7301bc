//! A term of a partition's Raft group has at most one leader, which is one process. While disks work, however slowly,
//! no partition stays without one.

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_types::Timestamp;

use super::Invariant;
use super::situation::{Rule, Situation};
use crate::trace_event::TraceEvent;
use crate::world::ProcessId;

#[derive(Default)]
pub(super) struct Leaders(BTreeMap<(u16, u64), ProcessId>);

impl Invariant for Leaders {
    fn name(&self) -> &'static str {
        "a term has one leader"
    }

    fn judge(&mut self, moment: &TraceEvent, _high: Timestamp) -> Result<(), String> {
        let TraceEvent::Leads {
            process,
            partition,
            term,
        } = moment
        else {
            return Ok(());
        };
        let leader = self.0.entry((*partition, *term)).or_insert(*process);
        match leader == process {
            true => Ok(()),
            false => Err(format!(
                "{leader:?} and {process:?} lead partition {partition} in term {term}"
            )),
        }
    }
}

/// Time in which a group must elect a leader, also with syncs of more than a second.
const ELECTION_MAX: Duration = Duration::from_secs(20);

#[derive(Default)]
pub(super) struct Elections {
    /// Since when some partition has had no leader.
    leaderless_since: Option<Duration>,
}

impl Rule for Elections {
    fn name(&self) -> &'static str {
        "every partition gets a leader"
    }

    fn judge(&mut self, situation: &Situation, moment: &TraceEvent) -> Result<(), String> {
        if let TraceEvent::Waits { has_leaders, .. } = moment {
            let since = self.leaderless_since.unwrap_or(situation.now);
            self.leaderless_since = (!has_leaders).then_some(since);
        }
        Ok(())
    }

    fn pass_time(&mut self, situation: &Situation) -> Result<(), String> {
        match &mut self.leaderless_since {
            Some(since) if situation.is_disturbed() => *since = situation.now,
            Some(since) if situation.now - *since > ELECTION_MAX => {
                return Err(format!("a partition has had none since {since:?}"));
            }
            _ => {}
        }
        Ok(())
    }
}
