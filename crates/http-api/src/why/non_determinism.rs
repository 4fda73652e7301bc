//! Recognises the errors with which SDKs report that code does not fit the history of its instance.

/// Parts of these errors, in lower case. A parent's error may repeat only the message of its child's, without the type.
const SIGNS: [&str; 6] = [
    // The type in Python and JavaScript.
    "nondeterminismerror",
    // The types in .NET and Java.
    "nondeterministicorchestrat",
    // The messages in Python, JavaScript and Go; in .NET; in Java; in Rust.
    "a previous execution called",
    "non-deterministic workflow detected",
    "non-deterministic orchestrator detected",
    "does not follow its history",
];

/// Maximum length of such an error in an explanation, in characters. Those of the SDKs are far shorter.
pub(super) const CHARS_MAX: usize = 2_000;

/// The end of the advice for such an error.
pub(super) const PREVENTION: &str = "; `longhaul replay` checks new code before it is deployed, see \
     https://github.com/longhaul/longhaul/blob/main/docs/develop/changing-code.md";

/// Returns whether an error, with or without its type, reports non-determinism.
pub(super) fn is_reported_by(error: &str) -> bool {
    let error = error.to_ascii_lowercase();
    SIGNS.iter().any(|sign| error.contains(sign))
}
