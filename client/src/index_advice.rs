//! Derives the indexes that queries need from the plans of a node. All clients derive the same names (ADR 038).

use std::{collections::BTreeSet, time::Duration};

use parking_lot::Mutex;
use tidemark_proto::v1;

use crate::{client::Client, error::Error};

const TYPE: &str = "__eventType";
/// The order of the log serves these.
const ORDERED: [&str; 3] = ["__dateCreated", "__commitPosition", "__preparePosition"];
const SHAPES_MAX: usize = 1_024;
const POLL: Duration = Duration::from_millis(20);

/// A boundary, and the names and operators of a criterion.
type Shape = (String, BTreeSet<(String, String)>);

/// The shapes whose plans a client has looked at.
pub(crate) type Explained = Mutex<BTreeSet<Shape>>;

impl Client {
    /// Creates the indexes that queries like these lack, waits until they are ready, and returns their names. The values in the
    /// queries do not matter. Call it at every start: it needs the permission `MANAGE` only if an index is missing.
    ///
    /// # Errors
    /// As [`create_index`](Self::create_index).
    pub async fn ensure_indexes<Q: Into<v1::Query>>(
        &self,
        boundary: &str,
        queries: impl IntoIterator<Item = Q>,
    ) -> Result<Vec<String>, Error> {
        let mut missing = BTreeSet::new();
        for query in queries {
            missing.extend(self.plans(boundary, query.into()).await?.iter().flat_map(lacking));
        }
        let mut names = Vec::new();
        for fields in missing {
            let name = name_of(&fields);
            let fields =
                fields.into_iter().map(|json_key| v1::IndexField { json_key, value_type: 0 }).collect();
            self.create_index(
                boundary,
                v1::IndexDefinition { name: name.clone(), fields, ..Default::default() },
            )
            .await?;
            names.push(name);
        }
        for name in &names {
            while self.get_index(boundary, name).await?.state() != v1::IndexState::Ready {
                tokio::time::sleep(POLL).await;
            }
        }
        Ok(names)
    }

    /// Logs a warning if the criteria of a decision scan events for lack of an index. Criteria that differ only in their values
    /// are checked once.
    ///
    /// # Errors
    /// As [`explain_query`](Self::explain_query).
    pub async fn warn_of_scans(&self, boundary: &str, criteria: &[v1::Criterion]) -> Result<(), Error> {
        for criterion in criteria {
            let tags = criterion.tags.iter().map(|tag| (tag.name().to_owned(), tag.operator.clone()));
            let shape = (boundary.to_owned(), tags.collect());
            let is_skipped = |known: &BTreeSet<Shape>| known.len() >= SHAPES_MAX || known.contains(&shape);
            if is_skipped(&self.explained().lock()) {
                continue;
            }
            let plans = self.plans(boundary, v1::Query::from_iter([criterion.clone()])).await?;
            let fields = Vec::from_iter(
                plans
                    .iter()
                    .filter(|plan| scans(plan))
                    .flat_map(lacking)
                    .filter_map(|mut fields| fields.pop()),
            );
            if self.explained().lock().insert(shape) && !fields.is_empty() {
                tracing::warn!(
                    "a decision scans {boundary} because no index covers {}: call client.ensure_indexes({boundary:?}, [model.query(), …]) at startup",
                    fields.join(", ")
                );
            }
        }
        Ok(())
    }

    async fn plans(&self, boundary: &str, query: v1::Query) -> Result<Vec<v1::CriterionPlan>, Error> {
        let request = v1::ExplainQueryRequest {
            boundary: boundary.to_owned(),
            query: Some(query),
            ..Default::default()
        };
        Ok(self.explain_query(request).await?.plans)
    }
}

fn scans(plan: &v1::CriterionPlan) -> bool {
    plan.indexes.iter().all(|index| index == TYPE)
}

/// The fields of each index that would help.
fn lacking(plan: &v1::CriterionPlan) -> Vec<Vec<String>> {
    let compared_by = |operators: &'static [&str]| {
        let tags = plan.filters.iter().filter(|tag| operators.contains(&&*tag.operator));
        tags.map(v1::Tag::name).filter(|name| *name != TYPE && !ORDERED.contains(name)).map(str::to_owned)
    };
    let equal = Vec::from_iter(compared_by(&["", "eq"]).map(|name| vec![name]));
    match compared_by(&["gt", "gte", "lt", "lte", "prefix"]).next() {
        // A node prefers the index of the type to a range, unless one index has both.
        Some(name) if equal.is_empty() && scans(plan) => {
            vec![plan.indexes.iter().cloned().chain([name]).collect()]
        }
        _ => equal,
    }
}

fn name_of(fields: &[String]) -> String {
    let joined = fields.join("\n");
    let fnv =
        joined.bytes().fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193));
    let words =
        Vec::from_iter(joined.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty()));
    format!("by_{:.48}_{fnv:08x}", words.join("_"))
}
