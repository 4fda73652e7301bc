//! The licences of Longhaul and of the components in the binary, which have to accompany it.

use std::{collections::BTreeMap, fs, path::Path};

use anyhow::{Context, Result};

use crate::components::Component;

/// Beginnings of the names of files with licences and notices, in upper case.
const NAMES: [&str; 5] = ["LICENSE", "LICENCE", "COPYING", "COPYRIGHT", "NOTICE"];

/// Title of a licence under which no component is used. Some are offered under it as an alternative.
const ALTERNATIVE: &str = "GNU GENERAL PUBLIC LICENSE";

/// Separates the sections of a copyright file.
pub(crate) const RULE: &str =
    "\n--------------------------------------------------------------------------------\n";

/// Returns one text with Longhaul's licence and those of all components. A text that several of them have is there once.
pub(crate) fn text(root: &Path, components: &[Component]) -> Result<String> {
    let mut texts: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let mut text = fs::read_to_string(root.join("LICENSE")).context("cannot read LICENSE")?;
    text += RULE;
    text += "The program contains these libraries, under the licences that follow the list:\n\n";
    for component in components {
        let Component {
            name,
            version,
            license,
            ..
        } = component;
        text += &format!("{name} {version}: {license}\n");
        for license in files(&component.sources)? {
            texts.entry(license).or_default().push(name.clone());
        }
    }
    for (license, mut names) in texts {
        names.dedup();
        text += &format!("{RULE}{}\n\n{}\n", names.join(", "), license.trim_end());
    }
    Ok(text)
}

/// Returns the texts in a directory that are licences by their names. There may be none: not every package has them.
pub(crate) fn files(sources: &Path) -> Result<Vec<String>> {
    let mut texts = Vec::new();
    let Ok(entries) = fs::read_dir(sources) else {
        return Ok(texts);
    };
    for entry in entries {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().to_uppercase();
        if NAMES.iter().any(|start| name.starts_with(start)) && entry.file_type()?.is_file() {
            let text = String::from_utf8_lossy(&fs::read(entry.path())?).replace('\r', "");
            if !text.trim_start().starts_with(ALTERNATIVE) {
                texts.push(text);
            }
        }
    }
    texts.sort();
    Ok(texts)
}
