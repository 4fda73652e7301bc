//! Generates JSON documents that resemble business data and compress to about a third of their size.
//!
//! A document starts with the values that it was generated from, so any process can verify it and compute the next one.

use std::fmt::Write;

use fastrand::Rng;

const BEFORE_SEED: &str = r#"{"id":""#;
const BEFORE_STEPS: &str = r#"","stepsLeft":"#;
const BEFORE_NOTE: &str = r#"],"note":""#;
const END: &str = r#""}"#;
/// Spare capacity for the last order line, which is written before it turns out not to fit.
const LINE_BYTES_MAX: usize = 256;

const STATES: [&str; 4] = ["ordered", "packed", "shipped", "returned"];
const WORDS: [&str; 24] = [
    "oak", "desk", "chair", "walnut", "shelf", "folding", "brass", "hinge", "drawer", "white",
    "linen", "curtain", "round", "mirror", "wool", "rug", "ceramic", "vase", "tall", "cabinet",
    "leather", "stool", "gray", "cushion",
];

/// The values that determine the text of a document.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Document {
    pub(crate) seed: u64,
    /// The number of documents that follow this one in its orchestration.
    pub(crate) steps_left: usize,
    /// The exact length of the text, at least [`Self::BYTES_MIN`].
    pub(crate) bytes: usize,
}

impl Document {
    /// The smallest supported size, which leaves room for the fields that every document has.
    pub(crate) const BYTES_MIN: usize = 100;

    /// Reads the values at the start of `json`, without checking the rest.
    pub(super) fn from_header(json: &str) -> Option<Self> {
        let (seed, rest) = json.strip_prefix(BEFORE_SEED)?.split_once(BEFORE_STEPS)?;
        let (steps_left, _) = rest.split_once(',')?;
        Some(Self {
            seed: u64::from_str_radix(seed, 16).ok()?,
            steps_left: steps_left.parse().ok()?,
            bytes: json.len(),
        })
    }

    /// Returns the result of an activity that receives this document, or `None` if no step is left.
    pub(super) fn successor(self) -> Option<Self> {
        Some(Self {
            seed: Rng::with_seed(!self.seed).u64(..),
            steps_left: self.steps_left.checked_sub(1)?,
            bytes: self.bytes,
        })
    }

    /// Returns the output of an orchestration that receives this document.
    pub(crate) fn after_all_steps(self) -> Self {
        let mut document = self;
        while let Some(next) = document.successor() {
            document = next;
        }
        document
    }

    /// Returns the text: as many order lines as fit, and a note that fills the remaining space.
    pub(crate) fn to_json(self) -> String {
        let mut rng = Rng::with_seed(self.seed);
        let mut json = format!(
            r#"{BEFORE_SEED}{:016x}{BEFORE_STEPS}{},"lines":["#,
            self.seed, self.steps_left
        );
        json.reserve(self.bytes + LINE_BYTES_MAX);
        let note_end = self.bytes.saturating_sub(END.len());
        let mut lines_end = json.len();
        while json.len() + BEFORE_NOTE.len() <= note_end {
            lines_end = json.len();
            if json.ends_with('}') {
                json.push(',');
            }
            push_line(&mut json, &mut rng);
        }
        json.truncate(lines_end);
        json.push_str(BEFORE_NOTE);
        while json.len() < note_end {
            json.push_str(pick(&WORDS, &mut rng));
            json.push(' ');
        }
        json.truncate(note_end);
        json.push_str(END);
        json
    }
}

/// Appends one order line. The share of random digits in it determines how well documents compress.
fn push_line(json: &mut String, rng: &mut Rng) {
    write!(
        json,
        r#"{{"lineId":"{:032x}","batch":"{:016x}","article":{},"title":"{} {} {}","quantity":{},"priceCents":{},"state":"{}","changedAt":{}}}"#,
        rng.u128(..),
        rng.u64(..),
        rng.u32(100_000..1_000_000),
        pick(&WORDS, rng),
        pick(&WORDS, rng),
        pick(&WORDS, rng),
        rng.u32(1..10),
        rng.u32(100..50_000),
        pick(&STATES, rng),
        rng.u32(1_800_000_000..1_800_100_000),
    )
    .expect("writing to a string cannot fail");
}

fn pick(words: &[&'static str], rng: &mut Rng) -> &'static str {
    words[rng.usize(..words.len())]
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::Value;

    use super::*;

    #[test]
    fn documents_are_json_of_the_exact_size() {
        for bytes in (Document::BYTES_MIN..500).chain([1_000, 100_000]) {
            for steps_left in [0, usize::MAX] {
                let document = Document {
                    seed: bytes as u64,
                    steps_left,
                    bytes,
                };
                let json = document.to_json();
                assert_eq!(json.len(), bytes);
                assert!(serde_json::from_str::<Value>(&json).is_ok(), "{json}");
                assert_eq!(Document::from_header(&json), Some(document));
            }
        }
    }

    #[test]
    fn the_documents_of_an_orchestration_share_no_lines() {
        let first = Document {
            seed: 7,
            steps_left: 5,
            bytes: 1_000,
        };
        let all: Vec<Document> = std::iter::successors(Some(first), |it| it.successor()).collect();
        assert_eq!((all.len(), all[5]), (6, first.after_all_steps()));
        let mut ids = BTreeSet::new();
        for document in all {
            let json: Value = serde_json::from_str(&document.to_json()).unwrap();
            for line in json["lines"].as_array().unwrap() {
                assert!(ids.insert(line["lineId"].to_string()), "{line}");
            }
        }
        assert!(ids.len() >= 24, "{ids:?}");
    }
}
