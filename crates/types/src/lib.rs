//! Names, ids, time, limits and features: values that more than one crate must name.
//!
//! Parse, order, hash and print; no other behaviour. No clock, no randomness, no I/O.

pub mod build;
pub mod duration;
pub mod excerpt;
mod feature_level;
mod features;
mod hash_range;
mod hub;
mod ids;
pub mod limits;
mod node;
mod on_code_mismatch;
mod partition;
mod partition_map;
mod release;
mod retention;
pub mod span_targets;
mod status;
pub mod text;
mod timestamp;
mod trace_parent;
mod work_kind;

pub use feature_level::FeatureLevel;
pub use features::{Feature, NeedsUpgrade};
pub use hash_range::HashRange;
pub use hub::{HubId, HubName, InvalidHubName};
pub use ids::{ExecutionId, InstanceId, InvalidInstanceId};
pub use node::NodeId;
pub use on_code_mismatch::OnCodeMismatch;
pub use partition::{PartitionCount, PartitionId};
pub use partition_map::PartitionMap;
pub use release::Release;
pub use retention::{RetentionAges, RetentionPolicy, RetentionRules};
pub use status::Status;
pub use timestamp::Timestamp;
pub use trace_parent::TraceParent;
pub use work_kind::WorkKind;
