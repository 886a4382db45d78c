//! Names the backups in a directory, and removes old ones.

use std::{
    fs, io,
    num::NonZeroUsize,
    path::{Path, PathBuf},
};

use tidemark_proto::ClusterIdentity;

use super::directory_of;
use crate::{
    arguments::time::moment,
    exit::{CliError, file_error},
};

/// The backups of one cluster. A cluster that was created anew at the same addresses has another series, so its empty backups
/// never displace those that hold the lost data.
pub(super) struct Series {
    prefix: String,
}

impl Series {
    pub(super) fn of(cluster_id: &[u8], identity: Option<ClusterIdentity>) -> Self {
        let identity = identity.map(|identity| identity.to_string()).unwrap_or_default();
        let hash = blake3::hash(&[cluster_id, identity.as_bytes()].concat());
        Self { prefix: format!("{}-", &hash.to_hex()[..12]) }
    }

    /// Names sort by time, and have no colons, which `scp` and Windows shares do not take.
    pub(super) fn name(&self, taken_at_ms: u64) -> String {
        let second: String =
            moment(taken_at_ms).chars().filter(char::is_ascii_alphanumeric).take(15).collect();
        format!("{}{second}.{:03}Z.tidemark", self.prefix, taken_at_ms % 1_000)
    }

    fn contains(&self, name: &str) -> bool {
        let shape = |name: &str| name.replace(|letter: char| letter.is_ascii_digit(), "0");
        name.starts_with(&self.prefix) && shape(name) == shape(&self.name(0))
    }

    /// Keeps `latest`, even if a wrong clock has named others after it. Returns what it has removed.
    pub(super) fn rotate(&self, latest: &Path, keep: NonZeroUsize) -> Result<Vec<PathBuf>, CliError> {
        let directory = directory_of(latest);
        let names = fs::read_dir(directory)
            .and_then(|entries| entries.map(|entry| Ok(entry?.file_name())).collect::<io::Result<Vec<_>>>());
        let mut names = names.map_err(file_error("list", directory))?;
        names.retain(|name| self.contains(&name.to_string_lossy()) && Some(&**name) != latest.file_name());
        names.sort();
        names.truncate(names.len().saturating_sub(keep.get() - 1));
        let remove =
            |path: PathBuf| fs::remove_file(&path).map_err(file_error("remove", &path)).map(|()| path);
        names.iter().map(|name| directory.join(name)).map(remove).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_oldest_of_the_series_are_removed_and_never_the_latest() {
        let (dir, own) = (tempfile::tempdir().unwrap(), Series::of(b"own", None));
        let path = |ms| dir.path().join(own.name(ms));
        let strangers = [
            Series::of(b"other", None).name(0),
            own.name(0) + ".gz",
            format!("{}0-before-upgrade.tidemark", own.prefix),
        ];
        for file in [5, 1_000, 1_001, 86_400_000]
            .map(path)
            .into_iter()
            .chain(strangers.map(|name| dir.path().join(name)))
        {
            fs::write(file, "").unwrap();
        }
        assert!(own.name(86_400_010).ends_with("-19700102T000000.010Z.tidemark"));
        assert_eq!(own.rotate(&path(5), 3.try_into().unwrap()).unwrap(), [path(1_000)]);
        assert_eq!(own.rotate(&path(5), NonZeroUsize::MIN).unwrap(), [path(1_001), path(86_400_000)]);
        assert_eq!(fs::read_dir(&dir).unwrap().count(), 4);
    }
}
