//! Errors in a configuration, with the location where each was made.

use std::fmt;

/// One error in a configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem(pub(super) String);

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// All errors in a configuration; displayed with one error per line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigError {
    /// Never empty.
    pub problems: Vec<Problem>,
}

impl std::error::Error for ConfigError {}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (nth, problem) in self.problems.iter().enumerate() {
            write!(f, "{}{problem}", if nth == 0 { "" } else { "\n" })?;
        }
        Ok(())
    }
}

/// Returns `Ok` if there are no problems.
pub(super) fn none_of(problems: Vec<Problem>) -> Result<(), ConfigError> {
    if problems.is_empty() {
        Ok(())
    } else {
        Err(ConfigError { problems })
    }
}

/// Returns the candidate that is most similar to `name`, as the end of a message: `; did you mean …?`.
pub(super) fn did_you_mean(name: &str, candidates: impl Iterator<Item = String>) -> String {
    let distance = |candidate: &String| strsim::damerau_levenshtein(name, candidate);
    candidates
        .min_by_key(distance)
        .map(|nearest| format!("; did you mean {nearest}?"))
        .unwrap_or_default()
}
