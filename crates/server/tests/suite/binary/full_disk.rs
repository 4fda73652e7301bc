//! Tests of a node with a full disk, on file systems where a write can fail although its blocks were reserved. They
//! need root for loop devices, and are skipped with a message without it.

use std::fs::{File, OpenOptions, remove_file};
use std::hash::{BuildHasher, RandomState};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use longhaul_proto::sidecar::{CreateInstanceRequest, GetInstanceRequest};
use rustix::process::{Signal, geteuid};
use tempfile::TempDir;
use tonic::{Code, Request, Status};

use crate::binary::dev::{Dev, Stub, longhaul, path_text};

const IMAGE_BYTES: u64 = 400 << 20;
/// Far longer than a node takes to detect that its disk is full, or has free space again.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A separate file system, in an image that is mounted.
struct Disk {
    dir: TempDir,
    mounted: PathBuf,
}

fn run(program: &str, arguments: &[&str]) -> Result<(), String> {
    let done = Command::new(program).args(arguments).output();
    match done.map_err(|error| format!("{program}: {error}"))? {
        done if done.status.success() => Ok(()),
        done => Err(format!(
            "{program}: {}",
            String::from_utf8_lossy(&done.stderr)
        )),
    }
}

impl Disk {
    fn new(kind: &str) -> Result<Self, String> {
        if !geteuid().is_root() {
            return Err("only root may mount images".to_owned());
        }
        let dir = TempDir::new().map_err(|error| error.to_string())?;
        let (image, mounted) = (dir.path().join("image"), dir.path().join("disk"));
        let file = File::create(&image).and_then(|file| file.set_len(IMAGE_BYTES));
        file.and_then(|()| std::fs::create_dir(&mounted))
            .map_err(|error| error.to_string())?;
        run(&format!("mkfs.{kind}"), &["-q", path_text(&image)])?;
        let (image, disk) = (path_text(&image), path_text(&mounted));
        run("mount", &["-o", "loop", "-t", kind, image, disk])?;
        Ok(Self { dir, mounted })
    }

    fn ballast(&self) -> PathBuf {
        self.mounted.join("ballast")
    }

    /// Fills the file system completely.
    fn fill(&self) {
        let file = OpenOptions::new()
            .append(true)
            .create(true)
            .open(self.ballast());
        let mut file = file.expect("opened");
        let mut piece = vec![b'b'; 1 << 20];
        while !piece.is_empty() {
            match file.write_all(&piece).and_then(|()| file.sync_data()) {
                Ok(()) => {}
                Err(full) if full.kind() == ErrorKind::StorageFull => {
                    piece.truncate(piece.len() / 2)
                }
                Err(error) => panic!("{error}"),
            }
        }
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        run("umount", &["-l", path_text(&self.mounted)]).expect("unmounted");
        assert!(
            self.dir.path().exists(),
            "deleted after the file system is unmounted"
        );
    }
}

fn node(data: &Path) -> Dev {
    let mut command = longhaul(&["dev", "--port", "0", "--dashboard-port", "0"]);
    Dev::ready(command.arg("--data").arg(data).stderr(Stdio::inherit()))
}

/// Returns text that the write-ahead log cannot compress.
fn random_text(bytes: usize) -> String {
    let random = RandomState::new();
    String::from_iter((0..bytes / 16).map(|n| format!("{:016x}", random.hash_one(n))))
}

async fn create(stub: &mut Stub, id: &str) -> Result<(), Status> {
    let mut request = Request::new(CreateInstanceRequest {
        instance_id: id.to_owned(),
        name: "Job".to_owned(),
        input: Some(random_text(100_000)),
        ..Default::default()
    });
    request.set_timeout(Duration::from_secs(20));
    stub.start_instance(request).await.map(drop)
}

async fn exists(stub: &mut Stub, id: &str) -> bool {
    let request = GetInstanceRequest {
        instance_id: id.to_owned(),
        get_inputs_and_outputs: false,
    };
    let found = stub.get_instance(request).await;
    found.expect("reads still work").into_inner().exists
}

async fn check(kind: &str) {
    let disk = match Disk::new(kind) {
        Ok(disk) => disk,
        Err(reason) => {
            // The test harness would hide the output of `eprintln!`.
            let line = format!("SKIPPED: a full disk with {kind}: {reason}\n");
            return std::io::Write::write_all(&mut std::io::stderr(), line.as_bytes())
                .expect("written");
        }
    };
    let data = disk.mounted.join("data");
    let dev = node(&data);
    let mut stub = dev.stub("default").await;
    create(&mut stub, "before").await.expect("started");

    disk.fill();
    let began = Instant::now();
    let rejected = loop {
        assert!(began.elapsed() < TIMEOUT, "the disk is never full");
        disk.fill();
        if let Err(rejected) = create(&mut stub, &format!("{:?}", began.elapsed())).await {
            break rejected;
        }
    };
    assert_eq!(rejected.code(), Code::ResourceExhausted, "{rejected}");
    assert!(rejected.message().contains(path_text(&data)), "{rejected}");
    assert!(exists(&mut stub, "before").await);

    dev.stop(Signal::KILL);
    drop(stub);
    disk.fill();
    let dev = node(&data);
    let mut stub = dev.stub("default").await;
    assert!(exists(&mut stub, "before").await);

    remove_file(disk.ballast()).expect("removed");
    let began = Instant::now();
    while create(&mut stub, "after").await.is_err() {
        assert!(began.elapsed() < TIMEOUT, "the node does not recover");
    }
    assert!(dev.stop(Signal::TERM).0.success());
}

#[tokio::test]
async fn a_node_recovers_from_a_full_disk_with_copy_on_write() {
    check("btrfs").await;
}

#[tokio::test]
async fn a_node_recovers_from_a_full_disk_without_reserved_blocks() {
    check("ext3").await;
}
