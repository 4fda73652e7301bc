//! The threads on which orchestrations and entities run. tokio's blocking pool does not do, because its threads are inside
//! the runtime.

use std::collections::VecDeque;
use std::num::NonZeroUsize;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;

use tokio::sync::oneshot;

type Job = Box<dyn FnOnce() + Send>;

/// One thread for each core. They end when this is dropped.
pub(super) struct Threads(Arc<Shared>);

#[derive(Default)]
struct Shared {
    queue: Mutex<Queue>,
    grown: Condvar,
}

#[derive(Default)]
struct Queue {
    /// Bounded by the worker's concurrency.
    jobs: VecDeque<Job>,
    sleeping: usize,
    /// Whether a thread was woken and has not taken a job yet. Most jobs take less time than waking a thread, so only
    /// that thread wakes the next one.
    waking: bool,
    closed: bool,
}

impl Threads {
    pub(super) fn start() -> Self {
        let shared = Arc::<Shared>::default();
        for _ in 0..thread::available_parallelism().map_or(1, NonZeroUsize::get) {
            let shared = shared.clone();
            let thread = thread::Builder::new().name("orchestrations".to_owned());
            let work = move || {
                while let Some(job) = shared.next_job() {
                    drop(catch_unwind(AssertUnwindSafe(job)));
                }
            };
            thread.spawn(work).expect("the system starts a thread");
        }
        Self(shared)
    }

    /// Runs `work` on one of the threads. Returns `None` if it panics.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let (sender, result) = oneshot::channel();
        self.0.push(Box::new(move || drop(sender.send(work()))));
        result.await.ok()
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        self.0.lock().closed = true;
        self.0.grown.notify_all();
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn push(&self, job: Job) {
        let mut queue = self.lock();
        queue.jobs.push_back(job);
        self.wake_one(queue);
    }

    /// Waits for a job. Returns `None` when the thread has to end.
    fn next_job(&self) -> Option<Job> {
        let mut queue = self.lock();
        while queue.jobs.is_empty() && !queue.closed {
            queue.sleeping += 1;
            queue = self
                .grown
                .wait(queue)
                .unwrap_or_else(PoisonError::into_inner);
            queue.sleeping -= 1;
            queue.waking = false;
        }
        let job = queue.jobs.pop_front();
        self.wake_one(queue);
        job
    }

    fn wake_one(&self, mut queue: MutexGuard<'_, Queue>) {
        if !queue.jobs.is_empty() && queue.sleeping > 0 && !queue.waking {
            queue.waking = true;
            drop(queue);
            self.grown.notify_one();
        }
    }
}
