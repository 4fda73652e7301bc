//! Recognizes a worker on another stream, connection or node.

use std::net::IpAddr;

use longhaul_types::HubId;
use ring::digest::{Context, SHA256};

/// Identifies a worker across its streams. It is a digest, so nodes can exchange and store it without revealing a name.
///
/// It covers the task hub and the credential's subject, so no caller can pose as a worker that signs in differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct WorkerIdentity(pub [u8; 16]);

impl WorkerIdentity {
    /// Returns the identity of a worker that sends a `workerid`. SDKs draw a random one for each worker object, and keep it when they
    /// reconnect.
    #[must_use]
    pub fn named(hub: HubId, subject: Option<&str>, id: &str) -> Self {
        Self::of(hub, &[subject.unwrap_or_default(), id])
    }

    /// Returns the identity of a worker that sends none. Other processes with the same SDK and address share it.
    #[must_use]
    pub fn nameless(hub: HubId, subject: Option<&str>, address: IpAddr, sdk: Option<&str>) -> Self {
        let (subject, sdk) = (subject.unwrap_or_default(), sdk.unwrap_or_default());
        Self::of(hub, &[subject, &address.to_string(), sdk])
    }

    fn of(hub: HubId, parts: &[&str]) -> Self {
        let mut digest = Context::new(&SHA256);
        digest.update(&hub.0.to_be_bytes());
        for part in parts {
            digest.update(&(part.len() as u64).to_be_bytes());
            digest.update(part.as_bytes());
        }
        let digest = digest.finish();
        Self(*digest.as_ref().first_chunk().expect("has 32 bytes"))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn every_part_tells_workers_apart() {
        let (hub, other_hub) = (HubId(1), HubId(2));
        let [address, other_address] = [[10, 0, 0, 1], [10, 0, 0, 2]].map(IpAddr::from);
        let all = || {
            [
                WorkerIdentity::named(hub, Some("key"), "w"),
                WorkerIdentity::named(other_hub, Some("key"), "w"),
                WorkerIdentity::named(hub, Some("ke"), "yw"),
                WorkerIdentity::named(hub, None, "w"),
                WorkerIdentity::named(hub, Some("key"), "10.0.0.1"),
                WorkerIdentity::nameless(hub, Some("key"), address, None),
                WorkerIdentity::nameless(hub, Some("key"), address, Some("grpc-go/1")),
                WorkerIdentity::nameless(hub, Some("key"), other_address, None),
                WorkerIdentity::nameless(hub, None, address, None),
            ]
        };
        assert_eq!(HashSet::from(all()).len(), all().len());
        assert_eq!(all(), all());
    }
}
