//! OpenTelemetry's environment variables for the endpoint, protocol and sampling of traces. Platforms set them for
//! every program, so a value that cannot be used only causes a warning, and the node starts without it.
//!
//! ```text
//! OTEL_SDK_DISABLED=true, OTEL_TRACES_EXPORTER without otlp     no traces
//! OTEL_EXPORTER_OTLP_TRACES_…                                   overrides OTEL_EXPORTER_OTLP_…
//! OTEL_TRACES_SAMPLER                                           percentage of calls without a trace context that are
//! traced
//! ```
//!
//! The other variables of the exporter, such as those for headers and certificates, are read in `telemetry/traces`.
//!
//! Source: OpenTelemetry's specification, "Environment Variable Specification" and "OTLP Exporter Configuration".

use std::collections::BTreeMap;

use super::value::{OtlpEndpoint, OtlpProtocol, Value};

const DISABLED: &str = "OTEL_SDK_DISABLED";
const EXPORTER: &str = "OTEL_TRACES_EXPORTER";
/// The variable for traces alone, which has precedence, and the one for all signals. The same holds for the next two.
const ENDPOINT: [&str; 2] = [
    "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT",
    "OTEL_EXPORTER_OTLP_ENDPOINT",
];
const PROTOCOL: [&str; 2] = [
    "OTEL_EXPORTER_OTLP_TRACES_PROTOCOL",
    "OTEL_EXPORTER_OTLP_PROTOCOL",
];
const INSECURE: [&str; 2] = [
    "OTEL_EXPORTER_OTLP_TRACES_INSECURE",
    "OTEL_EXPORTER_OTLP_INSECURE",
];

const SAMPLER: &str = "OTEL_TRACES_SAMPLER";
/// The ratio of the sampler, from 0 to 1.
const SAMPLER_RATIO: &str = "OTEL_TRACES_SAMPLER_ARG";

/// Path at which collectors receive traces over HTTP.
const HTTP_PATH: &str = "v1/traces";

/// The settings that the variables specify, each with the name of its variable.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Collector {
    pub(super) endpoint: Option<(&'static str, OtlpEndpoint)>,
    pub(super) protocol: Option<(&'static str, OtlpProtocol)>,
    /// Percentage of the calls without a trace context that are traced.
    pub(super) percent: Option<(&'static str, u32)>,
    /// Messages about values that are ignored.
    pub(super) warnings: Vec<String>,
}

/// Returns whether [`collector`] reads this variable.
pub(super) fn is_read(variable: &str) -> bool {
    let with_variants = [ENDPOINT, PROTOCOL, INSECURE];
    [DISABLED, EXPORTER, SAMPLER, SAMPLER_RATIO].contains(&variable)
        || with_variants.iter().any(|them| them.contains(&variable))
}

/// Reads the variables.
pub(super) fn collector(environment: &BTreeMap<String, String>) -> Collector {
    let set = |name: &'static str| {
        let value = environment.get(name)?.trim();
        (!value.is_empty()).then_some((name, value))
    };
    let first = |names: [&'static str; 2]| names.into_iter().find_map(set);

    let disabled = set(DISABLED).filter(|(_, value)| value.eq_ignore_ascii_case("true"));
    let elsewhere = set(EXPORTER).filter(|(_, exporters)| {
        let mut exporters = exporters.split(',').map(str::trim);
        !exporters.any(|it| it.eq_ignore_ascii_case("otlp"))
    });
    // Unlike `parentbased_always_off`, this sampler also drops calls that belong to a trace of an SDK.
    let never = set(SAMPLER).filter(|(_, sampler)| *sampler == "always_off");
    if let Some((variable, _)) = disabled.or(elsewhere).or(never) {
        return Collector {
            endpoint: Some((variable, OtlpEndpoint::Off)),
            ..Collector::default()
        };
    }

    let mut found = Collector::default();
    if let Some((variable, sampler)) = set(SAMPLER) {
        let ratio = || set(SAMPLER_RATIO).map_or(Some(100), |(_, ratio)| percent(ratio));
        let percent = match sampler.trim_start_matches("parentbased_") {
            "always_on" => Some(100),
            "always_off" => Some(0),
            "traceidratio" => ratio(),
            _ => None,
        };
        match percent {
            Some(percent) => found.percent = Some((variable, percent)),
            None => found.warnings.push(format!(
                "{variable}: {sampler:?} with its {SAMPLER_RATIO} is not a supported sampler, so it is ignored"
            )),
        }
    }
    if let Some((variable, text)) = first(PROTOCOL) {
        // Collectors accept both encodings at the same URL.
        let protocol = match text.eq_ignore_ascii_case("http/json") {
            true => Some(OtlpProtocol::Http),
            false => OtlpProtocol::from_text(text),
        };
        match protocol {
            Some(protocol) => found.protocol = Some((variable, protocol)),
            None => found.warnings.push(format!(
                "{variable}: {text:?} is not grpc, http/protobuf or http/json, so the protocol is chosen by the endpoint"
            )),
        }
    }
    if let Some((variable, text)) = first(ENDPOINT) {
        let insecure = first(INSECURE).map(|(_, value)| value.eq_ignore_ascii_case("true"));
        let protocol = found.protocol.map_or(OtlpProtocol::Auto, |(_, it)| it);
        let is_base = variable == ENDPOINT[1];
        let url = with_scheme(text, insecure);
        match OtlpEndpoint::from_text(&url) {
            Some(OtlpEndpoint::Url(url)) if is_base && protocol.is_http(&url) => {
                let url = format!("{}/{HTTP_PATH}", url.trim_end_matches('/'));
                found.endpoint = Some((variable, OtlpEndpoint::Url(url)));
            }
            Some(endpoint) => found.endpoint = Some((variable, endpoint)),
            None => found.warnings.push(format!(
                "{variable} is not the URL of a collector, as http://localhost:4317, so it is ignored"
            )),
        }
    }
    found
}

/// Converts a ratio to whole percent, rounded up so that a small ratio does not become 0.
fn percent(ratio: &str) -> Option<u32> {
    let ratio: f64 = ratio.parse().ok()?;
    (0.0..=1.0)
        .contains(&ratio)
        .then(|| (0..=100).find(|percent| f64::from(*percent) >= ratio * 100.0 - 1e-9))?
}

/// Adds a scheme to an endpoint that has none: `http` if `insecure` is true, or if it is unset and the host is this
/// machine; otherwise `https`.
fn with_scheme(text: &str, insecure: Option<bool>) -> String {
    if text.contains("://") || text.eq_ignore_ascii_case("off") {
        return text.to_owned();
    }
    let address = text.trim_start_matches('/');
    let on_machine = ["localhost", "127.", "[::1]"]
        .iter()
        .any(|it| address.starts_with(it));
    match insecure.unwrap_or(on_machine) {
        true => format!("http://{address}"),
        false => format!("https://{address}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(variables: &[(&str, &str)]) -> Collector {
        let variables = variables.iter();
        collector(
            &variables
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
                .collect(),
        )
    }

    /// Returns the URL that traces are sent to, or `off`; empty if no variable sets it.
    fn url(variables: &[(&str, &str)]) -> String {
        let found = read(variables);
        assert_eq!(found.warnings, Vec::<String>::new(), "{variables:?}");
        found.endpoint.map_or(String::new(), |(_, endpoint)| {
            endpoint.url().unwrap_or("off").to_owned()
        })
    }

    const HTTP: (&str, &str) = (PROTOCOL[1], "http/protobuf");

    #[test]
    fn traces_are_sent_to_the_endpoint_of_the_variables() {
        let to = |text| (ENDPOINT[1], text);
        for (variables, expected) in [
            (vec![], ""),
            (vec![to("")], ""),
            (vec![to("off")], "off"),
            (vec![to("http://c:4317")], "http://c:4317"),
            (vec![to("https://c")], "https://c"),
            // Over HTTP, this variable has the base URL of all signals.
            (vec![to("http://c:4318")], "http://c:4318/v1/traces"),
            (vec![to("http://c:9"), HTTP], "http://c:9/v1/traces"),
            (vec![to("https://c/otlp/")], "https://c/otlp/v1/traces"),
            (
                vec![(ENDPOINT[0], "https://c/a"), to("http://d")],
                "https://c/a",
            ),
            (
                vec![to("c:4318"), (INSECURE[1], "true")],
                "http://c:4318/v1/traces",
            ),
            (vec![to("c:4317")], "https://c:4317"),
            (vec![to("localhost:4317")], "http://localhost:4317"),
            (
                vec![to("localhost:4317"), (INSECURE[0], "false")],
                "https://localhost:4317",
            ),
        ] {
            assert_eq!(url(&variables), expected, "{variables:?}");
        }
    }

    #[test]
    fn traces_can_be_switched_off() {
        let endpoint = (ENDPOINT[1], "http://c:4317");
        for (variable, value, expected) in [
            (DISABLED, "True", "off"),
            (DISABLED, "false", "http://c:4317"),
            (EXPORTER, "none", "off"),
            (EXPORTER, "console", "off"),
            (EXPORTER, "console, otlp", "http://c:4317"),
        ] {
            assert_eq!(
                url(&[endpoint, (variable, value)]),
                expected,
                "{variable}={value}"
            );
        }
    }

    #[test]
    fn samplers_say_how_many_calls_are_traced() {
        let sampled = |sampler, ratio| read(&[(SAMPLER, sampler), (SAMPLER_RATIO, ratio)]);
        for (sampler, ratio, expected) in [
            ("always_on", "", 100),
            ("parentbased_always_off", "", 0),
            ("traceidratio", "", 100),
            ("parentbased_traceidratio", "0.07", 7),
            ("traceidratio", "0.0001", 1),
            ("traceidratio", "0", 0),
        ] {
            let found = sampled(sampler, ratio);
            assert_eq!(
                found.percent,
                Some((SAMPLER, expected)),
                "{sampler} {ratio}"
            );
        }
        let never = sampled("always_off", "");
        assert_eq!(never.endpoint, Some((SAMPLER, OtlpEndpoint::Off)));
        for (sampler, ratio) in [("xray", ""), ("traceidratio", "7"), ("traceidratio", "x")] {
            let found = sampled(sampler, ratio);
            assert_eq!(
                (found.percent, found.warnings.len()),
                (None, 1),
                "{sampler} {ratio}"
            );
        }
    }

    #[test]
    fn unusable_values_are_warnings() {
        for (variable, value) in [
            (ENDPOINT[1], "unix:///run/collector"),
            (ENDPOINT[1], "http://"),
            (ENDPOINT[0], "a b"),
            (PROTOCOL[1], "thrift"),
        ] {
            let found = read(&[(variable, value)]);
            assert_eq!((found.endpoint, found.protocol), (None, None), "{value}");
            assert!(
                found.warnings[0].starts_with(variable),
                "{:?}",
                found.warnings
            );
        }
    }

    #[test]
    fn protocols_are_those_of_the_specification() {
        for (text, expected) in [
            ("grpc", OtlpProtocol::Grpc),
            ("http/protobuf", OtlpProtocol::Http),
            ("http/json", OtlpProtocol::Http),
        ] {
            let found = read(&[(PROTOCOL[1], text)]);
            assert_eq!(found.protocol, Some((PROTOCOL[1], expected)));
        }
    }
}
