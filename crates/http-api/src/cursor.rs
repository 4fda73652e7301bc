//! Cursors for paged lists: the position after a page, as opaque text that clients send back.
//!
//! Cursors are neither secret nor authenticated. A forged one only selects another position in the same list.

use std::str::FromStr;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use longhaul_engine::query::TimePosition;
use longhaul_types::{InstanceId, Timestamp};

use crate::api_error::ApiError;

/// Encodes a position in a list that is ordered by creation time.
pub(crate) fn of_position(position: &TimePosition) -> String {
    let TimePosition { at, id } = position;
    seal(&format!("{}.{}.{id}", at.seconds, at.nanos))
}

/// Decodes a cursor of [`of_position`].
///
/// # Errors
/// `invalid_argument`, if the text is not such a cursor.
pub(crate) fn position(cursor: &str) -> Result<TimePosition, ApiError> {
    let text = open(cursor)?;
    let mut parts = text.splitn(3, '.');
    let at = Timestamp {
        seconds: number(parts.next())?,
        nanos: number(parts.next())?,
    };
    let id = parts.next().ok_or_else(invalid)?;
    Ok(TimePosition {
        at,
        id: InstanceId::trusted(id),
    })
}

/// Encodes any text as a cursor, such as the last id or index of a page.
pub(crate) fn seal(text: &str) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(text)
}

/// Decodes a cursor of [`seal`].
///
/// # Errors
/// `invalid_argument`, if the text is not a cursor.
pub(crate) fn open(cursor: &str) -> Result<String, ApiError> {
    let bytes = BASE64_URL_SAFE_NO_PAD.decode(cursor);
    let text = bytes.ok().and_then(|bytes| String::from_utf8(bytes).ok());
    text.ok_or_else(invalid)
}

fn number<N: FromStr>(part: Option<&str>) -> Result<N, ApiError> {
    let number = part.and_then(|part| part.parse().ok());
    number.ok_or_else(invalid)
}

fn invalid() -> ApiError {
    ApiError::invalid("the cursor is not valid for this list")
        .about("cursor")
        .hint("send `next` of the previous page unchanged, or omit the cursor to start from the beginning")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_survive_encoding() {
        for id in ["a", "with.dots and ü", ""] {
            let position = TimePosition {
                at: Timestamp {
                    seconds: -5,
                    nanos: 7,
                },
                id: InstanceId::trusted(id),
            };
            let cursor = of_position(&position);
            assert!(
                cursor
                    .chars()
                    .all(|it| it.is_ascii_alphanumeric() || "-_".contains(it))
            );
            assert_eq!(super::position(&cursor).ok(), Some(position));
        }
        for bad in ["", "!", &seal("1"), &seal("1.x.id")] {
            assert!(super::position(bad).is_err(), "{bad}");
        }
    }
}
