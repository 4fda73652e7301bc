//! Packs files as an image that every container engine reads.
//!
//! The archive is an OCI layout (`oci-layout`, `index.json`, `blobs/`), with the `manifest.json` that `docker load`
//! reads beside it.

use std::{
    collections::BTreeMap,
    fs::File,
    io::Read,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};
use data_encoding::HEXLOWER;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::root::{DATA, USER};
use crate::{
    elf::Arch,
    file_tree::{self, Compression, FileTree},
};

/// The time of creation. It is the same for all images, because it is part of the digest.
const CREATED: &str = "1970-01-01T00:00:00Z";

const INDEX_TYPE: &str = "application/vnd.oci.image.index.v1+json";

const READABLE: u32 = 0o644;
const NANOSECONDS: u64 = 1_000_000_000;

/// An image as one file.
pub(super) struct Image {
    pub(super) archive: Vec<u8>,
    /// Digest of the manifest, by which registries name the image.
    pub(super) digest: String,
}

/// Checks the name of an image, such as `longhaul:1.0`.
pub(super) fn checked_name(name: &str) -> Result<String> {
    let (repository, tag) = name.rsplit_once(':').unwrap_or_default();
    let is_valid = |text: &str, others: &str| {
        let of_text = |char: char| char.is_ascii_alphanumeric() || others.contains(char);
        text.starts_with(|char: char| char.is_ascii_alphanumeric()) && text.chars().all(of_text)
    };
    ensure!(
        is_valid(repository, "._-/:")
            && !repository.contains(char::is_uppercase)
            && is_valid(tag, "._-"),
        "{name} is not the name of an image; use NAME:TAG, such as longhaul:1.0"
    );
    Ok(name.to_owned())
}

/// Packs the files as the only layer of an image with this name.
pub(super) fn pack(
    files: &FileTree,
    arch: Arch,
    name: &str,
    compression: Compression,
) -> Result<Image> {
    let mut blobs = Blobs::default();
    let layer = files.to_tar("")?;
    let unpacked_digest = digest(&layer);
    let layer = blobs.add(
        "application/vnd.oci.image.layer.v1.tar+gzip",
        file_tree::gzip(&layer, compression)?,
    );
    let config = blobs.add_json(
        "application/vnd.oci.image.config.v1+json",
        &config(arch, &unpacked_digest),
    );
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "config": config,
        "layers": [layer],
        "annotations": labels(),
    });
    let mut manifest = blobs.add_json("application/vnd.oci.image.manifest.v1+json", &manifest);
    let digest = text(&manifest["digest"]);
    let (_, tag) = name.rsplit_once(':').unwrap_or_default();
    manifest["platform"] = json!({ "architecture": arch.name(), "os": "linux" });
    manifest["annotations"] = json!({
        "io.containerd.image.name": qualified(name),
        "org.opencontainers.image.ref.name": tag,
    });

    let mut archive = blobs.into_layout(manifest);
    let for_docker = json!([{
        "Config": blob_path(&text(&config["digest"])),
        "RepoTags": [name],
        "Layers": [blob_path(&text(&layer["digest"]))],
    }]);
    archive.file("manifest.json", READABLE, for_docker.to_string());
    Ok(Image {
        archive: archive.to_tar("")?,
        digest,
    })
}

/// Joins the archives that [`pack`] wrote for several architectures. A registry serves the result under one name, and each
/// engine pulls the image for its machine.
pub(crate) fn join(images: &[(Arch, PathBuf)]) -> Result<Vec<u8>> {
    let mut blobs = Blobs::default();
    let mut manifests = Vec::new();
    for (arch, path) in images {
        let manifest = blobs.add_image(*arch, path);
        manifests.push(manifest.with_context(|| format!("cannot use {}", path.display()))?);
    }
    let mut list = index(&manifests);
    list["annotations"] = labels();
    let list = blobs.add_json(INDEX_TYPE, &list);
    blobs.into_layout(list).to_tar("")
}

fn index(manifests: &[Value]) -> Value {
    json!({ "schemaVersion": 2, "mediaType": INDEX_TYPE, "manifests": manifests })
}

/// Returns the files of a tar archive by path.
fn unpack(archive: impl Read) -> Result<BTreeMap<String, Vec<u8>>> {
    let mut files = BTreeMap::new();
    for entry in tar::Archive::new(archive).entries()? {
        let mut entry = entry?;
        if entry.header().entry_type().is_file() {
            let mut content = Vec::new();
            entry.read_to_end(&mut content)?;
            files.insert(entry.path()?.display().to_string(), content);
        }
    }
    Ok(files)
}

/// Returns how the image is started.
fn config(arch: Arch, layer: &str) -> Value {
    json!({
        "created": CREATED,
        "architecture": arch.name(),
        "os": "linux",
        "config": {
            "User": format!("{USER}:{USER}"),
            "ExposedPorts": { "8080/tcp": {}, "8082/tcp": {} },
            // With these, every command listens where published ports arrive, and the health check finds the node.
            "Env": ["PATH=/usr/bin", "LONGHAUL_DEFAULT_HOST=0.0.0.0", format!("LONGHAUL_NODE_FILE={DATA}/.node.json")],
            "Entrypoint": ["longhaul"],
            "Cmd": ["dev"],
            "WorkingDir": DATA,
            "Volumes": { (DATA): {} },
            "Labels": labels(),
            // Read by Docker. Kubernetes has probes of its own.
            "Healthcheck": {
                "Test": ["CMD", "longhaul", "probe"],
                "Interval": 10 * NANOSECONDS,
                "Timeout": 5 * NANOSECONDS,
                "StartPeriod": 60 * NANOSECONDS,
                "Retries": 3,
            },
        },
        "rootfs": { "type": "layers", "diff_ids": [layer] },
        "history": [{ "created": CREATED, "created_by": "cargo xtask image" }],
    })
}

fn labels() -> Value {
    json!({
        "org.opencontainers.image.title": "Longhaul",
        "org.opencontainers.image.description": "Durable orchestrations for the Durable Task SDKs",
        "org.opencontainers.image.version": env!("CARGO_PKG_VERSION"),
        // GitHub's registry shows the image with this repository, and lets its workflows write it.
        "org.opencontainers.image.source": env!("CARGO_PKG_REPOSITORY"),
        "org.opencontainers.image.licenses": "Apache-2.0",
    })
}

/// Returns the name as containerd stores it: names without a registry belong to Docker Hub.
fn qualified(name: &str) -> String {
    let (first, rest) = name.split_once('/').unwrap_or(("", name));
    let is_registry = first.contains(['.', ':']) || first == "localhost";
    match (is_registry, first) {
        (true, _) => name.to_owned(),
        (false, "") => format!("docker.io/library/{rest}"),
        (false, _) => format!("docker.io/{name}"),
    }
}

/// Content of the image, stored by digest.
#[derive(Default)]
struct Blobs {
    files: FileTree,
}

impl Blobs {
    /// Adds a blob and returns its descriptor.
    fn add(&mut self, media_type: &str, content: Vec<u8>) -> Value {
        let (digest, size) = (digest(&content), content.len());
        self.files.file(&blob_path(&digest), READABLE, content);
        json!({ "mediaType": media_type, "digest": digest, "size": size })
    }

    fn add_json(&mut self, media_type: &str, content: &Value) -> Value {
        self.add(media_type, content.to_string().into_bytes())
    }

    /// Adds the blobs of the image in an archive, and returns the descriptor of its manifest.
    fn add_image(&mut self, arch: Arch, archive: &Path) -> Result<Value> {
        let files = unpack(File::open(archive)?)?;
        let index = files.get("index.json").context("it is not an image")?;
        let listed = &serde_json::from_slice::<Value>(index)?["manifests"][0];
        ensure!(
            listed["platform"]["architecture"] == arch.name(),
            "it is not an image for {}",
            arch.name()
        );
        for (path, content) in files {
            if path.starts_with("blobs/") {
                self.files.file(&path, READABLE, content);
            }
        }
        // Its annotations have the name of the single image.
        let kept = ["mediaType", "digest", "size", "platform"];
        Ok(kept
            .map(|key| (key, listed[key].clone()))
            .into_iter()
            .collect())
    }

    /// Returns an OCI layout with these blobs, which lists one of them.
    fn into_layout(self, listed: Value) -> FileTree {
        let mut files = self.files;
        let version = json!({ "imageLayoutVersion": "1.0.0" });
        files.file("oci-layout", READABLE, version.to_string());
        files.file("index.json", READABLE, index(&[listed]).to_string());
        files
    }
}

fn digest(content: &[u8]) -> String {
    format!("sha256:{}", HEXLOWER.encode(&Sha256::digest(content)))
}

fn blob_path(digest: &str) -> String {
    format!("blobs/{}", digest.replace(':', "/"))
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn same_files_give_the_same_image() {
        let pack = |content: &str| {
            let mut files = FileTree::default();
            files.file("usr/bin/longhaul", 0o755, content);
            pack(&files, Arch::Arm64, "longhaul:1", Compression::Small).expect("packed")
        };
        let (first, again, other) = (pack("a"), pack("a"), pack("b"));
        assert_eq!(first.archive, again.archive);
        assert_eq!(first.digest, again.digest);
        assert_ne!(first.digest, other.digest);
    }

    #[test]
    fn joined_image_lists_a_complete_image_for_each_architecture() {
        let dir = tempfile::tempdir().expect("temporary directory");
        let images = [Arch::Amd64, Arch::Arm64].map(|arch| {
            let path = dir.path().join(arch.name());
            std::fs::write(&path, crate::image::example(arch)).expect("written");
            (arch, path)
        });
        let files = unpack(join(&images).expect("joined").as_slice()).expect("an archive");
        let parse = |content: &[u8]| serde_json::from_slice::<Value>(content).expect("JSON");
        let blob = |descriptor: &Value| {
            let content = &files[&blob_path(&text(&descriptor["digest"]))];
            assert_eq!(descriptor["digest"], digest(content));
            assert_eq!(descriptor["size"], content.len());
            content.as_slice()
        };
        let list = parse(blob(&parse(&files["index.json"])["manifests"][0]));
        for (position, (arch, _)) in images.iter().enumerate() {
            let listed = &list["manifests"][position];
            assert_eq!(listed["platform"]["architecture"], arch.name());
            let manifest = parse(blob(listed));
            assert_eq!(
                parse(blob(&manifest["config"]))["architecture"],
                arch.name()
            );
            blob(&manifest["layers"][0]);
        }

        let mistaken = join(&[(Arch::Arm64, images[0].1.clone())]).expect_err("for amd64");
        assert!(format!("{mistaken:#}").contains("not an image for arm64"));
    }

    #[test]
    fn names_are_checked_and_qualified() {
        for (name, expected) in [
            ("longhaul:0.2.0", "docker.io/library/longhaul:0.2.0"),
            ("team/longhaul:1", "docker.io/team/longhaul:1"),
            (
                "registry.example:5000/longhaul:1",
                "registry.example:5000/longhaul:1",
            ),
            ("localhost/longhaul:1", "localhost/longhaul:1"),
        ] {
            assert_eq!(qualified(&checked_name(name).expect(name)), expected);
        }
        for name in [
            "longhaul",
            "Longhaul:1",
            "longhaul:",
            ":1",
            "a b:1",
            "a:1/2",
        ] {
            assert!(checked_name(name).is_err(), "{name}");
        }
    }
}
