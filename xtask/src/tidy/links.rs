//! Links in Markdown documents, and paths of pages in any file, must lead to a file and a heading of the checkout.

use std::{fs, path::Path};

use super::Text;

/// Begins the links of documents that are read outside the repository, such as the pages of packages.
const REPOSITORY: &str = "https://github.com/longhaul/longhaul/blob/main/";

/// Returns the links that lead nowhere.
pub(super) fn broken(root: &Path, texts: &[Text]) -> Vec<String> {
    let mut found = Vec::new();
    for text in texts.iter().filter(|text| text.has_extension("md")) {
        let own = root.join(&text.path);
        for (line, link) in links(text) {
            let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
            let file = match path.strip_prefix(REPOSITORY) {
                Some(path) => root.join(path),
                None if path.contains(':') => continue,
                None if path.is_empty() => own.clone(),
                None => own.with_file_name("").join(path),
            };
            if !file.exists() {
                found.push(format!("{}: no file {path}", text.at(line)));
            } else if !anchor.is_empty() && !has_heading(&file, anchor) {
                found.push(format!("{}: no heading for {link}", text.at(line)));
            }
        }
    }
    found
}

/// Returns the paths of missing pages in comments, messages and settings.
pub(super) fn missing_pages(root: &Path, texts: &[Text]) -> Vec<String> {
    // The tests of these rules name pages that do not exist.
    let texts = texts.iter().filter(|text| {
        !text.path.starts_with("xtask/src/tidy") && !text.path.starts_with("chaos/fuzz/corpus")
    });
    let mut found = Vec::new();
    for text in texts {
        for (index, line) in text.content.lines().enumerate() {
            let line = line.replace(REPOSITORY, " ");
            let words = line.split(|it: char| !it.is_alphanumeric() && !"/._-".contains(it));
            let paths = words.map(|word| word.trim_matches(['.', '/']));
            let missing = paths.filter(|path| {
                path.starts_with("docs/") && path.ends_with(".md") && !root.join(path).exists()
            });
            found.extend(missing.map(|path| format!("{}: no page {path}", text.at(index))));
        }
    }
    found
}

/// Returns the line indexes and targets of all links.
fn links(text: &Text) -> impl Iterator<Item = (usize, &str)> {
    text.prose().flat_map(|(index, line)| {
        let after_brackets = line.split("](").skip(1);
        let targets =
            after_brackets.filter_map(|rest| rest.split_once(')')?.0.split_whitespace().next());
        targets.map(move |target| (index, target))
    })
}

/// Returns whether a document has a heading with this anchor, as GitHub and mdBook derive it.
fn has_heading(file: &Path, anchor: &str) -> bool {
    let document = Text {
        path: file.to_owned(),
        content: fs::read_to_string(file).unwrap_or_default(),
    };
    let mut headings = document.prose().filter(|(_, line)| line.starts_with('#'));
    headings.any(|(_, line)| {
        let title = line
            .trim_start_matches('#')
            .trim()
            .to_lowercase()
            .replace(' ', "-");
        title
            .chars()
            .filter(|it| it.is_alphanumeric() || "-_".contains(*it))
            .eq(anchor.chars())
    })
}

#[cfg(test)]
mod tests {
    use super::{super::text, *};

    fn checkout() -> tempfile::TempDir {
        let root = tempfile::tempdir().expect("temporary directory");
        fs::create_dir(root.path().join("docs")).expect("create");
        fs::write(
            root.path().join("docs/a.md"),
            "# A\n## The `first` part, too\n",
        )
        .expect("write");
        root
    }

    #[test]
    fn links_are_found_in_prose_only() {
        let content = "See [a](a.md) and [b](dir/b.md#part \"title\").\n```\n[d](d.md)\n```\n[e](#here) ![f](f.png)\n";
        let document = text("a.md", content);
        let found = Vec::from_iter(links(&document));
        assert_eq!(
            found,
            [
                (0, "a.md"),
                (0, "dir/b.md#part"),
                (4, "#here"),
                (4, "f.png")
            ]
        );
    }

    #[test]
    fn links_lead_to_a_file_and_a_heading() {
        let root = checkout();
        for (path, link, is_broken) in [
            ("docs/b.md", "a.md", false),
            ("docs/b.md", "../docs", false),
            ("docs/a.md", "#a", false),
            ("README.md", "docs/a.md#the-first-part-too", false),
            ("README.md", "https://example.org/b.md", false),
            ("README.md", "a.md", true),
            ("README.md", "docs/a.md#part", true),
            ("README.md", &format!("{REPOSITORY}docs/b.md"), true),
        ] {
            let found = broken(root.path(), &[text(path, &format!("[x]({link})"))]);
            assert_eq!(found.len(), usize::from(is_broken), "{link}");
        }
    }

    #[test]
    fn messages_name_pages_that_exist() {
        let message = text("src/a.rs", "\"see docs/a.md, or ../docs/b.md.\"");
        let with_url = Text {
            path: "src/b.rs".into(),
            content: format!("see <{REPOSITORY}docs/gone.md>"),
        };
        assert_eq!(
            missing_pages(checkout().path(), &[message, with_url]),
            [
                "src/a.rs:1: no page docs/b.md",
                "src/b.rs:1: no page docs/gone.md"
            ]
        );
    }
}
