//! Tests of a node with a full disk, on file systems where a write can fail although its blocks were reserved, and on
//! one without inodes. They need root to mount these, and are skipped with a message without it.

use std::fs::{File, OpenOptions, remove_file};
use std::hash::{BuildHasher, RandomState};
use std::io::{ErrorKind, Write};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use longhaul_proto::sidecar::{CreateInstanceRequest, GetInstanceRequest};
use rustix::process::{Signal, geteuid};
use tempfile::TempDir;
use tonic::{Code, Request, Status};

use crate::binary::dev::{Dev, Stub, longhaul, path_text};

const IMAGE_BYTES: u64 = 400 << 20;
const INODES: u64 = 1_000;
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
        std::fs::create_dir(&mounted).map_err(|error| error.to_string())?;
        let disk = path_text(&mounted);
        if kind == "tmpfs" {
            let options = format!("size={IMAGE_BYTES},nr_inodes={INODES}");
            run("mount", &["-o", &options, "-t", kind, kind, disk])?;
        } else {
            let file = File::create(&image).and_then(|file| file.set_len(IMAGE_BYTES));
            file.map_err(|error| error.to_string())?;
            let image = path_text(&image);
            run(&format!("mkfs.{kind}"), &["-q", image])?;
            run("mount", &["-o", "loop", "-t", kind, image, disk])?;
        }
        Ok(Self { dir, mounted })
    }

    fn unless_skipped(kind: &str) -> Option<Self> {
        let report = |reason: &String| {
            // The test harness would hide the output of `eprintln!`.
            let line = format!("SKIPPED: a full disk with {kind}: {reason}\n");
            std::io::stderr()
                .write_all(line.as_bytes())
                .expect("written");
        };
        Self::new(kind).inspect_err(report).ok()
    }

    /// Takes all free inodes, with files in the directory [`Disk::ballast`].
    fn use_up_inodes(&self) {
        let created = std::fs::create_dir_all(self.ballast()).and_then(|()| {
            (0..=INODES)
                .try_for_each(|n| File::create(self.ballast().join(n.to_string())).map(drop))
        });
        assert_eq!(
            created.expect_err("too many").kind(),
            ErrorKind::StorageFull
        );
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

/// Returns the command for a node that keeps its port if it restarts itself.
fn node(data: &Path) -> Command {
    let free = TcpListener::bind("127.0.0.1:0").and_then(|it| it.local_addr());
    let port = free.expect("a free port").port().to_string();
    let mut command = longhaul(&["dev", "--port", &port, "--dashboard-port", "0"]);
    command.arg("--data").arg(data).stderr(Stdio::inherit());
    command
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
    let Some(disk) = Disk::unless_skipped(kind) else {
        return;
    };
    let data = disk.mounted.join("data");
    let dev = Dev::ready(&mut node(&data));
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
    let dev = Dev::ready(&mut node(&data));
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

/// Returns whether the health checks report that the node cannot write.
fn reports_full_disk(dev: &Dev) -> bool {
    let endpoint = format!("--endpoint=http://127.0.0.1:{}", dev.port());
    let health = longhaul(&["cluster", "health", "-o", "json", &endpoint]).output();
    let report = String::from_utf8(health.expect("runs").stdout).expect("text");
    assert!(report.contains("findings"), "{report}");
    report.contains("disk-full")
}

/// The write buffers are far smaller than a segment of the log, so the database needs a new file first.
#[tokio::test]
async fn a_node_resumes_after_its_database_has_run_out_of_inodes() {
    let Some(disk) = Disk::unless_skipped("tmpfs") else {
        return;
    };
    let mut command = node(&disk.mounted.join("data"));
    let dev = Dev::ready(command.env("LONGHAUL_STORAGE__WRITE_BUFFERS", "1MiB"));
    let mut stub = dev.stub("default").await;
    create(&mut stub, "before-0").await.expect("started");
    let mut accepted = vec!["before-0".to_owned()];

    let began = Instant::now();
    let rejected = loop {
        assert!(began.elapsed() < TIMEOUT, "the disk is never full");
        disk.use_up_inodes();
        let id = format!("before-{}", accepted.len());
        match create(&mut stub, &id).await {
            Ok(()) => accepted.push(id),
            Err(rejected) => break rejected,
        }
    };
    assert_eq!(rejected.code(), Code::ResourceExhausted, "{rejected}");
    assert!(exists(&mut stub, "before-0").await);
    assert!(reports_full_disk(&dev));

    std::fs::remove_dir_all(disk.ballast()).expect("removed");
    // Several times the write buffers.
    let (began, wanted) = (Instant::now(), accepted.len() + 50);
    while accepted.len() < wanted {
        assert!(began.elapsed() < TIMEOUT, "the node does not resume");
        let id = format!("after-{:?}", began.elapsed());
        if create(&mut stub, &id).await.is_ok() {
            accepted.push(id);
        }
    }
    for id in &accepted {
        assert!(exists(&mut stub, id).await, "{id}");
    }
    assert!(!reports_full_disk(&dev));
    assert!(dev.stop(Signal::TERM).0.success());
}
