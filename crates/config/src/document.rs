//! The configuration as text: the default file, the JSON Schema and the reference page.

use std::fmt::Write;

use serde_json::{Map, Value, json};

use super::Config;
use super::keys::{ALIASES, Key, Section};
use super::settings::SECTIONS;

/// Where users without a checkout can read the manual. Append a page such as `operate/backups.md`.
pub const MANUAL_URL: &str = "https://github.com/longhaul/longhaul/blob/main/docs/";

/// Returns the content of `config/default.toml`: every key with its default and its description.
#[must_use]
pub fn default_file() -> String {
    let mut file = String::from(
        "# All `longhaul server` settings and their defaults. Copy only the ones you change. Unknown keys are rejected.\n\
         # Flags override LONGHAUL_SECTION__KEY environment variables, which override this file.\n",
    );
    let config = Config::server();
    for section in SECTIONS {
        let _ = write!(file, "\n# {}\n[{}]\n", section.doc, section.name);
        for key in section.keys {
            let _ = write!(
                file,
                "# {}\n{} = {}\n",
                key.description(),
                key.name(),
                (key.toml)(&config)
            );
        }
    }
    file
}

/// Returns a file with every value of `config`; `comment` is appended to the line of each key.
pub(super) fn file(config: &Config, comment: impl Fn(&Key) -> String) -> String {
    let mut file = String::new();
    for (nth, section) in SECTIONS.iter().enumerate() {
        let _ = writeln!(
            file,
            "{}[{}]",
            if nth == 0 { "" } else { "\n" },
            section.name
        );
        for key in section.keys {
            let line = format!("{} = {}  {}", key.name(), (key.toml)(config), comment(key));
            let _ = writeln!(file, "{}", line.trim_end());
        }
    }
    file
}

/// Returns a file with the values that differ from the defaults of `longhaul server`, and those of the keys `also`.
pub fn changes(config: &Config, also: &[&str]) -> String {
    let defaults = Config::server();
    let mut file = String::new();
    for section in SECTIONS {
        let changed = section.keys.iter().filter_map(|key| {
            let value = (key.toml)(config);
            (value != (key.toml)(&defaults) || also.contains(&key.path))
                .then(|| format!("{} = {value}\n", key.name()))
        });
        let changed: String = changed.collect();
        if !changed.is_empty() {
            let _ = write!(file, "\n[{}]\n{changed}", section.name);
        }
    }
    file
}

/// Returns a JSON Schema of the configuration file, with which editors complete and check it.
///
/// It contains keys and types only. Limits of values are checked by `longhaul config check`.
#[must_use]
pub fn schema() -> String {
    let defaults = file(&Config::server(), |_| String::new());
    let defaults: Value = toml::from_str(&defaults).expect("the default file is valid TOML");
    let sections: Map<String, Value> = SECTIONS
        .iter()
        .map(|section| {
            let keys: Map<String, Value> = section
                .keys
                .iter()
                .map(|key| {
                    let schema = schema_of(key, &defaults[section.name][key.name()]);
                    (key.name().to_owned(), schema)
                })
                .collect();
            let schema = json!({
                "description": section.doc,
                "type": "object",
                "properties": keys,
                "additionalProperties": false,
            });
            (section.name.to_owned(), schema)
        })
        .collect();
    let schema = json!({
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": "Longhaul configuration",
        "type": "object",
        "properties": sections,
        "additionalProperties": false,
    });
    format!("{schema:#}\n")
}

fn schema_of(key: &Key, default: &Value) -> Value {
    let kind = match default {
        // A string or a table: `off`, or certificates.
        _ if ["cluster.tls", "listen.tls", "auth.sign_in"].contains(&key.path) => {
            json!(["string", "object"])
        }
        Value::Bool(_) => json!("boolean"),
        Value::Number(_) => json!("integer"),
        Value::Array(_) => json!("array"),
        Value::Object(_) => json!("object"),
        Value::String(_) | Value::Null => json!("string"),
    };
    json!({
        "description": format!("{} The value is {}.", key.description(), key.expected),
        "type": kind,
        "default": default,
    })
}

/// Returns the content of `docs/reference/configuration.md`: the sources of values, and a table of all keys.
#[must_use]
pub fn reference_page() -> String {
    let mut page = String::from(INTRODUCTION);
    for section in SECTIONS {
        section_table(&mut page, section);
    }
    page.push_str("\n## Other environment variables\n\n| Variable | Sets |\n|---|---|\n");
    for (variable, path) in ALIASES {
        let _ = writeln!(page, "| `{variable}` | `{path}` |");
    }
    page.push_str(SHARED_VARIABLES);
    with_relative_links(&page)
}

/// Turns each `<URL>` of a manual page into a relative link, for a generated page in `docs/reference`.
#[must_use]
pub fn with_relative_links(mut text: &str) -> String {
    let opening = format!("<{MANUAL_URL}");
    let mut linked = String::new();
    while let Some((before, rest)) = text.split_once(opening.as_str())
        && let Some((page, after)) = rest.split_once('>')
    {
        let _ = write!(linked, "{before}[{page}](../{page})");
        text = after;
    }
    linked + text
}

/// The last rows of the table of variables, and the rules for all of them.
const SHARED_VARIABLES: &str = "\
| `RUST_LOG` | `telemetry.log_level` |
| `OTEL_EXPORTER_OTLP_ENDPOINT`, `…_TRACES_ENDPOINT` | `telemetry.otlp_endpoint`; a URL without a scheme is `https`, or `http` if the host is this machine or `OTEL_EXPORTER_OTLP_INSECURE` is `true` |
| `OTEL_EXPORTER_OTLP_PROTOCOL`, `…_TRACES_PROTOCOL` | `telemetry.otlp_protocol` |
| `OTEL_TRACES_SAMPLER`, `…_SAMPLER_ARG` | `telemetry.trace_percent` |
| `OTEL_SDK_DISABLED=true`, `OTEL_TRACES_EXPORTER` without `otlp` | `telemetry.otlp_endpoint = \"off\"` |
| `OTEL_EXPORTER_OTLP_HEADERS`, `…_COMPRESSION`, `…_CERTIFICATE`, `…_CLIENT_CERTIFICATE`, `…_CLIENT_KEY` | Trace export options. The system trust store is used unless you provide a certificate file. |
| `OTEL_SERVICE_NAME`, `OTEL_RESOURCE_ATTRIBUTES` | The service name and resource attributes in traces |

These variables override the configuration file, and `LONGHAUL_SECTION__KEY` variables override them in turn. Because platforms
often set `RUST_LOG` and the OpenTelemetry variables for every process, an unsupported value in one of those does not prevent
startup. The node logs a warning and ignores the value.
";

const INTRODUCTION: &str = "\
# Configuration

<!-- Generated by `cargo xtask generate`. -->

You can configure Longhaul with flags, environment variables or a TOML file. For example, this file creates a task hub and
keeps finished instances for a week:

```toml
[hubs]
create = [\"orders\"]

[retention]
default_after = \"7days\"
```

Pass the file with `longhaul server --config longhaul.toml`. Longhaul never loads a configuration file automatically.
[`config/default.toml`](../../config/default.toml) lists every setting with its default. For shorter examples, see
[`config/dev.toml`](../../config/dev.toml) and [`config/single-node.toml`](../../config/single-node.toml).

By default, `longhaul server` and `longhaul dev` listen on `localhost` (127.0.0.1, and ::1 if IPv6 is available). Use
`--host 0.0.0.0` to accept remote connections. The container image makes that the default by setting `LONGHAUL_DEFAULT_HOST`.
`longhaul server` requires [authentication](../operate/security.md), and `longhaul dev` gives every caller full access.

`longhaul dev --ephemeral` stores data in a temporary directory, never syncs it to disk, and deletes it when the node stops.

## Precedence

If a setting appears in several places, the first of these wins:

1. A command-line flag. See `longhaul dev --help` or `longhaul server --help`.
2. An environment variable named `LONGHAUL_SECTION__KEY`, such as `LONGHAUL_LISTEN__GRPC` for `listen.grpc`.
3. The TOML file given by `--config` or `LONGHAUL_CONFIG`.
4. The default for `longhaul server` or `longhaul dev`.

## Checking your configuration

```sh
longhaul config check --config longhaul.toml   # validate settings and certificates; exits with 0 or 1
longhaul config show --origin                  # print each value and where it was set
longhaul config schema > longhaul.schema.json  # generate a schema for your editor
```

To use the schema, add `#:schema ./longhaul.schema.json` at the top of your file.

Invalid values and unknown keys, sections or `LONGHAUL_SECTION__KEY` variables are errors. The message tells you where the
setting came from and suggests the closest valid name. Longhaul ignores other variables that start with `LONGHAUL_`, such as
those that Kubernetes sets for a Service, but warns you if one looks like a misspelled setting, such as `LONGHAUL_LISTEN_GRPC`.

## Durations and sizes

Write durations as `500ms`, `30s`, `1h30m` or `7days`, and sizes as `64MiB`, `512KiB` or `4096B`. Write `5m` for minutes and `5months`
for months.
";

fn section_table(page: &mut String, section: &Section) {
    let (server, dev) = (Config::server(), Config::dev());
    let _ = write!(
        page,
        "\n## `[{}]`\n\n{}\n\n| Setting | Default | Description |\n|---|---|---|\n",
        section.name, section.doc
    );
    for key in section.keys {
        let (of_server, of_dev) = ((key.toml)(&server), (key.toml)(&dev));
        let _ = write!(page, "| `{}` | `{of_server}`", key.path);
        if of_dev != of_server {
            let _ = write!(page, ", `dev`: `{of_dev}`");
        }
        let _ = writeln!(page, " | {} |", key.description());
    }
}
