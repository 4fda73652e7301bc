//! Checks that a tag, the workspace, the chart and the changelog name the same release.

use std::path::Path;

use anyhow::{Context, Result, ensure};

use super::{
    names::{REPOSITORY, TAG, VERSION},
    read,
};

const CHANGELOG: &str = "CHANGELOG.md";
const CHART: &str = "deploy/chart/Chart.yaml";

/// Fails unless the checkout can be released with this tag. Prints the notes of the release.
pub(super) fn run(root: &Path, tag: &str) -> Result<()> {
    check_tag(tag, VERSION)?;
    check_chart(&read(&root.join(CHART))?, VERSION)?;
    print!("{}", notes(root)?);
    Ok(())
}

/// Returns this version's part of the changelog, for the page of the release.
pub(super) fn notes(root: &Path) -> Result<String> {
    let changelog = read(&root.join(CHANGELOG))?;
    let section = section(&changelog, VERSION)?;
    Ok(with_absolute_links(
        &section,
        &format!("{REPOSITORY}/blob/{TAG}"),
    ))
}

fn check_tag(tag: &str, version: &str) -> Result<()> {
    ensure!(
        tag.strip_prefix('v') == Some(version),
        "the tag is {tag}, but Cargo.toml has version {version}; its tag is v{version}"
    );
    // Debian writes a suffix with a tilde, which GitHub replaces in the names of files.
    ensure!(
        !version.contains(['-', '+']),
        "version {version} has a suffix; only versions such as 1.2.3 can be released"
    );
    Ok(())
}

fn check_chart(chart: &str, version: &str) -> Result<()> {
    for key in ["version", "appVersion"] {
        let expected = format!("{key}: {version}");
        ensure!(
            chart.lines().any(|line| line == expected),
            "{CHART} lacks the line `{expected}`"
        );
    }
    Ok(())
}

fn section(changelog: &str, version: &str) -> Result<String> {
    let heading = format!("## {version}");
    let mut lines = changelog.lines();
    lines.find(|line| *line == heading).with_context(|| {
        format!(
            "{CHANGELOG} lacks the heading `{heading}`; add it, or remove \"(unreleased)\" from it"
        )
    })?;
    let lines: Vec<&str> = lines.take_while(|it| !it.starts_with("## ")).collect();
    let section = lines.join("\n");
    ensure!(
        !section.trim().is_empty(),
        "{CHANGELOG} lists no changes of {version}"
    );
    Ok(format!("{}\n", section.trim()))
}

/// Lets the links of the changelog lead to the files at `base`, because the page of a release has another address.
fn with_absolute_links(text: &str, base: &str) -> String {
    let mut parts = text.split("](");
    let mut result = parts.next().unwrap_or_default().to_owned();
    for target in parts {
        let prefix = if target.starts_with("https://") || target.starts_with("http://") {
            String::new()
        } else if target.starts_with('#') {
            format!("{base}/{CHANGELOG}")
        } else {
            format!("{base}/")
        };
        result.extend(["](", &prefix, target]);
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tag_is_the_version_after_a_v() {
        assert!(check_tag("v1.2.3", "1.2.3").is_ok());
        for (tag, version) in [
            ("1.2.3", "1.2.3"),
            ("v1.2.30", "1.2.3"),
            ("main", "1.2.3"),
            ("v1.2.3-rc.1", "1.2.3-rc.1"),
        ] {
            assert!(check_tag(tag, version).is_err(), "{tag}");
        }
    }

    #[test]
    fn chart_has_the_version_twice() {
        let chart = read(&Path::new("..").join(CHART)).expect("read");
        check_chart(&chart, VERSION).expect("the chart has the version of the workspace");
        assert!(check_chart("version: 1.2.3\nappVersion: 1.2.2\n", "1.2.3").is_err());
        assert!(check_chart("version: 1.2.2\nappVersion: 1.2.3\n", "1.2.3").is_err());
    }

    #[test]
    fn section_ends_at_the_next_release() {
        let changelog =
            "## 4.0 (unreleased)\n\n- d\n\n## 3.0\n\n## 2.0\n\n### Fixes\n\n- b\n\n## 1.0\n- a";
        let section = |version| section(changelog, version).ok();
        assert_eq!(section("2.0").as_deref(), Some("### Fixes\n\n- b\n"));
        assert_eq!(section("1.0").as_deref(), Some("- a\n"));
        for version in ["4.0", "3.0", "2", "5.0"] {
            assert_eq!(section(version), None, "{version}");
        }
    }

    #[test]
    fn relative_links_lead_to_the_tag() {
        assert_eq!(
            with_absolute_links(
                "[a](docs/SUMMARY.md#b), [c](#c), [d](https://d.example)",
                "BASE"
            ),
            "[a](BASE/docs/SUMMARY.md#b), [c](BASE/CHANGELOG.md#c), [d](https://d.example)"
        );
    }
}
