//! Reads the workspace's crates and their position in the architecture from the manifests.
//!
//! ```toml
//! [package.metadata.longhaul]
//! layer = "partition"   # one of LAYERS
//! banned = ["tonic"]    # optional: dependencies that the crate must not have
//! pure = true           # optional: bans all libraries with I/O, time or randomness
//! ```

use anyhow::{Context, Result};
use serde_json::Value;

/// The layers from bottom to top, each with its heading in the code map.
pub(super) const LAYERS: [(&str, &str); 8] = [
    ("core", "Pure logic"),
    ("foundations", "Foundations"),
    ("clients", "Clients"),
    ("consensus", "Consensus"),
    ("partition", "Partition"),
    ("node", "Node"),
    ("server", "Server"),
    ("tools", "Tests and tools"),
];

/// A member of the workspace.
#[derive(Debug)]
pub(super) struct Crate<'a> {
    pub(super) name: &'a str,
    /// Its directory, relative to the workspace.
    pub(super) dir: &'a str,
    pub(super) description: &'a str,
    /// An index into [`LAYERS`].
    pub(super) layer: usize,
    pub(super) is_pure: bool,
    pub(super) banned: Vec<&'a str>,
    /// All dependencies except dev-dependencies.
    pub(super) dependencies: Vec<&'a str>,
}

/// Returns the crates in the output of `cargo metadata --no-deps`, sorted by directory.
pub(super) fn parse(metadata: &Value) -> Result<Vec<Crate<'_>>> {
    let root = metadata["workspace_root"]
        .as_str()
        .context("no workspace root")?;
    let crates = items(&metadata["packages"]).map(|package| parse_one(package, root));
    let mut crates: Vec<Crate> = crates.collect::<Result<_>>()?;
    crates.sort_by_key(|it| it.dir);
    Ok(crates)
}

fn parse_one<'a>(package: &'a Value, root: &str) -> Result<Crate<'a>> {
    let manifest = package["manifest_path"].as_str().context("no manifest")?;
    let text = |key| {
        package[key]
            .as_str()
            .with_context(|| format!("{manifest} needs a {key}"))
    };
    let rules = &package["metadata"]["longhaul"];
    let layer = LAYERS.iter().position(|(name, _)| rules["layer"] == *name);
    let layer = layer.with_context(|| {
        let names = LAYERS.map(|(name, _)| name).join(", ");
        format!("{manifest} needs `layer` in [package.metadata.longhaul]; use one of {names}")
    })?;
    let dir = manifest.strip_prefix(root).unwrap_or(manifest);
    Ok(Crate {
        name: text("name")?,
        dir: dir.trim_end_matches("Cargo.toml").trim_matches('/'),
        description: text("description")?,
        layer,
        is_pure: rules["pure"] == true,
        banned: items(&rules["banned"]).filter_map(Value::as_str).collect(),
        dependencies: items(&package["dependencies"])
            .filter(|dependency| dependency["kind"] != "dev")
            .filter_map(|dependency| dependency["name"].as_str())
            .collect(),
    })
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn metadata(rules: &Value) -> Value {
        json!({ "workspace_root": "/src", "packages": [{
            "name": "longhaul-new",
            "description": "New",
            "manifest_path": "/src/crates/new/Cargo.toml",
            "metadata": { "longhaul": rules },
            "dependencies": [{ "name": "bytes" }, { "name": "cc", "kind": "build" }, { "name": "tokio", "kind": "dev" }],
        }]})
    }

    #[test]
    fn only_dev_dependencies_are_exempt() {
        let metadata = metadata(&json!({ "layer": "clients" }));
        let parsed = &parse(&metadata).expect("valid")[0];
        assert_eq!((parsed.dir, parsed.layer), ("crates/new", 2));
        assert_eq!(parsed.dependencies, ["bytes", "cc"]);
    }

    #[test]
    fn every_crate_needs_a_known_layer() {
        for rules in [Value::Null, json!({ "layer": "misc" })] {
            let error = parse(&metadata(&rules)).expect_err("rejected");
            assert!(error.to_string().contains("`layer`"), "{error}");
        }
    }
}
