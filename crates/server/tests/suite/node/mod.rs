//! Tests of a complete node in the process of the test: its services, its restarts and its shutdown.

mod access;
mod api;
mod certificates;
mod damage;
mod hubs;
mod leases;
mod monitoring;
mod operating;
mod purging;
mod restarting;
mod restoring;
mod scaling;
mod serving;
mod stopping;
mod support;
mod upgrading;
