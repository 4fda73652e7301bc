//! Clients of cron schedules. They keep no progress, because the schedule's state shows how far they are.

use longhaul_cron::{Changes, Overlap, Request, Schedule, Second, entity_id, run_id};
use longhaul_engine::{InstanceKey, Status};
use longhaul_partition::Clock;
use longhaul_proto::sidecar::SignalEntityRequest;

use super::{Client, key_of};
use crate::orchestrations;
use crate::sabotage::Sabotage;
use crate::world::HUB;

const PROMISE: &str = "a schedule loses no run";

/// How long a schedule lasts, by the clients' clock.
const SECONDS: i64 = 8;

impl Client {
    /// Creates the schedule, waits until it has nothing left to do, and checks that every due time is accounted for.
    pub(super) async fn schedule(&mut self, input: &str, overlap: Overlap) {
        let schedule = loop {
            match self.read_schedule().await {
                Some(None) => self.create_schedule(input, overlap).await,
                Some(Some(schedule)) if self.has_ended(&schedule).await => break schedule,
                Some(Some(_)) | None => {}
            }
            self.pause(100, 500).await;
        };
        let end = schedule.settings.end_at.expect("it was given one");
        let due = (schedule.created_at.0 + 1..=end.0).map(Second);
        let mut missing = Vec::from_iter(due.map(|due| run_id(&schedule.id, due)));
        let (due_times, mut runs) = (missing.len() as u64, 0);
        // A run does not exist until its start has left the outbox.
        loop {
            for run in std::mem::take(&mut missing) {
                match self.has_completed(&run).await {
                    true => runs += 1,
                    false => missing.push(run),
                }
            }
            if runs >= schedule.started {
                break;
            }
            self.pause(100, 500).await;
        }
        let left_out = match overlap {
            Overlap::Skip => schedule.skipped + schedule.missed,
            Overlap::Queue | Overlap::Allow => 0,
        };
        if (runs, runs + left_out) != (schedule.started, due_times) {
            let text = format!("{runs} of {due_times} due times have a run: {schedule:?}");
            self.world.broken(PROMISE, text);
        }
        if schedule.skipped > 0 {
            self.world.count("scheduled run skipped");
        }
    }

    fn schedule_key(&self) -> InstanceKey {
        InstanceKey::new(HUB, entity_id(&self.story.instance))
    }

    /// Returns `None` if the read fails.
    async fn read_schedule(&self) -> Option<Option<Schedule>> {
        let key = self.schedule_key();
        let entity = self.frontend.router.client(&key).entity(&key, false).await;
        Some(entity.ok()?.and_then(|it| Schedule::parse(&it.state?)))
    }

    /// Asks for the schedule once. A repeated request is rejected, and so is one whose end a node's clock has passed.
    async fn create_schedule(&self, input: &str, overlap: Overlap) {
        let overlap = match (self.world.sabotage(), overlap) {
            (Sabotage::IgnoredOverlapPolicy, _) => Overlap::Allow,
            (Sabotage::SkippedInsteadOfQueued, Overlap::Queue) => Overlap::Skip,
            _ => overlap,
        };
        let request = Request::Create(Changes {
            cron: Some("* * * * * *".to_owned()),
            orchestration: Some(orchestrations::name(input).to_owned()),
            input: Some(input.to_owned()),
            end_at: Some(Second(self.world.clock().now().seconds + SECONDS)),
            overlap: Some(overlap),
            ..Changes::default()
        });
        let (name, input) = request.signal();
        let signal = SignalEntityRequest {
            instance_id: self.schedule_key().id.to_string(),
            name: name.to_owned(),
            input,
            ..SignalEntityRequest::default()
        };
        drop(self.frontend.stub().signal_entity(signal).await);
    }

    /// Returns whether a schedule starts no more runs, and has no signals left that would disturb the rest of the cluster.
    async fn has_ended(&self, schedule: &Schedule) -> bool {
        if schedule.queued().next().is_some() {
            self.world.count("scheduled run queued");
            return false;
        }
        if schedule.next_run_at.or(schedule.pending).is_some() || !self.world.healed() {
            return false;
        }
        let key = self.schedule_key();
        let inspected = self.frontend.router.client(&key).inspect(&key).await;
        inspected.is_ok_and(|it| it.is_some_and(|it| it.record.scheduled_start.is_none()))
    }

    async fn has_completed(&self, run: &str) -> bool {
        let key = key_of(run);
        let view = self.frontend.router.client(&key).view(&key).await;
        view.is_ok_and(|it| it.is_some_and(|it| it.status == Status::Completed))
    }
}
