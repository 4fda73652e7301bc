//! Lists the public items of a published crate, from the text of its sources.

use std::fs;
use std::path::Path;

use super::Surface;

/// Adds the public items of a module, and those of its public modules.
pub(super) fn add_module(folder: &Path, name: &str, path: &str, surface: &mut Surface) {
    let mut files = [format!("{name}.rs"), format!("{name}/mod.rs")].into_iter();
    let text = files.find_map(|file| fs::read_to_string(folder.join(file)).ok());
    let text = text.expect("the file of the module");
    let folder = match name {
        "lib" => folder.to_owned(),
        name => folder.join(name),
    };
    for item in text.split("\npub ").skip(1) {
        let statement = item.split(';').next().unwrap_or_default();
        if let Some(used) = statement.strip_prefix("use ") {
            let names = used.rsplit('{').next().unwrap_or_default();
            for name in names.trim_end_matches('}').split(',').map(str::trim) {
                let name = name.rsplit([':', ' ']).next().unwrap_or_default();
                if !name.is_empty() {
                    surface.insert(format!("crate {path}::{name}"));
                }
            }
            continue;
        }
        let name = declared_name(item);
        surface.insert(format!("crate {path}::{name}"));
        if item.starts_with("mod ") {
            add_module(&folder, name, &format!("{path}::{name}"), surface);
        }
    }
}

/// Adds the public methods, fields and variants in a source file of a published crate.
///
/// Everything that is `pub` can be reached from outside, because the lint `unreachable_pub` is on.
pub(super) fn add_members(text: &str, library: &str, surface: &mut Surface) {
    let mut owner = "";
    let mut all_are_public = false;
    for line in text.lines() {
        if line.starts_with(char::is_alphabetic) && !line.starts_with("where") {
            all_are_public = line.starts_with("pub enum ") || line.starts_with("pub trait ");
            owner = match line.strip_prefix("impl") {
                Some(of) => declared_name(after_generics(of)),
                None => declared_name(line),
            };
        }
        let Some(member) = line.strip_prefix("    ") else {
            continue;
        };
        let is_declared = member.starts_with(char::is_alphabetic);
        if is_declared && (all_are_public || member.starts_with("pub ")) {
            let name = declared_name(member);
            surface.insert(format!("crate {library}: {owner}::{name}"));
        }
    }
}

/// Returns the text after the generic parameters with which it begins, if any.
fn after_generics(text: &str) -> &str {
    let mut depth = 0;
    let end = text.find(|character| {
        depth += i32::from(character == '<') - i32::from(character == '>');
        depth == 0
    });
    &text[end.unwrap_or_default()..]
}

/// Returns the name in a declaration such as `pub async fn start(`.
fn declared_name(declaration: &str) -> &str {
    let words = declaration.split(|c| !is_of_name(c));
    let mut names = words.filter(|word| {
        let keywords = [
            "", "pub", "async", "const", "fn", "struct", "enum", "trait", "type", "mod",
        ];
        !keywords.contains(word)
    });
    names.next().unwrap_or_default()
}

pub(super) fn is_of_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}
