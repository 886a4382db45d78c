//! Derives the indexes that queries need from the plans of a node. All clients derive the same names (ADR 038).

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use parking_lot::Mutex;
use tidemark_proto::v1;

use crate::{client::Client, error::Error};

const TYPE: &str = "__eventType";
/// The order of the log serves these.
const ORDERED: [&str; 3] = ["__dateCreated", "__commitPosition", "__preparePosition"];
const EQUAL: &[&str] = &["", "eq"];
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
        let mut missing = BTreeMap::new();
        for query in queries {
            let plans = self.plans(boundary, query.into()).await?;
            missing.extend(plans.iter().flat_map(lacking).map(|index| (index.name.clone(), index)));
        }
        let mut names = Vec::new();
        for (name, index) in missing {
            // A plan passes over a partial index that exists if another one also has the matching events.
            let is_ready = |found: v1::Index| found.state() == v1::IndexState::Ready;
            if index.r#where.is_none() || !self.get_index(boundary, &name).await.is_ok_and(is_ready) {
                self.create_index(boundary, index).await?;
                names.push(name);
            }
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
                plans.iter().filter(|plan| scans(plan)).flat_map(lacking).map(|index| covered_by(&index)),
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

/// A node may read all events of a type through any index that begins with the type.
fn scans(plan: &v1::CriterionPlan) -> bool {
    let mut compared =
        plan.criterion.iter().flat_map(|criterion| &criterion.tags).filter(|tag| !is_served(tag));
    plan.indexes.iter().all(|index| index == TYPE)
        || compared.all(|tag| plan.filters.contains(tag))
            && !plan.indexes.iter().any(|index| index.starts_with("by_without_"))
}

fn is_served(tag: &v1::Tag) -> bool {
    tag.name() == TYPE || ORDERED.contains(&tag.name())
}

/// Each index that would help.
fn lacking(plan: &v1::CriterionPlan) -> Vec<v1::IndexDefinition> {
    let compared_by = |operators: &'static [&str]| {
        let tags = plan.filters.iter().filter(|tag| operators.contains(&&*tag.operator));
        tags.filter(|tag| !is_served(tag))
    };
    let equal = Vec::from_iter(compared_by(EQUAL).map(|tag| index_on(&[tag.name()])));
    if !equal.is_empty() || !scans(plan) {
        return equal;
    }
    if let Some(range) = compared_by(&["gt", "gte", "lt", "lte", "prefix"]).next() {
        // A node prefers the index of the type to a range, unless one index has both.
        return vec![index_on(&Vec::from_iter(
            plan.indexes.first().map(|_| TYPE).into_iter().chain([range.name()]),
        ))];
    }
    let absent = BTreeMap::from_iter(compared_by(&["not exists"]).map(|tag| (tag.name(), tag)));
    let mut tags = plan.criterion.iter().flat_map(|criterion| &criterion.tags);
    let event_type =
        tags.find(|tag| tag.name() == TYPE && EQUAL.contains(&&*tag.operator) && !absent.is_empty());
    Vec::from_iter(event_type.map(|event_type| {
        let tags = [event_type].into_iter().chain(absent.values().copied()).cloned().collect();
        v1::IndexDefinition {
            name: name_of(
                &[&["without"], &Vec::from_iter(absent.keys().copied())[..], &[&*event_type.value]].concat(),
            ),
            r#where: Some(v1::Query::from_iter([v1::Criterion { tags }])),
            ..index_on(&[TYPE])
        }
    }))
}

fn index_on(fields: &[&str]) -> v1::IndexDefinition {
    let field = |name: &&str| v1::IndexField { json_key: (*name).to_owned(), value_type: 0 };
    v1::IndexDefinition {
        name: name_of(fields),
        fields: fields.iter().map(field).collect(),
        ..Default::default()
    }
}

/// For people.
fn covered_by(index: &v1::IndexDefinition) -> String {
    match index.r#where.as_ref().and_then(|query| query.criteria.first()) {
        Some(only) => format!(
            "the events without {}",
            Vec::from_iter(only.tags[1..].iter().map(v1::Tag::name)).join(" and ")
        ),
        None => index.fields.last().map(|field| field.json_key.clone()).unwrap_or_default(),
    }
}

fn name_of(fields: &[&str]) -> String {
    let joined = fields.join("\n");
    let fnv =
        joined.bytes().fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193));
    let words =
        Vec::from_iter(joined.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty()));
    format!("by_{:.48}_{fnv:08x}", words.join("_"))
}
