//! Finds the setting that a misspelt environment variable is probably meant for.

use super::keys::{self, Key, VARIABLE_PREFIX};

/// Maximum edit distance between the variable and a key.
const TYPOS_MAX: usize = 2;

/// Returns the correct name for a variable that begins with [`VARIABLE_PREFIX`] and looks like one of the keys: with a
/// single underscore, without its section, in lower case, or with up to two typing errors.
///
/// Other programs have variables with this prefix too, such as `LONGHAUL_BIN`, and Kubernetes sets some for a service
/// called `longhaul`. For these it returns `None`.
pub(super) fn meant(variable: &str) -> Option<String> {
    let variable = variable.to_ascii_uppercase();
    let rest = letters(variable.strip_prefix(VARIABLE_PREFIX)?);
    let differs = |key: &Key| strsim::damerau_levenshtein(&rest, &letters(key.path));
    let nearest = keys::all().min_by_key(|key| differs(key))?;
    let nearest = (differs(nearest) <= TYPOS_MAX).then_some(nearest);
    // A single word is too ambiguous: images often have their version in a variable, for example.
    let without_section = |key: &&Key| key.name().contains('_') && letters(key.name()) == rest;
    let key = nearest.or_else(|| keys::all().find(without_section))?;
    Some(key.variable())
}

fn letters(name: &str) -> String {
    let name = name.chars().filter(|c| !matches!(c, '_' | '.'));
    name.collect::<String>().to_ascii_uppercase()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_right_name_is_found() {
        for (variable, right) in [
            ("LONGHAUL_LISTEN_GRPC", "LONGHAUL_LISTEN__GRPC"),
            ("LONGHAUL_LISTEN_GRCP", "LONGHAUL_LISTEN__GRPC"),
            ("longhaul_listen__grpc", "LONGHAUL_LISTEN__GRPC"),
            ("LONGHAUL_HUB_CREATE", "LONGHAUL_HUBS__CREATE"),
            ("LONGHAUL_NODE_DATA_DIR", "LONGHAUL_NODE__DATA_DIR"),
            ("LONGHAUL_DATA_DIR", "LONGHAUL_NODE__DATA_DIR"),
            ("LONGHAUL_LOG_LEVEL", "LONGHAUL_TELEMETRY__LOG_LEVEL"),
        ] {
            assert_eq!(meant(variable).as_deref(), Some(right), "{variable}");
        }
    }

    #[test]
    fn variables_of_other_programs_are_ignored() {
        for variable in [
            "LONGHAUL_BIN",
            "LONGHAUL_CONFIG",
            "LONGHAUL_CONTEXT",
            "LONGHAUL_ENDPOINT",
            "LONGHAUL_HUB",
            "LONGHAUL_IMAGE",
            "LONGHAUL_REWRITE",
            "LONGHAUL_URL",
            "LONGHAUL_VERSION",
            "LONGHAUL_PORT",
            "LONGHAUL_PORT_8080_TCP",
            "LONGHAUL_PORT_8080_TCP_ADDR",
            "LONGHAUL_PORT_8080_TCP_PORT",
            "LONGHAUL_PORT_8080_TCP_PROTO",
            "LONGHAUL_SERVICE_HOST",
            "LONGHAUL_SERVICE_PORT",
            "LONGHAUL_SERVICE_PORT_GRPC",
            "LONGHAUL_PEERS_SERVICE_HOST",
            "LONGHAUL_PEERS_PORT",
            "LONGHAUL_METRICS_PORT",
            "LISTEN_GRPC",
            "PATH",
        ] {
            assert_eq!(meant(variable), None, "{variable}");
        }
    }
}
