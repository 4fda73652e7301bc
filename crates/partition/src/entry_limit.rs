//! Enforces the rule that a log entry needs at most [`Config::entry_memory_max`], by the estimates of [`footprint`].
//!
//! | command | if it needs more |
//! |---|---|
//! | a turn | its orchestration fails, because the worker would send the same again |
//! | an entity batch | its operations run one at a time, and one that is still too large fails |
//! | one that [depends on the state](footprint::depends_on_state) | it is rejected |
//! | a delivery | its first messages are proposed, and the sender repeats the others |
//!
//! All other commands have one payload, or are divided by their source: see [`crate::deletion`].

use bytes::Bytes;
use longhaul_engine::command::CompleteBatch;
use longhaul_engine::history::event;
use longhaul_engine::{Command, Tables, footprint};

use crate::config::Config;
use crate::errors::ProposeError;
use crate::memory::FullBudget;

/// The type of the failure of an orchestration or operation whose result needs too much memory.
pub(crate) const FAILURE: &str = "ResultTooLarge";

/// Checks a command that is about to be proposed, and shortens a delivery. Returns its memory if that depends on the state, and
/// otherwise 0.
///
/// # Errors
/// [`ProposeError::MemoryFull`]. If storage cannot be read, the command is accepted, and applying it will report the error.
pub(crate) fn admit(
    config: &Config,
    tables: &mut dyn Tables,
    command: &mut Command,
) -> Result<usize, ProposeError> {
    if let Command::Deliver { messages, .. } = command {
        let len = footprint::delivery_len(tables, messages).unwrap_or(1);
        messages.truncate(len);
    }
    if !footprint::depends_on_state(command) {
        return Ok(0);
    }
    let max = config.entry_memory_max;
    let needed = footprint::estimate(tables, command).unwrap_or(0);
    if needed > max {
        return Err(FullBudget::Entry { needed, max }.reject());
    }
    Ok(needed)
}

/// Returns the message of the failure for a worker's result that needs this much memory; `None` if it fits.
pub(crate) fn excess(config: &Config, needed: usize) -> Option<String> {
    let max = config.entry_memory_max;
    (needed > max).then(|| {
        format!(
            "storing this result would take about {} MiB of memory, but memory.limit allows {} MiB for one change; start less \
             work at once, use smaller payloads and tags, or raise memory.limit",
            needed.div_ceil(1 << 20),
            max >> 20
        )
    })
}

/// Returns whether a turn waits for the others of its kind on this node, because its children inherit tags that need this much memory.
/// The budget for messages does not limit the number of such turns, since their messages are small.
pub(crate) fn must_be_alone(config: &Config, inherited: usize) -> bool {
    let max = config.entry_memory_max;
    inherited > max / 32 && inherited <= max
}

/// Returns the encoded `TaskFailureDetails` for a batch that needs too much memory; `None` if it fits.
pub(crate) fn batch_failure(config: &Config, batch: &CompleteBatch) -> Option<Bytes> {
    let message = excess(config, footprint::of_batch(batch))?;
    Some(event::failure_details(FAILURE, &message))
}
