//! Runs the activities of a hub, in plain tests and in asynchronous ones.

use std::thread;

use tokio::runtime::{Builder, Handle, Runtime};

/// A runtime that is started for the first activity that is not faked.
#[derive(Default)]
pub(super) struct ActivityRuntime(Option<Runtime>);

impl ActivityRuntime {
    pub(super) fn block_on<T: Send>(&mut self, activity: impl Future<Output = T> + Send) -> T {
        let runtime = self.0.get_or_insert_with(|| {
            let mut builder = Builder::new_current_thread();
            builder
                .enable_all()
                .build()
                .expect("the system starts a runtime")
        });
        if Handle::try_current().is_err() {
            return runtime.block_on(activity);
        }
        // Tokio rejects to run one runtime on a thread of another.
        let ran = thread::scope(|scope| scope.spawn(|| runtime.block_on(activity)).join());
        ran.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}

impl Drop for ActivityRuntime {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}
