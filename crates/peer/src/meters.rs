//! Metrics of the links of a node, by class.

use metrics::{Counter, Gauge, counter, gauge};

use crate::watched_files::Reload;
use crate::{handshake::Rejection, link::Class};

const STREAMS: &str = "longhaul_peer_streams";
const FRAMES: &str = "longhaul_peer_frames_total";
const BYTES: &str = "longhaul_peer_bytes_total";
const RECONNECTS: &str = "longhaul_peer_reconnects_total";
const REJECTED: &str = "longhaul_peer_refused_handshakes_total";
const RELAYED: &str = "longhaul_peer_relayed_nodes";
const RELOADS: &str = "longhaul_peer_certificate_reloads_total";

/// The metrics of one class.
#[derive(Debug, Clone)]
pub(crate) struct ClassMeters {
    streams: Gauge,
    pub(crate) sent: Traffic,
    pub(crate) received: Traffic,
    /// Attempts to open a link after a failed attempt or a broken link.
    pub(crate) reconnects: Counter,
}

/// The traffic in one direction.
#[derive(Debug, Clone)]
pub(crate) struct Traffic {
    frames: Counter,
    bytes: Counter,
}

/// Counts a link for as long as it lives.
#[derive(Debug)]
pub(crate) struct Counted(Gauge);

impl ClassMeters {
    pub(crate) fn of(class: Class) -> Self {
        let class = class.name();
        let traffic = |direction: &'static str| Traffic {
            frames: counter!(FRAMES, "class" => class, "direction" => direction),
            bytes: counter!(BYTES, "class" => class, "direction" => direction),
        };
        Self {
            streams: gauge!(STREAMS, "class" => class),
            sent: traffic("sent"),
            received: traffic("received"),
            reconnects: counter!(RECONNECTS, "class" => class),
        }
    }

    pub(crate) fn count(&self) -> Counted {
        self.streams.increment(1);
        Counted(self.streams.clone())
    }
}

impl Traffic {
    pub(crate) fn note(&self, bytes: usize) {
        self.frames.increment(1);
        self.bytes.increment(bytes as u64);
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.decrement(1);
    }
}

/// Returns the gauge of the nodes that this one reaches only through another.
pub(crate) fn relayed_nodes() -> Gauge {
    gauge!(RELAYED)
}

/// Counts a handshake that this node or the other one has rejected.
pub(crate) fn rejected(rejection: &Rejection) {
    counter!(REJECTED, "reason" => rejection.name()).increment(1);
}

/// Counts a change of the certificate files, and whether it could be used.
pub(crate) fn reloaded(outcome: Reload) {
    let outcome = match outcome {
        Reload::Taken => "taken",
        Reload::Rejected => "refused",
    };
    counter!(RELOADS, "outcome" => outcome).increment(1);
}
