//! Types of values: how each is written in a file, in the environment and in messages.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use longhaul_types::{HubName, OnCodeMismatch, duration};
use toml::de::DeValue;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;

use crate::{ListenAddress, OptionalAddress};

/// A type of values.
pub trait Value: Sized {
    /// Describes accepted values, as the end of "is not …".
    const EXPECTED: &'static str;

    /// Whether a value is a duration, or has some.
    const HAS_DURATIONS: bool = false;

    /// Parses the value of a flag or an environment variable.
    fn from_text(text: &str) -> Option<Self>;

    /// Converts a value of the file; most types are strings there.
    fn from_toml(value: &DeValue<'_>) -> Option<Self> {
        value.as_str().and_then(Self::from_text)
    }

    /// Returns the value in TOML.
    fn to_toml(&self) -> String;
}

/// Parses a default or a bound in `settings.rs`.
pub(super) fn constant<V: Value>(text: &str) -> V {
    V::from_text(text).unwrap_or_else(|| unreachable!("{text} is not {}", V::EXPECTED))
}

/// A number of bytes, written as `64MiB`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ByteCount(pub u64);

/// Units of sizes, the largest first.
const BYTE_UNITS: [(&str, u64); 5] = [
    ("TiB", 1 << 40),
    ("GiB", 1 << 30),
    ("MiB", 1 << 20),
    ("KiB", 1 << 10),
    ("B", 1),
];

impl ByteCount {
    /// Creates a size of `count` mebibytes.
    #[must_use]
    pub const fn mib(count: u64) -> Self {
        Self(count << 20)
    }

    /// Creates a size of `count` kibibytes.
    #[must_use]
    pub const fn kib(count: u64) -> Self {
        Self(count << 10)
    }

    /// Returns the size as a `usize`; `usize::MAX` if it does not fit.
    #[must_use]
    pub fn as_usize(self) -> usize {
        usize::try_from(self.0).unwrap_or(usize::MAX)
    }

    /// Returns the size as a `u32`; `u32::MAX` if it does not fit.
    #[must_use]
    pub fn as_u32(self) -> u32 {
        u32::try_from(self.0).unwrap_or(u32::MAX)
    }
}

impl fmt::Display for ByteCount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fits = |unit: &&(&str, u64)| self.0 >= unit.1 && self.0.is_multiple_of(unit.1);
        let (name, size) = BYTE_UNITS.iter().find(fits).unwrap_or(&("B", 1));
        write!(f, "{}{name}", self.0 / size)
    }
}

impl Value for ByteCount {
    const EXPECTED: &'static str = "a size; write it as 64MiB, 512KiB or 4096B";

    fn from_text(text: &str) -> Option<Self> {
        let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
        let (_, size) = BYTE_UNITS
            .iter()
            .find(|(name, _)| name.eq_ignore_ascii_case(text[digits.len()..].trim()))?;
        let count: u64 = digits.trim().parse().ok()?;
        count.checked_mul(*size).map(Self)
    }

    fn to_toml(&self) -> String {
        quoted(self)
    }
}

/// Memory for one part of the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemorySize {
    /// A fixed part of `memory.limit`.
    Auto,
    /// This size.
    Bytes(ByteCount),
}

/// `auto` is neither smaller nor larger than a size.
impl PartialOrd for MemorySize {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        let (ours, theirs) = (self.set(), other.set());
        (ours.is_some() == theirs.is_some()).then(|| ours.cmp(&theirs))
    }
}

impl MemorySize {
    /// Returns the size if it is not `auto`.
    #[must_use]
    pub fn set(self) -> Option<ByteCount> {
        match self {
            Self::Auto => None,
            Self::Bytes(size) => Some(size),
        }
    }
}

impl Value for MemorySize {
    const EXPECTED: &'static str = "auto or a size; write it as 64MiB, 512KiB or 4096B";

    fn from_text(text: &str) -> Option<Self> {
        match text.eq_ignore_ascii_case("auto") {
            true => Some(Self::Auto),
            false => ByteCount::from_text(text).map(Self::Bytes),
        }
    }

    fn to_toml(&self) -> String {
        self.set()
            .map_or_else(|| quoted("auto"), |size| size.to_toml())
    }
}

impl Value for Duration {
    const EXPECTED: &'static str = "a duration; write it as 500ms, 30s or 2h";
    const HAS_DURATIONS: bool = true;

    fn from_text(text: &str) -> Option<Self> {
        duration::parse(text).ok()
    }

    fn to_toml(&self) -> String {
        quoted(humantime::format_duration(*self))
    }
}

impl Value for bool {
    const EXPECTED: &'static str = "true or false";

    fn from_text(text: &str) -> Option<Self> {
        match text.to_ascii_lowercase().as_str() {
            "true" | "1" => Some(true),
            "false" | "0" => Some(false),
            _ => None,
        }
    }

    fn from_toml(value: &DeValue<'_>) -> Option<Self> {
        value.as_bool()
    }

    fn to_toml(&self) -> String {
        self.to_string()
    }
}

impl Value for u32 {
    const EXPECTED: &'static str = "a whole number";

    fn from_text(text: &str) -> Option<Self> {
        text.parse().ok()
    }

    fn from_toml(value: &DeValue<'_>) -> Option<Self> {
        let integer = value.as_integer()?;
        Self::from_str_radix(integer.as_str(), integer.radix()).ok()
    }

    fn to_toml(&self) -> String {
        self.to_string()
    }
}

impl Value for PathBuf {
    const EXPECTED: &'static str = "a path";

    fn from_text(text: &str) -> Option<Self> {
        (!text.is_empty()).then(|| text.into())
    }

    fn to_toml(&self) -> String {
        quoted(self.display())
    }
}

impl Value for ListenAddress {
    const EXPECTED: &'static str = "an address; write it as localhost:8080 or 0.0.0.0:8080";

    fn from_text(text: &str) -> Option<Self> {
        text.parse().ok()
    }

    fn to_toml(&self) -> String {
        quoted(self)
    }
}

impl Value for OptionalAddress {
    const EXPECTED: &'static str = "an address such as localhost:9090, or off";

    fn from_text(text: &str) -> Option<Self> {
        text.parse().ok()
    }

    fn to_toml(&self) -> String {
        quoted(self)
    }
}

impl Value for Vec<HubName> {
    const EXPECTED: &'static str =
        "a list of task hubs; use up to 64 letters, digits, '-', '_' or '.' per name";

    /// Parses a list separated by commas.
    fn from_text(text: &str) -> Option<Self> {
        let names = text
            .split(',')
            .map(str::trim)
            .filter(|name| !name.is_empty());
        names.map(|name| HubName::parse(name).ok()).collect()
    }

    fn from_toml(value: &DeValue<'_>) -> Option<Self> {
        let names = value.as_array()?.iter();
        names
            .map(|name| HubName::parse(name.as_ref().as_str()?).ok())
            .collect()
    }

    fn to_toml(&self) -> String {
        let names: Vec<String> = self.iter().map(quoted).collect();
        format!("[{}]", names.join(", "))
    }
}

impl Value for OnCodeMismatch {
    const EXPECTED: &'static str = "fail or hold";

    fn from_text(text: &str) -> Option<Self> {
        Self::parse(text)
    }

    fn to_toml(&self) -> String {
        quoted(self.name())
    }
}

/// The format of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum LogFormat {
    /// Text on a terminal, JSON elsewhere.
    Auto,
    /// One line of text for each event.
    Text,
    /// One line of JSON for each event.
    Json,
}

impl Value for LogFormat {
    const EXPECTED: &'static str = "auto, text or json";

    fn from_text(text: &str) -> Option<Self> {
        clap::ValueEnum::from_str(text, true).ok()
    }

    fn to_toml(&self) -> String {
        quoted(match self {
            Self::Auto => "auto",
            Self::Text => "text",
            Self::Json => "json",
        })
    }
}

/// The level of log lines, or levels by module such as `info,longhaul_wal=debug`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogLevel(pub String);

/// Error for a text that is not a log level.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not {expected}", expected = LogLevel::EXPECTED)]
pub struct InvalidLogLevel(String);

impl LogLevel {
    /// Parses a log level.
    ///
    /// # Errors
    /// The text is not a log level.
    pub fn parse(text: &str) -> Result<Self, InvalidLogLevel> {
        Self::from_text(text).ok_or_else(|| InvalidLogLevel(text.to_owned()))
    }
}

impl Value for LogLevel {
    const EXPECTED: &'static str =
        "a log level; write error, warn, info, debug, trace, or info,longhaul_wal=debug";

    /// Rejects a single word that is not a level: the filter would take it for the name of a module, and would then
    /// write all lines of that module and none of the others.
    fn from_text(text: &str) -> Option<Self> {
        let names_module =
            |text: &str| text.contains([',', '=', '[', ':']) || text.starts_with("longhaul");
        let known = names_module(text) || text.trim().parse::<LevelFilter>().is_ok();
        let usable = !text.is_empty() && known && EnvFilter::try_new(text).is_ok();
        usable.then(|| Self(text.to_owned()))
    }

    fn to_toml(&self) -> String {
        quoted(&self.0)
    }
}

/// The collector that receives traces.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OtlpEndpoint {
    /// Traces are not sent.
    Off,
    /// The URL of the collector.
    Url(String),
}

impl OtlpEndpoint {
    /// Returns the collector's URL; `None` if there is no collector.
    #[must_use]
    pub fn url(&self) -> Option<&str> {
        match self {
            Self::Off => None,
            Self::Url(url) => Some(url),
        }
    }
}

impl Value for OtlpEndpoint {
    const EXPECTED: &'static str = "the URL of a collector, as http://localhost:4317 or https://collector.example:4318/v1/traces, or off";

    fn from_text(text: &str) -> Option<Self> {
        if text.eq_ignore_ascii_case("off") {
            return Some(Self::Off);
        }
        let url: http::Uri = text.parse().ok()?;
        let usable = matches!(url.scheme_str(), Some("http" | "https"))
            && url.host().is_some_and(|host| !host.is_empty())
            && url.query().is_none();
        usable.then(|| Self::Url(text.to_owned()))
    }

    fn to_toml(&self) -> String {
        quoted(self.url().unwrap_or("off"))
    }
}

/// The protocol for the collector.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OtlpProtocol {
    /// Chosen by the collector's URL: see [`OtlpProtocol::is_http`].
    Auto,
    /// OTLP over gRPC.
    Grpc,
    /// OTLP over HTTP, in protobuf.
    Http,
}

/// Default port of collectors for OTLP over HTTP.
const OTLP_HTTP_PORT: u16 = 4318;

impl OtlpProtocol {
    /// Returns whether traces are sent to the collector at `url` over HTTP. With `Auto`, they are if the URL has a path
    /// or port 4318.
    #[must_use]
    pub fn is_http(self, url: &str) -> bool {
        let suggested = |url: http::Uri| {
            url.port_u16() == Some(OTLP_HTTP_PORT) || !matches!(url.path(), "" | "/")
        };
        match self {
            Self::Auto => url.parse().is_ok_and(suggested),
            Self::Grpc => false,
            Self::Http => true,
        }
    }
}

impl Value for OtlpProtocol {
    const EXPECTED: &'static str = "auto, grpc or http/protobuf";

    fn from_text(text: &str) -> Option<Self> {
        match text.to_ascii_lowercase().as_str() {
            "auto" => Some(Self::Auto),
            "grpc" => Some(Self::Grpc),
            "http/protobuf" => Some(Self::Http),
            _ => None,
        }
    }

    fn to_toml(&self) -> String {
        quoted(match self {
            Self::Auto => "auto",
            Self::Grpc => "grpc",
            Self::Http => "http/protobuf",
        })
    }
}

/// Returns the value as a TOML string.
pub(super) fn quoted(value: impl fmt::Display) -> String {
    toml::Value::String(value.to_string()).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check<V: Value + fmt::Debug + PartialEq>(text: &str, expected: Option<V>) {
        assert_eq!(V::from_text(text), expected, "{text}");
    }

    #[test]
    fn sizes_have_units() {
        check("64MiB", Some(ByteCount::mib(64)));
        check("1 KiB", Some(ByteCount(1024)));
        check("7B", Some(ByteCount(7)));
        check::<ByteCount>("64", None);
        check::<ByteCount>("64MB", None);
        check::<ByteCount>("MiB", None);
        check::<ByteCount>("-1B", None);
        check::<ByteCount>("99999999999TiB", None);
    }

    #[test]
    fn memory_is_a_size_or_auto() {
        check("auto", Some(MemorySize::Auto));
        check("64MiB", Some(MemorySize::Bytes(ByteCount::mib(64))));
        check::<MemorySize>("half", None);
        assert_eq!(MemorySize::Auto.to_toml(), r#""auto""#);
    }

    #[test]
    fn sizes_are_shown_in_their_largest_whole_unit() {
        for (bytes, shown) in [
            (0, "0B"),
            (1023, "1023B"),
            (1536, "1536B"),
            (2048, "2KiB"),
            (1 << 30, "1GiB"),
        ] {
            assert_eq!(ByteCount(bytes).to_string(), shown);
        }
    }

    #[test]
    fn durations_have_units() {
        check("500ms", Some(Duration::from_millis(500)));
        check("1m 30s", Some(Duration::from_secs(90)));
        check::<Duration>("500", None);
        assert_eq!(Duration::from_millis(1_500).to_toml(), r#""1s 500ms""#);
    }

    #[test]
    fn booleans_are_accepted_as_the_emulator_writes_them() {
        check("True", Some(true));
        check("0", Some(false));
        check::<bool>("yes", None);
    }

    #[test]
    fn hubs_are_separated_by_commas() {
        let names = |names: &[&str]| -> Option<Vec<HubName>> {
            Some(
                names
                    .iter()
                    .map(|name| HubName::parse(name).expect("valid"))
                    .collect(),
            )
        };
        check("a, b,", names(&["a", "b"]));
        check("", names(&[]));
        check::<Vec<HubName>>("a b", None);
    }

    #[test]
    fn collectors_have_a_plain_url() {
        let url = |url: &str| Some(OtlpEndpoint::Url(url.to_owned()));
        for good in [
            "http://localhost:4317",
            "http://collector/",
            "http://[::1]:4317",
            "https://collector:4318/v1/traces",
        ] {
            check(good, url(good));
        }
        check("off", Some(OtlpEndpoint::Off));
        check("OFF", Some(OtlpEndpoint::Off));
        for bad in [
            "",
            "localhost:4317",
            "http://collector/?token=1",
            "http://",
            "unix:/collector",
        ] {
            check::<OtlpEndpoint>(bad, None);
        }
    }

    #[test]
    fn protocol_is_that_of_the_port_or_path_unless_one_is_named() {
        for (url, http) in [
            ("http://c:4317", false),
            ("https://c", false),
            ("http://c:4318", true),
            ("https://c/v1/traces", true),
        ] {
            assert_eq!(OtlpProtocol::Auto.is_http(url), http, "{url}");
            assert!(OtlpProtocol::Http.is_http(url) && !OtlpProtocol::Grpc.is_http(url));
        }
        check("HTTP/protobuf", Some(OtlpProtocol::Http));
        check::<OtlpProtocol>("http", None);
    }

    #[test]
    fn log_formats_are_case_insensitive() {
        check("JSON", Some(LogFormat::Json));
        check("Text", Some(LogFormat::Text));
        check::<LogFormat>("xml", None);
    }

    #[test]
    fn log_levels_are_directives() {
        check(
            "info,longhaul_wal=debug",
            Some(LogLevel("info,longhaul_wal=debug".into())),
        );
        for level in ["INFO", "off", "longhaul_wal", "h2::client"] {
            check(level, Some(LogLevel(level.into())));
        }
        for unknown in ["verbose", "warning", "infos", "longhaul=loud"] {
            check::<LogLevel>(unknown, None);
        }
        check::<LogLevel>("info,=loud", None);
        check::<LogLevel>("", None);
    }
}
