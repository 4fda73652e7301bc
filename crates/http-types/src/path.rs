//! Percent-encoding of names in URLs.

/// Percent-encodes `part` as one segment of a URL path. Instance ids may contain any character.
#[must_use]
pub fn encoded(part: &str) -> String {
    let mut encoded = String::with_capacity(part.len());
    for byte in part.bytes() {
        match byte {
            b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' => {
                encoded.push(byte.into());
            }
            _ => encoded.push_str(&format!("%{byte:02X}")),
        }
    }
    encoded
}

#[cfg(test)]
mod tests {
    use super::encoded;

    #[test]
    fn only_unreserved_characters_are_kept() {
        assert_eq!(encoded("order-17.a_b~"), "order-17.a_b~");
        assert_eq!(encoded("@counter@a/b ä"), "%40counter%40a%2Fb%20%C3%A4");
    }
}
