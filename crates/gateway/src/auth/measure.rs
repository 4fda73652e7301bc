//! Measures how long the check of a known credential takes. Run with `cargo test --release -p longhaul-gateway --lib --
//! --ignored --nocapture measure`.

use std::fs;
use std::sync::Arc;
use std::time::Instant;

use longhaul_auth::NewKey;
use longhaul_config::{Anonymous, Auth, OptionalFile};
use longhaul_partition::SystemClock;

use super::Gate;
use super::presented::Presented;

const CHECKS: u32 = 2_000_000;

#[tokio::test]
#[ignore = "prints timings, asserts nothing"]
async fn a_known_key() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("admin.key");
    let key = NewKey::from_random([7; 40]).text;
    fs::write(&file, &key).expect("written");
    let settings = Auth {
        anonymous: Anonymous::Nothing,
        admin_key_file: OptionalFile(Some(file)),
        ..Auth::default()
    };
    let gate = Gate::new(settings, Arc::new(SystemClock)).expect("valid");
    let began = Instant::now();
    for _ in 0..CHECKS {
        let caller = gate.sign_in(Presented::Bearer(&key)).await;
        std::hint::black_box(caller.expect("known"));
    }
    println!("a known key is checked in {:?}", began.elapsed() / CHECKS);
}
