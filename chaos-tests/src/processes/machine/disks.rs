//! Gives each node its own disk, which can lose power and fill up.

use std::{collections::BTreeMap, fs};

use rand::{RngExt, rngs::SmallRng};
use tidemark_local_cluster::{Cluster, ProcessError};

use crate::{
    disk::{Disk, MountedDisk},
    processes::Error,
};

/// Little of everything, so that within a second segments begin and end, the log is cut and the database is flushed.
pub(crate) const SMALL: [&str; 9] = [
    "--limits-max-event-bytes=16 KiB",
    "--limits-max-save-bytes=32 KiB",
    "--sequencer-entry-bytes=32 KiB",
    "--limits-max-entry-bytes=64 KiB",
    "--limits-peer-append-bytes=64 KiB",
    "--raft-segment-bytes=256 KiB",
    "--raft-snapshot-log-bytes=1 MiB",
    "--raft-keep-log-bytes=256 KiB",
    "--storage-flush-interval-ms=300",
];

/// The disks, by node. They go when this is dropped, with everything on them.
pub(crate) struct Disks(BTreeMap<u64, MountedDisk>);

impl Disks {
    /// Mounts a disk where each node will have its data. No node may have been started.
    pub(crate) fn mount(cluster: &Cluster, nodes: u64, random: &mut SmallRng) -> Result<Self, Error> {
        let mut mount = |id| -> Result<_, Error> {
            let path = cluster.data_dir(id);
            fs::create_dir(&path).map_err(|source| ProcessError::Prepare { path: path.clone(), source })?;
            Ok((id, MountedDisk::mount(Disk::new(random.random()), &path)?))
        };
        (1..=nodes).map(&mut mount).collect::<Result<_, _>>().map(Self)
    }

    /// The disk of a node.
    pub(crate) fn of(&self, id: u64) -> &MountedDisk {
        &self.0[&id]
    }

    /// Those of `nodes` that have one.
    pub(crate) fn among(&self, nodes: &[u64]) -> Vec<u64> {
        nodes.iter().copied().filter(|id| self.0.contains_key(id)).collect()
    }

    /// Cuts the power of all nodes at one moment, and gives it back. None of them runs afterwards.
    pub(crate) async fn cut_power(&mut self, cluster: &mut Cluster) -> Result<(), Error> {
        {
            // While they are locked, nothing gets to any of them.
            let mut disks: Vec<_> = self.0.values().map(MountedDisk::disk).collect();
            cluster.send_kill_all()?;
            disks.iter_mut().for_each(|disk| disk.fail());
        }
        cluster.kill_all().await?;
        Ok(self.0.values_mut().try_for_each(MountedDisk::lose_power)?)
    }
}
