//! Each tenant keeps within its instance limit, begins its oldest instance first, and does not wait while it has a free slot.
//!
//! A tenant is *owed* a start while it has a free slot, a connected worker would run its oldest waiting instance, and no pause, seal or
//! change of leaders is under way. It gets the start within [`WAIT_MAX`] if one of its own instances has freed the slot.
//! Otherwise leaders may first have to go through all other tenants, and through the pause of items that were given back.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use longhaul_limiter::DEFAULT_QUEUE;

use super::Invariant;
use super::idle_streams::TAKEOVER;
use super::situation::{Rule, Situation, checked};
use crate::orchestrations::{self, SCHEDULED};
use crate::plan::{Plan, Quirk};
use crate::trace_event::{Arrival, AtWorker, ClientResponse, InjectedFault, Request, TraceEvent};

/// Ends the tenant's name in an instance ID.
pub(crate) const TENANT_SEPARATOR: &str = "-";

const WAIT_MAX: Duration = Duration::from_secs(3);

/// How long a leader may stay with a tenant that makes no progress, before it loads the work of the next one.
const TURN_OF_TENANT: Duration = Duration::from_secs(2);

/// The longest pause of an item that workers keep giving back.
const GIVEN_BACK_PAUSE: Duration = Duration::from_secs(62);

/// Time in which all leaders learn of a new worker.
const INTRODUCTION: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Promise {
    Limit,
    Order,
    Progress,
    Capability,
}

pub(super) fn all(plan: &Plan) -> [Box<dyn Invariant>; 4] {
    use Promise::{Capability, Limit, Order, Progress};
    [Limit, Order, Progress, Capability].map(|promise| {
        let state = State {
            quirks: plan.quirks.clone(),
            ..State::default()
        };
        checked(Tenants(promise, state))
    })
}

struct Tenants(Promise, State);

#[derive(Default)]
struct State {
    quirks: BTreeMap<String, Quirk>,
    tenants: BTreeMap<String, Tenant>,
    streams: BTreeMap<u64, Stream>,
    /// When each start was first requested.
    requested: BTreeMap<String, Duration>,
    /// The instances that a worker has ever got, and those that one has ended.
    offered: BTreeSet<String>,
    ended: BTreeSet<String>,
    is_sealed: bool,
    calm_from: Duration,
}

#[derive(Default)]
struct Tenant {
    /// The acknowledged instances whose first turn no worker has, by the time of their acknowledgment.
    waiting: BTreeSet<(Duration, Start)>,
    /// The instances that may hold a slot, and those that certainly do.
    placed: BTreeMap<String, Option<(Duration, Start)>>,
    begun: BTreeSet<String>,
    /// Whether a slot has become free while it was calm and an instance was waiting.
    has_vacancy: bool,
    owed_since: Option<Duration>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Start {
    instance: String,
    name: &'static str,
}

struct Stream {
    since: Duration,
    rejects: bool,
    has_schedules: bool,
}

fn tenant_of(instance: &str) -> &str {
    let (tenant, _) = instance.split_once(TENANT_SEPARATOR).expect("a tenant");
    tenant
}

fn limit(situation: &Situation) -> usize {
    let definition = situation.definitions(DEFAULT_QUEUE).last();
    let limit = definition.and_then(|it| it.limits_of("any").instances);
    limit.map_or(usize::MAX, |it| it as usize)
}

impl State {
    fn tenant(&mut self, instance: &str) -> &mut Tenant {
        self.tenants.entry(tenant_of(instance).into()).or_default()
    }

    fn is_calm(&self, now: Duration) -> bool {
        !self.is_sealed && now >= self.calm_from
    }

    fn is_rejected(&self, instance: &str) -> bool {
        matches!(self.quirks.get(instance), Some(Quirk::Rejected(_)))
    }

    fn has_worker(&self, start: &Start) -> bool {
        let prefers = start.name == SCHEDULED && self.streams.values().any(|it| it.has_schedules);
        self.streams.values().any(|it| {
            (it.has_schedules || !prefers) && !(it.rejects && self.is_rejected(&start.instance))
        })
    }

    fn check_order(&self, situation: &Situation, item: &Arrival) -> Result<(), String> {
        let tenant = self.tenants.get(tenant_of(&item.instance));
        let mut waiting = tenant.into_iter().flat_map(|it| &it.waiting);
        let older = waiting.find(|(acknowledged, it)| {
            *acknowledged < self.requested[&item.instance] && !self.offered.contains(&it.instance)
        });
        // With more slots, the permits of two starts may be used in either order.
        let is_ordered = limit(situation) == 1 && self.is_calm(situation.now);
        match older.filter(|_| is_ordered && !self.offered.contains(&item.instance)) {
            Some((_, older)) => Err(format!("{} begins before {older:?}", item.instance)),
            None => Ok(()),
        }
    }

    fn check_capability(&self, now: Duration, item: &Arrival) -> Result<(), String> {
        let is_better = |it: &Stream| it.has_schedules && it.since + INTRODUCTION < now;
        let lacks = self
            .streams
            .get(&item.stream)
            .is_some_and(|it| !it.has_schedules);
        if item.name == SCHEDULED && lacks && self.streams.values().any(is_better) {
            return Err(format!("{item:?} goes to a worker without schedules"));
        }
        Ok(())
    }

    fn check_progress(&mut self, situation: &Situation) -> Result<(), String> {
        let (now, lap) = (situation.now, TURN_OF_TENANT * self.tenants.len() as u32);
        let mut definitions = situation.definitions(DEFAULT_QUEUE).iter();
        let is_open = self.is_calm(now) && definitions.all(|it| it.pause.is_none());
        for name in Vec::from_iter(self.tenants.keys().cloned()) {
            let tenant = &self.tenants[&name];
            let has_room = tenant.placed.len() < limit(situation) && is_open;
            let oldest = tenant.waiting.first().map(|(_, it)| it);
            let owed = oldest.filter(|it| has_room && self.has_worker(it));
            let since = tenant.owed_since.unwrap_or(now);
            if let Some(start) = owed {
                let wait_max = match (self.is_rejected(&start.instance), tenant.has_vacancy) {
                    (true, _) => WAIT_MAX + lap + GIVEN_BACK_PAUSE,
                    (false, true) => WAIT_MAX,
                    (false, false) => WAIT_MAX + lap,
                };
                if now - since > wait_max {
                    return Err(format!("{start:?} is owed its slot since {since:?}"));
                }
            }
            let is_owed = owed.is_some();
            let tenant = self.tenants.get_mut(&name).expect("just listed");
            tenant.owed_since = is_owed.then_some(since);
            tenant.has_vacancy &= is_owed;
        }
        Ok(())
    }

    fn observe(&mut self, situation: &Situation, moment: &TraceEvent) {
        let now = situation.now;
        match moment {
            TraceEvent::Asked {
                request: Request::Start { instance, .. },
                ..
            } => drop(self.requested.entry(instance.clone()).or_insert(now)),
            TraceEvent::Responded {
                request: Request::Start {
                    instance, input, ..
                },
                response: ClientResponse::Done,
                ..
            } if !self.offered.contains(instance) => {
                let start = Start {
                    instance: instance.clone(),
                    name: orchestrations::name(input),
                };
                self.tenant(instance).waiting.insert((now, start));
            }
            TraceEvent::AtWorker(event) => self.observe_worker(situation, event),
            TraceEvent::TurnTaken { instance, .. } if !self.ended.contains(instance) => {
                self.tenant(instance).begun.insert(instance.clone());
            }
            TraceEvent::TurnDone {
                instance,
                ends: true,
                ..
            } => {
                self.ended.insert(instance.clone());
                let tenant = self.tenant(instance);
                tenant.has_vacancy |= tenant.placed.len() == limit(situation);
                tenant.placed.remove(instance);
                tenant.begun.remove(instance);
            }
            TraceEvent::Leads { .. } | TraceEvent::InjectedFault(InjectedFault::Split(..)) => {
                self.calm_from = now + TAKEOVER;
            }
            TraceEvent::InjectedFault(InjectedFault::Sealed) => self.is_sealed = true,
            TraceEvent::InjectedFault(InjectedFault::Unsealed) => {
                (self.is_sealed, self.calm_from) = (false, now + TAKEOVER);
            }
            _ => {}
        }
    }

    fn observe_worker(&mut self, situation: &Situation, event: &AtWorker) {
        match *event {
            AtWorker::Opens {
                stream,
                rejects,
                has_schedules,
                ..
            } => {
                let opened = Stream {
                    since: situation.now,
                    rejects,
                    has_schedules,
                };
                self.streams.insert(stream, opened);
            }
            AtWorker::Stops { stream } => drop(self.streams.remove(&stream)),
            AtWorker::Gets(ref item) if item.is_first_turn => {
                self.offered.insert(item.instance.clone());
                let tenant = self.tenant(&item.instance);
                let mut waiting = tenant.waiting.iter();
                let start = waiting
                    .find(|(_, it)| it.instance == item.instance)
                    .cloned();
                let start = start.and_then(|it| tenant.waiting.take(&it));
                tenant.placed.entry(item.instance.clone()).or_insert(start);
                (tenant.owed_since, tenant.has_vacancy) = (None, false);
            }
            AtWorker::Releases {
                delivery,
                is_given_back: true,
            } => {
                let item = &situation.in_hand[&delivery].item;
                let mut others = situation.in_hand.values().map(|it| &it.item);
                let is_elsewhere =
                    others.any(|it| it.instance == item.instance && it.delivery != delivery);
                let has_ended = self.ended.contains(&item.instance);
                let tenant = self.tenant(&item.instance);
                if !is_elsewhere && !has_ended && !tenant.begun.contains(&item.instance) {
                    let start = tenant.placed.remove(&item.instance);
                    tenant.waiting.extend(start.flatten());
                }
            }
            _ => {}
        }
    }
}

impl Rule for Tenants {
    fn name(&self) -> &'static str {
        match self.0 {
            Promise::Limit => "the limit for the instances of a tenant holds",
            Promise::Order => "the instances of a tenant begin oldest first",
            Promise::Progress => "a tenant with a free slot gets it",
            Promise::Capability => "work goes to a worker with the capability that it needs",
        }
    }

    fn judge(&mut self, situation: &Situation, moment: &TraceEvent) -> Result<(), String> {
        let Self(promise, state) = self;
        if let TraceEvent::AtWorker(AtWorker::Gets(item)) = moment {
            match promise {
                Promise::Order if item.is_first_turn => state.check_order(situation, item)?,
                Promise::Capability => state.check_capability(situation.now, item)?,
                _ => {}
            }
        }
        state.observe(situation, moment);
        let mut tenants = state.tenants.values();
        match tenants.find(|it| *promise == Promise::Limit && it.begun.len() > limit(situation)) {
            Some(tenant) => Err(format!("{:?} run", tenant.begun)),
            None => Ok(()),
        }
    }

    fn pass_time(&mut self, situation: &Situation) -> Result<(), String> {
        match self.0 {
            Promise::Progress => self.1.check_progress(situation),
            _ => Ok(()),
        }
    }
}
