//! Plants bugs, each of which the simulation must catch.

mod cluster;
mod long;
mod node;
mod schedules;
mod tenants;
