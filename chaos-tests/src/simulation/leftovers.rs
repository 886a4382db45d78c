//! Searches the rows of all nodes for what erasure and retention should have removed.

use std::{collections::BTreeSet, ops::ControlFlow};

use tidemark_state_machine::{Fault, WriteId, read};
use tidemark_storage::{EventKey, KeyRange, Position, Snapshot, tables};

use super::cluster::Cluster;
use crate::history::{ADDRESS_PREFIX, Retained};

/// The addresses in the keys and values of all nodes.
pub(super) fn stored_addresses(cluster: &Cluster) -> BTreeSet<String> {
    let mut addresses = BTreeSet::new();
    for (_, running) in cluster.running() {
        let view = running.raft.database().snapshot().expect("the disks are repaired");
        let scanned = view.copy(&KeyRange::ALL, &mut |key, value| {
            for text in [key, value].map(String::from_utf8_lossy) {
                addresses.extend(
                    text.match_indices(ADDRESS_PREFIX)
                        .filter_map(|(at, _)| text[at..].split_inclusive('.').next().map(str::to_owned)),
                );
            }
            ControlFlow::Continue(())
        });
        scanned.expect("the disks are repaired");
    }
    addresses
}

/// The saves among `steps` that are before the cut of `boundary`, and of which a node still has something.
pub(super) fn before_cut(cluster: &Cluster, boundary: &str, steps: &[Retained]) -> BTreeSet<Position> {
    let of_nodes = cluster
        .running()
        .into_iter()
        .map(|(_, running)| left_in(&*running.raft.database().snapshot()?, boundary, steps));
    of_nodes.flat_map(|left| left.expect("the disks are repaired")).collect()
}

fn left_in(view: &dyn Snapshot, boundary: &str, steps: &[Retained]) -> Result<Vec<Position>, Fault> {
    let Some(boundary) = read::boundary_by_name(view, boundary)? else { return Ok(Vec::new()) };
    // The keys of an event, its index entries, its schedule and its expiry all end with its position.
    let (mut ends, mut left) = (BTreeSet::new(), Vec::new());
    for table in [tables::EVENTS, tables::INDEX_ENTRIES, tables::SCHEDULE, tables::EXPIRY] {
        view.copy(&tables::table_range(table), &mut |key, _| {
            ends.extend(key.last_chunk::<{ tables::POSITION_LENGTH }>().copied());
            ControlFlow::Continue(())
        })?;
    }
    for step in steps {
        if let Retained::Saved { position, .. } = *step
            && position <= boundary.removed_to
            && (ends.contains(&tables::encode_position(position))
                || read::write_context(view, &WriteId::new(EventKey::at(boundary.hash(), position)))?
                    .is_some())
        {
            left.push(position);
        }
    }
    Ok(left)
}
