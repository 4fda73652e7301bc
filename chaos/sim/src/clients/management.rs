//! Client operations beyond running instances: rewind, restart, purge, forced termination and retention.

use std::time::Duration;

use longhaul_engine::Status;
use longhaul_partition::Clock;
use longhaul_routing::Router;
use longhaul_types::{RetentionAges, RetentionPolicy};
use xxhash_rust::xxh3::xxh3_128;

use super::Client;
use crate::sabotage::Sabotage;
use crate::script_progress::Progress;
use crate::trace_event::{ClientResponse, Request, TraceEvent};
use crate::world::{HUB, World};

impl Client {
    /// Rewinds the instance whenever it has failed, until it completes.
    pub(super) async fn rewind(&mut self, input: &str) {
        while self.await_end().await == Status::Failed {
            let request = Request::Rewind {
                instance: self.story.instance.clone(),
                execution: self.fresh_execution(),
                input: input.to_owned(),
            };
            if self.call(request).await != ClientResponse::Done {
                self.pause(1, 300).await;
            }
        }
    }

    /// Starts the instance again whenever it has ended.
    pub(super) async fn revive(&mut self, input: &str, times: u64, progress: &mut Progress) {
        while progress.steps < times {
            self.await_end().await;
            let request = Request::Restart {
                instance: self.story.instance.clone(),
                execution: self.fresh_execution(),
                input: input.to_owned(),
            };
            if self.call(request).await == ClientResponse::Done {
                progress.steps += 1;
                self.save(progress);
            } else {
                self.pause(1, 300).await;
            }
        }
    }

    /// Returns the id for an execution that the server is to begin. It looks random, because the server derives the id of the
    /// request from the same bytes.
    fn fresh_execution(&self) -> String {
        let number = self.world.number().to_le_bytes();
        format!("{:032x}", xxh3_128(&number))
    }

    pub(super) async fn purge_until_gone(&mut self) {
        let request = Request::Purge {
            instance: self.story.instance.clone(),
        };
        loop {
            match self.call(request.clone()).await {
                ClientResponse::Done | ClientResponse::NotFound => return,
                _ => self.pause(50, 500).await,
            }
        }
    }

    /// Requests a forced termination once. It may be rejected, because the instance may be in a critical section.
    pub(super) async fn force(&mut self) {
        let request = Request::Force {
            instance: self.story.instance.clone(),
        };
        self.call(request).await;
    }
}

/// Runs retention: deletes the instances that ended longer ago than the plan's retention period.
pub(crate) async fn age(world: &World, router: &Router) {
    let age = world.plan().retention;
    let policy = RetentionPolicy::of_every_hub(RetentionAges::same(Some(match world.sabotage() {
        Sabotage::HastyRetention => Duration::ZERO,
        _ => age,
    })));
    let surely = world.clock().now() - age;
    let purged = router.partitions().purge_aged(HUB, &policy, router).await;
    let perhaps = world.clock().now() - age;
    match purged {
        Ok(deleted) => world.note(TraceEvent::Aged {
            surely,
            perhaps,
            deleted,
        }),
        Err(error) => world.broken("retention deletes what is old enough", error.to_string()),
    }
}
