//! Recognizes keys that are made of what an orchestration has received.

use std::collections::BTreeSet;

use super::looks_like_name;

/// Number of consecutive letters that a key must share with a longer word, as `shard_zebraf` does with `zebrafish`.
const SHARED_LETTERS: usize = 4;
/// Stands for a letter outside of ASCII. It matches every letter, because code may transliterate it.
const ANY_LETTER: u8 = b'?';

/// The words that an orchestration has received.
pub(super) struct Received {
    /// Words of the JSON keys that look like names.
    keys: Words,
    /// All other words.
    values: Words,
}

impl Received {
    pub(super) fn new(text: &str) -> Self {
        let text = unescaped(text);
        let (mut keys, mut values) = (Words::default(), Words::default());
        let mut pieces = text.split('"').peekable();
        while let Some(piece) = pieces.next() {
            let is_key = pieces.peek().is_some_and(|it| it.starts_with(':'));
            match is_key && looks_like_name(piece) {
                true => keys.add(piece),
                false => values.add(piece),
            }
        }
        Self { keys, values }
    }

    pub(super) fn has_key_like(&self, key: &str) -> bool {
        self.keys.resemble(key)
    }

    pub(super) fn has_value_like(&self, key: &str) -> bool {
        self.values.resemble(key)
    }
}

/// Runs of letters, in lowercase, and runs of digits.
#[derive(Default)]
struct Words(BTreeSet<Vec<u8>>);

impl Words {
    fn add(&mut self, text: &str) {
        let folded = |letter: char| match letter.is_ascii() {
            true => letter.to_ascii_lowercase() as u8,
            false => ANY_LETTER,
        };
        let words = text.split(|it: char| !it.is_alphabetic());
        let numbers = text.split(|it: char| !it.is_ascii_digit());
        let all = words.chain(numbers).filter(|it| !it.is_empty());
        self.0
            .extend(all.map(|it| it.chars().map(folded).collect()));
    }

    fn resemble(&self, key: &str) -> bool {
        // `pageSize` has the parts `page` and `size`, but `JSmith` is also taken as a whole.
        let spaced = key.replace(|it: char| it.is_ascii_uppercase(), " ");
        let mut parts = Self::default();
        parts.add(key);
        let starts = key.match_indices(|it: char| it.is_ascii_uppercase());
        for ((_, capital), rest) in starts.zip(spaced.split(' ').skip(1)) {
            if !rest.is_empty() {
                parts.add(&format!("{capital}{rest}"));
            }
        }
        parts.add(spaced.split(' ').next().unwrap_or_default());
        let mut parts = parts.0.iter();
        parts.any(|part| self.0.iter().any(|word| is_made_of(part, word)))
    }
}

/// Returns whether a part of a key may come from a word.
fn is_made_of(part: &[u8], word: &[u8]) -> bool {
    let same = |of_part: &[u8], of_word: &[u8]| {
        let mut pairs = of_part.iter().zip(of_word);
        pairs.all(|(a, b)| a == b || *b == ANY_LETTER && a.is_ascii_alphabetic())
    };
    let shared = part.len().min(word.len()).min(SHARED_LETTERS);
    match shared {
        1 => part.len() == word.len() && part[0].is_ascii_alphabetic() && part == word,
        // Two letters occur inside of many words by chance, so they count only at either end, as `wu` does in `lwu`.
        2 => same(part, word) || same(&part[part.len() - 2..], &word[word.len() - 2..]),
        _ => (part.windows(shared)).any(|a| word.windows(shared).any(|b| same(a, b))),
    }
}

/// Decodes the escapes of JSON, also of JSON within JSON.
fn unescaped(text: &str) -> String {
    let mut pieces = text.split('\\');
    let mut decoded = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let code = piece.strip_prefix('u').and_then(|it| it.get(..4));
        if let Some(code) = code.and_then(|it| u32::from_str_radix(it, 16).ok()) {
            decoded.push(char::from_u32(code).unwrap_or(' '));
            decoded += &piece[5..];
        } else if let Some(rest) = piece.strip_prefix(['n', 'r', 't', 'b', 'f']) {
            // The letter may also begin a word, as in `CORP\nancy`.
            let word = piece.split(|it: char| !it.is_alphabetic()).next();
            decoded.extend([" ", word.unwrap_or_default(), " ", rest]);
        } else {
            let separator = if piece.is_empty() || piece.starts_with('"') {
                ""
            } else {
                " "
            };
            decoded.extend([separator, piece]);
        }
    }
    decoded
}
