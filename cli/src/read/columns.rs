//! Events as CSV: the chosen fields of their JSON lines, in cells that no spreadsheet evaluates.

use std::collections::{BTreeMap, BTreeSet};

use itertools::Itertools;
use serde_json::value::RawValue;
use tidemark_proto::v1::Event;

use crate::{
    exit::CliError,
    output::{Output, event_lines::ndjson, warn},
};

const DEFAULT_FIELDS: [&str; 5] = ["sort_key", "date", "event_type", "event_id", "data"];

/// Fixed, so that a column means the same in rows that lack the key.
const LINE_KEYS: &str = "position sort_key event_id event_type data content_type data_base64 metadata attributes ttl_ms \
                         expires_at erasure traceparent tracestate write_id date";

const QUERY_NAMES: [(&str, &str); 4] =
    [("@type", "event_type"), ("@id", "event_id"), ("@write_id", "write_id"), ("@time", "date")];

/// East Asian editions of Excel also evaluate the full-width forms.
const FORMULA_SIGNS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

/// A spreadsheet that expects another delimiter than the comma ignores our quotes, and begins a cell after these.
const CELL_BREAKS: [char; 4] = [';', '\t', '\r', '\n'];

type Object<'j> = BTreeMap<String, &'j RawValue>;

pub struct Columns {
    columns: Vec<Column>,
    has_header: bool,
    has_rows: bool,
    warnings: BTreeSet<String>,
}

struct Column {
    name: String,
    /// Otherwise the name is one of `data` or of an attribute, as in a query.
    is_of_line: bool,
    may_mean_data: bool,
    was_found: bool,
}

impl Columns {
    pub fn new(fields: &[String]) -> Result<Self, CliError> {
        let chosen = fields.iter().map(|name| name.trim());
        let names = if fields.is_empty() { DEFAULT_FIELDS.to_vec() } else { chosen.collect() };
        if names.contains(&"") {
            return Err(CliError::Usage("--fields has an empty name: write it like date,account,amount"));
        }
        let column = |typed: &str| {
            let name = QUERY_NAMES.iter().find(|(own, _)| *own == typed).map_or(typed, |(_, key)| key);
            let is_key = LINE_KEYS.split(' ').contains(&name);
            Column {
                name: name.to_owned(),
                is_of_line: is_key
                    || matches!(name.split_once('.'), Some(("data" | "metadata" | "attributes", _))),
                may_mean_data: is_key
                    && name == typed
                    && !fields.is_empty()
                    && !names.contains(&&*format!("data.{name}")),
                was_found: false,
            }
        };
        let columns = names.iter().copied().map(column).collect();
        Ok(Self { columns, has_header: false, has_rows: false, warnings: BTreeSet::new() })
    }

    pub fn print(&mut self, events: &[Event], output: Output) -> Result<(), CliError> {
        if !std::mem::replace(&mut self.has_header, true) {
            output.record(record(self.columns.iter().map(|column| column.name.clone())))?;
        }
        events.iter().try_for_each(|event| output.record(self.row(event)))
    }

    /// Warns of the columns that are probably not what the user meant.
    pub fn finish(mut self, output: Output) -> Result<(), CliError> {
        self.print(&[], output)?;
        for Column { name, .. } in self.columns.iter().filter(|column| self.has_rows && !column.was_found) {
            warn(format!("the column {name:?} is empty: none of these events has that field"));
        }
        self.warnings.iter().for_each(warn);
        Ok(())
    }

    fn row(&mut self, event: &Event) -> String {
        self.has_rows = true;
        let line = ndjson(event);
        let line = object(&line);
        let queried: Object<'_> = ["data", "attributes"]
            .iter()
            .filter_map(|key| line.get(*key))
            .flat_map(|json| object(json.get()))
            .collect();
        let has_column = |name: &str| self.columns.iter().any(|column| column.name == name);
        if !line.contains_key("data") && has_column("data") && !has_column("data_base64") {
            self.warnings.insert("binary data was left out: add data_base64 to --fields".to_owned());
        }
        record(self.columns.iter_mut().map(|Column { name, is_of_line, may_mean_data, was_found }| {
            if *may_mean_data && queried.contains_key(name) {
                self.warnings.insert(format!(
                    "the column {name:?} is the event's own: for the field of that name, write data.{name} or attributes.{name}"
                ));
            }
            let json = find(if *is_of_line { &line } else { &queried }, name);
            *was_found |= json.is_some();
            // A tab in JSON is whitespace, and must not get an apostrophe after it.
            json.filter(|json| json != "null")
                .map(|json| serde_json::from_str(&json).unwrap_or_else(|_| json.replace('\t', " ")))
                .unwrap_or_default()
        }))
    }
}

fn object(json: &str) -> Object<'_> {
    serde_json::from_str(json).unwrap_or_default()
}

/// The JSON at a name, whose dots may also be part of keys.
fn find(members: &Object<'_>, name: &str) -> Option<String> {
    members.get(name).map(ToString::to_string).or_else(|| {
        name.match_indices('.').find_map(|(dot, _)| find_below(members.get(&name[..dot])?, &name[dot + 1..]))
    })
}

fn find_below(json: &RawValue, name: &str) -> Option<String> {
    let Ok(elements) = serde_json::from_str::<Vec<&RawValue>>(json.get()) else {
        return find(&object(json.get()), name);
    };
    let found: Vec<_> = elements.into_iter().map(|element| find_below(element, name)).collect();
    // With nulls, so that the arrays of two columns line up.
    let mut values = found.iter().map(|json| json.as_deref().unwrap_or("null"));
    found.iter().any(Option::is_some).then(|| format!("[{}]", values.join(",")))
}

/// Without its line end.
fn record(cells: impl Iterator<Item = String>) -> String {
    let mut writer = csv::WriterBuilder::new().buffer_capacity(256).from_writer(Vec::new());
    writer.write_record(cells.map(without_formulas)).expect("it writes to memory");
    let mut bytes = writer.into_inner().expect("it writes to memory");
    bytes.pop();
    String::from_utf8(bytes).expect("the cells are strings")
}

fn without_formulas(cell: String) -> String {
    // Also in a string, as amounts often are: a sum would silently skip it after an apostrophe.
    if cell.starts_with('-') && serde_json::from_str::<&RawValue>(&cell).is_ok() {
        return cell;
    }
    let mut safe = String::from(if cell.starts_with(char::is_control) { "'" } else { "" });
    for part in cell.split_inclusive(CELL_BREAKS) {
        let is_skipped = |sign: char| sign.is_whitespace() || sign.is_control() || sign == '"';
        if part.trim_start_matches(is_skipped).starts_with(FORMULA_SIGNS) {
            safe.push('\'');
        }
        safe.push_str(part);
    }
    safe
}
