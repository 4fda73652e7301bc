//! Tests of a cluster in which all nodes have new addresses after a restart.

use std::process::Stdio;
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use crate::binary::dev::{Dev, longhaul};

/// Far longer than the cluster takes to become ready.
const TIMEOUT: Duration = Duration::from_secs(90);

#[test]
fn nodes_that_have_all_moved_find_each_other_again() {
    let dir = tempfile::tempdir().expect("a directory");
    for _ in 0..2 {
        // Each start uses other ports. The banner is printed when all nodes are ready.
        let mut command = longhaul(&[
            "dev",
            "--nodes",
            "3",
            "--port",
            "0",
            "--dashboard-port",
            "0",
        ]);
        command.arg("--data").arg(dir.path()).stderr(Stdio::piped());
        let (sender, served) = std::sync::mpsc::sync_channel(1);
        let started = thread::spawn(move || {
            let mut command = command;
            let dev = Dev::ready_after(&mut command, |child| {
                sender.send(child.id()).expect("waited for");
            });
            dev.stop(Signal::TERM).0
        });
        let child = served.recv().expect("it runs");
        let began = std::time::Instant::now();
        while !started.is_finished() && began.elapsed() < TIMEOUT {
            // tidy: polls another process
            thread::sleep(Duration::from_millis(50));
        }
        if !started.is_finished() {
            let pid = i32::try_from(child).ok().and_then(Pid::from_raw);
            kill_process(pid.expect("a process id"), Signal::KILL).expect("ours");
        }
        assert!(started.join().expect("it serves in time").success());
    }
}
