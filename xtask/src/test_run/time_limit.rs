//! Ends a program that hangs, so that the run goes on and names its phase.

use std::{
    fs, io,
    process::{Child, ExitStatus},
    thread,
    time::{Duration, Instant},
};

use rustix::process::{Pid, Signal, kill_process};

/// How often a program is checked for its end.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Waits for the end of a program. Once `limit` has passed, kills it with all that it has started, and returns `None`.
pub(super) fn wait(child: &mut Child, limit: Duration) -> io::Result<Option<ExitStatus>> {
    let began = Instant::now();
    while began.elapsed() < limit {
        if let Some(status) = child.try_wait()? {
            return Ok(Some(status));
        }
        thread::sleep(POLL_INTERVAL);
    }
    // A process group of its own would be simpler, but Ctrl-C would not reach it.
    let mut open = vec![Pid::from_child(child)];
    while let Some(process) = open.pop() {
        open.extend(children(process));
        // It may have ended meanwhile.
        let _ = kill_process(process, Signal::KILL);
    }
    child.wait().map(|_| None)
}

/// Returns the children of a process; none where there is no `/proc`.
fn children(parent: Pid) -> Vec<Pid> {
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    let children = processes.filter_map(|entry| {
        let process = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
        let status = fs::read_to_string(entry.path().join("status")).ok()?;
        let its_parent = status.lines().find_map(|line| line.strip_prefix("PPid:"))?;
        (Pid::from_raw(its_parent.trim().parse().ok()?)? == parent).then_some(process)
    });
    children.collect()
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::{
        io::{BufRead, BufReader, Read},
        process::{Command, Stdio},
    };

    use super::*;

    #[test]
    fn a_program_that_hangs_is_killed_with_its_children() {
        let script = "(sleep 60; echo survived) & (echo started; sleep 60; echo survived); wait";
        let mut shell = Command::new("sh");
        let mut child = shell
            .args(["-c", script])
            .stdout(Stdio::piped())
            .spawn()
            .expect("runs");
        let mut output = BufReader::new(child.stdout.take().expect("piped"));
        let mut text = String::new();
        output.read_line(&mut text).expect("its first line");
        assert!(wait(&mut child, POLL_INTERVAL).expect("waited").is_none());
        output.read_to_string(&mut text).expect("the rest");
        assert_eq!(text, "started\n");
    }
}
