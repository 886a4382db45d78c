//! Checks the text of a schema, and resolves its references within it.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    sync::Arc,
};

use percent_encoding::percent_decode_str;
use tidemark_state_machine::query::Decimal;
use url::Url;

use crate::{
    dialect::{Dialect, Ignored},
    json::{DEPTH_MAX, Json, Number, find, segment},
    model::{Format, Id, Keyword, LIMITS, Properties, ROOT, Schema, Types},
    pattern::{Pattern, Patterns},
};

const BYTES_MAX: usize = 64 << 10;
const INDENTED_BYTES_MAX: usize = 16 * BYTES_MAX;
const NUMBER_BYTES_MAX: usize = 128;
const URL_BYTES_MAX: usize = 512;

/// Subschemas that lead to each other without entering the value.
const CHAIN_MAX: u8 = 64;

/// Where a schema is wrong, and why.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidSchema(String);

/// The form in which a schema is stored and compared: with sorted keys, and without white space.
///
/// # Errors
/// It is no JSON, or too large.
pub fn canonical(text: &str) -> Result<String, InvalidSchema> {
    let compact =
        (text.len() <= INDENTED_BYTES_MAX).then(|| parse(text)).transpose()?.map(|json| json.to_string());
    compact.filter(|compact| compact.len() <= BYTES_MAX).ok_or_else(too_large)
}

fn too_large() -> InvalidSchema {
    InvalidSchema(
        "the schema has more than 64 KiB; share parts through $defs, or remove descriptions".to_owned(),
    )
}

pub(crate) fn parse(text: &str) -> Result<Json<'_>, InvalidSchema> {
    Json::parse(text.as_bytes())
        .ok_or_else(|| InvalidSchema(format!("the schema is not JSON of at most {DEPTH_MAX} levels")))
}

/// `is_legacy`: as releases below feature level 24 do.
pub(crate) fn compile(
    text: &str,
    patterns: &mut Patterns,
    is_legacy: bool,
    ignored: Option<&mut Ignored>,
) -> Result<Schema, InvalidSchema> {
    if text.len() > BYTES_MAX {
        return Err(too_large());
    }
    let root = parse(text)?;
    let base = Url::parse("tidemark:/schema").expect("it is a URL");
    let compiler = Compiler {
        patterns,
        dialect: Dialect::of(&root, is_legacy),
        stored_forms: BTreeSet::new(),
        fields: BTreeSet::new(),
        aliases: BTreeSet::new(),
        resources: BTreeMap::from([(base.clone(), &root)]),
        base: Rc::new(base),
        found: Vec::new(),
        ids: BTreeMap::new(),
        references: Vec::new(),
    };
    compiler.run(&root, ignored).map_err(|(place, why)| {
        let pointer = pointer_to(&root, place).filter(|pointer| !pointer.is_empty());
        InvalidSchema(format!("{} {why}", pointer.as_deref().unwrap_or("the schema")))
    })
}

type Value<'j> = &'j Json<'j>;

/// The error has the offending value.
type Checked<'j, T> = Result<T, (Value<'j>, &'static str)>;

struct Compiler<'j, 'p> {
    patterns: &'p mut Patterns,
    dialect: Dialect,
    /// The values of `x-stored-as`, and those of `properties`.
    stored_forms: BTreeSet<Id>,
    fields: BTreeSet<Id>,
    /// The fields whose `x-alias-of` counts.
    aliases: BTreeSet<Id>,
    /// By `$id` or `$anchor`.
    resources: BTreeMap<Url, Value<'j>>,
    /// Of the current subschema.
    base: Rc<Url>,
    /// All subschemas by id, each with the base URL around it.
    found: Vec<(Value<'j>, Rc<Url>)>,
    /// By address.
    ids: BTreeMap<usize, Id>,
    /// They wait until all resources are known: the subschema, the index of the keyword, and its value.
    references: Vec<(Id, usize, Value<'j>, Url)>,
}

impl<'j> Compiler<'j, '_> {
    fn run(mut self, root: Value<'j>, mut ignored: Option<&mut Ignored>) -> Checked<'j, Schema> {
        let mut nodes: Vec<Box<[Keyword]>> = Vec::new();
        self.id_of(root);
        loop {
            while let Some((value, base)) = self.found.get(nodes.len()).cloned() {
                self.base = base;
                nodes.push(self.keywords(nodes.len(), value)?.into());
            }
            let Some((id, index, value, url)) = self.references.pop() else { break };
            let why =
                "points to nothing within the schema; URLs and files are never loaded, so copy it into $defs";
            nodes[id][index] = Keyword::AllOf(vec![self.resolve(url).ok_or((value, why))?]);
        }
        let mut lengths = vec![0; nodes.len()];
        for (id, (value, _)) in self.found.iter().enumerate() {
            let why = "refers to itself, or through more than 64 subschemas, without entering a property or an item";
            chain(&nodes, id, CHAIN_MAX, &mut lengths).ok_or((*value, why))?;
            let Some(ignored) = &mut ignored else { continue };
            for (key, member) in members(Some(value)).into_iter().flatten() {
                let has_effect = match key {
                    "format" => self.stored_forms.contains(&id),
                    "x-formerly" => id == ROOT || self.fields.contains(&id),
                    "x-alias-of" => self.aliases.contains(&id),
                    "x-attributes" | "x-additionalAttributes" => id == ROOT,
                    _ => !self.dialect.ignores(value, key),
                };
                if !has_effect {
                    ignored.add(key, || pointer_to(root, member).unwrap_or_default());
                }
            }
        }
        let refuses_other_attributes =
            match root.get("x-additionalAttributes").filter(|_| !self.dialect.is_legacy) {
                None => false,
                Some(Json::Boolean(are_allowed)) => !are_allowed,
                Some(other) => return Err((other, "must be a boolean")),
            };
        let fields = nodes[ROOT].iter().filter_map(Keyword::properties).flat_map(|object| &object.named);
        let texts = fields.map(|(_, id)| (*id, self.found[*id].0.to_string()));
        Ok(Schema {
            texts: texts.filter(|(_, text)| !text.contains("$ref")).collect(),
            nullable: (0..nodes.len()).filter(|id| self.dialect.is_nullable(self.found[*id].0)).collect(),
            has_former_fields: nodes
                .iter()
                .flatten()
                .filter_map(Keyword::properties)
                .any(|object| !object.former.is_empty()),
            has_aliases: !self.aliases.is_empty(),
            nodes,
            refuses_other_attributes,
            attributes: strings(root.get("x-attributes"))?,
            former_types: strings(root.get("x-formerly"))?,
            ..Schema::default()
        })
    }

    fn id_of(&mut self, value: Value<'j>) -> Id {
        *self.ids.entry(std::ptr::from_ref(value).addr()).or_insert_with(|| {
            self.found.push((value, Rc::clone(&self.base)));
            self.found.len() - 1
        })
    }

    fn child(&mut self, schema: Value<'j>, key: &str) -> Option<Id> {
        schema.get(key).map(|value| self.id_of(value))
    }

    fn list(&mut self, value: Value<'j>) -> Checked<'j, Vec<Id>> {
        match value {
            Json::Array(items) if !items.is_empty() => {
                Ok(items.iter().map(|item| self.id_of(item)).collect())
            }
            _ => Err((value, "must be an array of at least one schema")),
        }
    }

    fn url(&self, prefix: &str, value: Value<'j>) -> Checked<'j, Url> {
        let url = self.base.join(&format!("{prefix}{}", string(value)?)).ok();
        url.filter(|url| url.as_str().len() <= URL_BYTES_MAX)
            .ok_or((value, "must be a URL of at most 512 bytes"))
    }

    fn resolve(&mut self, mut url: Url) -> Option<Id> {
        if let Some(named) = self.resources.get(&url) {
            return Some(self.id_of(named));
        }
        let pointer = percent_decode_str(url.fragment()?).decode_utf8().ok()?.into_owned();
        url.set_fragment(None);
        let (mut value, mut steps) = (*self.resources.get(&url)?, pointer.split('/'));
        steps.next().filter(|first| first.is_empty())?;
        for step in steps {
            value = match value {
                Json::Array(items) => items.get(step.parse::<usize>().ok()?)?,
                _ => value.get(&step.replace("~1", "/").replace("~0", "~"))?,
            };
        }
        self.base = Rc::new(url);
        Some(self.id_of(value))
    }

    fn keywords(&mut self, id: Id, schema: Value<'j>) -> Checked<'j, Vec<Keyword>> {
        match schema {
            Json::Boolean(fits) => return Ok(Vec::from_iter((!fits).then_some(Keyword::Never))),
            Json::Object(_) => {}
            _ => return Err((schema, "must be an object or a boolean")),
        }
        let dialect = self.dialect;
        let get = |key| schema.get(key).filter(|_| !dialect.ignores(schema, key));
        if let Some(value) = get("$id") {
            let mut url = self.url("", value)?;
            let is_anchor = dialect.is_draft_07 && url.fragment().is_some_and(|name| !name.is_empty());
            if !is_anchor {
                url.set_fragment(None);
            }
            self.resources.insert(url.clone(), schema);
            url.set_fragment(None);
            self.base = Rc::new(url);
        }
        let null = if dialect.is_nullable(schema) { Types::NULL } else { Types::default() };
        let mut keywords =
            Vec::from_iter(get("type").map(types).transpose()?.map(|types| Keyword::Type(types.with(null))));
        for (key, value) in members(Some(schema))? {
            match key {
                "then" | "else" => _ = self.id_of(value),
                _ if dialect.ignores(schema, key) => {}
                "x-stored-as" => {
                    let form = self.id_of(value);
                    self.stored_forms.insert(form);
                    keywords.push(Keyword::StoredAs(form));
                }
                "format" if self.stored_forms.contains(&id) => keywords.push(Keyword::Format(format(value)?)),
                "$ref" => {
                    self.references.push((id, keywords.len(), value, self.url("", value)?));
                    keywords.push(Keyword::Never);
                }
                "$anchor" | "$dynamicAnchor" => _ = self.resources.insert(self.url("#", value)?, schema),
                "$defs" | "definitions" => members(Some(value))?.for_each(|(_, value)| _ = self.id_of(value)),
                "dependentRequired" | "dependentSchemas" | "dependencies" => {
                    for (name, value) in members(Some(value))? {
                        keywords.push(match (key, value) {
                            ("dependentRequired", _) | ("dependencies", Json::Array(_)) => {
                                Keyword::Required { names: strings(Some(value))?, when: Some(name.into()) }
                            }
                            _ => Keyword::Dependent(name.to_owned(), self.id_of(value)),
                        });
                    }
                }
                _ => keywords.extend(self.keyword(schema, key, value)?),
            }
        }
        if ["properties", "patternProperties", "additionalProperties"].iter().any(|key| get(key).is_some()) {
            keywords.push(Keyword::Properties(Box::new(self.properties(schema)?)));
        }
        let [prefix, rest] = match get("items") {
            Some(Json::Array(_)) if !dialect.is_legacy => ["items", "additionalItems"].map(get),
            _ => ["prefixItems", "items"].map(get),
        };
        let prefix = prefix.map(|value| self.list(value)).transpose()?.unwrap_or_default();
        let rest = rest.map(|value| self.id_of(value));
        keywords.extend((rest.is_some() || !prefix.is_empty()).then_some(Keyword::Items { prefix, rest }));
        for (key, of) in [("unevaluatedItems", Types::ARRAY), ("unevaluatedProperties", Types::OBJECT)] {
            keywords.extend(get(key).map(|value| Keyword::Unevaluated(of, self.id_of(value))));
        }
        Ok(keywords)
    }

    fn keyword(&mut self, schema: Value<'j>, key: &str, value: Value<'j>) -> Checked<'j, Option<Keyword>> {
        Ok(Some(match (key, value) {
            ("$schema", _) => {
                return self.dialect.check(string(value)?).map(|()| None).map_err(|why| (value, why));
            }
            ("$dynamicRef", _) => return Err((value, "is not supported; use $ref")),
            ("const", _) => Keyword::Enum(constants(std::slice::from_ref(value))?),
            ("enum", Json::Array(values)) => Keyword::Enum(constants(values)?),
            ("enum", _) => return Err((value, "must be an array")),
            ("multipleOf", _) if is_divisor(number(value)?.decimal()) => Keyword::MultipleOf(number(value)?),
            ("multipleOf", _) => return Err((value, "must be above 0, with at most 36 significant digits")),
            ("pattern", _) => Keyword::Pattern(self.pattern(string(value)?, value)?),
            ("uniqueItems", Json::Boolean(is_set)) => return Ok(is_set.then_some(Keyword::UniqueItems)),
            ("uniqueItems", _) => return Err((value, "must be a boolean")),
            ("required", _) => Keyword::Required { names: strings(Some(value))?, when: None },
            ("propertyNames", _) => Keyword::PropertyNames(self.id_of(value)),
            ("contains", _) => Keyword::Contains {
                schema: self.id_of(value),
                min: schema.get("minContains").map_or(Ok(1), size)?,
                max: schema.get("maxContains").map_or(Ok(usize::MAX), size)?,
            },
            ("allOf", _) => Keyword::AllOf(self.list(value)?),
            ("anyOf" | "oneOf", _) => {
                Keyword::AnyOf { branches: self.list(value)?, only_one: key == "oneOf" }
            }
            ("not", _) => Keyword::Not(self.id_of(value)),
            ("if", _) => Keyword::If {
                condition: self.id_of(value),
                then: self.child(schema, "then"),
                otherwise: self.child(schema, "else"),
            },
            // OpenAPI 3.0 has these as flags beside the bounds.
            ("exclusiveMinimum" | "exclusiveMaximum", Json::Boolean(is_set)) if !self.dialect.is_legacy => {
                let bound = schema.get(&key["exclusive".len()..].to_lowercase()).filter(|_| *is_set);
                let Some(bound @ Json::Number(_)) = bound else { return Ok(None) };
                return self.keyword(schema, key, bound);
            }
            _ => match LIMITS.iter().find(|limit| limit.name == key) {
                Some(limit) if limit.of == Types::NUMBER => Keyword::Bound(limit, number(value)?),
                Some(limit) => Keyword::Size(limit, size(value)?),
                None => return Ok(None),
            },
        }))
    }

    fn properties(&mut self, schema: Value<'j>) -> Checked<'j, Properties> {
        let mut properties =
            Properties { additional: self.child(schema, "additionalProperties"), ..Default::default() };
        for (index, (name, value)) in members(schema.get("properties"))?.enumerate() {
            let id = self.id_of(value);
            self.fields.insert(id);
            properties.named.push((name.to_owned(), id));
            properties
                .former
                .extend(strings(value.get("x-formerly"))?.into_iter().map(|former| (former, index)));
        }
        properties.former.sort();
        properties.aliases = self.aliases_among(&properties.named);
        self.aliases.extend(properties.aliases.keys().map(|index| properties.named[*index].1));
        for (text, value) in members(schema.get("patternProperties"))? {
            properties.patterns.push((self.pattern(text, value)?, self.id_of(value)));
        }
        Ok(properties)
    }

    /// A mistake in `x-alias-of` is no error, because members of earlier releases accept any value of it.
    fn aliases_among(&self, named: &[(String, Id)]) -> BTreeMap<usize, usize> {
        let keyword_of = |index: usize| self.found[named[index].1].0.get("x-alias-of");
        let sibling_of = |index| match keyword_of(index)? {
            Json::String(name) => find(named, name).filter(|sibling| keyword_of(*sibling).is_none()),
            _ => None,
        };
        (0..named.len()).filter_map(|index| Some((index, sibling_of(index)?))).collect()
    }

    fn pattern(&mut self, text: &str, place: Value<'j>) -> Checked<'j, Arc<Pattern>> {
        self.patterns.compile(text, self.dialect.is_legacy).map_err(|why| (place, why))
    }
}

/// The length of the longest chain from `id`, unless it exceeds `room`, as that of a cycle does.
fn chain(nodes: &[Box<[Keyword]>], id: Id, room: u8, lengths: &mut [u8]) -> Option<u8> {
    if lengths[id] == 0 {
        let (mut longest, left) = (0, room.checked_sub(1)?);
        let form = |keyword: &Keyword| if let Keyword::StoredAs(id) = keyword { Some(*id) } else { None };
        for next in nodes[id].iter().flat_map(|keyword| keyword.in_place().chain(form(keyword))) {
            longest = longest.max(chain(nodes, next, left, lengths)?);
        }
        lengths[id] = longest + 1;
    }
    Some(lengths[id]).filter(|length| *length <= room)
}

fn pointer_to<'j>(within: Value<'j>, place: Value<'j>) -> Option<String> {
    match within {
        _ if std::ptr::eq(within, place) => Some(String::new()),
        Json::Array(items) => items
            .iter()
            .enumerate()
            .find_map(|(index, item)| Some(format!("/{index}{}", pointer_to(item, place)?))),
        Json::Object(members) => {
            members.iter().find_map(|(key, value)| pointer_to(value, place).map(|rest| segment(key) + &rest))
        }
        _ => None,
    }
}

fn is_divisor(number: Decimal<'_>) -> bool {
    !number.is_negative() && number.is_multiple_of(&number).is_some()
}

fn members(value: Option<Value<'_>>) -> Checked<'_, impl Iterator<Item = (&str, Value<'_>)>> {
    let members = match value {
        None => &[][..],
        Some(Json::Object(members)) => members,
        Some(other) => return Err((other, "must be an object")),
    };
    Ok(members.iter().map(|(key, value)| (&**key, value)))
}

fn string(value: Value<'_>) -> Checked<'_, &str> {
    if let Json::String(text) = value { Ok(text) } else { Err((value, "must be a string")) }
}

fn strings(value: Option<Value<'_>>) -> Checked<'_, Vec<String>> {
    match value {
        None => Ok(Vec::new()),
        Some(Json::Array(items)) => items.iter().map(|item| string(item).map(str::to_owned)).collect(),
        Some(other) => Err((other, "must be an array of strings")),
    }
}

fn number(value: Value<'_>) -> Checked<'_, Number<'static>> {
    match value {
        Json::Number(number) if number.0.len() <= NUMBER_BYTES_MAX => Ok(number.owned()),
        _ => Err((value, "must be a number of at most 128 characters")),
    }
}

fn size(value: Value<'_>) -> Checked<'_, usize> {
    let number = number(value)?;
    let size = number.0.parse::<f64>().ok().filter(|size| *size >= 0.0 && number.decimal().is_integer());
    size.map(|size| size as usize).ok_or((value, "must be an integer of at least 0"))
}

fn constants<'j>(values: &'j [Json<'j>]) -> Checked<'j, Vec<Json<'static>>> {
    let mut unchecked = Vec::from_iter(values);
    while let Some(value) = unchecked.pop() {
        match value {
            Json::Number(_) => drop(number(value)?),
            Json::Array(items) => unchecked.extend(items),
            Json::Object(members) => unchecked.extend(members.iter().map(|(_, value)| value)),
            _ => {}
        }
    }
    let mut constants = Vec::from_iter(values.iter().map(Json::owned));
    constants.sort();
    Ok(constants)
}

fn format(value: Value<'_>) -> Checked<'_, Format> {
    match string(value)? {
        "date-time" => Ok(Format::DateTime),
        "date" => Ok(Format::Date),
        "integer" => Ok(Format::Integer),
        _ => Err((value, "must be date-time, date or integer")),
    }
}

fn types(value: Value<'_>) -> Checked<'_, Types> {
    let names = match value {
        Json::Array(names) if !names.is_empty() => names,
        _ => std::slice::from_ref(value),
    };
    names.iter().try_fold(Types::default(), |types, name| {
        let why = "must be string, number, integer, boolean, object, array or null";
        Ok(types.with(Types::named(string(name)?).ok_or((name, why))?))
    })
}
