//! Configuration of the gRPC service.

use std::time::Duration;

use longhaul_types::{HubName, limits};

use crate::limits::Limits;

/// Settings of the gRPC service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The task hub of calls that name none.
    ///
    /// Source: the core SDKs, without the Azure packages, send no `taskhub` header.
    pub default_hub: HubName,
    /// Limits on the contents of calls and completions.
    pub limits: Limits,
    /// Maximum size of a received message, in bytes.
    pub message_bytes_max: usize,
    /// A worker that was sent nothing for this long gets a HealthPing.
    ///
    /// Source: SDKs consider a stream dead after 120 s of silence, older ones after 60 s.
    pub health_ping_interval: Duration,
    /// Whether a worker whose SDK queues items gets no more than its threads can begin.
    pub pacing: bool,
    /// Maximum number of leased work items of one kind on a stream that requests a limit of 0.
    pub work_items_per_stream: u32,
    /// Maximum size of a work item, in bytes, for workers whose gRPC library limits the messages it receives.
    pub work_item_bytes_max: u32,
    /// Sampling percentage of the traces that are started for instances without a trace context; 0 starts none.
    pub start_trace_percent: u32,
}

/// Longest [`Config::health_ping_interval`].
const HEALTH_PING_INTERVAL_MAX: Duration = Duration::from_secs(30);

impl Default for Config {
    fn default() -> Self {
        Self {
            default_hub: HubName::parse("default").expect("a valid name"),
            limits: Limits::default(),
            message_bytes_max: limits::MESSAGE_BYTES_DEFAULT,
            health_ping_interval: HEALTH_PING_INTERVAL_MAX,
            pacing: true,
            work_items_per_stream: limits::WORK_ITEMS_PER_STREAM_DEFAULT,
            work_item_bytes_max: limits::RECEIVED_BYTES_DEFAULT,
            start_trace_percent: 0,
        }
    }
}

impl Config {
    /// Checks every limit and relation.
    ///
    /// # Errors
    /// [`ConfigError`] for the first value that is invalid. It names the key.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let Self {
            message_bytes_max,
            health_ping_interval,
            work_items_per_stream,
            limits,
            default_hub: _,
            pacing: _,
            work_item_bytes_max: _,
            start_trace_percent: _,
        } = self;
        if let Some(key) = limits.zero() {
            return Err(ConfigError::Zero(key));
        }
        if limits.payload_bytes >= *message_bytes_max {
            return Err(ConfigError::PayloadAboveMessage {
                payload_bytes: limits.payload_bytes,
                message_bytes_max: *message_bytes_max,
            });
        }
        if health_ping_interval.is_zero() || *health_ping_interval > HEALTH_PING_INTERVAL_MAX {
            return Err(ConfigError::HealthPingInterval(*health_ping_interval));
        }
        if *work_items_per_stream == 0 {
            return Err(ConfigError::Zero("work_items_per_stream"));
        }
        Ok(())
    }
}

/// A configuration that cannot work.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// A limit is 0, and would reject everything.
    #[error("{0} is 0, but must be at least 1")]
    Zero(&'static str),
    /// The limit for payloads is not below that for messages.
    #[error(
        "payload_bytes is {payload_bytes}, but must be below message_bytes_max, which is {message_bytes_max}"
    )]
    PayloadAboveMessage {
        /// The configured value.
        payload_bytes: usize,
        /// The configured value.
        message_bytes_max: usize,
    },
    /// The interval is 0 or longer than 30 s.
    #[error("health_ping_interval is {0:?}, but must be above 0 and at most 30 s")]
    HealthPingInterval(Duration),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_are_valid_and_each_broken_relation_is_named() {
        let config = Config::default;
        assert_eq!(config().validate(), Ok(()));
        let broken = [
            (
                Config {
                    limits: Limits {
                        tag_key_bytes: 0,
                        ..Limits::default()
                    },
                    ..config()
                },
                "tag_key_bytes",
            ),
            (
                Config {
                    message_bytes_max: 1 << 20,
                    ..config()
                },
                "message_bytes_max",
            ),
            (
                Config {
                    health_ping_interval: Duration::ZERO,
                    ..config()
                },
                "health_ping_interval",
            ),
            (
                Config {
                    health_ping_interval: Duration::from_secs(31),
                    ..config()
                },
                "health_ping_interval",
            ),
            (
                Config {
                    work_items_per_stream: 0,
                    ..config()
                },
                "work_items_per_stream",
            ),
        ];
        for (config, key) in broken {
            let error = config.validate().expect_err(key);
            assert!(error.to_string().contains(key), "{error}");
        }
    }
}
