//! Recognizes the SDKs' non-determinism errors, for `why` and `longhaul replay`.

/// Parts of these errors, in lower case. A parent's error may repeat only the message of its child's, without the type.
const SYMPTOMS: [&str; 6] = [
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

/// Returns whether an error, with or without its type, reports non-determinism.
#[must_use]
pub fn is_non_determinism_error(error: &str) -> bool {
    let error = error.to_ascii_lowercase();
    SYMPTOMS.iter().any(|symptom| error.contains(symptom))
}
