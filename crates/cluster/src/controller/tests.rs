//! The controller with simulated nodes that join, crash and leave, lost steps and outdated observations.

mod growth;

use proptest::prelude::*;

use super::*;
use crate::catalog::{Addresses, ClusterSpec, Join, Reply};
use longhaul_types::{FeatureLevel, PartitionCount};

const PARTITIONS: u16 = 8;
const REPLICAS: usize = 3;
const LOOK: Duration = Duration::from_secs(30);

/// Something that happens between two passes of the controller.
#[derive(Clone, Debug)]
enum Event {
    Join,
    /// By index among the members.
    Crash(usize),
    Restart(usize),
    Decommission(usize),
    Drain(usize),
    /// This many passes go by.
    Pass(u8),
    /// Another replica is elected leader of a partition.
    Elect(u16, usize),
    /// Only this many of the next steps are done.
    Die(usize),
    /// The next change of voters stops halfway.
    Tear,
}

struct World {
    catalog: Catalog,
    up: BTreeMap<NodeId, bool>,
    /// Number of passes for which each node has been up or down.
    since: BTreeMap<NodeId, u32>,
    groups: BTreeMap<PartitionId, Group>,
    reports: BTreeMap<NodeId, Report>,
    config: Config,
    busy: BusyNodes,
    now: tokio::time::Instant,
    names: u8,
    /// Number of zones; 0 for none.
    zones: u8,
    survives: usize,
    torn: bool,
}

impl World {
    fn new() -> Self {
        let mut catalog = Catalog::new(ClusterSpec {
            cluster_id: [1; 16],
            partitions: PartitionCount::new(PARTITIONS).expect("a power of two"),
            replicas: u8::try_from(REPLICAS).expect("small"),
            token_key: [2; 32],
        });
        catalog.apply(Command::RaiseProtocol(FeatureLevel::CURRENT.protocol()));
        Self {
            catalog,
            up: BTreeMap::new(),
            since: BTreeMap::new(),
            groups: BTreeMap::new(),
            reports: BTreeMap::new(),
            config: Config::default(),
            busy: BusyNodes::default(),
            now: tokio::time::Instant::now(),
            names: 0,
            zones: 0,
            survives: usize::MAX,
            torn: false,
        }
    }

    fn happen(&mut self, event: Event) {
        match event {
            Event::Join => self.join(),
            Event::Crash(pick) => self.set_up(pick, false),
            Event::Restart(pick) => self.set_up(pick, true),
            Event::Decommission(pick) => self.set_state(pick, MemberState::Leaving),
            Event::Drain(pick) => self.set_state(pick, MemberState::Draining),
            Event::Pass(looks) => (0..looks).for_each(|_| self.look()),
            Event::Elect(partition, pick) => {
                let partition = PartitionId(partition % PARTITIONS);
                if let Some(group) = self.groups.get_mut(&partition) {
                    group.leader = group.voters[pick % group.voters.len()];
                }
            }
            Event::Die(survives) => self.survives = survives,
            Event::Tear => self.torn = true,
        }
    }

    fn join(&mut self) {
        self.names += 1;
        let join = Join {
            directory: [self.names; 16],
            name: self.names.to_string().into(),
            addresses: Addresses {
                peers: "".into(),
                clients: "".into(),
            },
            zone: self
                .names
                .checked_rem(self.zones)
                .map(|it| it.to_string().into()),
        };
        let Reply::Joined(node) = self.catalog.apply(Command::Join(join)) else {
            panic!("a new directory can join");
        };
        self.up.insert(node, true);
        self.since.insert(node, 0);
    }

    fn pick(&self, pick: usize) -> Option<NodeId> {
        let members: Vec<NodeId> = self.catalog.members.present().map(|(it, _)| it).collect();
        (!members.is_empty()).then(|| members[pick % members.len()])
    }

    fn set_up(&mut self, pick: usize, up: bool) {
        if let Some(node) = self.pick(pick) {
            self.up.insert(node, up);
            self.since.insert(node, 0);
        }
    }

    fn set_state(&mut self, pick: usize, state: MemberState) {
        if let Some(node) = self.pick(pick) {
            self.catalog.apply(Command::SetState { node, state });
        }
    }

    fn observed(&self) -> Observed {
        let contact = |(node, up): (&NodeId, &bool)| {
            let since = LOOK * self.since[node];
            let contact = if *up {
                Contact::Up(since)
            } else {
                Contact::Down(since)
            };
            (*node, contact)
        };
        let groups = self.groups.clone().into_iter();
        let led = groups.filter(|(_, group)| self.up[&group.leader]);
        Observed {
            nodes: self.up.iter().map(contact).collect(),
            groups: led.collect(),
            reports: self
                .up
                .keys()
                .map(|node| (*node, self.report(*node)))
                .collect(),
            ..Observed::default()
        }
    }

    fn report(&self, node: NodeId) -> Report {
        Report {
            prepared: self.catalog.split().map(|it| it.child),
            ..self.reports.get(&node).copied().unwrap_or_default()
        }
    }

    /// Runs one pass of the controller and does its steps.
    fn look(&mut self) {
        self.since.values_mut().for_each(|looks| *looks += 1);
        self.begin_groups();
        for group in self.groups.values_mut() {
            let quorum = group.voters.iter().filter(|it| self.up[it]);
            if !self.up[&group.leader] && quorum.clone().count() * 2 > group.voters.len() {
                group.leader = *quorum.clone().next().expect("more than none");
            }
            for (node, lag) in &mut group.learners {
                if self.up[node] {
                    *lag = Some(lag.map_or(100_000, |lag| lag / 20));
                }
            }
        }
        let mut observed = self.observed();
        self.now += LOOK;
        observed.busy = self
            .busy
            .update(&self.catalog, &observed, &self.config, self.now);
        let steps = steps(&self.catalog, &observed, &self.config);
        let survives = std::mem::replace(&mut self.survives, usize::MAX);
        for step in steps.into_iter().take(survives) {
            self.take(step);
        }
        self.check();
    }

    /// Starts the groups of the partitions that have been placed for the first time.
    fn begin_groups(&mut self) {
        let partitions = self.catalog.spec.partitions.all();
        for (partition, plan) in partitions.zip(&self.catalog.plans) {
            if let Some(first) = plan.voters.first() {
                self.groups.entry(partition).or_insert_with(|| Group {
                    bytes: 0,
                    commands_per_second: 0,
                    leader: *first,
                    voters: plan.voters.clone(),
                    changing: false,
                    learners: BTreeMap::new(),
                    behind: BTreeMap::new(),
                    damaged: Vec::new(),
                });
            }
        }
    }

    fn take(&mut self, step: Step) {
        match step {
            Step::Decide(command) => {
                let reply = self.catalog.apply(command.clone());
                assert_eq!(reply, Reply::Done, "{command:?}");
            }
            Step::AddLearner { partition, node } => {
                let group = self.groups.get_mut(&partition).expect("it has a leader");
                assert!(
                    !group.voters.contains(&node),
                    "{node} is a voter of {partition}"
                );
                group.learners.insert(node, None);
            }
            Step::ChangeVoters { partition, voters } => self.change_voters(partition, voters),
            Step::TransferLeader { partition, to } => {
                let group = self.groups.get_mut(&partition).expect("it has a leader");
                assert!(
                    group.voters.contains(&to) && self.up[&to],
                    "{to} cannot lead {partition}"
                );
                group.leader = to;
            }
            Step::Split { partition, map, .. } => {
                let parent = self.groups.get_mut(&partition).expect("it has a leader");
                (parent.bytes, parent.commands_per_second) =
                    (parent.bytes / 2, parent.commands_per_second / 2);
                let child = parent.clone();
                self.groups.insert(PartitionId(map.count() - 1), child);
            }
        }
    }

    fn change_voters(&mut self, partition: PartitionId, voters: Vec<NodeId>) {
        let group = self.groups.get_mut(&partition).expect("it has a leader");
        let added: Vec<_> = voters
            .iter()
            .filter(|it| !group.voters.contains(it))
            .collect();
        let removed: Vec<_> = group
            .voters
            .iter()
            .filter(|it| !voters.contains(it))
            .collect();
        assert!(
            added.len() <= 1 && removed.len() <= 1,
            "one replica at a time"
        );
        for node in added {
            let lag = group.learners.remove(node).flatten();
            assert!(
                lag.is_some_and(|lag| lag <= LAG_MAX),
                "{node} votes before it has caught up"
            );
        }
        assert!(
            voters.len() >= group.voters.len().min(REPLICAS),
            "fewer replicas than before"
        );
        let has_successor = voters
            .iter()
            .any(|it| group.voters.contains(it) && self.up[it]);
        assert!(
            group.changing || voters.contains(&group.leader) || !has_successor,
            "the leader removes itself"
        );
        // A leader that is lost during a change leaves it unfinished. The next leader continues only when asked.
        group.changing = !same(&voters, &group.voters) && std::mem::take(&mut self.torn);
        group.learners.clear();
        group.voters = voters;
        if !group.voters.contains(&group.leader) {
            group.leader = group.voters[0];
        }
    }

    fn check(&self) {
        let mut parts: BTreeMap<NodeId, usize> = BTreeMap::new();
        for plan in &self.catalog.plans {
            let distinct: BTreeSet<_> = plan.voters.iter().collect();
            assert_eq!(distinct.len(), plan.voters.len());
            let change = plan.moving.map(|(change, _)| change);
            let nodes = change.into_iter().flat_map(|it| [it.add, it.remove]);
            nodes
                .flatten()
                .for_each(|node| *parts.entry(node).or_default() += 1);
        }
        assert!(
            parts.values().all(|parts| *parts == 1),
            "two moves at once: {parts:?}"
        );
    }

    /// Starts all nodes and runs passes until the controller has no more steps.
    fn come_to_rest(&mut self) {
        for node in self.up.keys().copied().collect::<Vec<_>>() {
            self.up.insert(node, true);
        }
        for _ in 0..1_000 {
            self.look();
            let left = steps(&self.catalog, &self.observed(), &Config::default());
            let steady = self
                .since
                .values()
                .all(|looks| LOOK * *looks > Duration::from_secs(60));
            let moving = self.catalog.plans.iter().any(|plan| plan.moving.is_some());
            if left.is_empty() && steady && !moving {
                return;
            }
        }
        panic!(
            "steps remain after 1,000 passes: {:?}",
            steps(&self.catalog, &self.observed(), &Config::default())
        );
    }
}

fn event() -> impl Strategy<Value = Event> {
    let pick = 0_usize..8;
    prop_oneof![
        2 => Just(Event::Join),
        2 => pick.clone().prop_map(Event::Crash),
        3 => pick.clone().prop_map(Event::Restart),
        1 => pick.clone().prop_map(Event::Decommission),
        1 => pick.clone().prop_map(Event::Drain),
        8 => (1_u8..30).prop_map(Event::Pass),
        1 => (0..PARTITIONS, pick.clone()).prop_map(|(partition, pick)| Event::Elect(partition, pick)),
        2 => pick.prop_map(Event::Die),
        2 => Just(Event::Tear),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn after_any_events_replicas_end_on_the_wanted_nodes(
        first in 1_u8..4,
        events in prop::collection::vec(event(), 0..25),
    ) {
        let mut world = World::new();
        (0..first).for_each(|_| world.join());
        world.look();
        for event in events {
            world.happen(event);
        }
        world.come_to_rest();
        let may_hold = |node: &NodeId| {
            let member = world.catalog.members.get(*node);
            member.is_some_and(|member| member.state.may_hold())
        };
        let usable = world.catalog.members.present().filter(|(it, _)| may_hold(it)).count();
        for (partition, group) in &world.groups {
            let plan = &world.catalog.plans[usize::from(partition.0)];
            prop_assert!(same(&plan.voters, &group.voters), "{partition}: {plan:?} {group:?}");
            prop_assert!(plan.moving.is_none());
            prop_assert!(!group.changing, "{}", partition);
            if usable >= REPLICAS {
                prop_assert_eq!(plan.voters.len(), REPLICAS);
                prop_assert!(plan.voters.iter().all(may_hold), "{:?}", plan);
            }
        }
    }
}

fn settled(nodes: u8) -> World {
    let mut world = World::new();
    (0..nodes).for_each(|_| world.join());
    world.come_to_rest();
    world
}

#[test]
fn every_node_leads_its_share_in_the_end() {
    let world = settled(4);
    let mut led: BTreeMap<NodeId, usize> = BTreeMap::new();
    for group in world.groups.values() {
        *led.entry(group.leader).or_default() += 1;
    }
    assert_eq!(led.into_values().collect::<Vec<_>>(), [2; 4]);
}

#[test]
fn a_restart_moves_nothing_and_a_long_absence_moves_replicas_if_there_is_room() {
    for (nodes, looks, moves) in [(4, 19, false), (4, 21, true), (3, 40, false)] {
        let mut world = settled(nodes);
        world.happen(Event::Crash(0));
        let mut moved = false;
        for _ in 0..looks {
            world.look();
            moved |= world.catalog.plans.iter().any(|plan| plan.moving.is_some());
        }
        assert_eq!(moved, moves, "{nodes} nodes, {looks} looks");
    }
}

#[test]
fn a_lost_node_is_replaced_also_where_another_replica_has_to_move() {
    for (lost, leaving) in (0..5).flat_map(|lost| (0..5).map(move |leaving| (lost, leaving))) {
        let mut world = settled(5);
        world.happen(Event::Crash(lost));
        world.happen(Event::Decommission(leaving));
        (0..200).for_each(|_| world.look());
        for plan in &world.catalog.plans {
            let is_whole = plan.voters.iter().filter(|it| world.up[it]).count() == REPLICAS;
            assert!(
                is_whole && same(&plan.voters, &plan.wanted),
                "{lost}, {leaving}: {plan:?}"
            );
        }
    }
}

#[test]
fn a_learner_whose_node_never_comes_back_is_removed() {
    let mut world = settled(3);
    let learns = |world: &World| world.groups.values().any(|it| !it.learners.is_empty());
    world.happen(Event::Join);
    while !learns(&world) {
        world.look();
    }
    world.happen(Event::Crash(3));
    (0..25).for_each(|_| world.look());
    assert!(!learns(&world), "it is still a learner");
    let mut plans = world.catalog.plans.iter();
    assert!(
        plans.all(|plan| plan.moving.is_none()),
        "its move is still in progress"
    );
}

#[test]
fn a_node_that_leaves_loses_every_replica_and_one_that_drains_only_leadership() {
    let mut world = settled(4);
    world.set_state(1, MemberState::Leaving);
    world.set_state(0, MemberState::Draining);
    world.come_to_rest();
    let [drains, leaves] = [1, 2].map(NodeId);
    assert_eq!(world.catalog.held_by(leaves).count(), 0);
    assert_eq!(
        world.catalog.held_by(drains).count(),
        usize::from(PARTITIONS)
    );
    assert!(world.groups.values().all(|group| group.leader != drains));
    let gone = Command::SetState {
        node: leaves,
        state: MemberState::Gone,
    };
    assert_eq!(world.catalog.apply(gone), Reply::Done);
}

#[test]
fn a_draining_node_gives_up_leadership_without_delay() {
    let mut world = settled(3);
    world.set_state(0, MemberState::Draining);
    let mut observed = world.observed();
    for contact in observed.nodes.values_mut() {
        *contact = Contact::Up(Duration::ZERO);
    }
    let steps = steps(&world.catalog, &observed, &Config::default());
    assert!(
        matches!(steps[..], [Step::TransferLeader { .. }]),
        "{steps:?}"
    );
}

#[test]
fn a_node_that_is_unfit_to_lead_keeps_its_leaderships_and_gets_no_further_one() {
    let targets = |world: &World, unfit: &[NodeId]| {
        let mut observed = world.observed();
        observed.unfit_to_lead.extend(unfit);
        let steps = steps(&world.catalog, &observed, &world.config).into_iter();
        Vec::from_iter(steps.map(|step| match step {
            Step::TransferLeader { to, .. } => to,
            other => panic!("{other:?}"),
        }))
    };
    let mut world = settled(3);
    let all = Vec::from_iter(world.up.keys().copied());
    assert_eq!(targets(&world, &all), []);

    let group = world.groups.get_mut(&PartitionId(0)).expect("it is led");
    let wanted = group.leader;
    group.leader = *all.iter().find(|it| **it != wanted).expect("three");
    assert_eq!(targets(&world, &[]), [wanted]);
    assert_eq!(targets(&world, &[wanted]), []);

    let mut world = settled(3);
    world.set_state(0, MemberState::Draining);
    assert_eq!(targets(&world, &[all[1]]), [all[2]]);
    assert_eq!(targets(&world, &[all[2]]), [all[1]]);
    assert_eq!(targets(&world, &all), []);
}

#[test]
fn nodes_that_were_never_observed_cause_no_steps() {
    let world = settled(4);
    let observed = Observed::default();
    assert_eq!(steps(&world.catalog, &observed, &Config::default()), []);
}

#[test]
fn replicas_stay_in_all_zones_while_the_cluster_grows() {
    let mut world = World {
        zones: 3,
        ..World::new()
    };
    (0..3).for_each(|_| world.join());
    world.come_to_rest();
    (0..9).for_each(|_| world.join());
    for _ in 0..100 {
        world.look();
        for group in world.groups.values() {
            let zones = group
                .voters
                .iter()
                .map(|it| world.catalog.members.zone(*it));
            assert_eq!(BTreeSet::from_iter(zones).len(), 3, "{group:?}");
        }
    }
    assert!((1..=12).all(|node| world.catalog.held_by(NodeId(node)).count() == 2));
}

#[test]
fn a_replica_that_is_behind_neither_votes_nor_leads() {
    let next = |world: &World| steps(&world.catalog, &world.observed(), &Config::default());
    let mut world = settled(3);
    let group = world.groups.get_mut(&PartitionId(0)).expect("begun");
    let wanted = std::mem::replace(&mut group.leader, group.voters[1]);
    assert_eq!(next(&world).len(), 1);
    world
        .groups
        .get_mut(&PartitionId(0))
        .expect("begun")
        .behind
        .insert(wanted, 1);
    assert_eq!(next(&world), []);

    let mut world = settled(3);
    world.happen(Event::Join);
    while world.groups.values().all(|it| it.learners.is_empty()) {
        world.look();
    }
    let learning = world
        .groups
        .values_mut()
        .find(|it| !it.learners.is_empty())
        .expect("found");
    (learning.learners, learning.behind) = ([(NodeId(4), Some(1))].into(), [(NodeId(4), 1)].into());
    let switches = |steps: Vec<Step>| {
        steps
            .iter()
            .any(|it| matches!(it, Step::Decide(Command::Switch { .. })))
    };
    assert!(!switches(next(&world)));
    world.groups.values_mut().for_each(|it| it.behind.clear());
    assert!(switches(next(&world)));
}

#[test]
fn a_damaged_replica_does_not_get_the_leadership_back() {
    let next = |world: &World| steps(&world.catalog, &world.observed(), &Config::default());
    let mut world = settled(3);
    let group = world.groups.get_mut(&PartitionId(0)).expect("begun");
    let wanted = std::mem::replace(&mut group.leader, group.voters[1]);
    assert_eq!(next(&world).len(), 1);
    let group = world.groups.get_mut(&PartitionId(0)).expect("begun");
    group.damaged.push(wanted);
    assert_eq!(next(&world), []);
}

#[test]
fn the_last_intact_replica_is_not_removed() {
    let mut world = settled(3);
    let (partition, voters) = (PartitionId(0), world.catalog.plans[0].voters.clone());
    let change = Move {
        add: None,
        remove: Some(voters[2]),
    };
    world.catalog.plans[0].moving = Some((change, Phase::CatchingUp));
    for (damaged, may_switch) in [(&voters[..1], true), (&voters[..2], false)] {
        world.groups.get_mut(&partition).expect("begun").damaged = damaged.to_vec();
        let next = steps(&world.catalog, &world.observed(), &Config::default());
        assert_eq!(next.contains(&switch(partition, None)), may_switch);
    }
}
