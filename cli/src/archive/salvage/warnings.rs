//! Says what has happened on either cluster that makes it wrong to append the salvaged lines as they are.

use itertools::Itertools;
use tidemark_client::{ApiError, Client, Error};
use tidemark_proto::{
    text::event_lines::milliseconds,
    v1::{ArchiveState, Erasure},
};

use super::Salvage;
use crate::{exit::CliError, output::warn};

pub(super) async fn print(successor: &Client, salvage: &Salvage<'_>) -> Result<(), CliError> {
    let archive = salvage.replaced.cluster_info().await.map(|cluster| cluster.archive.unwrap_or_default());
    if archive.is_ok_and(|archive| archive.state() != ArchiveState::Superseded) {
        warn(
            "the replaced cluster has found no successor in the archive, so it may still fire deadlines and remove events",
        );
    }
    of_boundary(successor, salvage).await?;
    of_erasures(successor, salvage).await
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
async fn of_erasures(successor: &Client, salvage: &Salvage<'_>) -> Result<(), CliError> {
    let advice = "so these lines may have erased values. Remove them, or begin a new erasure after the append, because a replay spares them";
    let erasures = match successor.list_erasures(&salvage.boundary).await {
        Ok(erasures) => erasures,
        Err(Error::Api(ApiError::PermissionDenied { .. })) => {
            warn(format!("you may not list the erasures of the new cluster, {advice}"));
            return Ok(());
        }
        Err(error) => return Err(error.into()),
    };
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
    Ok(())
}
