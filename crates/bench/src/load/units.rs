//! Measures the unit of cost before and after a load.

use std::{num::NonZeroUsize, path::Path, time::Duration};

use anyhow::Context;

use crate::empty_call::{self, EmptyServer, Unit};

/// Measures the unit twice, half of the time before and half after the load, so that a gradual change of the machine's
/// speed affects both in the same way.
pub struct Units {
    server: Option<EmptyServer>,
    duration: Duration,
    in_flight: NonZeroUsize,
    connections: NonZeroUsize,
}

impl Units {
    /// Starts the server of the empty call from `program`, a `longhaul` binary. Both measurements together take
    /// `duration`. If it is zero, nothing is measured.
    pub async fn start(
        program: &Path,
        duration: Duration,
        in_flight: NonZeroUsize,
        connections: NonZeroUsize,
    ) -> anyhow::Result<Self> {
        let server = match duration.is_zero() {
            true => None,
            false => Some(EmptyServer::start(program).await?),
        };
        Ok(Self {
            server,
            duration: duration / 2,
            in_flight,
            connections,
        })
    }

    /// Takes one of the two measurements.
    pub async fn measure(&self) -> anyhow::Result<Unit> {
        match &self.server {
            None => Ok(Unit::default()),
            Some(server) => {
                empty_call::measure(server, self.duration, self.in_flight, self.connections)
                    .await
                    .context("cannot measure the unit of cost; --unit-duration 0s skips it")
            }
        }
    }
}
