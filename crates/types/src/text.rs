//! Decodes text files as people save them: with a byte order mark, in UTF-16, or with the line ends of Windows.

use std::io;

const BYTE_ORDER_MARK: char = '\u{feff}';

const PEM_BEGIN: &[u8] = b"-----BEGIN";

/// Bytes that are not text in an encoding that [`decode`] knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NotText {
    /// The line, counted from 1, is not valid UTF-8.
    #[error("line {0} is not text in UTF-8; save the file as UTF-8, and certificates as PEM")]
    Utf8(usize),
    /// The bytes begin like UTF-16, but are not valid.
    #[error("the text is damaged UTF-16, or mixed with UTF-8; save the file as UTF-8")]
    Utf16,
    /// The bytes are binary, or text in UTF-32.
    #[error("the content is binary or UTF-32; save the file as UTF-8, and certificates as PEM")]
    Binary,
}

impl From<NotText> for io::Error {
    fn from(error: NotText) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

/// Returns the text in UTF-8 or UTF-16, without its byte order mark, and with `\n` at the ends of lines.
///
/// # Errors
/// [`NotText`]. Other encodings are not guessed, because a wrong guess would change ids and inputs unnoticed.
pub fn decode(bytes: &[u8]) -> Result<String, NotText> {
    let text = match bytes {
        [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => utf16(bytes, u16::from_le_bytes)?,
        [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => utf16(bytes, u16::from_be_bytes)?,
        _ => utf8(bytes)?,
    };
    if text.contains('\0') {
        return Err(NotText::Binary);
    }
    let text = text.trim_start_matches(BYTE_ORDER_MARK);
    Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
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

fn utf8(bytes: &[u8]) -> Result<String, NotText> {
    let text = str::from_utf8(bytes).map_err(|error| {
        let lines = bytes[..error.valid_up_to()].split(|byte| *byte == b'\n');
        NotText::Utf8(lines.count())
    });
    text.map(str::to_owned)
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, NotText> {
    let (units, []) = bytes.as_chunks() else {
        return Err(NotText::Utf16);
    };
    // A PEM block in UTF-8 that was appended would be read as other characters, and be ignored.
    if bytes.windows(PEM_BEGIN.len()).any(|it| it == PEM_BEGIN) {
        return Err(NotText::Utf16);
    }
    let text = char::decode_utf16(units.iter().copied().map(unit));
    text.collect::<Result<_, _>>().map_err(|_| NotText::Utf16)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_way_to_save_a_text_gives_the_same_text() {
        let clean = "order-1\n größe 🚚\n";
        for line_end in ["\n", "\r\n", "\r"] {
            for mark in ["", "\u{feff}"] {
                let text = format!("{mark}{}", clean.replace('\n', line_end));
                let units = || text.encode_utf16();
                for saved in [
                    text.clone().into_bytes(),
                    units().flat_map(u16::to_le_bytes).collect(),
                    units().flat_map(u16::to_be_bytes).collect(),
                ] {
                    assert_eq!(decode(&saved).as_deref(), Ok(clean), "{saved:?}");
                }
            }
        }
        assert_eq!(decode(b"").as_deref(), Ok(""));
        assert_eq!(decode(b"7").as_deref(), Ok("7"));
    }

    #[test]
    fn other_encodings_are_refused_with_their_cause() {
        assert_eq!(decode(b"a\ngr\xf6\xdfe"), Err(NotText::Utf8(2)));
        assert_eq!(decode(b"\xff\xfea\0b"), Err(NotText::Utf16));
        assert_eq!(decode(b"\xff\xfea\0-----BEGIN"), Err(NotText::Utf16));
        assert_eq!(decode(b"\xff\xfe\0\0a\0\0\0"), Err(NotText::Binary));
    }

    #[test]
    fn lines_lose_indentation_and_the_marks_of_joined_files() {
        let saved = "\u{feff}  a b \r\n\t\r\n\u{feff}\u{a0}c";
        assert_eq!(decode_trimmed(saved.as_bytes()).as_deref(), Ok("a b\n\nc"));
    }
}
