//! Checks the files that are generated from the settings, the command line, the metrics and the HTTP API.

use std::fs;
use std::path::Path;

/// With `LONGHAUL_REWRITE=1` in the environment, the test writes the files instead of comparing them.
#[test]
fn generated_files_are_up_to_date() {
    for (path, content) in [
        ("config/default.toml", longhaul_config::default_file()),
        (
            "docs/reference/configuration.md",
            longhaul_config::reference_page(),
        ),
        ("docs/reference/cli.md", crate::args::reference_page()),
        (
            "docs/reference/metrics.md",
            longhaul_telemetry::metric_table::reference_page(),
        ),
        (
            "docs/reference/openapi.json",
            longhaul_http_api::openapi() + "\n",
        ),
    ] {
        let file = Path::new("../..").join(path);
        if std::env::var_os("LONGHAUL_REWRITE").is_some() {
            fs::write(&file, content).expect("written");
        } else {
            let found = fs::read_to_string(&file).unwrap_or_default();
            assert_eq!(found, content, "{path} differs; run `cargo xtask generate`");
        }
    }
}
