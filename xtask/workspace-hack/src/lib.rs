//! This crate has no code. Its manifest gives all test builds the same features.
