//! Temporary directories for the data and logs of a cluster.

use std::{
    fs,
    path::{Path, PathBuf},
};

use crate::error::ProcessError;

/// Whether a scratch directory stays.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keep {
    /// It is removed at the end.
    Remove,
    /// It stays for inspection.
    Keep,
}

/// A fresh directory that is removed when it is dropped.
#[derive(Debug)]
pub struct Scratch {
    path: PathBuf,
    keep: Keep,
}

impl Scratch {
    /// Makes a directory in `parent`, or among the system's temporary ones.
    pub fn new(parent: Option<&Path>, name: &str, keep: Keep) -> Result<Self, ProcessError> {
        let parent = parent.map_or_else(std::env::temp_dir, Path::to_owned);
        let path =
            parent.join(format!("tidemark-{name}-{}-{:08x}", std::process::id(), rand::random::<u32>()));
        fs::create_dir_all(&parent)
            .and_then(|()| fs::create_dir(&path))
            .map_err(|source| ProcessError::Prepare { path: path.clone(), source })?;
        Ok(Self { path, keep })
    }

    /// Where it is.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if self.keep == Keep::Remove
            && let Err(error) = fs::remove_dir_all(&self.path)
        {
            tracing::warn!(%error, path = %self.path.display(), "cannot remove a scratch directory");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scratch_directories_go_unless_they_are_kept() {
        let parent = tempfile::tempdir().unwrap();
        let removed = Scratch::new(Some(parent.path()), "a", Keep::Remove).unwrap();
        let kept = Scratch::new(Some(parent.path()), "b", Keep::Keep).unwrap();
        let (gone, stays) = (removed.path().to_owned(), kept.path().to_owned());
        assert!(gone.is_dir() && stays.is_dir());
        drop((removed, kept));
        assert!(!gone.exists() && stays.is_dir());
    }
}
