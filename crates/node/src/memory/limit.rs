//! Determines the memory that this process may use: the minimum of the machine's memory, the limits of its control
//! groups, and a part of its address space.
//!
//! This is not left to a crate, because the crates that read control groups consider only the outermost group, while
//! services and pods are limited in nested ones.

use std::fs;
use std::path::{Path, PathBuf};

use rustix::process::{Resource, getrlimit};

/// A third of a limited address space counts as memory for data. Thread stacks, mapped files and the reserves of
/// allocators take the rest.
const DATA_IN_ADDRESS_SPACE: u64 = 3;

/// The limit of a process that cannot find out its own, for example because `/proc` is not mounted.
const ASSUMED: u64 = 2 << 30;

/// Where the control groups are mounted.
const GROUPS: &str = "/sys/fs/cgroup";

/// Returns how many bytes this process may use.
pub(super) fn of_process() -> u64 {
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
    let address_space = getrlimit(Resource::As).current;
    let limits = [
        Some(of_machine(&read("/proc/meminfo"))),
        of_groups(Path::new(GROUPS), &read("/proc/self/cgroup")),
        address_space.map(|limit| limit / DATA_IN_ADDRESS_SPACE),
    ];
    limits.into_iter().flatten().min().unwrap_or(ASSUMED)
}

/// Returns the memory of the machine. `table` is the content of `/proc/meminfo`.
fn of_machine(table: &str) -> u64 {
    kib_after(table, "MemTotal:").unwrap_or(ASSUMED)
}

/// Returns the value of `name` in a table such as `/proc/meminfo`, in bytes.
fn kib_after(table: &str, name: &str) -> Option<u64> {
    let value = table.lines().find_map(|line| line.strip_prefix(name))?;
    let kib: u64 = value.trim().strip_suffix(" kB")?.parse().ok()?;
    Some(kib << 10)
}

/// Returns the lowest limit of the process's control groups and their ancestors. `membership` is the content of
/// `/proc/self/cgroup`.
///
/// In a container, its own group may be mounted as the root. Then only the limit of that group is found.
fn of_groups(root: &Path, membership: &str) -> Option<u64> {
    let of_line = |line: &str| {
        let mut parts = line.splitn(3, ':').skip(1);
        let (controllers, group) = (parts.next()?, parts.next()?);
        let (root, files): (PathBuf, &[&str]) = match controllers {
            // Version 2 has one hierarchy for all controllers.
            "" => (root.into(), &["memory.max", "memory.high"]),
            named if named.split(',').any(|name| name == "memory") => {
                (root.join("memory"), &["memory.limit_in_bytes"])
            }
            _ => return None,
        };
        let group = Path::new(group.trim_start_matches('/'));
        let groups = group.ancestors().map(|group| root.join(group));
        let limits = groups.flat_map(|group| {
            files
                .iter()
                .filter_map(move |file| number(&group.join(file)))
        });
        limits.min()
    };
    membership.lines().filter_map(of_line).min()
}

/// Returns the number in a file; `None` if the file contains `max`.
fn number(file: &Path) -> Option<u64> {
    fs::read_to_string(file).ok()?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;

    fn groups(limits: &[(&str, &str)]) -> TempDir {
        let root = TempDir::new().expect("a directory");
        for (file, limit) in limits {
            let file = root.path().join(file);
            fs::create_dir_all(file.parent().expect("a group")).expect("made");
            fs::write(file, format!("{limit}\n")).expect("written");
        }
        root
    }

    #[test]
    fn the_least_limit_of_nested_groups_counts() {
        let root = groups(&[
            ("system.slice/memory.max", "900"),
            ("system.slice/longhaul.service/memory.max", "max"),
            ("system.slice/longhaul.service/memory.high", "1000"),
            ("other.slice/memory.max", "1"),
        ]);
        let membership = "0::/system.slice/longhaul.service\n";
        assert_eq!(of_groups(root.path(), membership), Some(900));
    }

    #[test]
    fn a_container_sees_its_own_group_as_the_outermost() {
        let root = groups(&[("memory.max", "536870912")]);
        assert_eq!(of_groups(root.path(), "0::/\n"), Some(512 << 20));
        assert_eq!(
            of_groups(root.path(), "0::/not/mounted/here\n"),
            Some(512 << 20)
        );
    }

    #[test]
    fn version_1_has_a_hierarchy_for_memory() {
        let root = groups(&[
            ("memory/memory.limit_in_bytes", "9223372036854771712"),
            ("memory/docker/a1/memory.limit_in_bytes", "268435456"),
        ]);
        let membership =
            "5:cpu,cpuacct:/docker/a1\n4:memory:/docker/a1\n1:name=systemd:/docker/a1\n";
        assert_eq!(of_groups(root.path(), membership), Some(256 << 20));
        assert_eq!(of_groups(root.path(), "5:cpu:/\n"), None);
    }

    #[test]
    fn a_machine_without_proc_has_a_limit() {
        assert_eq!(of_machine("MemTotal:  8388608 kB\n"), 8 << 30);
        assert_eq!(of_machine(""), 2 << 30);
    }

    #[test]
    fn this_process_has_some_memory() {
        assert!(of_process() > 1 << 20);
    }
}
