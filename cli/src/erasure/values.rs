//! `tidemark erase --each NAME --values-from FILE`: one query for many people.

use std::{collections::BTreeMap, io::Read, path::Path};

use encoding_rs::UTF_8;
use itertools::Itertools;
use serde_json::json;
use tidemark_proto::{
    query_text::{name_text, parse_query, query_text},
    v1::{ErasureReport, Query},
};

use crate::{
    append::Source,
    exit::{CliError, file_error},
    output::{counted, note},
};

/// Far more than the values of one query take.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The different values of a file, each with the number of its first line.
#[derive(Debug, Default)]
pub(super) struct Values(BTreeMap<String, u64>);

impl Values {
    /// Adds a warning to `report` if some of the values match no event. It names their lines, because the values are personal data.
    pub(super) fn warn_of_unmatched(&self, report: &mut ErasureReport) {
        let lines =
            Vec::from_iter(report.unmatched_values.iter().filter_map(|value| self.0.get(value)).sorted());
        let noun = if lines.len() == 1 { "value on line" } else { "values on the lines" };
        if !lines.is_empty() {
            report.warnings.push(format!(
                "no event matches the {noun} {} of the file: compare the spelling with that of the events",
                lines.iter().join(", ")
            ));
        }
    }
}

/// Reads the file `path`. The query is for the events that have one of its values under `name`, and that match `narrower`.
pub(super) fn read(name: &str, path: &Path, narrower: Option<Query>) -> Result<(Values, Query), CliError> {
    let source = Source::new(path);
    let refused = |why: String| CliError::Refused(format!("{}: {why}", source.label()));
    let mut bytes = Vec::new();
    source
        .open_text(UTF_8)?
        .take(FILE_BYTES_MAX + 1)
        .read_to_end(&mut bytes)
        .map_err(file_error("read", path))?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(refused("it has more values than one erasure takes: split it".to_owned()));
    }
    let text = String::from_utf8(bytes)
        .map_err(|_| refused("the text is not UTF-8: save it as UTF-8".to_owned()))?;
    let values = parse(name, &text).map_err(refused)?;

    // `@id` and `@type` are names of the query language, and not of fields.
    let field = if name.starts_with('@') { name.to_owned() } else { name_text(name) };
    let mut text = format!("{field} in ({})", values.keys().map(|value| json!(value)).join(","));
    if let Some(narrower) = narrower.filter(|narrower| !narrower.criteria.is_empty()) {
        text += &format!(" and ({})", query_text(&narrower));
    }
    let count = counted(values.len() as u64, "value");
    let query = parse_query(&text).map_err(|error| {
        refused(format!(
            "cannot make one query of its {count}: {error}. If they are too many, split the file"
        ))
    })?;
    note(format!("read {count} of {name} from {}", source.label()));
    Ok((Values(values), query))
}

/// The different values of a text with one on each line, as an editor or a spreadsheet saves it. A first line that is the name
/// itself is a heading. The error quotes no value, because those are personal data.
fn parse(name: &str, text: &str) -> Result<BTreeMap<String, u64>, String> {
    let text = text.replace("\r\n", "\n");
    // Files that were joined have a byte order mark each.
    let lines = text.split(['\n', '\r']).map(|line| line.trim_start_matches('\u{feff}').trim());
    let mut values = BTreeMap::new();
    for (line, number) in lines.zip(1_u64..) {
        let quoted = line.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
        let value = match quoted {
            Some(inner) if !inner.replace("\"\"", "").contains('"') => inner.replace("\"\"", "\""),
            None if !line.contains([',', ';', '\t', '"']) => line.to_owned(),
            Some(_) | None => {
                return Err(format!(
                    "line {number} has several columns or a stray quote: keep only the column of the values, and put a value with \
                     a comma, a semicolon or a tab in double quotes"
                ));
            }
        };
        let is_heading = values.is_empty() && value.eq_ignore_ascii_case(name);
        if !value.is_empty() && !is_heading {
            values.entry(value).or_insert(number);
        }
    }
    if values.is_empty() { Err("it has no values: put one on each line".to_owned()) } else { Ok(values) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn editors_and_spreadsheets_give_the_same_values() {
        let expected = ["Lee, \"Ann\"", "c-1"];
        for text in [
            "c-1\n\"Lee, \"\"Ann\"\"\"",
            "\u{feff}Customer\r\n\"c-1\"\r\n\r\n\"Lee, \"\"Ann\"\"\"\r\n",
            "\u{feff}c-1\r\n\u{feff}\"Lee, \"\"Ann\"\"\"\r\n",
            " c-1\u{a0}\r\"Lee, \"\"Ann\"\"\"\rc-1\r",
        ] {
            assert_eq!(Vec::from_iter(parse("customer", text).unwrap().into_keys()), expected, "{text:?}");
        }
    }

    #[test]
    fn a_second_column_is_refused_instead_of_matching_nobody() {
        for line in ["c-2,Bob", "c-2;Bob", "c-2\tBob", "\"c-2\",\"Bob\"", "\"c-2"] {
            let why = parse("customer", &format!("c-1\n{line}\n")).unwrap_err();
            assert!(why.starts_with("line 2 ") && !why.contains("c-2"), "{why}");
        }
        assert!(parse("customer", "customer\n\n").unwrap_err().contains("no values"));
    }
}
