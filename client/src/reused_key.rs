//! Tells whether the save that had a decision's idempotency key was based on other facts.

use std::{collections::BTreeSet, time::Duration};

use tidemark_proto::v1;

use crate::{client::Client, facts::Facts};

/// The decision has its result, so this must not hold it up for long.
const PATIENCE: Duration = Duration::from_secs(3);

/// The names, operators and values of each criterion.
type Criteria = BTreeSet<BTreeSet<[String; 3]>>;

impl Client {
    /// False if that cannot be found out.
    pub(crate) async fn had_other_facts(&self, boundary: &str, write_id: &str, facts: &[Facts]) -> bool {
        let differ = async {
            let request = v1::GetWriteContextRequest {
                boundary: boundary.into(),
                write_id: write_id.into(),
                ..Default::default()
            };
            let context = self
                .get_write_context(request)
                .await
                .ok()
                .filter(|context| context.erased_fields.is_empty())?;
            let theirs =
                criteria_in(context.observations.iter().filter_map(|observed| observed.query.as_ref()))?;
            Some(!theirs.is_empty() && theirs != criteria_in(facts.iter().map(|facts| &facts.query))?)
        };
        tokio::time::timeout(PATIENCE, differ).await == Ok(Some(true))
    }
}

fn criteria_in<'q>(queries: impl Iterator<Item = &'q v1::Query>) -> Option<Criteria> {
    let parts = |tag: &v1::Tag| {
        [tag.name(), if tag.operator.is_empty() { "eq" } else { &tag.operator }, &tag.value]
            .map(str::to_owned)
    };
    let mut all = Criteria::new();
    for query in queries {
        let parsed = (!query.text.is_empty())
            .then(|| tidemark_proto::query_text::parse_query(&query.text))
            .transpose()
            .ok()?;
        all.extend(
            parsed
                .as_ref()
                .unwrap_or(query)
                .criteria
                .iter()
                .map(|criterion| criterion.tags.iter().map(parts).collect()),
        );
    }
    Some(all)
}
