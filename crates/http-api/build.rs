//! Builds the dashboard, which the binary embeds, if it is missing and npm is there. `cargo xtask` builds it before, and also
//! again after changes.

use std::{path::Path, process::Command};

const PAGES: &str = "../../ui/dist";

fn main() {
    println!("cargo::rerun-if-changed={PAGES}");
    if Path::new(PAGES).join("index.html").exists() {
        return;
    }
    let built = Command::new("bash").arg("../../ui/build.sh").status();
    if !built.is_ok_and(|status| status.success()) {
        println!(
            "cargo::warning=the server will have no dashboard, because `ui/build.sh` failed; it needs Node.js with npm"
        );
    }
}
