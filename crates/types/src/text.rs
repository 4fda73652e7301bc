//! Decodes text files as people save them: with a byte order mark, in UTF-16, or with the line ends of Windows.

use std::io;

use encoding_rs::{Encoding, UTF_8};

const BYTE_ORDER_MARK: char = '\u{feff}';

const PEM_BEGIN: &[u8] = b"-----BEGIN";

/// Bytes that are not text in an encoding that [`decode`] knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NotText {
    /// The line, counted from 1, is not valid UTF-8.
    #[error("line {0} is not text in UTF-8; save the file as UTF-8, and certificates as PEM")]
    Utf8(usize),
    /// The bytes begin with the byte order mark of UTF-16, but are not valid.
    #[error("the text is damaged UTF-16, or mixed with UTF-8; save the file as UTF-8")]
    Utf16,
    /// The text contains NUL characters.
    #[error(
        "the content is binary, UTF-32, or UTF-16 without a byte order mark; save the file as UTF-8, and certificates as PEM"
    )]
    Binary,
}

impl From<NotText> for io::Error {
    fn from(error: NotText) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

/// Returns the text without its byte order mark, and with `\n` at the ends of lines. It is UTF-8, unless the mark says UTF-16.
///
/// # Errors
/// [`NotText`]. Encodings are not guessed, because a wrong guess would change ids and inputs unnoticed.
pub fn decode(bytes: &[u8]) -> Result<String, NotText> {
    let (text, encoding, is_malformed) = UTF_8.decode(bytes);
    // A PEM block in UTF-8 that was appended to UTF-16 would be read as other characters, and be ignored.
    let has_utf8_pem = || bytes.windows(PEM_BEGIN.len()).any(|it| it == PEM_BEGIN);
    if text.contains('\0') {
        Err(NotText::Binary)
    } else if encoding != UTF_8 && (is_malformed || has_utf8_pem()) {
        Err(NotText::Utf16)
    } else if is_malformed {
        let valid = &bytes[..Encoding::utf8_valid_up_to(bytes)];
        Err(NotText::Utf8(valid.split(|byte| *byte == b'\n').count()))
    } else {
        Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
    }
}

/// Returns the text like [`decode`], without the white space around each line: for keys, certificates and lists, which people
/// copy out of indented documents. Also removes the byte order marks of files that were joined.
///
/// # Errors
/// [`NotText`].
pub fn decode_trimmed(bytes: &[u8]) -> Result<String, NotText> {
    let text = decode(bytes)?;
    let is_blank = |it: char| it.is_whitespace() || it == BYTE_ORDER_MARK;
    let lines: Vec<&str> = text
        .lines()
        .map(|line| line.trim_matches(is_blank))
        .collect();
    Ok(lines.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_way_to_save_a_text_gives_the_same_text() {
        let clean = "order-1\n größe 🚚\n";
        for line_end in ["\n", "\r\n", "\r"] {
            let text = clean.replace('\n', line_end);
            let marked = format!("\u{feff}{text}");
            let units = || marked.encode_utf16();
            for saved in [
                text.into_bytes(),
                marked.clone().into_bytes(),
                units().flat_map(u16::to_le_bytes).collect(),
                units().flat_map(u16::to_be_bytes).collect(),
            ] {
                assert_eq!(decode(&saved).as_deref(), Ok(clean), "{saved:?}");
            }
        }
        assert_eq!(decode(b"").as_deref(), Ok(""));
        assert_eq!(decode(b"7").as_deref(), Ok("7"));
    }

    #[test]
    fn other_encodings_are_rejected_with_their_cause() {
        assert_eq!(decode(b"a\ngr\xf6\xdfe"), Err(NotText::Utf8(2)));
        assert_eq!(decode(b"\xff\xfea\0b"), Err(NotText::Utf16));
        assert_eq!(decode(b"\xff\xfea\0-----BEGIN"), Err(NotText::Utf16));
        assert_eq!(decode(b"\xff\xfe\0\0a\0\0\0"), Err(NotText::Binary));
    }

    #[test]
    fn utf16_without_a_byte_order_mark_is_rejected_with_advice() {
        for saved in [b"a\0b\0", b"\0a\0b", b"K\0\xf6\0"] {
            let error = decode(saved).expect_err("rejected").to_string();
            assert!(error.contains("without a byte order mark; save"), "{error}");
        }
    }

    #[test]
    fn lines_lose_indentation_and_the_marks_of_joined_files() {
        let saved = "\u{feff}  a b \r\n\t\r\n\u{feff}\u{a0}c";
        assert_eq!(decode_trimmed(saved.as_bytes()).as_deref(), Ok("a b\n\nc"));
    }
}
