//! Finds a value that the readers of a binding schema could not decode, in an event that fits another schema (ADR 070).
//!
//! A field that the fitted schema does not know may be missing, and a value may have another JSON type. An upcast converts those, and
//! refusing them would stop the appends of a release during each such deployment.

use crate::{
    budget::{Budget, OverBudget},
    disagreements::tags_of,
    fields::subschemas_at,
    json::{Json, find},
    misfit::{Misfit, Step},
    model::{Id, Keyword, ROOT, Schema, Types},
    validate::{Outcome, below, size_fits, violated},
};

/// Why the readers of `binding` could not decode `data`, which fits `fitted`.
pub(crate) fn objection<'a>(
    binding: &'a Schema,
    fitted: &Schema,
    data: &'a Json<'a>,
    budget: &mut Budget,
) -> Outcome<'a> {
    if is_of_other_version(binding, fitted, data, budget)? {
        return Ok(None);
    }
    let mut reader = Reader { schema: binding, fitted, budget, is_under_former_name: false };
    let found = reader.value(&[ROOT], &[ROOT], data)?;
    if found.is_none() || reader.is_under_former_name {
        return Ok(found);
    }
    // The walk does not follow every keyword, such as `if`, so a validation has the last word. That does not see former names.
    let is_readable = binding.validate(data, false, budget)?.is_none();
    Ok(found.filter(|_| !is_readable))
}

/// Whether `data` has a field such as `version`, for which both schemas have a constant, and not the same one. No such event could suit both.
fn is_of_other_version(
    binding: &Schema,
    fitted: &Schema,
    data: &Json<'_>,
    budget: &mut Budget,
) -> Result<bool, OverBudget> {
    let mut tags = tags_of(binding, ROOT);
    tags.retain(|(key, _)| data.get(key).is_some());
    if tags.is_empty() {
        return Ok(false);
    }
    let others = tags_of(fitted, ROOT);
    budget.spend(tags.len() * (1 + others.len() / 8))?;
    Ok(tags.iter().any(|(key, value)| others.iter().any(|(same, another)| key == same && value != another)))
}

struct Reader<'a, 'b> {
    schema: &'a Schema,
    fitted: &'b Schema,
    budget: &'b mut Budget,
    /// Of the value that was found.
    is_under_former_name: bool,
}

impl<'a> Reader<'a, '_> {
    /// `ids` are the subschemas that may describe the value, and `fitted_ids` those of the fitted schema.
    fn value(&mut self, ids: &[Id], fitted_ids: &[Id], value: &'a Json<'a>) -> Outcome<'a> {
        let is_object = matches!(value, Json::Object(_));
        let alternatives =
            if is_object { self.schema.object_alternatives(ids, self.budget)? } else { Vec::new() };
        if alternatives.len() < 2 {
            return self.value_of_one(ids, fitted_ids, value);
        }
        // What one alternative of a union allows says nothing about another.
        let mut closest = None;
        for id in alternatives {
            let Some(misfit) = self.value_of_one(&[id], fitted_ids, value)? else { return Ok(None) };
            closest = Some(Misfit::closer(closest, misfit));
        }
        Ok(closest)
    }

    fn value_of_one(&mut self, ids: &[Id], fitted_ids: &[Id], value: &'a Json<'a>) -> Outcome<'a> {
        let keywords = self.schema.describing(ids.iter().copied(), false, self.budget)?;
        if let Some(keyword) = self.refusal_of_length(&keywords, value) {
            return Ok(Some(violated(keyword)));
        }
        let children: &mut dyn Iterator<Item = _> = match value {
            Json::Array(items) => {
                &mut items.iter().enumerate().map(|(index, item)| (Step::Index(index), item))
            }
            Json::Object(members) => &mut members.iter().map(|(key, member)| (Step::Key(key), member)),
            Json::Null => return self.misfit_of_all(ids, value),
            _ if self.has_type_of(&keywords, value) => return self.misfit_of_all(ids, value),
            _ => return Ok(None),
        };
        let fitted_keywords = self.fitted.describing(fitted_ids.iter().copied(), false, self.budget)?;
        for (step, child) in children {
            if let Some(keyword) = self.refusal_of_key(&keywords, step)? {
                return Ok(Some(violated(keyword)));
            }
            let (current, former) = subschemas_at(self.schema, &keywords, step, self.budget)?;
            let is_former_name = !former.is_empty();
            let inner = [current, former].concat();
            let (fitted_inner, _) = subschemas_at(self.fitted, &fitted_keywords, step, self.budget)?;
            if inner.is_empty() || self.is_unchanged(&inner, &fitted_inner)? {
                continue;
            }
            if let found @ Some(_) = self.value(&inner, &fitted_inner, child)? {
                self.is_under_former_name |= is_former_name;
                return Ok(below(step, found));
            }
        }
        self.omitted_field(&keywords, &fitted_keywords, value)
    }

    /// Whether both schemas have the same text for a field of the root, as they have for most. A validation has then seen
    /// all of its value, unless a part has a former name.
    fn is_unchanged(&mut self, ids: &[Id], fitted_ids: &[Id]) -> Result<bool, OverBudget> {
        let Some(text) = ids.first().and_then(|id| self.schema.texts.get(id)) else { return Ok(false) };
        self.budget.spend(text.len() / 256)?;
        let has_former_names = self.schema.has_former_fields && text.contains("x-formerly");
        Ok(!has_former_names && fitted_ids.iter().any(|id| self.fitted.texts.get(id) == Some(text)))
    }

    /// A required field that the fitted schema has as an optional one, and that the value lacks under all its names.
    fn omitted_field(
        &mut self,
        keywords: &[&'a Keyword],
        fitted_keywords: &[&Keyword],
        value: &Json<'_>,
    ) -> Outcome<'a> {
        let objects = Vec::from_iter(keywords.iter().filter_map(|keyword| keyword.properties()));
        // In a union, it is unknown which alternative is meant.
        let ([object], Json::Object(members)) = (&objects[..], value) else { return Ok(None) };
        let fitted_objects =
            Vec::from_iter(fitted_keywords.iter().filter_map(|keyword| keyword.properties()));
        for keyword in Vec::from_iter(keywords.iter().flat_map(|keyword| self.with_stored_form(keyword))) {
            let Keyword::Required { names, when: None } = keyword else { continue };
            self.budget.spend(names.len())?;
            for name in names.iter().filter(|name| value.get(name).is_none()) {
                self.budget.spend(members.len() + fitted_objects.len())?;
                let is_former_name = |key: &str| object.formerly(key).any(|(current, _)| current == name);
                let mut is_known = fitted_objects.iter().any(|fitted| find(&fitted.named, name).is_some());
                for fitted in fitted_objects.iter().filter(|_| self.schema.has_former_fields) {
                    self.budget.spend(fitted.named.len())?;
                    is_known |= fitted.named.iter().any(|(key, _)| is_former_name(key));
                }
                let has_former_name = members.iter().any(|(key, _)| is_former_name(key));
                if is_known && !has_former_name {
                    return Ok(below(Step::Key(name), Some(violated(keyword))));
                }
            }
        }
        Ok(None)
    }

    /// The keyword itself, or those within an `x-stored-as`.
    fn with_stored_form(&self, keyword: &'a Keyword) -> &'a [Keyword] {
        match keyword {
            Keyword::StoredAs(id) => &self.schema.nodes[*id],
            _ => std::slice::from_ref(keyword),
        }
    }

    /// Nothing if the value fits one of the subschemas.
    fn misfit_of_all(&mut self, ids: &[Id], value: &'a Json<'a>) -> Outcome<'a> {
        let mut closest = None;
        for id in ids {
            let Some(misfit) = self.schema.validate_part(*id, value, true, self.budget)? else {
                return Ok(None);
            };
            closest = Some(Misfit::closer(closest, misfit));
        }
        Ok(closest)
    }

    /// A `minItems` or `maxItems` that an array violates, as for a tuple of another length. In a union of several arrays, it is unknown
    /// which one is meant.
    fn refusal_of_length(&self, keywords: &[&'a Keyword], value: &Json<'_>) -> Option<&'a Keyword> {
        let Json::Array(_) = value else { return None };
        let is_array = |keyword: &Keyword| matches!(keyword, Keyword::Type(types) if types.has(Types::ARRAY));
        let declared = keywords.iter().filter(|keyword| is_array(keyword)).count();
        let forms = keywords.iter().filter(|keyword| matches!(keyword, Keyword::StoredAs(_)));
        let stored = forms.filter(|form| self.with_stored_form(form).iter().any(is_array)).count();
        if declared.max(stored) != 1 {
            return None;
        }
        let is_violated = |keyword: &&Keyword| match keyword {
            Keyword::Size(limit, size) => !size_fits(limit, *size, value),
            _ => false,
        };
        keywords.iter().flat_map(|keyword| self.with_stored_form(keyword)).find(is_violated)
    }

    /// A `propertyNames`, if the key fits none. Clients derive one for the keys of a map, and for a decoder that refuses unknown fields.
    fn refusal_of_key(
        &mut self,
        keywords: &[&'a Keyword],
        step: Step<'_>,
    ) -> Result<Option<&'a Keyword>, OverBudget> {
        let Step::Key(key) = step else { return Ok(None) };
        let key = Json::String(key.into());
        let mut refusal = None;
        for keyword in keywords {
            for keyword in self.with_stored_form(keyword) {
                let Keyword::PropertyNames(id) = keyword else { continue };
                if self.schema.validate_part(*id, &key, true, self.budget)?.is_none() {
                    return Ok(None);
                }
                refusal = Some(keyword);
            }
        }
        Ok(refusal)
    }

    /// Whether a `type` or an enum has the JSON type of the value, or nothing names any. An integer and a fraction have the same.
    fn has_type_of(&self, keywords: &[&'a Keyword], value: &Json<'_>) -> bool {
        let own = if matches!(value, Json::Number(_)) { Types::NUMERIC } else { Types::of(value) };
        let named =
            keywords.iter().flat_map(|keyword| self.with_stored_form(keyword)).filter_map(|keyword| {
                match keyword {
                    Keyword::Type(types) => Some(*types),
                    Keyword::Enum(values) => values.iter().map(Types::of).reduce(Types::with),
                    _ => None,
                }
            });
        named.reduce(Types::with).is_none_or(|named| named.has(own))
    }
}
