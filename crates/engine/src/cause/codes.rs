//! Recognises the words with digits that tell errors apart: HTTP status codes, error codes and addresses of servers.

use core::net::{Ipv4Addr, Ipv6Addr};
use std::ops::Range;

/// Endings of the words that a code follows, as in `HTTP 402`, `"statusCode": 402` or `exit code 3`.
const CODE_LABELS: [&str; 9] = [
    "http", "http/1.1", "http/2", "status", "code", "errno", "sqlstate", "hresult", "signal",
];

/// Words that may be followed by an HTTP status code, or by another number. Source of `success`: .NET's `HttpClient`.
const STATUS_LABELS: [&str; 8] = [
    "error",
    "returned",
    "response",
    "responded",
    "answered",
    "with",
    "got",
    "success",
];

/// First words of the phrases that follow HTTP status codes. Source of `Client` and `Server`: Python's `requests`.
const REASON_PHRASES: [&str; 14] = [
    "Bad",
    "Client",
    "Conflict",
    "Forbidden",
    "Gateway",
    "Gone",
    "Internal",
    "Not",
    "Payment",
    "Server",
    "Service",
    "Too",
    "Unauthorized",
    "Unprocessable",
];

/// Beginnings of error codes that need no label.
const CODE_PREFIXES: [&str; 6] = ["E", "ERR", "ERR-", "ERR_", "ORA-", "AADSTS"];

/// Ports that mark a name without a dot as a host. Otherwise `redis:6379` looks like `order:6380`.
const WELL_KNOWN_PORTS: [u16; 14] = [
    80, 443, 1433, 3306, 5432, 5672, 6379, 8000, 8080, 8443, 9092, 9200, 27017, 50051,
];

/// Maximum length of a code, in bytes. Longer words are ids.
const CODE_BYTES_MAX: usize = 12;

/// Returns the length of the beginning of a word that is no value, although it may have digits. The word is the part of
/// `token` without the punctuation around it; `before` and `after` are the rest of the message.
pub(super) fn fixed_len(before: &str, token: &str, word: Range<usize>, after: &str) -> usize {
    // Go writes connections as `client:port->server:port`, and the client's port differs each time.
    let is_client = token.ends_with('-') && after.starts_with('>');
    let is_ipv6 =
        token.parse::<Ipv6Addr>().is_ok() || (before.ends_with(']') && token.starts_with(':'));
    let word = &token[word];
    let has_own_label = |(label, code): (&str, &str)| is_code(label, code, after);
    if is_ipv6
        || word.starts_with("HTTP/")
        || is_code(before, word, after)
        || word.split_once(':').is_some_and(has_own_label)
    {
        return word.len();
    }
    if is_client {
        0
    } else {
        address_len(before, word)
    }
}

fn is_code(before: &str, word: &str, after: &str) -> bool {
    let is_plain = word
        .chars()
        .all(|it| it.is_ascii_alphanumeric() || "-_".contains(it));
    if word.len() > CODE_BYTES_MAX || !is_plain {
        return false;
    }
    let label = last_word(before).to_ascii_lowercase();
    // The number in `error: 17 items are missing` begins a sentence.
    let follows_error = label.ends_with("error") && !before.trim_end().ends_with(':');
    let is_labelled = follows_error || CODE_LABELS.iter().any(|it| label.ends_with(it));
    let is_hresult = word.len() == "0x80070005".len() && word.starts_with("0x8");
    let has_prefix = CODE_PREFIXES.iter().any(|prefix| {
        let number = word.strip_prefix(prefix);
        number.is_some_and(|it| it.len() >= 3 && it.bytes().all(|it| it.is_ascii_digit()))
    });
    let is_status = word.len() == 3 && matches!(word.parse(), Ok(400..600_u16));
    let phrase = after.trim_start_matches([' ', '(']);
    let looks_like_status = label.is_empty()
        || STATUS_LABELS.iter().any(|it| label.ends_with(it))
        || REASON_PHRASES.iter().any(|it| phrase.starts_with(it));
    is_labelled || is_hresult || has_prefix || (is_status && looks_like_status)
}

/// Returns the length of the `host:port` or `scheme://host:port` with which a word begins, or 0.
fn address_len(before: &str, word: &str) -> usize {
    let start = word.find("://").map_or(0, |at| at + "://".len());
    let address = word[start..].split(['/', '?']).next().unwrap_or_default();
    let Some((host, port)) = address.rsplit_once(':') else {
        // Source: Python's `requests` writes `host='a.example', port=443`.
        let is_part = ["host", "port"].contains(&last_word(before));
        return if is_part { word.len() } else { 0 };
    };
    let Ok(port) = port.parse::<u16>() else {
        return 0;
    };
    let is_name = host.starts_with(|it: char| it.is_ascii_alphabetic())
        && host
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || "-_.".contains(it));
    let is_host =
        start > 0 || host.contains('.') || host == "localhost" || WELL_KNOWN_PORTS.contains(&port);
    match (is_name && is_host) || host.parse::<Ipv4Addr>().is_ok() {
        // With the `/` or `?` that follows.
        true => word.len().min(start + address.len() + 1),
        false => 0,
    }
}

fn last_word(text: &str) -> &str {
    let text = text.trim_end_matches(|it: char| !it.is_alphanumeric());
    let mut words = text.rsplit(|it: char| !it.is_alphanumeric() && !"/._".contains(it));
    words.next().unwrap_or_default()
}
