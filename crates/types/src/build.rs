//! Tells development builds from optimized ones.

/// Whether this is a development build, which must not be mistaken for the product's speed.
pub const IS_UNOPTIMIZED: bool = cfg!(debug_assertions);

/// How to get an optimized build.
pub const FULL_SPEED_ADVICE: &str =
    "for full speed, run `cargo xtask dev` without --quick, or `cargo build --release`";
