//! `tidemark erase --each NAME --values-from FILE`: one query for many people.

use std::{collections::BTreeSet, io::Read, path::Path};

use encoding_rs::UTF_8;
use itertools::Itertools;
use serde_json::json;
use tidemark_proto::{
    query_text::{name_text, parse_query, query_text},
    v1::Query,
};

use crate::{
    append::Source,
    exit::{CliError, file_error},
    output::{counted, note},
};

/// Far more than the values of one query take.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The events that have one of the values in the file `path` under `name`, and that match `narrower`.
pub(super) fn query(name: &str, path: &Path, narrower: Option<Query>) -> Result<Query, CliError> {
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
    let mut text = format!("{field} in ({})", values.iter().map(|value| json!(value)).join(","));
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
    Ok(query)
}

/// The different values of a text with one on each line, as an editor or a spreadsheet saves it. A first line that is the name
/// itself is a heading. The error quotes no value, because those are personal data.
fn parse(name: &str, text: &str) -> Result<BTreeSet<String>, String> {
    let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n");
    let mut values = BTreeSet::new();
    for (line, number) in text.split(['\n', '\r']).map(str::trim).zip(1_u64..) {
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
            values.insert(value);
        }
    }
    if values.is_empty() { Err("it has no values: put one on each line".to_owned()) } else { Ok(values) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn editors_and_spreadsheets_give_the_same_values() {
        let expected = BTreeSet::from(["c-1", "Lee, \"Ann\""].map(str::to_owned));
        for text in [
            "c-1\n\"Lee, \"\"Ann\"\"\"",
            "\u{feff}Customer\r\n\"c-1\"\r\n\r\n\"Lee, \"\"Ann\"\"\"\r\n",
            " c-1\u{a0}\r\"Lee, \"\"Ann\"\"\"\rc-1\r",
        ] {
            assert_eq!(parse("customer", text).as_ref(), Ok(&expected), "{text:?}");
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
