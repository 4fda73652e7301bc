//! Gauges of the node's memory limit, and of the memory for messages.

use std::sync::Arc;

use longhaul_frontend::MessageMemory;
use metrics::{Gauge, gauge};

const LIMIT: &str = "longhaul_memory_limit_bytes";
const MESSAGES: &str = "longhaul_memory_messages_bytes";
const MESSAGES_LIMIT: &str = "longhaul_memory_messages_limit_bytes";

/// The gauges of one node.
pub(crate) struct MemoryGauges {
    messages: Arc<MessageMemory>,
    used: Gauge,
}

impl MemoryGauges {
    #[allow(clippy::cast_precision_loss)]
    pub(crate) fn register(limit: u64, messages: Arc<MessageMemory>) -> Self {
        gauge!(LIMIT).set(limit as f64);
        gauge!(MESSAGES_LIMIT).set(messages.bytes_max() as f64);
        Self {
            messages,
            used: gauge!(MESSAGES),
        }
    }

    /// Sets the gauge to its present value.
    #[allow(clippy::cast_precision_loss)]
    pub(crate) fn refresh(&self) {
        self.used.set(self.messages.used() as f64);
    }
}
