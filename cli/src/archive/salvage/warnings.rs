//! Says what has happened on either cluster that makes it wrong to append the salvaged lines as they are.

use itertools::Itertools;
use tidemark_client::{ApiError, Client, Error};
use tidemark_proto::{
    text::event_lines::milliseconds,
    v1::{ArchiveState, Erasure, Event},
};

use super::Salvage;
use crate::{
    exit::CliError,
    output::{counted, warn},
};

pub(super) async fn print(successor: &Client, salvage: &Salvage<'_>) -> Result<(), CliError> {
    let archive = salvage.replaced.cluster_info().await.map(|cluster| cluster.archive.unwrap_or_default());
    if archive.is_ok_and(|archive| archive.state() != ArchiveState::Superseded) {
        warn(
            "the replaced cluster has found no successor in the archive, so it may still fire deadlines and remove events",
        );
    }
    of_boundary(successor, salvage).await?;
    let successors = of_erasures(successor, salvage).await?;
    of_undone_erasures(&successors, salvage).await
}

/// Names the deadlines that had fired before other lost events. The successor decides them again, and then sees those events too.
pub(super) fn of_overtaken(deadlines: &[Event]) {
    const NAMED_MAX: usize = 20;
    if deadlines.is_empty() {
        return;
    }
    let ids = deadlines.iter().take(NAMED_MAX).map(|event| format!("{:?}", event.event_id)).join(", ");
    warn(format!(
        "{} had fired before other lost events, which may now prevent that (event_id {ids}): to keep one, remove the fire_if of its line",
        counted(deadlines.len() as u64, "conditional event")
    ));
}

/// A boundary that either cluster has created again is another one, whatever its name.
async fn of_boundary(successor: &Client, salvage: &Salvage<'_>) -> Result<(), CliError> {
    let Salvage { boundary, point, .. } = salvage;
    let incarnation = match successor.get_boundary(boundary).await {
        Ok(found) => found.boundary.map(|found| found.incarnation),
        Err(Error::Api(ApiError::BoundaryUnknown { .. })) => None,
        Err(error) => return Err(error.into()),
    };
    let successor_has_original = incarnation.is_some_and(|id| id <= point.last_event_id);
    let replaced_has_original = salvage.incarnation <= point.last_event_id;
    if successor_has_original && !replaced_has_original {
        warn(format!(
            "the replaced cluster has deleted {boundary} and created it again, and the new cluster still has the earlier one: these \
             events belong to the later one"
        ));
    } else if replaced_has_original && !successor_has_original {
        warn(format!(
            "the new cluster has deleted {boundary} since the point: these events belong to the deleted boundary"
        ));
    }
    Ok(())
}

/// The replaced cluster knows nothing of the successor's erasures, and a replay of them spares whatever is appended now.
/// Returns the successor's erasures, as far as they can be listed.
async fn of_erasures(successor: &Client, salvage: &Salvage<'_>) -> Result<Vec<Erasure>, CliError> {
    let advice = "so these lines may have erased values. Remove them, or begin a new erasure after the append, because a replay spares them";
    let erasures = listed_erasures(successor, "new", &salvage.boundary, advice).await?;
    let point_ms = i128::from(salvage.point.clock_ms);
    let is_later =
        |erasure: &&Erasure| erasure.until.as_ref().is_none_or(|until| milliseconds(until) >= point_ms);
    let later = erasures.iter().filter(is_later).map(|erasure| &erasure.id).join(", ");
    if !later.is_empty() {
        warn(format!(
            "the new cluster has erasures in {} since the point ({later}), {advice}",
            salvage.boundary
        ));
    }
    Ok(erasures)
}

/// Names the erasures that only the replaced cluster has. The recovery has undone them, and no salvaged line repeats them.
async fn of_undone_erasures(successors: &[Erasure], salvage: &Salvage<'_>) -> Result<(), CliError> {
    let advice = "so the new cluster may still have the values: run `tidemark erase --replay FILE --yes` there, with the record of the erasures";
    let erasures = listed_erasures(salvage.replaced, "replaced", &salvage.boundary, advice).await?;
    let is_undone = |erasure: &&Erasure| successors.iter().all(|known| known.id != erasure.id);
    let undone = erasures.iter().filter(is_undone).map(|erasure| &erasure.id).join(", ");
    if !undone.is_empty() {
        warn(format!(
            "only the replaced cluster has erased values in {} ({undone}), {advice}",
            salvage.boundary
        ));
    }
    Ok(())
}

/// A user who may not list them gets `advice`, as if there were some. `role` names the cluster in that warning.
async fn listed_erasures(
    cluster: &Client,
    role: &str,
    boundary: &str,
    advice: &str,
) -> Result<Vec<Erasure>, CliError> {
    match cluster.list_erasures(boundary).await {
        Err(Error::Api(ApiError::PermissionDenied { .. })) => {
            warn(format!("you may not list the erasures of the {role} cluster, {advice}"));
            Ok(Vec::new())
        }
        listed => Ok(listed?),
    }
}
