//! Cargo ignores build dependencies unless a package has a build script.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
}
