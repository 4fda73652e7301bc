//! Publishes the files of a release.
//!
//! ```text
//! draft with the files ─► image ─► chart ─► crates ─► NuGet packages ─► the draft becomes the release
//! ```
//!
//! Each step can be repeated or is left out once it is done, so a second run completes what a failure has interrupted.
//! Crates and NuGet packages come late, because they cannot be replaced. The page comes last, so that it announces only
//! what exists.

use std::{collections::BTreeSet, fs, path::Path};

use anyhow::{Context, Result, bail, ensure};

use super::{
    check,
    names::{self, ARCHITECTURES, CRATES, NUGET_PACKAGES, REGISTRY, REPOSITORY, TAG, VERSION},
    scratch, write,
};
use crate::{
    dist::{self, CHECKSUMS},
    image,
    steps::{Runner, Secret, Step},
};

const GITHUB_USER: &str = "GITHUB_ACTOR";
const GITHUB_TOKEN: &str = "GH_TOKEN";
const CRATES_TOKEN: &str = "CARGO_REGISTRY_TOKEN";
/// A key that expires after an hour. The workflow gets it through trusted publishing, just before this step.
const NUGET_KEY: &str = "NUGET_API_KEY";

const NUGET_SOURCE: &str = "https://api.nuget.org/v3/index.json";

/// The state of the release's page on GitHub.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Page {
    Absent,
    Draft,
    Public,
}

/// Everything that the steps depend on.
struct Plan<'a> {
    page: Page,
    unpublished_crates: Vec<&'static str>,
    user: &'a str,
    dir: &'a Path,
    /// An archive with the images of all architectures.
    image: &'a Path,
    notes: &'a Path,
}

/// Publishes the files in `dir`. Begins only if all files and credentials are there.
pub(super) fn run(runner: &Runner, dir: &Path) -> Result<()> {
    let user = runner.variable(GITHUB_USER)?;
    for secret in [GITHUB_TOKEN, CRATES_TOKEN, NUGET_KEY] {
        runner.variable(secret)?;
    }
    require_assets(dir)?;
    dist::write_checksums(dir)?;
    let scratch = scratch(runner.root())?;
    let (image, notes) = (scratch.join("image.tar"), scratch.join("notes.md"));
    write(&notes, check::notes(runner.root())?)?;
    let images = ARCHITECTURES.map(|arch| (arch, dir.join(names::image_file(arch))));
    write(&image, image::join(&images)?)?;

    let page = page(runner)?;
    if page == Page::Public {
        println!("{TAG} is published already");
        return Ok(());
    }
    let plan = Plan {
        page,
        unpublished_crates: unpublished_crates(runner)?,
        user: &user,
        dir,
        image: &image,
        notes: &notes,
    };
    runner.run(&plan.steps())
}

/// Fails unless `dir` has the files of this release and no others, which the checksums would list.
fn require_assets(dir: &Path) -> Result<()> {
    let mut found = BTreeSet::new();
    for entry in fs::read_dir(dir).with_context(|| format!("cannot read {}", dir.display()))? {
        let entry = entry?;
        if entry.path().is_file() && entry.file_name() != CHECKSUMS {
            found.insert(entry.file_name().to_string_lossy().into_owned());
        }
    }
    for asset in names::assets() {
        ensure!(found.remove(&asset), "{} lacks {asset}", dir.display());
    }
    if let Some(other) = found.first() {
        bail!("{other} is not a file of release {VERSION}; delete it");
    }
    Ok(())
}

fn page(runner: &Runner) -> Result<Page> {
    let view = gh_release("view").args(["--json", "isDraft", "--jq", ".isDraft"]);
    match runner.look_up(&view, "release not found")?.as_deref() {
        None => Ok(Page::Absent),
        Some("true") => Ok(Page::Draft),
        Some("false") => Ok(Page::Public),
        Some(other) => bail!("`{view}` printed {other:?}"),
    }
}

fn unpublished_crates(runner: &Runner) -> Result<Vec<&'static str>> {
    let mut unpublished = Vec::new();
    for name in CRATES {
        // Without a registry, cargo would describe the package of the workspace.
        let info = Step::new("cargo", &["info", "--registry", "crates-io"]);
        let info = info.args([format!("{name}@{VERSION}")]);
        if runner.look_up(&info, "could not find")?.is_none() {
            unpublished.push(name);
        }
    }
    Ok(unpublished)
}

/// Returns a subcommand of `gh release` for this release.
pub(super) fn gh_release(subcommand: &str) -> Step {
    Step::new("gh", &["release", subcommand, TAG, "--repo", REPOSITORY])
}

impl Plan<'_> {
    fn steps(&self) -> Vec<Step> {
        let mut steps = self.draft();
        steps.extend(self.image_and_chart());
        steps.extend(self.unpublished_crates.iter().map(|name| {
            Step::new("cargo", &["publish", "--locked", "--no-verify"]).args(["--package", name])
        }));
        steps.extend(NUGET_PACKAGES.map(|package| {
            Step::new("dotnet", &["nuget", "push"])
                .path(&self.dir.join(names::nuget_file(package)))
                .args(["--source", NUGET_SOURCE, "--skip-duplicate", "--api-key"])
                .secret(Secret::LastArgument(NUGET_KEY))
        }));
        let announce = gh_release("edit").args(["--draft=false", "--notes-file"]);
        steps.push(announce.path(self.notes));
        steps
    }

    fn draft(&self) -> Vec<Step> {
        let create = gh_release("create")
            .args(["--draft", "--verify-tag", "--notes=", "--title"])
            .args([format!("Longhaul {VERSION}")]);
        let files = names::assets().into_iter().chain([CHECKSUMS.to_owned()]);
        let upload = gh_release("upload").args(["--clobber"]);
        let upload = files.fold(upload, |step, file| step.path(&self.dir.join(file)));
        if self.page == Page::Absent {
            vec![create, upload]
        } else {
            vec![upload]
        }
    }

    fn image_and_chart(&self) -> [Step; 4] {
        let log_in = |step: Step| {
            step.args([REGISTRY, "--username", self.user, "--password-stdin"])
                .secret(Secret::StandardInput(GITHUB_TOKEN))
        };
        [
            log_in(Step::new("skopeo", &["login"])),
            Step::new("skopeo", &["copy", "--all", "--preserve-digests"]).args([
                format!("oci-archive:{}", self.image.display()),
                format!("docker://{}", names::image()),
            ]),
            log_in(Step::new("helm", &["registry", "login"])),
            Step::new("helm", &["push"])
                .path(&self.dir.join(names::chart_file()))
                .args([names::charts()]),
        ]
    }
}
