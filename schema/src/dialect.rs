//! Which keywords count in a schema that another tool wrote, and the warnings about those that do not.

use std::collections::BTreeMap;

use crate::{
    budget::Budget,
    compile::{InvalidSchema, canonical, compile, parse},
    json::Json,
    model::{Keyword, LIMITS, ROOT, Schema, Types},
    pattern::Patterns,
};

/// Releases below feature level 24 stored these keywords and ignored them. Such a schema keeps its meaning, so they count only
/// with the marker at its root.
const MARKED: [&str; 2] = ["nullable", "dependencies"];
const MARKER: &str = "x-older-keywords";

const WARNINGS_MAX: usize = 8;

#[derive(Clone, Copy)]
pub(crate) struct Dialect {
    pub(crate) is_legacy: bool,
    pub(crate) is_draft_07: bool,
    is_marked: bool,
}

/// Draft-07 only adds keywords to draft-06.
fn is_draft_07(url: &str) -> bool {
    let path = url.trim_end_matches('#').split_once("://json-schema.org/");
    matches!(path, Some(("http" | "https", "draft-07/schema" | "draft-06/schema")))
}

impl Dialect {
    pub(crate) fn of(root: &Json<'_>, is_legacy: bool) -> Self {
        let is_draft_07 = matches!(root.get("$schema"), Some(Json::String(url)) if is_draft_07(url));
        let is_marked = is_draft_07 || root.get(MARKER) == Some(&Json::Boolean(true));
        Self { is_legacy, is_draft_07: is_draft_07 && !is_legacy, is_marked: is_marked && !is_legacy }
    }

    /// Checks the value of `$schema`.
    pub(crate) fn check(self, url: &str) -> Result<(), &'static str> {
        match url.trim_end_matches('#') {
            "https://json-schema.org/draft/2020-12/schema" => Ok(()),
            _ if !is_draft_07(url) => {
                Err("must name draft 2020-12 or draft-07; convert the schema to one of them")
            }
            _ if self.is_legacy => Err("must name draft 2020-12 until all members have feature level 24"),
            _ => Ok(()),
        }
    }

    pub(crate) fn is_nullable(self, schema: &Json<'_>) -> bool {
        self.is_marked && schema.get("nullable") == Some(&Json::Boolean(true))
    }

    /// Whether `key` has no effect in `schema`, and is no annotation either.
    pub(crate) fn ignores(self, schema: &Json<'_>, key: &str) -> bool {
        let lacks = |other| schema.get(other).is_none();
        match key {
            "title" | "description" | "default" | "example" | "examples" | "deprecated" | "readOnly"
            | "writeOnly" | "$comment" | "$schema" | "$ref" | "$defs" | "definitions" | MARKER => false,
            // Generators put a `$ref` beside the `$id` of a whole file.
            "$id" if !lacks("$schema") => false,
            "nullable" => !self.is_marked,
            "x-stored-as" => self.is_legacy,
            _ if self.is_draft_07 && !lacks("$ref") => true,
            "dependencies" => !self.is_marked,
            "then" | "else" => lacks("if"),
            "minContains" | "maxContains" => lacks("contains"),
            "additionalItems" => !matches!(schema.get("items"), Some(Json::Array(_))),
            "prefixItems" => matches!(schema.get("items"), Some(Json::Array(_))),
            "$id"
            | "$anchor"
            | "$dynamicAnchor"
            | "$dynamicRef"
            | "type"
            | "const"
            | "enum"
            | "format"
            | "multipleOf"
            | "pattern"
            | "items"
            | "uniqueItems"
            | "contains"
            | "unevaluatedItems"
            | "required"
            | "properties"
            | "patternProperties"
            | "additionalProperties"
            | "propertyNames"
            | "unevaluatedProperties"
            | "dependentRequired"
            | "dependentSchemas"
            | "allOf"
            | "anyOf"
            | "oneOf"
            | "not"
            | "if" => false,
            _ => !LIMITS.iter().any(|limit| limit.name == key),
        }
    }
}

/// Keywords without an effect, each with the pointer to one of its places.
#[derive(Default)]
pub(crate) struct Ignored {
    places: BTreeMap<String, String>,
    has_more: bool,
}

impl Ignored {
    pub(crate) fn add(&mut self, keyword: &str, pointer: impl FnOnce() -> String) {
        if self.places.len() < WARNINGS_MAX || MARKED.contains(&keyword) {
            self.places.entry(keyword.to_owned()).or_insert_with(pointer);
        }
        self.has_more |= !self.places.contains_key(keyword);
    }
}

fn inspect(text: &str) -> Result<(Schema, Ignored), InvalidSchema> {
    let mut ignored = Ignored::default();
    Ok((compile(text, &mut Patterns::unchecked(), false, Some(&mut ignored))?, ignored))
}

/// The form in which a new schema is stored, so that `nullable` and `dependencies` count in it.
///
/// # Errors
/// It is invalid, or too large.
pub fn declared_form(text: &str) -> Result<String, InvalidSchema> {
    let text = canonical(text)?;
    let has_marked = |ignored: Ignored| MARKED.iter().any(|key| ignored.places.contains_key(*key));
    if has_marked(inspect(&text)?.1)
        && let Json::Object(mut members) = parse(&text)?
    {
        members.push((MARKER.into(), Json::Boolean(true)));
        let marked = canonical(&Json::Object(members).to_string())?;
        // Only now are the subschemas of those keywords compiled.
        return inspect(&marked).map(|_| marked);
    }
    Ok(text)
}

/// Something that a schema does not do, although its author may think so. It is shown as a predicate, such as "ignores /a".
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SchemaWarning {
    /// These keywords have no effect.
    Ignores(String),
    /// It constrains nothing.
    AcceptsEverything,
}

impl std::fmt::Display for SchemaWarning {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Ignores(keywords) => write!(f, "ignores {keywords}"),
            Self::AcceptsEverything => f.write_str(
                "accepts every object, and makes every name known to conditions; `tidemark type withdraw` takes it back",
            ),
        }
    }
}

/// The warnings about a stored schema. Unless it `is_new`, only those that declaring it anew would change.
pub fn warnings(text: &str, is_new: bool) -> Vec<SchemaWarning> {
    let is_suspect = is_new || MARKED.iter().any(|key| text.contains(key));
    let (schema, ignored) = match is_suspect.then(|| inspect(text)) {
        None => return Vec::new(),
        Some(Ok(inspected)) => inspected,
        Some(Err(why)) => {
            return vec![SchemaWarning::Ignores(format!(
                "nullable, dependencies and x-stored-as, because it has a mistake ({why}): correct it, and retire this one"
            ))];
        }
    };
    let is_marked = parse(text).is_ok_and(|root| Dialect::of(&root, false).is_marked);
    let (mut warnings, mut others) = (Vec::new(), Vec::new());
    for (key, pointer) in ignored.places {
        if MARKED.contains(&&*key) && !is_marked {
            warnings.push(SchemaWarning::Ignores(format!("{pointer:.200}, which counts only if it is declared at feature level 24: withdraw the schema, and declare it again")));
        } else {
            others.push(format!("{key:.60} (at {pointer:.200})"));
        }
    }
    if is_new && !others.is_empty() {
        warnings.push(SchemaWarning::Ignores(format!(
            "{}{}",
            others.join(", "),
            if ignored.has_more { " and more" } else { "" }
        )));
    }
    let says_nothing = |keyword: &&Keyword| match keyword {
        Keyword::Type(types) => types.has(Types::OBJECT),
        Keyword::Required { names, .. } => names.is_empty(),
        Keyword::Properties(object) => {
            object.named.is_empty()
                && object.additional.is_some()
                && object.unnamed().all(|id| schema.nodes[id].is_empty())
        }
        _ => matches!(keyword, Keyword::AllOf(_) | Keyword::AnyOf { only_one: false, .. }),
    };
    if is_new
        && schema
            .describing([ROOT], false, &mut Budget::full(0))
            .is_ok_and(|all| all.iter().all(says_nothing))
    {
        warnings.push(SchemaWarning::AcceptsEverything);
    }
    warnings
}
