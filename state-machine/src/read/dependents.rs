//! Finds the saves that depended on an event, by searching the contexts that were stored after it.

use std::ops::ControlFlow;

use tidemark_storage::{EventKey, Position, Read};

use super::{Budget, Unlimited, count_events};
use crate::{
    boundary::Boundary,
    context::{ObservationKind, WriteContext},
    fault::Fault,
    write_contexts,
    write_id::WriteId,
};

/// A save that observed an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Dependent {
    /// The save.
    pub write_id: WriteId,
    /// The first of its observations that observed the event.
    pub observation_index: u32,
}

/// At most `count_max` saves that observed the event at `observed`, in the order of event ids, and where the search goes on if it
/// is not complete. An observation has observed the event if it names it as its latest match, or if it excludes matches after a
/// position and the event is a match up to there. One context is looked at whatever the budget says, so that pages advance.
pub fn dependents(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    (observed, from): (Position, Option<Position>),
    count_max: usize,
    budget: &mut dyn Budget,
) -> Result<(Vec<Dependent>, Option<Position>), Fault> {
    let from = from.map_or(observed.parts().1, |from| from.parts().1.max(observed.parts().1));
    let (mut found, mut next, mut has_advanced) = (Vec::new(), None, false);
    write_contexts::visit_from(source, boundary.hash(), from, |save, context| {
        let is_afforded = context.observations().iter().all(|_| budget.spend());
        if has_advanced && (!is_afforded || found.len() >= count_max) {
            next = Some(save);
            return Ok(ControlFlow::Break(()));
        }
        has_advanced = true;
        if let Some(observation_index) = observing(source, boundary, &context, observed)? {
            let (bucket, event_id) = save.parts();
            let write_id = WriteId::new(EventKey { boundary: boundary.hash(), bucket, event_id });
            found.push(Dependent { write_id, observation_index });
        }
        Ok(ControlFlow::Continue(()))
    })?;
    Ok((found, next))
}

/// The index of the first observation that observed the event.
fn observing(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    context: &WriteContext,
    event: Position,
) -> Result<Option<u32>, Fault> {
    for (index, ((observation, kind), query)) in (0..).zip(context.iter().zip(context.prepared_queries())) {
        let matches =
            || count_events(source, boundary, (Some(event), Some(event)), Some(&query), &mut Unlimited);
        let has_observed = match kind {
            ObservationKind::Latest => observation.position == event,
            ObservationKind::After => observation.position >= event && matches()?.0 > 0,
        };
        if has_observed {
            return Ok(Some(index));
        }
    }
    Ok(None)
}
