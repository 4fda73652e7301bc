//! Reads the file of `longhaul queue apply`. Its settings are named like the options of `longhaul queue set`, with `_` for `-`.

use std::collections::BTreeMap;
use std::path::Path;

use longhaul_http_types::QueueSettings;
use longhaul_types::excerpt;
use serde::Deserialize;

use crate::exit_code::Failure;
use crate::text_file;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    queues: Option<BTreeMap<String, QueueSettings>>,
}

/// Returns the settings of the task queues in a file, by name.
pub(super) fn read(file: &Path) -> Result<BTreeMap<String, QueueSettings>, Failure> {
    let parsed = parse(&text_file::decoded(file)?);
    parsed.map_err(|reason| Failure::mistyped(format!("{}: {reason}", text_file::name(file))))
}

fn parse(text: &str) -> Result<BTreeMap<String, QueueSettings>, String> {
    let file: File = toml::from_str(text).map_err(|error| explain(&error, text))?;
    // With `--prune`, a file that is empty by mistake would delete all task queues.
    file.queues.ok_or_else(|| {
        "expected a table such as [queues.payments]; use an empty [queues] table to define no task queues"
            .to_owned()
    })
}

/// Describes a mistake. The text of the parser quotes the whole line, and is used only if that is short.
fn explain(error: &toml::de::Error, text: &str) -> String {
    let whole = error.to_string();
    if excerpt::message(&whole) == whole {
        return QueueSettings::explain(&whole);
    }
    let before = error.span().and_then(|span| text.get(..span.start));
    let line = before.unwrap_or_default().matches('\n').count() + 1;
    let reason = QueueSettings::explain(&excerpt::message(error.message()));
    format!("TOML parse error at line {line}: {reason}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_read_and_mistakes_are_located() {
        let text = "[queues.payments]\nmax_deliveries = 5\nuncancelable = true\ntenant_rate = \"1/s\"\n[queues.payments.tenants.acme]\nweight = 2\n";
        let payments = parse(text)
            .expect("valid")
            .remove("payments")
            .expect("it is there");
        assert_eq!(
            (payments.max_deliveries, payments.tenant_rate.as_deref()),
            (Some(5), Some("1/s"))
        );
        assert_eq!(payments.uncancelable, Some(true));
        assert_eq!(
            payments.tenants.expect("it has one")["acme"].weight,
            Some(2)
        );
        assert_eq!(parse("[queues]"), Ok(BTreeMap::new()));
        for (text, expected) in [
            ("", "expected a table"),
            (
                &format!("[queues.payments]\n{} = 1", "k".repeat(100_000)),
                "line 2: unknown field `kkk",
            ),
            (
                &format!("[queues.payments]\nrate = {}", "[".repeat(100_000)),
                "line 2",
            ),
            ("[queues.payments]\nrate = 100", r#"such as "100/s""#),
            ("[payments]", "unknown field `payments`"),
            ("[queues.payments]\nconcurency = 1", "line 2"),
            (
                "[queues.payments]\nconcurrency = \"1\"",
                "expected a whole number",
            ),
        ] {
            let rejected = parse(text).expect_err(text);
            assert!(rejected.contains(expected), "{rejected}");
            assert!(rejected.len() < 1_000, "{rejected}");
        }
    }
}
