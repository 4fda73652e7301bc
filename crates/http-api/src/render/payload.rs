//! Payloads of user programs: converted as text, without interpretation, and cut at a maximum size.

use longhaul_http_types::Payload;

/// Prefixes of the references with which SDKs replace large payloads that they store elsewhere. Source:
/// `LargePayloadStorage` of the .NET and Python SDKs.
const EXTERNAL: [&str; 2] = ["blob:v1:", "blob:v2:"];

/// Maximum size of a payload text, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Cut(pub(crate) usize);

impl Cut {
    /// Limit in lists and histories.
    pub(crate) const SHORT: Self = Self(64 << 10);
    /// Limit in the details of one instance or entity.
    pub(crate) const LONG: Self = Self(256 << 10);
}

/// Converts a payload. If it exceeds the limit, the text is cut, and `href` provides the path of the whole payload.
pub(crate) fn payload(
    text: &[u8],
    Cut(max): Cut,
    href: impl FnOnce() -> Option<String>,
) -> Payload {
    let whole = String::from_utf8_lossy(text);
    let shown = begin(&whole, max);
    let is_cut = shown.len() < whole.len();
    Payload {
        text: shown.to_owned(),
        bytes: text.len() as u64,
        truncated: is_cut.then_some(true),
        href: if is_cut { href() } else { None },
        external: is_external(text).then_some(true),
    }
}

/// Returns whether a payload is only a reference to one that the SDK has stored elsewhere.
pub(crate) fn is_external(payload: &[u8]) -> bool {
    let unquoted = payload.strip_prefix(b"\"").unwrap_or(payload);
    EXTERNAL
        .iter()
        .any(|it| unquoted.starts_with(it.as_bytes()))
}

/// Decodes a JSON string. Returns any other text unchanged, because SDKs send reasons in both forms.
pub(crate) fn unquoted(text: &str) -> String {
    serde_json::from_str(text).unwrap_or_else(|_| text.to_owned())
}

/// Returns the longest prefix of at most `max` bytes that ends between two characters.
fn begin(text: &str, max: usize) -> &str {
    let mut end = max.min(text.len());
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    &text[..end]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_texts_are_cut_between_characters_and_link_to_the_whole() {
        let href = || Some("/all".to_owned());
        let whole = payload("aü".as_bytes(), Cut(3), href);
        assert_eq!((whole.text.as_str(), whole.bytes), ("aü", 3));
        assert_eq!((whole.truncated, whole.href), (None, None));
        let cut = payload("aü".as_bytes(), Cut(2), href);
        assert_eq!((cut.text.as_str(), cut.bytes), ("a", 3));
        assert_eq!(
            (cut.truncated, cut.href.as_deref()),
            (Some(true), Some("/all"))
        );
        let hidden = payload(b"x", Cut(0), href);
        assert_eq!((hidden.text.as_str(), hidden.bytes), ("", 1));
    }

    #[test]
    fn references_to_large_payloads_are_recognised() {
        let external = |text: &str| payload(text.as_bytes(), Cut::SHORT, || None).external;
        assert_eq!(external("blob:v1:container:name"), Some(true));
        assert_eq!(external("\"blob:v2:container:name\""), Some(true));
        assert_eq!(external("a blob:v1:"), None);
    }
}
