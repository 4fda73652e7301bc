//! Limits the number of parallel compilers to what fits in memory.
//!
//! Cargo starts one job per core. That is too many in Docker Desktop, which gets all of a laptop's cores but only half of
//! its memory.

use std::{fs, path::Path};

/// Memory per job. The largest RocksDB compilation unit peaks at 1.7 GiB.
const BYTES_PER_JOB: u64 = 2 << 30;

/// Linux reports a little less than the installed memory. Without this allowance, a 4 GiB machine would run one job.
const ROUNDING_BYTES: u64 = 384 << 20;

/// Returns the number of jobs that fit in memory, if that is fewer than `requested`.
#[must_use]
pub fn limit_below(requested: usize) -> Option<usize> {
    let memory = memory_bytes(|path| fs::read_to_string(path).ok())?;
    Some(jobs_for(memory)).filter(|jobs| *jobs < requested)
}

fn jobs_for(memory_bytes: u64) -> usize {
    usize::try_from((memory_bytes + ROUNDING_BYTES) / BYTES_PER_JOB)
        .map_or(usize::MAX, |jobs| jobs.max(1))
}

/// Returns the smallest of the machine's memory and the cgroup limits. Returns `None` outside Linux.
fn memory_bytes(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let field = |file: &str, prefix: &str| {
        let text = read(Path::new(file))?;
        let value = text.lines().find_map(|line| line.strip_prefix(prefix))?;
        Some(value.trim().to_owned())
    };
    let total = field("/proc/meminfo", "MemTotal:")?;
    let total_kib: u64 = total.strip_suffix(" kB")?.parse().ok()?;

    let cgroups = Path::new("/sys/fs/cgroup");
    let own = field("/proc/self/cgroup", "0::/").unwrap_or_default();
    let v2 = Path::new(&own).ancestors().map(|it| it.join("memory.max"));
    let files = v2.chain(["memory/memory.limit_in_bytes".into()]);
    let limits = files.filter_map(|file| read(&cgroups.join(file))?.trim().parse().ok());
    limits.chain([total_kib << 10]).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_job_gets_two_gib_and_one_always_runs() {
        assert_eq!(
            [1, 3, 4, 7, 64].map(|gib| jobs_for(gib << 30)),
            [1, 1, 2, 3, 32]
        );
        assert_eq!(jobs_for(3_800 << 20), 2);
    }

    #[test]
    fn the_lowest_limit_applies() {
        for (limit_file, limit, expected) in [
            ("/sys/fs/cgroup/a/b/memory.max", "max\n", 8192),
            ("/sys/fs/cgroup/a/b/memory.max", "9000\n", 8192),
            ("/sys/fs/cgroup/a/b/memory.max", "100\n", 100),
            ("/sys/fs/cgroup/a/memory.max", "200\n", 200),
            ("/sys/fs/cgroup/memory.max", "300\n", 300),
            ("/sys/fs/cgroup/other/memory.max", "400\n", 8192),
            ("/sys/fs/cgroup/memory/memory.limit_in_bytes", "500\n", 500),
        ] {
            let read = |path: &Path| match path.to_str()? {
                "/proc/meminfo" => Some("MemTotal:    8 kB\nMemFree:    1 kB\n".to_owned()),
                "/proc/self/cgroup" => Some("0::/a/b\n".to_owned()),
                path => (path == limit_file).then(|| limit.to_owned()),
            };
            assert_eq!(memory_bytes(read), Some(expected), "{limit_file}");
        }
        assert_eq!(memory_bytes(|_| None), None);
    }
}
