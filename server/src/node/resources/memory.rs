//! How much memory this process may use.

use std::{fs, path::Path};

use rustix::process::{Resource, getrlimit};

use super::platform;

/// The least of the machine's memory, the limits of the process's control groups, and its resource limits.
pub(in crate::node) fn usable_bytes() -> Option<u64> {
    let limits =
        [Resource::As, Resource::Data].into_iter().filter_map(|resource| getrlimit(resource).current);
    let read = |path: &Path| fs::read_to_string(path).unwrap_or_default();
    limits.chain(platform::proc().and_then(|proc| system_limit(proc, read))).min()
}

fn system_limit(proc: &Path, read: impl Fn(&Path) -> String) -> Option<u64> {
    let machine = read(&proc.join("meminfo"));
    let kib = machine.lines().find_map(|line| line.strip_prefix("MemTotal:")?.strip_suffix("kB"))?;
    let mut least = kib.trim().parse::<u64>().ok()?.saturating_mul(1024);
    for line in read(&proc.join("self/cgroup")).lines() {
        let Some((controllers, group)) = line.split_once(':').and_then(|(_, rest)| rest.split_once(":/"))
        else {
            continue;
        };
        let (mount, files): (_, &[_]) = match controllers {
            "" => ("/sys/fs/cgroup", &["memory.max", "memory.high"]),
            "memory" => ("/sys/fs/cgroup/memory", &["memory.limit_in_bytes"]),
            _ => continue,
        };
        // The limits of all ancestors apply. A container may have its own group mounted as the root.
        for group in Path::new(group).ancestors().map(|group| Path::new(mount).join(group)) {
            least = files
                .iter()
                .filter_map(|file| read(&group.join(file)).trim().parse().ok())
                .fold(least, u64::min);
        }
    }
    Some(least)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(cgroup: &str, file: &str, content: &str) -> Option<u64> {
        let files = [
            ("/proc/meminfo", "MemTotal:    8 kB\nMemFree: 1 kB\n"),
            ("/proc/self/cgroup", cgroup),
            (file, content),
        ];
        system_limit(Path::new("/proc"), |path| {
            files.iter().find(|(name, _)| Path::new(name) == path).map_or("", |(_, text)| text).to_owned()
        })
    }

    #[test]
    fn the_tightest_limit_counts() {
        assert_eq!(limit("0::/\n", "/sys/fs/cgroup/memory.max", "max\n"), Some(8192));
        assert_eq!(limit("0::/\n", "/sys/fs/cgroup/memory.max", "4096\n"), Some(4096));
        assert_eq!(
            limit("0::/a.slice/b.service\n", "/sys/fs/cgroup/a.slice/memory.high", "100\n"),
            Some(100)
        );
        let (groups, file) = ("5:cpu:/\n4:memory:/docker/1\n", "/sys/fs/cgroup/memory/memory.limit_in_bytes");
        assert_eq!(limit(groups, file, "100\n"), Some(100));
        assert_eq!(limit(groups, file, "9223372036854771712\n"), Some(8192));
    }
}
