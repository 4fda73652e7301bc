//! Writes lines to the log of the container, because Kubernetes does not keep the output of hooks.

use std::fs::{File, OpenOptions};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use longhaul_http_types::Time;
use serde_json::json;

const PROCESSES: &str = "/proc";

/// The standard error of the container's main process.
pub(super) struct ContainerLog(Option<File>);

impl ContainerLog {
    /// Opens the log if process 1 is a node, which it is in a container but not on a machine.
    pub(super) fn open() -> Self {
        Self::among(Path::new(PROCESSES))
    }

    /// Returns a log that discards all lines.
    #[cfg(test)]
    pub(super) fn none() -> Self {
        Self(None)
    }

    fn among(processes: &Path) -> Self {
        let program = |process: &str| std::fs::read_link(processes.join(process).join("exe")).ok();
        let main = program("1").filter(|main| program("self").as_ref() == Some(main));
        // A full pipe must not delay the end of the pod.
        let nonblocking = rustix::fs::OFlags::NONBLOCK.bits().cast_signed();
        let log = main.and_then(|_| {
            let mut options = OpenOptions::new();
            let options = options.append(true).custom_flags(nonblocking);
            options.open(processes.join("1/fd/2")).ok()
        });
        Self(log)
    }

    /// Writes a line in the format of the node's own JSON logs. Failures are ignored, because the same text is on
    /// standard error.
    pub(super) fn write(&mut self, now: Time, message: &str) {
        let Some(log) = &mut self.0 else { return };
        let line = json!({
            "timestamp": now.to_string(),
            "level": "INFO",
            "message": message,
            "target": "longhaul::kubernetes",
        });
        drop(log.write_all(format!("{line}\n").as_bytes()));
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    /// Returns the log of process 1 after a line was written, if it runs `main` and this process `hook`.
    fn written(main: &str, hook: &str) -> String {
        let dir = tempfile::tempdir().expect("a directory");
        let path = |name: &str| dir.path().join(name);
        std::fs::create_dir_all(path("1/fd")).expect("created");
        std::fs::create_dir_all(path("self")).expect("created");
        std::fs::write(path("1/fd/2"), "").expect("written");
        symlink(main, path("1/exe")).expect("linked");
        symlink(hook, path("self/exe")).expect("linked");
        let now = "2026-12-24T08:00:00Z".parse().expect("a time");
        ContainerLog::among(dir.path()).write(now, "done");
        std::fs::read_to_string(path("1/fd/2")).expect("readable")
    }

    #[test]
    fn only_the_log_of_a_node_is_written() {
        let line = written("/longhaul", "/longhaul");
        let line: serde_json::Value = serde_json::from_str(&line).expect("JSON");
        assert_eq!(line["message"], "done");
        assert_eq!(written("/sbin/init", "/longhaul"), "");
    }
}
