//! An activity that reports when it runs, and ends only when the scenario lets it.

use longhaul_client::worker::{Activity, ActivityCall};
use tokio::sync::watch;

/// Controls such activities. It is closed at first. Clones share the state.
#[derive(Debug, Clone)]
pub(crate) struct Gate {
    arrived: watch::Sender<usize>,
    is_open: watch::Sender<bool>,
}

impl Gate {
    pub(crate) fn closed() -> Self {
        Self {
            arrived: watch::Sender::new(0),
            is_open: watch::Sender::new(false),
        }
    }

    /// Returns an activity that returns its input once the gate is open.
    pub(crate) fn activity(&self) -> impl Activity + use<> {
        let gate = self.clone();
        move |call: ActivityCall| {
            let gate = gate.clone();
            async move {
                gate.arrived.send_modify(|count| *count += 1);
                let mut is_open = gate.is_open.subscribe();
                // Cannot fail, because the gate owns the sender.
                let _ = is_open.wait_for(|is_open| *is_open).await;
                Ok(call.input)
            }
        }
    }

    /// Waits until the activity was started `times` times.
    pub(crate) async fn arrived(&self, times: usize) {
        let mut arrived = self.arrived.subscribe();
        // Cannot fail, because the gate owns the sender.
        let _ = arrived.wait_for(|count| *count >= times).await;
    }

    /// Returns how often the activity was started.
    pub(crate) fn arrivals(&self) -> usize {
        *self.arrived.borrow()
    }

    /// Lets present and later activities end.
    pub(crate) fn open(&self) {
        self.is_open.send_replace(true);
    }
}
