//! The list of components for tools that look for known vulnerabilities, in the format of CycloneDX.

use anyhow::Result;
use serde_json::{Value, json};

use super::VERSION;
use crate::components::Component;

/// Returns the list as JSON. It has neither a time nor a random number, so that it changes only with the components.
/// `extra` has the entries for what ships alongside the binary.
pub(crate) fn write(
    components: &[Component],
    extra: impl IntoIterator<Item = Value>,
) -> Result<Vec<u8>> {
    let components: Vec<Value> = components.iter().map(described).chain(extra).collect();
    let document = json!({
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {
            "component": {
                "type": "application",
                "bom-ref": format!("pkg:generic/longhaul@{VERSION}"),
                "name": "longhaul",
                "version": VERSION,
                "licenses": [{ "license": { "id": "Apache-2.0" } }],
            },
        },
        "components": components,
    });
    let mut text = serde_json::to_vec_pretty(&document)?;
    text.push(b'\n');
    Ok(text)
}

fn described(component: &Component) -> Value {
    json!({
        "type": "library",
        "bom-ref": component.purl,
        "name": component.name,
        "version": component.version,
        "purl": component.purl,
        "licenses": [{ "expression": component.license }],
    })
}
