//! Replays the histories of instances in a worker program, to find out whether its code still follows them.
//!
//! ```text
//! exports ─► history ─► check ◄─► worker ─┬─ program    the user's process
//!    ▲                    │               ├─ endpoint   the gRPC port that it takes for its server
//!    │                    │               └─ guard      keeps it away from real servers
//! sample, saved        verdict ─► finding ─► report
//! ```
//!
//! `history`, `verdict`, `finding`, `report` and `sample` are pure. This crate has no client of a server, so nothing that
//! the program sends can reach a task hub. Reports end up in CI logs, so text that may contain real data enters them only as a
//! `detail`, which hides it by default.
//!
//! An instance gets up to two turns, whose only new event is `OrchestratorStarted`:
//!
//! | form | history | shows |
//! |---|---|---|
//! | bare | without the events that began activities, timers and sub-orchestrations | all steps of the code, because the SDK returns them as actions. Java and Go do not compare them with the history themselves |
//! | whole | as a server would send it | what the SDK would really do |

mod changed_fields;
mod check;
mod detail;
mod endpoint;
pub mod environment;
mod error;
mod finding;
mod guard;
mod history;
mod program;
mod report;
mod sample;
mod saved;
#[cfg(test)]
mod testing;
mod verdict;
mod worker;

pub use check::{Check, Source};
pub use environment::Variable;
pub use error::Error;
pub use guard::Server;
pub use history::Orchestration;
pub use report::{Conclusion, Omitted, Policy, Report, Verdict, grouped};
pub use sample::Sample;
pub use saved::{Saved, SavedFile, Saving};
pub use worker::Config;
