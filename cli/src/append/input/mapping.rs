//! Makes events of JSON objects of any shape, by the flags that name their type, id and data.

use std::{borrow::Cow, collections::BTreeSet};

use clap::Args;
use tidemark_proto::v1::EventToSave;
use tidemark_state_machine::query::fields::STORE_PREFIX;

use super::{
    Input, LineError, Purpose, foreign,
    line::{self, string},
    members::{Members, unquoted},
    suspicions::Suspicions,
};
use crate::output::event_lines::is_json;

/// Events in a known format are not parsed otherwise, so only this many are inspected.
const SAMPLED_EVENTS: u64 = 1_000;

/// Where a row or an object has the parts of its event.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Columns (in JSON also nested fields, such as payload.op)")]
pub struct Mapping {
    /// The type of the events that name none. With this or one of the next three flags, JSON objects may have any fields.
    #[arg(long = "type", value_name = "TYPE")]
    pub event_type: Option<String>,
    /// The column that has the event type.
    #[arg(long, value_name = "COLUMN")]
    pub type_column: Option<String>,
    /// The column that has the event id.
    #[arg(long, value_name = "COLUMN")]
    pub id_column: Option<String>,
    /// The column that has all data as a JSON object. The columns that would be data become metadata.
    #[arg(long, value_name = "COLUMN")]
    pub data_column: Option<String>,
    /// Copies a column to a field of data, for example at=created_at. Queries do not see metadata.
    #[arg(long, value_name = "FIELD=COLUMN,…", value_delimiter = ',', value_parser = copy)]
    pub copy: Vec<(String, String)>,
    /// The JSON is an object, and this field has the list of events. Its other fields are not imported.
    #[arg(long, value_name = "FIELD", conflicts_with = "csv")]
    pub list: Option<String>,
}

fn copy(text: &str) -> Result<(String, String), &'static str> {
    let names = text.split_once('=').filter(|(field, column)| !field.is_empty() && !column.is_empty());
    names.map(|(field, column)| (field.into(), column.into())).ok_or("use for example at=created_at")
}

impl Mapping {
    /// Each flag that names a column, the field of the event that it stands for, and the column.
    pub fn named_columns(&self) -> impl Iterator<Item = (&'static str, &'static str, &String)> {
        [
            ("--type-column", "event_type", &self.type_column),
            ("--id-column", "event_id", &self.id_column),
            ("--data-column", "data", &self.data_column),
        ]
        .into_iter()
        .filter_map(|(flag, field, title)| Some((flag, field, title.as_ref()?)))
    }

    /// Whether JSON objects are data, instead of events in a known format.
    pub fn is_plain(&self) -> bool {
        self.event_type.is_some() || self.named_columns().next().is_some()
    }
}

/// Adds the root field of a `--copy` to the data.
pub fn add_field(event: &mut EventToSave, field: &str, json: &str) -> Result<(), LineError> {
    if !is_json(&event.content_type) {
        return Ok(());
    }
    let mut data: Members<'_> = line::deserialize(&event.data).map_err(LineError::without_column)?;
    match data.get(field) {
        Some(own) if own == json => {}
        Some(_) => return Err(LineError::FieldExists(field.to_owned())),
        None => data.0.push((field.to_owned(), json)),
    }
    event.data = data.to_string().into();
    Ok(())
}

/// Takes the objects of one input.
pub struct Objects<'a> {
    input: &'a Input,
    suspicions: Suspicions<'a>,
    events: u64,
    /// The columns of `--copy` that no object has had.
    unseen: BTreeSet<&'a str>,
    first_reserved: Option<String>,
    /// The advice for the first object, if it has a list of objects beside other fields.
    first_list_advice: String,
}

impl<'a> Objects<'a> {
    pub fn new(input: &'a Input) -> Self {
        let (mapping, suspicions) = (&input.mapping, Suspicions::new(&input.values, input.purpose));
        let unseen = mapping.copy.iter().map(|(_, column)| column.as_str()).collect();
        Self { input, suspicions, events: 0, unseen, first_reserved: None, first_list_advice: String::new() }
    }

    pub fn event(&mut self, line: u64, json: &[u8]) -> Result<EventToSave, LineError> {
        let is_plain = self.input.mapping.is_plain();
        let known = (!is_plain).then(|| foreign::parse(json).map_err(|error| advised(error, json)));
        let is_sampled = self.events < SAMPLED_EVENTS && self.input.purpose == Purpose::Import;
        let known = match known.transpose()? {
            Some(event) if !is_sampled && self.input.mapping.copy.is_empty() => return Ok(event),
            known => known,
        };
        let object: Members<'_> = line::deserialize(json)?;
        let mut event = known.map_or_else(|| self.plain(&object), Ok)?;
        for (field, column) in &self.input.mapping.copy {
            if let Some(value) = object.find(column) {
                self.unseen.remove(column.as_str());
                add_field(&mut event, field, value)?;
            }
        }
        // What `read` has printed is meant to be copied as it is.
        if is_plain || (is_sampled && object.get("position").is_none()) {
            self.suspicions.data(line, &event);
        }
        self.events += 1;
        Ok(event)
    }

    fn plain(&mut self, object: &Members<'_>) -> Result<EventToSave, LineError> {
        let mapping = &self.input.mapping;
        let missing = |flag, column: &str| {
            let fields = object.0.iter().take(10).map(|(name, _)| format!("{name:.40}"));
            let fields = fields.collect::<Vec<_>>().join(", ");
            let list = list_advice(object);
            LineError::Broken(format!(
                "{flag}: the object with {{{fields}}} has no value for {column:?}{list}"
            ))
        };
        let type_column = mapping.type_column.as_deref().unwrap_or("event_type");
        let event_type = label(object, type_column)?.or_else(|| mapping.event_type.clone());
        let event_type = event_type.ok_or_else(|| missing("--type-column", type_column))?;
        let event_id = match &mapping.id_column {
            Some(column) if object.find(column).is_none() => return Err(missing("--id-column", column)),
            column => label(object, column.as_deref().unwrap_or("event_id"))?.unwrap_or_default(),
        };
        let (inner, rest);
        let (mut data, mut metadata) = match &mapping.data_column {
            Some(column) => {
                inner = match object.find(column).ok_or_else(|| missing("--data-column", column))? {
                    "null" => Cow::Borrowed("{}"),
                    json => unquoted(json).map_or(Cow::Borrowed(json), Cow::Owned),
                };
                rest = object.without(column);
                let data = Members::parse(inner.as_bytes())
                    .ok_or(LineError::NotAnObject("the field that --data-column names"))?;
                (data, merged(line::deserialize(rest.as_bytes())?))
            }
            None => {
                if self.events == 0 {
                    warn_of_envelope(self.input, object);
                    if object.0.len() > 1 {
                        self.first_list_advice = list_advice(object);
                    }
                }
                (object.clone(), Members::default())
            }
        };
        for reserved in data.0.extract_if(.., |(name, _)| name.starts_with(STORE_PREFIX)) {
            self.first_reserved.get_or_insert_with(|| format!("{:.40}", reserved.0));
            metadata.0.push(reserved);
        }
        let metadata = if metadata.0.is_empty() { String::new() } else { metadata.to_string() };
        let (data, metadata) = (data.to_string().into(), metadata.into());
        Ok(EventToSave { event_id, event_type, data, metadata, ..Default::default() })
    }

    /// Advises `--list` at the end of an input whose only object has a list of objects. Among many objects, a list is ordinary data.
    pub fn warn_of_lone_envelope(&self) {
        if self.events == 1 && !self.first_list_advice.is_empty() {
            warn_of_one_event(self.input, &self.first_list_advice);
        }
    }

    /// At the end of the input.
    pub fn warn(&self) {
        self.suspicions.warn();
        for column in self.unseen.iter().filter(|_| self.events > 0) {
            self.input.warn(format!("--copy names {column:?}, but no object that was read has this field"));
        }
        if let Some(name) = &self.first_reserved {
            self.input.warn(format!(
                "fields such as {name:?} become metadata, because names that begin with {STORE_PREFIX} are reserved in \
                 data; to query one, give --copy FIELD={name}"
            ));
        }
    }
}

/// A type or an id; nothing if it is absent, null or empty.
fn label(object: &Members<'_>, column: &str) -> Result<Option<String>, LineError> {
    match object.find(column) {
        None | Some("null" | "\"\"") => Ok(None),
        Some(number) if number.parse::<f64>().is_ok() => Ok(Some(number.to_owned())),
        Some(json) => unquoted(json).map(Some).ok_or_else(|| {
            LineError::Broken(format!("{column}: a type or an id is a string or a number, not {json:.60}"))
        }),
    }
}

/// With the members of its own `metadata` at the root, unless a name would then occur twice.
fn merged(mut rest: Members<'_>) -> Members<'_> {
    let Some(own) = rest.get("metadata").and_then(|json| Members::parse(json.as_bytes())) else {
        return rest;
    };
    let names: BTreeSet<_> = own.0.iter().map(|(name, _)| name).collect();
    if rest.0.iter().all(|(name, _)| !names.contains(name)) {
        rest.take(&["metadata"]);
        rest.0.extend(own.0);
    }
    rest
}

fn warn_of_envelope(input: &Input, object: &Members<'_>) {
    let list = list_advice(object);
    if object.0.len() == 1 && !list.is_empty() {
        warn_of_one_event(input, &list);
    } else if object.get("data").is_some_and(|json| json.starts_with('{')) {
        input.warn("the whole object becomes data: to take only its field \"data\", give --data-column data");
    }
}

fn warn_of_one_event(input: &Input, list_advice: &str) {
    input.warn(format!("the whole object becomes one event{list_advice}"));
}

/// Says how to import an object that has no known format.
fn advised(error: LineError, json: &[u8]) -> LineError {
    let (LineError::Field { column, reason }, Some(object)) = (&error, Members::parse(json)) else {
        return error;
    };
    let has_type = object.get("event_type").or(object.get("eventType")).is_some();
    let reason = match reason.rsplit_once(", expected one of") {
        _ if !has_type => "missing field `event_type`",
        Some((unknown_field, _)) => unknown_field,
        None => return error,
    };
    let reason = format!(
        "{reason:.300}; to import objects with any fields, give --type TYPE or --type-column FIELD{}",
        list_advice(&object)
    );
    LineError::Field { column: if has_type { *column } else { 1 }, reason }
}

/// Empty unless a field is a list of objects.
fn list_advice(object: &Members<'_>) -> String {
    let is_list = |json: &str| json.strip_prefix('[').is_some_and(|rest| rest.trim_start().starts_with('{'));
    object.0.iter().find(|(_, json)| is_list(json)).map_or_else(String::new, |(name, _)| {
        format!("; if the events are in its list, give --list {:.100}", string(name))
    })
}
