//! Keeps what readers decode from the definitions of a boundary, for all views that have the same definitions.

use std::{
    any::{Any, TypeId},
    collections::BTreeMap,
    sync::Arc,
};

use parking_lot::Mutex;

use crate::BoundaryHash;

/// Two for each boundary. The cache starts anew when it is full.
const VALUES_MAX: usize = 2 * 8_192;

type Value = Arc<dyn Any + Send + Sync>;

/// One value of each type for each boundary. Whoever offers it to views replaces it when a definition changes.
#[derive(Debug, Default)]
pub struct Decoded(Mutex<BTreeMap<(BoundaryHash, TypeId), Value>>);

impl Decoded {
    /// The value that was kept.
    pub fn get<T: Any + Send + Sync>(&self, boundary: BoundaryHash) -> Option<Arc<T>> {
        Arc::clone(self.0.lock().get(&(boundary, TypeId::of::<T>()))?).downcast().ok()
    }

    /// Keeps a value that depends only on the rows of the boundary and of its indexes.
    pub fn keep<T: Any + Send + Sync>(&self, boundary: BoundaryHash, value: Arc<T>) {
        let mut values = self.0.lock();
        if values.len() >= VALUES_MAX {
            values.clear();
        }
        values.insert((boundary, TypeId::of::<T>()), value);
    }
}
