//! A small file system in memory, which fills up quickly.

use std::path::{Path, PathBuf};

use crate::processes::{Error, machine::command};

/// Where it is mounted. It goes when this is dropped.
pub(super) struct SmallDisk {
    path: PathBuf,
}

impl SmallDisk {
    /// Makes the directory `path` and mounts a file system of the given size in MiB there.
    pub(super) async fn mount(path: PathBuf, mebibytes: u64) -> Result<Self, Error> {
        let made = std::fs::create_dir_all(&path);
        made.map_err(|error| Error::Command {
            command: format!("mkdir {}", path.display()),
            said: error.to_string(),
        })?;
        mount(&path, &format!("size={mebibytes}m")).await?;
        Ok(Self { path })
    }

    /// Gives it another size. What is on it stays.
    pub(super) async fn resize(&self, mebibytes: u64) -> Result<(), Error> {
        mount(&self.path, &format!("remount,size={mebibytes}m")).await
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // After an error a process may still write there; the mount then goes when that process exits.
        let _ = std::process::Command::new("umount").arg("--lazy").arg(&self.path).status();
    }
}

async fn mount(path: &Path, options: &str) -> Result<(), Error> {
    let path = path.display().to_string();
    let arguments = ["-t", "tmpfs", "-o", options, "tidemark-chaos", &path].map(str::to_owned);
    command::run(Path::new("mount"), &arguments).await.map(drop)
}
