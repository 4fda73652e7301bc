//! Comments name the component that they mean.
//!
//! The words of [`VAGUE`] leave out whether a client, a worker or a node is meant, and a doc comment that begins with a
//! question word does not say what the thing is.

use super::Text;

const VAGUE: [&str; 9] = [
    "whoever",
    "whomever",
    "whatever",
    "whichever",
    "wherever",
    "nobody",
    "somebody",
    "anybody",
    "everybody",
];

/// Comment lines that break the rule.
pub(super) fn vague(texts: &[Text]) -> Vec<String> {
    let rust = texts.iter().filter(|text| text.has_extension("rs"));
    rust.flat_map(|text| {
        let mut in_docs = false;
        let mut violations = Vec::new();
        for (index, line) in text.content.lines().enumerate() {
            let comment = line.trim_start().strip_prefix("//");
            let docs = comment.and_then(|it| it.strip_prefix('/').or_else(|| it.strip_prefix('!')));
            if docs.is_some_and(|docs| docs.starts_with(" What ")) && !in_docs {
                violations.push(format!(
                    "{}: says what it is, not \"What …\"",
                    text.at(index)
                ));
            }
            in_docs = docs.is_some();
            let mut words = comment
                .unwrap_or("")
                .split(|char: char| !char.is_alphanumeric());
            if let Some(word) = words.find(|word| VAGUE.contains(&&*word.to_lowercase())) {
                violations.push(format!("{}: who is \"{word}\"?", text.at(index)));
            }
        }
        violations
    })
    .collect()
}

#[cfg(test)]
mod tests {
    use super::{super::text, *};

    #[test]
    fn vague_words_and_questions_are_named_with_their_line() {
        let content =
            "/// What it is, for nobody.\n/// What follows stays.\nfn whoever() {}\n// Somebody\n";
        let texts = [text("a.rs", content), text("README.md", content)];
        let found = vague(&texts);
        let lines: Vec<&str> = found.iter().map(|it| &it[..6]).collect();
        assert_eq!(lines, ["a.rs:1", "a.rs:1", "a.rs:4"]);
    }
}
