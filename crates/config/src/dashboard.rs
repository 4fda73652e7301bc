//! Settings of the dashboard and of the HTTP API behind it.

use toml::de::DeValue;

use super::cluster::is_label;
use super::value::{Value, quoted};

/// A list of host names.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HostNames(pub Vec<String>);

/// Returns whether a text is a host name, or `*` for any.
fn is_host(name: &str) -> bool {
    name == "*" || is_label(name)
}

impl Value for HostNames {
    const EXPECTED: &'static str = "a list of host names, without ports";

    /// Parses a list separated by commas.
    fn from_text(text: &str) -> Option<Self> {
        let names = text.split(',').map(str::trim);
        let names = names.filter(|name| !name.is_empty());
        let names = names.map(|name| is_host(name).then(|| name.to_owned()));
        names.collect::<Option<_>>().map(Self)
    }

    fn from_toml(value: &DeValue<'_>) -> Option<Self> {
        let names = value.as_array()?.iter();
        let names = names.map(|name| {
            let name = name.as_ref().as_str()?;
            is_host(name).then(|| name.to_owned())
        });
        names.collect::<Option<_>>().map(Self)
    }

    fn to_toml(&self) -> String {
        let names: Vec<String> = self.0.iter().map(quoted).collect();
        format!("[{}]", names.join(", "))
    }
}

/// Template for links to a trace; `None` for no links.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TraceUrl(pub Option<String>);

/// Placeholder for the trace id.
const TRACE_ID: &str = "{traceId}";

impl TraceUrl {
    /// Keeps only the scheme and the host, because a viewer's password or token can be anywhere else.
    pub(super) fn hide_secrets(&mut self) {
        let url = self
            .0
            .take()
            .and_then(|it| it.replace(TRACE_ID, "0").parse::<http::Uri>().ok());
        self.0 =
            url.and_then(|it| Some(format!("{}://{}/***/{TRACE_ID}", it.scheme()?, it.host()?)));
    }
}

impl Value for TraceUrl {
    const EXPECTED: &'static str = "a URL containing {traceId}, such as http://localhost:16686/trace/{traceId}, or an empty string";

    fn from_text(text: &str) -> Option<Self> {
        if text.is_empty() {
            return Some(Self(None));
        }
        let url: http::Uri = text.replace(TRACE_ID, "0").parse().ok()?;
        let usable = matches!(url.scheme_str(), Some("http" | "https")) && text.contains(TRACE_ID);
        usable.then(|| Self(Some(text.to_owned())))
    }

    fn to_toml(&self) -> String {
        quoted(self.0.as_deref().unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_names_without_ports() {
        let names = HostNames::from_text("longhaul.example, other").expect("valid");
        assert_eq!(names.0, ["longhaul.example", "other"]);
        assert_eq!(names.to_toml(), r#"["longhaul.example", "other"]"#);
        assert_eq!(HostNames::from_text(""), Some(HostNames::default()));
        assert_eq!(HostNames::from_text("a:8082"), None);
    }

    #[test]
    fn links_to_traces_have_a_placeholder_for_the_trace() {
        let url = "https://jaeger.example/trace/{traceId}";
        assert_eq!(
            TraceUrl::from_text(url),
            Some(TraceUrl(Some(url.to_owned())))
        );
        assert_eq!(TraceUrl::from_text(""), Some(TraceUrl(None)));
        for bad in [
            "https://jaeger.example/trace",
            "javascript:alert('{traceId}')",
            "{traceId}",
        ] {
            assert_eq!(TraceUrl::from_text(bad), None, "{bad}");
        }
    }
}
