//! Writes an error with its causes on one line.

/// Returns the text of an error and its causes. Leaves out a cause that the text before it already quotes.
#[must_use]
pub fn error_text(error: &anyhow::Error) -> String {
    let causes = error.chain().skip(1).map(ToString::to_string);
    causes.fold(error.to_string(), |text, cause| {
        match text.contains(&cause) {
            true => text,
            false => format!("{text}: {cause}"),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_appears_once() {
        let error = anyhow::anyhow!("no space")
            .context("cannot write a: no space; free some")
            .context("cannot start");
        assert_eq!(
            error_text(&error),
            "cannot start: cannot write a: no space; free some"
        );
    }
}
