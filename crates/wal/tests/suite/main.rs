//! Tests of the log through its interface, on a simulated disk and on real files.

mod behaviour;
mod common;
mod compression;
mod crashes;
mod damage;
mod full_disk;
mod real_files;
mod verification;
