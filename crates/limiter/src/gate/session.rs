//! A leader's end of its session with the limiter.

use std::hash::Hash;
use std::num::NonZeroU64;
use std::time::Instant;

use super::lane::Permit;
use super::{Gate, PERMIT_LIFETIME, Waiter};
use crate::protocol::{Grant, Report, SessionId, Usage};
use crate::values::QueueName;

/// An open session.
#[derive(Debug)]
pub(super) struct Session {
    limiter: u64,
    id: SessionId,
    /// The sequence number of the next report.
    next: u64,
    is_contended: bool,
}

impl<C: Clone + Eq + Hash, T: Waiter> Gate<C, T> {
    /// Ends the session, if there is one, and drops all unused permits.
    pub fn close(&mut self) {
        self.session = None;
        for number in Vec::from_iter(self.offering.iter().copied()) {
            self.return_permits(number, |_| true);
        }
        self.changed.clear();
        self.lanes.values_mut().for_each(|it| it.changed.clear());
        self.ledger.forget_reports();
    }

    /// Opens a session, and returns its first report. The caller must have confirmed its leadership after it has learnt the
    /// limiter's id.
    pub fn open(&mut self, limiter: u64, id: SessionId) -> Report {
        self.close();
        for (number, lane) in self.lanes.iter_mut().filter(|(_, it)| !it.is_paused) {
            lane.unreported = lane
                .waiting()
                .keys()
                .next()
                .map(|(tenant, ..)| tenant.clone());
            self.changed
                .extend(lane.unreported.is_some().then_some(*number));
        }
        self.session = Some(Session {
            limiter,
            id,
            next: 0,
            is_contended: false,
        });
        self.report(id).expect("just opened")
    }

    /// Returns whether the limiter should get a report now; `None` if the session has ended.
    #[must_use]
    pub fn has_news(&self, id: SessionId) -> Option<bool> {
        self.session.as_ref().filter(|it| it.id == id)?;
        Some(self.has_urgent_news())
    }

    /// Returns the same for any open session.
    #[must_use]
    pub fn has_urgent_news(&self) -> bool {
        let is_news = |it: &Session| {
            self.is_urgent
                || self.ledger.has_grown()
                || (it.is_contended && self.ledger.has_changed())
        };
        self.session.as_ref().is_some_and(is_news)
    }

    /// Sets the task queues that are [crowded](Report::crowded). Returns whether they have changed.
    pub fn set_crowded(&mut self, queues: Vec<QueueName>) -> bool {
        let has_changed = self.crowded != queues;
        self.crowded = queues;
        self.is_urgent |= has_changed;
        has_changed
    }

    /// Returns whether items wait for permits.
    #[must_use]
    pub fn wants_permits(&self) -> bool {
        self.lanes
            .values()
            .any(|it| !it.is_paused && !it.waiting().is_empty())
    }

    /// Returns the next report; `None` if the session has ended. The last one must have received its response.
    pub fn report(&mut self, id: SessionId) -> Option<Report> {
        let session = self.session.as_mut().filter(|it| it.id == id)?;
        let (mut demands, mut budget) = (Vec::new(), Report::WANTS_MAX);
        self.changed.retain(|number| {
            let Some(lane) = self.lanes.get_mut(number) else {
                return false;
            };
            demands.push(lane.demand(*number, &mut budget));
            !lane.changed.is_empty() || lane.unreported.is_some()
        });
        self.is_urgent = !self.changed.is_empty();
        session.next += 1;
        Some(Report {
            limiter: session.limiter,
            sorted_at: self.queues.sorted_at(),
            revision: NonZeroU64::new(self.queues.revision()),
            session: id,
            sequence: session.next - 1,
            // Such a report only asks for the limiter's id, and all usage can be large.
            usage: match session.limiter {
                0 => Vec::new(),
                _ => self.ledger.report(),
            },
            demands,
            crowded: self.crowded.clone(),
        })
    }

    /// Gives the permits of a response to their items. Ignores a response of an earlier session.
    pub fn receive(&mut self, id: SessionId, grants: Vec<Grant>, is_contended: bool, now: Instant) {
        let Some(session) = self.session.as_mut().filter(|it| it.id == id) else {
            return;
        };
        session.is_contended = is_contended;
        let mut served = Vec::with_capacity(grants.len());
        for Grant {
            lane: number,
            tenant,
            tokens,
            passes,
        } in grants
        {
            let Some(lane) = self.lanes.get_mut(&number) else {
                // Without the lane, it is unknown where the limiter counts the permit.
                return self.close();
            };
            let (account, permit) = (
                lane.account(&tenant),
                Usage::of_permit(lane.key.need).with_tokens(tokens),
            );
            self.ledger.granted(&account, permit);
            let first = lane.positions(&tenant).next().cloned();
            let Some((item, position)) = first.and_then(|it| Some((lane.remove(&it)?, it))) else {
                self.ledger.returned(&account, permit);
                self.note_change(number, Some(&tenant));
                continue;
            };
            let expires = now + PERMIT_LIFETIME;
            lane.add_permit(Permit {
                position,
                item,
                expires,
                tokens,
                passes,
            });
            self.offering.insert(number);
            self.woken.push(lane.key.class.clone());
            served.push((number, tenant));
        }
        for (number, tenant) in served {
            let lane = self.lanes.get_mut(&number).expect("it has got a permit");
            // The report can wait until the permit is used or has expired.
            if lane.positions(&tenant).next().is_some() {
                lane.changed.insert(tenant);
                self.changed.insert(number);
            }
        }
    }
}
