//! The `traceparent` of a distributed trace: `version-trace-span-flags` in hex digits. Source: W3C Trace Context, level 1.

use std::fmt;

use xxhash_rust::xxh3::{xxh3_64_with_seed, xxh3_128};

/// A valid `traceparent`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TraceParent {
    /// Id of the trace; never 0.
    pub trace: u128,
    /// Id of the parent span; never 0.
    pub span: u64,
    /// The lowest bit says whether the trace is sampled.
    pub flags: u8,
}

impl TraceParent {
    /// Maximum size of a `tracestate` header that is passed on, in bytes. Source: W3C asks to keep at least this much.
    pub const STATE_BYTES_MAX: usize = 512;

    /// Parses the text. Returns `None` if it is malformed.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split('-');
        let version = hex(parts.next()?, 2)?;
        let trace = hex(parts.next()?, 32)?;
        let span = u64::try_from(hex(parts.next()?, 16)?).ok()?;
        let flags = u8::try_from(hex(parts.next()?, 2)?).ok()?;
        // Later versions may have further parts, version 0 must not. Version 255 is invalid.
        let is_whole = version != 255 && (version != 0 || parts.next().is_none());
        (is_whole && trace != 0 && span != 0).then_some(Self { trace, span, flags })
    }

    /// Returns the start of a new trace, which is sampled for `percent` of all seeds. The seed must be unique, and determines the ids.
    #[must_use]
    pub fn start(seed: &str, percent: u32) -> Self {
        let is_sampled = xxh3_64_with_seed(seed.as_bytes(), 2) % 100 < u64::from(percent);
        Self::with_flags(seed, is_sampled.into())
    }

    /// Returns the start of a new trace with the same sampling decision. The seed must be unique.
    #[must_use]
    pub fn successor(self, seed: &str) -> Self {
        Self::with_flags(seed, self.flags)
    }

    /// Returns another span of the same trace; `None` if its id is malformed.
    #[must_use]
    pub fn with_span(self, span: &str) -> Option<Self> {
        let span = u64::try_from(hex(span, 16)?).ok()?;
        (span != 0).then_some(Self { span, ..self })
    }

    fn with_flags(seed: &str, flags: u8) -> Self {
        Self {
            trace: xxh3_128(seed.as_bytes()).max(1),
            span: xxh3_64_with_seed(seed.as_bytes(), 1).max(1),
            flags,
        }
    }
}

impl fmt::Display for TraceParent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { trace, span, flags } = self;
        write!(f, "00-{trace:032x}-{span:016x}-{flags:02x}")
    }
}

fn hex(digits: &str, count: usize) -> Option<u128> {
    let is_digit = |digit: u8| matches!(digit, b'0'..=b'9' | b'a'..=b'f');
    if digits.len() != count || !digits.bytes().all(is_digit) {
        return None;
    }
    u128::from_str_radix(digits, 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_traces_are_valid_and_sampled_at_the_requested_rate() {
        for (percent, expected) in [(0, 0..=0), (10, 70..=130), (100, 1_000..=1_000)] {
            let started = (0..1_000).map(|seed| TraceParent::start(&seed.to_string(), percent));
            let sampled = started
                .inspect(|it| assert_eq!(TraceParent::parse(&it.to_string()), Some(*it)))
                .filter(|it| it.flags == 1)
                .count();
            assert!(expected.contains(&sampled), "{sampled} at {percent}%");
        }
    }
}
