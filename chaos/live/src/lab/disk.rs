//! A file system for each node, so that a single node can have a full disk or lose power.

use std::{
    fs,
    io::{ErrorKind, Write},
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail, ensure};
use rustix::fs::{FallocateFlags, fallocate};

use super::{network::NodeIndex, run_id::RunId};
use crate::command::{run, undo};

/// Large enough for the log, its reserve and the state of a run, and small enough to be filled quickly.
const IMAGE_BYTES: u64 = 768 << 20;
/// Several times the files of a node, and few enough to be used up quickly.
const INODES: &str = "8192";
const MEMORY: &str = "/dev/shm";
const BALLAST: &str = "ballast";
/// A directory of empty files.
const INODE_BALLAST: &str = "inode-ballast";
const BALLAST_PIECE_BYTES: usize = 1 << 20;

/// Shuts a file system down by `ioctl`, as `xfs_io -c shutdown` does. Data that was not written yet is lost.
const LOSE_POWER: &str = "import fcntl, os, struct, sys\n\
    fcntl.ioctl(os.open(sys.argv[1], os.O_RDONLY), 0x8004587D, struct.pack('I', 2))";

/// Returns the possible paths of a node's image: in memory, or else in the run's directory.
pub(super) fn images(id: RunId, node: NodeIndex, directory: &Path) -> [PathBuf; 2] {
    let name = format!("longhaul-chaos-{id}-n{node}.img");
    [Path::new(MEMORY), directory].map(|parent| parent.join(&name))
}

/// The resource that a full disk has run out of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resource {
    /// No file can grow.
    Bytes,
    /// No file can be created.
    Inodes,
}

/// Storage for one node's data.
#[derive(Debug)]
pub struct Disk {
    path: PathBuf,
    image: Option<PathBuf>,
}

impl Disk {
    /// Creates an ext4 image at `image`, and mounts it at `path`.
    ///
    /// # Errors
    /// If that is not permitted. Nothing is left behind then.
    pub fn image(path: PathBuf, image: PathBuf) -> Result<Self> {
        fs::create_dir_all(&path)?;
        fs::File::create(&image)?.set_len(IMAGE_BYTES)?;
        let disk = Self {
            path,
            image: Some(image.clone()),
        };
        run("mkfs.ext4", &["-q", "-F", "-N", INODES, shown(&image)?])?;
        disk.mount()?;
        Ok(disk)
    }

    /// Creates a directory on the machine's own disk.
    ///
    /// # Errors
    /// If it cannot be created.
    pub fn directory(path: PathBuf) -> Result<Self> {
        fs::create_dir_all(&path)?;
        Ok(Self { path, image: None })
    }

    /// Returns whether it is an image, which can be full or lose power.
    pub fn is_own(&self) -> bool {
        self.image.is_some()
    }

    /// Returns whether more than half of it is used. Always false for the machine's own disk.
    ///
    /// # Errors
    /// If the file system cannot be queried.
    pub fn is_half_full(&self) -> Result<bool> {
        let size = rustix::fs::statvfs(&self.path)?;
        Ok(self.is_own() && size.f_bfree < size.f_blocks / 2)
    }

    /// Returns the directory for data.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Simulates a loss of power: data that was not synced is lost. Processes that use the disk must be stopped; `kill`
    /// kills them.
    ///
    /// # Errors
    /// If a step fails, or the file system still accepts writes.
    pub fn lose_power(&self, kill: impl FnOnce() -> Result<()>) -> Result<()> {
        let image = self
            .image
            .as_ref()
            .context("this disk has no power of its own")?;
        run("python3", &["-c", LOSE_POWER, shown(&self.path)?])?;
        let probe = fs::write(self.path.join("probe"), b"probe");
        ensure!(probe.is_err(), "{} still has power", image.display());
        kill()?;
        run("umount", &[shown(&self.path)?])?;
        self.mount()
    }

    /// Uses up what is left of a resource.
    ///
    /// # Errors
    /// If writing fails for another reason.
    pub fn fill(&self, resource: Resource) -> Result<()> {
        ensure!(
            self.is_own(),
            "filling the machine's own disk would hurt others"
        );
        match resource {
            Resource::Bytes => self.fill_bytes(),
            Resource::Inodes => self.fill_inodes(),
        }
    }

    fn fill_bytes(&self) -> Result<()> {
        let ballast = self.path.join(BALLAST);
        let mut ballast = fs::OpenOptions::new()
            .append(true)
            .create(true)
            .open(ballast)?;
        // Reserving blocks is much quicker than writing them. It may stop early, and the writes take the rest.
        let size = rustix::fs::statvfs(&self.path)?;
        let (end, free) = (ballast.metadata()?.len(), size.f_bfree * size.f_frsize);
        let _ = fallocate(&ballast, FallocateFlags::empty(), end, free);
        let piece = vec![b'b'; BALLAST_PIECE_BYTES];
        let mut length = piece.len();
        while length > 0 {
            match ballast
                .write_all(&piece[..length])
                .and_then(|()| ballast.sync_data())
            {
                Ok(()) => {}
                Err(full) if full.kind() == ErrorKind::StorageFull => length /= 2,
                Err(fault) => return Err(fault).context("filling the disk"),
            }
        }
        Ok(())
    }

    fn fill_inodes(&self) -> Result<()> {
        let ballast = self.path.join(INODE_BALLAST);
        fs::create_dir_all(&ballast)?;
        let mut next = fs::read_dir(&ballast)?.count();
        loop {
            match fs::File::create(ballast.join(next.to_string())) {
                Ok(_) => next += 1,
                Err(full) if full.kind() == ErrorKind::StorageFull => return Ok(()),
                Err(fault) => return Err(fault).context("using up the inodes"),
            }
        }
    }

    /// Undoes [`Disk::fill`].
    ///
    /// # Errors
    /// If the ballast cannot be removed.
    pub fn free(&self, resource: Resource) -> Result<()> {
        let removed = match resource {
            Resource::Bytes => fs::remove_file(self.path.join(BALLAST)),
            Resource::Inodes => fs::remove_dir_all(self.path.join(INODE_BALLAST)),
        };
        removed.context("the ballast")
    }

    fn mount(&self) -> Result<()> {
        let Some(image) = &self.image else {
            bail!("{} is not mounted", self.path.display());
        };
        run("mount", &["-o", "loop", shown(image)?, shown(&self.path)?])?;
        Ok(())
    }

    fn is_mounted(&self) -> bool {
        let mounts = fs::read_to_string("/proc/self/mounts").unwrap_or_default();
        let path = self.path.to_string_lossy();
        mounts
            .lines()
            .any(|line| line.split(' ').nth(1) == Some(path.as_ref()))
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        if let Some(image) = &self.image {
            if self.is_mounted() {
                undo("umount", &["-l", &self.path.to_string_lossy()]);
            }
            let _ = fs::remove_file(image);
        }
    }
}

fn shown(path: &Path) -> Result<&str> {
    path.to_str().context("the path is not valid UTF-8")
}
