//! Applies the agreement of all members on a feature level. It never goes back: the log has commands of that level from here
//! on.

use tidemark_storage::{metadata::encode_u64, tables};

use crate::{command::RaiseFeatureLevel, outcome::Outcome, state::State};

pub(super) fn apply(state: &mut State<'_>, raise: &RaiseFeatureLevel) -> Outcome {
    if raise.level > state.cache.feature_level {
        state.cache.feature_level = raise.level;
        // From level 11 on, indexes are gone through for names.
        state.cache.indexes_changed = true;
        state.all_touched = true;
        state.overlay.put(tables::feature_level_key(), encode_u64(raise.level.into()));
    }
    Outcome::RaisedFeatureLevel { level: state.cache.feature_level }
}
