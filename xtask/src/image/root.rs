//! The root directory of the image.

use std::path::Path;

use anyhow::Result;

use super::{
    authorities,
    third_party::{self, ThirdParty},
};
use crate::{
    components, dist::sbom, elf, file_tree::FileTree, licenses, release_binary::ReleaseBinary,
};

/// The user and group that run the server. Kubernetes compares the number, because a name does not show that it is not
/// root.
pub(super) const USER: u32 = 65532;

/// The working directory. `longhaul dev` and `longhaul server` keep their data below it unless they are told otherwise.
pub(super) const DATA: &str = "/data";

/// Mount points. A new volume gets the owner of its mount point, or belongs to root if the image has none.
const VOLUMES: [&str; 3] = [DATA, "/backups", "/config"];

const EXECUTABLE: u32 = 0o755;
const READABLE: u32 = 0o644;
/// Engines run a user that the image does not know in the group of root.
const PRIVATE: u32 = 0o770;
const SHARED: u32 = 0o1777;

/// Collects the files of the image.
pub(super) fn files(checkout: &Path, binary: &ReleaseBinary) -> Result<FileTree> {
    let libraries = elf::libraries(&binary.content)?;
    let components = components::list(checkout, binary.arch)?;
    let third_party = third_party::list(checkout, binary.arch, &libraries)?;
    let mut copyright = licenses::text(checkout, &components)?;
    copyright.extend(third_party.iter().map(ThirdParty::notice));
    let sbom = sbom::write(&components, third_party.iter().map(ThirdParty::sbom_entry))?;

    let mut files = FileTree::default();
    // Loaders of different distributions search different ones of these directories, and each finds all libraries.
    files.link("lib", "usr/lib");
    files.link("lib64", "usr/lib");
    files.link("usr/lib64", "lib");
    for (name, library) in libraries {
        files.file(&format!("usr/lib/{name}"), EXECUTABLE, library.content);
    }
    files.file("usr/bin/longhaul", EXECUTABLE, binary.content.as_slice());
    files.file("usr/share/doc/longhaul/copyright", READABLE, copyright);
    files.file("usr/share/doc/longhaul/sbom.cdx.json", READABLE, sbom);

    let user = format!(
        "root:x:0:0:root:/:/sbin/nologin\nlonghaul:x:{USER}:{USER}::{DATA}:/sbin/nologin\n"
    );
    files.file("etc/passwd", READABLE, user);
    let group = format!("root:x:0:\nlonghaul:x:{USER}:\n");
    files.file("etc/group", READABLE, group);
    // Engines replace this file; without it, `localhost` would have no address.
    let hosts = "127.0.0.1 localhost\n::1 localhost\n";
    files.file("etc/hosts", READABLE, hosts);
    files.file("etc/nsswitch.conf", READABLE, "hosts: files dns\n");
    files.file(
        "etc/ssl/certs/ca-certificates.crt",
        READABLE,
        authorities::pem(),
    );
    for volume in VOLUMES {
        files.directory(volume.trim_start_matches('/'), PRIVATE, USER);
    }
    files.directory("tmp", SHARED, 0);
    Ok(files)
}
