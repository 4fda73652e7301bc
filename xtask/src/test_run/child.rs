//! Waits for a program, and measures its CPU time. Ends one that hangs, so that the run goes on and names its phase.

use std::{
    fs, io,
    process::{Child, ExitStatus},
    thread,
    time::{Duration, Instant},
};

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};

/// How often a program is checked for its end.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The unit of the times in `/proc`.
const TICK: Duration = Duration::from_millis(10);

/// The end of a program.
pub(super) struct Ended {
    /// `None` if it was killed at its time limit.
    pub(super) status: Option<ExitStatus>,
    /// Its CPU time, with that of the processes for which it has waited. Zero where there is no `/proc`.
    pub(super) cpu: Duration,
}

/// Waits for the end of a program. Once `limit` has passed, kills it with all that it has started.
pub(super) fn wait(child: &mut Child, limit: Duration) -> io::Result<Ended> {
    let (began, process) = (Instant::now(), Pid::from_child(child));
    // This leaves the ended process in `/proc`, where its times are.
    let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    let mut has_ended = false;
    while !has_ended && began.elapsed() < limit {
        thread::sleep(POLL_INTERVAL);
        has_ended = waitid(WaitId::Pid(process), options)?.is_some();
    }
    let stat = fs::read_to_string(format!("/proc/{}/stat", child.id()));
    if !has_ended {
        kill_with_descendants(process);
    }
    Ok(Ended {
        status: has_ended.then_some(child.wait()?),
        cpu: stat.ok().and_then(|it| cpu_time(&it)).unwrap_or_default(),
    })
}

/// Adds up the fields `utime`, `stime`, `cutime` and `cstime` in the text of `/proc/PID/stat`.
fn cpu_time(stat: &str) -> Option<Duration> {
    let (_, after_name) = stat.rsplit_once(") ")?;
    let times = after_name.split(' ').skip(11).take(4);
    times.map(|ticks| Some(TICK * ticks.parse().ok()?)).sum()
}

fn kill_with_descendants(process: Pid) {
    // A process group of its own would be simpler, but Ctrl-C would not reach it.
    let mut open = vec![process];
    while let Some(process) = open.pop() {
        open.extend(children(process));
        // It may have ended meanwhile.
        let _ = kill_process(process, Signal::KILL);
    }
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
    fn cpu_time_is_that_of_the_process_and_its_children() {
        let stat = "7 (a) b) Z 1 7 7 0 -1 4227084 90 80 0 0 100 20 3000 4 20 0 1 0 5555";
        assert_eq!(cpu_time(stat), Some(Duration::from_millis(31_240)));
    }

    #[test]
    fn a_program_that_ends_has_its_status_and_the_cpu_time_of_its_children() {
        // The kernel ends the inner shell once it has used a second.
        let script = "sh -c 'ulimit -t 1; while :; do :; done' 2>/dev/null; exit 3";
        let mut shell = Command::new("sh");
        let shell = shell.args(["-c", script]).stderr(Stdio::null());
        let ended = wait(&mut shell.spawn().expect("runs"), Duration::MAX).expect("waited");
        assert_eq!(ended.status.and_then(|status| status.code()), Some(3));
        assert!(ended.cpu > Duration::ZERO);
    }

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
        assert!(
            wait(&mut child, POLL_INTERVAL)
                .expect("waited")
                .status
                .is_none()
        );
        output.read_to_string(&mut text).expect("the rest");
        assert_eq!(text, "started\n");
    }
}
