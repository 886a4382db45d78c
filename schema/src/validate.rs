//! Validates one value against one schema.

use time::{OffsetDateTime, format_description::well_known::Rfc3339};

use crate::{
    budget::{Budget, OverBudget},
    json::{Json, Member, find},
    misfit::{Misfit, Rule, Step},
    model::{Format, Id, Keyword, Limit, Properties, ROOT, Schema, Types},
};

/// Nothing: it fits.
type Found<'a> = Option<Box<Misfit<'a>>>;
pub(crate) type Outcome<'a> = Result<Found<'a>, OverBudget>;

impl Schema {
    /// With `counts_all` it goes on after the first violation, to tell how close the value is.
    pub(crate) fn validate<'a>(
        &'a self,
        value: &'a Json<'a>,
        counts_all: bool,
        budget: &mut Budget,
    ) -> Outcome<'a> {
        Validation { schema: self, counts_all, checks_forms: true, budget }.node(ROOT, value, &mut [])
    }

    /// Validates against one subschema; without `checks_forms`, as if it had no `x-stored-as`.
    pub(crate) fn validate_part<'a>(
        &'a self,
        id: Id,
        value: &'a Json<'a>,
        checks_forms: bool,
        budget: &mut Budget,
    ) -> Outcome<'a> {
        Validation { schema: self, counts_all: false, checks_forms, budget }.node(id, value, &mut [])
    }
}

/// `evaluated` has a flag for each member or item of the value. It is empty unless an `unevaluated` keyword needs it.
struct Validation<'a, 'b> {
    schema: &'a Schema,
    counts_all: bool,
    checks_forms: bool,
    budget: &'b mut Budget,
}

impl<'a> Validation<'a, '_> {
    fn node(&mut self, id: Id, value: &'a Json<'a>, outer: &mut [bool]) -> Outcome<'a> {
        if matches!(value, Json::Null) && self.schema.nullable.binary_search(&id).is_ok() {
            return self.budget.spend(1).map(|()| None);
        }
        self.budget.enter()?;
        let keywords = &self.schema.nodes[id];
        let tracks = !outer.is_empty() || matches!(keywords.last(), Some(Keyword::Unevaluated(..)));
        let (mut evaluated, mut found) = (vec![false; if tracks { children(value) } else { 0 }], None);
        self.budget.spend(keywords.len() + evaluated.len() / 16)?;
        for keyword in keywords {
            let next = self.keyword(keyword, value, &mut evaluated)?;
            if self.ends_with(&mut found, next) {
                break;
            }
        }
        if found.is_none() {
            outer.iter_mut().zip(evaluated).for_each(|(outer, own)| *outer |= own);
        }
        self.budget.leave();
        Ok(found)
    }

    /// Adds `next` to `found`, and says whether to stop.
    fn ends_with(&self, found: &mut Found<'a>, next: Found<'a>) -> bool {
        match (&mut *found, next) {
            (_, None) => return false,
            (Some(first), Some(next)) => first.count += next.count,
            (None, next) => *found = next,
        }
        !self.counts_all
    }

    fn fits(&mut self, id: Id, value: &Json<'_>, evaluated: &mut [bool]) -> Result<bool, OverBudget> {
        let mut validation = Validation { counts_all: false, budget: self.budget, ..*self };
        Ok(validation.node(id, value, evaluated)?.is_none())
    }

    fn keyword(&mut self, keyword: &'a Keyword, value: &'a Json<'a>, evaluated: &mut [bool]) -> Outcome<'a> {
        match (keyword, value) {
            (Keyword::Required { names, when }, Json::Object(_)) => {
                self.required(keyword, names, when.as_deref(), value)
            }
            (Keyword::Properties(properties), Json::Object(members)) => {
                self.properties(properties, members, evaluated)
            }
            (Keyword::Items { prefix, rest }, Json::Array(_)) => {
                self.each_child(value, evaluated, &|index, _| prefix.get(index).copied().or(*rest))
            }
            (Keyword::Unevaluated(of, id), _) if *of == Types::of(value) => {
                self.each_child(value, evaluated, &|index, evaluated| (!evaluated[index]).then_some(*id))
            }
            (Keyword::AllOf(parts), _) => self.all_of(parts, value, evaluated),
            (Keyword::StoredAs(id), _) if self.checks_forms => self.node(*id, value, &mut []),
            (Keyword::AnyOf { branches, only_one }, _) => {
                self.any_of(keyword, branches, *only_one, value, evaluated)
            }
            (Keyword::If { condition, then, otherwise }, _) => {
                let branch = if self.fits(*condition, value, evaluated)? { then } else { otherwise };
                self.all_of(branch.as_slice(), value, evaluated)
            }
            (Keyword::Dependent(name, id), _) if self.has(value, name)? => self.node(*id, value, evaluated),
            _ => Ok((!self.holds(keyword, value, evaluated)?).then(|| violated(keyword))),
        }
    }

    /// For the keywords whose subschemas explain nothing.
    fn holds(
        &mut self,
        keyword: &Keyword,
        value: &Json<'_>,
        evaluated: &mut [bool],
    ) -> Result<bool, OverBudget> {
        match (keyword, value) {
            (Keyword::Not(id), _) => Ok(!self.fits(*id, value, &mut [])?),
            (Keyword::PropertyNames(id), Json::Object(members)) => {
                for (key, _) in members {
                    if !self.fits(*id, &Json::String((&**key).into()), &mut [])? {
                        return Ok(false);
                    }
                }
                Ok(true)
            }
            (Keyword::Contains { schema, min, max }, Json::Array(items)) => {
                let mut count = 0;
                for (index, item) in items.iter().enumerate() {
                    if self.fits(*schema, item, &mut [])? {
                        count += 1;
                        mark(evaluated, index);
                    }
                }
                Ok((*min..=*max).contains(&count))
            }
            _ => assertion_holds(keyword, value, self.budget),
        }
    }

    fn has(&mut self, object: &Json<'_>, name: &str) -> Result<bool, OverBudget> {
        self.budget.spend(1 + name.len() / 128)?;
        Ok(object.get(name).is_some())
    }

    fn required(
        &mut self,
        keyword: &'a Keyword,
        names: &'a [String],
        when: Option<&str>,
        value: &Json<'_>,
    ) -> Outcome<'a> {
        let mut found = None;
        if when.map_or(Ok(true), |name| self.has(value, name))? {
            for name in names {
                let missing = (!self.has(value, name)?).then(|| violated(keyword));
                if self.ends_with(&mut found, below(Step::Key(name), missing)) {
                    break;
                }
            }
        }
        Ok(found)
    }

    fn properties(
        &mut self,
        properties: &Properties,
        members: &'a [Member<'a>],
        evaluated: &mut [bool],
    ) -> Outcome<'a> {
        let mut found = None;
        for (index, (key, value)) in members.iter().enumerate() {
            self.budget.spend(1 + key.len() / 128)?;
            let mut matching = Vec::new();
            for (pattern, id) in &properties.patterns {
                matching.extend(pattern.matches(key, self.budget)?.then_some(*id));
            }
            let named = find(&properties.named, key).map(|at| properties.named[at].1);
            for id in
                named.or(properties.additional.filter(|_| matching.is_empty())).into_iter().chain(matching)
            {
                mark(evaluated, index);
                let next = below(Step::Key(key), self.node(id, value, &mut [])?);
                if self.ends_with(&mut found, next) {
                    return Ok(found);
                }
            }
        }
        Ok(found)
    }

    fn each_child(
        &mut self,
        value: &'a Json<'a>,
        evaluated: &mut [bool],
        schema_of: &impl Fn(usize, &[bool]) -> Option<Id>,
    ) -> Outcome<'a> {
        let mut found = None;
        self.budget.spend(children(value) / 16)?;
        for index in 0..children(value) {
            let (id, step, child) = match (schema_of(index, evaluated), value) {
                (Some(id), Json::Array(items)) => (id, Step::Index(index), &items[index]),
                (Some(id), Json::Object(members)) => (id, Step::Key(&members[index].0), &members[index].1),
                _ => continue,
            };
            mark(evaluated, index);
            let next = below(step, self.node(id, child, &mut [])?);
            if self.ends_with(&mut found, next) {
                break;
            }
        }
        Ok(found)
    }

    fn all_of(&mut self, parts: &[Id], value: &'a Json<'a>, evaluated: &mut [bool]) -> Outcome<'a> {
        let mut found = None;
        for id in parts {
            let next = self.node(*id, value, evaluated)?;
            if self.ends_with(&mut found, next) {
                break;
            }
        }
        Ok(found)
    }

    fn any_of(
        &mut self,
        keyword: &'a Keyword,
        branches: &[Id],
        only_one: bool,
        value: &'a Json<'a>,
        evaluated: &mut [bool],
    ) -> Outcome<'a> {
        let (mut closest, mut has_fit) = (None, false);
        for id in branches {
            match self.node(*id, value, evaluated)? {
                Some(misfit) => closest = Some(Misfit::closer(closest, misfit)),
                None if only_one && has_fit => return Ok(Some(violated(keyword))),
                None if !only_one && evaluated.is_empty() => return Ok(None),
                None => has_fit = true,
            }
        }
        Ok(closest.filter(|_| !has_fit))
    }
}

fn assertion_holds(keyword: &Keyword, value: &Json<'_>, budget: &mut Budget) -> Result<bool, OverBudget> {
    let comparisons = |among: usize| 1 + among.max(1).ilog2() as usize;
    if children(value) == 0 {
        budget.spend(value.weight() - 1)?;
    }
    Ok(match (keyword, value) {
        (Keyword::Never, _) => false,
        (Keyword::Type(types), _) if types.has(Types::of(value)) => true,
        (Keyword::Type(types), Json::Number(number)) => {
            types.has(Types::INTEGER) && number.decimal().is_integer()
        }
        (Keyword::Type(_), _) => false,
        (Keyword::Enum(values), _) => {
            budget.spend(value.weight() * comparisons(values.len()))?;
            values.binary_search(value).is_ok()
        }
        (Keyword::Bound(limit, bound), Json::Number(number)) => (limit.allows)(number.cmp(bound)),
        (Keyword::MultipleOf(divisor), Json::Number(number)) => {
            budget.spend(32 + number.0.len() / 2)?;
            number.decimal().is_multiple_of(&divisor.decimal()) == Some(true)
        }
        (Keyword::Size(limit, size), _) => size_fits(limit, *size, value),
        (Keyword::Pattern(pattern), Json::String(text)) => pattern.matches(text, budget)?,
        (Keyword::Format(Format::Integer), Json::Number(number)) => {
            !number.0.contains(['.', 'e', 'E']) && number.0 != "-0"
        }
        (Keyword::Format(Format::DateTime), Json::String(text)) => is_stored_time(text),
        (Keyword::Format(Format::Date), Json::String(text)) => {
            is_stored_time(&format!("{text:.11}T00:00:00.000000000Z"))
        }
        (Keyword::UniqueItems, Json::Array(items)) => {
            // A long number is parsed for each comparison, so the heavy items come last, when they meet only few others.
            budget.spend(value.weight() * comparisons(items.len()))?;
            let mut items = Vec::from_iter(items);
            items.sort_by_cached_key(|item| item.weight());
            let mut seen = std::collections::BTreeSet::new();
            items.into_iter().all(|item| seen.insert(item))
        }
        _ => true,
    })
}

/// Times in this form compare as strings do. Decoders know no leap second, and no year 0.
fn is_stored_time(text: &str) -> bool {
    let bytes = text.as_bytes();
    bytes.len() == 30
        && matches!((bytes[10], bytes[17], bytes[29]), (b'T', b'0'..=b'5', b'Z'))
        && OffsetDateTime::parse(text, &Rfc3339).is_ok_and(|time| time.year() > 0)
}

/// Whether `value` keeps a limit on its characters, items or properties. A limit for another type does not apply.
pub(crate) fn size_fits(limit: &Limit, size: usize, value: &Json<'_>) -> bool {
    match value {
        _ if limit.of != Types::of(value) => true,
        Json::String(text) => (limit.allows)(text.chars().count().cmp(&size)),
        _ => (limit.allows)(children(value).cmp(&size)),
    }
}

fn children(value: &Json<'_>) -> usize {
    match value {
        Json::Array(items) => items.len(),
        Json::Object(members) => members.len(),
        _ => 0,
    }
}

fn mark(evaluated: &mut [bool], index: usize) {
    if let Some(flag) = evaluated.get_mut(index) {
        *flag = true;
    }
}

pub(crate) fn violated(keyword: &Keyword) -> Box<Misfit<'_>> {
    let rule = if let Keyword::Type(types) = keyword { Rule::Type(*types) } else { Rule::Keyword(keyword) };
    Box::new(Misfit { rule, path: Vec::new(), count: 1 })
}

pub(crate) fn below<'a>(step: Step<'a>, mut found: Found<'a>) -> Found<'a> {
    found.as_mut()?.path.push(step);
    found
}
