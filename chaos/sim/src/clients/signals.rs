//! Clients of entities. They repeat each signal with the same request id until it is acknowledged.

use std::time::Duration;

use longhaul_partition::Clock;
use xxhash_rust::xxh3::xxh3_128;

use super::{Client, reads};
use crate::entities;
use crate::plan::OrchestrationStep;
use crate::replay::entities::guid;
use crate::script_progress::Progress;
use crate::trace_event::{ClientResponse, Request, Said};

/// Percentage of signals that are sent once more after they were acknowledged, as a transport does that lost the
/// response.
const REPEATED_PERCENT: u64 = 15;

impl Client {
    pub(super) async fn signal_all(
        &mut self,
        sayings: &[OrchestrationStep],
        progress: &mut Progress,
    ) {
        while let Some(saying) = sayings.get(usize::try_from(progress.steps).expect("few")) {
            self.signal_until_done(&saying.said, saying.delay, progress)
                .await;
            progress.steps += 1;
            self.save(progress);
            self.look_at_entity().await;
            self.pause(0, 500).await;
        }
        let delayed: Vec<&str> = sayings
            .iter()
            .filter(|it| it.delay.is_some() && it.said.name != "fail")
            .map(|it| it.said.tag.as_str())
            .collect();
        while !(self.are_applied(&delayed).await && self.nothing_is_scheduled().await) {
            self.pause(100, 800).await;
        }
    }

    /// Signals an entity and purges it between rounds. The signals after the last purge stay.
    pub(super) async fn wipe(&mut self, rounds: u64, progress: &mut Progress) {
        const ROUND: u64 = 4;
        while progress.steps < rounds * ROUND + 2 {
            if progress.steps % ROUND == ROUND - 1 {
                self.purge_until_gone().await;
            } else {
                let said = Said {
                    name: "add",
                    tag: format!("client-{}/{}", self.number, progress.steps),
                    whom: None,
                };
                self.signal_until_done(&said, None, progress).await;
            }
            progress.steps += 1;
            self.save(progress);
            self.look_at_entity().await;
            self.pause(0, 300).await;
        }
    }

    async fn signal_until_done(
        &mut self,
        said: &Said,
        delay: Option<Duration>,
        progress: &mut Progress,
    ) {
        let mut again = progress.tried;
        if !again {
            progress.tried = true;
            progress.not_before = delay.map(|delay| self.world.clock().now() + delay);
            self.save(progress);
        }
        let mut wanted = 1 + u64::from(self.rng.percent(REPEATED_PERCENT));
        while wanted > 0 {
            let request = Request::Signal {
                entity: self.story.instance.clone(),
                request: guid(xxh3_128(said.tag.as_bytes())),
                said: said.clone(),
                due: progress.not_before,
                again,
            };
            again = true;
            match self.call(request).await {
                ClientResponse::Done => wanted -= 1,
                _ => self.pause(1, 300).await,
            }
        }
        progress.tried = false;
    }

    async fn are_applied(&mut self, tags: &[&str]) -> bool {
        if tags.is_empty() {
            return true;
        }
        let state = self.look_at_entity().await.unwrap_or_default();
        let applied: Vec<&str> = entities::applied(&state).map(|it| it.tag).collect();
        tags.iter().all(|tag| applied.contains(tag))
    }

    /// Returns whether no operation is scheduled for later. The entity's state does not show this, because an operation
    /// that fails leaves no entry.
    async fn nothing_is_scheduled(&self) -> bool {
        let key = self.key();
        let inspected = self.frontend.router.client(&key).inspect(&key).await;
        inspected.is_ok_and(|it| it.is_none_or(|it| it.record.scheduled_start.is_none()))
    }

    async fn look_at_entity(&self) -> Option<String> {
        let sight = reads::look_at_entity(&self.world, &self.frontend, &self.story.instance);
        sight.await.state
    }
}
