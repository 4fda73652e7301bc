//! Simulated clients. Each follows one script across all processes of the node, and records which of its calls were
//! acknowledged.

mod calls;
mod export;
mod management;
mod queries;
mod reads;
mod schedules;
mod signals;

use longhaul_engine::{InstanceKey, Status};
use longhaul_partition::Clock;
use longhaul_types::{InstanceId, Timestamp};

use self::calls::Reuse;
use crate::frontend::Frontend;
use crate::orchestrations::LAST;
use crate::plan::{ClientOp, ClientScript, Numbered, Quirk};
use crate::rng::Rng;
use crate::sabotage::{self, Sabotage};
use crate::script_progress::{Progress, Stories};
use crate::trace_event::{ClientResponse, Request, TraceEvent};
use crate::world::{HUB, World};

pub(crate) use export::{Export, check_export};
pub(crate) use management::age;
pub(crate) use queries::list;
pub(crate) use reads::{look, look_at_entity};

/// A client, for as long as one process of the node lives.
pub(crate) struct Client {
    pub(crate) world: World,
    pub(crate) frontend: Frontend,
    pub(crate) rng: Rng,
    pub(crate) story: ClientScript,
    /// Index of the client's script in the plan.
    pub(crate) number: usize,
    pub(crate) stories: Stories,
}

impl Client {
    /// Continues the script from where it stopped.
    pub(crate) async fn live(mut self) {
        let mut progress = self.stories.progress(self.number);
        let wait = self
            .story
            .begins
            .saturating_sub(self.world.clock().elapsed());
        tokio::time::sleep(wait).await;
        while self
            .story
            .after
            .is_some_and(|it| !self.stories.progress(it).started)
        {
            self.pause(50, 100).await;
        }
        match self.story.deed.clone() {
            ClientOp::Run { input, delay } => {
                if progress.not_before.is_none() {
                    progress.not_before = delay.map(|delay| self.world.clock().now() + delay);
                }
                self.start_until_done(&input, &mut progress).await;
            }
            ClientOp::Launch { input } => {
                self.start_until_done(&input, &mut progress).await;
                if self.world.plan().quirks.get(&self.story.instance) == Some(&Quirk::Suspended) {
                    self.suspend_first_turn(&mut progress).await;
                }
                return self.done(&mut progress);
            }
            ClientOp::Pester { input } => {
                self.start_until_done(&input, &mut progress).await;
                self.pester(&mut progress).await;
            }
            ClientOp::End { input, force } => {
                self.start_until_done(&input, &mut progress).await;
                self.end(force, &mut progress).await;
            }
            ClientOp::Tell { events } => {
                self.tell(events, &mut progress).await;
                return self.done(&mut progress);
            }
            ClientOp::Replace { input, times } => self.replace(&input, times, &mut progress).await,
            ClientOp::Rewind { input } => {
                self.start_until_done(&input, &mut progress).await;
                self.rewind(&input).await;
            }
            ClientOp::Revive { input, times } => {
                self.start_until_done(&input, &mut progress).await;
                self.revive(&input, times, &mut progress).await;
            }
            ClientOp::Purge { input } => {
                self.start_until_done(&input, &mut progress).await;
                if !progress.tried {
                    self.await_end().await;
                    progress.tried = true;
                    self.save(&progress);
                }
                self.purge_until_gone().await;
                self.look().await;
                return self.done(&mut progress);
            }
            ClientOp::Signal { sayings } => {
                self.signal_all(&sayings, &mut progress).await;
                return self.done(&mut progress);
            }
            ClientOp::Wipe { rounds } => {
                self.wipe(rounds, &mut progress).await;
                return self.done(&mut progress);
            }
            ClientOp::Schedule { input, overlap } => {
                self.schedule(&input, overlap).await;
                return self.done(&mut progress);
            }
            ClientOp::Query { times } => {
                self.query(times, &mut progress).await;
                return self.done(&mut progress);
            }
        }
        self.await_end().await;
        export::resume(&self.world, &self.frontend).await;
        self.done(&mut progress);
    }

    fn done(&self, progress: &mut Progress) {
        progress.done = true;
        self.save(progress);
    }

    async fn query(&mut self, times: u64, progress: &mut Progress) {
        while progress.steps < times {
            progress.steps += 1;
            self.save(progress);
            self.pause(0, 3_000).await;
            let wanted = queries::wanted(&mut self.rng);
            queries::read(&self.world, &self.frontend, wanted, &mut self.rng).await;
        }
    }

    fn execution(&self, generation: u64) -> String {
        format!(
            "{:08x}{generation:08x}{:016x}",
            self.number,
            self.world.plan().seed
        )
    }

    fn start_request(
        &self,
        input: &str,
        generation: u64,
        not_before: Option<Timestamp>,
    ) -> Request {
        Request::Start {
            instance: self.story.instance.clone(),
            execution: self.execution(generation),
            input: input.to_owned(),
            not_before,
        }
    }

    async fn start_until_done(&mut self, input: &str, progress: &mut Progress) {
        self.save(progress);
        while !progress.started {
            let request = self.start_request(input, 0, progress.not_before);
            match self.call(request).await {
                ClientResponse::Done => progress.started = true,
                ClientResponse::NotDone | ClientResponse::Unknown => self.pause(1, 300).await,
                // The invariants judge this response.
                ClientResponse::Exists | ClientResponse::NotFound | ClientResponse::Ended => {
                    self.pause(100, 1_000).await
                }
            }
            self.save(progress);
        }
        self.look().await;
    }

    async fn pester(&mut self, progress: &mut Progress) {
        while progress.steps < 6 && !self.world.healed() {
            self.pause(10, 900).await;
            progress.steps += 1;
            self.save(progress);
            let instance = self.story.instance.clone();
            let request = match self.rng.percent(50) {
                true => Request::Suspend { instance },
                false => Request::Resume { instance },
            };
            self.call(request).await;
            self.look().await;
        }
        let instance = self.story.instance.clone();
        self.until_done(Request::Resume { instance }, progress)
            .await;
    }

    /// Suspends and resumes the instance as soon as its first turn is at a worker.
    async fn suspend_first_turn(&mut self, progress: &mut Progress) {
        let instance = self.story.instance.clone();
        while !self.world.deliveries().has_begun(&instance) {
            self.pause(100, 300).await;
        }
        let resume = Request::Resume {
            instance: instance.clone(),
        };
        if !progress.tried {
            progress.tried = true;
            self.save(progress);
            self.world.count("first turn suspended");
            self.call(Request::Suspend { instance }).await;
        }
        self.until_done(resume.clone(), progress).await;
        // A suspension without a response may be applied later.
        while !self.world.healed() || self.call(resume.clone()).await != ClientResponse::Done {
            self.pause(1_000, 1_000).await;
        }
    }

    async fn end(&mut self, force: bool, progress: &mut Progress) {
        self.pause(0, 2_000).await;
        if force {
            self.force().await;
        }
        let request = Request::Terminate {
            instance: self.story.instance.clone(),
            recurse: true,
        };
        self.until_done(request, progress).await;
    }

    async fn tell(&mut self, events: u64, progress: &mut Progress) {
        let sender = format!("client-{}", self.number);
        while progress.steps < events {
            let payload = format!("{sender}/{}", progress.steps);
            let request = Request::Raise {
                instance: self.story.instance.clone(),
                payload,
            };
            // Saved before the call, because an event has no id: a call without a response must not be repeated.
            let retry = progress.clone();
            progress.steps += 1;
            self.save(progress);
            match self.call(request).await {
                ClientResponse::NotFound => {
                    *progress = retry;
                    self.pause(100, 500).await;
                }
                _ => self.pause(0, 400).await,
            }
        }
        let last = Request::Raise {
            instance: self.story.instance.clone(),
            payload: format!("{sender}/{LAST}"),
        };
        self.until_done(last, progress).await;
    }

    /// Starts the instance again and again, whether it has ended or not.
    async fn replace(&mut self, input: &Numbered, times: u64, progress: &mut Progress) {
        while progress.steps < times {
            progress.steps += 1;
            self.save(progress);
            let request = self.start_request(&input.at(progress.steps), progress.steps, None);
            let reuse: Reuse = match self.rng.below(4) {
                0 => None,
                1 => Some(&[]),
                2 => Some(&[Status::Completed, Status::Terminated]),
                _ => Some(&[
                    Status::Pending,
                    Status::Running,
                    Status::Completed,
                    Status::Failed,
                    Status::Terminated,
                ]),
            };
            self.call_with(request, reuse).await;
            self.look().await;
            self.pause(0, 1_500).await;
        }
        let request = self.start_request(&input.at(times + 1), 0, None);
        while !progress.closed {
            match self.call(request.clone()).await {
                ClientResponse::Done | ClientResponse::Exists => progress.closed = true,
                _ => self.pause(50, 500).await,
            }
            self.save(progress);
        }
    }

    async fn until_done(&mut self, request: Request, progress: &mut Progress) {
        while !progress.closed {
            // An attempt without a response may have ended the instance.
            let response = self.call(request.clone()).await;
            progress.closed = matches!(response, ClientResponse::Done | ClientResponse::Ended);
            self.save(progress);
            if !progress.closed {
                self.pause(50, 500).await;
            }
        }
    }

    fn save(&self, progress: &Progress) {
        self.stories.save(self.number, progress);
    }

    async fn pause(&mut self, low: u64, high: u64) {
        tokio::time::sleep(self.rng.millis(low, high)).await;
    }

    fn key(&self) -> InstanceKey {
        key_of(&self.story.instance)
    }

    /// Starts the instance and waits for its end, without the reads of a script. Returns whether it has completed.
    pub(crate) async fn run_once(mut self, input: &str) -> bool {
        self.call(self.start_request(input, 0, None)).await;
        let ended = reads::wait_for_end(&self.frontend, &self.story.instance).await;
        ended == Some(Status::Completed)
    }

    async fn call(&mut self, request: Request) -> ClientResponse {
        self.call_with(request, None).await
    }

    async fn call_with(&mut self, request: Request, reuse: Reuse) -> ClientResponse {
        let call = self.world.number();
        self.world.note(TraceEvent::Asked {
            call,
            request: request.clone(),
        });
        let sabotage = self.world.sabotage();
        let sent = sabotage::altered(sabotage, request.clone(), call);
        let sending = calls::send(self.frontend.stub(), sent, reuse);
        let is_signal = matches!(request, Request::Signal { due: None, .. });
        let response = match sabotage {
            Sabotage::EarlyResponse => {
                tokio::spawn(sending);
                ClientResponse::Done
            }
            Sabotage::LostSignal if is_signal && self.rng.percent(30) => ClientResponse::Done,
            _ => sending.await,
        };
        self.world.note(TraceEvent::Responded {
            call,
            request,
            response,
        });
        response
    }

    /// Reads the instance and its history.
    async fn look(&self) {
        look(&self.world, &self.frontend, &self.story.instance).await;
    }

    /// Resumes the instance again if the script suspends it. In a cluster, a Suspend call that got no response may have
    /// been applied after the last Resume.
    async fn resume_again(&mut self) {
        if self.world.plan().alone || !matches!(self.story.deed, ClientOp::Pester { .. }) {
            return;
        }
        let instance = self.story.instance.clone();
        self.call(Request::Resume { instance }).await;
    }

    /// Waits for the instance's end. Returns its final status.
    async fn await_end(&mut self) -> Status {
        loop {
            let timeout = self.rng.millis(200, 5_000);
            let waiting = reads::wait_for_end(&self.frontend, &self.story.instance);
            let waited = tokio::time::timeout(timeout, waiting).await;
            self.look().await;
            match waited {
                Ok(Some(status)) => return status,
                Ok(None) => self.pause(10, 100).await,
                Err(_) => self.resume_again().await,
            }
        }
    }
}

/// Returns the key of an instance.
pub(crate) fn key_of(instance: &str) -> InstanceKey {
    InstanceKey::new(HUB, InstanceId::trusted(instance))
}
