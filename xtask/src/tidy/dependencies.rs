//! Checks that each crate depends only on its own or lower layers, and on no banned library.

use super::crates::{Crate, LAYERS};

/// Libraries that pure crates must not use.
const OUTSIDE_WORLD: &[&str] = &[
    "tokio",
    "futures",
    "rocksdb",
    "tonic",
    "prost",
    "openraft",
    "axum",
    "rustix",
    "rand",
    "getrandom",
    "tracing",
    "metrics",
];

/// Libraries that only the listed crates may use.
const RESTRICTED: [(&str, &[&str]); 3] = [
    ("openraft", &["longhaul-replication"]),
    ("rocksdb", &["longhaul-storage"]),
    ("anyhow", &ANYHOW),
];

/// The crates that may erase their error types, because their errors are only displayed.
const ANYHOW: [&str; 11] = [
    "longhaul-server",
    "longhaul-config",
    "longhaul-telemetry",
    "longhaul-node",
    "longhaul-gateway",
    "longhaul-cli",
    "longhaul-bench",
    "longhaul-measure",
    "xtask",
    "longhaul-chaos",
    "longhaul-sim",
];

/// Returns one line for each dependency that breaks a rule.
pub(super) fn violations(crates: &[Crate]) -> Vec<String> {
    let mut found = Vec::new();
    for user in crates {
        for dependency in &user.dependencies {
            if let Some(reason) = objection(crates, user, dependency) {
                found.push(format!(
                    "{} must not depend on {dependency}: {reason}",
                    user.name
                ));
            }
        }
    }
    found
}

fn objection(crates: &[Crate], user: &Crate, dependency: &str) -> Option<String> {
    let is_in = |families: &[&str]| families.iter().any(|it| is_family(dependency, it));
    let member = crates.iter().find(|it| it.name == dependency);
    if let Some(higher) = member.filter(|it| it.layer > user.layer) {
        let [upper, lower] = [higher.layer, user.layer].map(|layer| LAYERS[layer].0);
        return Some(format!("the layer {upper} is above {lower}"));
    }
    if is_in(&user.banned) || user.is_pure && is_in(OUTSIDE_WORLD) {
        return Some(format!("{}/Cargo.toml bans it", user.dir));
    }
    let (_, allowed) = RESTRICTED.iter().find(|(library, _)| is_in(&[library]))?;
    (!allowed.contains(&user.name)).then(|| format!("only {} may use it", allowed.join(", ")))
}

/// A name also stands for its family: `tonic` includes `tonic-prost`.
fn is_family(name: &str, family: &str) -> bool {
    name.strip_prefix(family)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{
        super::{crates, metadata},
        *,
    };

    #[test]
    fn new_dependencies_are_checked_against_layers_and_bans() {
        let metadata = metadata(Path::new("..")).expect("cargo runs");
        for (user, dependency, is_allowed) in [
            ("longhaul-engine", "longhaul-types", true),
            ("longhaul-node", "longhaul-placement", true),
            ("longhaul-engine", "longhaul-storage", false),
            ("longhaul-engine", "longhaul-peer", false),
            ("longhaul-config", "longhaul-partition", false),
            ("longhaul-telemetry", "longhaul-frontend", false),
            ("longhaul-cli", "longhaul-node", false),
            ("longhaul-storage", "longhaul-wal", false),
            ("longhaul-replication", "longhaul-engine", false),
            ("longhaul-engine", "bytes", true),
            ("longhaul-engine", "prosthesis", true),
            ("longhaul-engine", "tokio-util", false),
            ("longhaul-partition", "tonic", false),
            ("longhaul-frontend", "rocksdb", false),
            ("longhaul-cluster", "openraft", false),
            ("longhaul-server", "anyhow", true),
            ("longhaul-frontend", "anyhow", false),
        ] {
            let mut crates = crates::parse(&metadata).expect("valid");
            let changed = crates.iter_mut().find(|it| it.name == user).expect(user);
            changed.dependencies.push(dependency);
            assert_eq!(
                violations(&crates).is_empty(),
                is_allowed,
                "{user}, {dependency}"
            );
        }
    }
}
