//! The compiled schemas of one boundary.

use std::{collections::BTreeMap, sync::Arc};

use crate::{
    budget::{Budget, OverBudget},
    compile::{InvalidSchema, compile},
    json::{DEPTH_MAX, Json},
    misfit::Misfit,
    model::Schema,
    pattern::Patterns,
};

/// Memory for each byte of a schema's text. The worst case is an enum of digits.
const BYTES_PER_BYTE: usize = 24;

/// Schemas by event type.
#[derive(Default)]
pub struct Schemas {
    pub(crate) types: BTreeMap<String, EventType>,
    patterns: Patterns,
    text_bytes: usize,
}

#[derive(Default)]
pub(crate) struct EventType {
    /// Not so if it is only a former name.
    is_declared: bool,
    accepted: Vec<Arc<Schema>>,
    /// Also the retired ones, and those of which it is a former name.
    pub(crate) all: Vec<Arc<Schema>>,
}

/// What the schemas say about an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It fits an accepted schema.
    Fits,
    /// Its type has no schema.
    Undeclared,
    /// It fits none. This has the JSON pointer and the rule for the closest one, and no value.
    Misfit(String),
}

impl Schemas {
    /// Compiles a schema in its [canonical](crate::canonical) form.
    ///
    /// # Errors
    /// It is invalid, reaches outside itself, or exceeds a limit.
    pub fn add(&mut self, event_type: &str, text: &str, is_accepted: bool) -> Result<(), InvalidSchema> {
        let schema = Arc::new(compile(text, &mut self.patterns)?);
        self.text_bytes += text.len();
        for name in &schema.former_types {
            self.types.entry(name.clone()).or_default().all.push(Arc::clone(&schema));
        }
        let own = self.types.entry(event_type.to_owned()).or_default();
        own.is_declared = true;
        own.accepted.extend(is_accepted.then(|| Arc::clone(&schema)));
        own.all.push(schema);
        Ok(())
    }

    /// An estimate of its memory.
    pub fn bytes(&self) -> usize {
        size_of::<Self>() + self.patterns.bytes + BYTES_PER_BYTE * self.text_bytes
    }

    /// The types that have schemas of their own.
    pub fn declared(&self) -> impl Iterator<Item = &String> {
        self.types.iter().filter(|(_, known)| known.is_declared).map(|(name, _)| name)
    }

    /// Validates an event. One that exceeds its [full budget](Budget::full) fits no schema.
    pub fn validate(&self, event_type: &str, content_type: &str, data: &[u8]) -> Verdict {
        let verdict = self.validate_within(event_type, content_type, data, &mut Budget::full(data.len()));
        verdict.unwrap_or_else(|over| Verdict::Misfit(over.to_string()))
    }

    /// Validates an event.
    ///
    /// # Errors
    /// The budget is used up.
    pub fn validate_within(
        &self,
        event_type: &str,
        content_type: &str,
        data: &[u8],
        budget: &mut Budget,
    ) -> Result<Verdict, OverBudget> {
        let Some(known) = self.types.get(event_type).filter(|known| known.is_declared) else {
            return Ok(Verdict::Undeclared);
        };
        if !tidemark_proto::is_json(content_type) {
            return Ok(Verdict::Misfit("the data is not JSON".to_owned()));
        }
        let Some(value) = Json::parse(data) else {
            return Ok(Verdict::Misfit(format!("the data is not JSON of at most {DEPTH_MAX} levels")));
        };
        for schema in known.accepted.iter().rev() {
            if schema.validate(&value, false, budget)?.is_none() {
                return Ok(Verdict::Fits);
            }
        }
        let mut closest = None;
        for schema in &known.accepted {
            closest = schema.validate(&value, true, budget)?.map(|misfit| Misfit::closer(closest, misfit));
        }
        Ok(Verdict::Misfit(
            closest.map_or_else(|| "all its schemas are retired".to_owned(), |misfit| misfit.to_string()),
        ))
    }
}
