//! Makes partitions fit together that no point of their logs lets fit, because the last replica of one is far behind or lost.

use longhaul_engine::tables::PartitionState;
use longhaul_engine::{Command, Reply, TableFault, Tables, apply, outbox, split};
use longhaul_storage::PartitionTables;
use longhaul_types::{FeatureLevel, PartitionId, PartitionMap};

use crate::cut::{Cut, fault};
use crate::rules;

/// The damage that a repair has found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Repaired {
    /// The partitions that begin empty.
    pub empty: Vec<PartitionId>,
    /// Messages whose sender has deleted them, and whose target lacks them.
    pub lost_messages: u64,
    /// Messages that have taken effect, and that their sender may send again.
    pub repeated_messages: u64,
}

impl Cut {
    /// Applies all entries, creates the missing partitions of `map`, delivers all messages, and lets all partitions go on from
    /// the same numbers.
    ///
    /// # Errors
    /// The store is broken.
    pub fn repair(&mut self, map: &PartitionMap) -> Result<Repaired, TableFault> {
        self.run_all()?;
        let known = self.map().filter(|it| it.count() > map.count());
        let map = known.as_ref().unwrap_or(map);
        let mut repaired = Repaired::default();
        for id in map.all() {
            self.make_split(map, id)?;
            if !self.partitions.contains_key(&id) {
                let level = self.states().map(|it| it.0.level).max();
                self.open_tables(PartitionState::new(id, map.clone()))?;
                let tables = self.tables_of(id);
                tables.partition_mut().level = level.unwrap_or(FeatureLevel::BASELINE);
                tables.set_applied(Default::default());
                repaired.empty.push(id);
            }
        }
        self.run_all()?;
        for tables in self.partitions.values_mut() {
            tables.partition_mut().seal = Default::default();
            run(tables, Command::Route(map.clone()))?;
        }
        self.align(&mut repaired, false);
        while self.deliver_all(&mut repaired)? {}
        self.align(&mut repaired, true);
        Ok(repaired)
    }

    fn tables_of(&mut self, id: PartitionId) -> &mut PartitionTables {
        self.partitions.get_mut(&id).expect("all partitions exist")
    }

    /// Makes the split that creates `child`, if its parent is from before that.
    fn make_split(&mut self, map: &PartitionMap, child: PartitionId) -> Result<(), TableFault> {
        let Some(parent) = map.parent(child) else {
            return Ok(());
        };
        let tables = self.tables_of(parent);
        run(tables, Command::Route(map.with_only(child.0)))?;
        let applied = tables.applied();
        match split::halves(tables, &map.with_only(child.0 + 1))? {
            Some(halves) => self.divide(halves, applied),
            None => Ok(()),
        }
    }

    /// Lowers the numbers of received messages to those of the sent ones. Raises them, too, if all outboxes `are_empty`.
    fn align(&mut self, repaired: &mut Repaired, are_empty: bool) {
        let senders = Vec::from_iter(self.states().map(|it| it.0.clone()));
        for tables in self.partitions.values_mut() {
            for sender in &senders {
                let receiver = tables.partition_mut();
                let sent = rules::sent(sender, receiver);
                let received = receiver.received.get(&sender.id).copied().unwrap_or(0);
                if received > sent || (received < sent && are_empty) {
                    repaired.repeated_messages += received.saturating_sub(sent);
                    repaired.lost_messages += sent.saturating_sub(received);
                    receiver.received.insert(sender.id, sent);
                }
            }
        }
    }

    /// Delivers the next messages of each lane, also after a gap. Returns whether there were any.
    fn deliver_all(&mut self, repaired: &mut Repaired) -> Result<bool, TableFault> {
        let lanes = self.states().flat_map(|(state, _)| {
            let targets = state.sent.keys();
            targets.map(|target| (state.id, *target))
        });
        let mut has_delivered = false;
        for (source, target) in Vec::from_iter(lanes) {
            let Some((delivery, part)) = outbox::next(self.tables_of(source), target, 0)? else {
                continue;
            };
            let receiver = self.tables_of(target);
            let received = &mut receiver.partition_mut().received;
            let received = received.entry(delivery.source).or_default();
            let gap = (delivery.first - 1).saturating_sub(*received);
            *received += gap;
            repaired.lost_messages += gap;
            let Reply::Received { through } = run(receiver, delivery.into())? else {
                return Err(fault(target, "it refuses messages"));
            };
            receiver.write_through()?;
            let sender = self.tables_of(source);
            let sent = sender.partition().sent[&target];
            sender.remove_outbox(target, part.delivered(through).min(sent));
            has_delivered = true;
        }
        Ok(has_delivered)
    }
}

fn run(tables: &mut PartitionTables, command: Command) -> Result<Reply, TableFault> {
    let now = tables.partition().clock;
    Ok(apply(tables, now, command)?.reply)
}
