//! Measures the free space of a file system and describes a shortage.

use std::{fmt, io, path::Path};

/// Bytes that this process may still write to the file system of `path`. A path that does not exist counts for the
/// nearest directory above it that does.
///
/// # Errors
/// What the file system reports.
pub fn free_bytes(path: &Path) -> io::Result<u64> {
    let existing = path.ancestors().find(|path| path.exists()).filter(|path| !path.as_os_str().is_empty());
    let space = rustix::fs::statvfs(existing.unwrap_or(Path::new(".")))?;
    // What is reserved for the administrator does not count: a node has no claim to it.
    Ok(space.f_bavail.saturating_mul(space.f_frsize))
}

/// What is used and what is free on the file system of `path`, which must exist. As in the percentage of `df`, what is reserved
/// does not count.
///
/// # Errors
/// What the file system reports.
pub fn disk_bytes(path: &Path) -> io::Result<u64> {
    let space = rustix::fs::statvfs(path)?;
    let blocks = space.f_blocks.saturating_sub(space.f_bfree).saturating_add(space.f_bavail);
    Ok(blocks.saturating_mul(space.f_frsize))
}

/// Whether an error says that the disk, the quota or the shared memory is full.
pub fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// What was needed and what there was, when space ran out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Shortage {
    /// Bytes that the operation had to write, at least; `None` where only the engine knows.
    pub needed_bytes: Option<u64>,
    /// Bytes that were free when it had failed; `None` if the file system did not say.
    pub free_bytes: Option<u64>,
}

impl Shortage {
    /// Measures what is free at `path`.
    pub fn at(path: &Path, needed_bytes: Option<u64>) -> Self {
        Self { needed_bytes, free_bytes: free_bytes(path).ok() }
    }
}

impl fmt::Display for Shortage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.needed_bytes, self.free_bytes) {
            (Some(needed), Some(free)) => write!(f, "{needed} bytes are needed and {free} are free"),
            (Some(needed), None) => write!(f, "{needed} bytes are needed"),
            (None, Some(free)) => write!(f, "{free} bytes are free"),
            (None, None) => f.write_str("the file system does not say how much is free"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn free_space_is_that_of_the_nearest_directory_that_exists() {
        let dir = tempfile::tempdir().expect("a directory");
        assert!(free_bytes(dir.path()).expect("measured") > 0);
        assert!(free_bytes(&dir.path().join("not/yet/there")).expect("measured") > 0);
        assert!(free_bytes(Path::new("neither-this-one")).expect("measured") > 0);
    }

    #[test]
    fn a_shortage_says_what_is_known() {
        let told = |needed_bytes, free_bytes| Shortage { needed_bytes, free_bytes }.to_string();
        assert_eq!(told(Some(64), Some(3)), "64 bytes are needed and 3 are free");
        assert_eq!(told(Some(64), None), "64 bytes are needed");
        assert_eq!(told(None, Some(3)), "3 bytes are free");
        assert_eq!(told(None, None), "the file system does not say how much is free");
    }
}
