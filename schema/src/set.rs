//! The compiled schemas of one boundary.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use tidemark_proto::names::CONTEXT_ATTRIBUTES;

use crate::{
    binding,
    budget::{Budget, OverBudget},
    compile::{InvalidSchema, compile},
    disagreements::{self, Disagreements},
    fields::{Fields, find_narrowed},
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
    /// The types that have other names, or fields with other names.
    pub(crate) renamed: BTreeSet<String>,
    pub(crate) has_aliases: bool,
    pub(crate) is_legacy: bool,
    is_strict: bool,
    /// The schemas that are added now are not stored yet.
    adds_new: bool,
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

impl EventType {
    /// Why the readers of a binding schema could not decode `data`, which fits `fitted`.
    fn binding_objection(
        &self,
        fitted: &Arc<Schema>,
        data: &Json<'_>,
        budget: &mut Budget,
    ) -> Result<Option<String>, OverBudget> {
        // Data can fit a schema although it has a wrong value under a former name.
        // The readers of a type that was renamed from this one decode its events too.
        for other in self.all.iter().filter(|other| !Arc::ptr_eq(other, fitted) || other.has_former_fields) {
            let Some(number) = other.binding else { continue };
            if let Some(misfit) = binding::objection(other, fitted, data, budget)? {
                let event_type = &other.event_type;
                return Ok(Some(format!(
                    "{misfit} in schema {number} of {event_type}, whose readers must be able to decode every new event. \
                     If no running release has that schema, retire it with `tidemark type retire`"
                )));
            }
        }
        Ok(None)
    }
}

/// The parts of an event that schemas describe.
#[derive(Clone, Copy)]
pub struct Event<'a> {
    /// Its type.
    pub event_type: &'a str,
    /// Of its data.
    pub content_type: &'a str,
    /// Its data.
    pub data: &'a [u8],
    /// The keys of its attributes.
    pub attributes: &'a [&'a str],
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
    /// Schemas that judge as releases below feature level 24 do.
    pub fn legacy() -> Self {
        Self { is_legacy: true, ..Self::default() }
    }

    /// Those of a strict boundary, where an event that fits one schema must not contradict the others.
    pub fn strict() -> Self {
        Self { is_strict: true, ..Self::default() }
    }

    /// Schemas that are only asked about names. They compile no patterns, so they cannot validate.
    pub fn for_names() -> Self {
        Self { patterns: Patterns::unchecked(), ..Self::default() }
    }

    /// Compiles a schema in its [canonical](crate::canonical) form.
    ///
    /// # Errors
    /// It is invalid, reaches outside itself, or exceeds a limit.
    pub fn add(&mut self, event_type: &str, text: &str, is_accepted: bool) -> Result<(), InvalidSchema> {
        self.insert(event_type, text, is_accepted, None)
    }

    /// Adds an accepted schema that is binding: strict schemas refuse the values that it rules out, whichever schema an event fits.
    ///
    /// # Errors
    /// As [`add`](Self::add).
    pub fn add_binding(&mut self, event_type: &str, text: &str, number: u32) -> Result<(), InvalidSchema> {
        self.insert(event_type, text, true, Some(number))
    }

    /// The schemas that are added from now on are about to be stored, so the rules of earlier releases excuse no mistake in them.
    pub fn begin_new(&mut self) {
        self.adds_new = true;
    }

    fn insert(
        &mut self,
        event_type: &str,
        text: &str,
        is_accepted: bool,
        binding: Option<u32>,
    ) -> Result<(), InvalidSchema> {
        let schema = match compile(text, &mut self.patterns, self.is_legacy, None) {
            // An earlier release may have stored our later keywords as annotations.
            Err(why) if !self.adds_new => compile(text, &mut self.patterns, true, None).map_err(|_| why)?,
            compiled => compiled?,
        };
        let schema = Arc::new(Schema { event_type: event_type.to_owned(), is_accepted, binding, ..schema });
        self.has_aliases |= schema.has_aliases;
        if schema.has_former_fields || schema.has_aliases || !schema.former_types.is_empty() {
            self.renamed.extend(schema.former_types.iter().chain([&schema.event_type]).cloned());
        }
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

    /// The fields whose stored form the latest schema of a type imposes on events that fit an earlier one. The root has an empty name.
    pub fn narrowed(&self, event_type: &str) -> BTreeSet<String> {
        let (mut names, budget) = (BTreeSet::new(), &mut Budget::full(0));
        let known = self.types.get(event_type).filter(|_| self.is_strict);
        if let Some([.., earlier, latest]) = known.map(|known| &*known.accepted) {
            // It decides only about a warning.
            let _ = find_narrowed([earlier, latest], &mut names, budget);
        }
        names
    }

    /// The fields on which the latest schema of a type disagrees with another accepted one, also across a rename of the type.
    pub fn disagreements(&self, event_type: &str) -> Disagreements {
        let mut found = Disagreements::new();
        let budget = &mut Budget::full(0);
        let Some(known) = self.types.get(event_type) else { return found };
        let Some(latest) = known.accepted.last() else { return found };
        let of_former_types = latest
            .former_types
            .iter()
            .filter_map(|name| self.types.get(name))
            .flat_map(|former| &former.accepted);
        let others = known.all.iter().rev().chain(of_former_types);
        let mut others = others.filter(|other| other.is_accepted && !Arc::ptr_eq(other, latest));
        // It decides only about a warning.
        let _ = others.try_for_each(|other| disagreements::find([other, latest], &mut found, budget));
        found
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
        self.judge(Event { event_type, content_type, data, attributes: &[] }, None, budget)
    }

    /// Validates an event with its attributes. If it fits, `unknown` gets the first of its names that no schema of its type has.
    ///
    /// # Errors
    /// The budget is used up.
    pub fn judge(
        &self,
        Event { event_type, content_type, data, attributes }: Event<'_>,
        unknown: Option<&mut BTreeSet<String>>,
        budget: &mut Budget,
    ) -> Result<Verdict, OverBudget> {
        let Some(known) = self.types.get(event_type).filter(|known| known.is_declared) else {
            return Ok(Verdict::Undeclared);
        };
        if !tidemark_proto::is_json(content_type) {
            return Ok(Verdict::Misfit("the data is not JSON".to_owned()));
        }
        let Some((value, repeats_key)) = Json::parse_noting_repeats(data) else {
            return Ok(Verdict::Misfit(format!("the data is not JSON of at most {DEPTH_MAX} levels")));
        };
        if repeats_key && self.is_strict {
            return Ok(Verdict::Misfit(
                "an object has a key twice, which decoders treat differently".to_owned(),
            ));
        }
        let (mut objection, mut names) = (None, BTreeSet::new());
        for schema in known.accepted.iter().rev() {
            if schema.validate(&value, false, budget)?.is_some() {
                continue;
            }
            budget.spend(attributes.len() * schema.attributes.len() / 8)?;
            let is_other = |key: &&&str| {
                !CONTEXT_ATTRIBUTES.contains(key) && !schema.attributes.iter().any(|own| own == *key)
            };
            let mut others = attributes.iter().filter(is_other);
            if schema.refuses_other_attributes
                && let Some(other) = others.next()
            {
                objection.get_or_insert(format!("the attribute {other:.100} is not in x-attributes"));
                continue;
            }
            if self.is_strict || unknown.is_some() {
                let mut fields =
                    Fields { known, fitted: schema, is_strict: self.is_strict, unknown: &mut names, budget };
                if let Some(misfit) = fields.check(&value, others.copied())? {
                    objection.get_or_insert(misfit.to_string());
                    continue;
                }
            }
            if self.is_strict
                && let Some(why) = known.binding_objection(schema, &value, budget)?
            {
                return Ok(Verdict::Misfit(why));
            }
            unknown.into_iter().for_each(|unknown| unknown.append(&mut names));
            return Ok(Verdict::Fits);
        }
        if let Some(why) = objection {
            return Ok(Verdict::Misfit(why));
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
