//! Tests of the binary as users and service managers run it.

mod bench;
mod collector;
mod commands;
mod dev;
mod dev_command;
mod files;
mod full_disk;
mod hubs;
mod kubernetes;
mod large_reads;
mod logs;
mod memory;
mod moved;
mod rust_sdk;
mod secrets;
mod surface;
mod traces;
