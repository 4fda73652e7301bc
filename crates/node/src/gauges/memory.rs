//! Gauges of the node's memory limit, and of the parts that reject calls when they are full.

use std::sync::Arc;

use longhaul_frontend::MessageMemory;
use longhaul_partition::Memory;
use metrics::gauge;

const LIMIT: &str = "longhaul_memory_limit_bytes";
const MESSAGES: &str = "longhaul_memory_messages_bytes";
const MESSAGES_LIMIT: &str = "longhaul_memory_messages_limit_bytes";
const COMMANDS: &str = "longhaul_memory_commands_bytes";
const WAITING: &str = "longhaul_memory_waiting_bytes";
const WAITING_LIMIT: &str = "longhaul_memory_waiting_limit_bytes";

/// The gauges of one node.
pub(crate) struct MemoryGauges {
    messages: Arc<MessageMemory>,
    partitions: Memory,
}

impl MemoryGauges {
    #[allow(clippy::cast_precision_loss)]
    pub(crate) fn register(limit: u64, messages: Arc<MessageMemory>, partitions: Memory) -> Self {
        gauge!(LIMIT).set(limit as f64);
        gauge!(MESSAGES_LIMIT).set(messages.bytes_max() as f64);
        Self {
            messages,
            partitions,
        }
    }

    /// Sets the gauges to their present values.
    #[allow(clippy::cast_precision_loss)]
    pub(crate) fn refresh(&self) {
        gauge!(MESSAGES).set(self.messages.used() as f64);
        gauge!(COMMANDS).set(self.partitions.commands.used() as f64);
        gauge!(WAITING).set(self.partitions.waiting.used() as f64);
        gauge!(WAITING_LIMIT).set(self.partitions.waiting.bytes_max() as f64);
    }
}
