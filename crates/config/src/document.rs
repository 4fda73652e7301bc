//! The configuration as text: the default file, the JSON Schema and the reference page.

use std::fmt::Write;

use serde_json::{Map, Value, json};

use super::Config;
use super::keys::{ALIASES, Key, Section};
use super::settings::SECTIONS;

/// Returns the content of `config/default.toml`: every key with its default and its description.
#[must_use]
pub fn default_file() -> String {
    let mut file = String::from(
        "# Every setting of `longhaul server` with its default. Copy what you change; unknown keys are refused.\n\
         # Flags win over LONGHAUL_SECTION__KEY in the environment, which wins over this file.\n",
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

/// Returns a file with the values that differ from the defaults of `longhaul server`.
pub fn changes(config: &Config) -> String {
    let defaults = Config::server();
    let mut file = String::new();
    for section in SECTIONS {
        let changed = section.keys.iter().filter_map(|key| {
            let value = (key.toml)(config);
            (value != (key.toml)(&defaults)).then(|| format!("{} = {value}\n", key.name()))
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
        "title": "Configuration of longhaul",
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
        "description": format!("{} It is {}.", key.description(), key.expected),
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
    page.push_str("\n## Further environment variables\n\n| variable | sets |\n|---|---|\n");
    for (variable, path) in ALIASES {
        let _ = writeln!(page, "| `{variable}` | `{path}` |");
    }
    page.push_str(SHARED_VARIABLES);
    page
}

/// The last rows of the table of variables, and the rules for all of them.
const SHARED_VARIABLES: &str = "\
| `RUST_LOG` | `telemetry.log_level` |
| `OTEL_EXPORTER_OTLP_ENDPOINT`, `…_TRACES_ENDPOINT` | `telemetry.otlp_endpoint`; a URL without a scheme is `https`, or `http` if the host is this machine or `OTEL_EXPORTER_OTLP_INSECURE` is `true` |
| `OTEL_EXPORTER_OTLP_PROTOCOL`, `…_TRACES_PROTOCOL` | `telemetry.otlp_protocol` |
| `OTEL_TRACES_SAMPLER`, `…_SAMPLER_ARG` | `telemetry.trace_percent` |
| `OTEL_SDK_DISABLED=true`, `OTEL_TRACES_EXPORTER` without `otlp` | `telemetry.otlp_endpoint = \"off\"` |
| `OTEL_EXPORTER_OTLP_HEADERS`, `…_COMPRESSION`, `…_CERTIFICATE`, `…_CLIENT_CERTIFICATE`, `…_CLIENT_KEY` | how traces are sent; without a file for certificates, the authorities of the machine are trusted |
| `OTEL_SERVICE_NAME`, `OTEL_RESOURCE_ATTRIBUTES` | the name and attributes of the sender in the traces |

These variables override the file, and `LONGHAUL_SECTION__KEY` overrides them. Platforms set `RUST_LOG` and the
variables of OpenTelemetry for all programs. If one of these has a value that cannot be used, the node logs a warning
and starts without it.
";

const INTRODUCTION: &str = "\
# Configuration

A value comes from the first of these sources that sets it:

1. a flag (`longhaul dev --help`, `longhaul server --help`);
2. the environment variable `LONGHAUL_SECTION__KEY`, such as `LONGHAUL_LISTEN__GRPC` for `listen.grpc`;
3. the TOML file named by `--config` or `LONGHAUL_CONFIG`;
4. the default of `longhaul server` or `longhaul dev`.

No file is read unless it is named. An unknown key, section or `LONGHAUL_SECTION__KEY`, or an invalid value, is an
error: the message has its name, the place where it is set, and the nearest valid name. Other variables that begin with
`LONGHAUL_`, such as those that Kubernetes sets for a service, are ignored. If one of them looks like a misspelt
setting, such as `LONGHAUL_LISTEN_GRPC`, there is a warning with the correct name.

```sh
longhaul config check --config longhaul.toml   # checks the configuration and its certificates; exit code 0 or 1
longhaul config show --origin                  # prints all values, and where each of them is set
longhaul config schema > longhaul.schema.json  # for editors: write `#:schema ./longhaul.schema.json` at the top of the file
```

Durations are written as `500ms`, `30s`, `1h30m` or `7days`, sizes as `64MiB`, `512KiB` or `4096B`. `5M` is read as five
months, with a warning: write `5m` or `5months`.
[`config/default.toml`](../../config/default.toml) is a file with every key and its default;
[`config/dev.toml`](../../config/dev.toml) and [`config/single-node.toml`](../../config/single-node.toml) are short examples.

Both commands listen on `localhost` (127.0.0.1, and ::1 if the machine has IPv6), where every program of this machine may
do everything. With `--host 0.0.0.0`, other machines reach the node, too. `longhaul server` then asks for a decision about
them: see [security.md](../operate/security.md).

With `longhaul dev --ephemeral`, the data is in a temporary directory that is never synced to disk and is deleted when
the node stops.
";

fn section_table(page: &mut String, section: &Section) {
    let (server, dev) = (Config::server(), Config::dev());
    let _ = write!(
        page,
        "\n## `[{}]`\n\n{}\n\n| key | default | meaning |\n|---|---|---|\n",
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
