//! The creation, use and deletion of boundaries.

use tidemark_proto::v1;

/// What happened to a boundary that comes and goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChurnStep {
    /// Its name.
    pub boundary: String,
    /// What its only client did and saw.
    pub what: Churned,
}

/// What the only client of a boundary did and saw.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Churned {
    /// It was created, or was there: the answer says which life it is in.
    Created {
        /// That life.
        incarnation: u64,
    },
    /// An event was saved, or may have been.
    Saved {
        /// Its label.
        event_id: String,
        /// Whether that is known.
        acknowledged: bool,
    },
    /// A linearizable read of everything was answered.
    Read {
        /// Labels of what it saw.
        event_ids: Vec<String>,
    },
    /// Its deletion was acknowledged.
    Deleted,
}

/// One event of the catalog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CatalogEntry {
    /// Its event id.
    pub id: u64,
    /// Its type.
    pub event_type: String,
    /// The name of the boundary that it is about.
    pub name: String,
    /// The life that it names; 0 for a creation.
    pub incarnation: u64,
}

/// An event of the catalog, as it is read.
pub fn catalog_entry(event: &v1::Event) -> CatalogEntry {
    let data: serde_json::Value = serde_json::from_slice(&event.data).unwrap_or_default();
    CatalogEntry {
        id: event.position.unwrap_or_default().prepare_position.unsigned_abs(),
        event_type: event.event_type.clone(),
        name: data["name"].as_str().unwrap_or_default().to_owned(),
        incarnation: data["incarnation"].as_u64().unwrap_or(0),
    }
}
