//! Packs, publishes and verifies a release with stand-ins for the tools of the registries.

use std::collections::BTreeSet;

use super::{
    names::{self, ARCHITECTURES, CRATES, NUGET_PACKAGES, TAG, VERSION},
    *,
};
use crate::{
    dist,
    file_tree::{self, Compression, FileTree},
    image,
    steps::stand_ins::StandIns,
};

const CREDENTIALS: [(&str, &str); 4] = [
    ("GITHUB_ACTOR", "ada"),
    ("GH_TOKEN", "secret-of-github"),
    ("CARGO_REGISTRY_TOKEN", "secret-of-crates"),
    ("NUGET_API_KEY", "secret-of-nuget"),
];

/// Returns a checkout whose release is ready to be published from the directory `files`.
fn ready() -> StandIns {
    let mut tools = StandIns::new();
    for (name, value) in CREDENTIALS {
        tools.set(name, value);
    }
    let changelog = format!("## {VERSION}\n\n- [New](docs/SUMMARY.md).\n\n## 0.1.0\n\n- Old.\n");
    tools.write("checkout/CHANGELOG.md", changelog);
    for asset in names::assets() {
        tools.write(&format!("files/{asset}"), names::image_repository());
    }
    for arch in ARCHITECTURES {
        let path = format!("files/{}", names::image_file(arch));
        tools.write(&path, image::example(arch));
    }
    tools
}

/// Returns a checkout whose release is published, with a server in its tarball for amd64.
fn published() -> StandIns {
    let tools = ready();
    let names = dist::Names::of(Arch::Amd64);
    let mut files = FileTree::default();
    files.link("bin/longhaul", &StandIns::script().to_string_lossy());
    let tar = files.to_tar(&format!("{}/", names.stem)).expect("packed");
    let tarball = file_tree::gzip(&tar, Compression::Fast).expect("compressed");
    tools.write(&format!("files/{}", names.tarball), tarball);
    publish(&tools).expect("published");
    tools.take_calls();
    tools
}

fn publish(tools: &StandIns) -> Result<()> {
    publish::run(&tools.runner, &tools.path("files"))
}

fn listing(dir: &Path) -> BTreeSet<String> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
    names.collect()
}

/// Returns the content of `published` after a complete release.
fn everything() -> BTreeSet<String> {
    let parts = ["draft", "image", "chart", "release"].into_iter();
    let parts = parts.chain(CRATES).map(str::to_owned);
    parts.chain(NUGET_PACKAGES.map(names::nuget_file)).collect()
}

#[test]
fn release_reaches_every_registry_with_checksums_and_notes() {
    let tools = ready();
    publish(&tools).expect("published");

    assert_eq!(listing(&tools.path("published")), everything());
    let assets = BTreeSet::from_iter(names::assets());
    let checksums = tools.read("assets/SHA256SUMS");
    let listed = checksums.lines().filter_map(|line| line.split_once("  "));
    let listed: BTreeSet<String> = listed.map(|(_, name)| name.to_owned()).collect();
    assert_eq!(listed, assets);
    assert!(listing(&tools.path("assets")).is_superset(&assets));
    assert_eq!(
        tools.read("published/release"),
        format!(
            "- [New]({}/blob/{TAG}/docs/SUMMARY.md).\n",
            names::REPOSITORY
        )
    );
    for password in ["skopeo-password", "helm-password"] {
        assert_eq!(tools.read(password), "secret-of-github");
    }
    let calls = tools.take_calls().join("\n");
    for part in [
        &format!("docker://ghcr.io/longhaul/longhaul:{VERSION}\n"),
        ".tgz oci://ghcr.io/longhaul/charts\n",
        "--api-key secret-of-nuget\n",
    ] {
        assert!(calls.contains(part), "{part} is not in:\n{calls}");
    }
}

#[test]
fn second_run_completes_the_release_after_a_failure_of_any_call() {
    let undisturbed = ready();
    publish(&undisturbed).expect("published");
    let count = undisturbed.take_calls().len();
    for variable in ["FAIL_BEFORE", "FAIL_AFTER"] {
        for call in 1..=count {
            let mut tools = ready();
            tools.set(variable, &call.to_string());
            if let Err(error) = publish(&tools) {
                assert!(!format!("{error:#}").contains("secret-of"), "{error:#}");
                assert_eq!(tools.take_calls().len(), call, "it stops at the failure");
            } else {
                // A look-up that finds nothing fails anyway.
                assert_eq!(variable, "FAIL_AFTER", "call {call} failed unnoticed");
            }
            let done = listing(&tools.path("published"));
            assert!(
                !done.contains("release") || done == everything(),
                "{variable}={call} announced {done:?}"
            );

            tools.set(variable, "");
            publish(&tools).unwrap_or_else(|error| panic!("{variable}={call}: {error:#}"));
            assert_eq!(listing(&tools.path("published")), everything());
        }
    }
}

#[test]
fn published_release_is_not_changed() {
    let tools = published();
    publish(&tools).expect("nothing to do");
    let calls = tools.take_calls();
    assert!(matches!(&calls[..], [only] if only.starts_with("gh release view ")));
}

#[test]
fn nothing_is_published_without_all_files_credentials_and_notes() {
    let rejects = |tools: StandIns, reason: &str| {
        let error = format!("{:#}", publish(&tools).expect_err(reason));
        assert!(error.contains(reason), "{reason} is not in: {error}");
        assert_eq!(tools.take_calls(), [""; 0]);
    };
    for (name, _) in CREDENTIALS {
        let mut tools = ready();
        tools.set(name, "");
        rejects(tools, name);
    }
    let images = ARCHITECTURES.map(names::image_file);
    for file in names::assets().into_iter().chain(images) {
        let tools = ready();
        fs::remove_file(tools.path("files").join(&file)).expect("deleted");
        rejects(tools, &file);
    }
    let tools = ready();
    tools.write("files/longhaul-0.0.1.tgz", "");
    rejects(tools, "longhaul-0.0.1.tgz");
    let tools = ready();
    tools.write("checkout/CHANGELOG.md", "## 0.1.0\n\n- Old.\n");
    rejects(tools, "CHANGELOG.md");
}

#[test]
fn packed_chart_differs_from_that_of_the_checkout_only_in_its_image() {
    let tools = StandIns::new();
    let values = read(Path::new("../deploy/chart/values.yaml")).expect("read");
    tools.write("checkout/deploy/chart/values.yaml", &values);
    pack::run(&tools.runner, &tools.path("files")).expect("packed");

    // The stand-in for Helm writes the values in the place of the archive.
    let packed = tools.read(&format!("files/{}", names::chart_file()));
    let pairs = values.lines().zip(packed.lines());
    assert_eq!(
        pairs.filter(|(a, b)| a != b).collect::<Vec<_>>(),
        [(
            "  repository: longhaul",
            "  repository: ghcr.io/longhaul/longhaul"
        )]
    );
    assert_eq!(tools.read("checkout/deploy/chart/values.yaml"), values);
    assert!(tools.take_calls().contains(&"pack.sh ~/files".to_owned()));

    tools.write("checkout/deploy/chart/values.yaml", "image: {}\n");
    pack::run(&tools.runner, &tools.path("files")).expect_err("no image to replace");
}

#[test]
fn all_public_crates_and_nuget_projects_are_published() {
    let sources = crate::files::sources(Path::new("..")).expect("listed");
    let manifests = sources.iter().filter(|path| path.ends_with("Cargo.toml"));
    let manifests = manifests.filter(|path| path.starts_with("crates"));
    let manifests = manifests.map(|path| read(&Path::new("..").join(path)).expect("read"));
    let public = manifests.filter(|text| !text.contains("\npublish"));
    let crates = public.filter_map(|text| Some(text.split('"').nth(1)?.to_owned()));
    assert_eq!(BTreeSet::from_iter(crates), CRATES.map(String::from).into());

    let projects = sources.iter().filter(|path| path.starts_with("dotnet"));
    let projects = projects.filter_map(|path| path.file_name()?.to_str()?.strip_suffix(".csproj"));
    assert_eq!(BTreeSet::from_iter(projects), NUGET_PACKAGES.into());
}

#[test]
fn readmes_program_runs_with_the_tarball_the_debian_package_and_the_image() {
    let tools = published();
    verify::server(&tools.runner, Arch::Amd64).expect("verified");
    let names = dist::Names::of(Arch::Amd64);
    let scratch = "checkout/target/release-scratch";
    let unpacked = tools.path(scratch).join(names.stem).join("bin/longhaul");
    assert_eq!(
        tools.read("servers"),
        format!(
            "{}\nlonghaul\ntests/install/in-docker.sh {}\n",
            unpacked.display(),
            names::image()
        )
    );
    let install = format!("sudo apt-get install --yes ~/{scratch}/{}", names.deb);
    assert!(tools.take_calls().contains(&install));
}

#[test]
fn damaged_download_is_not_installed() {
    let tools = published();
    let deb = dist::Names::of(Arch::Amd64).deb;
    tools.write(&format!("assets/{deb}"), "damaged");
    let error = verify::server(&tools.runner, Arch::Amd64).expect_err("damaged");
    assert!(error.to_string().contains("sha256sum"), "{error}");
    assert_eq!(tools.take_calls().len(), 1, "only the download");
}

#[test]
fn verification_waits_for_nuget_and_wants_the_published_image_in_the_chart() {
    let mut tools = published();
    // After those of Helm and cargo.
    tools.set("FAIL_BEFORE", "3");
    verify::libraries(&tools.runner).expect("verified");
    let calls = tools.take_calls();
    let restores = calls.iter().filter(|it| it.starts_with("dotnet restore"));
    assert_eq!(restores.count(), 2);

    tools.write("published/chart", "longhaul");
    let error = verify::libraries(&tools.runner).expect_err("a local image");
    assert!(error.to_string().contains("did not print"), "{error}");
}
