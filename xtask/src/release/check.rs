//! Checks that a tag, the workspace, the chart and the manual name the same release, and that it is recorded for later tests.

use std::path::Path;

use anyhow::{Context, Result, ensure};

use super::{
    names::{REPOSITORY, TAG, VERSION},
    read,
};

const CHANGELOG: &str = "CHANGELOG.md";
const CHART: &str = "deploy/chart/Chart.yaml";
const UPGRADES: &str = "docs/operate/upgrades.md";

/// Fails unless the checkout can be released with this tag. Prints the notes of the release.
pub(super) fn run(root: &Path, tag: &str) -> Result<()> {
    check_tag(tag, VERSION)?;
    check_chart(&read(&root.join(CHART))?, VERSION)?;
    check_records(root, VERSION)?;
    check_upgrades(&read(&root.join(UPGRADES))?, VERSION)?;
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

/// Fails unless the data, the surface and the chart of a release are kept, with which later versions are tested.
fn check_records(root: &Path, version: &str) -> Result<()> {
    for record in [
        format!("tests/releases/{version}/node-stopped.tar.gz"),
        format!("tests/releases/{version}/cluster-stopped.tar.gz"),
        format!("tests/releases/{version}/surface.txt"),
        format!("tests/releases/buckets/{version}.tar.gz"),
        format!("tests/releases/{version}/node-killed.tar.xz"),
        format!("tests/releases/{version}/cluster-killed.tar.xz"),
        format!("tests/releases/{version}/bucket-log.tar.xz"),
        format!("tests/kubernetes/released/longhaul-{version}.tgz"),
    ] {
        ensure!(
            root.join(&record)
                .metadata()
                .is_ok_and(|it| it.is_file() && it.len() > 0),
            "{record} is missing or empty; tests/releases/README.md says how to write it"
        );
    }
    for name in ["node-stopped.json", "cluster-stopped.json"] {
        let record = format!("tests/releases/{version}/{name}");
        ensure!(
            is_made_by(&read(&root.join(&record))?, version),
            "{record} was not made by version {version}; tests/releases/README.md says how to write it"
        );
    }
    Ok(())
}

fn is_made_by(record: &str, version: &str) -> bool {
    record.contains(&format!(r#""made_by": "longhaul {version} "#))
}

fn check_upgrades(page: &str, version: &str) -> Result<()> {
    let beginning = format!("| {version} |");
    let row = page.lines().find(|line| line.starts_with(&beginning));
    ensure!(
        row.is_some_and(|it| !it.contains("unreleased")),
        "the table of releases in {UPGRADES} needs a row for {version}, with its tag in the place of \"unreleased\""
    );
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
    fn release_needs_its_records_and_its_row() {
        let root = Path::new("..");
        check_records(root, "0.5.0").expect("it is recorded");
        let error = check_records(root, "0.4.0").expect_err("its surface is not kept");
        assert!(error.to_string().contains("0.4.0/surface.txt"), "{error}");
        let record = read(&root.join("tests/releases/0.3.0/node-stopped.json")).expect("read");
        assert!(!is_made_by(&record, "0.4.0"));

        check_upgrades(&read(&root.join(UPGRADES)).expect("read"), "0.5.0").expect("it is listed");
        let page = "| 2.0 | unreleased | format 2 |\n| 1.0 | `v1.0` | format 1 |";
        check_upgrades(page, "1.0").expect("it is released");
        for version in ["2.0", "3.0"] {
            assert!(check_upgrades(page, version).is_err(), "{version}");
        }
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
